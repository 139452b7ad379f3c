//! The record in a project's copy of the SDK: which files Stead has written there.
//!
//! A file that differs from its recorded checksum was edited by the user.

use std::{
    collections::BTreeMap,
    path::{Component, Path},
};

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use stead_terminal::CliError;

use crate::{Language, embedded};

/// The name of the record in the SDK's directory.
pub const RECORD_FILE: &str = ".stead-sdk.json";

/// The first release wrote no record. These are its files, in the format of `sha256sum`.
const FIRST_RELEASE_CHECKSUMS: &str = include_str!("released_sdks.sha256");
const FIRST_RELEASE_VERSION: &str = "0.1.0";

/// The version and the files of an SDK.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SdkRecord {
    /// The version of the program that wrote the files.
    pub version: String,
    /// The SHA-256 of each file, by its path in the SDK's directory.
    pub files: BTreeMap<String, String>,
}

impl SdkRecord {
    /// The record of the SDK in this program.
    pub fn current(language: Language) -> Self {
        let files = embedded::sdk(language).map(|(path, bytes)| (path.to_owned(), checksum(bytes)));
        Self { version: env!("CARGO_PKG_VERSION").to_owned(), files: files.collect() }
    }

    /// The record of a copy that has none.
    pub fn first_release(language: Language) -> Self {
        let files = FIRST_RELEASE_CHECKSUMS.lines().filter_map(|line| {
            let (checksum, path) = line.split_once("  ")?;
            let path = path.strip_prefix(language.base().name())?.strip_prefix('/')?;
            Some((path.to_owned(), checksum.to_owned()))
        });
        Self { version: FIRST_RELEASE_VERSION.to_owned(), files: files.collect() }
    }

    /// Parses the contents of the file at `path`.
    pub fn parse(path: &Path, bytes: &[u8]) -> Result<Self, CliError> {
        let invalid = |reason: String| {
            CliError::usage(format!("{} is invalid: {reason}", path.display())).hint(
                "restore it from version control, or delete it: changed files then count as edited",
            )
        };
        let record: Self =
            serde_json::from_slice(bytes).map_err(|error| invalid(error.to_string()))?;
        // An update deletes recorded files, so a record must not name a file outside the SDK.
        let is_inside = |file: &str| {
            Path::new(file).components().all(|part| matches!(part, Component::Normal(_)))
        };
        match record.files.keys().find(|file| !is_inside(file)) {
            Some(file) => Err(invalid(format!("{file:?} is not a path in the SDK"))),
            None => Ok(record),
        }
    }

    /// The contents of the record's file.
    pub fn to_bytes(&self) -> Vec<u8> {
        let text = serde_json::to_string_pretty(self).expect("strings can be serialized");
        format!("{text}\n").into_bytes()
    }

    /// Whether a later version of the program wrote this record.
    pub fn is_newer_than(&self, other: &Self) -> bool {
        let numbers = |version: &str| -> Vec<u64> {
            version.split(['.', '-', '+']).map_while(|part| part.parse().ok()).collect()
        };
        numbers(&self.version) > numbers(&other.version)
    }
}

/// The checksum of a file, as a record has it.
pub fn checksum(bytes: &[u8]) -> String {
    format!("{:x}", Sha256::digest(bytes))
}
