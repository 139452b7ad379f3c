//! The effect `update-collection`: an update of a key in a collection.

use std::sync::Arc;

use crate::{
    CollectionUpdate, EffectError, EntityType, Outgoing, Receiver, SendPolicy,
    collection_update::{UpdateBody, checked_name},
};

/// The most updates that a partition sends to a collection at the same time. They share their fsyncs.
const SENDING_MAX: usize = 256;

/// An update that an entity requests.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CollectionEffect {
    /// The collection.
    pub collection: EntityType,
    /// The key.
    pub key: Arc<str>,
    /// The update.
    pub update: CollectionUpdate,
}

impl CollectionEffect {
    /// The kind of the effect.
    pub const KIND: &str = "update-collection";

    /// Parses the body of the effect.
    ///
    /// # Errors
    /// If it is malformed.
    pub fn parse(body: &[u8]) -> Result<Self, EffectError> {
        let body: UpdateBody<'_> = serde_json::from_slice(body)?;
        let name = body.collection.as_deref().unwrap_or_default();
        Ok(Self {
            collection: EntityType::new(name).map_err(|_| EffectError::CollectionName)?,
            key: checked_name("key", body.key.as_deref().unwrap_or_default())?,
            update: body.update()?,
        })
    }
}

impl Outgoing for CollectionEffect {
    fn receiver(&self, _: bool) -> Receiver {
        Receiver::Service { kind: Self::KIND, name: Some(self.collection.as_str().into()) }
    }

    fn policy(&self, _: bool) -> SendPolicy {
        SendPolicy { sending_max: SENDING_MAX, keeps_rejected: true, ..SendPolicy::COMMAND }
    }

    fn receiver_text(&self) -> String {
        format!("{}/{}", self.collection, self.key)
    }

    fn operation(&self) -> &str {
        self.update.action.name()
    }

    fn memory_bytes(&self) -> usize {
        let field_bytes = self.update.field.as_deref().map_or(0, str::len);
        256 + self.key.len() + field_bytes + self.update.action.value().len()
    }
}
