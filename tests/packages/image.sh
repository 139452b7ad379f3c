#!/usr/bin/env bash
# A node and a connector run in the image's files, with the image's settings and a read-only root.
# shellcheck source=tests/packages/common.sh
source "$(dirname "$0")/common.sh"
sed -n '/connector.toml: |/,$s/^    //p' "$checkout/deploy/kubernetes/connector/settings.yaml" >example.toml
hide_checkout

mkdir layout root
tar --extract --file "$packages"/stead-*-linux-"$architecture".oci.tar --directory layout
for blob in layout/blobs/sha256/*; do echo "${blob##*/}  $blob"; done | sha256sum --check --strict

# `blob FILE FILTER` prints the path of the blob that a descriptor in a JSON file names.
blob() { jq --raw-output "\"layout/blobs/\" + ($2.digest | sub(\":\"; \"/\"))" "$1"; }
manifest=$(blob layout/index.json '.manifests[0]')
config=$(blob "$manifest" .config)
layer=$(blob "$manifest" '.layers[0]')
# Docker's manifest names the same blobs.
[ "$(jq --raw-output '.[0] | "layout/\(.Config) layout/\(.Layers[0])"' layout/manifest.json)" = "$config $layer" ]
[ "$(jq --raw-output '.rootfs.diff_ids[0]' "$config")" = "sha256:$(gunzip <"$layer" | sha256sum | cut -d' ' -f1)" ]

# What a container runtime does.
tar --extract --file "$layer" --directory root --numeric-owner
grep --quiet 'ISRG Root X1' root/etc/ssl/certs/ca-certificates.crt
mkdir root/proc root/dev
touch root/dev/{null,urandom}
mount --bind root root
mount --bind root/data root/data
mount -t proc proc root/proc
for device in null urandom; do mount --bind "/dev/$device" "root/dev/$device"; done
mount -o remount,bind,ro root

use_image() {
    local user
    user=$(jq --raw-output .config.User "$config")
    [ "$user" = 65532:65532 ]
    mapfile -t variables < <(jq --raw-output '.config.Env[]' "$config")
    mapfile -t command < <(jq --raw-output '.config | .Entrypoint[], .Cmd[]' "$config")
    container=(env --ignore-environment "${variables[@]}" "$(command -v unshare)" --root root
        --wd "$(jq --raw-output .config.WorkingDir "$config")" --setuid "${user%:*}" --setgid "${user#*:}")
    "${container[@]}" "${command[@]}" &
    node=$!
    wait_for_node
    first_steps
    # The ingress listens on all addresses.
    [ "$(curl --fail --silent 127.0.0.2:8080/entities/counter/a/value)" = 5 ]
    use_connector root/data "${container[@]}" "${command[0]}" connect
    check_kubernetes_example
    stop_node
}

# The example's file is valid, and librdkafka has TLS, SCRAM and certificate authorities. Only the broker is missing.
check_kubernetes_example() {
    echo password >root/data/kafka-password
    stead deploy --topic unusable
    sed -E '1i timeout = "2s"
        s#(stead|kafka):([0-9]+)#127.0.0.1:\2#; s#/secrets/#/data/#; s#"account"#"counter"#; s#"deposit"#"increment"#; s#amount#by#g' \
        example.toml >root/data/example.toml
    if "${container[@]}" "${command[0]}-connect" example.toml --check >example.log 2>&1; then return 1; fi
    cat example.log
    grep --quiet '127.0.0.1:9093.*Connection refused' example.log
}
export config
PATH=$PWD/root/usr/local/bin:$PATH
without_network use_image
