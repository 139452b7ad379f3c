//! Ends an attempt whose leader was replaced and doesn't respond.
//!
//! When a region is cut off, its connections stay open and silent for longer than an election takes.
//! A request must not wait for them while the partition has a new leader.

use std::time::Duration;

use stead_model::{NodeId, PartitionId};
use tokio::time::Instant;

use super::Router;
use crate::rpc::{client::RpcError, request::Request};

/// How long an attempt lasts before the router watches the leader. Most attempts end earlier.
const WATCH_DELAY: Duration = Duration::from_millis(200);
/// How long a replaced leader has to respond. After a leadership transfer it does so at once.
const RESPONSE_TIMEOUT: Duration = Duration::from_millis(50);

impl Router {
    /// Makes one attempt. Between regions, its outcome is unknown soon after the partition has another leader.
    pub(super) async fn call_leader<R: Request>(
        &self,
        partition: PartitionId,
        leader: NodeId,
        request: R,
        deadline: Instant,
    ) -> Result<R::Reply, RpcError> {
        let is_watched = !self.rpc.round_trip().0.is_zero() && leader != self.rpc.own_id();
        let replaced = async {
            match is_watched {
                // Boxed, so that the future of each request in one room stays small.
                true => Box::pin(self.wait_until_replaced(partition, leader)).await,
                false => std::future::pending().await,
            }
        };
        tokio::select! {
            biased;
            result = self.rpc.call(leader, request, deadline) => result,
            () = replaced => Err(RpcError::outcome_unknown(format!(
                "node {} did not respond, and no longer leads partition {partition}",
                leader.short()
            ))),
        }
    }

    async fn wait_until_replaced(&self, partition: PartitionId, leader: NodeId) {
        let round_trip = self.rpc.round_trip();
        tokio::time::sleep(round_trip.extend(WATCH_DELAY, 2)).await;
        let mut changes = self.leaders.changes();
        while self.leaders.leader(partition).is_none_or(|now| now == leader) {
            if changes.changed().await.is_err() {
                return std::future::pending().await;
            }
        }
        tokio::time::sleep(round_trip.extend(RESPONSE_TIMEOUT, 1)).await;
    }
}
