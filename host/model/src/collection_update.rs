//! An update of a key in a collection, as callers and entities write it.

use std::sync::Arc;

use serde::{Deserialize, Deserializer, de::Error as _};
use serde_json::{Error, value::RawValue};

use crate::{
    EntityId,
    canonical_json::canonical,
    collection::{CollectionSettings, CrdtKind, VALUE_BYTES_MAX},
};

/// An update of one key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CollectionUpdate {
    /// The field, if the key is a map.
    pub field: Option<Arc<str>>,
    /// What changes.
    pub action: UpdateAction,
    /// How long the element exists after this update.
    pub ttl_ms: Option<u64>,
}

/// What an update does. Each text is canonical JSON.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum UpdateAction {
    /// Adds to a counter.
    Increment(i64),
    /// Sets a flag or a register.
    Set(Arc<str>),
    /// Adds a member to a set.
    Add(Arc<str>),
    /// Removes a member from a set.
    Remove(Arc<str>),
    /// Deletes the key, or the field.
    Delete,
}

/// The JSON of an update. Only an effect has `collection` and `key`.
#[derive(Deserialize)]
#[serde(
    rename_all = "kebab-case",
    deny_unknown_fields,
    expecting = "an object such as {\"increment\": 1}"
)]
pub(crate) struct UpdateBody<'a> {
    pub collection: Option<String>,
    pub key: Option<String>,
    field: Option<String>,
    increment: Option<i64>,
    #[serde(default, borrow, deserialize_with = "present")]
    set: Option<&'a RawValue>,
    #[serde(default, borrow, deserialize_with = "present")]
    add: Option<&'a RawValue>,
    #[serde(default, borrow, deserialize_with = "present")]
    remove: Option<&'a RawValue>,
    #[serde(default)]
    delete: bool,
    ttl_ms: Option<u64>,
}

impl CollectionUpdate {
    /// Parses the body of a caller's request.
    ///
    /// # Errors
    /// If it is malformed.
    pub fn parse(body: &[u8]) -> Result<Self, Error> {
        let body: UpdateBody<'_> = serde_json::from_slice(body)?;
        if body.collection.is_some() || body.key.is_some() {
            return Err(Error::custom("the collection and the key belong in the path"));
        }
        body.update()
    }

    /// The deletion of a key.
    #[must_use]
    pub fn deletion() -> Self {
        Self { field: None, action: UpdateAction::Delete, ttl_ms: None }
    }

    /// The kind of what is updated.
    ///
    /// # Errors
    /// Why the update doesn't fit the collection.
    pub fn kind_in(&self, settings: &CollectionSettings) -> Result<CrdtKind, String> {
        let kind = match (&self.field, settings.kind) {
            (None, kind) => kind,
            (Some(field), CrdtKind::Map) => settings
                .kind_of_field(field)
                .ok_or_else(|| format!("the manifest declares no field {field:?}"))?,
            (Some(_), kind) => return Err(format!("a {kind} has no fields; only a map has")),
        };
        let expected = match (kind, &self.action) {
            (CrdtKind::Flag, UpdateAction::Set(value)) => {
                let refusal =
                    || "the value of a flag is true or false, without anything around it".into();
                return matches!(&**value, "true" | "false").then_some(kind).ok_or_else(refusal);
            }
            (_, UpdateAction::Delete)
            | (CrdtKind::Counter, UpdateAction::Increment(_))
            | (CrdtKind::Register | CrdtKind::MultiValueRegister, UpdateAction::Set(_))
            | (CrdtKind::Set, UpdateAction::Add(_) | UpdateAction::Remove(_)) => return Ok(kind),
            (CrdtKind::Counter, _) => r#"{"increment": NUMBER}"#,
            (CrdtKind::Flag, _) => r#"{"set": true} or {"set": false}"#,
            (CrdtKind::Register | CrdtKind::MultiValueRegister, _) => r#"{"set": VALUE}"#,
            (CrdtKind::Set, _) => r#"{"add": VALUE} or {"remove": VALUE}"#,
            (CrdtKind::Map, _) => r#"{"field": NAME, …}"#,
        };
        Err(format!("the update of a {kind} is {expected}"))
    }
}

