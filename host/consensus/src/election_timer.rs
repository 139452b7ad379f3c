//! Decides when a replica starts an election.
//!
//! Replicas of a leaderless group start one after the other. Their order differs between groups, so
//! that the survivors share the groups that a dead node led.

use std::time::Duration;

use stead_model::{Backoff, NodeId, PartitionId, RoundTrip, Term};
use tokio::time::Instant;

use crate::{liveness::Liveness, replica_state::ReplicaState};

/// How long each replica waits for the one before it in the order.
const CANDIDATE_DELAY: Duration = Duration::from_millis(80);
/// The delay before a replica's second election. It doubles with each election, up to the maximum.
/// It starts small because the voters may learn of the leader's death only a moment later.
const RETRY_DELAYS: Backoff = Backoff::from_millis(60, 960);
/// How long a replica waits for the candidate that has its vote, or for its own election after a
/// leadership transfer. Another election before that would only interrupt the first one.
const VOTE_TIMEOUT: Duration = Duration::from_millis(200);

/// The election timer of one replica.
#[derive(Debug, Default)]
pub(crate) struct ElectionTimer {
    /// When the next election starts. `None` while the group has a leader.
    due: Option<Instant>,
    elections: u32,
    /// The last vote for another candidate: its term, and when the timer first saw it.
    vote: Option<(Term, Instant)>,
}

impl ElectionTimer {
    /// Lets the timer expire now.
    pub(crate) fn expire(&mut self, now: Instant) {
        self.due = Some(now);
    }

    pub(crate) fn reset(&mut self) {
        *self = Self::default();
    }

    /// Whether the replica waits to start an election.
    pub(crate) fn is_armed(&self) -> bool {
        self.due.is_some()
    }

    /// Whether the replica must start an election now.
    pub(crate) fn is_due(
        &mut self,
        state: &ReplicaState,
        liveness: &Liveness,
        round_trip: RoundTrip,
        now: Instant,
    ) -> bool {
        // Evaluated on learners too, because a suspicion expires unless it is refreshed. A new
        // voter may still take itself for a learner, and vote requests are too rare to refresh the
        // suspicion.
        let is_leaderless = state.is_leaderless(liveness, now);
        if !is_leaderless || !state.is_voter(state.node) {
            self.reset();
            return false;
        }
        // The vote request of the previous replica arrives half a round trip after its pre-votes.
        let turn_delay = round_trip.extend(CANDIDATE_DELAY, 1) * rank(state, liveness);
        let vote_timeout = round_trip.extend(VOTE_TIMEOUT, 2);
        // If this replica is a candidate before its timer is armed, `TimeoutNow` has started the election,
        // or the replica has restarted during one.
        let is_in_election = !state.is_elected && state.voted_for == state.node;
        let first_delay = if is_in_election { vote_timeout } else { turn_delay };
        let waits_for_candidate = self.waits_for_candidate(state, vote_timeout, now);
        if now < *self.due.get_or_insert(now + first_delay) || waits_for_candidate {
            return false;
        }
        let retry_delay = RETRY_DELAYS.delay(self.elections);
        self.elections = self.elections.saturating_add(1);
        // Jitter keeps candidates from colliding again and again.
        let jitter = mix(state.node.get() as u64 ^ u64::from(self.elections));
        let jitter = Duration::from_millis(jitter % retry_delay.as_millis() as u64);
        // Pre-votes and votes take a round trip each.
        self.due = Some(now + round_trip.extend(retry_delay, 2) + turn_delay + jitter);
        true
    }

    /// Whether another candidate has this replica's vote, and may still win.
    fn waits_for_candidate(
        &mut self,
        state: &ReplicaState,
        timeout: Duration,
        now: Instant,
    ) -> bool {
        if state.is_elected || state.voted_for == state.node {
            return false;
        }
        let since = match self.vote {
            Some((term, since)) if term == state.term => since,
            _ => self.vote.insert((state.term, now)).1,
        };
        now < since + timeout
    }
}

/// How many reachable voters start an election before this replica.
fn rank(state: &ReplicaState, liveness: &Liveness) -> u32 {
    let key = |node| (weight(state.partition, node), node);
    let reachable = state.membership.voter_ids().filter(|node| !liveness.is_unreachable(*node));
    let earlier = reachable.filter(|node| key(*node) > key(state.node)).count();
    u32::try_from(earlier).unwrap_or(u32::MAX)
}

fn weight(partition: PartitionId, node: NodeId) -> u64 {
    let node = node.get();
    mix(mix(node as u64) ^ mix((node >> 64) as u64).rotate_left(1) ^ u64::from(partition.get()))
}

