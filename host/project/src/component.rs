//! Component files.

use std::{
    fmt::Write as _,
    path::{Path, PathBuf},
};

use bytes::Bytes;
use sha2::{Digest as _, Sha256};
use stead_model::ComponentHash;
use stead_terminal::CliError;

/// Bounds the memory for one component. The node's own limit is lower.
const COMPONENT_BYTES_MAX: u64 = 1 << 30;
const MODULE_HEADER: &[u8] = b"\0asm\x01\0\0\0";

/// A component and the file it was read from.
#[derive(Debug, Clone)]
pub struct Component {
    /// The file.
    pub path: PathBuf,
    /// The component in binary form.
    pub bytes: Bytes,
}

impl Component {
    /// The hash that identifies the component on the node.
    pub fn hash(&self) -> ComponentHash {
        ComponentHash(Sha256::digest(&self.bytes).into())
    }
}

/// Reads a component file. A module that was built with the SDK for Go or C becomes a component.
///
/// # Errors
/// Also if the file is something else. The error says what it is.
pub fn read_component(path: &Path) -> Result<Component, CliError> {
    let size = std::fs::metadata(path).map_err(|error| CliError::file("read", path, &error))?.len();
    if size > COMPONENT_BYTES_MAX {
        let path = path.display();
        return Err(CliError::failed(format!("{path} exceeds {COMPONENT_BYTES_MAX} bytes")));
    }
    let bytes = std::fs::read(path).map_err(|error| CliError::file("read", path, &error))?;
    if bytes.starts_with(MODULE_HEADER) {
        let bytes = stead_adapter::componentize(&bytes).map_err(|error| {
            CliError::failed(format!(
                "{} is a core WebAssembly module, and {error}",
                path.display()
            ))
            .hint("build it with `stead build`")
        })?;
        return Ok(Component { path: path.to_owned(), bytes: bytes.into() });
    }
    check_format(&bytes).map_err(|(actual, hint)| {
        CliError::failed(format!("{} is {actual}", path.display())).hint(hint)
    })?;
    Ok(Component { path: path.to_owned(), bytes: bytes.into() })
}

/// Whether a file starts like a component.
pub fn is_component_file(path: &Path) -> bool {
    use std::io::Read as _;
    let mut start = [0; 8];
    std::fs::File::open(path).and_then(|mut file| file.read_exact(&mut start)).is_ok()
        && check_format(&start).is_ok()
}

/// Checks that data starts like a component. The error says what it is instead, and what the
/// user can do.
fn check_format(bytes: &[u8]) -> Result<(), (String, &'static str)> {
    // A WebAssembly binary starts with `\0asm`, a version (2 bytes) and a layer (2 bytes).
    match bytes {
        [b'\0', b'a', b's', b'm', _, _, 1, 0, ..] => Ok(()),

        [b'\0', b'a', b's', b'm', ..] => {
            Err(("WebAssembly of an unknown kind, not a component".into(), "rebuild it"))
        }
        [] => Err(("empty".into(), "rebuild it")),
        [b'(', ..] => Err((
            "WebAssembly text, not a component".into(),
            "convert it to binary with `wasm-tools parse`",
        )),
        _ => {
            let mut start = String::new();
            for byte in bytes.iter().take(8) {
                let _ = write!(start, " {byte:02x}");
            }
            Err((
                format!("not WebAssembly: it starts with{start}"),
                "pass a project directory or a .wasm file",
            ))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_says_what_the_file_is() {
        for (bytes, part) in [
            (&b"\0asm\x01\0\x02\0"[..], "an unknown kind"),
            (&b""[..], "empty"),
            (&b"(component)"[..], "WebAssembly text"),
            (&b"\x7fELF"[..], "not WebAssembly: it starts with 7f 45 4c 46"),
        ] {
            let (actual, _) = check_format(bytes).expect_err(part);
            assert!(actual.contains(part), "{actual}");
        }
        assert!(check_format(b"\0asm\x0d\0\x01\0").is_ok());
    }

    #[test]
    fn component_hash_is_sha_256() {
        let component = Component { path: PathBuf::new(), bytes: Bytes::from_static(b"abc") };
        assert!(component.hash().to_string().starts_with("ba7816bf8f01cfea414140de5dae2223"));
    }
}
