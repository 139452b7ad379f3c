//! The end of a feed, read from the log entries in memory.

use stead_journal::{FeedFilter, FeedLimits};
use stead_model::{
    EntryId, FeedPosition, Item, Lifecycle, LogIndex, OutcomeItem, Random, SequenceNumber,
    SnapshotItem, Term, TypeVersion,
};

use crate::{
    messages::{Harness, PARTITION},
    outcomes::Outcomes,
};

/// The entry with which [`start`] ends.
const FIRST: EntryId = EntryId { term: Term(1), index: LogIndex(1) };

/// Starts a journal with one event.
fn start() -> (Harness, Outcomes) {
    let (mut harness, mut outcomes) = (Harness::new(), Outcomes::default());
    harness.apply(vec![Item::Outcome(outcomes.next("a/1", 1))]);
    (harness, outcomes)
}

/// The names of the events after the first event of an entry. `None` if the store has to be read.
fn cached_names(harness: &Harness, entry: EntryId) -> Option<Vec<String>> {
    let (after, limits) = (FeedPosition { entry, number: 1 }, FeedLimits::new(100, 1 << 20));
    let page =
        harness.journal.log(PARTITION).cached_feed(false, after, &FeedFilter::default(), limits)?;
    Some(page.events.into_iter().map(|event| event.event.name).collect())
}

#[test]
fn committed_events_are_read_before_they_are_applied() {
    let (mut harness, mut outcomes) = start();
    let second = harness.append(vec![Item::Outcome(outcomes.next("a/1", 1))]);
    let third = harness.append(vec![Item::Outcome(outcomes.next("a/1", 1))]);
    assert_eq!(cached_names(&harness, FIRST), Some(vec![]));
    let log = harness.journal.log(PARTITION);
    log.commit(second.index);
    assert_eq!(cached_names(&harness, FIRST), Some(vec!["a/1 2".into()]));
    assert_eq!(log.applied(), FIRST);
    assert_eq!(cached_names(&harness, third), None, "the entry is not committed");
}

#[test]
fn reader_of_another_term_reads_the_store() {
    let (harness, _) = start();
    assert_eq!(cached_names(&harness, EntryId { term: Term(2), ..FIRST }), None);
    assert_eq!(cached_names(&harness, FeedPosition::END.entry), None);
}

/// A later entry may drop the events at the position, so a part of the entries is not enough.
#[test]
fn reader_that_is_far_behind_reads_the_store() {
    let (mut harness, mut outcomes) = start();
    let mut large = outcomes.next("a/1", 1);
    large.events[0].body = vec![7; 1 << 20];
    harness.apply(vec![Item::Outcome(large)]);
    harness.apply(vec![Item::Outcome(outcomes.next("a/1", 1))]);
    assert_eq!(cached_names(&harness, FIRST), None);
}

#[test]
fn subscription_reads_events_that_retention_drops() {
    let (mut harness, mut outcomes) = start();
    let outcome = outcomes.next("a/1", 1);
    let snapshot = SnapshotItem {
        address: outcome.address.clone(),
        version: TypeVersion(1),
        sequence: outcome.last_sequence(),
        state: Vec::new(),
        drop_events_through: Some(outcome.last_sequence()),
    };
    harness.apply(vec![Item::Outcome(outcome), Item::Snapshot(snapshot)]);
    assert_eq!(cached_names(&harness, FIRST), None, "other readers see only what is kept");
    let (after, limits) = (FeedPosition { entry: FIRST, number: 1 }, FeedLimits::new(100, 1 << 20));
    let log = harness.journal.log(PARTITION);
    let page = log.cached_feed(true, after, &FeedFilter::default(), limits).expect("in memory");
    assert_eq!(page.events.iter().map(|one| &one.event.name).collect::<Vec<_>>(), ["a/1 2"]);
}

/// Outcomes with and without events, items that drop events, and other items.
fn random_item(random: &mut Random, outcomes: &mut Outcomes) -> Item {
    let entity = *random.choose(&["a/1", "a/2", "b/1"]).expect("an entity");
    match random.below(40) {
        0 => {
            let mut outcome = outcomes.next(entity, 1);
            outcome.lifecycle = Lifecycle::DeletedPurgingEvents;
            Item::Outcome(outcome)
        }
        1..=2 => {
            let outcome = outcomes.next(entity, 0);
            let sequence = SequenceNumber(outcome.first_sequence.get() - 1);
            Item::Snapshot(SnapshotItem {
                address: outcome.address,
                version: TypeVersion(1),
                sequence,
                state: Vec::new(),
                drop_events_through: random.one_in(2).then_some(sequence),
            })
        }
        3..=10 => Item::CompletedEffects(Vec::new()),
        11..=15 => {
            let outcome = outcomes.next(entity, random.below(3));
            Item::Outcome(OutcomeItem { lifecycle: Lifecycle::DeletedKeepingEvents, ..outcome })
        }
        _ => Item::Outcome(outcomes.next(entity, random.below(4))),
    }
}

#[test]
fn log_and_store_return_equal_pages() {
    let (mut from_log, mut from_store) = (0, 0);
    for seed in 0..40 {
        let (mut random, (mut harness, mut outcomes)) = (Random::new(seed), start());
        let mut entries = vec![FIRST];
        for _ in 0..30 {
            harness.term.0 += u64::from(random.one_in(8));
            harness.clock_ms += 1;
            let items = (0..random.below(4)).map(|_| random_item(&mut random, &mut outcomes));
            let items = items.flat_map(|item| {
                let is_deletion = matches!(&item, Item::Outcome(one) if one.lifecycle.is_deleted());
                [Some(item), is_deletion.then_some(Item::DeletionMark)]
            });
            harness.apply(items.flatten().collect());
            let log = harness.journal.log(PARTITION);
            entries.push(log.state().last);
            for &entry in entries.iter().rev().take(8) {
                let after = FeedPosition { entry, number: random.below(5) as u32 };
                let types = ["a", "b"].into_iter().filter(|_| random.one_in(2));
                let filter =
                    FeedFilter { types: types.map(|name| name.parse().expect("a type")).collect() };
                let limits = FeedLimits::new(random.below(12) as usize, random.below(200) as usize);
                let stored = log.reader().feed(after, &filter, limits).expect("readable");
                match log.cached_feed(false, after, &filter, limits) {
                    Some(cached) => {
                        assert_eq!(Some(cached), stored, "seed {seed}, after {after}");
                        from_log += 1;
                    }
                    None => from_store += 1,
                }
            }
        }
    }
    assert!(from_log > 3_000 && from_store > 300, "{from_log} and {from_store}");
}
