//! The collections of a case. They are one node's copy, with the CRDTs that nodes use.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use serde::Deserialize;
use stead_crdt::{Delta, DeltaBuilder, Refusal, State, Write, WriteOrigin};
use stead_model::{
    CollectionEffect, CollectionSettings, CollectionUpdate, CrdtKind, EntityType, Manifest,
    ManifestError, checked_name, collection,
};
use stead_sandbox::{CollectionReadError, CollectionReader};
use stead_terminal::ExactJson;

/// The writer of all updates, except the concurrent values of a multi-value register.
const WRITER_ID: u64 = 0;

/// A collection of a case: the members of a manifest's table `[collection]`, and the initial values as `keys`.
#[derive(Deserialize)]
#[serde(try_from = "BTreeMap<String, ExactJson>")]
pub struct GivenCollection {
    settings: Arc<CollectionSettings>,
    keys: BTreeMap<String, ExactJson>,
}

/// The settings and values of collections.
#[derive(Default)]
pub struct Collections {
    settings: BTreeMap<EntityType, Arc<CollectionSettings>>,
    state: State,
}

/// The collections of the running case, which the runner shares with the sandbox.
#[derive(Default)]
pub struct SharedCollections(Mutex<Collections>);

/// Why a collection can't be created or updated.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum CollectionFailure {
    #[error("the case has no collection {0}; add it to the case's \"collections\"")]
    Unknown(EntityType),
    #[error("{name}: {cause}")]
    Settings { name: EntityType, cause: ManifestError },
    #[error("{name}/{key}: {cause}")]
    InKey { name: EntityType, key: String, cause: Box<CollectionFailure> },
    #[error("the value of a {0} is {1}")]
    Shape(CrdtKind, &'static str),
    #[error("the collection declares no field {0:?}")]
    UnknownField(String),
    #[error(transparent)]
    Malformed(#[from] serde_json::Error),
    #[error(transparent)]
    Refused(#[from] Refusal),
}

impl TryFrom<BTreeMap<String, ExactJson>> for GivenCollection {
    type Error = serde_json::Error;

    fn try_from(mut members: BTreeMap<String, ExactJson>) -> Result<Self, Self::Error> {
        let keys = match members.remove("keys") {
            None => BTreeMap::new(),
            Some(ExactJson::Object(keys)) => keys,
            Some(_) => return Err(serde::de::Error::custom(r#"keys has the form {"key": value}"#)),
        };
        // An error from a `Value` has no position, so the error gets the position in the file.
        let settings: serde_json::Value = serde_json::from_str(&serde_json::to_string(&members)?)?;
        Ok(Self { settings: Arc::new(serde_json::from_value(settings)?), keys })
    }
}

impl Collections {
    /// Creates the collections with their initial values, which are written at `now_ms`.
    pub fn new(
        given: &BTreeMap<EntityType, GivenCollection>,
        now_ms: u64,
    ) -> Result<Self, CollectionFailure> {
        let mut collections = Self { settings: BTreeMap::new(), state: State::empty(1, 0) };
        for (name, GivenCollection { settings, keys }) in given {
            let mut manifest = Manifest::new(name.clone());
            manifest.collection = Some(CollectionSettings::clone(settings));
            let checked = manifest.check(&collection::description());
            checked.map_err(|cause| CollectionFailure::Settings { name: name.clone(), cause })?;
            collections.settings.insert(name.clone(), Arc::clone(settings));
            for (key, value) in keys {
                let written = collections.write_initial_value(name, key, value, now_ms);
                written.map_err(|cause| cause.in_key(name, key))?;
            }
        }
        Ok(collections)
    }

    /// The value of a key as JSON, unless the key doesn't exist.
    pub fn value(
        &self,
        name: &EntityType,
        key: &str,
        now_ms: u64,
    ) -> Result<Option<String>, CollectionFailure> {
        self.settings(name)?;
        Ok(self.state.read(name.as_str(), key, now_ms))
    }

    /// Applies an entity's update.
    pub fn update(
        &mut self,
        effect: &CollectionEffect,
        now_ms: u64,
    ) -> Result<(), CollectionFailure> {
        let CollectionEffect { collection, key, .. } = effect;
        let write = self.write_of(effect.clone())?;
        let applied = apply(&mut self.state, WRITER_ID, &write, now_ms);
        applied.map(drop).map_err(|cause| CollectionFailure::from(cause).in_key(collection, key))
    }

    fn settings(&self, name: &EntityType) -> Result<&Arc<CollectionSettings>, CollectionFailure> {
        self.settings.get(name).ok_or_else(|| CollectionFailure::Unknown(name.clone()))
    }

    fn write_of(&self, effect: CollectionEffect) -> Result<Write, CollectionFailure> {
        let CollectionEffect { collection, key, update } = effect;
        let settings = Arc::clone(self.settings(&collection)?);
        let collection = collection.as_str().into();
        Ok(Write { collection, settings, key, update, origin: WriteOrigin::Anonymous })
    }

    fn write_initial_value(
        &mut self,
        name: &EntityType,
        key: &str,
        value: &ExactJson,
        now_ms: u64,
    ) -> Result<(), CollectionFailure> {
        let (key, settings) = (checked_name("key", key)?, Arc::clone(self.settings(name)?));
        let before = self.state.clone();
        for Element { field, kind, value } in elements(&settings, value)? {
            for (nth, update) in updates(field, kind, value)?.into_iter().enumerate() {
                let effect =
                    CollectionEffect { collection: name.clone(), key: key.clone(), update };
                let write = self.write_of(effect)?;
                if kind != CrdtKind::MultiValueRegister || nth == 0 {
                    apply(&mut self.state, WRITER_ID, &write, now_ms)?;
                    continue;
                }
                // A register keeps several values only if their writers haven't seen each other's updates.
                let new_writer_id = self.state.version().dots().len() as u64;
                if let Some(delta) = apply(&mut before.clone(), new_writer_id, &write, now_ms)? {
                    self.state.apply(&delta);
                }
            }
        }
        Ok(())
    }
}

impl SharedCollections {
    pub fn lock(&self) -> MutexGuard<'_, Collections> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl CollectionReader for SharedCollections {
    fn read(
        &self,
        collection: &str,
        key: &str,
        now_ms: u64,
    ) -> Result<Option<String>, CollectionReadError> {
        let name = EntityType::new(collection).ok();
        let value = name.and_then(|name| self.lock().value(&name, key, now_ms).ok());
        value.ok_or(CollectionReadError::UnknownCollection)
    }
}

impl CollectionFailure {
    fn in_key(self, name: &EntityType, key: &str) -> Self {
        Self::InKey { name: name.clone(), key: key.into(), cause: self.into() }
    }
}

/// A field of a map, or the whole value of another kind.
struct Element<'a> {
    field: Option<&'a str>,
    kind: CrdtKind,
    value: &'a ExactJson,
}

fn elements<'a>(
    settings: &CollectionSettings,
    value: &'a ExactJson,
) -> Result<Vec<Element<'a>>, CollectionFailure> {
    let (CrdtKind::Map, ExactJson::Object(fields)) = (settings.kind, value) else {
        return Ok(vec![Element { field: None, kind: settings.kind, value }]);
    };
    let element = |(field, value): (&'a String, _)| match settings.kind_of_field(field) {
        Some(kind) => Ok(Element { field: Some(field), kind, value }),
        None => Err(CollectionFailure::UnknownField(field.clone())),
    };
    fields.iter().map(element).collect()
}

/// The updates that lead to a value.
fn updates(
    field: Option<&str>,
    kind: CrdtKind,
    value: &ExactJson,
) -> Result<Vec<CollectionUpdate>, CollectionFailure> {
    let is_integer = || value.to_string().parse::<i64>().is_ok();
    let whole = std::slice::from_ref(value);
    let (action, operands) = match (kind, value) {
        (CrdtKind::Counter, _) if is_integer() => ("increment", whole),
        (CrdtKind::Flag, ExactJson::Bool(_)) | (CrdtKind::Register, _) => ("set", whole),
        (CrdtKind::MultiValueRegister, ExactJson::Array(values)) => ("set", values.as_slice()),
        (CrdtKind::Set, ExactJson::Array(members)) => ("add", members.as_slice()),
        (CrdtKind::Counter, _) => Err(CollectionFailure::Shape(kind, "a signed 64-bit integer"))?,
        (CrdtKind::Flag, _) => Err(CollectionFailure::Shape(kind, "true or false"))?,
        (CrdtKind::MultiValueRegister | CrdtKind::Set, _) => {
            Err(CollectionFailure::Shape(kind, "an array"))?
        }
        (CrdtKind::Map, _) => Err(CollectionFailure::Shape(kind, "an object"))?,
    };
    let field = field.map_or(ExactJson::Null, |field| ExactJson::String(field.into()));
    let update = |operand: &ExactJson| {
        let body = ExactJson::object([("field", field.clone()), (action, operand.clone())]);
        Ok(CollectionUpdate::parse(body.to_string().as_bytes())?)
    };
    operands.iter().map(update).collect()
}

fn apply(
    state: &mut State,
    writer_id: u64,
    write: &Write,
    now_ms: u64,
) -> Result<Option<Delta>, Refusal> {
    let mut builder = DeltaBuilder::new(state, writer_id, now_ms);
    builder.write(write, usize::MAX)?;
    Ok(builder.finish())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The value of `a/k` at a time, if `a` is this collection; or why the collection is refused.
    fn check(collection: &str, now_ms: u64) -> String {
        let read = || -> Result<_, CollectionFailure> {
            let given = serde_json::from_str(&format!(r#"{{"a": {collection}}}"#))?;
            Collections::new(&given, 0)?.value(&EntityType::new("a").expect("a name"), "k", now_ms)
        };
        read().map_or_else(|error| error.to_string(), Option::unwrap_or_default)
    }

    #[test]
    fn initial_values_of_each_kind_are_read_back() {
        for (settings, value) in [
            (r#""kind": "counter""#, "-9223372036854775807"),
            (r#""kind": "flag""#, "false"),
            (r#""kind": "register""#, r#"{"a":[18446744073709551617]}"#),
            (r#""kind": "register""#, "null"),
            (r#""kind": "multi-value-register""#, "[1,2,3]"),
            (r#""kind": "set""#, r#"["a",1]"#),
            (
                r#""kind": "map", "values": "multi-value-register", "fields": {"n": "counter"}"#,
                r#"{"a":[1,2],"b":[3,4],"n":5}"#,
            ),
        ] {
            let collection = format!(r#"{{{settings}, "keys": {{"j": {value}, "k": {value}}}}}"#);
            assert_eq!(check(&collection, 0), value);
        }
    }

    #[test]
    fn initial_values_expire_like_others() {
        let collection = r#"{"kind": "flag", "ttl-ms": 10, "keys": {"k": true}}"#;
        assert_eq!([check(collection, 9), check(collection, 11)], ["true", ""]);
    }

    #[test]
    fn malformed_collections_are_refused_with_a_reason() {
        for (collection, reason) in [
            (r#"{}"#, "missing field `kind`"),
            (r#"{"kind": "set", "key": {}}"#, "unknown field `key`"),
            (r#"{"kind": "set", "keys": []}"#, "keys has the form"),
            (r#"{"kind": "map"}"#, "a: collection: a map needs the kind"),
            (r#"{"kind": "set", "keys": {"k": 1}}"#, "a/k: the value of a set is an array"),
            (r#"{"kind": "counter", "keys": {"k": 1.5}}"#, "a signed 64-bit integer"),
            (r#"{"kind": "flag", "keys": {"": true}}"#, "a key must not be empty"),
            (r#"{"kind": "map", "fields": {"x": "flag"}, "keys": {"k": {"y": 1}}}"#, "no field"),
            (r#"{"kind": "flag", "keys-max": 1, "keys": {"j": true, "k": true}}"#, "keys-max"),
        ] {
            let error = check(collection, 0);
            assert!(error.contains(reason), "{collection}: {error}");
        }
    }
}
