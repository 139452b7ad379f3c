//! The project templates and the SDKs' sources, embedded by `build.rs`.

use crate::Language;

include!(concat!(env!("OUT_DIR"), "/embedded.rs"));

/// The paths and contents of a language's template.
pub fn template(language: Language) -> impl Iterator<Item = (&'static str, &'static [u8])> {
    files_in(TEMPLATES, "common").chain(files_in(TEMPLATES, language.name()))
}

/// The paths and contents of a language's SDK.
pub fn sdk(language: Language) -> impl Iterator<Item = (&'static str, &'static [u8])> {
    files_in(SDKS, language.base().name())
}

/// The embedded files in a directory, with their paths in it.
fn files_in(
    files: &'static [(&str, &[u8])],
    directory: &'static str,
) -> impl Iterator<Item = (&'static str, &'static [u8])> {
    files.iter().filter_map(move |(path, contents)| {
        Some((path.strip_prefix(directory)?.strip_prefix('/')?, *contents))
    })
}
