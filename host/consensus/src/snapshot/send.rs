//! Sends a snapshot in chunks.
//!
//! If the response to a chunk is missing, the sender asks how many chunks were received, and
//! continues from there. The snapshot is immutable during the transfer. The transfer starts over
//! with a new snapshot if the receiver has restarted or if the leader has changed.

use std::{future::Future, sync::Arc, time::Duration};

use openraft::{
    AnyError, ErrorSubject, ErrorVerb, StorageError,
    errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Unreachable},
    raft::SnapshotResponse,
};
use stead_journal::StoreExport;
use stead_model::Backoff;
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
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long the sender retries without a response before it gives up the transfer.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(120);
const RETRY_DELAYS: Backoff = Backoff::from_millis(100, 1_000);

type SendError = StreamingError<TypeConfig>;

/// Sends a snapshot, and waits until the receiver has installed it.
pub(crate) async fn send_snapshot(
    client: &ReplicaClient,
    vote: &Vote,
    snapshot: RaftSnapshot,
    cancel: impl Future<Output = ReplicationClosed> + Send + 'static,
) -> Result<SnapshotResponse<TypeConfig>, SendError> {
    let StoreSnapshot::Local(export) = snapshot.snapshot else {
        let error = AnyError::error("an imported snapshot can't be sent");
        return Err(StreamingError::Unreachable(Unreachable::new(&error)));
    };
    let transfer = async {
        let throttle = &client.group.snapshot_throttle;
        let partition = client.group.log.partition();
        let permit = throttle.start(partition, client.node, export.bytes()).await;
        let sender = SnapshotSender { client, permit, id: throttle.next_transfer_id() };
        let mut index = 0;
        while let Some(rows) = read_chunk(client, &export, index).await? {
            sender.send_chunk(index, rows).await?;
            index += 1;
        }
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
    };
    tokio::select! {
        sent = transfer => sent,
        closed = cancel => Err(StreamingError::Closed(closed)),
    }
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

impl SnapshotSender<'_> {
    /// Sends a chunk until the receiver has it.
    async fn send_chunk(&self, index: u64, rows: Vec<u8>) -> Result<(), SendError> {
        let bytes = rows.len() as u64;
        let mut retries = Retries::default();
        loop {
            self.permit.wait_for_rate(bytes).await;
            self.permit.record_chunk_sent();
            // The receiver ignores a chunk that it has already.
            let rows = WireBytes(rows.clone());
            match self.call(Request::SnapshotChunk { id: self.id, index, rows }).await {
                Ok(Response::ChunkReceived) => break,
                Ok(other) => return Err(unexpected(&other)),
                Err(error) => retries.wait(error).await?,
            }
            if self.has_received(index, &mut retries).await? {
                break;
            }
        }
        self.permit.record_received(bytes);
        Ok(())
    }

    /// Asks whether the receiver has a chunk. Fails if the receiver lacks an earlier chunk, because
    /// it has restarted.
    async fn has_received(&self, index: u64, retries: &mut Retries) -> Result<bool, SendError> {
        let received = self.received_chunks(retries).await?;
        if received == index || received == index.saturating_add(1) {
            self.permit.record_resumed();
            return Ok(received > index);
        }
        Err(failed(format!("the receiver has {received} chunks instead of {index}")))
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

    async fn call(&self, request: Request) -> Result<Response, RPCError<TypeConfig>> {
        self.client.call(RaftChannel::Snapshot, request, RESPONSE_TIMEOUT).await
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
