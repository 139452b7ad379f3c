#!/usr/bin/env bash
# Upgrades a cluster under load from a released program to the working tree. Then runs Python components that are built
# with the released SDK: they are too large to commit.
#
#     bash tests/upgrade.sh [REVISION]    # by default, the latest release
#
# STEAD_OLD_BINARY names the revision's program, if it is built already.
set -euo pipefail
cd "$(dirname "$0")/.."
revision=${1:-a7bd353}
STEAD_OLD_BINARY=$(realpath "${STEAD_OLD_BINARY:-$(bash tests/released/program.sh "$revision")}")
STEAD_OLD_LEVEL=$(git show "$revision:host/model/src/format_level.rs" | grep -oP '= Self\(\K\d+' | sort -n | tail -n 1)
export STEAD_OLD_BINARY STEAD_OLD_LEVEL STEAD_OLD_COMPONENTS=$PWD/target/upgrade/components-$revision
run() { cargo test --workspace --test nodes --test cli --locked --quiet -- --nocapture "$@"; }

run operations::upgrade::
if [ ! -f "$STEAD_OLD_COMPONENTS/saga-python.wasm" ]; then
    bash tests/released/components.sh "$revision" "$STEAD_OLD_BINARY" "$STEAD_OLD_COMPONENTS" python
fi
run --ignored released::components::
