//! Follows the values of keys. A follower gets the latest values, and may skip those in between.
//!
//! A follower holds no state of the copy while it waits, so a slow client keeps no memory alive.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use futures::{StreamExt as _, TryStreamExt as _, stream};
use stead_api::{CollectionError, CollectionEvent, CollectionEvents, FollowedKeys, KeyRange};
use stead_crdt::KeyVersion;
use tokio::sync::broadcast::{
    Receiver,
    error::{RecvError, TryRecvError},
};

use crate::{
    Collections, Requirements,
    replica::{Changes, Published},
};

/// The shortest time between two reads of a follower. Changes within it are combined.
const READ_INTERVAL: Duration = Duration::from_millis(20);
/// The most keys and bytes in one read.
const READ_KEYS_MAX: usize = 256;
const READ_BYTES_MAX: usize = 256 << 10;
/// A follower with more unread keys starts again with a listing.
const UNREAD_KEYS_MAX: usize = 50_000;

type Events = Result<Vec<(CollectionEvent, Option<String>)>, CollectionError>;

struct KeyFollower {
    replica: Arc<Collections>,
    collection: Arc<str>,
    key: Arc<str>,
    /// What the client has got last.
    sent: Option<(KeyVersion, Option<String>)>,
}

struct PrefixFollower {
    replica: Arc<Collections>,
    collection: Arc<str>,
    changes: Receiver<Changes>,
    /// The rest of the listing, if `is_listing`.
    range: KeyRange,
    is_listing: bool,
    /// The keys that have changed since the client has got them.
    unread: BTreeSet<Arc<str>>,
}

impl Collections {
    /// Returns the present values, and then their changes.
    pub async fn follow(
        self: &Arc<Self>,
        collection: Arc<str>,
        keys: FollowedKeys,
        requirements: &Requirements,
    ) -> Result<CollectionEvents, CollectionError> {
        self.readable(requirements).await?;
        let replica = Arc::clone(self);
        let reads = match keys {
            FollowedKeys::One(key) => {
                let follower = KeyFollower { replica, collection, key, sent: None };
                stream::unfold(follower, async |mut one| Some((one.read().await, one))).boxed()
            }
            FollowedKeys::Prefix(prefix) => {
                let range = KeyRange { prefix, after: None, count_max: READ_KEYS_MAX };
                let (changes, unread) = (self.changes.subscribe(), BTreeSet::new());
                let follower = PrefixFollower {
                    replica,
                    collection,
                    changes,
                    range,
                    is_listing: true,
                    unread,
                };
                stream::unfold(follower, async |mut all| Some((all.read().await, all))).boxed()
            }
        };
        Ok(reads.map_ok(|events| stream::iter(events).map(Ok)).try_flatten().boxed())
    }

    fn usable(&self) -> Result<Arc<Published>, CollectionError> {
        let published = self.published();
        if published.has_copy() { Ok(published) } else { Err(published.unavailable()) }
    }
}

impl KeyFollower {
    async fn read(&mut self) -> Events {
        let Self { replica, collection, key, sent } = self;
        loop {
            if sent.is_some() {
                tokio::time::sleep(READ_INTERVAL).await;
            }
            let progress = replica.progress.notified();
            let published = replica.usable()?;
            let version = published.state().key_version(collection, key);
            if sent.as_ref().is_none_or(|(sent, _)| *sent != version) {
                let value = published.state().read(collection, key, replica.cluster.now_ms());
                let previous = sent.replace((version, value.clone()));
                if previous.is_none_or(|(_, previous)| previous != value) {
                    let event = CollectionEvent::Value(Arc::clone(key), value);
                    return Ok(with_context(vec![event], &published));
                }
            }
            drop(published);
            progress.await;
        }
    }
}

impl PrefixFollower {
    async fn read(&mut self) -> Events {
        self.take_changes();
        while !self.is_listing && self.unread.is_empty() {
            match self.changes.recv().await {
                Ok(changes) => self.note(changes),
                Err(RecvError::Lagged(_) | RecvError::Closed) => self.note(None),
            }
            tokio::time::sleep(READ_INTERVAL).await;
            self.take_changes();
        }
        let published = self.replica.usable()?;
        let events = if self.is_listing { self.list(&published) } else { self.reread(&published) };
        Ok(with_context(events, &published))
    }

    fn take_changes(&mut self) {
        loop {
            match self.changes.try_recv() {
                Ok(changes) => self.note(changes),
                Err(TryRecvError::Lagged(_)) => self.note(None),
                Err(TryRecvError::Empty | TryRecvError::Closed) => return,
            }
        }
    }

    fn note(&mut self, changes: Changes) {
        let Some(changes) = changes.filter(|_| self.unread.len() < UNREAD_KEYS_MAX) else {
            (self.is_listing, self.range.after, self.unread) = (true, None, BTreeSet::new());
            return;
        };
        let KeyRange { prefix, after, .. } = &self.range;
        let was_sent = |key| !self.is_listing || after.as_ref().is_some_and(|after| key <= after);
        let followed = changes.iter().filter(|(collection, key)| {
            *collection == self.collection && key.starts_with(prefix) && was_sent(key)
        });
        self.unread.extend(followed.map(|(_, key)| Arc::clone(key)));
    }

    fn list(&mut self, published: &Published) -> Vec<CollectionEvent> {
        let page = self.replica.page(published.state(), &self.collection, &self.range);
        let reset = self.range.after.is_none().then_some(CollectionEvent::Reset);
        let values =
            page.keys.into_iter().map(|(key, value)| CollectionEvent::Value(key, Some(value)));
        (self.is_listing, self.range.after) = (page.next.is_some(), page.next);
        let complete = (!self.is_listing).then_some(CollectionEvent::Complete);
        reset.into_iter().chain(values).chain(complete).collect()
    }

    /// Continues after the last key that it has read, so that keys that change all the time don't delay the others.
    fn reread(&mut self, published: &Published) -> Vec<CollectionEvent> {
        let (mut events, mut bytes, now_ms) = (Vec::new(), 0, self.replica.cluster.now_ms());
        while events.len() < READ_KEYS_MAX && bytes < READ_BYTES_MAX {
            let after = self.range.after.take().unwrap_or_default();
            let mut later = self.unread.range(after..);
            let Some(key) = later.next().or(self.unread.first()).cloned() else { break };
            self.unread.remove(&key);
            let value = published.state().read(&self.collection, &key, now_ms);
            bytes += value.as_deref().map_or(0, str::len);
            self.range.after = Some(Arc::clone(&key));
            events.push(CollectionEvent::Value(key, value));
        }
        events
    }
}

/// The last event gets the context.
fn with_context(
    events: Vec<CollectionEvent>,
    published: &Published,
) -> Vec<(CollectionEvent, Option<String>)> {
    let mut events: Vec<_> = events.into_iter().map(|event| (event, None)).collect();
    if let Some((_, context)) = events.last_mut() {
        *context = Some(published.state().context().to_string());
    }
    events
}
