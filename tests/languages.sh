#!/usr/bin/env bash
# Runs the whole conformance kit in all languages, and measures what each language costs. The gate runs only a part
# of the kit for the languages that take long to compile.
set -euo pipefail
cd "$(dirname "$0")/.."
bash tests/tools.sh
cargo build --release --locked --package stead --package stead-sandbox --bins --example guest_cost
STEAD_ALL_LANGUAGES=1 cargo test --release --locked --package stead-tests --test nodes -- \
    --nocapture --test-threads=1 --include-ignored languages:: callers::
for language in rust ts python go c cpp; do
    printf '\n== %s\n' $language
    STEAD_BENCH_DIVISOR=100 target/release/examples/guest_cost \
        target/languages/account-$language.wasm deposit '{"amount": 100}' balance
done
