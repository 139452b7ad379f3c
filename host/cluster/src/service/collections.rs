//! Implements [`CollectionService`] for a node. The node's own copy serves all requests.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use stead_api::{
    CallError, CollectionCall, CollectionError, CollectionEvents, CollectionFuture,
    CollectionService, CollectionStatus, CollectionsStatus, FollowedKeys, KeyPage, KeyRange,
    KeyUpdate, KeyValue,
};
use stead_collections::{Requirements, Write};
use stead_model::{CollectionSettings, Consistency, EntityType, NodeId};

use crate::cluster::Cluster;

/// How long the metadata leader may take to drop a member.
const FORGET_TIMEOUT: Duration = Duration::from_secs(10);

impl CollectionService for Cluster {
    fn read_key(&self, call: CollectionCall, key: Arc<str>) -> CollectionFuture<'_, KeyValue> {
        Box::pin(async move {
            let requirements = self.read_requirements(&call)?;
            self.0.collections.read(call.collection.as_str(), &key, &requirements).await
        })
    }

    fn list_keys(&self, call: CollectionCall, range: KeyRange) -> CollectionFuture<'_, KeyPage> {
        Box::pin(async move {
            let requirements = self.read_requirements(&call)?;
            self.0.collections.list(call.collection.as_str(), &range, &requirements).await
        })
    }

    fn update_key(
        &self,
        call: CollectionCall,
        update: KeyUpdate,
    ) -> CollectionFuture<'_, KeyValue> {
        Box::pin(async move {
            let (collections, settings) = (&self.0.collections, self.settings(&call.collection)?);
            let requirements = requirements(&call, settings.consistency)?;
            let _admission =
                self.0.core.gate.admit(requirements.deadline).await.map_err(refusal)?;
            let write = Write {
                collection: call.collection.as_str().into(),
                settings: Arc::new(settings),
                key: update.key,
                update: update.update,
                origin: collections.caller(update.idempotency_key),
            };
            collections.write(write, &requirements).await
        })
    }

    fn follow_keys(
        &self,
        call: CollectionCall,
        keys: FollowedKeys,
    ) -> CollectionFuture<'_, CollectionEvents> {
        Box::pin(async move {
            let requirements = self.read_requirements(&call)?;
            self.0.collections.follow(call.collection.as_str().into(), keys, &requirements).await
        })
    }

    fn clear_collection(&self, collection: EntityType) -> CollectionFuture<'_, u64> {
        Box::pin(async move {
            self.0.core.gate.check().map_err(refusal)?;
            let listed = self.collections_status().collections;
            if listed.iter().all(|listed| listed.name != collection.as_str()) {
                self.settings(&collection)?;
            }
            self.0.collections.clear(collection.as_str()).await
        })
    }

    fn forget_member(&self, node: NodeId) -> CollectionFuture<'_, ()> {
        Box::pin(async move {
            self.0.core.gate.check().map_err(refusal)?;
            self.0.collections.forget(node, FORGET_TIMEOUT).await
        })
    }

    fn collections_status(&self) -> CollectionsStatus {
        let status = self.0.collections.status();
        let stored = status.collections.into_iter();
        let mut by_name: BTreeMap<_, _> = stored.map(|one| (one.name.clone(), one)).collect();
        for deployed in self.0.core.catalog.types().iter() {
            let Some(settings) = &deployed.manifest.collection else { continue };
            let name = deployed.manifest.entity_type.to_string();
            let empty = CollectionStatus { name: name.clone(), ..CollectionStatus::default() };
            by_name.entry(name).or_insert(empty).kind = Some(settings.kind.to_string());
        }
        CollectionsStatus { collections: by_name.into_values().collect(), ..status }
    }
}

impl Cluster {
    fn settings(&self, collection: &EntityType) -> Result<CollectionSettings, CollectionError> {
        let deployed = self.0.core.catalog.deployed_type(collection);
        deployed.and_then(|deployed| deployed.manifest.collection.clone()).ok_or_else(|| match self
            .0
            .core
            .check_type(collection)
        {
            Ok(()) | Err(CallError::UnknownType(_)) => {
                CollectionError::UnknownCollection(collection.clone())
            }
            Err(error) => CollectionError::Unavailable(error.to_string()),
        })
    }

    fn read_requirements(&self, call: &CollectionCall) -> Result<Requirements, CollectionError> {
        self.settings(&call.collection)?;
        let requirements = requirements(call, Consistency::Local)?;
        if requirements.consistency != Consistency::Local {
            self.0.core.gate.check().map_err(refusal)?;
        }
        Ok(requirements)
    }
}

/// Why the gate doesn't let a request pass.
fn refusal(error: CallError) -> CollectionError {
    match error {
        CallError::NotPrimary { primary } => CollectionError::NotPrimary { primary },
        undecided => CollectionError::Unavailable(undecided.to_string()),
    }
}

fn requirements(
    call: &CollectionCall,
    default: Consistency,
) -> Result<Requirements, CollectionError> {
    Requirements::new(call.context.as_deref(), call.consistency.unwrap_or(default), call.timeout)
}
