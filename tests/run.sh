#!/usr/bin/env bash
# Checks the format, lints, documentation, manifests and all tests.
#
#     bash tests/run.sh            # all parts
#     bash tests/run.sh PART...    # some; tests/README.md describes them
#
# Installs what it needs besides Rust: two compilation targets, cargo-component (once; about three
# minutes on two cores), Python packages that check deploy/, the compilers and clients of
# tools.sh, the linters of lint.sh, the servers of connectors/tools.sh, and Debian packages for the build of
# librdkafka and for network namespaces. Debian's packages need root, and so do the tests of cut networks and
# on Kubernetes. STEAD_NO_NAMESPACES=1 skips those tests.
set -euo pipefail
cd "$(dirname "$0")/.."
export CARGO_TERM_COLOR=${CARGO_TERM_COLOR:-never}
unset RUSTFLAGS # It would override the flags in .cargo/config.toml.

all_parts=(format lints docs manifests dependencies tests connectors simulation packages kubernetes)
for part; do
    [[ $part != *' '* && " ${all_parts[*]} " == *" $part "* ]] ||
        { echo "tests/run.sh: unknown part '$part'; the parts are: ${all_parts[*]}" >&2; exit 2; }
done
export gate_parts=" ${*:-${all_parts[*]}} "
# Whether any of these parts is to run.
wants() { local part; for part; do [[ $gate_parts != *" $part "* ]] || return 0; done; return 1; }
has_namespaces() { [ "${STEAD_NO_NAMESPACES:-0}" != 1 ]; }
export -f wants has_namespaces

guests=$PWD/target/guests # The target directory of components.

step() { printf '\n== %s (%s s)\n' "$1" "$SECONDS"; }

# `start NAME NICENESS FUNCTION` runs a function in the background, in a process group of its own.
# `finish NAME LINES` waits for it and prints the end of its output, if it was started.
declare -A groups=()
mkdir -p target
start() {
    export -f "${3?}"
    set -m
    nice -n "$2" bash -ec "$3" >"target/$1.log" 2>&1 &
    groups[$1]=$!
    set +m
}
finish() {
    [ -n "${groups[$1]:-}" ] || return 0
    renice -n 0 -g "${groups[$1]}" >/dev/null 2>&1 || true
    wait "${groups[$1]}" || { cat "target/$1.log"; exit 1; }
    unset "groups[$1]"
    tail -n "$2" "target/$1.log"
}
stop_all() { for group in "${groups[@]}"; do kill -- "-$group" 2>/dev/null || true; done; }
trap stop_all EXIT

# The settings save a fifth of the processor time of the build. The program is fast enough.
cargo_component() {
    cargo component --version 2>/dev/null && return
    export CARGO_PROFILE_DEV_CODEGEN_UNITS=4 CARGO_PROFILE_DEV_DEBUG=0 CARGO_PROFILE_DEV_PANIC=abort
    export CARGO_PROFILE_DEV_DEBUG_ASSERTIONS=false CARGO_PROFILE_DEV_OVERFLOW_CHECKS=false
    cargo install cargo-component --version 0.21.1 --locked --debug
}

# These mostly wait for downloads, so they run during the build. They run one after the other, because they share apt and Helm.
tools() {
    if wants dependencies tests packages; then bash tests/tools.sh; fi
    if wants connectors; then bash tests/connectors/run.sh --install; fi
    if wants kubernetes && has_namespaces; then bash tests/kubernetes/tools.sh; fi
    if wants manifests; then bash tests/manifests.sh; fi
}
linters() { bash tests/lint.sh; }

# All tests are run by `--workspace` commands with the same targets: another selection of packages
# has other features, and would build most crates again. `--tests` includes unit tests, except those of
# targets with `test = false`.
workspace_tests() {
    cargo test --workspace --tests --locked "$@"
}
export -f workspace_tests

