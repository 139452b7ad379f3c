#!/usr/bin/env bash
# The program for Linux on arm64 serves an entity and a view under qemu-user.
# shellcheck source=tests/packages/common.sh
source "$(dirname "$0")/common.sh"
hide_checkout

# Installing the package would register qemu with the kernel, for the whole machine.
apt-get download qemu-user-static
dpkg-deb --extract qemu-user-static_*.deb qemu
qemu=$PWD/qemu/usr/bin/qemu-aarch64-static

unpack_tarball arm64
mkdir bin
printf '#!/bin/sh\nexec %s %s "$@"\n' "$qemu" "$PWD/unpacked/stead" | install /dev/stdin bin/stead
PATH=$PWD/bin:$PATH

# A node starts its own file as compiler and for queries, and the kernel can't run that file.
# So the file is replaced with the wrapper once qemu has loaded it.
start_node() {
    rm -f node-program
    cp unpacked/stead node-program
    "$qemu" "$PWD/node-program" node "$@" &
    node=$!
    wait_for_node
    cp --remove-destination bin/stead node-program
}

use_view() {
    start_node
    cat >sums.sql <<'END'
create table sums (counter text primary key, sum integer not null);
-- on: counter/incremented
insert into sums values (@id, :by) on conflict do update set sum = sum + excluded.sum;
END
    stead deploy sums.sql
    for _ in $(seq 30); do
        if stead sql sums 'select sum * 1111 from sums' | grep 5555; then stop_node; return; fi
        sleep 1
    done
    return 1
}
export qemu
without_network 'use_program; use_view'
