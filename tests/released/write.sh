#!/usr/bin/env bash
# Writes the fixtures of a release into tests/released/COMMIT: its components, data directories, backups and answers.
# docs/internals/compatibility.md says when. Needs the compilers of tests/tools.sh, and about ten minutes.
#
#     bash tests/released/write.sh REVISION [PROGRAM]    # PROGRAM: that revision's `stead`, if it is built already
set -euo pipefail
program=${2:+$(realpath "$2")}
cd "$(dirname "$0")/../.."
revision=$(git rev-parse --short=7 "${1:?usage: write.sh REVISION [PROGRAM]}")
fixtures=$PWD/tests/released/$revision
if [ -e "$fixtures" ]; then
    echo "$fixtures exists, and the fixtures of a release never change" >&2
    exit 1
fi
program=${program:-$(bash tests/released/program.sh "$revision")}
work=$(mktemp --directory)
trap 'rm -rf "$work"' EXIT
mkdir "$work/fixtures"

bash tests/released/components.sh "$revision" "$program" "$work/components" rust c cpp go ts python-world
python3 tests/released/record.py "$program" "$work/components" "$work/data" "$work/fixtures"

# Data directories repeat the components, and one archive stores them once.
tar --create --sort=name --owner=0 --group=0 --numeric-owner --directory "$work" components data |
    xz -9 >"$work/fixtures/files.tar.xz"
mv "$work/fixtures" "$fixtures"
