//! The effect that updates a key of a collection.

use std::fmt::Display;

use serde::Serialize;
use serde_json::Value;

use crate::message::json_of;

/// An update that a command has requested from a [`CollectionMut`](crate::CollectionMut). Tests compare such updates.
///
/// ```
/// # use stead_sdk::CollectionUpdate;
/// let update = CollectionUpdate::increment("visits", "page-7", 1).field("mobile").ttl_ms(60_000);
/// ```
#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct CollectionUpdate {
    collection: String,
    key: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) field: Option<String>,
    #[serde(flatten)]
    action: Action,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) ttl_ms: Option<u64>,
}

#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "kebab-case")]
enum Action {
    Increment(i64),
    Set(Value),
    Add(Value),
    Remove(Value),
    /// Always `true`.
    Delete(bool),
}

impl CollectionUpdate {
    fn new(collection: &str, key: impl Display, action: Action) -> Self {
        let (collection, key) = (collection.into(), key.to_string());
        Self { collection, key, field: None, action, ttl_ms: None }
    }

    /// Adds to a counter.
    #[must_use]
    pub fn increment(collection: &str, key: impl Display, amount: i64) -> Self {
        Self::new(collection, key, Action::Increment(amount))
    }

    /// Sets a flag or a register.
    ///
    /// # Panics
    /// If the value has no JSON form.
    #[must_use]
    pub fn set(collection: &str, key: impl Display, value: impl Serialize) -> Self {
        Self::new(collection, key, Action::Set(json_of(value)))
    }

    /// Adds a member to a set.
    ///
    /// # Panics
    /// If the member has no JSON form.
    #[must_use]
    pub fn add(collection: &str, key: impl Display, member: impl Serialize) -> Self {
        Self::new(collection, key, Action::Add(json_of(member)))
    }

    /// Removes a member from a set.
    ///
    /// # Panics
    /// If the member has no JSON form.
    #[must_use]
    pub fn remove(collection: &str, key: impl Display, member: impl Serialize) -> Self {
        Self::new(collection, key, Action::Remove(json_of(member)))
    }

    /// Deletes a key.
    #[must_use]
    pub fn delete(collection: &str, key: impl Display) -> Self {
        Self::new(collection, key, Action::Delete(true))
    }

    /// Applies the update to one field of a map.
    #[must_use]
    pub fn field(self, field: &str) -> Self {
        Self { field: Some(field.into()), ..self }
    }

    /// Lets what the update writes expire after this many milliseconds.
    #[must_use]
    pub fn ttl_ms(self, ttl_ms: u64) -> Self {
        Self { ttl_ms: Some(ttl_ms), ..self }
    }
}
