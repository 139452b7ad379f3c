//! Builds the components that tests deploy.
//!
//! Cargo rebuilds a component only if its sources changed, and locks the target directory. So
//! any number of test threads and processes may request the same component at the same time.

#![forbid(unsafe_code)]

use std::{
    collections::HashMap,
    path::{Path, PathBuf},
    process::Command,
    sync::{LazyLock, Mutex, PoisonError},
};

/// The tool that builds a component.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Build {
    /// `cargo build --target wasm32-wasip2`.
    CargoTarget,
    /// `cargo component build`, which must be installed.
    CargoComponent,
}

/// Builds a crate of `tests/guests` and returns the path of its component.
///
/// # Panics
/// If the build fails. The message has cargo's output.
#[must_use]
pub fn guest(name: &str) -> PathBuf {
    guest_with(name, Build::CargoTarget)
}

/// As [`guest`], with a choice of the tool.
///
/// # Panics
/// As [`guest`].
#[must_use]
pub fn guest_with(name: &str, build: Build) -> PathBuf {
    built(&root().join("tests/guests"), name, build)
}

/// Builds a sample such as `cart` and returns the path of its component.
///
/// # Panics
/// As [`guest`].
#[must_use]
pub fn sample(name: &str, build: Build) -> PathBuf {
    built(&root().join("samples"), &format!("stead-sample-{name}"), build)
}

/// The root of the repository.
#[must_use]
pub fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .ancestors()
        .nth(2)
        .expect("this crate is two levels below the root")
}

/// The components that this process has built, by workspace, package and tool.
type Built = HashMap<(PathBuf, String, Build), PathBuf>;

/// Builds a package, once per process, and returns the path of its component.
fn built(workspace: &Path, package: &str, build: Build) -> PathBuf {
    static BUILT: LazyLock<Mutex<Built>> = LazyLock::new(Mutex::default);
    // A failed build poisons the lock, but doesn't affect other components.
    let mut known = BUILT.lock().unwrap_or_else(PoisonError::into_inner);
    let key = (workspace.to_owned(), package.to_owned(), build);
    known.entry(key).or_insert_with(|| build_now(workspace, package, build)).clone()
}

fn build_now(workspace: &Path, package: &str, build: Build) -> PathBuf {
    let target_dir = root().join("target/guests");
    let mut command = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    let triple = match build {
        Build::CargoTarget => {
            command.args(["build", "--target", "wasm32-wasip2"]);
            "wasm32-wasip2"
        }
        Build::CargoComponent => {
            command.args(["component", "build"]);
            "wasm32-wasip1"
        }
    };
    command
        .args(["--release", "--package", package, "--target-dir"])
        .arg(&target_dir)
        .current_dir(workspace)
        // These variables are meant for the host.
        .env_remove("RUSTFLAGS")
        .env_remove("CARGO_ENCODED_RUSTFLAGS")
        .env_remove("CARGO_BUILD_TARGET")
        .env_remove("CARGO_TARGET_DIR");
    let output = command.output().unwrap_or_else(|error| panic!("cargo can't be started: {error}"));
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(
        output.status.success(),
        "{package} could not be built in {} ({}).\n{stderr}\n{}",
        workspace.display(),
        output.status,
        advice(build, &stderr)
    );
    // File names have underscores.
    let file = format!("{}.wasm", package.replace('-', "_"));
    let component = target_dir.join(triple).join("release").join(file);
    assert!(component.is_file(), "{package} was built, but {} is missing", component.display());
    component
}

fn advice(build: Build, stderr: &str) -> &'static str {
    match build {
        Build::CargoComponent if stderr.contains("no such command") => {
            "Install it: cargo install cargo-component --version 0.21.1 --locked --debug"
        }
        Build::CargoTarget if stderr.contains("target may not be installed") => {
            "Install it: rustup target add wasm32-wasip2"
        }
        Build::CargoComponent | Build::CargoTarget => "",
    }
}
