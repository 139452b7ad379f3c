//! The record of one commit, and the names of all objects.

use std::collections::BTreeMap;

use object_store::path::Path;
use serde::{Deserialize, Serialize};

/// The version of the layout and of manifests.
pub const FORMAT: u32 = 1;
pub const MANIFESTS: &str = "_manifests";
pub const STAGING: &str = "_staging";
pub const DATA: &str = "data";

/// The position of a commit: dense, from 1. 0 means "before the first commit".
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct CommitNumber(pub u64);

/// The object `_manifests/NUMBER.json`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manifest {
    pub format: u32,
    pub number: CommitNumber,
    pub connector: String,
    /// Random. Tells apart the instances that try to make this commit.
    pub instance: String,
    /// Where the feed continues. `None` until the first page is stored.
    pub cursor: Option<String>,
    /// The path of the published file. `None` if the commit has no rows.
    pub file: Option<String>,
    pub rows: u64,
    /// The type of each column for a field that any commit so far has declared.
    pub columns: BTreeMap<String, String>,
}

impl Manifest {
    /// The path of the commit's file until it is published. Without a suffix, no reader's pattern matches it.
    pub fn staged_path(&self) -> Path {
        format!("{STAGING}/{}-{}", self.number.padded(), self.instance).into()
    }
}

impl CommitNumber {
    pub fn next(self) -> Self {
        Self(self.0.saturating_add(1))
    }

    pub fn manifest_path(self) -> Path {
        format!("{MANIFESTS}/{}.json", self.padded()).into()
    }

    pub fn data_path(self) -> Path {
        format!("{DATA}/{}.parquet", self.padded()).into()
    }

    pub fn of_manifest(name: &str) -> Option<Self> {
        Self::parse(name.strip_suffix(".json")?)
    }

    pub fn of_staged_file(name: &str) -> Option<Self> {
        Self::parse(name.split_once('-')?.0)
    }

    fn parse(text: &str) -> Option<Self> {
        text.parse().ok().map(Self).filter(|number| number.padded() == text)
    }

    /// Names sort as their numbers do.
    fn padded(self) -> String {
        format!("{:020}", self.0)
    }
}
