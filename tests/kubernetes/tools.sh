#!/usr/bin/env bash
# Installs Helm, Kubernetes and a container runtime into target/kubernetes, unless they are there.
# `tools.sh helm` installs only Helm. Needs micromamba, and Debian for the container runtime.
set -euo pipefail
cd "$(dirname "$0")/../.."
tools=$PWD/target/kubernetes
mkdir -p "$tools"

# install DIRECTORY INSTALLER PACKAGE...
# The list of packages is written last, so it also marks an installation that wasn't interrupted.
install() {
    local directory=$tools/$1 installer=$2
    shift 2
    [ "$(cat "$directory/packages" 2>/dev/null)" != "$*" ] || return 0
    rm -rf "$directory"
    "$installer" "$directory" "$@" >&2
    echo "$*" >"$directory/packages"
}

from_conda() {
    command -v micromamba >/dev/null || { echo "micromamba is missing; README.md lists what the tests need"; exit 1; }
    micromamba create --yes --quiet --channel conda-forge --prefix "$@"
}

# The packages are only unpacked: their installation would start containerd as a service of this machine.
from_debian() {
    local directory=$1 archive
    shift
    mkdir "$directory"
    (cd "$directory" && download "$@") || { apt-get update -qq && (cd "$directory" && download "$@"); }
    for archive in "$directory"/*.deb; do
        dpkg-deb --extract "$archive" "$directory"
        rm "$archive"
    done
}

download() { apt-get download -qq -o APT::Sandbox::User="$(id -un)" "$@"; }

install helm from_conda kubernetes-helm
[ "${1:-}" != helm ] || exit 0
install conda from_conda kubernetes-{server,node,client}=1.34 etcd coredns
install debian from_debian containerd runc libseccomp2 containernetworking-plugins \
    nftables libnftables1 libnftnl11 libmnl0 libjansson4 libxtables12 libedit2
