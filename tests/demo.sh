#!/usr/bin/env bash
# Shows a failover, from a fresh clone: starts a cluster of three nodes on this machine, lets
# customers fill carts, kills the node that leads some of them, and prints what the customers
# noticed. With STEAD_BINARY, it runs that program instead of building one.
set -euo pipefail
stead=${STEAD_BINARY:+$(realpath "$STEAD_BINARY")}
cd "$(dirname "$0")/.."

heading() { printf '\n\033[1m%s\033[0m\n' "$*"; }
[ -t 1 ] || heading() { printf '\n%s\n' "$*"; }

heading "Building Stead and the sample cart (minutes at first, mostly for wasmtime)"
rustup target add wasm32-wasip2
if [ -n "$stead" ]; then
    # As the tests are built, so that their dependencies are reused.
    cargo build --workspace --example demo --locked
    target=${CARGO_TARGET_DIR:-$PWD/target}/debug
else
    cargo build --release -p stead -p stead-demo --bin stead --example demo --locked
    target=${CARGO_TARGET_DIR:-$PWD/target}/release
    stead=$target/stead
fi
(cd samples/cart && cargo build --release --target wasm32-wasip2 --locked)

component=${CARGO_TARGET_DIR:-$PWD/samples/target}/wasm32-wasip2/release/stead_sample_cart.wasm
data=$(mktemp -d)
export STEAD_BINARY=$stead STEAD_UP_DIR=$data
# The caller's variables may name another cluster.
unset STEAD_ADMIN STEAD_INGRESS
up=
# Killing `stead up` ends its nodes, too.
trap '[ -z "$up" ] || kill -9 "$up" 2>/dev/null || true; rm -rf "$data"' EXIT

heading "Starting three nodes in $data"
"$stead" up --nodes 3 --partitions 32 >"$data/up.log" 2>&1 &
up=$!
is_ready() { grep -qs '"ready": true' "$data/cluster.json"; }
for _ in $(seq 1200); do
    if is_ready; then break; fi
    kill -0 "$up" 2>/dev/null || { cat "$data/up.log"; exit 1; }
    sleep 0.1
done
is_ready || { cat "$data/up.log"; exit 1; }
"$stead" cluster status

heading "Deploying the cart"
"$stead" deploy "$component" --manifest samples/cart/entity.toml

heading "Filling carts, and killing the leader of cart/0 with SIGKILL"
"$target/examples/demo" "$data"
"$stead" why cart/0

heading "Restarting the killed node"
"$stead" chaos restart "$(sed -n 's/^.*node \([0-9]*\) .* was killed by SIGKILL.*$/\1/p' "$data/up.log" | head -1)"
# The restarted node learns the leaders within a moment.
for _ in $(seq 100); do
    if "$stead" cluster status --json | grep -q '"leaderless": *0\b'; then break; fi
    sleep 0.2
done
"$stead" cluster status

heading "Stopping the nodes, one after the other"
kill -TERM "$up"
wait "$up" || { cat "$data/up.log"; exit 1; }
up=
tail -n 4 "$data/up.log"
heading "Done."
