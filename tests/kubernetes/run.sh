#!/usr/bin/env bash
# Runs scenarios on real Kubernetes, each on a new cluster. Needs root. README.md lists the scenarios and the options.
#
#     bash tests/kubernetes/run.sh [--OPTION[=VALUE]]... [SCENARIO]...
set -euo pipefail
cd "$(dirname "$0")/../.."
export PYTHONDONTWRITEBYTECODE=1 PYTHONPATH=$PWD/tests/kubernetes IP_FAMILY=4
RELEASE=a7bd353

fail() { printf 'tests/kubernetes/run.sh: %s\n' "$1" >&2; exit 1; }

options=() scenarios=()
for argument; do
    case $argument in
    --ipv6) IP_FAMILY=6 ;;
    -*) options+=("$argument") ;;
    *) scenarios+=("$argument") ;;
    esac
done
[ ${#scenarios[@]} != 0 ] || scenarios=(smoke)
for scenario in "${scenarios[@]}"; do
    python3 -m runner --check-arguments "${options[@]}" "$scenario"
done
wants() { [[ ${scenarios[*]} == *"$1"* ]]; }

if [ "${STEAD_NO_NAMESPACES:-0}" = 1 ]; then
    echo "skipped, because STEAD_NO_NAMESPACES=1"
    exit 0
fi
[ "$(id -u)" = 0 ] || fail 'the fixture needs root; STEAD_NO_NAMESPACES=1 skips it'
bash tests/kubernetes/tools.sh

if [ -z "${STEAD_BINARY:-}" ]; then
    cargo build --release --locked --package stead --bin stead
    STEAD_BINARY=${CARGO_TARGET_DIR:-target}/release/stead
fi

mkdir -p target/kubernetes/runs
run=$(mktemp -d "$PWD/target/kubernetes/runs/XXXX")
export INPUTS=$run/inputs IMAGES=$run/inputs/images
mkdir -p "$IMAGES"

# The state of a cluster has gigabytes of images. Only the logs stay, in the directory $1.
remove_state() {
    [ ! -d "$run/state/logs" ] || mv --backup=numbered --no-target-directory "$run/state/logs" "$run/$1"
    rm -rf "$run/state"
}
trap 'remove_state interrupted; rm -rf "$INPUTS"' EXIT
# With a trap, the shell first waits for the fixture's end.
trap 'exit 130' INT TERM

image() { python3 deploy/packaging/oci_image.py "$1" "$IMAGES/${2/:/-}.tar" --tag "localhost/$2" >/dev/null; }

# component WORKSPACE PACKAGE
component() {
    local guests=$PWD/target/guests
    (cd "$1" && cargo build --quiet --release --locked --target wasm32-wasip2 --target-dir "$guests" --package "$2")
    cp "$guests/wasm32-wasip2/release/${2//-/_}.wasm" "$INPUTS"
}

cp "$STEAD_BINARY" "$INPUTS/stead"
image "$INPUTS/stead" stead:test
cc -o "$INPUTS/pause" tests/kubernetes/fixture/pause.c
image "$INPUTS/pause" pause:test
component tests/guests recorder
if wants flights; then
    component samples stead-sample-sensor
    component samples stead-sample-incident
    bash tests/flights/download.sh "$INPUTS/flights"
fi
if wants upgrade; then
    old=${STEAD_OLD_BINARY:-$(bash tests/released/program.sh "$RELEASE")}
    image "$old" stead:released
    git archive --prefix released/ "$RELEASE:deploy/kubernetes" | tar -x -C "$INPUTS"
fi

failed=()
for scenario in "${scenarios[@]}"; do
    printf '\n-- %s (logs: %s)\n' "$scenario" "$run/$scenario"
    STATE=$run/state bash tests/kubernetes/fixture/with_cluster.sh python3 -m runner "${options[@]}" "$scenario" ||
        failed+=("$scenario")
    remove_state "$scenario"
done
[ ${#failed[@]} = 0 ] || fail "failed: ${failed[*]}; the logs are in $run"
echo "passed: ${scenarios[*]}"
