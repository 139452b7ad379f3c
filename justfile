# The everyday tasks. `just` lists them. Each is a command that also works without `just`.

set shell := ["bash", "-euo", "pipefail", "-c"]
set positional-arguments

[private]
default:
    @{{ quote(just_executable()) }} --list --unsorted

# Run all checks as CI does, or some parts: `just gate lints docs`
[group("check")]
gate *parts:
    bash tests/run.sh "$@"

# Lint and test one crate: `just check journal`
[group("check")]
check crate *filter:
    cargo clippy --package "stead-${1#stead-}" --all-targets -- --deny warnings
    cargo test --package "stead-${1#stead-}" -- "${@:2}"

# Lint and test the commands of the program
[group("check")]
check-cli *filter:
    cargo clippy --package stead --all-targets -- --deny warnings
    cargo test --package stead -- "$@"

# Run tests of whole nodes: `just suite cluster::scaling`
[group("check")]
suite +filter:
    @# `cli` makes Cargo build the program, and `--workspace` reuses the build of the gate.
    cargo test --workspace --test nodes --test cli --locked -- "$@"

# Format all Rust and Go
[group("check")]
format:
    for workspace in . samples tests/guests; do (cd "$workspace" && cargo fmt --all); done
    gofmt -w guest-sdk/go samples/*/*.go tests/guests/*/*.go

# Run the simulation: `just simulate --seeds 2000`, `just simulate --seed 47 --trace`
[group("long runs")]
simulate +arguments:
    cargo run --release --locked --package stead-simulation -- "$@"

# Inject random faults into a cluster; needs root
[group("long runs")]
chaos minutes="60":
    STEAD_CHAOS_MINUTES="$1" cargo test --workspace --test nodes --test cli --locked -- --nocapture chaos::

# Cut the power of a node on a simulated disk
[group("long runs")]
power-loss rounds="500":
    STEAD_POWER_ROUNDS="$1" cargo test --workspace --tests --locked -- --nocapture power_loss::

# Upgrade a cluster under load from the latest release, or from a revision
[group("long runs")]
upgrade *revision:
    bash tests/upgrade.sh "$@"

# Run the conformance kit in all languages
[group("long runs")]
languages:
    bash tests/languages.sh

# Test the connectors against real servers: `just connectors --long`, `just connectors kafka --scenario faults`
[group("long runs")]
connectors *arguments:
    cargo build --release --locked --package stead --package stead-connect --bins
    STEAD_BINARY="${CARGO_TARGET_DIR:-target}/release/stead" bash tests/connectors/run.sh "$@"

# Run scenarios on Kubernetes; needs root: `just kubernetes rollout scale-down`
[group("long runs")]
kubernetes *scenarios:
    bash tests/kubernetes/run.sh "$@"

# Run all benchmarks, or some: `just bench --quick views`
[group("benchmarks")]
bench *names:
    bash benchmarks/run.sh "$@"

# Measure batches and connectors, or some: `just bench-connectors batches kafka`
[group("benchmarks")]
bench-connectors *names:
    bash benchmarks/connectors/run.sh "$@"

# Compare the throughput with that of an earlier revision
[group("benchmarks")]
compare revision *options:
    python3 benchmarks/comparison/revisions.py "$@"

# Measure the pauses after faults: `just failover 50 SIGTERM SIGKILL`
[group("benchmarks")]
failover *arguments:
    cargo build --release --locked --package stead --bins
    cargo run --release --locked --package stead-benchmarks --example failover -- "$@"

# Build all packages, or some: `just package tarball deb`
[group("packages")]
package *parts:
    bash deploy/package.sh "$@"

# Install the packages and run an entity; needs root: `just check-packages crates git`
[group("packages")]
check-packages *checks:
    bash tests/packages.sh "$@"
