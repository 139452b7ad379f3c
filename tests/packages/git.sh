#!/usr/bin/env bash
# `cargo install --git` installs the last commit from a local URL.
# shellcheck source=tests/packages/common.sh
source "$(dirname "$0")/common.sh"

git clone --quiet --bare "$checkout" stead.git
hide_checkout
# Cargo's own checkout stays out of the user's home, and is gone before the program runs.
cargo_git=${CARGO_HOME:-$HOME/.cargo}/git
mkdir -p "$cargo_git"
mount -t tmpfs git "$cargo_git"
read -ra flags <<<"${STEAD_INSTALL_FLAGS:-}"
cargo install --git "file://$PWD/stead.git" --locked --root installed "${flags[@]}" stead
umount "$cargo_git"
rm -rf stead.git

PATH=$PWD/installed/bin:$PATH
without_network use_program
