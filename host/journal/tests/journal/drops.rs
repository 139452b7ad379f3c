//! A page of the feed tells whether retention has dropped events after the reader's position.

use stead_journal::{FeedFilter, FeedLimits, FeedPage};
use stead_model::{
    FeedPosition, Item, Lifecycle, OutcomeItem, Random, SequenceNumber, SnapshotItem, TypeVersion,
};

use crate::{
    messages::{Harness, PARTITION},
    outcomes::Outcomes,
};

const LIMITS: FeedLimits = FeedLimits { events: 1_000, bytes: 1 << 20, entries: 10_000 };

/// A snapshot that drops all its events, with its mark.
fn dropping(entity: &str, through: u64) -> Vec<Item> {
    let snapshot = SnapshotItem {
        address: entity.parse().expect("an address"),
        version: TypeVersion(1),
        sequence: SequenceNumber(through),
        state: Vec::new(),
        drop_events_through: Some(SequenceNumber(through)),
    };
    vec![Item::Snapshot(snapshot), Item::DropMark]
}

fn page(harness: &Harness, after: FeedPosition, types: &[&str]) -> FeedPage {
    let types = types.iter().map(|name| name.parse().expect("a type")).collect();
    let page = harness.journal.reader(PARTITION).feed(after, &FeedFilter { types }, LIMITS);
    page.expect("readable").expect("the position exists")
}

fn position(index: u64, number: u32) -> FeedPosition {
    format!("1-{index}-{number}").parse().expect("a position")
}

/// Each entry has one outcome of each entity, and sometimes drops a part of their events, also its own.
#[test]
fn last_drop_is_exact_for_each_position_and_type() {
    const ENTITIES: [&str; 4] = ["a/1", "ab/1", "a/2", "a/3"];
    let (mut harness, mut outcomes, mut random) =
        (Harness::new(), Outcomes::default(), Random::new(7));
    let (mut dropped_through, mut drops) = ([0; 4], Vec::new());
    for index in 1..=40 {
        let mut items = ENTITIES.map(|entity| Item::Outcome(outcomes.next(entity, 2))).to_vec();
        for (nth, entity) in ENTITIES.into_iter().enumerate() {
            let through = 1 + random.below(2 * index);
            if random.one_in(3) && through > dropped_through[nth] {
                dropped_through[nth] = through;
                items.extend(dropping(entity, through));
                let number = 2 * nth as u32 + 2 - (through % 2) as u32;
                drops.push((
                    &entity[..entity.len() - 2],
                    position(through.div_ceil(2), number),
                    index,
                ));
            }
        }
        harness.apply(items);
    }
    assert!(drops.len() > 10);
    for after in (1..=40).flat_map(|index| (0..=8).map(move |number| position(index, number))) {
        for types in [&[][..], &["a"], &["ab"], &["b"], &["a", "ab"]] {
            let later = drops.iter().filter(|(name, last, _)| {
                *last > after && (types.is_empty() || types.contains(name))
            });
            let expected = later.map(|(.., index)| *index).max().unwrap_or(0);
            assert_eq!(
                page(&harness, after, types).last_drop.index.get(),
                expected,
                "{after} {types:?}"
            );
        }
    }
}

#[test]
fn purges_and_drops_without_a_mark_are_not_recorded() {
    let (mut harness, mut outcomes) = (Harness::new(), Outcomes::default());
    let purging =
        OutcomeItem { lifecycle: Lifecycle::DeletedPurgingEvents, ..outcomes.next("a/1", 2) };
    harness.apply(vec![Item::Outcome(purging), Item::Outcome(outcomes.next("a/2", 2))]);
    harness.apply(dropping("a/2", 2)[..1].to_vec());
    let page = page(&harness, FeedPosition::default(), &[]);
    assert!(page.events.is_empty() && page.last_drop.index.get() == 0, "{page:?}");
}

/// The store deletes old outcomes without events. A reader still learns of the gap, and gets past it.
#[test]
fn drop_is_known_after_its_outcomes_are_deleted() {
    let (mut harness, mut outcomes) = (Harness::new(), Outcomes::default());
    for entity in ["a/kept", "a/1", "a/1"] {
        harness.apply(vec![Item::Outcome(outcomes.next(entity, 3))]);
    }
    harness.apply(dropping("a/1", 6));
    harness.clock_ms += 24 * 60 * 60 * 1_000;
    (0..10).for_each(|_| harness.apply(vec![Item::CompletedEffects(Vec::new())]));
    assert_eq!(harness.journal.reader(PARTITION).outcome_count(), Ok(1));
    let gap = page(&harness, position(1, 3), &["a"]);
    assert_eq!((gap.last_drop.index.get(), gap.position), (4, position(3, 3)));
    assert_eq!(page(&harness, gap.position, &["a"]).last_drop.index.get(), 0);
    assert_eq!(page(&harness, FeedPosition::END, &["a"]).position, gap.position);
}

#[test]
fn log_shows_events_that_retention_drops_but_no_purged_ones() {
    let (mut harness, mut outcomes) = (Harness::new(), Outcomes::default());
    let count = |harness: &Harness| {
        let log = harness.journal.log(PARTITION);
        let page = log.cached_feed_before_retention(position(1, 0), &FeedFilter::default(), LIMITS);
        page.map(|page| page.events.len())
    };
    harness.apply([vec![Item::Outcome(outcomes.next("a/1", 2))], dropping("a/1", 2)].concat());
    assert_eq!(count(&harness), Some(2));
    let purging =
        OutcomeItem { lifecycle: Lifecycle::DeletedPurgingEvents, ..outcomes.next("a/1", 0) };
    harness.apply(vec![Item::Outcome(purging)]);
    assert_eq!(count(&harness), None);
}
