//! Cargo's metadata of a Rust project.

use std::{
    path::{Path, PathBuf},
    process::Command,
};

use serde::Deserialize;
use stead_terminal::{CliError, escape_controls};

/// A Rust package that builds a component.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CargoPackage {
    /// Cargo's target directory.
    pub target_directory: PathBuf,
    /// The file name of the component.
    pub component_file: String,
    /// Whether `Cargo.toml` has settings for `cargo component`.
    pub uses_cargo_component: bool,
}

#[derive(Deserialize)]
struct Metadata {
    packages: Vec<MetadataPackage>,
    target_directory: PathBuf,
}

#[derive(Deserialize)]
struct MetadataPackage {
    name: String,
    manifest_path: PathBuf,
    targets: Vec<MetadataTarget>,
    metadata: Option<serde_json::Value>,
}

#[derive(Deserialize)]
struct MetadataTarget {
    name: String,
    crate_types: Vec<String>,
}

impl CargoPackage {
    /// Runs `cargo metadata` in a directory with a `Cargo.toml`.
    pub fn read(directory: &Path) -> Result<Self, CliError> {
        let manifest = directory.join("Cargo.toml");
        let output = Command::new("cargo")
            .args(["metadata", "--no-deps", "--format-version", "1", "--manifest-path"])
            .arg(&manifest)
            .current_dir(directory)
            .output()
            .map_err(|error| {
                CliError::failed(format!("could not run cargo: {error}"))
                    .hint("Rust projects need cargo; see https://rustup.rs")
            })?;
        if !output.status.success() {
            let stderr = String::from_utf8_lossy(&output.stderr);
            let manifest = manifest.display();
            return Err(CliError::failed(format!("`cargo metadata` failed for {manifest}"))
                .hint(escape_controls(stderr.trim())));
        }
        Self::from_metadata(&output.stdout, &manifest)
    }

    fn from_metadata(json: &[u8], manifest: &Path) -> Result<Self, CliError> {
        let metadata: Metadata = serde_json::from_slice(json).map_err(|error| {
            CliError::failed(format!("could not parse the output of `cargo metadata`: {error}"))
        })?;
        let package = metadata.packages.into_iter().find(|found| found.manifest_path == manifest);
        let package = package.ok_or_else(|| {
            CliError::failed(format!("{} is a workspace, not a package", manifest.display()))
                .hint("pass the directory of one of its packages")
        })?;
        let library = package
            .targets
            .iter()
            .find(|target| target.crate_types.iter().any(|kind| kind == "cdylib"))
            .ok_or_else(|| {
                CliError::failed(format!("the package {} does not build a component", package.name))
                    .hint("add to its Cargo.toml: [lib] crate-type = [\"cdylib\"]")
            })?;
        Ok(Self {
            target_directory: metadata.target_directory,
            component_file: format!("{}.wasm", library.name.replace('-', "_")),
            uses_cargo_component: package.metadata.is_some_and(|m| m.get("component").is_some()),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn metadata(target: &str, package_metadata: &str) -> String {
        format!(
            r#"{{"packages": [{{"name": "my-cart", "manifest_path": "/p/Cargo.toml", "targets": [{target}], "metadata": {package_metadata}}}], "target_directory": "/t", "other": 1}}"#
        )
    }

    fn read(metadata: &str, manifest: &str) -> Result<CargoPackage, CliError> {
        CargoPackage::from_metadata(metadata.as_bytes(), Path::new(manifest))
    }

    #[test]
    fn component_file_is_named_after_the_cdylib() {
        let metadata = metadata(
            r#"{"name": "my-cart", "crate_types": ["cdylib", "rlib"]}"#,
            r#"{"component": {}}"#,
        );
        let expected = CargoPackage {
            target_directory: "/t".into(),
            component_file: "my_cart.wasm".into(),
            uses_cargo_component: true,
        };
        assert_eq!(read(&metadata, "/p/Cargo.toml").expect("a package"), expected);
    }

    #[test]
    fn package_without_cdylib_or_workspace_is_refused() {
        let metadata = metadata(r#"{"name": "my-cart", "crate_types": ["lib"]}"#, "null");
        let error = read(&metadata, "/p/Cargo.toml").expect_err("no cdylib");
        assert!(error.hints[0].contains("cdylib"), "{error:?}");
        let error = read(&metadata, "/q/Cargo.toml").expect_err("another package");
        assert!(error.message.contains("workspace"), "{error:?}");
    }
}