# These tests compute all the time, and most others wait. So they run beside the others, and only while
# the others leave a core idle. A low priority isn't enough: nodes compile components with one, too.
cpu_bound_tests() {
    chrt --idle --pid 0 $$ 2>/dev/null || true # Only Linux has it.
    workspace_tests -- --nocapture simulated_cluster power_loss::
}

step "tools"
if wants lints docs tests connectors simulation packages kubernetes; then bash tests/tools.sh build; fi
if wants lints tests connectors simulation kubernetes; then rustup target add wasm32-wasip2 wasm32-wasip1; fi
if wants tests; then start cargo-component 5 cargo_component; fi
has() { for program; do command -v "$program" >/dev/null || return 1; done; }
if wants tests packages kubernetes; then
    if has_namespaces && ! has ip nft dnsmasq; then
        apt-get update -qq
        DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends \
            iproute2 nftables dnsmasq-base
    fi
    if ! has curl jq; then # The guides use them.
        apt-get update -qq
        DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends curl jq
    fi
fi
start tools 0 tools

if wants format; then
    step "format"
    for workspace in . samples tests/guests; do
        (cd "$workspace" && cargo fmt --all --check)
    done
    unformatted=$(gofmt -l guest-sdk/go samples/*/*.go tests/guests/*/*.go)
    [ -z "$unformatted" ] || { echo "run gofmt -w $unformatted" >&2; exit 1; }
fi

if wants lints; then
    step "lints"
    start linters 0 linters
    cargo clippy --workspace --all-targets --locked -- --deny warnings
    # The product lacks the features that tests enable. That of tokio stays, so that dependencies are checked once.
    cargo clippy --package stead --features tokio/test-util --locked -- --deny warnings
    (cd samples && cargo clippy --workspace --all-targets --locked -- --deny warnings)
    finish linters 10
fi

if wants docs; then
    step "documentation"
    python3 tests/docs.py
    RUSTDOCFLAGS="--deny warnings" cargo doc --workspace --no-deps --locked
fi

if wants tests connectors simulation packages kubernetes; then
    step "build"
    workspace_tests --no-run
fi
if wants tests simulation; then
    # As tests/guest_builder does it, so that the tests find the components. Built together, the guests would get other features.
    build_guests() { cargo build --release --locked --target wasm32-wasip2 --target-dir "$guests"; }
    (cd samples && build_guests)
    for manifest in tests/guests/*/Cargo.toml; do
        (cd "${manifest%/*}" && build_guests)
    done
fi
finish cargo-component 1
finish tools 1

if wants dependencies; then
    step "dependencies"
    # The database of advisories needs access to GitHub.
    target/tools/bin/cargo-deny --locked check bans licenses sources ${STEAD_ADVISORIES:+advisories}
fi

if wants simulation; then start cpu-bound-tests 19 cpu_bound_tests; fi

if wants tests; then
    step "tests"
    # Most tests of whole nodes wait for time-outs, so more of them than cores run at once.
    workspace_tests -- --test-threads=4 --skip simulated_cluster --skip power_loss::
    cargo test --workspace --doc --locked
    (cd samples && cargo test --locked)
fi

if wants connectors; then
    step "connectors"
    PYTHONPATH=tests target/connectors/bin/python -m unittest --quiet connectors.test_records
    STEAD_BINARY=${CARGO_TARGET_DIR:-target}/debug/stead bash tests/connectors/run.sh
fi

if wants packages && has_namespaces; then
    step "packages"
    STEAD_BINARY=${CARGO_TARGET_DIR:-target}/debug/stead bash tests/packages.sh
fi

if wants kubernetes; then
    step "kubernetes"
    STEAD_BINARY=${CARGO_TARGET_DIR:-target}/debug/stead bash tests/kubernetes/run.sh
fi

# Last, so that these tests also use the cores that the three parts above leave idle.
if wants simulation; then
    step "simulation and power loss"
    finish cpu-bound-tests 60
fi

step "done"
