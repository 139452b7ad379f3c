#!/usr/bin/env bash
# Builds the entities of the conformance kit with the SDKs of a revision, and copies that revision's cases beside them.
#
#     bash tests/released/components.sh REVISION PROGRAM OUTPUT LANGUAGE...
#
# PROGRAM is the revision's `stead`: its projects have that revision's SDKs. A Python component has the whole
# interpreter. So the language `python-world` keeps all of it but its code and data.
set -euo pipefail
revision=$1 stead=$(realpath "$2") output=$(realpath --canonicalize-missing "$3")
shift 3
work=$(mktemp --directory)
trap 'rm -rf "$work"' EXIT
git -C "$(dirname "$0")/../.." archive "$revision" | tar --extract --directory "$work"
guests=$work/tests/guests
mkdir -p "$output"
for entity in probe saga; do cp "$guests/$entity/cases.json" "$output/$entity.json"; done

# Panic messages would have the paths of this machine.
build_rust() {
    local entity sources flags="--remap-path-prefix=$work=."
    (cd "$guests" && cargo fetch --locked --quiet)
    for sources in "${CARGO_HOME:-$HOME/.cargo}"/registry/src/*; do flags+=" --remap-path-prefix=$sources=crates"; done
    for entity in probe saga recorder; do
        (cd "$guests" && RUSTFLAGS=$flags cargo build --quiet --release --locked --target wasm32-wasip2 \
            --package "$entity" --target-dir "$work/target")
        cp "$work/target/wasm32-wasip2/release/$entity.wasm" "$output/$entity-rust.wasm"
    done
}

# `build_project LANGUAGE FILE DIRECTORY ENTITY...` builds entities in a new project.
build_project() {
    local language=$1 file=$2 project=$work/project-$1 directory=$3 entity
    shift 3
    "$stead" new kit --lang "$language" --path "$project" >/dev/null
    rm -f "$project"/src/*.test.ts
    for entity; do
        cp "$guests/$entity/$file" "$project/$directory/"
        (cd "$project" && GOFLAGS=-trimpath "$stead" build)
        cp "$project/build/entity.wasm" "$output/$entity-$language.wasm"
    done
}

build_python_world() {
    build_project python entity.py . probe
    python3 "$(dirname "$0")/hollow.py" "$output/probe-python.wasm" "$output/world-python.wasm"
    rm "$output/probe-python.wasm"
}

for language; do
    case $language in
    rust) build_rust ;;
    c | cpp) build_project "$language" "entity.$language" src probe saga ;;
    ts) build_project ts entity.ts src probe ;;
    go) build_project go entity.go . probe ;;
    python) build_project python entity.py . probe saga ;;
    python-world) build_python_world ;;
    *) echo "unknown language $language" >&2 && exit 2 ;;
    esac
done
