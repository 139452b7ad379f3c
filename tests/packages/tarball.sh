#!/usr/bin/env bash
# The program in the tarball serves an entity.
# shellcheck source=tests/packages/common.sh
source "$(dirname "$0")/common.sh"
hide_checkout

unpack_tarball "$architecture"
[ -f unpacked/systemd/stead.service ]
grep --quiet 'Apache License' unpacked/LICENSE
grep --quiet 'Mozilla Public License' unpacked/THIRD-PARTY-LICENSES
without_network use_program
