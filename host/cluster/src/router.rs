//! Sends entity requests to the leader of the entity's partition, through failovers, within
//! the caller's deadline.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, AtomicUsize, Ordering},
    },
    time::Duration,
};

use stead_api::{CallError, CommandReply, PossibleRecord};
use stead_consensus::Consensus;
use stead_model::{Address, Backoff, Command, NodeId, PartitionCount, PartitionId, Query};
use tokio::{sync::watch, time::Instant};

use self::crashes::{Crash, Crashes, last_attempt_delay};
use crate::{
    planted_bug::PlantedBug,
    requests::{command, query},
    rpc::{
        client::{RpcClient, RpcError},
        request::Request,
    },
};

mod consumer_groups;
mod crashes;
mod pipelining;
mod replaced_leader;
mod runs;

/// How long a request waits for a leader. A failover takes about a second, so after this time
/// the partition has probably lost its quorum.
const LEADER_TIMEOUT: Duration = Duration::from_secs(5);
/// The delays between attempts.
const RETRY_DELAYS: Backoff = Backoff::from_millis(4, 50);
/// For requests without a deadline of their own.
const READ_TIMEOUT: Duration = Duration::from_secs(30);

/// Knows the leaders of the partitions.
pub trait LeaderDirectory: Send + Sync + 'static {
    /// The leader, as far as this node knows.
    fn leader(&self, partition: PartitionId) -> Option<NodeId>;

    /// Changes whenever some partition has another leader.
    fn changes(&self) -> watch::Receiver<()>;

    /// Whether another node can become a leader. If not, a refused request isn't retried.
    fn has_other_candidates(&self) -> bool {
        true
    }
}

impl LeaderDirectory for Consensus {
    fn leader(&self, partition: PartitionId) -> Option<NodeId> {
        Consensus::leader(self, partition)
    }

    fn changes(&self) -> watch::Receiver<()> {
        self.leader_changes()
    }

    fn has_other_candidates(&self) -> bool {
        !self.is_single_node()
    }
}

/// Routes entity requests. Cheap to clone.
#[derive(Clone)]
pub struct Router {
    leaders: Arc<dyn LeaderDirectory>,
    count: PartitionCount,
    rpc: RpcClient,
    /// Seeds the random delay before a request's last attempt. Nodes start with different values.
    last_attempt_seed: Arc<AtomicU64>,
    /// Counts the requests for leases, to vary the node that is asked first.
    lease_requests: Arc<AtomicUsize>,
    planted_bug: Option<PlantedBug>,
}

/// The result of one attempt.
enum Attempt<T> {
    /// The result, whatever happened to earlier attempts.
    Final(Result<T, CallError>),
    /// This attempt recorded nothing. That says nothing about earlier attempts.
    Refused(CallError),
    /// The request may have been executed.
    OutcomeUnknown(CallError),
}

/// The unknown outcome and the crashes of a request's earlier attempts.
#[derive(Clone, Default)]
struct EarlierAttempts {
    /// The error of the last attempt that may have been executed.
    unknown: Option<CallError>,
    crashes: Crashes,
}

impl Router {
    /// Creates a router.
    #[must_use]
    pub fn new(
        leaders: Arc<dyn LeaderDirectory>,
        count: PartitionCount,
        rpc: RpcClient,
        planted_bug: Option<PlantedBug>,
    ) -> Self {
        let last_attempt_seed = Arc::new(AtomicU64::new(rpc.own_id().0 as u64));
        Self { leaders, count, rpc, last_attempt_seed, lease_requests: Arc::default(), planted_bug }
    }

    /// The node that leads an entity's partition, if that is another node than this one.
    #[must_use]
    pub fn other_leader(&self, address: &Address) -> Option<NodeId> {
        if !self.leaders.has_other_candidates() {
            return None;
        }
        let leader = self.leaders.leader(self.count.partition_of(address));
        leader.filter(|leader| *leader != self.rpc.own_id())
    }

