//! Collections, as plain maps of JSON texts. The context counts the updates.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex},
};

use futures::{StreamExt as _, future, stream};
use stead_api::{
    CollectionCall, CollectionError, CollectionEvent, CollectionEvents, CollectionFuture,
    CollectionMember, CollectionService, CollectionStatus, CollectionsStatus, FollowedKeys,
    KeyPage, KeyRange, KeyUpdate, KeyValue, TypeService as _,
};
use stead_model::{EntityType, NodeId, UpdateAction};
use tokio::sync::watch;

use super::FakeService;

#[derive(Default)]
pub struct Collections {
    values: watch::Sender<Values>,
    calls: Mutex<Vec<CollectionCall>>,
    updates: Mutex<Vec<KeyUpdate>>,
    failure: Mutex<Option<CollectionError>>,
    forgotten: Mutex<BTreeSet<String>>,
}

#[derive(Default)]
struct Values {
    by_key: BTreeMap<Arc<str>, String>,
    updates: u64,
}

impl FakeService {
    /// The requests to collections so far.
    pub fn collection_calls(&self) -> Vec<CollectionCall> {
        self.0.collections.calls.lock().unwrap().clone()
    }

    /// The updates of collections so far.
    pub fn key_updates(&self) -> Vec<KeyUpdate> {
        self.0.collections.updates.lock().unwrap().clone()
    }

    /// Lets all further requests to collections fail.
    pub fn fail_collections(&self, error: CollectionError) {
        *self.0.collections.failure.lock().unwrap() = Some(error);
    }

    fn serve<T: Send + 'static>(
        &self,
        call: CollectionCall,
        respond: impl FnOnce(&Collections) -> T,
    ) -> CollectionFuture<'_, T> {
        let collections = &self.0.collections;
        let seen = call.context.as_deref().map_or(Ok(0), str::parse::<u64>);
        collections.calls.lock().unwrap().push(call);
        let updates = collections.values.borrow().updates;
        let result = match (collections.failure.lock().unwrap().clone(), seen) {
            (Some(error), _) => Err(error),
            (None, Err(_)) => Err(CollectionError::Invalid("the context is malformed".into())),
            (None, Ok(seen)) if seen > updates => {
                Err(CollectionError::Unavailable("behind".into()))
            }
            (None, Ok(_)) => Ok(respond(collections)),
        };
        Box::pin(future::ready(result))
    }
}

impl CollectionService for FakeService {
    fn read_key(&self, call: CollectionCall, key: Arc<str>) -> CollectionFuture<'_, KeyValue> {
        self.serve(call, |collections| {
            let values = collections.values.borrow();
            let value = values.by_key.get(&key).cloned();
            KeyValue { value, context: values.updates.to_string(), is_replayed: false }
        })
    }

    fn list_keys(&self, call: CollectionCall, range: KeyRange) -> CollectionFuture<'_, KeyPage> {
        self.serve(call, |collections| {
            let values = collections.values.borrow();
            let mut rest = values.by_key.clone().into_iter().filter(|(key, _)| {
                key.starts_with(&range.prefix) && Some(key) > range.after.as_ref()
            });
            let keys: Vec<_> = rest.by_ref().take(range.count_max).collect();
            let next = rest.next().and(keys.last()).map(|(key, _)| Arc::clone(key));
            KeyPage { keys, next, context: values.updates.to_string() }
        })
    }

    fn update_key(
        &self,
        call: CollectionCall,
        update: KeyUpdate,
    ) -> CollectionFuture<'_, KeyValue> {
        self.serve(call, |collections| {
            let mut updates = collections.updates.lock().unwrap();
            let is_replayed = update.idempotency_key.is_some()
                && updates.iter().any(|earlier| earlier.idempotency_key == update.idempotency_key);
            if !is_replayed {
                collections.values.send_modify(|values| values.apply(&update));
            }
            let values = collections.values.borrow();
            let is_increment = matches!(update.update.action, UpdateAction::Increment(_));
            let value = values.by_key.get(&update.key).filter(|_| is_increment).cloned();
            updates.push(update);
            KeyValue { value, context: values.updates.to_string(), is_replayed }
        })
    }

    fn follow_keys(
        &self,
        call: CollectionCall,
        keys: FollowedKeys,
    ) -> CollectionFuture<'_, CollectionEvents> {
        self.serve(call, |collections| {
            let mut values = collections.values.subscribe();
            values.mark_changed();
            let reads = stream::unfold((values, keys), async |(mut values, keys)| {
                values.changed().await.ok()?;
                let events = values.borrow_and_update().events(&keys);
                Some((stream::iter(events), (values, keys)))
            });
            reads.flatten().map(Ok).boxed()
        })
    }

    fn clear_collection(&self, name: EntityType) -> CollectionFuture<'_, u64> {
        if self.collections_status().collections.iter().all(|one| one.name != name.as_str()) {
            return Box::pin(future::ready(Err(CollectionError::UnknownCollection(name))));
        }
        let cleared = self.0.collections.values.send_replace(Values::default());
        Box::pin(future::ready(Ok(cleared.by_key.len() as u64)))
    }

    fn forget_member(&self, node: NodeId) -> CollectionFuture<'_, ()> {
        self.0.collections.forgotten.lock().unwrap().insert(node.to_string());
        Box::pin(future::ready(Ok(())))
    }

    fn collections_status(&self) -> CollectionsStatus {
        let (types, keys) = (self.types(), self.0.collections.values.borrow().by_key.len() as u64);
        let collections = types.iter().filter_map(|deployed| {
            let kind = Some(deployed.manifest.collection.as_ref()?.kind.to_string());
            let name = deployed.manifest.entity_type.to_string();
            Some(CollectionStatus { name, kind, keys, bytes: keys * 100 })
        });
        let absent = CollectionMember {
            node: "ab".repeat(16),
            lag_updates: Some(4),
            absent_ms: 90_000,
            ..CollectionMember::default()
        };
        let is_forgotten = self.0.collections.forgotten.lock().unwrap().contains(&absent.node);
        CollectionsStatus {
            collections: collections.collect(),
            unsent_age_ms: 1_500,
            lost_updates: 2,
            members: Vec::from_iter((!is_forgotten).then_some(absent)),
            ..CollectionsStatus::default()
        }
    }
}

impl Values {
    fn apply(&mut self, KeyUpdate { key, update, .. }: &KeyUpdate) {
        let previous = self.by_key.remove(key);
        let value = match &update.action {
            UpdateAction::Increment(amount) => {
                Some((previous.map_or(0, |text| text.parse::<i64>().unwrap()) + amount).to_string())
            }
            UpdateAction::Set(value) | UpdateAction::Add(value) => Some(value.to_string()),
            UpdateAction::Remove(_) | UpdateAction::Delete => None,
        };
        self.by_key.extend(value.map(|value| (Arc::clone(key), value)));
        self.updates += 1;
    }

    /// The present values. The last event has the context.
    fn events(&self, keys: &FollowedKeys) -> Vec<(CollectionEvent, Option<String>)> {
        let value =
            |key: &Arc<str>| CollectionEvent::Value(key.clone(), self.by_key.get(key).cloned());
        let context = Some(self.updates.to_string());
        match keys {
            FollowedKeys::One(key) => vec![(value(key), context)],
            FollowedKeys::Prefix(prefix) => {
                let values = self.by_key.keys().filter(|key| key.starts_with(prefix)).map(value);
                let listing = [CollectionEvent::Reset].into_iter().chain(values);
                listing
                    .map(|event| (event, None))
                    .chain([(CollectionEvent::Complete, context)])
                    .collect()
            }
        }
    }
}
