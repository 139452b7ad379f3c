//! The takeover: how the nodes of a promoted standby become the members of the roster that they have followed.
//!
//! Their copies are ahead of the promoted logs, each by another amount. A copy may have an effect without its record, because
//! the old primary has completed it. A node that lacks this effect would apply it again, and it would count twice. So
//! nobody writes until the nodes have merged their copies, and a new epoch has excluded all other copies.
//!
//! The high bits of a roster's version are its *stage*. A later stage wins, however many decisions an earlier one has had.
//!
//! | stage | the members |
//! |---|---|
//! | 0 | are nodes of the first primary, and write |
//! | 2 *n* − 1 | merge their copies after promotion *n* |
//! | 2 *n* | write after promotion *n* |

use std::collections::BTreeMap;

use crate::{EPOCHS_TO_FOLD, Observation, Roster};

/// Marks the versions of all stages but the first. A restore begins the first stage at the time, which is far below.
const PROMOTED: u64 = 1 << 63;
/// The bits that order the decisions of a stage.
const DECISION_BITS: u32 = 44;
/// The most promotions that stages tell apart.
const PROMOTIONS_MAX: u64 = (1 << 18) - 1;
/// So many consecutive promotions skip different numbers of epochs.
const EPOCH_GAPS: u64 = 1_024;

impl Roster {
    /// The promotion after which the roster was decided; 0 if there was none.
    #[must_use]
    pub fn promotions(&self) -> u64 {
        self.stage().div_ceil(2)
    }

    /// Whether the members may write, in a cluster that has been the primary since this promotion.
    #[must_use]
    pub fn is_taken_over(&self, promotions: u64) -> bool {
        self.stage().is_multiple_of(2) && self.promotions() >= promotions.min(PROMOTIONS_MAX)
    }

    /// The next version of a roster that is not taken over yet. The reports must be those of a majority.
    #[must_use]
    pub fn take_over(&self, promotions: u64, seen: &Observation) -> Option<Self> {
        assert!(!self.is_taken_over(promotions), "a takeover happens once");
        if seen.reports.values().any(|report| report.roster_version != self.version) {
            return None;
        }
        let promotions = promotions.min(PROMOTIONS_MAX).max(self.promotions());
        let version_in = |stage: u64| {
            self.version.max(PROMOTED | stage << DECISION_BITS) + 1 + u64::from(seen.random as u16)
        };
        let are_members = seen.reports.keys().all(|node| self.members.contains_key(node));
        if self.promotions() < promotions || !are_members {
            let members = seen.reports.keys().map(|node| (*node, 0)).collect();
            let version = version_in(2 * promotions - 1);
            return Some(Self { version, members, is_first_epoch: false, ..*self });
        }
        let copies = seen.reports.iter().filter(|(_, report)| report.has_copy());
        let copies: BTreeMap<_, _> =
            copies.map(|(node, report)| (*node, &report.version)).collect();
        let mut next = match copies.values().next() {
            None => self.clone().begin_again(seen),
            Some(first) if copies.values().all(|version| version == first) => Self {
                epoch: self.epoch + EPOCHS_TO_FOLD + 1,
                history: first.final_history(self.history),
                members: copies.keys().map(|node| (*node, 0)).collect(),
                ..*self
            },
            Some(_) => return None,
        };
        // The other cluster may have taken over the same dots. What it has written since must not fit this roster.
        next.epoch += (promotions % EPOCH_GAPS) as u32;
        Some(Self { version: version_in(2 * promotions), ..next })
    }

    fn stage(&self) -> u64 {
        self.version.checked_sub(PROMOTED).map_or(0, |bits| bits >> DECISION_BITS)
    }
}

#[cfg(test)]
mod tests {
    use stead_model::NodeId;

    use super::*;
    use crate::{Dot, Report, State, Writer};

    /// The roster of a primary with node 9, which was restored from a backup.
    fn followed() -> Roster {
        let members = [(NodeId(9), 0)].into();
        let version = 1_800_000_000_000 << 16;
        Roster { version, epoch: 5, history: 1, is_first_epoch: true, members }
    }

    fn copy(updates: u64) -> State {
        let mut state = State::empty(5, 1);
        state.version.add(Dot { writer: Writer { epoch: 5, id: 7 }, number: updates });
        state
    }

    /// The nodes from 1 on report copies with so many updates.
    fn seen(roster: &Roster, updates: &[u64]) -> Observation {
        let report = |updates: &u64| Report {
            roster_version: roster.version,
            version: copy(*updates).version,
            ..Report::default()
        };
        let reports = (1..).map(NodeId).zip(updates.iter().map(report)).collect();
        Observation { reports, ..Observation::default() }
    }

    fn taken_over(promotions: u64) -> Roster {
        let step = |roster: Roster| roster.take_over(promotions, &seen(&roster, &[4, 4]));
        step(followed()).and_then(step).expect("two decisions")
    }

    #[test]
    fn nobody_writes_until_the_copies_are_equal() {
        assert!(followed().is_taken_over(0) && !followed().is_taken_over(1));
        let merging = followed().take_over(1, &seen(&followed(), &[3, 4])).expect("a decision");
        assert_eq!(merging.members, [(NodeId(1), 0), (NodeId(2), 0)].into());
        assert!(merging.fits(&copy(3)) && !merging.is_first_epoch);
        assert!(!merging.is_taken_over(0) && !merging.is_taken_over(1));
        assert_eq!(merging.take_over(1, &seen(&merging, &[3, 4])), None);
        assert_eq!(merging.take_over(1, &seen(&followed(), &[4, 4])), None, "old reports");
        let joined = merging.take_over(1, &seen(&merging, &[4, 4, 4])).expect("node 3 is new");
        assert!(joined.members.len() == 3 && !joined.is_taken_over(1));
    }

    #[test]
    fn only_the_merged_copy_continues() {
        let roster = taken_over(1);
        assert!(roster.is_taken_over(1) && !roster.is_taken_over(2));
        assert_eq!(
            [3, 4, 5].map(|updates| roster.advance(&mut copy(updates))),
            [false, true, false]
        );
    }

    #[test]
    fn later_promotion_excludes_the_copies_of_an_earlier_one() {
        let (earlier, later, mut state) = (taken_over(1), taken_over(2), copy(4));
        assert!(earlier.advance(&mut state) && !later.admits(state.version(), state.history()));
        assert!(later.version > earlier.version + (1 << 40));
    }

    /// Versions are stored, so their stages are a format.
    #[test]
    fn stages_keep_their_versions() {
        assert_eq!(taken_over(3).version, 0x8000_6000_0000_0001);
        assert!(taken_over(u64::MAX).is_taken_over(u64::MAX));
    }

    #[test]
    fn first_collection_after_a_promotion_begins_empty() {
        let step = |roster: Roster| {
            let report = Report { roster_version: roster.version, ..Report::default() };
            let reports = [(NodeId(1), report)].into();
            roster.take_over(1, &Observation { reports, ..Observation::default() })
        };
        let roster = step(Roster::default()).and_then(step).expect("two decisions");
        assert!(roster.is_first_epoch && roster.is_taken_over(1));
    }
}
