#!/usr/bin/env bash
# Tests the connectors against real servers. `--help` lists the options, and README.md describes the scenarios.
#
# Runs STEAD_BINARY and the `stead-connect` beside it; by default, those in target/debug.
set -euo pipefail
root=$(cd "$(dirname "$0")/../.." && pwd)
bash "$root/tests/connectors/tools.sh"
export PYTHONPATH=$root/tests
exec "$root/target/connectors/bin/python" -m connectors "$@"
