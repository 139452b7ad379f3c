//! Sends a snapshot in chunks. Between regions, several chunks are in flight at once.
//!
//! If the response to a chunk is missing, the sender asks how many chunks were received, and
//! continues from there. The snapshot is immutable during the transfer. The transfer starts over
//! with a new snapshot if the receiver has restarted or if the leader has changed.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use futures::future::BoxFuture;
use openraft::{
    AnyError, ErrorSubject, ErrorVerb, StorageError,
    errors::{NetworkError, RPCError, StreamingError, Unreachable},
    raft::SnapshotResponse,
};
use stead_journal::StoreExport;
use stead_model::{Backoff, RoundTrip};
use tokio::time::Instant;

use super::throttle::TransferPermit;
use crate::{
    blocking::run_blocking,
    messages::{MessageError, Request, Response, WireBytes},
    raft::{
        ids::Vote,
        state_machine::{RaftSnapshot, StoreSnapshot},
        stored_format,
        type_config::TypeConfig,
    },
    raft_transport::RaftChannel,
    replica_client::ReplicaClient,
};

/// The size of a snapshot's chunks, in bytes. The last row of a chunk may exceed it.
pub const SNAPSHOT_CHUNK_BYTES: u64 = 512 << 10;
const CHUNK_WINDOW_MAX: u64 = 8;
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long the sender retries without a response before it gives up the transfer.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(120);
const RETRY_DELAYS: Backoff = Backoff::from_millis(100, 1_000);

type SendError = StreamingError<TypeConfig>;
type PendingResponse = BoxFuture<'static, Result<Response, RPCError<TypeConfig>>>;

/// Sends a snapshot, and waits until the receiver has installed it.
pub(crate) async fn send_snapshot(
    client: &ReplicaClient,
    vote: &Vote,
    snapshot: RaftSnapshot,
) -> Result<SnapshotResponse<TypeConfig>, SendError> {
    let StoreSnapshot::Local(export) = snapshot.snapshot else {
        let error = AnyError::error("an imported snapshot can't be sent");
        return Err(StreamingError::Unreachable(Unreachable::new(&error)));
    };
    let throttle = &client.group.context.snapshot_throttle;
    let partition = client.group.log.partition();
    let permit = throttle.start(partition, client.node, export.bytes()).await;
    let sender = SnapshotSender { client, permit, id: throttle.next_transfer_id() };
    sender.send_chunks(&export).await?;
    let membership = &snapshot.meta.last_membership;
    let install = || Request::InstallSnapshot {
        id: sender.id,
        vote: vote.into(),
        last: export.last_applied().into(),
        membership_entry: membership.log_id().as_ref().into(),
        membership: WireBytes(stored_format::encode_membership(membership.membership())),
    };
    let response = sender.install(install).await?;
    sender.permit.record_finished();
    Ok(response)
}

/// How many chunks are in flight at once: one more for each 20 ms of the round trip.
fn chunk_window(round_trip: RoundTrip) -> u64 {
    u64::try_from(1 + round_trip.0.as_millis() / 20).unwrap_or(u64::MAX).min(CHUNK_WINDOW_MAX)
}

async fn read_chunk(
    client: &ReplicaClient,
    export: &Arc<StoreExport>,
    index: u64,
) -> Result<Option<Vec<u8>>, SendError> {
    let export = Arc::clone(export);
    let read = move || export.chunk(index, SNAPSHOT_CHUNK_BYTES as usize);
    let chunk = run_blocking(&client.group.log, read).await.map_err(failed)?;
    chunk.map_err(|error| {
        StreamingError::StorageError(StorageError::from_io_error(
            ErrorSubject::Snapshot(None),
            ErrorVerb::Read,
            std::io::Error::other(error),
        ))
    })
}

struct SnapshotSender<'a> {
    client: &'a ReplicaClient,
    permit: TransferPermit,
    id: u64,
}

/// A chunk that was sent once.
struct SentChunk {
    index: u64,
    rows: Vec<u8>,
    response: PendingResponse,
}

