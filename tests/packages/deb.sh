#!/usr/bin/env bash
# dpkg installs, upgrades and purges the package, in overlays that keep the machine unchanged.
# shellcheck source=tests/packages/common.sh
source "$(dirname "$0")/common.sh"
hide_checkout

mkdir overlays
mount -t tmpfs overlays overlays
for directory in etc usr var; do
    mkdir "overlays/$directory" "overlays/$directory.work"
    mount -t overlay overlay -o "lowerdir=/$directory,upperdir=overlays/$directory,workdir=overlays/$directory.work" "/$directory"
done
# With another layout, the unit would be installed outside the overlays.
[ "$(realpath /lib)" = /usr/lib ]

# A booted systemd would need cgroups. This stand-in records what the package asks of it.
mount -t tmpfs run /run
mkdir -p /run/systemd/system
rm -f /usr/bin/systemctl /usr/local/bin/stead
printf '#!/bin/sh\necho "$*" >>%s/systemctl.log\n' "$PWD" | install /dev/stdin /usr/bin/systemctl
touch systemctl.log

package=$(echo "$packages"/stead_*_"$architecture".deb)
unit=/lib/systemd/system/stead.service
dpkg --install "$package"
[ "$(command -v stead)" -ef /usr/bin/stead ]
[ "$(/usr/bin/stead-connect --version)" = "$(stead --version | sed 's/^stead/&-connect/')" ]
[ -z "$(dpkg --verify stead | grep -v /usr/share/doc || true)" ]
[ -z "$(find /etc/systemd -name stead.service)" ]
if command -v systemd-analyze; then systemd-analyze verify --man=no $unit; fi
stead config --config /usr/share/doc/stead/examples/cluster.toml --set cluster.secret="$(head -c 32 /dev/urandom | base64)" >/dev/null

# Runs the unit's command as its user, with its directories.
start_service() {
    read -ra command < <(sed -n 's/^ExecStart=//p' $unit)
    install --directory --owner stead --group stead --mode 700 /var/lib/stead
    setpriv --reuid stead --regid stead --clear-groups --no-new-privs \
        env --ignore-environment --chdir /etc/stead STEAD_NODE_DATA=/var/lib/stead "${command[@]}" &
    node=$!
    wait_for_node
}

use_and_upgrade() {
    start_service
    echo '# edited' >>/etc/stead/stead.toml
    # The running node must still compile components after its file was replaced.
    dpkg --install "$package"
    first_steps
    stop_node
    start_service
    check_counter_survived
    stop_node
}
export package unit
without_network use_and_upgrade
grep --quiet '# edited' /etc/stead/stead.toml
[ "$(sort --unique systemctl.log)" = daemon-reload ]

dpkg --purge stead
grep --quiet '^stop stead.service$' systemctl.log
[ ! -e /usr/bin/stead ]
[ ! -e /usr/bin/stead-connect ]
[ ! -e /etc/stead/stead.toml ]
[ -n "$(ls /var/lib/stead)" ]
