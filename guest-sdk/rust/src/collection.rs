//! Collections: keys whose values are CRDTs, and of which each node has a copy.

use std::{collections::BTreeMap, fmt::Display};

use serde::{Serialize, de::DeserializeOwned};
use serde_json::value::RawValue;

use crate::{CollectionUpdate, effect::RequestedEffect, host, whole_numbers};

/// A collection that a query reads. [`QueryContext::collection`](crate::QueryContext::collection) returns it.
#[derive(Debug, Clone, Copy)]
pub struct Collection<'a> {
    name: &'a str,
    field: Option<&'a str>,
}

/// A collection that a command reads and updates. [`Context::collection`](crate::Context::collection) returns it.
///
/// An update is applied once, after the command's events are stored. So the command's own reads don't see it. If the
/// command returns an error, nothing is updated. An update that the collection refuses becomes a dead letter.
///
/// A key or field has 1 to 512 bytes and no control characters. Otherwise a node fails the call.
#[derive(Debug)]
pub struct CollectionMut<'a> {
    collection: Collection<'a>,
    ttl_ms: Option<u64>,
    effects: &'a mut Vec<RequestedEffect>,
}

impl<'a> Collection<'a> {
    pub(crate) fn new(name: &'a str) -> Self {
        Self { name, field: None }
    }

    /// Selects one field in each key of a map.
    #[must_use]
    pub fn field(self, field: &'a str) -> Self {
        Self { field: Some(field), ..self }
    }

    /// Reads a key from this node's copy. `None` if the key, or the selected field, doesn't exist.
    ///
    /// | kind | type |
    /// |---|---|
    /// | counter | `i64` |
    /// | flag | `bool` |
    /// | register | the type of the value |
    /// | multi-value register, set | `Vec` or `BTreeSet` |
    /// | map | a struct or `BTreeMap` |
    ///
    /// A node fails the call if the collection is not deployed.
    ///
    /// # Panics
    /// If the value doesn't fit the type. Use [`Self::try_get`] if callers may write any JSON.
    #[must_use]
    #[track_caller]
    pub fn get<T: DeserializeOwned>(&self, key: impl Display) -> Option<T> {
        match self.try_get(&key) {
            Ok(value) => value,
            Err(error) => {
                let (name, expected) = (self.name, std::any::type_name::<T>());
                panic!("the value of {name}/{key} is no {expected}: {error}")
            }
        }
    }

    /// Reads a key like [`Self::get`].
    ///
    /// # Errors
    /// If the value doesn't fit the type.
    pub fn try_get<T: DeserializeOwned>(&self, key: impl Display) -> serde_json::Result<Option<T>> {
        let Some(json) = host::read_collection(self.name, &key.to_string()) else {
            return Ok(None);
        };
        let Some(field) = self.field else { return parse(&json).map(Some) };
        let fields: BTreeMap<String, &RawValue> = serde_json::from_str(&json)?;
        fields.get(field).map(|value| parse(value.get())).transpose()
    }
}

impl<'a> CollectionMut<'a> {
    pub(crate) fn new(name: &'a str, effects: &'a mut Vec<RequestedEffect>) -> Self {
        Self { collection: Collection::new(name), ttl_ms: None, effects }
    }

    /// Selects one field in each key of a map, for reads and updates.
    #[must_use]
    pub fn field(self, field: &'a str) -> Self {
        Self { collection: self.collection.field(field), ..self }
    }

    /// Lets what [`Self::increment`], [`Self::set`] and [`Self::add`] write expire this many milliseconds after the
    /// update is applied; at least 1. The default is the collection's `ttl-ms`.
    #[must_use]
    pub fn ttl_ms(self, ttl_ms: u64) -> Self {
        Self { ttl_ms: Some(ttl_ms), ..self }
    }

    /// Reads a key like [`Collection::get`].
    ///
    /// # Panics
    /// If the value doesn't fit the type.
    #[must_use]
    #[track_caller]
    pub fn get<T: DeserializeOwned>(&self, key: impl Display) -> Option<T> {
        self.collection.get(key)
    }

    /// Reads a key like [`Collection::try_get`].
    ///
    /// # Errors
    /// If the value doesn't fit the type.
    pub fn try_get<T: DeserializeOwned>(&self, key: impl Display) -> serde_json::Result<Option<T>> {
        self.collection.try_get(key)
    }

    /// Adds to a counter. The amount may be negative.
    pub fn increment(&mut self, key: impl Display, amount: i64) {
        self.request(CollectionUpdate::increment(self.collection.name, key, amount), self.ttl_ms);
    }

    /// Sets a flag or a register.
    ///
    /// # Panics
    /// If the value has no JSON form.
    pub fn set(&mut self, key: impl Display, value: impl Serialize) {
        self.request(CollectionUpdate::set(self.collection.name, key, value), self.ttl_ms);
    }

    /// Adds a member to a set. If the set has the member, only its time of expiry changes.
    ///
    /// # Panics
    /// If the member has no JSON form.
    pub fn add(&mut self, key: impl Display, member: impl Serialize) {
        self.request(CollectionUpdate::add(self.collection.name, key, member), self.ttl_ms);
    }

    /// Removes a member from a set.
    ///
    /// # Panics
    /// If the member has no JSON form.
    pub fn remove(&mut self, key: impl Display, member: impl Serialize) {
        self.request(CollectionUpdate::remove(self.collection.name, key, member), None);
    }

    /// Deletes a key, or only the selected field.
    pub fn delete(&mut self, key: impl Display) {
        self.request(CollectionUpdate::delete(self.collection.name, key), None);
    }

    fn request(&mut self, mut update: CollectionUpdate, ttl_ms: Option<u64>) {
        update.field = self.collection.field.map(Into::into);
        update.ttl_ms = ttl_ms;
        self.effects.push(RequestedEffect::Update(update));
    }
}

/// Like an argument, a value may have `1.0` for an integer.
fn parse<T: DeserializeOwned>(json: &str) -> serde_json::Result<T> {
    serde_json::from_str(json).or_else(|error| {
        serde_json::from_slice(&whole_numbers::rewrite(json.as_bytes()).ok_or(error)?)
    })
}
