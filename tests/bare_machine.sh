#!/usr/bin/env bash
# For each language, starts from a minimal Debian 13: runs the commands that `stead doctor` prints, creates a project,
# and measures the time until its first reply. Needs root, debootstrap, and `cargo build --release -p stead`.
#
#     bash tests/bare_machine.sh [LANGUAGE...]
set -euo pipefail
cd "$(dirname "$0")/.."

first_steps() {
    if stead doctor --lang "$1" >advice; then echo "$1 is already installed" >&2; return 1; fi
    grep '^    ' advice | bash -ex >&2
    stead doctor --lang "$1" >&2
    STEAD_INGRESS_LISTEN=127.0.0.1:0 STEAD_ADMIN_LISTEN=$STEAD_ADMIN stead node >&2 &
    SECONDS=0
    stead new counter --lang "$1" >&2
    cd counter
    stead build >&2
    local built=$SECONDS
    stead test >&2
    [ "$(stead deploy | sed -n 's/^try: //p' | bash)" = 1 ]
    echo "$1: built after $built s, first reply after $SECONDS s"
}
export -f first_steps

base=target/bare-machine/base
machine=target/bare-machine/current
if [ ! -x $base/usr/bin/curl ]; then
    mkdir -p $base
    debootstrap --variant=minbase --include=ca-certificates,curl,sudo trixie $base >$base.log
fi
[ $# -gt 0 ] || set -- rust ts js python go c cpp
for language; do
    rm -rf $machine
    cp -a $base $machine
    cp /etc/hosts $machine/etc
    cp -r /usr/local/share/ca-certificates $machine/usr/local/share
    cp target/release/stead $machine/usr/local/bin
    # All processes and mounts end with the namespaces.
    HOME=/root STEAD_ADMIN=127.0.0.1:9481 PATH=/usr/local/bin:/usr/bin:/usr/sbin env -u GOROOT -u CARGO_HOME -u RUSTUP_HOME \
        unshare --pid --kill-child --mount-proc --root $machine --wd /root \
        bash -e -o pipefail -c '{ update-ca-certificates; apt-get update; } >&2; first_steps "$0"' "$language" 2>$machine.log ||
        { tail -n 20 $machine.log; exit 1; }
done
rm -rf $machine
