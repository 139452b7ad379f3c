#!/usr/bin/env bash
# Upgrades a cluster under load from an earlier revision to the working tree.
#
#     bash tests/upgrade.sh [REVISION]    # by default, the commit before the last change of the format level
set -euo pipefail
cd "$(dirname "$0")/.."
revision=$(git rev-parse "${1:-$(git log -1 --format=%H -G'const LATEST' -- host/model/src/format_level.rs)^}")
export STEAD_OLD_BINARY=$PWD/target/upgrade/stead-$revision
if [ ! -x "$STEAD_OLD_BINARY" ]; then
    rm -rf target/upgrade/source
    mkdir -p target/upgrade/source
    git archive "$revision" | tar --extract --touch --directory target/upgrade/source
    (cd target/upgrade/source && cargo build --locked --package stead --target-dir ..)
    cp target/upgrade/debug/stead "$STEAD_OLD_BINARY"
fi
cargo test --workspace --tests --locked --quiet -- --nocapture operations::upgrade::
