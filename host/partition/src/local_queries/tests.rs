//! Tests of local reads: a follower's processor over the store that a leader's engine fills.

use bytes::Bytes;
use stead_model::{LogIndex, Query, SequenceNumber, Term, TimestampMs};

use super::{LocalQuery, shares};
use crate::{
    Action, Context, Counters, EngineConfig, Inputs, PartitionProcessor, Request, RequestEnvelope,
    Response, ServiceChange,
    engine::tests::{
        harness::{EVERY_10, Harness, KEEP_NO_EVENTS, NEVER, address, deployment, small_replays},
        native_guests::{Code, NativeGuests},
    },
};

struct Replica {
    leader: Harness,
    processor: PartitionProcessor<NativeGuests, u64>,
    guests: NativeGuests,
    now: TimestampMs,
    /// The term in which the processor itself leads.
    term: Option<Term>,
    changes: Vec<ServiceChange<Code>>,
    requests: Vec<RequestEnvelope<u64, Request<NativeGuests, u64>>>,
    responses: Vec<(u64, Response)>,
    last_caller: u64,
}

fn query(id: &str) -> LocalQuery {
    let query =
        Query { address: address(id), name: "show".into(), body: Bytes::new(), principal: None };
    LocalQuery { query, sequence_min: SequenceNumber(0), is_after_deletion: false }
}

fn reply(state: &str) -> Response {
    Response::QueryReply(state.into())
}

impl Replica {
    fn new(config: EngineConfig, manifest: &str) -> Self {
        let mut replica = Self {
            leader: Harness::with_defaults(),
            processor: PartitionProcessor::new(config),
            guests: NativeGuests::default(),
            now: TimestampMs(1_000_000),
            term: None,
            changes: Vec::new(),
            requests: Vec::new(),
            responses: Vec::new(),
            last_caller: 0,
        };
        replica.leader.deploy(deployment(1, Code::sound(), manifest));
        replica.load(1, Code::sound(), manifest);
        replica
    }

    fn load(&mut self, version: u32, code: Code, manifest: &str) {
        self.changes.push(ServiceChange::Deploy(deployment(version, code, manifest)));
    }

    fn send(&mut self, query: LocalQuery) -> u64 {
        self.last_caller += 1;
        let (request, deadline) = (Request::Local(query), TimestampMs(u64::MAX));
        self.requests.push(RequestEnvelope { request, deadline, caller: self.last_caller });
        self.last_caller
    }

    /// Returns whether another turn is needed. Fails if the processor does anything but respond.
    fn turn(&mut self) -> bool {
        let inputs = Inputs {
            changes: std::mem::take(&mut self.changes),
            append_results: vec![],
            applied: LogIndex(0),
            leader_term: self.term,
            confirmations: vec![],
            requests: std::mem::take(&mut self.requests),
            send_results: vec![],
        };
        let (now, mut actions) = (self.now, vec![]);
        let mut context = Context {
            clock: &|| now,
            guests: &mut self.guests,
            store: &self.leader.store,
            is_sole_voter: false,
            disk_shortage: &|| None,
            unavailable_reason: &|| "not the leader".into(),
        };
        let more = self.processor.turn(inputs, &mut context, &mut actions);
        for action in actions {
            let Action::Respond { caller, response } = action else { panic!("{action:?}") };
            self.responses.push((caller, response));
        }
        more
    }

    fn response(&self, caller: u64) -> Option<Response> {
        self.responses.iter().find(|(of, _)| *of == caller).map(|(_, response)| response.clone())
    }

    fn ask(&mut self, query: LocalQuery) -> Response {
        let caller = self.send(query);
        assert!((0..10_000).any(|_| !self.turn()), "the processor always needs another turn");
        assert!(self.processor.is_idle());
        self.response(caller).expect("a response")
    }

    fn read(&mut self, id: &str) -> Response {
        self.ask(query(id))
    }

    fn write(&mut self, id: &str, name: &str, body: &str) {
        self.leader.execute_command(id, name, body);
    }

    fn counters(&self) -> Counters {
        self.processor.counters(&self.guests)
    }
}

#[test]
fn entity_stays_active_and_applies_only_new_events() {
    let mut replica = Replica::new(EngineConfig::default(), NEVER);
    assert_eq!(replica.read("a"), reply("0 "));
    for count in 1..=20 {
        replica.write("a", "many", "5");
        assert_eq!(replica.read("a"), reply(&format!("{} ", count * 5)));
        assert_eq!(replica.read("a"), reply(&format!("{} ", count * 5)));
    }
    let Counters { activations, replayed_events, queries, active, .. } = replica.counters();
    assert_eq!((activations, replayed_events, queries, active), (1, 100, 41, 1));
}

#[test]
fn leader_answers_without_a_read_index_and_across_terms() {
    let mut replica = Replica::new(EngineConfig::default(), NEVER);
    replica.write("a", "add", "3");
    for term in [Some(Term(2)), None, Some(Term(3))] {
        replica.term = term;
        assert_eq!(replica.read("a"), reply("3 "));
    }
    assert_eq!((replica.counters().queries, replica.counters().activations), (3, 1));
}

