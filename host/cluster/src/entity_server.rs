//! Serves entity requests on the node that leads the entity's partition.

use std::{ops::RangeInclusive, sync::Arc, time::Duration};

use stead_api::{
    CallError, CommandReply, DeadLetter, DeferredCommand, DeployedType, EntitySnapshot,
    EntityStatus, EntityTimer, EventPage, FeedPage, FeedQuery, SubscriptionStatus, TracedCommand,
};
use stead_consensus::Consensus;
use stead_model::{
    Address, Command, DeployedSubscription, EffectId, EntityId, EntityType, EntryId, EventNames,
    PartitionCount, PartitionId, Query, RequestId, SubscriptionId, TraceId,
};
use stead_node::{ActorGuests, Partitions};
use tokio::{sync::oneshot, time::Instant};

/// How long a quorum may take to confirm this node's leadership.
const READ_INDEX_TIMEOUT: Duration = Duration::from_secs(1);

/// Serves requests to the partitions that this node leads.
pub(crate) struct EntityServer<G: ActorGuests> {
    pub consensus: Consensus,
    pub count: PartitionCount,
    pub partitions: Partitions<G>,
}

impl<G: ActorGuests> EntityServer<G> {
    pub async fn command(
        &self,
        command: Command,
        deadline: Instant,
    ) -> Result<CommandReply, CallError> {
        self.check_can_commit(&command.address)?;
        self.partitions.command(command, deadline).await
    }

    /// Returns the last reply before the first error. Returns an error if the first message fails or the engine crashes.
    pub async fn handle_pipeline(
        &self,
        commands: Vec<Command>,
        deadline: Instant,
    ) -> Result<CommandReply, CallError> {
        // `join_all` starts the calls in order, so they enter the partition's queue in order.
        let calls = commands.into_iter().map(|command| self.command(command, deadline));
        let results = futures::future::join_all(calls).await;
        // Report a crash during any of the messages, so that the router counts it.
        if results.contains(&Err(CallError::EngineCrashed)) {
            return Err(CallError::EngineCrashed);
        }
        let mut results = results.into_iter();
        let first =
            results.next().ok_or_else(|| CallError::unavailable("there is no message"))??;
        Ok(results.map_while(Result::ok).last().unwrap_or(first))
    }

    pub async fn query(&self, query: Query, deadline: Instant) -> Result<Vec<u8>, CallError> {
        self.check_can_commit(&query.address)?;
        self.partitions.query(query, deadline).await
    }

    pub async fn events(
        &self,
        address: Address,
        range: RangeInclusive<u64>,
        count_max: usize,
    ) -> Result<EventPage, CallError> {
        self.confirm_leadership(self.count.partition_of(&address)).await?;
        self.partitions.events(address, range, count_max).await
    }

    pub async fn deferred_command(
        &self,
        address: Address,
        request_id: RequestId,
        wait_ms: u64,
    ) -> Result<Option<DeferredCommand>, CallError> {
        self.confirm_leadership(self.count.partition_of(&address)).await?;
        self.partitions.deferred_command(address, &request_id, wait_ms).await
    }

    /// Any replica can serve this: it has committed events only, in order. To have all of them, it must be the
    /// leader, which the read index confirms.
    pub async fn feed(&self, query: FeedQuery) -> Result<Option<FeedPage>, CallError> {
        if query.needs_read_index {
            self.confirm_leaderships(&[query.partition]).await?;
        }
        self.partitions.feed(query).await
    }

    /// The last committed entry of each partition whose leadership a quorum confirms.
    pub async fn commits(&self) -> Vec<(PartitionId, EntryId)> {
        let commit = async |partition| {
            let leading_term = || *self.consensus.leading_term(partition).borrow();
            // A leader serves only after it has committed an entry of its own term.
            let entry = EntryId {
                term: leading_term()?,
                index: self.consensus.journal().log(partition).state().committed,
            };
            self.confirm_leadership(partition).await.ok()?;
            (leading_term() == Some(entry.term)).then_some((partition, entry))
        };
        futures::future::join_all(self.count.all_and_metadata().map(commit))
            .await
            .into_iter()
            .flatten()
            .collect()
    }

    pub async fn traced(
        &self,
        partitions: Vec<PartitionId>,
        ids: Vec<TraceId>,
        count_max: usize,
    ) -> Result<Vec<TracedCommand>, CallError> {
        self.confirm_leaderships(&partitions).await?;
        self.partitions.traced(partitions, ids, count_max).await
    }

