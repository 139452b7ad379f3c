//! Tracks which other nodes are alive, and which groups they lead.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use parking_lot::Mutex;
use stead_model::{NodeId, PartitionId, Region, Term};
use tokio::{sync::watch, time::Instant};

/// How often a node sends its heartbeats.
pub(crate) const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(250);
/// How long a leader's heartbeats may omit a group, or be missing, before the leader counts as lost.
/// It doesn't depend on the round trip: distance delays all heartbeats alike.
const SUSPICION_TIMEOUT: Duration = Duration::from_millis(1_500);
/// How long a heartbeat is valid. The consensus thread sends heartbeats. If they are missing, that
/// thread is stuck, although the node's transport may still answer.
const HEARTBEAT_VALIDITY: Duration = HEARTBEAT_INTERVAL.saturating_mul(2);

/// What this node knows of the other nodes.
#[derive(Default)]
pub(crate) struct Liveness {
    state: Mutex<State>,
    leader_changes: watch::Sender<()>,
}

#[derive(Default)]
struct State {
    alive: BTreeSet<NodeId>,
    unreachable: BTreeSet<NodeId>,
    /// When nodes last responded to a heartbeat, if that was recently.
    responses: BTreeMap<NodeId, Instant>,
    regions: BTreeMap<NodeId, Region>,
    /// The last heartbeat of each node.
    heartbeats: BTreeMap<NodeId, Heartbeat>,
    suspicions: BTreeMap<(NodeId, PartitionId), Suspicion>,
}

impl State {
    /// A report is overruled while the node responds. A region that returns after a partition spreads
    /// the news that all other nodes are down.
    fn is_unreachable(&self, node: NodeId) -> bool {
        self.unreachable.contains(&node) && !self.responses.contains_key(&node)
    }

    fn expire_responses(&mut self, now: Instant) {
        self.responses.retain(|_, at| now.saturating_duration_since(*at) < HEARTBEAT_VALIDITY);
    }
}

/// A received heartbeat.
struct Heartbeat {
    received: Instant,
    /// The groups that the sender leads.
    leads: BTreeMap<PartitionId, Term>,
}

/// A suspicion that a node no longer leads a group. It expires unless it is refreshed.
#[derive(Debug, Clone, Copy)]
struct Suspicion {
    since: Instant,
    refreshed: Instant,
}

impl Liveness {
    /// Sets whether a node is alive. Returns whether that has changed.
    pub(crate) fn set(&self, node: NodeId, is_alive: bool) -> bool {
        let mut state = self.state.lock();
        if is_alive {
            state.alive.insert(node) | state.unreachable.remove(&node)
        } else {
            state.alive.remove(&node) | state.unreachable.insert(node)
        }
    }

    /// The nodes that were reported alive.
    pub(crate) fn alive(&self) -> BTreeSet<NodeId> {
        self.state.lock().alive.clone()
    }

    /// Whether a node was reported unreachable, and has not responded recently. False for a node without
    /// any report.
    pub(crate) fn is_unreachable(&self, node: NodeId) -> bool {
        self.state.lock().is_unreachable(node)
    }

    /// Whether a node was reported unreachable, but has responded recently.
    pub(crate) fn is_disputed(&self, node: NodeId) -> bool {
        let state = self.state.lock();
        state.unreachable.contains(&node) && state.responses.contains_key(&node)
    }

    /// Records that a node has responded to a heartbeat.
    pub(crate) fn record_response(&self, node: NodeId, now: Instant) {
        self.state.lock().responses.insert(node, now);
    }

    pub(crate) fn forget_response(&self, node: NodeId) {
        self.state.lock().responses.remove(&node);
    }

    pub(crate) fn expire_responses(&self, now: Instant) {
        self.state.lock().expire_responses(now);
    }

    pub(crate) fn set_regions(&self, regions: BTreeMap<NodeId, Region>) {
        self.state.lock().regions = regions;
    }

    /// The other reachable nodes of a node's region.
    pub(crate) fn reachable_neighbours(&self, node: NodeId) -> Vec<NodeId> {
        let state = self.state.lock();
        let Some(region) = state.regions.get(&node) else { return Vec::new() };
        let neighbours = state.regions.iter().filter(|(_, other)| *other == region);
        let neighbours = neighbours.map(|(other, _)| *other);
        neighbours.filter(|other| *other != node && !state.is_unreachable(*other)).collect()
    }

    /// Notifies whenever another node leads a group than before.
    pub(crate) fn leader_changes(&self) -> watch::Receiver<()> {
        self.leader_changes.subscribe()
    }

    pub(crate) fn notify_leader_change(&self) {
        self.leader_changes.send_replace(());
    }

    /// Records a node's heartbeat, which lists the groups that the node leads.
    pub(crate) fn record_heartbeat(
        &self,
        node: NodeId,
        leads: BTreeMap<PartitionId, Term>,
        now: Instant,
    ) {
        let heartbeat = Heartbeat { received: now, leads };
        let mut state = self.state.lock();
        let is_change =
            state.heartbeats.get(&node).is_none_or(|previous| previous.leads != heartbeat.leads);
        state.heartbeats.insert(node, heartbeat);
        drop(state);
        if is_change {
            self.notify_leader_change();
        }
    }

    /// The leader of a group and its term, according to the heartbeats of reachable nodes.
    pub(crate) fn leader_of(&self, partition: PartitionId) -> Option<(Term, NodeId)> {
        let state = self.state.lock();
        let reachable = state.heartbeats.iter().filter(|(node, _)| !state.is_unreachable(**node));
        let leaders = reachable
            .filter_map(|(node, heartbeat)| Some((*heartbeat.leads.get(&partition)?, *node)));
        leaders.max()
    }