impl SnapshotSender<'_> {
    /// Sends all chunks of a store until the receiver has them.
    async fn send_chunks(&self, export: &Arc<StoreExport>) -> Result<(), SendError> {
        let window = chunk_window(self.client.group.context.round_trip());
        let mut in_flight = VecDeque::new();
        let (mut next, mut is_all_read, mut has_gap) = (0, false, false);
        loop {
            // The receiver refuses all chunks after a lost one, so those in flight are repeated first.
            has_gap &= !in_flight.is_empty();
            while !is_all_read && !has_gap && (in_flight.len() as u64) < window {
                match read_chunk(self.client, export, next).await? {
                    Some(rows) => {
                        let response = self.start_chunk(next, &rows).await;
                        in_flight.push_back(SentChunk { index: next, rows, response });
                        next += 1;
                    }
                    None => is_all_read = true,
                }
            }
            let Some(chunk) = in_flight.pop_front() else { return Ok(()) };
            has_gap |= self.finish_chunk(chunk, next).await?;
        }
    }

    /// Sends a chunk, without waiting for the response. The receiver ignores a chunk that it has already.
    async fn start_chunk(&self, index: u64, rows: &[u8]) -> PendingResponse {
        self.permit.wait_for_rate(rows.len() as u64).await;
        self.permit.record_chunk_sent();
        self.call(Request::SnapshotChunk { id: self.id, index, rows: WireBytes(rows.to_vec()) })
    }

    /// Repeats a chunk until the receiver has it. `sent` is the number of chunks that were sent at least once.
    /// Returns whether the chunk was repeated.
    async fn finish_chunk(&self, chunk: SentChunk, sent: u64) -> Result<bool, SendError> {
        let SentChunk { index, rows, mut response } = chunk;
        let (mut retries, mut is_repeated) = (Retries::default(), false);
        loop {
            match response.await {
                Ok(Response::ChunkReceived) => break,
                Ok(other) => return Err(unexpected(&other)),
                Err(error) => retries.wait(error).await?,
            }
            let received = self.received_chunks(&mut retries).await?;
            // The receiver lacks an earlier chunk if it has restarted.
            if !(index..=sent).contains(&received) {
                return Err(failed(format!(
                    "the receiver has {received} chunks instead of {index}"
                )));
            }
            self.permit.record_resumed();
            if received > index {
                break;
            }
            (response, is_repeated) = (self.start_chunk(index, &rows).await, true);
        }
        self.permit.record_received(rows.len() as u64);
        Ok(is_repeated)
    }

    /// Installs the snapshot. The request can be repeated; every repetition waits for the same
    /// installation.
    async fn install(
        &self,
        request: impl Fn() -> Request,
    ) -> Result<SnapshotResponse<TypeConfig>, SendError> {
        let mut retries = Retries::default();
        let mut is_unknown = false;
        loop {
            match self.call(request()).await {
                Ok(Response::SnapshotInstalled(vote)) => {
                    return Ok(SnapshotResponse::new(vote.into()));
                }
                Ok(other) => return Err(unexpected(&other)),
                // The receiver doesn't know the transfer, and has not installed the snapshot.
                Err(error) if is_unknown => return Err(call_failed(error)),
                Err(error) => retries.wait(error).await?,
            }
            is_unknown = self.received_chunks(&mut retries).await? == 0;
            self.permit.record_resumed();
        }
    }

    /// Asks how many chunks the receiver has; 0 if it doesn't know the transfer.
    async fn received_chunks(&self, retries: &mut Retries) -> Result<u64, SendError> {
        loop {
            match self.call(Request::SnapshotProgress { id: self.id }).await {
                Ok(Response::SnapshotProgress(received)) => return Ok(received),
                Ok(other) => return Err(unexpected(&other)),
                Err(error) => retries.wait(error).await?,
            }
        }
    }

    fn call(&self, request: Request) -> PendingResponse {
        // A chunk waits behind the others in flight, over a link that may be slow.
        let timeout = self.client.group.context.round_trip().extend(RESPONSE_TIMEOUT, 50);
        self.client.call(RaftChannel::Snapshot, request, timeout)
    }
}

/// The retries of one request.
#[derive(Default)]
struct Retries {
    since: Option<Instant>,
    count: u32,
}

impl Retries {
    /// Waits before the next retry. Returns the error if the transfer has timed out.
    async fn wait(&mut self, error: RPCError<TypeConfig>) -> Result<(), SendError> {
        let since = *self.since.get_or_insert_with(Instant::now);
        if since.elapsed() >= TRANSFER_TIMEOUT {
            return Err(call_failed(error));
        }
        tokio::time::sleep(RETRY_DELAYS.delay(self.count)).await;
        self.count += 1;
        Ok(())
    }
}

fn failed(reason: impl std::fmt::Display) -> SendError {
    StreamingError::Network(NetworkError::new(&AnyError::error(reason)))
}

fn unexpected(response: &Response) -> SendError {
    failed(MessageError::unexpected(response))
}

fn call_failed(error: RPCError<TypeConfig>) -> SendError {
    match error {
        RPCError::Unreachable(error) => StreamingError::Unreachable(error),
        other => failed(other),
    }
}
