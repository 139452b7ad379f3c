//! Finds the component of a Rust project from its files, on a machine where cargo doesn't run.

use std::path::{Path, PathBuf};

use toml::{Table, Value};

use crate::cargo_package::CargoPackage;

/// The variables that set the target directory. The first one wins.
const TARGET_VARIABLES: [&str; 2] = ["CARGO_TARGET_DIR", "CARGO_BUILD_TARGET_DIR"];

/// Reads the package in a directory. Returns `None` if its `Cargo.toml` describes none.
pub fn read_package(directory: &Path) -> Option<CargoPackage> {
    let manifest = read_toml(&directory.join("Cargo.toml"))?;
    let name = field(&manifest, "lib", "name").or_else(|| field(&manifest, "package", "name"))?;
    let from_variable = TARGET_VARIABLES.into_iter().find_map(std::env::var_os);
    let target_directory = from_variable
        .map(|target| directory.join(target))
        .or_else(|| configured_target(directory))
        .unwrap_or_else(|| workspace_root(directory, &manifest).join("target"));
    Some(CargoPackage {
        target_directory,
        component_file: format!("{}.wasm", name.as_str()?.replace('-', "_")),
        uses_cargo_component: field(&manifest, "package", "metadata")
            .is_some_and(|metadata| metadata.get("component").is_some()),
    })
}

/// The `build.target-dir` of the nearest configuration file that has one.
fn configured_target(directory: &Path) -> Option<PathBuf> {
    let home = std::env::var_os("CARGO_HOME").map(PathBuf::from);
    let home = home.or_else(|| Some(std::env::home_dir()?.join(".cargo")));
    directory.ancestors().map(|ancestor| ancestor.join(".cargo")).chain(home).find_map(|cargo| {
        let config =
            ["config", "config.toml"].iter().find_map(|name| read_toml(&cargo.join(name)))?;
        Some(cargo.parent()?.join(field(&config, "build", "target-dir")?.as_str()?))
    })
}

/// The directory of the package's workspace, or that of the package if it has none.
fn workspace_root(directory: &Path, manifest: &Table) -> PathBuf {
    if let Some(root) = field(manifest, "package", "workspace").and_then(Value::as_str) {
        return directory.join(root);
    }
    let is_root = |root: &&Path| {
        let Some(manifest) = read_toml(&root.join("Cargo.toml")) else { return false };
        let lists = |key| {
            let paths = field(&manifest, "workspace", key).and_then(Value::as_array);
            let mut paths = paths.into_iter().flatten().filter_map(Value::as_str);
            paths.any(|path| directory.starts_with(root.join(path)))
        };
        manifest.contains_key("workspace") && (lists("members") || !lists("exclude"))
    };
    directory.ancestors().find(is_root).unwrap_or(directory).to_owned()
}

fn field<'a>(file: &'a Table, table: &str, key: &str) -> Option<&'a Value> {
    file.get(table)?.get(key)
}

fn read_toml(path: &Path) -> Option<Table> {
    std::fs::read_to_string(path).ok()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn package_is_the_same_as_cargo_reports() {
        let temporary = tempfile::tempdir().expect("a directory");
        let root = temporary.path().canonicalize().expect("a path");
        let write = |path: &str, text: &str| {
            let path = root.join(path);
            std::fs::create_dir_all(path.parent().expect("a parent")).expect("directories");
            std::fs::write(path, text).expect("a file");
        };
        let check = |path: &str, text: &str| {
            write(path, text);
            let cart = root.join("cart");
            assert_eq!(read_package(&cart), Some(CargoPackage::read(&cart).expect("a package")));
        };
        let package = "[package]\nname = 'my-cart'\n[lib]\ncrate-type = ['cdylib']\n";
        write("cart/src/lib.rs", "");
        check("cart/Cargo.toml", package);
        check("cart/Cargo.toml", &format!("{package}name = 'other'\n[package.metadata.component]"));
        check("Cargo.toml", "[workspace]\nmembers = ['car*']");
        check("Cargo.toml", "[workspace]\nexclude = ['cart']");
        check(".cargo/config.toml", "[build]\ntarget-dir = 'elsewhere'");
    }
}
