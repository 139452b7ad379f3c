#!/usr/bin/env bash
# Installs the compilers for C and C++, and the independent clients of tests/callers into target/callers.
# Installs Prometheus, an S3 server and cargo-deny from conda-forge into target/tools.
# Needs Go 1.24, Node.js 18 with npm, Python 3.11 with venv, and micromamba. Does nothing if the tools are up to date.
#
# `tools.sh build` installs only what Cargo needs to build librdkafka, which is a part of stead-connect.
set -euo pipefail
cd "$(dirname "$0")/.."
install_packages() {
    dpkg --status "$@" >/dev/null 2>&1 && return
    apt-get update -qq
    DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends "$@"
}
if command -v apt-get >/dev/null; then install_packages cmake make g++ pkg-config libssl-dev zlib1g-dev; fi
[ "${1:-}" != build ] || exit 0

for program in go npm python3 micromamba; do
    command -v $program >/dev/null || { echo "$program is missing; README.md lists what the tests need" >&2; exit 1; }
done
packages=(make openssl clang-19 lld-19 wasi-libc libclang-rt-19-dev-wasm32 libc++-19-dev-wasm32 libc++abi-19-dev-wasm32)
packages+=(libfaketime xz-utils) # For the data that releases have written.
if [ -z "${WASM_CLANG:-}" ]; then install_packages "${packages[@]}"; fi
list=tests/callers/requirements.txt
if ! cmp --silent $list target/callers/requirements.txt; then
    python3 -m venv --clear target/callers
    target/callers/bin/pip install --quiet --disable-pip-version-check --no-compile --requirement $list
    cp $list target/callers
fi
if [ ! -x target/tools/bin/cargo-deny ]; then
    micromamba create --yes --quiet --prefix "$PWD/target/tools" --channel conda-forge prometheus minio-server 'cargo-deny>=0.19'
fi
