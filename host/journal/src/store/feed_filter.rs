//! Which entities a reader of the feed follows.

use std::collections::BTreeSet;

use stead_model::EntityType;

/// Selects events of a feed.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct FeedFilter {
    /// The types of the entities. All, if it is empty.
    pub types: BTreeSet<EntityType>,
}

impl FeedFilter {
    pub(crate) fn accepts(&self, entity_type: &str) -> bool {
        self.types.is_empty() || self.types.iter().any(|selected| selected.as_str() == entity_type)
    }
}