impl UpdateAction {
    /// The name of the action's member in the JSON.
    #[must_use]
    pub fn name(&self) -> &'static str {
        match self {
            Self::Increment(_) => "increment",
            Self::Set(_) => "set",
            Self::Add(_) => "add",
            Self::Remove(_) => "remove",
            Self::Delete => "delete",
        }
    }

    /// The JSON value that is set, added or removed; otherwise empty.
    #[must_use]
    pub fn value(&self) -> &str {
        match self {
            Self::Set(value) | Self::Add(value) | Self::Remove(value) => value,
            Self::Increment(_) | Self::Delete => "",
        }
    }

    /// Whether the action only takes something away.
    #[must_use]
    pub fn is_removal(&self) -> bool {
        matches!(self, Self::Remove(_) | Self::Delete)
    }
}

impl UpdateBody<'_> {
    pub(crate) fn update(&self) -> Result<CollectionUpdate, Error> {
        let action = match (self.increment, self.set, self.add, self.remove, self.delete) {
            (Some(amount), None, None, None, false) => UpdateAction::Increment(amount),
            (None, Some(json), None, None, false) => UpdateAction::Set(value(json)?),
            (None, None, Some(json), None, false) => UpdateAction::Add(value(json)?),
            (None, None, None, Some(json), false) => UpdateAction::Remove(value(json)?),
            (None, None, None, None, true) => UpdateAction::Delete,
            _ => {
                return Err(Error::custom(
                    "an update has exactly one of increment, set, add, remove and \"delete\": true",
                ));
            }
        };
        if self.ttl_ms.is_some_and(|ttl_ms| ttl_ms == 0 || action.is_removal()) {
            return Err(Error::custom("ttl-ms is at least 1, and only for increment, set and add"));
        }
        let field = self.field.as_deref().map(|field| checked_name("field", field)).transpose()?;
        Ok(CollectionUpdate { field, action, ttl_ms: self.ttl_ms })
    }
}

/// Checks a key or a field. They follow the rules of entity ids.
///
/// # Errors
/// What is wrong with `what`.
pub fn checked_name(what: &str, name: &str) -> Result<Arc<str>, Error> {
    match EntityId::new(name) {
        Ok(_) => Ok(name.into()),
        Err(error) => {
            Err(Error::custom(error.to_string().replace("an entity id", &format!("a {what}"))))
        }
    }
}

fn value(json: &RawValue) -> Result<Arc<str>, Error> {
    let text = canonical(json)?;
    if text.len() > VALUE_BYTES_MAX {
        let bytes = text.len();
        return Err(Error::custom(format!(
            "the value has {bytes} bytes; the limit is {VALUE_BYTES_MAX}"
        )));
    }
    Ok(text.into())
}

/// Distinguishes `null` from a missing member.
fn present<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<&'de RawValue>, D::Error> {
    Deserialize::deserialize(deserializer).map(Some)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn malformed_updates_are_refused_with_a_reason() {
        let long = format!(r#"{{"set": "{}"}}"#, "x".repeat(VALUE_BYTES_MAX));
        for (body, reason) in [
            ("{}", "exactly one"),
            (r#"{"set": 1, "add": 1}"#, "exactly one"),
            (r#"{"increment": 1.5}"#, "expected i64"),
            (r#"{"increment": 1, "ttl": 5}"#, "unknown field"),
            (r#"{"delete": true, "ttl-ms": 5}"#, "ttl-ms"),
            (r#"{"set": 1, "field": ""}"#, "a field must not be empty"),
            (r#"{"set": 1, "key": "a"}"#, "in the path"),
            ("5", "an object such as"),
            (&long, "the limit is 65536"),
        ] {
            let error = CollectionUpdate::parse(body.as_bytes()).expect_err(body).to_string();
            assert!(error.contains(reason), "{error}");
        }
    }

    #[test]
    fn null_is_a_value_and_a_flag_takes_only_booleans() {
        let update = CollectionUpdate::parse(br#"{"set": null}"#).expect("an update");
        assert_eq!(update.action, UpdateAction::Set("null".into()));
        let kind_in = |kind| update.kind_in(&CollectionSettings::new(kind));
        assert_eq!(kind_in(CrdtKind::Register), Ok(CrdtKind::Register));
        for kind in [CrdtKind::Flag, CrdtKind::Counter, CrdtKind::Set, CrdtKind::Map] {
            assert!(kind_in(kind).is_err_and(|reason| reason.contains(&kind.to_string())));
        }
    }
}
