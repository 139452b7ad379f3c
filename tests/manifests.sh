#!/usr/bin/env bash
# Checks deploy/ without a cluster: the Kubernetes manifests and the Helm chart against the schemas
# of Kubernetes and against the program, the Dockerfile, and the systemd unit. Installs Python
# packages and Helm into target/. Needs micromamba, and python3 with venv; as root on Debian the
# script installs the latter, too.
set -euo pipefail
cd "$(dirname "$0")/.."

fail() { printf 'tests/manifests.sh: %s\n' "$1" >&2; exit 1; }

has_python() { python3 -c 'import sys, venv, ensurepip; sys.exit(sys.version_info < (3, 11))' 2>/dev/null; }
if ! has_python && [ "$(id -u)" = 0 ] && command -v apt-get >/dev/null; then
    { apt-get update -q && apt-get install -qy --no-install-recommends python3 python3-venv; } >&2 ||
        fail 'python3-venv could not be installed; see above'
fi
has_python || fail 'python3 3.11 or later with venv is missing: apt-get install python3-venv'

# Each set of packages and each Python version has an environment of its own. The file
# `complete` marks an environment whose installation was not interrupted.
key=$({ cat deploy/check/requirements.txt; python3 --version; } | sha256sum | cut -c1-12)
environment="$PWD/target/manifests/$key"
if [ ! -e "$environment/complete" ]; then
    rm -rf "$environment"
    python3 -m venv "$environment" || fail "could not create an environment in $environment"
    "$environment/bin/pip" install --quiet --disable-pip-version-check --no-deps --only-binary :all: \
        --requirement deploy/check/requirements.txt >&2 ||
        fail 'could not install deploy/check/requirements.txt; is there a network?'
    touch "$environment/complete"
fi
bash tests/kubernetes/tools.sh helm
PYTHONDONTWRITEBYTECODE=1 exec "$environment/bin/python" deploy/check
