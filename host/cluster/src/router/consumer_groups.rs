//! Leases and acknowledges the events of consumer groups on the nodes that lead their partitions.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::atomic::Ordering,
    time::Duration,
};

use stead_api::{Acknowledgement, CallError, LeasedEvent};
use stead_model::SubscriptionId;
use tokio::time::Instant;

use super::Router;
use crate::{
    requests::{acknowledge::Acknowledge, lease_events::LeaseEvents},
    wire::Wire as _,
};

/// How long a node may take to respond.
const CALL_TIMEOUT: Duration = Duration::from_secs(2);

impl Router {
    /// Returns the first response with events, because their leases could expire while further nodes are asked. Fails
    /// only if no leader responds.
    pub(crate) async fn lease_events(
        &self,
        group: SubscriptionId,
        count_max: usize,
    ) -> Result<Vec<LeasedEvent>, CallError> {
        let nodes: BTreeSet<_> =
            self.count.all().filter_map(|id| self.leaders.leader(id)).collect();
        // With a plain rotation, groups that take turns could always begin with the same node.
        let hash =
            self.lease_requests.fetch_add(1, Ordering::Relaxed).wrapping_mul(0x9E37_79B9) >> 16;
        let mut result = Err(CallError::unavailable("no leader of a partition responds"));
        for node in nodes.iter().cycle().skip(hash % nodes.len().max(1)).take(nodes.len()) {
            let request = LeaseEvents { group: group.clone(), count_max: count_max as u64 };
            let deadline = Instant::now() + self.rpc.round_trip().extend(CALL_TIMEOUT, 4);
            match self.rpc.call(*node, request, deadline).await {
                Ok(events) if events.is_empty() => result = Ok(events),
                Ok(events) => return Ok(events),
                Err(error) => tracing::debug!(%error, "events can't be leased from a node"),
            }
        }
        result
    }

    /// Returns how many of the events were waiting for their acknowledgement. The call can be repeated.
    pub(crate) async fn acknowledge(
        &self,
        group: SubscriptionId,
        acknowledgements: Vec<Acknowledgement>,
    ) -> Result<u64, CallError> {
        let mut by_leader = BTreeMap::<_, Vec<Acknowledgement>>::new();
        for acknowledgement in acknowledgements {
            let partition = acknowledgement.ack_id.partition;
            if partition.get() < self.count.get() {
                by_leader.entry(self.leaders.leader(partition)).or_default().push(acknowledgement);
            }
        }
        let deadline = Instant::now() + self.rpc.round_trip().extend(CALL_TIMEOUT, 4);
        let calls = by_leader.into_iter().map(|(leader, acknowledgements)| {
            let request = Acknowledge {
                group: group.clone(),
                acknowledgements: acknowledgements.into_wire(),
            };
            async move {
                let leader =
                    leader.ok_or_else(|| CallError::unavailable("a partition has no leader"))?;
                let call = self.rpc.call(leader, request, deadline);
                call.await.map_err(|error| CallError::unavailable(error.to_string()))
            }
        });
        futures::future::join_all(calls).await.into_iter().sum()
    }
}
