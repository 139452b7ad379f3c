//! Property tests: after random histories, merging obeys its laws, and each value is that of the model.
//!
//! `PROPTEST_CASES` sets the number of histories for each test.

use proptest::prelude::*;
use stead_crdt::{ChunkCursor, EPOCHS_TO_FOLD, State, StateLoader, WriteOrigin};
use stead_model::{CollectionSettings, CrdtKind};

use crate::copies::{Copies, NODES};

const KEYS: [&str; 2] = ["a", "b"];
/// The fields of a map.
const FIELDS: [(&str, CrdtKind); 6] = [
    ("counter", CrdtKind::Counter),
    ("flag", CrdtKind::Flag),
    ("register", CrdtKind::Register),
    ("multi", CrdtKind::MultiValueRegister),
    ("set", CrdtKind::Set),
    ("second-counter", CrdtKind::Counter),
];

#[derive(Debug, Clone)]
enum Step {
    Update {
        node: usize,
        key: &'static str,
        update: String,
        has_key: bool,
    },
    /// Another node gets one of the latest requests with an idempotency key.
    Repeat {
        node: usize,
        age: usize,
    },
    /// A node gets at most so many deltas of one other node's process.
    Deliver {
        from: usize,
        to: usize,
        count: usize,
    },
    Send {
        from: usize,
        to: usize,
    },
    Join {
        from: usize,
        to: usize,
    },
    Restart(usize),
    Sweep(usize),
    BeginEpoch,
    EnterEpoch(usize),
    Wait(u64),
    SetClock {
        node: usize,
        ahead_ms: u64,
    },
}

/// What happens in a history besides updates, removals, restarts and epochs.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Conditions {
    ExpiryAndDuplicates,
    WrongClocks,
    /// Both, and idempotency keys expire. The model doesn't predict these values.
    All,
}

