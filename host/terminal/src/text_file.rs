//! Reads the files that people write: manifests, settings, views, cases and arguments.

use std::{fs::File, io::Read, path::Path};

use stead_model::text_encoding::decode_text;

use crate::error::CliError;

/// Reads a text in UTF-8 or UTF-16. If its lines end with carriage returns alone, they get line feeds.
pub fn read_text(path: &Path, bytes_max: u64) -> Result<String, CliError> {
    let file = File::open(path).map_err(|error| CliError::file("read", path, &error))?;
    let origin = path.display().to_string();
    let text = decode(&read_all(file, &origin, bytes_max)?, &origin)?;
    Ok(if text.contains('\n') { text } else { text.replace('\r', "\n") })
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

/// Names a no-break space in a line, which looks like a space in an error about that line.
pub fn invisible_mistake(text: &str, line: usize) -> Option<&'static str> {
    let has_one = text.lines().nth(line.checked_sub(1)?)?.contains(['\u{a0}', '\u{202f}']);
    has_one.then_some(
        "the line has a no-break space, as text from a web page may; replace it by a space",
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_file_without_line_feeds_loses_its_carriage_returns() {
        for (saved, read) in [("a\rb\r", "a\nb\n"), ("a\r\n'\r'", "a\r\n'\r'")] {
            let file = tempfile::NamedTempFile::new().expect("a file");
            std::fs::write(&file, saved).expect("it is written");
            assert_eq!(read_text(file.path(), 99).expect("a text"), read);
        }
    }

    #[test]
    fn no_break_space_is_named_in_its_line() {
        let found = [0, 1, 2, 3].map(|line| invisible_mistake("a b\na\u{a0}b", line).is_some());
        assert_eq!(found, [false, false, true, false]);
    }
}
