//! Pushes deltas to each other node, and takes those of others.
//!
//! A node pushes its own deltas at once. It relays those of other writers only if a node still lacks them after a whole
//! exchange. So a delta usually crosses the network once for each node, and also arrives if its writer has died.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use stead_crdt::{Report, Roster, Writer};
use stead_model::{Backoff, NodeId};
use tokio::time::Instant;

use crate::{
    Collections, Message, Reply, Role,
    delta_log::{DeltaLog, MESSAGE_BYTES_MAX},
    messages::decode_deltas,
    peers::Peer,
    replica::{Published, Work},
};

const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(1);
/// The pause after an exchange that has changed nothing, although the other node lacks something.
const RETRY_DELAYS: Backoff = Backoff::from_millis(1, 250);
/// For each such part of the round trip, a message is larger by its size in one room.
const WINDOW_STEP: Duration = Duration::from_millis(25);
const WINDOW_FACTOR_MAX: u128 = 4;

/// The replication to one node.
struct Replication {
    replica: Arc<Collections>,
    node: NodeId,
    report: Arc<Report>,
    /// The node has all deltas before this index of the log.
    cursor: u64,
    /// The end of the log when the previous exchange began.
    relay_end: u64,
}

impl Collections {
    /// Serves a message of another node.
    pub async fn handle(self: &Arc<Self>, from: NodeId, message: Message) -> Reply {
        let roster_version = match message {
            Message::Chunk { export, cursor } => return self.export_chunk(export, cursor).await,
            // The sender has learnt of a promotion first, or of a switchover not yet.
            _ if self.role() == Role::Following => return Reply::Refused,
            Message::Forget(node) => {
                self.note_forgotten(node);
                u64::MAX
            }
            Message::Push { roster_version, roster, deltas } => {
                if !self.take_push(from, roster, deltas).await {
                    return Reply::Refused;
                }
                roster_version
            }
        };
        let published = self.published();
        if published.failure.is_some() {
            return Reply::Refused;
        }
        let roster = Some(published.roster()).filter(|own| own.version > roster_version).cloned();
        Reply::Report { report: self.report(&published), roster }
    }

    async fn take_push(&self, from: NodeId, roster: Option<Roster>, deltas: Vec<Bytes>) -> bool {
        match decode_deltas(deltas) {
            Ok(deltas) if deltas.is_empty() && roster.is_none() => true,
            Ok(deltas) => self.submit(Work::Push { from, roster, deltas }).await,
            Err(error) => {
                tracing::error!(node = %from.short(), %error, "a delta of a collection can't be read");
                false
            }
        }
    }

    /// How much larger pushes and chunks are than in one room. A node sends another node one of each in a round trip.
    pub(crate) fn window_factor(&self) -> usize {
        let steps = self.cluster.round_trip().0.as_millis() / WINDOW_STEP.as_millis();
        (1 + steps).min(WINDOW_FACTOR_MAX) as usize
    }

    /// Keeps a node up to date, for ever.
    pub(crate) async fn replicate_to(self: Arc<Self>, node: NodeId) {
        let report = Arc::default();
        let mut replication = Replication { replica: self, node, report, cursor: 0, relay_end: 0 };
        let mut delays = RETRY_DELAYS;
        loop {
            let (round, before) =
                (replication.replica.peers.lock().round, Arc::clone(&replication.report));
            let was_behind = replication.is_behind(&replication.replica.published());
            let has_reply = replication.exchange(round).await;
            let Replication { replica, report, .. } = &replication;
            if !has_reply {
                tokio::time::sleep(delays.next_delay()).await;
            } else if was_behind && **report == *before {
                let retry_at = Instant::now() + delays.next_delay();
                replica.wait_until(retry_at, |_, peers| (peers.round > round).then_some(())).await;
            } else {
                delays.reset();
                let is_due = replica
                    .wait_until(Instant::now() + HEARTBEAT_INTERVAL, |own, peers| {
                        (peers.round > round || replication.is_behind(own)).then_some(())
                    });
                is_due.await;
            }
        }
    }
}

impl Replication {
    /// Whether the node lacks something that can be sent at once.
    fn is_behind(&self, published: &Published) -> bool {
        let (own, report) = (published.state().version(), &self.report);
        let writer = self.own_writer(published);
        report.roster_version < published.roster().version
            || self.takes_deltas(published)
                && (report.version.last(writer) < own.last(writer) || self.cursor < self.relay_end)
    }

    fn takes_deltas(&self, published: &Published) -> bool {
        self.report.has_copy() && published.is_member(self.replica.own_id)
    }

    fn own_writer(&self, published: &Published) -> Writer {
        let epoch = published.state().version().epoch();
        Writer { epoch, id: self.replica.writer_id(published.reloads) }
    }

    /// Sends one push. Returns whether the node has replied.
    async fn exchange(&mut self, round: u64) -> bool {
        let (message, log_end) = self.next_push();
        let reply = self.replica.cluster.call(self.node, message).await;
        let Some(Reply::Report { report, roster }) = reply else { return false };
        if let Some(roster) = roster {
            self.replica.adopt(roster).await;
        }
        if !report.version.includes(&self.report.version) {
            // The node has started with an older disk.
            self.cursor = 0;
        }
        (self.report, self.relay_end) = (Arc::new(report), log_end);
        if self.report.has_copy() {
            let log = self.replica.log.lock();
            let first_missing = log.missing_in(&self.report.version, self.cursor).next();
            self.cursor = first_missing.map_or(log.end(), |(index, _)| index);
        }
        let peer = Peer::new(Arc::clone(&self.report), round, self.replica.cluster.round_trip());
        self.replica.peers.lock().known.insert(self.node, peer);
        self.replica.progress.notify_waiters();
        true
    }

    /// The message, and the end of the log.
    fn next_push(&self) -> (Message, u64) {
        let published = self.replica.published();
        let (own, writer) = (published.roster(), self.own_writer(&published));
        let roster = (self.report.roster_version < own.version).then(|| own.clone());
        let bytes_max = MESSAGE_BYTES_MAX * self.replica.window_factor();
        let log = self.replica.log.lock();
        let from = if self.takes_deltas(&published) { self.cursor } else { log.end() };
        let missing = log.missing_in(&self.report.version, from);
        let due = missing
            .filter(|(index, delta)| *index < self.relay_end || delta.last_dot.writer == writer);
        let deltas = DeltaLog::select(due, bytes_max).deltas;
        (Message::Push { roster_version: own.version, roster, deltas }, log.end())
    }
}
