//! What callers and entities have written, and the properties that the copies must have.
//!
//! Each checked update is a *fact* that a value shows. An addition is a member of its own. An increment is a power of four,
//! so it has a digit of its own in a counter: 0 if it is missing, 1 if it counts, and 2 or 3 if it counts too often.
//!
//! A removal is followed by a *witness*: an increment that causally depends on it. No copy that has the witness may have
//! what the removal has seen.

use std::{collections::BTreeMap, sync::Arc};

use stead_collections::{Write, WriteOrigin};
use stead_crdt::State;
use stead_model::{CollectionSettings, CollectionUpdate, CrdtKind, Random, UpdateAction};

/// The digits of a counter in base four. Three times each of them fits into 64 bits.
const DIGITS: usize = 30;
/// The keys of a collection that are written at the same time.
const OPEN_KEYS: usize = 3;

/// An index in the ledger.
pub(crate) type FactId = usize;

/// The collections with facts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Place {
    /// Counters that nobody deletes.
    Totals,
    /// Counters that are deleted now and then.
    Tallies,
    /// Sets, whose members are removed now and then.
    Tags,
}

#[derive(Debug)]
pub(crate) struct Fact {
    pub place: Place,
    pub key: usize,
    /// The position among the key's facts.
    digit: usize,
    /// The value of [`Ledger::losses`] when the first attempt began.
    pub losses: u64,
    pub is_acknowledged: bool,
    /// Whether each attempt has failed with an error that says that nothing has changed.
    pub is_refused: bool,
    /// Whether a removal may have seen the fact, or all copies with it were lost.
    pub may_vanish: bool,
    /// Whether all machines have had it at the same time.
    is_settled: bool,
    /// The witnesses of the removals that have seen it.
    pub witnesses: Vec<FactId>,
    /// The fact whose context the caller has sent.
    pub predecessor: Option<FactId>,
    /// Whether a node has lacked the fact, although it served a request with its context.
    pub was_missed: bool,
}

#[derive(Default)]
pub(crate) struct Ledger {
    facts: Vec<Fact>,
    /// The facts of each key.
    keys: BTreeMap<Place, Vec<Vec<FactId>>>,
    /// Counts the copies that were lost or dropped. A majority before a loss may not overlap with one after it.
    pub losses: u64,
    /// Whether a copy may be replaced at any time.
    pub has_outdated_copies: bool,
    /// See [`Fault::is_rollback`](crate::Fault).
    pub has_rollback: bool,
    /// Whether a promotion has continued from other copies than the primary's latest ones.
    has_promotion: bool,
}

/// How often each fact counts in a copy.
pub(crate) struct Counts(Vec<u8>);

impl Place {
    pub const ALL: [Self; 3] = [Self::Totals, Self::Tallies, Self::Tags];

    pub fn name(self) -> &'static str {
        match self {
            Self::Totals => "totals",
            Self::Tallies => "tallies",
            Self::Tags => "tags",
        }
    }

    pub fn write(self, key: usize, action: UpdateAction, origin: WriteOrigin) -> Write {
        let kind = if self == Self::Tags { CrdtKind::Set } else { CrdtKind::Counter };
        Write {
            collection: self.name().into(),
            settings: Arc::new(CollectionSettings::new(kind)),
            key: key.to_string().into(),
            update: CollectionUpdate { field: None, action, ttl_ms: None },
            origin,
        }
    }
}

impl Counts {
    pub fn has(&self, fact: FactId) -> bool {
        self.0.get(fact).is_some_and(|count| *count > 0)
    }
}

impl Ledger {
    /// Adds a fact that nobody has written yet.
    pub fn add(&mut self, place: Place, random: &mut Random) -> FactId {
        let (id, keys) = (self.facts.len(), self.keys.entry(place).or_default());
        while keys.iter().filter(|facts| facts.len() < DIGITS).count() < OPEN_KEYS {
            keys.push(Vec::new());
        }
        let mut open = keys.iter_mut().enumerate().filter(|(_, facts)| facts.len() < DIGITS);
        let (key, facts) = open.nth(random.below(OPEN_KEYS as u64) as usize).expect("open keys");
        self.facts.push(Fact {
            place,
            key,
            digit: facts.len(),
            losses: self.losses,
            is_acknowledged: false,
            is_refused: false,
            may_vanish: false,
            is_settled: false,
            witnesses: Vec::new(),
            predecessor: None,
            was_missed: false,
        });
        facts.push(id);
        id
    }

    pub fn fact(&mut self, id: FactId) -> &mut Fact {
        self.facts.get_mut(id).expect("a fact of this ledger")
    }

    pub fn acknowledged(&self) -> u64 {
        self.facts.iter().filter(|fact| fact.is_acknowledged).count() as u64
    }

    /// One of the latest facts in a collection.
    pub fn recent(&self, place: Place, random: &mut Random) -> Option<FactId> {
        let facts = self.facts.iter().enumerate().rev().filter(|(_, fact)| fact.place == place);
        facts.take(1 + random.below(12) as usize).map(|(id, _)| id).last()
    }

    pub fn facts_of(&self, place: Place, key: usize) -> &[FactId] {
        self.keys.get(&place).and_then(|keys| keys.get(key)).map_or(&[], |facts| facts)
    }

