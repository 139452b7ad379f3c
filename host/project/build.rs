//! Embeds the project templates and the SDKs' sources, so that `stead new` works offline.
//!
//! `sdks/` has symbolic links to `guest-sdk/`, which `cargo package` replaces with the files. Cargo
//! leaves out each directory with a `Cargo.toml`, so the links to manifests end in `.link`.

use std::{
    env, fs,
    io::Write as _,
    path::{Path, PathBuf},
};

fn main() -> std::io::Result<()> {
    let crate_directory = PathBuf::from(env::var_os("CARGO_MANIFEST_DIR").expect("cargo sets it"));
    let out = PathBuf::from(env::var_os("OUT_DIR").expect("cargo sets it")).join("embedded.rs");
    let mut file = fs::File::create(out)?;
    embed(&mut file, "TEMPLATES", &crate_directory.join("templates"))?;
    embed(&mut file, "SDKS", &crate_directory.join("sdks"))
}

/// Writes a constant with the path and contents of each file in `root`.
fn embed(file: &mut fs::File, name: &str, root: &Path) -> std::io::Result<()> {
    println!("cargo::rerun-if-changed={}", root.display());
    let mut found = Vec::new();
    collect(root, &mut found)?;
    found.sort();
    assert!(!found.is_empty(), "{} has no files", root.display());
    writeln!(file, "/// Paths and contents of files, sorted by path.")?;
    writeln!(file, "pub const {name}: &[(&str, &[u8])] = &[")?;
    for path in found {
        let relative = path.strip_prefix(root).expect("collected below root");
        let relative = relative.to_str().expect("our files have names in UTF-8");
        let relative = relative.strip_suffix(".link").unwrap_or(relative);
        writeln!(file, "    ({relative:?}, include_bytes!({:?})),", path.display().to_string())?;
    }
    writeln!(file, "];")
}

/// Collects all files in a directory, except what builds write.
fn collect(path: &Path, found: &mut Vec<PathBuf>) -> std::io::Result<()> {
    if path.is_file() {
        found.push(path.to_owned());
        return Ok(());
    }
    for entry in fs::read_dir(path)? {
        let path = entry?.path();
        let skipped =
            ["target", ".git", "node_modules", "__pycache__", ".mypy_cache", ".ruff_cache"];
        if !path.file_name().is_some_and(|name| skipped.iter().any(|skipped| name == *skipped)) {
            collect(&path, found)?;
        }
    }
    Ok(())
}
