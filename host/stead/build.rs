//! Embeds the project templates and the SDKs' sources, so that `stead new` works offline.

use std::{
    env, fs,
    io::Write as _,
    path::{Path, PathBuf},
};

fn main() -> std::io::Result<()> {
    let crate_directory = PathBuf::from(env::var_os("CARGO_MANIFEST_DIR").expect("cargo sets it"));
    let out = PathBuf::from(env::var_os("OUT_DIR").expect("cargo sets it")).join("embedded.rs");
    let mut file = fs::File::create(out)?;
    embed(&mut file, "TEMPLATES", &crate_directory.join("templates"), &["."])?;
    let parts = ["rust/Cargo.toml", "rust/src", "rust/macros", "js", "python", "go", "c"];
    embed(&mut file, "SDKS", &crate_directory.join("../../guest-sdk"), &parts)
}

/// Writes a constant with the path and contents of each file in `parts` of `root`.
fn embed(file: &mut fs::File, name: &str, root: &Path, parts: &[&str]) -> std::io::Result<()> {
    let mut found = Vec::new();
    for part in parts {
        let part = if *part == "." { root.to_owned() } else { root.join(part) };
        println!("cargo::rerun-if-changed={}", part.display());
        collect(&part, &mut found)?;
    }
    found.sort();
    assert!(!found.is_empty(), "{} has no files", root.display());
    writeln!(file, "/// Paths and contents of files, sorted by path.")?;
    writeln!(file, "pub const {name}: &[(&str, &[u8])] = &[")?;
    for path in found {
        let relative = path.strip_prefix(root).expect("collected below root");
        let relative = relative.to_str().expect("our files have names in UTF-8");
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
        let skipped = ["target", "Cargo.lock", ".git", "node_modules", "__pycache__"];
        if !path.file_name().is_some_and(|name| skipped.iter().any(|skipped| name == *skipped)) {
            collect(&path, found)?;
        }
    }
    Ok(())
}
