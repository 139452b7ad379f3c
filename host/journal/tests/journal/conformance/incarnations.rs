//! Entities that are deleted and then used again.

use stead_model::Lifecycle::{DeletedKeepingEvents, DeletedPurgingEvents};

use crate::conformance::{
    cases,
    helpers::{
        Command, PARTITION, address, append_at, caller, handle, ids, last, numbers, record,
        record_of, reply, snapshot_at, take_snapshot,
    },
    subject::{Bounds, always},
};

cases! {
    fn deleted_entity_with_kept_events_can_be_read(subject) {
        let one = address("thing/1");
        record(subject, &one, 3);
        handle(subject, Command::new(&one, 1).lifecycle(DeletedKeepingEvents));
        always(subject, |subject| {
            let record = record_of(subject, &one);
            assert_eq!(record.deleted_through, record.last_sequence, "the entity is deleted");
            assert_eq!(record.first_stored.get(), 1);
            assert_eq!(numbers(subject, &one, Bounds::ALL), [1, 2, 3, 4]);
        });
    }

    fn purged_entity_has_no_events(subject) {
        let one = address("thing/1");
        record(subject, &one, 3);
        handle(subject, Command::new(&one, 1).lifecycle(DeletedPurgingEvents));
        always(subject, |subject| {
            assert_eq!(numbers(subject, &one, Bounds::ALL), [0; 0]);
            assert_eq!(numbers(subject, &one, Bounds::ALL.from(4)), [0; 0]);
            let record = record_of(subject, &one);
            assert_eq!(record.deleted_through, record.last_sequence);
            assert_eq!(record.first_stored.get(), 5);
        });
    }

    fn purged_events_are_eventually_deleted(subject) {
        let one = address("thing/1");
        for _ in 0..5 {
            handle(subject, Command::new(&one, 100));
        }
        handle(subject, Command::new(&one, 0).lifecycle(DeletedPurgingEvents));
        append_at(subject, 0, 10);
        always(subject, |subject| assert_eq!(subject.counts(PARTITION), (2, 0)));
    }

    fn deletion_removes_the_snapshots(subject) {
        let (kept, purged) = (address("thing/kept"), address("thing/purged"));
        for (address, end) in [(&kept, DeletedKeepingEvents), (&purged, DeletedPurgingEvents)] {
            record(subject, address, 4);
            take_snapshot(subject, address, 2);
            take_snapshot(subject, address, 4);
            handle(subject, Command::new(address, 0).lifecycle(end));
        }
        always(subject, |subject| {
            assert_eq!(snapshot_at(subject, &kept, u64::MAX), None);
            assert_eq!(snapshot_at(subject, &purged, u64::MAX), None);
        });
    }

    fn new_incarnation_continues_the_sequence(subject) {
        let one = address("thing/1");
        record(subject, &one, 3);
        handle(subject, Command::new(&one, 0).lifecycle(DeletedKeepingEvents));
        record(subject, &one, 2);
        always(subject, |subject| {
            let record = record_of(subject, &one);
            assert_eq!(record.deleted_through.get(), 3);
            assert_eq!(record.last_sequence.get(), 5);
            assert_eq!(numbers(subject, &one, Bounds::ALL), [1, 2, 3, 4, 5], "events are kept");
        });
    }

    fn new_incarnation_has_its_own_snapshots(subject) {
        let one = address("thing/1");
        record(subject, &one, 3);
        take_snapshot(subject, &one, 3);
        handle(subject, Command::new(&one, 0).lifecycle(DeletedKeepingEvents));
        record(subject, &one, 2);
        assert_eq!(snapshot_at(subject, &one, 9), None);
        take_snapshot(subject, &one, 5);
        always(subject, |subject| {
            assert_eq!(snapshot_at(subject, &one, 9), Some(5));
            assert_eq!(snapshot_at(subject, &one, 4), None);
        });
    }

    fn purge_deletes_all_incarnations(subject) {
        let one = address("thing/1");
        record(subject, &one, 2);
        handle(subject, Command::new(&one, 0).lifecycle(DeletedKeepingEvents));
        record(subject, &one, 2);
        handle(subject, Command::new(&one, 0).lifecycle(DeletedPurgingEvents));
        always(subject, |subject| {
            assert_eq!(numbers(subject, &one, Bounds::ALL), [0; 0]);
            assert_eq!(last(subject, &one), 4);
        });
    }

    fn purged_events_stay_deleted_after_a_later_deletion(subject) {
        let one = address("thing/1");
        record(subject, &one, 2);
        handle(subject, Command::new(&one, 0).lifecycle(DeletedPurgingEvents));
        record(subject, &one, 2);
        handle(subject, Command::new(&one, 0).lifecycle(DeletedKeepingEvents));
        record(subject, &one, 1);
        always(subject, |subject| {
            assert_eq!(numbers(subject, &one, Bounds::ALL), [3, 4, 5]);
            assert_eq!(record_of(subject, &one).deleted_through.get(), 4);
        });
    }

    fn entity_without_events_can_be_deleted(subject) {
        let one = address("thing/1");
        handle(subject, Command::new(&one, 0).lifecycle(DeletedPurgingEvents));
        record(subject, &one, 1);
        always(subject, |subject| {
            let record = record_of(subject, &one);
            assert_eq!((record.deleted_through.get(), record.last_sequence.get()), (0, 1));
            assert_eq!(numbers(subject, &one, Bounds::ALL), [1]);
        });
    }

    fn replies_survive_the_deletion_of_their_entity(subject) {
        let one = address("thing/1");
        handle(subject, Command::new(&one, 2).request(caller("before")));
        let end = Command::new(&one, 1).request(caller("end")).reply("gone");
        handle(subject, end.lifecycle(DeletedPurgingEvents));
        always(subject, |subject| {
            let kept = |key| {
                let found = reply(subject, &one, &caller(key));
                found.map(|found| (found.reply, found.sequence.get()))
            };
            assert_eq!(kept("before"), Some((b"done".to_vec(), 2)));
            assert_eq!(kept("end"), Some((b"gone".to_vec(), 3)));
        });
    }

    fn deletion_without_a_mark_is_still_listed(subject) {
        let one = address("thing/1");
        record(subject, &one, 1);
        handle(subject, Command::new(&one, 0).lifecycle(DeletedPurgingEvents));
        always(subject, |subject| assert_eq!(ids(subject, "thing", None, 9), ["1"]));
    }
}
