//! Serves entity requests on the node that leads the entity's partition. The handlers are in [`crate::requests`].

use std::sync::Arc;

use stead_api::{CallError, CommandReply};
use stead_model::{Address, Command};
use stead_node::{ActorGuests, Partitions, TypeCatalog};
use tokio::time::Instant;

use crate::own_groups::OwnGroups;

/// Serves requests to the partitions that this node leads.
pub(crate) struct EntityServer<G: ActorGuests> {
    pub groups: OwnGroups,
    pub partitions: Partitions<G>,
    pub catalog: Arc<dyn TypeCatalog>,
}

impl<G: ActorGuests> EntityServer<G> {
    pub async fn command(
        &self,
        command: Command,
        deadline: Instant,
    ) -> Result<CommandReply, CallError> {
        self.groups.check_can_commit(&command.address)?;
        self.partitions.command(command, deadline).await
    }

    /// Why a request that another node forwards for a client without a token is not executed.
    pub fn refusal_of_anonymous_client(&self, address: &Address) -> Option<&'static str> {
        let deployed = self.catalog.deployed_type(&address.entity_type)?;
        let reason = "the type now needs a token, and the forwarding node has an earlier manifest";
        deployed.manifest.authentication.is_some().then_some(reason)
    }
}

#[cfg(test)]
mod tests {
    use std::{sync::OnceLock, time::Duration};

    use futures::future::BoxFuture;
    use parking_lot::Mutex;
    use stead_consensus::{
        ClusterMode, Consensus, MembershipChange, RaftChannel, RaftTransport, RaftTransportError,
    };
    use stead_model::{NodeId, PartitionId};
    use stead_node::{Clock, EngineConfig, SandboxGuests};
    use tokio::sync::oneshot;

    use super::*;
    use crate::{
        requests::entities::Entities,
        rpc::{
            node_transport::NodeTransport,
            request::{Call, Handler},
        },
        test_consensus::{EmptyCatalog, TestConsensus},
    };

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
        let groups =
            OwnGroups { consensus: consensus.clone(), count: test.count, gate: Default::default() };
        let catalog = Arc::new(EmptyCatalog(|| ()));
        let server = Arc::new(EntityServer::<SandboxGuests> { groups, partitions, catalog });
        let list = || {
            let (partitions, entity_type) = (vec![partition], "cart".parse().expect("a type"));
            let request = Entities { partitions, entity_type, after: None, count_max: 10 };
            Arc::clone(&server).handle(request, Call { from: own_id, deadline: Instant::now() })
        };
        assert_eq!(list().await, Ok(Vec::new()));

        let learner = MembershipChange::AddLearner(follower_id);
        consensus.change_membership(partition, learner).await.expect("added");
        let voters = MembershipChange::SetVoters([own_id, follower_id].into());
        consensus.change_membership(partition, voters).await.expect("changed");
        *connection.to.lock() = None;
        assert!(server.groups.is_leader(partition), "the leader doesn't know that it is cut off");
        let listed = list().await;
        assert!(matches!(listed, Err(CallError::Unavailable { .. })), "{listed:?}");
    }
}
