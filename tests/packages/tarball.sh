#!/usr/bin/env bash
# The program in the tarball serves an entity, and starts the connector beside it.
# shellcheck source=tests/packages/common.sh
source "$(dirname "$0")/common.sh"
hide_checkout

unpack_tarball "$architecture"
[ -f unpacked/systemd/stead.service ]
grep --quiet 'Apache License' unpacked/LICENSE
grep --quiet 'Mozilla Public License' unpacked/THIRD-PARTY-LICENSES
for library in librdkafka openssl-src libz-sys zstd-sys parquet; do grep --quiet "$library" unpacked/THIRD-PARTY-LICENSES; done
without_network 'use_program; start_node; use_connector . stead connect; stop_node'
