//! A project directory, and the components that builds leave in it.

use std::{
    path::{Path, PathBuf},
    time::SystemTime,
};

use stead_terminal::{CliError, ExitCode, text_file::has_extension};

use crate::{cargo_manifest, cargo_package::CargoPackage, component::is_component_file};

/// Rust targets that give components.
const WASM_TARGETS: [&str; 2] = ["wasm32-wasip2", "wasm32-wasip1"];
/// Directories in which builds of other languages leave components.
const OUTPUT_DIRECTORIES: [&str; 4] = ["", "dist", "build", "out"];

/// A project directory.
#[derive(Debug, Clone)]
pub struct Project {
    /// The absolute path.
    pub directory: PathBuf,
    /// Present if it is a Rust project.
    package: Option<CargoPackage>,
}

impl Project {
    /// Opens a project directory in any language.
    pub fn open(directory: &Path) -> Result<Self, CliError> {
        Self::open_with(directory, CargoPackage::read)
    }

    /// Opens a project to find what was built. It needs no tool of the project's language.
    pub fn open_built(directory: &Path) -> Result<Self, CliError> {
        // Cargo knows best where it has put the component, so it is asked if it runs.
        Self::open_with(directory, |directory| {
            CargoPackage::read(directory)
                .or_else(|error| cargo_manifest::read_package(directory).ok_or(error))
        })
    }

    fn open_with(
        directory: &Path,
        read_package: fn(&Path) -> Result<CargoPackage, CliError>,
    ) -> Result<Self, CliError> {
        if !directory.is_dir() {
            let problem = if directory.exists() { "is not a directory" } else { "does not exist" };
            let message = format!("{} {problem}", directory.display());
            return Err(CliError::new(ExitCode::NotFound, message));
        }
        let directory =
            directory.canonicalize().map_err(|error| CliError::file("read", directory, &error))?;
        let package = match directory.join("Cargo.toml").is_file() {
            true => Some(read_package(&directory)?),
            false => None,
        };
        Ok(Self { directory, package })
    }

    /// Whether the project is made for `cargo component`.
    pub fn uses_cargo_component(&self) -> bool {
        self.package.as_ref().is_some_and(|package| package.uses_cargo_component)
    }

    /// The newest component from a release build, for `target` or for any target.
    ///
    /// # Errors
    /// If there is none. The hints list where it was expected.
    pub fn newest_component(&self, target: Option<&str>) -> Result<PathBuf, CliError> {
        let candidates = match &self.package {
            Some(package) => WASM_TARGETS
                .iter()
                .filter(|known| target.is_none_or(|target| target == **known))
                .map(|known| {
                    let release = package.target_directory.join(known).join("release");
                    release.join(&package.component_file)
                })
                .collect(),
            None => self.wasm_files(),
        };
        let components = candidates.iter().filter(|path| is_component_file(path));
        let newest = components.max_by_key(|path| modified(path));
        newest.cloned().ok_or_else(|| self.not_built_error(&candidates))
    }

    /// All `.wasm` files in the output directories of other languages.
    fn wasm_files(&self) -> Vec<PathBuf> {
        OUTPUT_DIRECTORIES
            .iter()
            .filter_map(|name| std::fs::read_dir(self.directory.join(name)).ok())
            .flatten()
            .filter_map(|entry| Some(entry.ok()?.path()))
            .filter(|path| has_extension(path, "wasm"))
            .collect()
    }

    fn not_built_error(&self, candidates: &[PathBuf]) -> CliError {
        let message = format!("there is no release build of {}", self.directory.display());
        let mut error = CliError::new(ExitCode::NotFound, message);
        for path in candidates {
            let state = if path.exists() { "is not a component" } else { "does not exist" };
            error = error.hint(format!("{} {state}", path.display()));
        }
        error.hint("build it with `stead build`, or pass --build")
    }
}

fn modified(path: &Path) -> SystemTime {
    std::fs::metadata(path)
        .and_then(|metadata| metadata.modified())
        .unwrap_or(SystemTime::UNIX_EPOCH)
}

#[cfg(test)]
mod tests {
    use super::*;

    const COMPONENT: &[u8] = b"\0asm\x0d\0\x01\0";
    const CORE_MODULE: &[u8] = b"\0asm\x01\0\0\0";

    fn rust_project(directory: &Path) -> Project {
        let package = CargoPackage {
            target_directory: directory.join("target"),
            component_file: "cart.wasm".into(),
            uses_cargo_component: false,
        };
        Project { directory: directory.into(), package: Some(package) }
    }

    fn write_build(directory: &Path, target: &str, contents: &[u8], age_s: u64) -> PathBuf {
        let path = directory.join("target").join(target).join("release/cart.wasm");
        std::fs::create_dir_all(path.parent().expect("a parent")).expect("created");
        std::fs::write(&path, contents).expect("written");
        let at = SystemTime::now() - std::time::Duration::from_secs(age_s);
        std::fs::File::options()
            .write(true)
            .open(&path)
            .and_then(|file| file.set_modified(at))
            .expect("modified");
        path
    }

    #[test]
    fn newest_component_is_chosen_and_core_modules_ignored() {
        let directory = tempfile::tempdir().expect("a directory");
        let project = rust_project(directory.path());
        let error = project.newest_component(None).expect_err("nothing is built");
        assert_eq!(error.exit_code, ExitCode::NotFound);
        assert_eq!(error.hints.len(), 3, "two paths and an advice: {error:?}");

        let older = write_build(directory.path(), "wasm32-wasip1", COMPONENT, 100);
        assert_eq!(project.newest_component(None).expect("one"), older);
        let newer = write_build(directory.path(), "wasm32-wasip2", COMPONENT, 10);
        assert_eq!(project.newest_component(None).expect("two"), newer);
        assert_eq!(project.newest_component(Some("wasm32-wasip1")).expect("one"), older);
        write_build(directory.path(), "wasm32-wasip2", CORE_MODULE, 0);
        assert_eq!(project.newest_component(None).expect("one component"), older);
    }

    #[test]
    fn components_of_other_languages_are_found_in_dist() {
        let directory = tempfile::tempdir().expect("a directory");
        let project = Project { directory: directory.path().into(), package: None };
        std::fs::create_dir(directory.path().join("dist")).expect("created");
        std::fs::write(directory.path().join("dist/cart.wasm"), COMPONENT).expect("written");
        let found = project.newest_component(None).expect("one");
        assert!(found.ends_with("dist/cart.wasm"), "{}", found.display());
    }
}
