//! Collections: keys whose values are CRDTs. Every node has all of them, and can write them.
//!
//! A collection is deployed like a type without commands. Its manifest has the table `[collection]`.

use std::{collections::BTreeMap, fmt};

use serde::{Deserialize, Serialize};

use crate::Description;

/// What is deployed in place of a WebAssembly component to create a collection.
pub const COMPONENT: &[u8] = b"stead:collection";
/// The most bytes of a JSON value in an update.
pub const VALUE_BYTES_MAX: usize = 64 << 10;
/// The most members and fields of one key.
pub const ELEMENTS_MAX: usize = 10_000;
/// The most bytes of the values and field names of one key.
pub const KEY_CONTENT_BYTES_MAX: usize = 1 << 20;

/// The table `[collection]` of a manifest.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct CollectionSettings {
    /// The CRDT of each key.
    pub kind: CrdtKind,
    /// For a map: the CRDT of each field that `fields` doesn't list.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub values: Option<CrdtKind>,
    /// For a map: the CRDTs of some fields.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub fields: BTreeMap<String, CrdtKind>,
    /// How long an element exists after an update that names no time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ttl_ms: Option<u64>,
    /// The most keys.
    #[serde(default = "default_keys_max")]
    pub keys_max: u64,
    /// When an update that names no consistency is acknowledged.
    #[serde(default)]
    pub consistency: Consistency,
}

/// A conflict-free replicated data type.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum CrdtKind {
    /// A whole number that goes up and down.
    Counter,
    /// `true` or `false`. Of concurrent updates, `true` wins.
    Flag,
    /// A JSON value. Of concurrent updates, the latest by a hybrid clock wins.
    Register,
    /// A JSON value. Concurrent updates are all kept.
    MultiValueRegister,
    /// JSON values. An addition wins over a concurrent removal.
    Set,
    /// Fields, each with one of the other kinds.
    Map,
}

/// How many nodes take part in a read or an update.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Consistency {
    /// The node that gets the request.
    #[default]
    Local,
    /// That node and another one.
    Two,
    /// More than half of the cluster's nodes.
    Majority,
}

impl CollectionSettings {
    /// The default settings for a kind.
    #[must_use]
    pub fn new(kind: CrdtKind) -> Self {
        Self {
            kind,
            values: None,
            fields: BTreeMap::new(),
            ttl_ms: None,
            keys_max: default_keys_max(),
            consistency: Consistency::Local,
        }
    }

    /// The kind of a map's field.
    #[must_use]
    pub fn kind_of_field(&self, field: &str) -> Option<CrdtKind> {
        self.fields.get(field).copied().or(self.values)
    }

    /// What data has a kind under earlier settings that these settings don't give it.
    #[must_use]
    pub fn lost_kind(&self, earlier: &Self) -> Option<String> {
        if self.kind != earlier.kind {
            return Some(format!("its keys have the kind {}", earlier.kind));
        }
        if let Some(kind) = earlier.values.filter(|kind| self.values != Some(*kind)) {
            return Some(format!("its unlisted fields have the kind {kind}"));
        }
        self.fields.keys().chain(earlier.fields.keys()).find_map(|field| {
            let kind = earlier.kind_of_field(field)?;
            (self.kind_of_field(field) != Some(kind))
                .then(|| format!("its field {field:?} has the kind {kind}"))
        })
    }

    /// Returns what is wrong with the settings.
    pub(crate) fn mistake(&self) -> Option<&'static str> {
        let mut of_fields = self.values.iter().chain(self.fields.values()).peekable();
        match (self.kind == CrdtKind::Map, of_fields.peek().is_some()) {
            (true, false) => Some("a map needs the kind of its fields, as in values = \"counter\""),
            (false, true) => Some("only a map has values and fields"),
            _ if of_fields.any(|kind| *kind == CrdtKind::Map) => Some("a field can't be a map"),
            _ if self.ttl_ms == Some(0) => Some("ttl-ms must be at least 1"),
            _ if self.keys_max == 0 => Some("keys-max must be at least 1"),
            _ => None,
        }
    }
}

impl fmt::Display for CrdtKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

/// The description of all collections.
#[must_use]
pub fn description() -> Description {
    Description { summary: "A collection.".into(), sdk: "built-in".into(), ..Default::default() }
}

fn default_keys_max() -> u64 {
    2_000_000
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn map(values: Option<&str>, fields: serde_json::Value) -> CollectionSettings {
        let settings = json!({"kind": "map", "values": values, "fields": fields});
        serde_json::from_value(settings).expect("settings")
    }

    #[test]
    fn fields_can_be_added_but_not_changed() {
        let earlier = map(None, json!({"a": "set"}));
        assert_eq!(
            map(Some("flag"), json!({"a": "set", "b": "counter"})).lost_kind(&earlier),
            None
        );
        assert_eq!(map(Some("set"), json!({})).lost_kind(&earlier), None);
        let lost = Some("its field \"a\" has the kind set".to_owned());
        assert_eq!(map(None, json!({"a": "flag"})).lost_kind(&earlier), lost);
        assert_eq!(map(None, json!({"b": "set"})).lost_kind(&earlier), lost);
        assert!(CollectionSettings::new(CrdtKind::Set).lost_kind(&earlier).is_some());
        let open = map(Some("flag"), json!({}));
        assert!(map(Some("flag"), json!({"a": "set"})).lost_kind(&open).is_some());
    }

    #[test]
    fn only_a_map_has_fields_and_they_are_no_maps() {
        assert_eq!(map(Some("set"), json!({})).mistake(), None);
        assert!(map(None, json!({})).mistake().is_some());
        assert!(map(None, json!({"a": "map"})).mistake().is_some());
        let set = CollectionSettings { kind: CrdtKind::Set, ..map(Some("set"), json!({})) };
        assert!(set.mistake().is_some());
    }
}