fn action(kind: CrdtKind) -> BoxedStrategy<String> {
    match kind {
        CrdtKind::Counter => (-9..100).prop_map(|n| format!(r#""increment":{n}"#)).boxed(),
        CrdtKind::Flag => any::<bool>().prop_map(|flag| format!(r#""set":{flag}"#)).boxed(),
        CrdtKind::Register | CrdtKind::MultiValueRegister => {
            (0..100).prop_map(|value| format!(r#""set":{value}"#)).boxed()
        }
        CrdtKind::Set => (0..3).prop_map(|member| format!(r#""add":{member}"#)).boxed(),
        CrdtKind::Map => unreachable!("a field is no map"),
    }
}

/// The members of an update's JSON.
fn update(kind: CrdtKind) -> BoxedStrategy<(String, Option<u64>)> {
    let delete = Just((r#""delete":true"#.to_owned(), None));
    if kind == CrdtKind::Map {
        let of_field = FIELDS.map(|(name, kind)| {
            update(kind).prop_map(move |(json, ttl)| (format!(r#""field":"{name}",{json}"#), ttl))
        });
        return prop_oneof![12 => prop::strategy::Union::new(of_field), 1 => delete].boxed();
    }
    let write = (action(kind), prop::option::weighted(0.3, 1..40_u64));
    let remove = (0..3).prop_map(|member| (format!(r#""remove":{member}"#), None));
    match kind {
        CrdtKind::Set => prop_oneof![6 => write, 3 => remove, 1 => delete].boxed(),
        _ => prop_oneof![4 => write, 1 => delete].boxed(),
    }
}

fn step(kind: CrdtKind, conditions: Conditions) -> impl Strategy<Value = Step> {
    let (node, is_plain) = (|| 0..NODES, conditions == Conditions::WrongClocks);
    let key = prop_oneof![4 => Just(KEYS[0]), 1 => Just(KEYS[1])];
    let update = (node(), key, update(kind), any::<bool>());
    let update = update.prop_map(move |(node, key, (json, ttl_ms), has_key)| {
        let ttl = ttl_ms.filter(|_| !is_plain).map(|ttl_ms| format!(r#","ttl-ms":{ttl_ms}"#));
        let update = format!("{{{json}{}}}", ttl.unwrap_or_default());
        Step::Update { node, key, update, has_key: has_key && !is_plain }
    });
    let ahead_ms = 0..if conditions == Conditions::ExpiryAndDuplicates { 1 } else { 200_u64 };
    prop_oneof![
        12 => update,
        6 => (node(), 0..3_usize).prop_map(|(node, age)| Step::Repeat { node, age }),
        3 => (node(), node(), 1..3_usize).prop_map(|(from, to, count)| Step::Deliver { from, to, count }),
        2 => (node(), node()).prop_map(|(from, to)| Step::Send { from, to }),
        2 => (node(), node()).prop_map(|(from, to)| Step::Join { from, to }),
        1 => node().prop_map(Step::Restart),
        3 => node().prop_map(Step::Sweep),
        3 => Just(Step::BeginEpoch),
        3 => node().prop_map(Step::EnterEpoch),
        1 => (1..30_u64).prop_map(Step::Wait),
        1 => (node(), ahead_ms).prop_map(|(node, ahead_ms)| Step::SetClock { node, ahead_ms }),
    ]
}

fn history(kind: CrdtKind) -> impl Strategy<Value = (Conditions, Vec<Step>)> {
    let of = |conditions| (Just(conditions), prop::collection::vec(step(kind, conditions), 0..80));
    prop_oneof![
        2 => of(Conditions::ExpiryAndDuplicates),
        1 => of(Conditions::WrongClocks),
        1 => of(Conditions::All),
    ]
}

fn check(kind: CrdtKind, (conditions, steps): (Conditions, Vec<Step>)) {
    let mut settings = CollectionSettings::new(kind);
    if kind == CrdtKind::Map {
        settings.fields = FIELDS.map(|(name, kind)| (name.to_owned(), kind)).into();
    }
    let (mut copies, mut requests) = (Copies::new(settings), Vec::new());
    let retention_ms = if conditions == Conditions::All { 10 } else { 1_000_000 };
    for step in steps {
        take(&mut copies, step, &mut requests, retention_ms);
        check_values(&copies, conditions);
    }
    (0..NODES).for_each(|node| copies.enter_epoch(node));
    check_laws(&mut copies);
    for _ in 0..=EPOCHS_TO_FOLD {
        copies.converge();
        check_values(&copies, conditions);
        assert!(copies.nodes.iter().all(|node| node.state == copies.nodes[0].state));
        copies.begin_epoch();
    }
    check_nothing_remains(copies);
}

fn take(
    copies: &mut Copies,
    step: Step,
    requests: &mut Vec<(&str, String, WriteOrigin)>,
    retention_ms: u64,
) {
    match step {
        Step::Update { node, key, update, has_key: false } => {
            copies.update(node, key, &update, WriteOrigin::Anonymous);
        }
        Step::Update { node, key, update, has_key: true } => {
            let origin =
                WriteOrigin::Caller { key: requests.len().to_string().into(), retention_ms };
            copies.update(node, key, &update, origin.clone());
            requests.push((key, update, origin));
        }
        Step::Repeat { node, age } => {
            if let Some((key, update, origin)) = requests.iter().rev().nth(age) {
                copies.update(node, key, update, origin.clone());
            }
        }
        Step::Deliver { from, to, count } => {
            let (id, mut budget) = (copies.nodes[from].writer_id, 0..count);
            copies.deliver(to, |delta| delta.last_dot().writer.id == id && budget.next().is_some());
        }
        Step::Send { from, to } => copies.send(from, to),
        Step::Join { from, to } => copies.join(from, to),
        Step::Restart(node) => copies.nodes[node].writer_id += NODES as u64,
        Step::Sweep(node) => copies.sweep(node),
        Step::BeginEpoch => copies.begin_epoch(),
        Step::EnterEpoch(node) => copies.enter_epoch(node),
        Step::Wait(ms) => copies.now_ms += ms,
        Step::SetClock { node, ahead_ms } => copies.nodes[node].clock_ahead_ms = ahead_ms,
    }
}

fn check_values(copies: &Copies, conditions: Conditions) {
    for node in (0..NODES).filter(|_| conditions != Conditions::All) {
        for key in KEYS {
            assert_eq!(
                copies.read(node, key),
                copies.read_model(node, key),
                "{key} on node {node}"
            );
        }
    }
}

fn check_laws(copies: &mut Copies) {
    let join = |a: &State, b: &State| {
        let mut joined = a.clone();
        joined.join(b);
        joined
    };
    let [a, b, c] = &copies.nodes.clone().map(|node| node.state);
    let ab = join(a, b);
    assert_eq!(ab, join(b, a), "commutative");
    assert_eq!(join(&ab, c), join(a, &join(b, c)), "associative");
    assert_eq!([join(a, a), join(&ab, b)], [a.clone(), ab.clone()], "idempotent");
    assert_eq!(
        a.context().is_in(b.version()),
        b.version().includes(a.version()),
        "a context stands for its version"
    );
    assert_eq!(through_chunks(&ab), ab, "chunks");
    copies.send(1, 0);
    assert_eq!(copies.nodes[0].state, ab, "deltas equal a join");
}

fn through_chunks(state: &State) -> State {
    let (mut loader, mut cursor) = (StateLoader::default(), ChunkCursor::default());
    let loaded = (0..1_000).find_map(|_| {
        let chunk = state.chunk(&cursor, 100);
        cursor = chunk.next().cloned().unwrap_or_default();
        loader.push(chunk)
    });
    loaded.expect("the last chunk")
}

fn check_nothing_remains(mut copies: Copies) {
    copies.converge();
    copies.now_ms += 2_000_000;
    for key in KEYS {
        copies.update(0, key, r#"{"delete":true}"#, WriteOrigin::Anonymous);
    }
    for _ in 0..=EPOCHS_TO_FOLD {
        copies.sweep(0);
        copies.begin_epoch();
        copies.converge();
    }
    for node in copies.nodes {
        assert_eq!(node.state, State::empty(node.state.version().epoch(), node.state.history()));
    }
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn counter_obeys_the_laws_and_the_model(history in history(CrdtKind::Counter)) {
        check(CrdtKind::Counter, history);
    }

    #[test]
    fn flag_obeys_the_laws_and_the_model(history in history(CrdtKind::Flag)) {
        check(CrdtKind::Flag, history);
    }

    #[test]
    fn register_obeys_the_laws_and_the_model(history in history(CrdtKind::Register)) {
        check(CrdtKind::Register, history);
    }

    #[test]
    fn multi_value_register_obeys_the_laws_and_the_model(history in history(CrdtKind::MultiValueRegister)) {
        check(CrdtKind::MultiValueRegister, history);
    }

    #[test]
    fn set_obeys_the_laws_and_the_model(history in history(CrdtKind::Set)) {
        check(CrdtKind::Set, history);
    }

    #[test]
    fn map_obeys_the_laws_and_the_model(history in history(CrdtKind::Map)) {
        check(CrdtKind::Map, history);
    }
}
