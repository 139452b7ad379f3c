#!/usr/bin/env bash
# Builds the `stead` program of a revision, once, and prints its path.
#
#     bash tests/released/program.sh REVISION
set -euo pipefail
cd "$(dirname "$0")/../.."
revision=$(git rev-parse "${1:?usage: program.sh REVISION}")
program=$PWD/target/upgrade/stead-$revision
if [ ! -x "$program" ]; then
    rm -rf target/upgrade/source
    mkdir -p target/upgrade/source
    git archive "$revision" | tar --extract --touch --directory target/upgrade/source
    (cd target/upgrade/source && cargo build --locked --package stead --target-dir ..)
    cp target/upgrade/debug/stead "$program"
fi
echo "$program"
