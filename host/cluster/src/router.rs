//! Sends entity requests to the leader of the entity's partition, through failovers, within
//! the caller's deadline.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use stead_api::{
    CallError, CommandReply, DeadLetter, FeedPage, FeedQuery, PossibleRecord, SubscriptionStatus,
    TracedCommand,
};
use stead_consensus::Consensus;
use stead_model::{
    Address, Command, EntityId, EntityType, NodeId, PartitionCount, PartitionId, Query,
    SubscriptionId, TraceId,
};
use tokio::{sync::watch, time::Instant};

use self::crashes::{Crash, Crashes, last_attempt_delay};
use crate::{
    planted_bug::PlantedBug,
    rpc::{
        client::{RpcClient, RpcError},
        messages::{Request, Response, expect_response},
    },
};

mod crashes;
mod pipelining;

/// How long a request waits for a leader. A failover takes about a second, so after this time
/// the partition has probably lost its quorum.
const LEADER_TIMEOUT: Duration = Duration::from_secs(5);
/// The delay between attempts doubles from the first to the second value.
const RETRY_DELAY_MIN: Duration = Duration::from_millis(4);
const RETRY_DELAY_MAX: Duration = Duration::from_millis(50);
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
        Self { leaders, count, rpc, last_attempt_seed, planted_bug }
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
            Request::Command(command.into())
        };
        let outcome_unknown =
            |reason| CallError::OutcomeUnknown { request: command.request_id.clone(), reason };
        let extract = expect_response!(Command);
        self.route(partition, deadline, earlier, request, extract, outcome_unknown).await
    }

    /// Sends a query.
    ///
    /// # Errors
    /// See [`CallError`].
    pub async fn query(&self, query: &Query, deadline: Instant) -> Result<Vec<u8>, CallError> {
        let partition = self.count.partition_of(&query.address);
        let request = |_| Request::Query(query.clone());
        let extract = expect_response!(Query);
        self.route(partition, deadline, EarlierAttempts::default(), request, extract, unavailable)
            .await
    }

    /// Sends a request that reads something of an entity, or can be repeated.
    ///
    /// # Errors
    /// See [`CallError`].
    pub(crate) async fn read<T>(
        &self,
        address: &Address,
        request: Request,
        extract: impl Fn(Response) -> Option<Result<T, CallError>>,
    ) -> Result<T, CallError> {
        let (partition, deadline) =
            (self.count.partition_of(address), Instant::now() + READ_TIMEOUT);
        let request = |_| request.clone();
        self.route(partition, deadline, EarlierAttempts::default(), request, extract, unavailable)
            .await
    }

    /// Reads events of a partition from its leader.
    ///
    /// # Errors
    /// See [`CallError`].
    pub async fn feed(&self, query: &FeedQuery) -> Result<Option<FeedPage>, CallError> {
        let deadline = Instant::now() + READ_TIMEOUT;
        let request = |_| Request::Feed(query.clone());
        self.route(
            query.partition,
            deadline,
            EarlierAttempts::default(),
            request,
            expect_response!(Feed),
            unavailable,
        )
        .await
    }

    /// Lists the commands that belong to one of the traces, ordered by time.
    ///
    /// # Errors
    /// If a partition has no leader, or a leader doesn't respond.
    pub async fn trace(
        &self,
        ids: &[TraceId],
        count_max: usize,
    ) -> Result<Vec<TracedCommand>, CallError> {
        let request = |partitions| {
            let (ids, count_max) = (ids.to_vec(), count_max as u64);
            Request::Trace { partitions, ids, count_max }
        };
        let mut commands = self.list(request, expect_response!(Trace)).await?;
        commands.sort_by_key(|command| command.recorded_at);
        commands.truncate(count_max);
        Ok(commands)
    }

    /// Lists entities of a type from the leaders of all partitions, ordered by id.
    ///
    /// # Errors
    /// If a partition has no leader, or a leader doesn't respond.
    pub async fn entities(
        &self,
        entity_type: EntityType,
        after: Option<EntityId>,
        count_max: usize,
    ) -> Result<Vec<EntityId>, CallError> {
        let request = |partitions| Request::Entities {
            partitions,
            entity_type: entity_type.clone(),
            after: after.clone(),
            count_max: count_max as u64,
        };
        let mut entities = self.list(request, expect_response!(Entities)).await?;
        entities.sort_unstable();
        entities.truncate(count_max);
        Ok(entities)
    }

    /// Lists the oldest dead letters of all partitions. `of` selects those of one subscription.
    ///
    /// # Errors
    /// If a partition has no leader, or a leader doesn't respond.
    pub async fn dead_letters(
        &self,
        of: Option<SubscriptionId>,
        count_max: usize,
    ) -> Result<Vec<DeadLetter>, CallError> {
        let request = |partitions| Request::DeadLetters {
            partitions,
            of: of.clone(),
            count_max: count_max as u64,
        };
        let mut letters = self.list(request, expect_response!(DeadLetters)).await?;
        letters.sort_unstable_by_key(|letter| letter.since);
        letters.truncate(count_max);
        Ok(letters)
    }

    /// Returns how far subscriptions have read the events of each partition.
    ///
    /// # Errors
    /// If a partition has no leader, or a leader doesn't respond.
    pub async fn subscriptions(&self) -> Result<Vec<SubscriptionStatus>, CallError> {
        let request = |partitions| Request::Subscriptions { partitions };
        let mut subscriptions = self.list(request, expect_response!(Subscriptions)).await?;
        subscriptions.sort_unstable_by(|a, b| {
            (&a.subscription, a.partition).cmp(&(&b.subscription, b.partition))
        });
        Ok(subscriptions)
    }

    /// Sends one request to each node that leads partitions, and joins the responses.
    async fn list<T>(
        &self,
        request: impl Fn(Vec<PartitionId>) -> Request,
        extract: impl Fn(Response) -> Option<Result<Vec<T>, CallError>>,
    ) -> Result<Vec<T>, CallError> {
        let mut partitions_of = std::collections::BTreeMap::<NodeId, Vec<PartitionId>>::new();
        for partition in self.count.all() {
            let leader = self.leaders.leader(partition).ok_or_else(|| no_leader(partition))?;
            partitions_of.entry(leader).or_default().push(partition);
        }
        let deadline = Instant::now() + READ_TIMEOUT;
        let calls = partitions_of.into_iter().map(|(leader, partitions)| {
            self.rpc.call(leader, request(partitions), deadline, &extract)
        });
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
    async fn route<T>(
        &self,
        partition: PartitionId,
        deadline: Instant,
        earlier: EarlierAttempts,
        request: impl Fn(bool) -> Request,
        extract: impl Fn(Response) -> Option<Result<T, CallError>>,
        outcome_unknown: impl Fn(String) -> CallError,
    ) -> Result<T, CallError> {
        let EarlierAttempts { mut unknown, mut crashes } = earlier;
        let mut delay = RETRY_DELAY_MIN;
        let leader_timeout =
            if self.leaders.has_other_candidates() { LEADER_TIMEOUT } else { Duration::ZERO };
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
                    let result = self.rpc.call(leader, request, deadline, &extract).await;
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
            if Instant::now() + delay >= deadline.min(leader_deadline) {
                return Err(unknown.unwrap_or(error));
            }
            let changes = changes.get_or_insert_with(|| self.leaders.changes());
            tokio::select! {
                biased;
                () = self.wait_for_other_leader(partition, leader, changes) => {
                    // The new leader may refuse the first attempts, but serves within milliseconds.
                    delay = RETRY_DELAY_MIN;
                }
                () = tokio::time::sleep(delay) => delay = (delay * 2).min(RETRY_DELAY_MAX),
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