    /// Sends a command. All attempts have the same request id.
    ///
    /// # Errors
    /// See [`CallError`].
    pub fn command(
        &self,
        command: &Command,
        deadline: Instant,
    ) -> impl Future<Output = Result<CommandReply, CallError>> {
        self.command_with_history(EarlierAttempts::default(), command, deadline)
    }

    async fn command_with_history(
        &self,
        earlier: EarlierAttempts,
        command: &Command,
        deadline: Instant,
    ) -> Result<CommandReply, CallError> {
        let partition = self.count.partition_of(&command.address);
        let request = |may_have_executed: bool| {
            let mut command = command.clone();
            if may_have_executed {
                command.origin.mark_repeated();
            }
            command::Command(command.into())
        };
        let outcome_unknown =
            |reason| CallError::OutcomeUnknown { request: command.request_id.clone(), reason };
        self.route(partition, deadline, earlier, request, outcome_unknown).await
    }

    /// Sends a query.
    ///
    /// # Errors
    /// See [`CallError`].
    pub async fn query(&self, query: &Query, deadline: Instant) -> Result<Vec<u8>, CallError> {
        let partition = self.count.partition_of(&query.address);
        let request = |_| query::Query(query.clone());
        self.route(partition, deadline, EarlierAttempts::default(), request, unavailable).await
    }

    /// Sends a request to a partition's leader. The request only reads, or can be repeated.
    pub(crate) async fn on_leader<T>(
        &self,
        partition: PartitionId,
        request: impl Request<Reply = Result<T, CallError>>,
    ) -> Result<T, CallError> {
        let (deadline, request) = (Instant::now() + READ_TIMEOUT, |_| request.clone());
        self.route(partition, deadline, EarlierAttempts::default(), request, unavailable).await
    }

    /// Sends one request to each node that leads partitions, and joins the replies. Fails if a partition has no leader,
    /// or a leader doesn't respond.
    pub(crate) async fn on_all_leaders<T, R: Request<Reply = Result<Vec<T>, CallError>>>(
        &self,
        request: impl Fn(Vec<PartitionId>) -> R,
    ) -> Result<Vec<T>, CallError> {
        let mut partitions_of = std::collections::BTreeMap::<NodeId, Vec<PartitionId>>::new();
        for partition in self.count.all() {
            let leader = self.leaders.leader(partition).ok_or_else(|| no_leader(partition))?;
            partitions_of.entry(leader).or_default().push(partition);
        }
        let deadline = Instant::now() + READ_TIMEOUT;
        let calls = partitions_of
            .into_iter()
            .map(|(leader, partitions)| self.rpc.call(leader, request(partitions), deadline));
        let mut found = Vec::new();
        for result in futures::future::join_all(calls).await {
            found.extend(result.map_err(|error| CallError::unavailable(error.to_string()))??);
        }
        Ok(found)
    }

