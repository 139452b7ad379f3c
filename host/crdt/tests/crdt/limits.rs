//! The limits of keys and collections.

use stead_crdt::{DeltaBuilder, Refusal, State, Write, WriteOrigin};
use stead_model::{
    CollectionSettings, CollectionUpdate, CrdtKind,
    collection::{ELEMENTS_MAX, KEY_CONTENT_BYTES_MAX},
};

use crate::copies::Copies;

struct Copy {
    state: State,
    settings: CollectionSettings,
    bytes_max: usize,
}

impl Copy {
    fn new(kind: CrdtKind) -> Self {
        let settings = CollectionSettings::new(kind);
        Self { state: State::empty(4, 1), settings, bytes_max: usize::MAX }
    }

    fn update(&mut self, key: &str, update: &str) -> Result<(), Refusal> {
        let write = Write {
            collection: "c".into(),
            settings: self.settings.clone().into(),
            key: key.into(),
            update: CollectionUpdate::parse(update.as_bytes()).expect("an update"),
            origin: WriteOrigin::Anonymous,
        };
        DeltaBuilder::new(&mut self.state, 7, 1_000).write(&write, self.bytes_max).map(drop)
    }

    #[track_caller]
    fn accept(&mut self, key: &str, update: &str) {
        assert_eq!(self.update(key, update), Ok(()));
    }

    #[track_caller]
    fn refuse(&mut self, key: &str, update: &str, reason: &str) {
        let before = self.state.clone();
        let refusal = self.update(key, update).expect_err("refused").to_string();
        assert!(refusal.contains(reason), "{refusal}");
        assert!(self.state == before, "a refusal changes nothing");
    }
}

#[test]
fn full_collection_takes_no_new_key() {
    let mut copy = Copy::new(CrdtKind::Flag);
    copy.settings.keys_max = 1;
    copy.accept("a", r#"{"set":true}"#);
    copy.refuse("b", r#"{"set":true}"#, "raise keys-max");
    copy.accept("a", r#"{"set":false}"#);
    copy.accept("a", r#"{"delete":true}"#);
    copy.accept("b", r#"{"set":true}"#);
}

#[test]
fn full_set_takes_no_new_member() {
    let mut copy = Copy::new(CrdtKind::Set);
    (0..ELEMENTS_MAX).for_each(|member| copy.accept("a", &format!(r#"{{"add":{member}}}"#)));
    copy.refuse("a", r#"{"add":-1}"#, "10000 members");
    copy.accept("a", r#"{"add":0}"#);
    copy.accept("a", r#"{"remove":0}"#);
    copy.accept("a", r#"{"add":-1}"#);
}

#[test]
fn key_takes_no_more_bytes_than_its_limit() {
    let (mut copy, bytes) = (Copy::new(CrdtKind::Set), 1 << 15);
    let add = |nth| format!(r#"{{"add":"{nth:0digits$}"}}"#, digits = bytes - 2);
    (0..KEY_CONTENT_BYTES_MAX / bytes).for_each(|nth| copy.accept("a", &add(nth)));
    copy.refuse("a", r#"{"add":1}"#, "1048576 bytes");
    copy.accept("a", &add(0));
}

#[test]
fn counter_stays_within_64_bits() {
    let mut copy = Copy::new(CrdtKind::Counter);
    copy.accept("a", &format!(r#"{{"increment":{}}}"#, i64::MAX));
    copy.refuse("a", r#"{"increment":1}"#, "64-bit");
    assert_eq!(copy.state.read("c", "a", 0), Some(i64::MAX.to_string()));
}

#[test]
fn counter_beyond_64_bits_can_move_back() {
    for sign in [1, -1] {
        let mut copies = Copies::new(CollectionSettings::new(CrdtKind::Counter));
        let increment = |amount: i64| format!(r#"{{"increment":{}}}"#, sign * amount);
        for node in [0, 1] {
            copies.update(node, "a", &increment(i64::MAX), WriteOrigin::Anonymous);
        }
        copies.converge();
        let further = copies.try_update(0, "a", &increment(1), WriteOrigin::Anonymous);
        assert!(matches!(further, Err(Refusal::Limit(_))));
        let back = copies.update(0, "a", &increment(-1), WriteOrigin::Anonymous);
        assert_eq!(back.counter, Some(i128::from(sign) * (2 * i128::from(i64::MAX) - 1)));
    }
}

#[test]
fn full_memory_takes_only_updates_that_need_no_more() {
    let mut copy = Copy::new(CrdtKind::Register);
    copy.accept("a", r#"{"set":10}"#);
    copy.bytes_max = copy.state.bytes();
    copy.refuse("b", r#"{"set":1}"#, "memory.collections-max");
    copy.refuse("a", r#"{"set":100}"#, "memory.collections-max");
    copy.accept("a", r#"{"set":11}"#);
    copy.accept("a", r#"{"delete":true}"#);
    copy.accept("b", r#"{"set":1}"#);
}
