//! Leases and acknowledges the events of consumer groups on the nodes that lead their partitions.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use stead_api::{Acknowledgement, CallError, LeasedEvent};
use stead_model::{PartitionCount, SubscriptionId};
use tokio::time::Instant;

use crate::{
    router::LeaderDirectory,
    rpc::{
        client::RpcClient,
        messages::{Request, expect_response},
    },
};

/// How long a node may take to respond.
const CALL_TIMEOUT: Duration = Duration::from_secs(2);

/// Serves the consumers that are connected to this node.
pub struct ConsumerGroupClient {
    leaders: Arc<dyn LeaderDirectory>,
    count: PartitionCount,
    rpc: RpcClient,
    /// Counts the requests for leases, to vary the node that is asked first.
    requests: AtomicUsize,
}

impl ConsumerGroupClient {
    pub fn new(leaders: Arc<dyn LeaderDirectory>, count: PartitionCount, rpc: RpcClient) -> Self {
        Self { leaders, count, rpc, requests: AtomicUsize::new(0) }
    }

    /// Returns the first response with events, because their leases could expire while further nodes are asked. Fails
    /// only if no leader responds.
    pub async fn lease(
        &self,
        group: SubscriptionId,
        count_max: usize,
    ) -> Result<Vec<LeasedEvent>, CallError> {
        let nodes: BTreeSet<_> =
            self.count.all().filter_map(|id| self.leaders.leader(id)).collect();
        // With a plain rotation, groups that take turns could always begin with the same node.
        let hash = self.requests.fetch_add(1, Ordering::Relaxed).wrapping_mul(0x9E37_79B9) >> 16;
        let mut result = Err(CallError::unavailable("no leader of a partition responds"));
        for node in nodes.iter().cycle().skip(hash % nodes.len().max(1)).take(nodes.len()) {
            let request =
                Request::LeaseEvents { group: group.clone(), count_max: count_max as u64 };
            let deadline = Instant::now() + CALL_TIMEOUT;
            match self.rpc.call(*node, request, deadline, expect_response!(LeasedEvents)).await {
                Ok(events) if events.is_empty() => result = Ok(events),
                Ok(events) => return Ok(events),
                Err(error) => tracing::debug!(%error, "events can't be leased from a node"),
            }
        }
        result
    }

    /// Returns how many of the events were waiting for their acknowledgement. The call can be repeated.
    pub async fn acknowledge(
        &self,
        group: SubscriptionId,
        acknowledgements: Vec<Acknowledgement>,
    ) -> Result<u64, CallError> {
        let mut by_leader = BTreeMap::<_, Vec<_>>::new();
        for acknowledgement in acknowledgements {
            let partition = acknowledgement.ack_id.partition;
            if partition.get() < self.count.get() {
                by_leader.entry(self.leaders.leader(partition)).or_default().push(acknowledgement);
            }
        }
        let deadline = Instant::now() + CALL_TIMEOUT;
        let calls = by_leader.into_iter().map(|(leader, acknowledgements)| {
            let request = Request::Acknowledge { group: group.clone(), acknowledgements };
            async move {
                let leader =
                    leader.ok_or_else(|| CallError::unavailable("a partition has no leader"))?;
                let call = self.rpc.call(leader, request, deadline, expect_response!(Acknowledged));
                call.await.map_err(|error| CallError::unavailable(error.to_string()))
            }
        });
        futures::future::join_all(calls).await.into_iter().sum()
    }
}
