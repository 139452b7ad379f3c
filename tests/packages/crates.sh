#!/usr/bin/env bash
# All crates can be packaged, and each has the files that its build reads.
# shellcheck source=tests/packages/common.sh
source "$(dirname "$0")/common.sh"

# `cargo package` would verify each crate by building it with all its dependencies.
cargo package --manifest-path "$checkout/Cargo.toml" --workspace --locked --allow-dirty --no-verify --quiet --target-dir target
mkdir crates
for crate in target/package/*.crate; do tar --extract --file "$crate" --directory crates; done
rm -r crates/stead-{benchmarks,demo,tests,simulation,power-loss,guest-builder}-*
set +x

diff --recursive --exclude __pycache__ --exclude node_modules --exclude '.*_cache' "$checkout/host/project/sdks" crates/stead-project-*/sdks
diff --recursive "$checkout/host/project/templates" crates/stead-project-*/templates
for file in crates/stead-{adapter,sandbox}-*/wit/entity.wit; do cmp "$checkout/wit/entity.wit" "$file"; done
grep --quiet 'path: "wit"' crates/stead-sandbox-*/src/bindings.rs

# Only tests include guides.
grep --recursive --only-matching --extended-regexp --include '*.rs' 'include_(str|bytes)!\("[^"]+' crates/*/{src,build.rs} |
    grep --invert-match '/docs/.*\.md$' >included
while IFS=: read -r source macro; do
    [ -f "${source%/*}/${macro#*\"}" ] || { echo "$source includes ${macro#*\"}, which its package lacks"; exit 1; }
done <included
