//! Applies the updates of entities to this node's copy of the collections.

use std::{sync::Arc, time::Duration};

use stead_api::CollectionError;
use stead_collections::{EffectPosition, Write, WriteOrigin};
use stead_model::{CollectionEffect, MessageResult, Rejection};
use stead_node::{SendError, ServiceDelivery};
use tokio::time::Instant;

use super::EffectDelivery;
use crate::MessageRouter;

/// How long an attempt waits for a majority. Then the sender's partition retries later.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(5);

impl<R: MessageRouter> EffectDelivery<R> {
    pub(super) async fn update_collection(
        &self,
        ServiceDelivery { id, term, completed_before, .. }: &ServiceDelivery,
        CollectionEffect { collection, key, update }: &CollectionEffect,
    ) -> Result<MessageResult, SendError> {
        let deployed = self.catalog.deployed_type(collection);
        let Some(settings) = deployed.and_then(|deployed| deployed.manifest.collection.clone())
        else {
            return match self.check_type(collection) {
                Err(error @ SendError::Other(_)) => Err(error),
                _ => result_of(CollectionError::UnknownCollection(collection.clone())),
            };
        };
        let Some(collections) = self.collections.get() else {
            return Err(SendError::Other("this node has not opened its collections".into()));
        };
        let write = Write {
            collection: collection.as_str().into(),
            settings: Arc::new(settings),
            key: Arc::clone(key),
            update: update.clone(),
            origin: WriteOrigin::Effect(EffectPosition {
                partition: id.stream.partition,
                id: id.effect,
                completed_before: *completed_before,
                is_inherited: id.effect.entry.term < *term,
            }),
        };
        let written = collections.write_effect(write, *term, Instant::now() + ATTEMPT_TIMEOUT);
        written.await.map_or_else(result_of, |()| Ok(Ok(Vec::new())))
    }
}

/// A rejection becomes a dead letter at once, and a failure of the receiver after some attempts.
fn result_of(error: CollectionError) -> Result<MessageResult, SendError> {
    let message = error.to_string();
    let (status, code) = match error {
        CollectionError::Invalid(_) | CollectionError::KeyReused(_) => (400, "invalid-update"),
        CollectionError::Limit(_) => (409, "collection-limit"),
        CollectionError::UnknownCollection(_) | CollectionError::Memory(_) => {
            return Err(SendError::Receiver(message));
        }
        CollectionError::Unavailable(_)
        | CollectionError::Unconfirmed(_)
        | CollectionError::NotPrimary { .. } => {
            return Err(SendError::Other(message));
        }
    };
    Ok(Err(Rejection { status, code: code.into(), message, details: None }))
}
