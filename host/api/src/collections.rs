//! Collections: keys whose values are CRDTs. Each node serves them from its own copy.

use std::{sync::Arc, time::Duration};

use futures::{future::BoxFuture, stream::BoxStream};
use serde::{Deserialize, Serialize};
use stead_model::{CollectionUpdate, Consistency, EntityType, NodeId};
use utoipa::ToSchema;

/// Reads and updates collections.
pub trait CollectionService {
    /// Reads a key.
    fn read_key(&self, call: CollectionCall, key: Arc<str>) -> CollectionFuture<'_, KeyValue>;

    /// Lists keys in order, with their values.
    fn list_keys(&self, call: CollectionCall, range: KeyRange) -> CollectionFuture<'_, KeyPage>;

    /// Updates a key. Only after an increment, the result has a value: that of the counter.
    fn update_key(&self, call: CollectionCall, update: KeyUpdate)
    -> CollectionFuture<'_, KeyValue>;

    /// Follows the values of some keys.
    fn follow_keys(
        &self,
        call: CollectionCall,
        keys: FollowedKeys,
    ) -> CollectionFuture<'_, CollectionEvents>;

    /// Deletes all keys that this node has of a collection, also of an undeployed one. Returns their number.
    fn clear_collection(&self, collection: EntityType) -> CollectionFuture<'_, u64>;

    /// Stops waiting for an absent node. If it returns, it loses the updates that no other node has.
    fn forget_member(&self, node: NodeId) -> CollectionFuture<'_, ()>;

    /// The state of this node's copy.
    fn collections_status(&self) -> CollectionsStatus;
}

/// The result of a method of [`CollectionService`].
pub type CollectionFuture<'a, T> = BoxFuture<'a, Result<T, CollectionError>>;
/// Changes, each with the context that includes it, if a reader may stop there.
pub type CollectionEvents =
    BoxStream<'static, Result<(CollectionEvent, Option<String>), CollectionError>>;

/// What all requests of callers have.
#[derive(Debug, Clone)]
pub struct CollectionCall {
    /// The collection.
    pub collection: EntityType,
    /// The token of an earlier response. The node waits until it has everything that the caller had seen then.
    pub context: Option<String>,
    /// `None` for the default.
    pub consistency: Option<Consistency>,
    /// How long the request may wait for other nodes.
    pub timeout: Duration,
}

/// A caller's update.
#[derive(Debug, Clone)]
pub struct KeyUpdate {
    /// The key.
    pub key: Arc<str>,
    /// The update.
    pub update: CollectionUpdate,
    /// Lets a repetition count once.
    pub idempotency_key: Option<Box<str>>,
}

/// The value of a key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeyValue {
    /// JSON, unless the key doesn't exist.
    pub value: Option<String>,
    /// The token for later requests.
    pub context: String,
    /// Whether an update was a repetition.
    pub is_replayed: bool,
}

/// Some keys of a collection.
#[derive(Debug, Clone, Default)]
pub struct KeyRange {
    /// The beginning of each key.
    pub prefix: String,
    /// Only later keys are listed.
    pub after: Option<Arc<str>>,
    /// The most keys.
    pub count_max: usize,
}

/// The result of a listing.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct KeyPage {
    /// The keys, each with its JSON.
    pub keys: Vec<(Arc<str>, String)>,
    /// The `after` of the next page, unless this is the last one.
    pub next: Option<Arc<str>>,
    /// The token for later requests.
    pub context: String,
}

/// What a client follows.
#[derive(Debug, Clone)]
pub enum FollowedKeys {
    /// This key.
    One(Arc<str>),
    /// All keys that begin with this text.
    Prefix(String),
}

/// What a client learns that follows keys.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CollectionEvent {
    /// The client forgets all keys. A listing follows.
    Reset,
    /// A key, with its JSON unless it doesn't exist.
    Value(Arc<str>, Option<String>),
    /// The listing has ended.
    Complete,
}

/// Why a request to a collection has failed. Only [`Self::Unconfirmed`] may have changed anything.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CollectionError {
    /// The name is not that of a deployed collection.
    #[error("there is no collection {0}; `stead deploy --collection {0} --kind KIND` creates it")]
    UnknownCollection(EntityType),
    /// The request is malformed, or doesn't fit the collection's kind.
    #[error("{0}")]
    Invalid(String),
    /// The key or the collection is full.
    #[error("{0}")]
    Limit(String),
    /// The node's memory for collections is used up.
    #[error("{0}")]
    Memory(String),
    /// The idempotency key belongs to another update.
    #[error("{0}")]
    KeyReused(String),
    /// The node can't serve the request at present.
    #[error("{0}")]
    Unavailable(String),
    /// The update may be stored, but not as often as requested.
    #[error("{0}")]
    Unconfirmed(String),
    /// Only the primary serves updates, and reads that need other nodes.
    #[error("{}", crate::CallError::NotPrimary { primary: primary.clone() })]
    NotPrimary {
        /// The base URL of the primary's ingress, if known.
        primary: Option<String>,
    },
}

/// One node's copy of all collections.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub struct CollectionsStatus {
    /// The collections that are deployed, or have keys.
    pub collections: Vec<CollectionStatus>,
    /// Why the node can't serve collections.
    pub problem: Option<String>,
    /// The approximate memory of all collections, with the records of requests.
    pub bytes: u64,
    /// The setting `memory.collections-max`.
    pub bytes_max: u64,
    /// The number of requests whose repetition would be recognized.
    pub request_records: u64,
    /// Counts the cleanups.
    pub epoch: u32,
    /// The processes whose updates are not cleaned up yet.
    pub writers: u64,
    /// The updates that no majority of the nodes is known to have.
    pub unsent_updates: u64,
    /// The age of the oldest of them that the node still has as a delta.
    pub unsent_age_ms: u64,
    /// The unsent updates that the node has given up since it started, because it was absent for too long.
    pub lost_updates: u64,
    /// The nodes that have a copy.
    pub members: Vec<CollectionMember>,
}

/// The size of a collection. It includes what has expired or was deleted, until that is cleaned up.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub struct CollectionStatus {
    /// The name.
    pub name: String,
    /// The kind, unless the collection is undeployed.
    pub kind: Option<String>,
    /// The number of keys.
    pub keys: u64,
    /// The approximate memory.
    pub bytes: u64,
}

/// A node that has a copy of the collections.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub struct CollectionMember {
    /// The node's id.
    pub node: String,
    /// Whether it is the node that reports.
    pub is_self: bool,
    /// Whether it has responded in the last seconds.
    pub responds: bool,
    /// The updates of the reporting node that it lacks, if that is known.
    pub lag_updates: Option<u64>,
    /// How long the cleanup has waited for it.
    pub absent_ms: u64,
}
