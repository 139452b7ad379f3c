//! Golden files of messages: one line for each variant, with its name and its bytes.
//!
//! [`samples`] finds the variants from a type's `Deserialize`, so no test lists them. [`check`] compares them with the
//! file. `docs/internals/compatibility.md` says how to change a message.
#![forbid(unsafe_code)]

mod sampler;

use std::{collections::BTreeSet, fmt::Write as _, path::Path};

use serde::{Deserialize, Serialize};

/// The most lines that a failure shows.
const SHOWN_LINES_MAX: usize = 12;

/// Returns a line for each variant of `T` and of every enum in it, and for each flag: `NAME BYTES`.
///
/// Each number and text is derived from its field's name. So the bytes change if fields are swapped or renamed.
/// `texts` are tried where a type refuses a plain word.
///
/// # Panics
/// If no sample can be built, or if `T` is recursive.
#[must_use]
pub fn samples<T: Serialize + Deserialize<'static>>(
    name: &str,
    texts: &[&'static str],
) -> Vec<String> {
    let encode = |(label, value): (String, T)| {
        line(&label, &postcard::to_stdvec(&value).expect("postcard encodes every message"))
    };
    sampler::all(name, texts).into_iter().map(encode).collect()
}

/// Returns the line for bytes that have an encoding of their own.
#[must_use]
pub fn line(name: &str, bytes: &[u8]) -> String {
    bytes.iter().fold(format!("{name} "), |mut line, byte| {
        let _ = write!(line, "{byte:02x}");
        line
    })
}

/// Checks that a golden file has exactly these lines. With `STEAD_GOLDEN=make`, new lines are appended.
///
/// # Panics
/// If a line of the file is not among `lines`, or a line is new. Nothing ever replaces a line.
#[track_caller]
pub fn check(path: impl AsRef<Path>, lines: &[String]) {
    let path = path.as_ref();
    let new = check_superset(path, lines);
    assert!(
        new.is_empty(),
        "{} lacks {} new lines. Use them only from a new format level on, and append them with \
         STEAD_GOLDEN=make:\n{}",
        path.display(),
        new.len(),
        excerpt(&new)
    );
}

/// Checks that `lines` include each line of a golden file, and returns the others. With `STEAD_GOLDEN=make`, it
/// appends them to the file instead.
///
/// # Panics
/// If a line of the file is not among `lines`, or the file is missing.
#[track_caller]
pub fn check_superset(path: impl AsRef<Path>, lines: &[String]) -> Vec<&str> {
    let path = path.as_ref();
    let is_making = std::env::var_os("STEAD_GOLDEN").is_some_and(|mode| mode == "make");
    let mut golden = match std::fs::read_to_string(path) {
        Ok(golden) => golden,
        Err(_) if is_making && !path.exists() => String::new(),
        Err(error) => panic!("{}: {error}", path.display()),
    };
    let present: BTreeSet<&str> = lines.iter().map(String::as_str).collect();
    let lost: Vec<&str> = golden.lines().filter(|line| !present.contains(line)).collect();
    assert!(
        lost.is_empty(),
        "{} lines of {} have changed or are gone. A released program relies on them: undo the \
         change, and see docs/internals/compatibility.md.\n{}",
        lost.len(),
        path.display(),
        excerpt(&lost)
    );
    let known: BTreeSet<&str> = golden.lines().collect();
    let new: Vec<&str> =
        lines.iter().map(String::as_str).filter(|line| !known.contains(line)).collect();
    if !is_making {
        return new;
    }
    golden.extend(new.iter().flat_map(|line| [line, "\n"]));
    std::fs::write(path, golden).expect("the golden file can be written");
    Vec::new()
}

fn excerpt(lines: &[&str]) -> String {
    let shown = lines.iter().take(SHOWN_LINES_MAX).map(|line| format!("  {line:.150}"));
    shown.collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests;
