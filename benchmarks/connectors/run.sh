#!/usr/bin/env bash
# Measures batches and connectors. `--help` lists the options, and benchmarks/README.md has the method.
#
# Runs STEAD_BINARY and the `stead-connect` beside it. Without that variable, it builds both with the release profile.
set -euo pipefail
root=$(cd "$(dirname "$0")/../.." && pwd)
if [ -z "${STEAD_BINARY:-}" ]; then
    cargo build --release --locked --manifest-path "$root/Cargo.toml" --package stead --package stead-connect --bins
    export STEAD_BINARY=${CARGO_TARGET_DIR:-$root/target}/release/stead
fi
bash "$root/tests/connectors/tools.sh"
export PYTHONPATH=$root/tests
exec "$root/target/connectors/bin/python" "$root/benchmarks/connectors/main.py" "$@"
