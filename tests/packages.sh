#!/usr/bin/env bash
# Installs Stead from its packages as a user would, with the checkout hidden, and runs an entity. Needs root.
#
#     bash tests/packages.sh [CHECK...]
#
# A check is a file in tests/packages/. The default is what the gate runs: tarball deb image. Besides:
#     sdks     new projects with the SDKs' packages instead of their copies
#     crates   `cargo package --workspace`, and the files in each crate
#     git      `cargo install --git` from a local URL; builds the program, with the flags in STEAD_INSTALL_FLAGS
#     arm64    the tarball for Linux on arm64, under qemu-user
#
# STEAD_PACKAGES names the output of deploy/package.sh. Without it, STEAD_BINARY or target/debug/stead is packaged,
# with the stead-connect beside it.
# STEAD_LANGUAGE chooses the entity's language (default: c). The entity is built without a network.
set -euo pipefail
checkout=$(cd "$(dirname "$0")/.." && pwd)
[ $# -gt 0 ] || set -- tarball deb image
for check; do
    [[ $check =~ ^(tarball|deb|image|sdks|crates|git|arm64)$ ]] || { echo "unknown check $check" >&2; exit 2; }
done

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
chmod 755 "$work"
cp -r "$checkout/tests/packages" "$work/checks"
packages=$work/packages
if [ -n "${STEAD_PACKAGES:-}" ]; then
    cp -r "$STEAD_PACKAGES" "$packages"
else
    STEAD_BINARY=${STEAD_BINARY:-$checkout/target/debug/stead} bash "$checkout/deploy/package.sh" --output "$packages" >/dev/null
fi
(cd "$packages" && sha256sum --check --quiet --strict SHA256SUMS)
unset STEAD_BINARY STEAD_PACKAGES
export checkout packages

for check; do
    mkdir "$work/$check"
    cd "$work/$check"
    started=$SECONDS
    # All processes and mounts of a check end with its namespaces.
    unshare --mount --pid --fork --kill-child --mount-proc bash "$work/checks/$check.sh" >"$work/$check.log" 2>&1 ||
        { tail -n 40 "$work/$check.log" >&2; echo "$check: FAILED" >&2; exit 1; }
    echo "$check: ok ($((SECONDS - started)) s)"
done
