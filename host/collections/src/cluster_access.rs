//! What a copy needs of its node and its cluster.

use std::collections::BTreeSet;

use futures::future::BoxFuture;
use stead_crdt::Roster;
use stead_model::{NodeId, RoundTrip};

use crate::{Message, Reply};

/// The node and its cluster.
pub trait ClusterAccess: Send + Sync + 'static {
    /// This node's id.
    fn own_id(&self) -> NodeId;

    /// The wall clock, in milliseconds since 1970.
    fn now_ms(&self) -> u64;

    /// A random number.
    fn random(&self) -> u64;

    /// The longest round trip between two nodes.
    fn round_trip(&self) -> RoundTrip;

    /// Whether a collection is deployed. Until then, the copy sends nothing and has no file.
    fn has_collections(&self) -> bool;

    /// The other nodes that seem to be alive.
    fn alive_peers(&self) -> BTreeSet<NodeId>;

    /// The nodes that have left the cluster for good.
    fn departed(&self) -> BTreeSet<NodeId>;

    /// The nodes of which a majority is counted, whether they are alive or not. Empty if they aren't known yet.
    fn nodes(&self) -> BoxFuture<'_, BTreeSet<NodeId>>;

    /// Calls another node. `None` if there is no reply in time.
    fn call(&self, to: NodeId, message: Message) -> BoxFuture<'_, Option<Reply>>;

    /// The roster in the cluster's metadata. `None` unless this node is the metadata leader.
    fn recorded_roster(&self) -> BoxFuture<'_, Option<Roster>>;

    /// Replaces the recorded roster, if that still has the version. Returns whether it certainly did.
    fn record_roster(&self, replaced_version: u64, roster: Roster) -> BoxFuture<'_, bool>;
}
