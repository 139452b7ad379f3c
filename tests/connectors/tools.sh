#!/usr/bin/env bash
# Installs what the tests of connectors need: the servers from Debian and conda-forge, and Python packages into
# target/connectors. Debian's packages need root. Does nothing if everything is up to date.
set -euo pipefail
cd "$(dirname "$0")/../.."

servers=(nats-server mosquitto postgresql)
missing=()
for package in "${servers[@]}" mosquitto-clients openssl openjdk-17-jdk-headless maven; do
    dpkg --status "$package" 2>/dev/null | grep -q '^Status: install ok installed' || missing+=("$package")
done
if [ ${#missing[@]} -gt 0 ]; then
    apt-get update -qq
    DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends "${missing[@]}"
fi
# The tests start servers of their own. Debian starts a service with each package, which isn't needed.
for package in "${missing[@]}"; do
    [[ " ${servers[*]} " == *" $package "* ]] || continue
    if [ -d /run/systemd/system ]; then
        systemctl disable --now "$package"
    elif [ -x "/etc/init.d/$package" ]; then
        "/etc/init.d/$package" stop
    fi
done

list=tests/connectors/requirements.txt
if ! cmp --silent $list target/connectors/requirements.txt; then
    python3 -m venv target/connectors
    target/connectors/bin/pip install --quiet --disable-pip-version-check --no-compile --requirement $list
    cp $list target/connectors
fi

[ -x target/tools/bin/minio ] || bash tests/tools.sh
