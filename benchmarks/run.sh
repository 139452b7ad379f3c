#!/usr/bin/env bash
# Runs the benchmarks of BENCHMARKS.md.
#
#     bash benchmarks/run.sh                       all
#     bash benchmarks/run.sh --quick               all with fewer measurements, about three minutes
#     bash benchmarks/run.sh guest log hot-entity  some
#
# Names: guest, log, apply, ingress, one-client, many-clients, hot-entity, looping-guest, messages,
# paused-receiver, timers, subscriptions, views, followers, replay, memory, recovery, cluster, tls.
set -euo pipefail
cd "$(dirname "$0")/.."

quick=()
nodes=()
parts=()
for argument in "$@"; do
    case $argument in
        --quick) quick=(--quick) ;;
        guest | log | apply | ingress) parts+=("$argument") ;;
        *) nodes+=("$argument") ;;
    esac
done
all=
if [[ ${#parts[@]} -eq 0 && ${#nodes[@]} -eq 0 ]]; then
    all=yes
    parts=(guest log apply ingress)
fi

rustup target add wasm32-wasip2 2>/dev/null
cargo build --release --locked --package stead --bins
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT

example() { cargo run --release --locked --quiet --package "$1" --example "$2" -- "${@:3}"; }

for part in ${parts[@]+"${parts[@]}"}; do
    printf '\n== %s\n' "$part"
    case $part in
        guest) example stead-sandbox guest_cost ;;
        log) mkdir "$scratch/log" && example stead-journal log_latency "$scratch/log" 500 ;;
        apply) example stead-journal throughput "$scratch/apply" 200000 ;;
        ingress) example stead-ingress overhead ;;
    esac
done
if [[ -n $all || ${#nodes[@]} -gt 0 ]]; then
    printf '\n== whole nodes\n'
    example stead-benchmarks nodes ${quick[@]+"${quick[@]}"} ${nodes[@]+"${nodes[@]}"}
fi