    /// Whether a group has lost the leader of this term: the leader is unreachable, or no valid
    /// heartbeat has listed the group for the suspicion timeout.
    pub(crate) fn is_leader_lost(
        &self,
        leader: NodeId,
        partition: PartitionId,
        term: Term,
        now: Instant,
    ) -> bool {
        let mut state = self.state.lock();
        state.expire_responses(now);
        if state.is_unreachable(leader) {
            return true;
        }
        let is_valid = |heartbeat: &&Heartbeat| {
            now.saturating_duration_since(heartbeat.received) < HEARTBEAT_VALIDITY
        };
        let heartbeat = state.heartbeats.get(&leader).filter(is_valid);
        let led_term = heartbeat.and_then(|heartbeat| heartbeat.leads.get(&partition));
        if led_term.is_some_and(|led_term| *led_term >= term) {
            state.suspicions.remove(&(leader, partition));
            return false;
        }
        let new = Suspicion { since: now, refreshed: now };
        let suspicion = state.suspicions.entry((leader, partition)).or_insert(new);
        if now.saturating_duration_since(suspicion.refreshed) > SUSPICION_TIMEOUT / 2 {
            *suspicion = new;
        }
        suspicion.refreshed = now;
        now.saturating_duration_since(suspicion.since) >= SUSPICION_TIMEOUT
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NODE: NodeId = NodeId(7);
    const PARTITION: PartitionId = PartitionId(3);

    fn leads(term: u64) -> BTreeMap<PartitionId, Term> {
        BTreeMap::from([(PARTITION, Term(term))])
    }

    #[test]
    fn unreachable_node_leads_nothing_until_alive_again() {
        let liveness = Liveness::default();
        let now = Instant::now();
        liveness.record_heartbeat(NODE, leads(2), now);
        assert!(!liveness.is_leader_lost(NODE, PARTITION, Term(2), now));
        assert!(liveness.set(NODE, false), "changed");
        assert!(!liveness.set(NODE, false), "unchanged");
        assert!(liveness.is_unreachable(NODE));
        assert!(liveness.is_leader_lost(NODE, PARTITION, Term(2), now));
        assert_eq!(liveness.leader_of(PARTITION), None);
        assert!(liveness.set(NODE, true));
        assert_eq!(liveness.leader_of(PARTITION), Some((Term(2), NODE)));
        assert_eq!(liveness.alive().len(), 1);
        assert!(!liveness.is_leader_lost(NODE, PARTITION, Term(2), now));
    }

    #[test]
    fn report_is_overruled_while_the_node_responds() {
        let (liveness, start) = (Liveness::default(), Instant::now());
        liveness.record_heartbeat(NODE, leads(2), start);
        liveness.record_response(NODE, start);
        liveness.set(NODE, false);
        assert!(liveness.is_disputed(NODE));
        assert_eq!(liveness.leader_of(PARTITION), Some((Term(2), NODE)));
        assert!(!liveness.is_leader_lost(NODE, PARTITION, Term(2), start + HEARTBEAT_INTERVAL));
        assert!(liveness.is_leader_lost(NODE, PARTITION, Term(2), start + HEARTBEAT_VALIDITY));
        assert!(liveness.is_unreachable(NODE) && !liveness.is_disputed(NODE));
    }

    #[test]
    fn repeated_heartbeat_is_no_leader_change() {
        let (liveness, now) = (Liveness::default(), Instant::now());
        let mut changes = liveness.leader_changes();
        liveness.record_heartbeat(NODE, leads(2), now);
        assert!(changes.has_changed().expect("open"));
        changes.mark_unchanged();
        liveness.record_heartbeat(NODE, leads(2), now);
        assert!(!changes.has_changed().expect("open"));
        liveness.record_heartbeat(NODE, BTreeMap::new(), now);
        assert!(changes.has_changed().expect("open"));
    }

    #[test]
    fn leader_without_heartbeat_is_lost_after_timeout() {
        let liveness = Liveness::default();
        let start = Instant::now();
        let lost = |term, time| liveness.is_leader_lost(NODE, PARTITION, Term(term), time);
        liveness.record_heartbeat(NODE, leads(2), start);
        assert!(!lost(3, start), "the next heartbeat may have the new term");
        assert!(!lost(3, start + SUSPICION_TIMEOUT / 2));
        assert!(lost(3, start + SUSPICION_TIMEOUT));
        liveness.record_heartbeat(NODE, leads(3), start + SUSPICION_TIMEOUT);
        assert!(!lost(3, start + SUSPICION_TIMEOUT));
        assert!(!lost(4, start + SUSPICION_TIMEOUT), "a new suspicion begins");
    }

    #[test]
    fn leader_whose_heartbeats_end_is_lost_after_timeout() {
        let (liveness, start) = (Liveness::default(), Instant::now());
        let lost = |time| liveness.is_leader_lost(NODE, PARTITION, Term(2), time);
        liveness.record_heartbeat(NODE, leads(2), start);
        let end = start + HEARTBEAT_VALIDITY;
        assert!(!lost(end - HEARTBEAT_INTERVAL));
        assert!(!lost(end), "the suspicion begins");
        assert!(!lost(end + SUSPICION_TIMEOUT / 2));
        assert!(lost(end + SUSPICION_TIMEOUT));
        liveness.record_heartbeat(NODE, leads(2), end + SUSPICION_TIMEOUT);
        assert!(!lost(end + SUSPICION_TIMEOUT), "the thread was only slow");
    }
}
