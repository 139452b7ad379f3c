//! Sends a follower's store to another replica, because the leader has [asked](super::delegation) for it.

use std::{collections::BTreeMap, time::Duration};

use parking_lot::Mutex;
use stead_model::{EntryId, NodeId};
use tokio::sync::{mpsc, watch};

use super::send::send_snapshot;
use crate::{
    messages::Response,
    raft::{
        ids::{Vote, log_id},
        state_machine::StateMachine,
        stored_format,
    },
    replica_client::ReplicaClient,
};

/// How long the response to the leader waits for the end of the transfer.
const RESPONSE_DELAY: Duration = Duration::from_millis(500);
/// How long a transfer continues without a request of the leader.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// How long the donor's store may take to become as new as the leader's snapshot.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(3);
/// The most receivers of one replica at a time.
const RECEIVERS_MAX: usize = 16;

/// What the leader asks for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct SnapshotOrder {
    /// Equal in all requests for one transfer.
    pub(crate) id: u64,
    pub(crate) vote: Vote,
    /// The snapshot must include this entry.
    pub(crate) last: EntryId,
}

/// The snapshots that one replica sends on behalf of its leader, by receiver.
#[derive(Default)]
pub(crate) struct SnapshotDonor(Mutex<BTreeMap<NodeId, Donation>>);

/// A transfer, which ends when it is dropped or no longer renewed.
struct Donation {
    order: SnapshotOrder,
    renewals: mpsc::Sender<()>,
    result: watch::Receiver<Option<Result<Vote, String>>>,
}

impl SnapshotDonor {
    /// Starts or continues a transfer, and reports its state. A new order replaces the previous one for
    /// the same receiver.
    pub(crate) async fn handle(&self, receiver: ReplicaClient, order: SnapshotOrder) -> Response {
        let mut result = {
            let mut donations = self.0.lock();
            donations.retain(|to, donation| {
                !donation.renewals.is_closed() && (*to != receiver.node || donation.order == order)
            });
            if donations.len() >= RECEIVERS_MAX && !donations.contains_key(&receiver.node) {
                return Response::Failed("this replica sends too many snapshots".into());
            }
            let donation =
                donations.entry(receiver.node).or_insert_with(|| Donation::start(receiver, order));
            // A full channel has a renewal already.
            let _ = donation.renewals.try_send(());
            donation.result.clone()
        };
        let ended = tokio::time::timeout(RESPONSE_DELAY, result.wait_for(Option::is_some)).await;
        match ended.map(|ended| ended.ok().and_then(|result| result.clone())) {
            Err(_) => Response::SendingSnapshot,
            Ok(Some(Ok(vote))) => Response::SnapshotInstalled((&vote).into()),
            Ok(Some(Err(reason))) => Response::Failed(reason),
            Ok(None) => Response::Failed("the transfer was cancelled".into()),
        }
    }
}

impl Donation {
    fn start(receiver: ReplicaClient, order: SnapshotOrder) -> Self {
        let (renewals, mut renewed) = mpsc::channel(1);
        let (report, result) = watch::channel(None);
        let timeout = receiver.group.context.round_trip().extend(REQUEST_TIMEOUT, 4);
        tokio::spawn(async move {
            let expired = async {
                while let Ok(Some(())) = tokio::time::timeout(timeout, renewed.recv()).await {}
            };
            tokio::pin!(expired);
            tokio::select! {
                biased;
                () = &mut expired => return,
                sent = send_store(&receiver, order) => drop(report.send_replace(Some(sent))),
            }
            // The leader asks again if the response gets lost.
            expired.await;
        });
        Self { order, renewals, result }
    }
}

/// Sends this replica's store, and returns the receiver's vote.
async fn send_store(receiver: &ReplicaClient, order: SnapshotOrder) -> Result<Vote, String> {
    let (context, log) = (&receiver.group.context, &receiver.group.log);
    let (partition, needed) = (log.partition(), order.last.index);
    let mut applied = context.events.applied_index(partition).ok_or("no partition")?.subscribe();
    context.journal.apply_without_delay(partition, needed);
    let timeout = context.round_trip().extend(CATCH_UP_TIMEOUT, 4);
    let caught_up = async { applied.wait_for(|applied| *applied >= needed).await.is_ok() };
    if tokio::time::timeout(timeout, caught_up).await != Ok(true) {
        return Err("the replica lags behind the leader's snapshot".into());
    }
    let snapshot = StateMachine(log.clone()).snapshot().map_err(|error| error.to_string())?;
    let snapshot = snapshot.filter(|snapshot| snapshot.meta.last_log_id >= log_id(order.last));
    let snapshot = snapshot.ok_or("the store lacks entries of the leader's snapshot")?;
    // Checked after the export. A later leader may commit entries that this leader's log lacks, and the
    // receiver must get none of them under this leader's vote.
    let own_vote = log.state().vote.and_then(|vote| stored_format::decode_vote(&vote));
    if own_vote.is_none_or(|own| own.leader_id != order.vote.leader_id) {
        return Err("the replica follows another leader".into());
    }
    let installed = send_snapshot(receiver, &order.vote, snapshot).await;
    installed.map(|response| response.vote).map_err(|error| error.to_string())
}
