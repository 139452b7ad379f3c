//! Tests of the processor with native guests and a store in memory.

mod regions;

use bytes::Bytes;
use stead_model::{
    Attempt, Command, EntityRequest, LogIndex, Origin, Query, RequestId, Term, TimestampMs,
};

use super::{AppendResult, Context, Inputs, PartitionProcessor, Request};
use crate::{
    Action, ConfirmationId, EngineConfig, RequestEnvelope, Response, ServiceChange,
    engine::tests::{
        harness::{NEVER, address, deployment},
        memory_store::MemoryStore,
        native_guests::{Code, NativeGuests},
    },
};

const TERM: Term = Term(7);

struct Harness {
    processor: PartitionProcessor<NativeGuests, &'static str>,
    guests: NativeGuests,
    store: MemoryStore,
    disk_is_full: bool,
    now: TimestampMs,
}

fn inputs(leader_term: Option<Term>) -> Inputs<NativeGuests, &'static str> {
    Inputs {
        changes: vec![],
        append_results: vec![],
        applied: LogIndex(0),
        leader_term,
        confirmations: vec![],
        requests: vec![],
        send_results: vec![],
    }
}

fn request(
    caller: &'static str,
    request: Request<NativeGuests, &'static str>,
) -> Inputs<NativeGuests, &'static str> {
    let envelope = RequestEnvelope { request, deadline: TimestampMs(u64::MAX), caller };
    Inputs { requests: vec![envelope], ..inputs(Some(TERM)) }
}

fn command(caller: &'static str) -> Inputs<NativeGuests, &'static str> {
    let command = Command {
        address: address("a"),
        name: "add".into(),
        body: Bytes::from_static(b"1"),
        request_id: RequestId::Caller(caller.into()),
        origin: Origin::Client(Attempt::MaybeRepeated),
        trace: None,
        principal: None,
    };
    request(caller, Request::Entity(EntityRequest::Command(command)))
}

fn query(caller: &'static str) -> Inputs<NativeGuests, &'static str> {
    let query =
        Query { address: address("a"), name: "show".into(), body: Bytes::new(), principal: None };
    request(caller, Request::Entity(EntityRequest::Query(query)))
}

impl Harness {
    /// A processor that leads its partition and serves one type.
    fn new() -> Self {
        Self::with_config(EngineConfig::default())
    }

    fn with_config(config: EngineConfig) -> Self {
        let mut harness = Self {
            processor: PartitionProcessor::new(config),
            guests: NativeGuests::default(),
            store: MemoryStore::default(),
            disk_is_full: false,
            now: TimestampMs(1),
        };
        let changes = vec![ServiceChange::Deploy(deployment(1, Code::sound(), NEVER))];
        harness.turn(Inputs { changes, ..inputs(Some(TERM)) });
        harness
    }

    fn turn(&mut self, inputs: Inputs<NativeGuests, &'static str>) -> Vec<Action<&'static str>> {
        let (mut actions, disk_is_full, now) = (vec![], self.disk_is_full, self.now);
        let mut context = Context {
            clock: &|| now,
            guests: &mut self.guests,
            store: &self.store,
            is_sole_voter: false,
            disk_shortage: &|| disk_is_full.then(|| "no space".into()),
            unavailable_reason: &|| "not the leader".into(),
        };
        self.processor.turn(inputs, &mut context, &mut actions);
        actions
    }
}

fn unavailable(caller: &'static str) -> Action<&'static str> {
    Action::Respond { caller, response: Response::Unavailable("not the leader".into()) }
}

#[test]
fn query_reply_waits_for_leadership_confirmation() {
    let mut harness = Harness::new();
    let id = ConfirmationId(1);
    assert_eq!(harness.turn(query("caller")), [Action::ConfirmLeadership(id)]);
    let confirmations = vec![(id, true)];
    let actions = harness.turn(Inputs { confirmations, ..inputs(Some(TERM)) });
    let response = Response::QueryReply(b"0 ".to_vec());
    assert_eq!(actions, [Action::Respond { caller: "caller", response }]);
    assert!(harness.processor.is_idle());
}

#[test]
fn command_reply_is_sent_after_its_append() {
    let mut harness = Harness::new();
    let actions = harness.turn(command("caller"));
    let [Action::Append { term: TERM, batch, .. }] = actions[..] else { panic!("{actions:?}") };
    let append_results = vec![AppendResult { term: TERM, batch, result: Ok(LogIndex(1)) }];
    let actions = harness.turn(Inputs { append_results, ..inputs(Some(TERM)) });
    assert!(matches!(
        actions[..],
        [Action::Respond { caller: "caller", response: Response::Reply { .. } }]
    ));
}

#[test]
fn operation_waits_for_its_commit_or_its_read_index() {
    let mut harness = Harness::new();
    let cancel = || Request::Operation(Box::new(|leader| leader.cancel_timer(&address("a"), "t")));
    let actions = harness.turn(request("caller", cancel()));
    let [Action::Append { batch, .. }] = actions[..] else { panic!("{actions:?}") };
    let append_results = vec![AppendResult { term: TERM, batch, result: Ok(LogIndex(1)) }];
    let actions = harness.turn(Inputs { append_results, ..inputs(Some(TERM)) });
    let response = Response::OperationDone { needs_read_index: false };
    assert_eq!(actions, [Action::Respond { caller: "caller", response }]);
    let status =
        Request::Operation(Box::new(|leader| drop(leader.activation_status(&address("a")))));
    assert_eq!(
        harness.turn(request("caller", status)),
        [Action::ConfirmLeadership(ConfirmationId(1))]
    );
    let actions =
        harness.turn(Inputs { changes: vec![ServiceChange::Drain], ..request("late", cancel()) });
    let response = Response::Unavailable("the node is stopping".into());
    assert_eq!(actions, [Action::Respond { caller: "late", response }]);
}

#[test]
fn end_of_term_answers_all_callers() {
    let mut harness = Harness::new();
    harness.turn(query("query"));
    harness.turn(command("command"));
    let actions = harness.turn(inputs(None));
    let response = Response::OutcomeUnknown("not the leader".into());
    assert_eq!(actions, [Action::Respond { caller: "command", response }, unavailable("query")]);
    assert_eq!(harness.turn(Inputs { leader_term: None, ..query("late") }), [unavailable("late")]);
    assert!(harness.processor.is_idle());
}

#[test]
fn full_disk_refuses_a_batch_without_an_append() {
    let mut harness = Harness::new();
    harness.disk_is_full = true;
    let actions = harness.turn(command("caller"));
    let response = Response::DiskFull("no space".into());
    assert_eq!(actions, [Action::Respond { caller: "caller", response }]);
    harness.disk_is_full = false;
    assert!(matches!(harness.turn(command("caller"))[..], [Action::Append { .. }]));
}

#[test]
fn counters_continue_in_the_next_term() {
    let mut harness = Harness::new();
    harness.turn(command("first"));
    harness.turn(inputs(None));
    let counters = harness.processor.counters(&harness.guests);
    assert_eq!((counters.commands, counters.log_entries, counters.active), (1, 1, 0));
    let next = Some(Term(TERM.get() + 1));
    harness.turn(Inputs { leader_term: next, ..command("second") });
    let counters = harness.processor.counters(&harness.guests);
    assert_eq!((counters.commands, counters.log_entries, counters.active), (2, 2, 1));
}
