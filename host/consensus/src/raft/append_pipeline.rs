//! Sends a stream of appends to a replica. Several appends are in flight at once.
//!
//! openraft also requests an append without entries whenever the commit index advances. That would
//! double the number of messages under load. So such an append isn't sent: the next append carries
//! the commit index, or a heartbeat if no append follows (`commit_broadcast.rs`). openraft gets no
//! response for it, and needs none.
//!
//! That heartbeat can take a quarter of a second. Between regions, callers read from followers and wait for
//! it. So there the append without entries is sent after a short delay, unless another append follows meanwhile.

use std::{collections::VecDeque, time::Duration};

use futures::{
    Stream, StreamExt,
    future::BoxFuture,
    stream::{self, FuturesOrdered},
};
use openraft::{
    AnyError,
    entry::RaftEntry,
    errors::{NetworkError, RPCError},
    raft::{AppendEntriesRequest, AppendEntriesResponse, StreamAppendResult},
};
use tokio::time::Instant;

use super::{ids::LogId, message_codec, type_config::TypeConfig};
use crate::{
    messages::{Request, Response},
    raft_transport::RaftChannel,
    replica_client::{ReplicaClient, invalid_response, request_failed},
};

/// The number of appends in flight to one replica in one room, whatever their size.
const IN_FLIGHT_MAX: usize = 8;
/// Between regions, further appends are sent only while fewer bytes of entries are in flight.
const IN_FLIGHT_BYTES_MAX: usize = 16 << 20;
/// How long the commit index waits for an append that carries it, between regions.
const COMMIT_DELAY: Duration = Duration::from_millis(10);

type AppendResult = Result<AppendEntriesResponse<TypeConfig>, RPCError<TypeConfig>>;
type PipelineResult = Result<StreamAppendResult<TypeConfig>, RPCError<TypeConfig>>;

/// Sends an append before this function returns, and waits for the response.
pub(crate) fn append(
    client: &ReplicaClient,
    request: &AppendEntriesRequest<TypeConfig>,
    timeout: Duration,
) -> BoxFuture<'static, AppendResult> {
    call(client, channel_of(request), message_codec::encode_append(request), timeout)
}

/// A heartbeat has no entries, and must not wait behind entries.
fn channel_of(request: &AppendEntriesRequest<TypeConfig>) -> RaftChannel {
    if request.entries.is_empty() { RaftChannel::Control } else { RaftChannel::Log }
}

fn call(
    client: &ReplicaClient,
    channel: RaftChannel,
    append: Request,
    timeout: Duration,
) -> BoxFuture<'static, AppendResult> {
    // A new connection takes several round trips, and so does a large append before TCP has sped up.
    let timeout = client.group.context.round_trip().extend(timeout, 8);
    let response = client.call_raw(channel, append, timeout);
    let (unhealthy, node) = (client.group.unhealthy.clone(), client.node);
    Box::pin(async move {
        let response = response.await?;
        let error = match &response {
            Response::Failed(reason) => Some(request_failed(reason)),
            _ => None,
        };
        unhealthy.set(node, error.is_some());
        match error {
            Some(error) => Err(error),
            None => message_codec::decode_append_response(response)
                .map_err(|error| invalid_response(&error)),
        }
    })
}

/// Sends all requests, and returns the responses in the order of the requests. The stream ends
/// with the first append that fails.
pub(crate) fn pipeline<S>(
    client: ReplicaClient,
    requests: S,
    timeout: Duration,
) -> impl Stream<Item = PipelineResult>
where
    S: Stream<Item = AppendEntriesRequest<TypeConfig>> + Send + Unpin + 'static,
{
    let pipeline = AppendPipeline {
        client,
        requests,
        timeout,
        responses: FuturesOrdered::new(),
        ranges: VecDeque::new(),
        bytes: 0,
        commit: None,
        all_sent: false,
        sent_through: None,
        acknowledged: None,
    };
    stream::unfold(Some(pipeline), |pipeline| async move { pipeline?.next().await })
}

struct AppendPipeline<S> {
    client: ReplicaClient,
    requests: S,
    timeout: Duration,
    /// The responses to the appends in flight.
    responses: FuturesOrdered<BoxFuture<'static, AppendResult>>,
    /// The log ranges of the appends in flight, and the bytes of their entries.
    ranges: VecDeque<(LogRange, usize)>,
    bytes: usize,
    /// An append that has only a new commit index, and when it is sent.
    commit: Option<(Instant, AppendEntriesRequest<TypeConfig>)>,
    all_sent: bool,
    /// The last log id that was sent on this stream.
    sent_through: Option<LogId>,
    /// The last log id that the replica has acknowledged.
    acknowledged: Option<LogId>,
}

/// The log range of an append.
#[derive(Clone, Copy, Default)]
struct LogRange {
    /// The log id before the first entry.
    previous: Option<LogId>,
    last: Option<LogId>,
}

