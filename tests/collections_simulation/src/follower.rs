//! A client that follows a collection on one node.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use futures::TryStreamExt as _;
use parking_lot::Mutex;
use stead_api::{CollectionError, CollectionEvent, FollowedKeys};
use stead_collections::Collections;
use stead_crdt::State;
use stead_model::Consistency;

use crate::{callers::requirements, ledger::Place};

const FOLLOWED: Place = Place::Tags;

/// The values that the client has.
#[derive(Default)]
pub(crate) struct Follower(Mutex<BTreeMap<Arc<str>, String>>);

impl Follower {
    pub async fn run(self: Arc<Self>, collections: Arc<Collections>) {
        loop {
            let _ = self.follow(&collections).await;
            tokio::time::sleep(Duration::from_millis(500)).await;
        }
    }

    pub fn agrees_with(&self, state: &State) -> bool {
        let values = state.list(FOLLOWED.name(), "", None, 0);
        *self.0.lock()
            == values.filter_map(|(key, value)| Some((Arc::clone(key), value?))).collect()
    }

    async fn follow(&self, collections: &Arc<Collections>) -> Result<(), CollectionError> {
        let (keys, local) =
            (FollowedKeys::Prefix(String::new()), requirements(None, Consistency::Local));
        let mut events = collections.follow(FOLLOWED.name().into(), keys, &local).await?;
        while let Some((event, _)) = events.try_next().await? {
            match event {
                CollectionEvent::Reset => self.0.lock().clear(),
                CollectionEvent::Value(key, Some(value)) => drop(self.0.lock().insert(key, value)),
                CollectionEvent::Value(key, None) => drop(self.0.lock().remove(&key)),
                CollectionEvent::Complete => {}
            }
        }
        Ok(())
    }
}