/// The finalizer of SplitMix64 (Steele, Lea, Flood 2014).
fn mix(mut z: u64) -> u64 {
    z = z.wrapping_add(0x9e37_79b9_7f4a_7c15);
    z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    z ^ (z >> 31)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::replica_state::tests::follower;

    const ROOM: RoundTrip = RoundTrip(Duration::ZERO);

    /// A node on which node 1 counts as unreachable.
    fn without_node_1() -> Liveness {
        let liveness = Liveness::default();
        liveness.set(NodeId(1), false);
        liveness
    }

    #[test]
    fn group_with_leader_starts_no_election() {
        let (liveness, now) = (Liveness::default(), Instant::now());
        let heartbeat = || BTreeMap::from([(PartitionId(1), Term(3))]);
        liveness.record_heartbeat(NodeId(1), heartbeat(), now);
        let state = follower(1, 2, &[1, 2, 3], 1);
        let mut timer = ElectionTimer::default();
        timer.expire(now);
        assert!(!timer.is_due(&state, &liveness, ROOM, now));
        let later = now + Duration::from_secs(3_600);
        liveness.record_heartbeat(NodeId(1), heartbeat(), later);
        assert!(!timer.is_due(&state, &liveness, ROOM, later));
    }

    #[test]
    fn survivors_start_elections_in_turn() {
        let (liveness, now) = (without_node_1(), Instant::now());
        let mut first_of = BTreeMap::from([(2, 0), (3, 0)]);
        for partition in 0..64 {
            let state = |node| follower(partition, node, &[1, 2, 3], 1);
            let is_first =
                |node| ElectionTimer::default().is_due(&state(node), &liveness, ROOM, now);
            let (first, second) = if is_first(2) { (2, 3) } else { (3, 2) };
            assert!(is_first(first) && !is_first(second), "partition {partition}");
            first_of.entry(first).and_modify(|count| *count += 1);

            let mut timer = ElectionTimer::default();
            assert!(!timer.is_due(&state(second), &liveness, ROOM, now));
            assert!(timer.is_due(&state(second), &liveness, ROOM, now + CANDIDATE_DELAY));

            let mut expired = ElectionTimer::default();
            expired.expire(now);
            assert!(expired.is_due(&state(second), &liveness, ROOM, now));
            assert!(!expired.is_due(&state(second), &liveness, ROOM, now));
        }
        assert!(first_of.values().all(|count| *count > 20), "unequal shares: {first_of:?}");
    }

    #[test]
    fn candidate_with_the_vote_is_not_interrupted() {
        let (liveness, start) = (without_node_1(), Instant::now());
        let voted = ReplicaState { is_elected: false, ..follower(0, 2, &[1, 2, 3], 3) };
        let mut timer = ElectionTimer::default();
        let due = |timer: &mut ElectionTimer, ms| {
            timer.is_due(&voted, &liveness, ROOM, start + Duration::from_millis(ms))
        };
        assert!(!due(&mut timer, 0));
        assert!(!due(&mut timer, 199));
        assert!(due(&mut timer, 300), "the candidate did not win");
    }

    /// Once, the timer started another election if the first took longer than the time between two
    /// checks.
    #[test]
    fn election_of_a_leadership_transfer_is_not_interrupted() {
        let (liveness, start) = (Liveness::default(), Instant::now());
        let candidate = ReplicaState { is_elected: false, ..follower(0, 2, &[1, 2, 3], 2) };
        let mut timer = ElectionTimer::default();
        let mut due =
            |ms| timer.is_due(&candidate, &liveness, ROOM, start + Duration::from_millis(ms));
        assert!(candidate.is_leaderless(&liveness, start));
        assert!(!due(0));
        assert!(!due(199));
        assert!(due(200), "the candidate did not win");
    }

    #[test]
    fn nonvoter_never_starts_an_election() {
        let mut timer = ElectionTimer::default();
        let state = follower(0, 9, &[1, 2, 3], 1);
        assert!(!timer.is_due(&state, &without_node_1(), ROOM, Instant::now()));
    }

    /// A leader made a learner a voter, and went down before the learner had heard of it. After its
    /// restart the leader never got the learner's vote: one vote request per second was too rare to
    /// refresh the learner's suspicion.
    #[test]
    fn learner_comes_to_suspect_a_lost_leader() {
        let (liveness, start) = (Liveness::default(), Instant::now());
        let state = follower(0, 9, &[1, 2], 1);
        let mut timer = ElectionTimer::default();
        let mut now = start;
        while now < start + Duration::from_secs(3) {
            assert!(!timer.is_due(&state, &liveness, ROOM, now));
            now += Duration::from_millis(40);
        }
        assert!(state.is_leaderless(&liveness, now));
    }

    #[test]
    fn losing_candidate_retries_less_and_less_often() {
        let (liveness, start) = (without_node_1(), Instant::now());
        let state = follower(0, 2, &[1, 2], 1);
        let mut timer = ElectionTimer::default();
        let times = (0..10_000).map(|ms| start + Duration::from_millis(ms));
        let elections = times.filter(|now| timer.is_due(&state, &liveness, ROOM, *now)).count();
        assert!((8..20).contains(&elections), "{elections} elections in ten seconds");
    }

    #[test]
    fn elections_between_regions_are_not_interrupted() {
        let (liveness, start) = (without_node_1(), Instant::now());
        let round_trip = RoundTrip(Duration::from_millis(300));
        let elections = |state: &ReplicaState, until_ms| {
            let mut timer = ElectionTimer::default();
            let times = (0..until_ms).map(|ms| start + Duration::from_millis(ms));
            times.filter(|now| timer.is_due(state, &liveness, round_trip, *now)).count()
        };
        let candidates = [2, 3].map(|node| follower(0, node, &[1, 2, 3], 1));
        assert_eq!(candidates.iter().map(|state| elections(state, 300)).sum::<usize>(), 1);
        assert_eq!(candidates.map(|state| elections(&state, 600)), [1, 1]);
        let voted = ReplicaState { is_elected: false, ..follower(0, 2, &[1, 2, 3], 3) };
        assert_eq!((elections(&voted, 600), elections(&voted, 900)), (0, 1));
    }
}