impl LogRange {
    fn of(request: &AppendEntriesRequest<TypeConfig>) -> Self {
        let previous = request.prev_log_id;
        Self { previous, last: request.entries.last().map(RaftEntry::log_id).or(previous) }
    }
}

impl<S> AppendPipeline<S>
where
    S: Stream<Item = AppendEntriesRequest<TypeConfig>> + Send + Unpin + 'static,
{
    /// Sends requests until the next response arrives. Returns the response, and the pipeline
    /// unless it has ended.
    async fn next(mut self) -> Option<(PipelineResult, Option<Self>)> {
        loop {
            if self.responses.is_empty() && self.all_sent {
                return None;
            }
            let may_send = !self.all_sent && self.has_capacity();
            let commit_due = self.commit.as_ref().map(|(due, _)| *due).filter(|_| may_send);
            tokio::select! {
                biased;
                request = self.requests.next(), if may_send => match request {
                    Some(request) => self.send(request),
                    None => self.all_sent = true,
                },
                Some(response) = self.responses.next(), if !self.responses.is_empty() => {
                    let (range, bytes) = self.ranges.pop_front().unwrap_or_default();
                    self.bytes -= bytes;
                    let (result, is_complete) = self.accept(response, range);
                    return Some((result, is_complete.then_some(self)));
                }
                () = sleep_until(commit_due) => {
                    if let Some((_, request)) = self.commit.take() {
                        // On the channel of the entries, so that it doesn't overtake them.
                        self.start(RaftChannel::Log, request);
                    }
                }
            }
        }
    }

    fn round_trip(&self) -> Duration {
        self.client.group.context.round_trip().0
    }

    /// Whether another append may be in flight. The window has room for an append every 2 ms of the
    /// round trip, which is twice the pace of an engine's batches.
    fn has_capacity(&self) -> bool {
        let Some(further) = self.responses.len().checked_sub(IN_FLIGHT_MAX) else { return true };
        (further as u128) < self.round_trip().as_millis() / 2 && self.bytes < IN_FLIGHT_BYTES_MAX
    }

    /// Sends a request, unless only its commit index is new.
    fn send(&mut self, request: AppendEntriesRequest<TypeConfig>) {
        let has_only_commit_index = request.entries.is_empty()
            && self.sent_through.is_some()
            && self.sent_through == request.prev_log_id;
        let waiting = self.commit.take();
        if !has_only_commit_index {
            self.start(channel_of(&request), request);
        } else if !self.round_trip().is_zero() {
            let due = waiting.map_or_else(|| Instant::now() + COMMIT_DELAY, |(due, _)| due);
            self.commit = Some((due, request));
        }
    }

    fn start(&mut self, channel: RaftChannel, mut request: AppendEntriesRequest<TypeConfig>) {
        let range = LogRange::of(&request);
        self.sent_through = range.last;
        if self.client.group.log_ends.trim(self.client.node, &mut request) {
            self.ranges.push_back((range, 0));
            let response = std::future::ready(Ok(AppendEntriesResponse::Success));
            return self.responses.push_back(Box::pin(response));
        }
        let append = message_codec::encode_append(&request);
        let bytes = append.entry_bytes();
        self.bytes += bytes;
        self.ranges.push_back((range, bytes));
        self.responses.push_back(call(&self.client, channel, append, self.timeout));
    }

    /// Interprets a response. Also returns whether all entries of the append were accepted.
    fn accept(&mut self, response: AppendResult, range: LogRange) -> (PipelineResult, bool) {
        let response = match response {
            Ok(response) => response,
            Err(error) => return (Err(error), false),
        };
        if matches!(response, AppendEntriesResponse::Conflict) {
            self.client.group.log_ends.record_conflict(self.client.node, range.previous);
        }
        let is_complete = match &response {
            AppendEntriesResponse::Success => {
                self.acknowledged = self.acknowledged.max(range.last);
                true
            }
            AppendEntriesResponse::PartialSuccess(through) => {
                self.acknowledged = self.acknowledged.max(*through);
                *through == range.last
            }
            AppendEntriesResponse::Conflict if range.previous.is_none() => {
                return (Err(failed("conflict before the first entry")), false);
            }
            // The transport has reordered appends: this one arrived before its predecessor, which
            // the replica has acknowledged since. If openraft saw a conflict, it would consider
            // acknowledged entries missing, and might never send entries again.
            AppendEntriesResponse::Conflict if range.previous <= self.acknowledged => {
                return (Err(failed("an append arrived before its predecessor")), false);
            }
            AppendEntriesResponse::Conflict | AppendEntriesResponse::HigherVote(_) => false,
        };
        (Ok(response.into_stream_result(range.previous, range.last)), is_complete)
    }
}

async fn sleep_until(due: Option<Instant>) {
    match due {
        Some(due) => tokio::time::sleep_until(due).await,
        None => std::future::pending().await,
    }
}

fn failed(reason: &str) -> RPCError<TypeConfig> {
    RPCError::Network(NetworkError::new(&AnyError::error(reason)))
}
