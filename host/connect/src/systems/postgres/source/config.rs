//! The table `[from.postgres]`.

use serde::Deserialize;

use crate::systems::postgres::server::ServerConfig;

/// The settings of a source.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct Config {
    #[serde(flatten)]
    pub server: ServerConfig,
    #[serde(flatten)]
    pub selection: Selection,
}

/// What a source reads.
#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Selection {
    /// The table's name, as in SQL.
    pub table: String,
    /// The name of the publication. The default is the name of the slot.
    pub publication: Option<String>,
    /// The columns of the payload. The default is all.
    pub columns: Option<Vec<String>>,
    /// The changes that become records.
    #[serde(default = "all_operations")]
    pub operations: Vec<Operation>,
    /// Whether the rows that exist at the first start become records.
    #[serde(default = "copy_by_default")]
    pub copy: bool,
    #[serde(default)]
    pub unchanged_values: UnchangedValues,
}

fn all_operations() -> Vec<Operation> {
    vec![Operation::Insert, Operation::Update, Operation::Delete, Operation::Truncate]
}

fn copy_by_default() -> bool {
    true
}

impl Selection {
    /// Whether payloads have this column.
    pub fn has_column(&self, name: &str) -> bool {
        self.columns.as_ref().is_none_or(|columns| columns.iter().any(|column| column == name))
    }
}

/// A kind of change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Operation {
    Insert,
    Update,
    Delete,
    Truncate,
}

impl Operation {
    /// The name in templates and in publications.
    pub fn name(self) -> &'static str {
        match self {
            Self::Insert => "insert",
            Self::Update => "update",
            Self::Delete => "delete",
            Self::Truncate => "truncate",
        }
    }
}

/// What happens to an update for which the WAL lacks a large, unchanged value.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum UnchangedValues {
    /// The update becomes a dead letter. An entity could take the missing field for null.
    #[default]
    Refuse,
    /// The payload lacks the field.
    Omit,
}
