//! Reads the files that people write: manifests, settings, views, cases and arguments.

use std::{fs::File, io::Read, path::Path};

use stead_model::text_encoding::decode_text;

use crate::error::CliError;

/// Reads a text in UTF-8 or UTF-16.
pub fn read_text(path: &Path, bytes_max: u64) -> Result<String, CliError> {
    let file = File::open(path).map_err(|error| CliError::file("read", path, &error))?;
    let origin = path.display().to_string();
    decode(&read_all(file, &origin, bytes_max)?, &origin)
}

/// Decodes a text in UTF-8 or UTF-16. `origin` names its source in errors.
pub fn decode(bytes: &[u8], origin: &str) -> Result<String, CliError> {
    let text = decode_text(bytes).map_err(|error| CliError::usage(format!("{origin}: {error}")))?;
    Ok(text.into_owned())
}

/// Reads a source to its end, and fails if it exceeds the limit.
pub fn read_all(source: impl Read, origin: &str, bytes_max: u64) -> Result<Vec<u8>, CliError> {
    let mut bytes = Vec::new();
    let read = source.take(bytes_max + 1).read_to_end(&mut bytes);
    if read.map_err(|error| CliError::file("read", origin.as_ref(), &error))? as u64 > bytes_max {
        return Err(CliError::usage(format!("{origin} exceeds {bytes_max} bytes")));
    }
    Ok(bytes)
}

/// Whether a file has an extension, in small or capital letters.
pub fn has_extension(path: &Path, extension: &str) -> bool {
    path.extension().is_some_and(|found| found.eq_ignore_ascii_case(extension))
}