    pub async fn snapshot(&self, address: Address) -> Result<Option<EntitySnapshot>, CallError> {
        self.confirm_leadership(self.count.partition_of(&address)).await?;
        self.partitions.snapshot(address).await
    }

    pub async fn timers(&self, address: Address) -> Result<Vec<EntityTimer>, CallError> {
        self.confirm_leadership(self.count.partition_of(&address)).await?;
        self.partitions.timers(address).await
    }

    pub async fn cancel_timer(&self, address: Address, name: String) -> Result<bool, CallError> {
        self.check_can_commit(&address)?;
        self.partitions.cancel_timer(address, name).await
    }

    pub async fn dead_letters(
        &self,
        partitions: Vec<PartitionId>,
        of: Option<SubscriptionId>,
        count_max: usize,
    ) -> Result<Vec<DeadLetter>, CallError> {
        self.confirm_leaderships(&partitions).await?;
        self.partitions.dead_letters(partitions, of, count_max).await
    }

    /// How far the subscriptions and webhooks of `types` have read the events of some partitions.
    pub async fn subscriptions(
        &self,
        partitions: Vec<PartitionId>,
        types: &[Arc<DeployedType>],
    ) -> Result<Vec<SubscriptionStatus>, CallError> {
        let with_names = |subscription: DeployedSubscription| {
            let source = types.iter().find(|one| one.manifest.entity_type == subscription.source);
            let names = source.map(|source| EventNames::new(&source.description, source.version));
            (subscription, names.unwrap_or_default())
        };
        let subscriptions = types.iter().flat_map(|deployed| deployed.deployed_subscriptions());
        let subscriptions: Vec<_> = subscriptions.map(with_names).collect();
        if subscriptions.is_empty() {
            return Ok(Vec::new());
        }
        self.confirm_leaderships(&partitions).await?;
        self.partitions.subscriptions(partitions, subscriptions).await
    }

    pub async fn resolve_dead_letter(
        &self,
        from: Address,
        id: EffectId,
        is_retried: bool,
    ) -> Result<bool, CallError> {
        self.check_can_commit(&from)?;
        self.partitions.resolve_dead_letter(from, id, is_retried).await
    }

    pub async fn discard_snapshot(&self, address: Address) -> Result<bool, CallError> {
        self.confirm_leadership(self.count.partition_of(&address)).await?;
        self.partitions.discard_snapshot(address).await
    }

    // The partition's processor confirms the leadership itself for these two.

    pub async fn take_snapshot(&self, address: Address) -> Result<EntitySnapshot, CallError> {
        self.partitions.take_snapshot(address).await
    }

    pub async fn entity_status(&self, address: Address) -> Result<EntityStatus, CallError> {
        self.partitions.entity_status(address).await
    }

    pub async fn entities(
        &self,
        partitions: Vec<PartitionId>,
        entity_type: EntityType,
        after: Option<EntityId>,
        count_max: usize,
    ) -> Result<Vec<EntityId>, CallError> {
        self.confirm_leaderships(&partitions).await?;
        self.partitions.entities(partitions, entity_type, after, count_max).await
    }

    async fn confirm_leaderships(&self, partitions: &[PartitionId]) -> Result<(), CallError> {
        if let Some(unknown) = partitions.iter().find(|id| id.get() >= self.count.get()) {
            return Err(not_leader(*unknown));
        }
        let confirmations = partitions.iter().map(|id| self.confirm_leadership(*id));
        futures::future::try_join_all(confirmations).await.map(drop)
    }

    fn is_leader(&self, partition: PartitionId) -> bool {
        self.consensus.leading_term(partition).borrow().is_some()
    }

    /// A leader that is cut off from its followers, or whose disk doesn't respond, accepts nothing:
    /// it could not report the outcome.
    fn check_can_commit(&self, address: &Address) -> Result<(), CallError> {
        let partition = self.count.partition_of(address);
        if self.consensus.is_disk_stalled() {
            return Err(CallError::unavailable("the disk of this node doesn't respond"));
        }
        if self.consensus.has_quorum(partition) {
            return Ok(());
        }
        Err(CallError::unavailable(format!(
            "this node can't reach a quorum of partition {partition}"
        )))
    }