    /// Calls the partition's leader until the result is known or the time is up. `request`
    /// creates the request of an attempt. Its argument is whether an earlier attempt may have
    /// been executed.
    ///
    /// Once the outcome of an attempt is unknown, it stays unknown until a leader has looked the
    /// request id up. A request that may have crashed leaders is given up before it can stop the
    /// partition on every node.
    async fn route<T, R: Request<Reply = Result<T, CallError>>>(
        &self,
        partition: PartitionId,
        deadline: Instant,
        earlier: EarlierAttempts,
        request: impl Fn(bool) -> R,
        outcome_unknown: impl Fn(String) -> CallError,
    ) -> Result<T, CallError> {
        let EarlierAttempts { mut unknown, mut crashes } = earlier;
        let mut delays = RETRY_DELAYS;
        let leader_timeout = match self.leaders.has_other_candidates() {
            true => self.rpc.round_trip().extend(LEADER_TIMEOUT, 10),
            false => Duration::ZERO,
        };
        let mut leader_deadline = Instant::now() + leader_timeout;
        let mut changes = None;
        loop {
            let leader = self.leaders.leader(partition);
            let error = match leader {
                // The delay must end while there is a leader. Otherwise all requests that waited for one
                // would be sent together.
                Some(_) if crashes.require_delay => {
                    self.delay_last_attempt(deadline).await;
                    crashes.require_delay = self.leaders.leader(partition).is_none();
                    leader_deadline = Instant::now() + leader_timeout;
                    continue;
                }
                Some(leader) => {
                    let request = request(unknown.is_some());
                    let result = self.call_leader(partition, leader, request, deadline).await;
                    if let Some(crash) = Crash::of_attempt(&result) {
                        crashes.add(leader, crash)?;
                    }
                    match attempt(result, &outcome_unknown) {
                        Attempt::Final(result) => return result,
                        Attempt::Refused(error)
                            if !is_retried(&error)
                                && (unknown.is_none()
                                    || PlantedBug::RefusedRetryIsFinal.is_in(self.planted_bug)) =>
                        {
                            return Err(error);
                        }
                        Attempt::Refused(error) => error,
                        Attempt::OutcomeUnknown(error) => {
                            // A retry can learn the outcome, so allow time for a new leader.
                            leader_deadline = Instant::now() + leader_timeout;
                            unknown = Some(error.clone());
                            error
                        }
                    }
                }
                None => no_leader(partition),
            };
            let delay = delays.next_delay();
            if Instant::now() + delay >= deadline.min(leader_deadline) {
                return Err(unknown.unwrap_or(error));
            }
            let changes = changes.get_or_insert_with(|| self.leaders.changes());
            tokio::select! {
                biased;
                () = self.wait_for_other_leader(partition, leader, changes) => {
                    // The new leader may refuse the first attempts, but serves within milliseconds.
                    delays.reset();
                }
                () = tokio::time::sleep(delay) => {}
            }
        }
    }

    async fn delay_last_attempt(&self, deadline: Instant) {
        let seed = self.last_attempt_seed.fetch_add(1, Ordering::Relaxed);
        let start = Instant::now() + last_attempt_delay(seed);
        tokio::time::sleep_until(start.min(deadline)).await;
    }

    async fn wait_for_other_leader(
        &self,
        partition: PartitionId,
        leader: Option<NodeId>,
        changes: &mut watch::Receiver<()>,
    ) {
        while changes.changed().await.is_ok() {
            if self.leaders.leader(partition) != leader {
                return;
            }
        }
        std::future::pending().await
    }
}

fn unavailable(reason: String) -> CallError {
    CallError::unavailable(reason)
}

fn no_leader(partition: PartitionId) -> CallError {
    CallError::unavailable(format!("partition {partition} has no leader at present"))
}

/// Whether another attempt is made after a refusal, even if no earlier attempt may be recorded.
/// All other refusals are for the caller to handle, back-pressure above all.
fn is_retried(refusal: &CallError) -> bool {
    matches!(refusal, CallError::Unavailable { .. })
}

fn attempt<T>(
    result: Result<Result<T, CallError>, RpcError>,
    outcome_unknown: impl Fn(String) -> CallError,
) -> Attempt<T> {
    let error = match result {
        Ok(Ok(reply)) => return Attempt::Final(Ok(reply)),
        // This node knows the type, so the leader will know it soon.
        Ok(Err(CallError::UnknownType(_))) => {
            CallError::unavailable("the partition's leader has not loaded the entity's type yet")
        }
        Ok(Err(error @ CallError::EngineCrashed)) => outcome_unknown(error.to_string()),
        Ok(Err(error)) => error,
        Err(RpcError::NotExecuted(reason)) => CallError::unavailable(reason),
        Err(RpcError::OutcomeUnknown { reason, .. }) => outcome_unknown(reason),
    };
    match error.possible_record() {
        PossibleRecord::Nothing => Attempt::Final(Err(error)),
        PossibleRecord::EarlierAttempt => Attempt::Refused(error),
        PossibleRecord::AnyAttempt => Attempt::OutcomeUnknown(error),
    }
}

#[cfg(test)]
mod tests;