    /// The update that writes a fact. The counters with odd keys go down.
    pub fn write(&mut self, id: FactId, origin: WriteOrigin) -> Write {
        let Fact { place, key, digit, .. } = *self.fact(id);
        let action = match place {
            Place::Tags => UpdateAction::Add(id.to_string().into()),
            _ => UpdateAction::Increment(sign(key) << (2 * digit)),
        };
        place.write(key, action, origin)
    }

    /// Whether the nodes and their copies are still those of the time when a fact was first written.
    pub fn is_undisturbed(&mut self, id: FactId) -> bool {
        !self.has_outdated_copies && self.fact(id).losses == self.losses
    }

    /// Whether a key's value shows a fact.
    pub fn is_in_value(&mut self, id: FactId, value: Option<&str>) -> bool {
        let Fact { place, key, .. } = *self.fact(id);
        value.is_some_and(|value| self.parse(place, key, value).iter().any(|(fact, _)| *fact == id))
    }

    pub fn is_in(&mut self, id: FactId, state: &State) -> bool {
        let Fact { place, key, .. } = *self.fact(id);
        self.is_in_value(id, state.read(place.name(), &key.to_string(), 0).as_deref())
    }

    /// The facts in a value, each with how often it counts.
    fn parse(&self, place: Place, key: usize, value: &str) -> Vec<(FactId, u8)> {
        if place == Place::Tags {
            let members = value.trim_matches(['[', ']']).split(',');
            return members
                .map(|member| (member.parse().expect("a member is a fact"), 1))
                .collect();
        }
        let (facts, number) =
            (self.facts_of(place, key), value.parse::<i64>().expect("a number") * sign(key));
        assert!(number >> (2 * facts.len()) == 0, "counters are exact: {place:?} {key} is {value}");
        let digits = (0..).zip(facts).map(|(digit, id)| (*id, (number >> (2 * digit) & 3) as u8));
        digits.filter(|(_, count)| *count > 0).collect()
    }

    pub fn counts(&self, state: &State) -> Counts {
        let mut counts = vec![0; self.facts.len()];
        for place in Place::ALL {
            for (key, value) in state.list(place.name(), "", None, 0) {
                let key = key.parse().expect("a key is a number");
                for (id, count) in
                    value.map(|value| self.parse(place, key, &value)).unwrap_or_default()
                {
                    *counts.get_mut(id).expect("a known fact") = count;
                }
            }
        }
        Counts(counts)
    }

    /// A copy is lost, and with it the facts that none of the other members' copies has.
    pub fn note_loss(&mut self, lost: &State, others: &[State]) {
        let (lost, others) =
            (self.counts(lost), Vec::from_iter(others.iter().map(|state| self.counts(state))));
        for (id, fact) in self.facts.iter_mut().enumerate().filter(|(id, _)| lost.has(*id)) {
            fact.may_vanish |= !others.iter().any(|other| other.has(id));
        }
        self.losses += 1;
    }

    /// A cluster is promoted. The facts that fewer of these copies have are lost, until they are acknowledged again.
    pub fn note_promotion(&mut self, copies: &[State], copies_min: usize) {
        let counts = Vec::from_iter(copies.iter().map(|state| self.counts(state)));
        for (id, fact) in self.facts.iter_mut().enumerate() {
            if counts.iter().filter(|counts| counts.has(id)).count() < copies_min {
                (fact.is_acknowledged, fact.is_settled) = (false, false);
            }
        }
        (self.losses, self.has_promotion) = (self.losses + 1, true);
    }

    /// Checks the copies of all machines.
    pub fn check_all<'a>(&mut self, states: impl Iterator<Item = &'a State>) {
        let counts: Vec<_> = states.map(|state| self.check(state)).collect();
        for (id, fact) in self.facts.iter_mut().enumerate() {
            fact.is_settled |= counts.iter().all(|counts| counts.has(id));
        }
    }

    /// Checks what holds for each copy at any time.
    pub fn check(&mut self, state: &State) -> Counts {
        let (counts, mut missed) = (self.counts(state), Vec::new());
        for ((id, fact), count) in
            self.facts.iter().enumerate().zip(&counts.0).filter(|(_, count)| **count > 0)
        {
            assert!(*count == 1, "counters are exact: {id} counts {count} times: {fact:?}");
            assert!(!fact.is_refused, "a refused update changes nothing: {id}: {fact:?}");
            let is_removed = fact.witnesses.iter().any(|witness| counts.has(*witness));
            assert!(!is_removed, "nothing that was removed returns: {id}: {fact:?}");
            missed.extend(fact.predecessor.filter(|predecessor| !counts.has(*predecessor)));
        }
        missed.into_iter().for_each(|id| self.fact(id).was_missed = true);
        counts
    }

    /// Checks the copy that all nodes have in the end.
    pub fn check_final(&mut self, state: &State) {
        let counts = self.check(state);
        for (id, fact) in self.facts.iter().enumerate() {
            let is_promised =
                fact.is_acknowledged && !fact.may_vanish && (fact.is_settled || !self.has_rollback);
            assert!(counts.has(id) || !is_promised, "acknowledged updates survive: {id}: {fact:?}");
            // Nodes stop waiting for an update that is lost for good. But a standby's copy may bring it back.
            let may_return = self.has_promotion && (fact.may_vanish || !fact.is_acknowledged);
            assert!(
                !(fact.was_missed && counts.has(id)) || may_return,
                "a context gives causal order: {id}: {fact:?}"
            );
        }
    }
}

fn sign(key: usize) -> i64 {
    if key.is_multiple_of(2) { 1 } else { -1 }
}