    /// Read index: confirms by a quorum that this node still leads a partition.
    async fn confirm_leadership(&self, partition: PartitionId) -> Result<(), CallError> {
        if self.consensus.is_single_node() {
            return Ok(());
        }
        if self.is_leader(partition) {
            let (sender, confirmed) = oneshot::channel();
            self.consensus.read_index(partition, move |is_leader| {
                // The caller may have stopped waiting.
                let _ = sender.send(is_leader);
            });
            if let Ok(Ok(true)) = tokio::time::timeout(READ_INDEX_TIMEOUT, confirmed).await {
                return Ok(());
            }
        }
        Err(not_leader(partition))
    }
}

fn not_leader(partition: PartitionId) -> CallError {
    CallError::unavailable(format!("this node doesn't lead partition {partition}"))
}

#[cfg(test)]
mod tests {
    use std::sync::{Arc, OnceLock};

    use futures::future::BoxFuture;
    use parking_lot::Mutex;
    use stead_consensus::{
        ClusterMode, MembershipChange, RaftChannel, RaftTransport, RaftTransportError,
    };
    use stead_model::NodeId;
    use stead_node::{Clock, EngineConfig, SandboxGuests};

    use super::*;
    use crate::{rpc::node_transport::NodeTransport, test_consensus::TestConsensus};

    /// The connection from one node to another in the same process.
    #[derive(Default)]
    struct Connection {
        from: OnceLock<NodeId>,
        /// `None` if the connection is cut.
        to: Mutex<Option<Consensus>>,
    }

    impl RaftTransport for Connection {
        fn call(
            &self,
            to: NodeId,
            _channel: RaftChannel,
            message: Vec<u8>,
            timeout: Duration,
        ) -> BoxFuture<'static, Result<Vec<u8>, RaftTransportError>> {
            let (sender, response) = oneshot::channel();
            if let (Some(from), Some(peer)) = (self.from.get(), &*self.to.lock()) {
                peer.handle_message(*from, message, |bytes| drop(sender.send(bytes)));
            }
            Box::pin(async move {
                let response = tokio::time::timeout(timeout, response).await;
                let response = response.ok().and_then(Result::ok);
                response.ok_or(RaftTransportError::Unreachable { node: to, reason: "cut".into() })
            })
        }
    }

    /// Listing entities read the leader's store without a read index. So a leader that was cut off
    /// from the others returned a stale list, while another node led the partition already.
    #[tokio::test]
    async fn leader_without_quorum_lists_no_entities() {
        let directory = tempfile::tempdir().expect("a directory");
        let connection = Arc::new(Connection::default());
        let open = |name: &str, transport: Arc<dyn RaftTransport>| {
            let directory = directory.path().join(name);
            std::fs::create_dir(&directory).expect("a directory");
            TestConsensus::open(&directory, ClusterMode::Clustered(transport))
        };
        let test = open("leader", Arc::clone(&connection) as _);
        let follower = open("follower", Arc::new(NodeTransport::default())).consensus;
        let (consensus, partition) = (test.consensus.clone(), PartitionId(0));
        let (own_id, follower_id) = (consensus.node_id(), follower.node_id());
        connection.from.set(own_id).expect("set once");
        *connection.to.lock() = Some(follower);
        consensus.bootstrap(partition, [own_id]).await.expect("created");
        test.wait_for_leadership(partition).await;
        let (clock, config) = (Clock::system(), EngineConfig::default());
        let partitions =
            Partitions::new(test.count, consensus.clone(), clock, &config, &test.events);
        let server: EntityServer<SandboxGuests> =
            EntityServer { consensus: consensus.clone(), count: test.count, partitions };
        let list = || {
            let entity_type = "cart".parse().expect("a type");
            server.entities(vec![partition], entity_type, None, 10)
        };
        assert_eq!(list().await, Ok(Vec::new()));

        let learner = MembershipChange::AddLearner(follower_id);
        consensus.change_membership(partition, learner).await.expect("added");
        let voters = MembershipChange::SetVoters([own_id, follower_id].into());
        consensus.change_membership(partition, voters).await.expect("changed");
        *connection.to.lock() = None;
        assert!(server.is_leader(partition), "the leader doesn't know that it is cut off");
        let listed = list().await;
        assert!(matches!(listed, Err(CallError::Unavailable { .. })), "{listed:?}");
    }
}