#[test]
fn own_write_is_required_until_the_store_has_it() {
    let mut replica = Replica::new(EngineConfig::default(), NEVER);
    let written = LocalQuery { sequence_min: SequenceNumber(1), ..query("a") };
    replica.leader.command("a", "add", "3");
    replica.leader.turns();
    assert_eq!(replica.read("a"), reply("0 "), "it is not committed");
    assert_eq!(replica.ask(written.clone()), Response::Behind);
    replica.leader.settle();
    assert_eq!(replica.ask(written.clone()), reply("3 "));

    let deleted = LocalQuery { is_after_deletion: true, ..written };
    assert_eq!(replica.ask(deleted.clone()), Response::Behind);
    replica.write("a", "end", "");
    assert_eq!(replica.ask(deleted), reply("0 "));
}

#[test]
fn deletion_between_two_reads_ends_the_state() {
    for deletion in ["end", "purge"] {
        let mut replica = Replica::new(EngineConfig::default(), NEVER);
        replica.write("a", "add", "3");
        assert_eq!(replica.read("a"), reply("3 "));
        replica.write("a", deletion, "");
        replica.write("a", "add", "4");
        assert_eq!(replica.read("a"), reply("4 "), "{deletion}");
    }
}

#[test]
fn snapshot_replaces_dropped_or_very_many_events() {
    for (manifest, events) in [(KEEP_NO_EVENTS, 15), (EVERY_10, 3_000)] {
        let mut replica = Replica::new(EngineConfig::default(), manifest);
        replica.write("a", "add", "1");
        assert_eq!(replica.read("a"), reply("1 "));
        replica.write("a", "many", &events.to_string());
        assert_eq!(replica.read("a"), reply(&format!("{} ", events + 1)));
        assert_eq!((replica.counters().replayed_events, replica.guests.calls().restored), (1, 1));
    }
}

/// Each turn, the leader records more events than the replica applies.
#[test]
fn continuous_writes_delay_no_query_for_ever() {
    let mut replica = Replica::new(small_replays(), NEVER);
    replica.read("a");
    let mut sent = Vec::new();
    for round in 1..=40 {
        replica.write("a", "many", "10");
        sent.push((replica.send(query("a")), round * 10));
        replica.turn();
    }
    assert!(replica.responses.len() > 10, "{:?}", replica.responses);
    replica.read("a");
    for (caller, events_before) in sent {
        let Some(Response::QueryReply(state)) = replica.response(caller) else { panic!() };
        let sum: u64 = String::from_utf8_lossy(&state).trim().parse().expect("a sum");
        assert!(sum >= events_before, "query {caller} saw {sum}");
    }
}

#[test]
fn events_of_a_newer_version_wait_for_its_code() {
    let mut replica = Replica::new(EngineConfig::default(), NEVER);
    replica.write("a", "add", "1");
    assert_eq!(replica.read("a"), reply("1 "));
    let doubling = Code { adds_twice: true, ..Code::sound() };
    replica.leader.deploy(deployment(2, doubling.clone(), NEVER));
    replica.write("a", "add", "2");
    let refusal = replica.read("a");
    assert!(matches!(&refusal, Response::ActivationFailed(why) if why.contains("version 2")));
    replica.load(2, doubling, NEVER);
    assert_eq!(replica.read("a"), reply("6 "));
    replica.changes.push(ServiceChange::Undeploy(address("a").entity_type));
    assert_eq!(replica.read("a"), Response::UnknownType);
}

#[test]
fn snapshot_that_the_leader_rebuilds_is_picked_up() {
    let config = EngineConfig { short_history_events_max: 0, ..EngineConfig::default() };
    let mut replica = Replica::new(config, EVERY_10);
    replica.write("a", "many", "10");
    let doubling = Code { adds_twice: true, ..Code::sound() };
    replica.leader.deploy(deployment(2, doubling.clone(), EVERY_10));
    replica.load(2, doubling, EVERY_10);
    assert_eq!(replica.read("a"), reply("10 "));
    replica.now = replica.now.plus_ms(1_000);
    assert_eq!(replica.read("a"), reply("10 "), "the replica itself rebuilds nothing");
    replica.leader.request(stead_model::EntityRequest::DiscardSnapshot(address("a")));
    replica.leader.settle();
    replica.now = replica.now.plus_ms(60_000);
    assert_eq!(replica.read("a"), reply("20 "));
}

#[test]
fn trap_during_a_catch_up_hurts_only_its_entity() {
    let mut replica = Replica::new(EngineConfig::default(), NEVER);
    replica.load(1, Code { traps_on: Some("poison"), ..Code::sound() }, NEVER);
    for id in ["a", "b"] {
        replica.write(id, "add", "1");
        assert_eq!(replica.read(id), reply("1 "));
    }
    replica.write("a", "say", "poison");
    assert!(matches!(replica.read("a"), Response::Fault { .. }));
    assert_eq!(replica.read("b"), reply("1 "));
}

#[test]
fn entities_of_local_reads_are_evicted() {
    let config = EngineConfig { active_max: 20, ..EngineConfig::default() };
    let idle_ms_max = config.idle_ms_max;
    let mut replica = Replica::new(config, NEVER);
    for id in 0..200 {
        replica.read(&id.to_string());
        assert!(replica.counters().active <= 21, "{:?}", replica.counters());
    }
    replica.now = replica.now.plus_ms(idle_ms_max + 1);
    replica.turn();
    assert_eq!(replica.counters().active, 0);
}

#[test]
fn engines_share_one_limit() {
    assert_eq!(shares(100, 0, 0), (100, 100));
    assert_eq!(shares(100, 30, 70), (75, 70), "the leader's engine may grow");
    assert_eq!(shares(100, 100, 10), (90, 25), "local reads may grow to a quarter");
    assert_eq!(shares(100, 75, 25), (75, 25));
}
