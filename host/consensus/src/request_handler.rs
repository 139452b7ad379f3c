//! Handles the requests of a group's other replicas.

use openraft::{errors::RaftError, raft::VoteRequest};
use stead_model::{NodeId, Term};
use tokio::time::Instant;

use crate::{
    election::{PreVote, decide_pre_vote},
    leadership_transfer::handle_timeout_now,
    messages::{MessageError, Request, Response},
    raft::{message_codec, type_config::TypeConfig},
    read_index::confirms_term,
    replica::Replica,
    snapshot::{donor::SnapshotOrder, receive::SnapshotError},
    task::Task,
};

/// Why a replica can't carry out a request.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RequestError {
    #[error(transparent)]
    Message(#[from] MessageError),
    #[error(transparent)]
    Raft(#[from] RaftError<TypeConfig>),
    #[error(transparent)]
    Snapshot(#[from] SnapshotError),
    #[error("the disk of this node's log doesn't respond")]
    DiskStalled,
}

/// Carries out a request from another node.
pub(crate) async fn handle_request(
    replica: &Replica,
    from: NodeId,
    request: Request,
) -> Result<Response, RequestError> {
    let (partition, context) = (replica.partition(), &replica.context);
    match request {
        // While the disk doesn't respond, openraft would queue entries without a limit. A vote could not
        // be saved either, so no pre-vote is granted.
        Request::Append { .. } | Request::PreVote { .. } if context.disk_stall.is_stalled() => {
            Err(RequestError::DiskStalled)
        }
        Request::Append { vote, previous, entries, committed } => {
            let request =
                message_codec::decode_append(partition, vote, previous, &entries, committed)?;
            let _installation = replica.snapshot_receiver.block_installation().await;
            let response = replica.raft.append_entries(request).await;
            if let Err(RaftError::Fatal(fatal)) = &response {
                context.health.record_fatal(partition, fatal);
            }
            Ok(message_codec::encode_append_response(response?))
        }
        Request::Vote { vote, last, by_transfer } => {
            // openraft rejects votes during a leader's lease. The lease doesn't count if the leader
            // is lost. No reads depend on leases.
            let is_leaderless = replica.accepts_new_leader(&replica.state(), Instant::now());
            let request = VoteRequest {
                vote: vote.into(),
                last_log_id: last.into(),
                leadership_transfer: by_transfer || is_leaderless,
            };
            Ok(message_codec::encode_vote_response(&replica.raft.vote(request).await?))
        }
        Request::PreVote { last } => {
            let decision = decide_pre_vote(replica, last.into()).await;
            if decision == PreVote::LogBehind {
                // The candidate can't win, but this replica may.
                let _ = context.tasks.send(Task::CampaignNow(partition));
            }
            Ok(Response::PreVote(decision == PreVote::Granted))
        }
        Request::TimeoutNow { term, last } => {
            let election = handle_timeout_now(replica, from, term, last.into()).await;
            Ok(Response::TransferElection(election))
        }
        Request::ConfirmTerm { term } => {
            Ok(Response::TermConfirmed(confirms_term(replica, Term(term))))
        }
        Request::SnapshotChunk { id, index, rows } => {
            Ok(replica.snapshot_receiver.receive_chunk(from, id, index, rows.0).await?)
        }
        Request::SendSnapshot { id, to, vote, last } => {
            let order = SnapshotOrder { id, vote: vote.into(), last: last.into() };
            Ok(replica.snapshot_donor.handle(replica.clients.to(NodeId(to)), order).await)
        }
        Request::SnapshotProgress { id } => {
            let received = replica.snapshot_receiver.received_chunks(from, id).await;
            Ok(Response::SnapshotProgress(received))
        }
        Request::InstallSnapshot { id, vote, last, membership_entry, membership } => {
            let membership = (membership_entry, &membership);
            Ok(replica.snapshot_receiver.install((from, id), vote, last, membership).await?)
        }
    }
}
