//! The rules by which a definition is read and applied.
//!
//! All nodes must build the same tables from one definition, whatever their program is. So a definition keeps the rules
//! that the cluster had when the view was deployed.

use stead_api::ViewError;

/// Precedes a file with the second rules. A program without these rules refuses the statement, and so never misreads the file.
const SECOND_MARKER: &str = "pragma stead_rules = 2;\n";

/// A set of rules.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum ViewRules {
    /// The rules below `FormatLevel::READERS`.
    First,
    /// Headers may have other forms, numbers keep their digits, an empty event has null fields, foreign keys have
    /// their actions, and events are found under their aliases.
    #[default]
    Second,
}

impl ViewRules {
    /// The definition that is stored for the content of a file.
    ///
    /// # Errors
    /// If the file itself begins with the marker.
    pub fn mark(self, file: &str) -> Result<String, ViewError> {
        match (self, Self::split(file).0) {
            (Self::First, Self::First) => Ok(file.to_owned()),
            (Self::Second, Self::First) => Ok(format!("{SECOND_MARKER}{file}")),
            (_, Self::Second) => Err(ViewError::Definition {
                line: 1,
                reason: "the cluster chooses the rules of a view; remove this line".into(),
            }),
        }
    }

    /// The rules of a stored definition, and the content of its file.
    #[must_use]
    pub fn split(definition: &str) -> (Self, &str) {
        match definition.strip_prefix(SECOND_MARKER) {
            Some(file) => (Self::Second, file),
            None => (Self::First, definition),
        }
    }
}
