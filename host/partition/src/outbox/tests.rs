use stead_model::{
    Address, Command, Effect, EntryId, HttpRequest, Message, MessageId, Rejection, RequestId,
    SendPolicy, Sender, Term, TraceContext,
};

use super::*;
use crate::{
    Delivery, SendError,
    engine::tests::memory_store::MemoryStore,
    retry_delay::{RETRY_DELAY_MAX_MS, RETRY_DELAY_MIN_MS},
};

const LIMITS: OutboxLimits = OutboxLimits { effects_max: 32, bytes_max: 1 << 20 };
const SENDING_MAX: usize = SendPolicy::COMMAND.sending_max;
const RECEIVER_FAILURES_MAX: u32 = 8;
const NOW: TimestampMs = TimestampMs(1_000_000);

fn outbox(limits: OutboxLimits) -> Outbox {
    let partitions = PartitionCount::new(1).expect("a count");
    let mut outbox = Outbox::new(
        &EngineConfig { partitions, outbox: limits, ..EngineConfig::default() },
        Term(2),
    );
    outbox.load(&MemoryStore::default(), LogIndex(0)).expect("the store is empty");
    outbox
}

fn entry(index: u64) -> EntryId {
    EntryId { term: Term(1), index: LogIndex(index) }
}

fn address(id: &str) -> Address {
    format!("thing/{id}").parse().expect("an address")
}

fn trace() -> TraceContext {
    let request_id = RequestId::Generated(7);
    TraceContext::start(&address("first"), &request_id).child(&address("first"), &request_id)
}

fn effect(index: u64, from: &str, to: &str, respond_with: Option<&str>) -> PendingEffect {
    let respond_with = respond_with.map(|name| format!(r#", "respond-with": "{name}""#));
    let body = format!(
        r#"{{"to": "thing/{to}", "command": "add", "body": {index}{}}}"#,
        respond_with.unwrap_or_default()
    );
    PendingEffect {
        id: EffectId { entry: entry(index), number: 0 },
        from: address(from),
        trace: trace(),
        effect: Effect { kind: Message::KIND.into(), body: body.into_bytes() },
        subscription: None,
    }
}

fn id(command: &Command) -> MessageId {
    match command.request_id {
        RequestId::Message(id) => id,
        _ => panic!("a message"),
    }
}

/// The commands that are sent now.
fn commands(outbox: &mut Outbox, now: TimestampMs) -> Vec<Command> {
    let deliveries = outbox.start_sending(now).into_iter();
    let commands = deliveries.flat_map(|delivery| match delivery {
        Delivery::Command(command) => vec![*command],
        Delivery::PipelinedMessages { first, following } => [vec![*first], following].concat(),
        _ => panic!("a command"),
    });
    commands.collect()
}

/// The bodies of the commands that are sent now: the log indexes of their effects.
fn send(outbox: &mut Outbox, now: TimestampMs) -> Vec<(String, MessageId)> {
    let commands = commands(outbox, now).into_iter();
    commands.map(|c| (String::from_utf8_lossy(&c.body).into_owned(), id(&c))).collect()
}

fn replied() -> Result<Vec<u8>, SendError> {
    Ok(Message::encode_result(&Ok(b"7".to_vec())))
}

fn bodies(sent: &[(String, MessageId)]) -> Vec<&str> {
    sent.iter().map(|(body, _)| body.as_str()).collect()
}

#[test]
fn messages_between_two_entities_are_sent_in_order() {
    let mut outbox = outbox(LIMITS);
    outbox.add(effect(1, "a", "b", None));
    let first = send(&mut outbox, NOW);
    for (index, to) in [(2, "b"), (3, "c"), (4, "b")] {
        outbox.add(effect(index, "a", to, None));
    }
    assert_eq!(bodies(&send(&mut outbox, NOW)), ["3"]);
    outbox.finish(first[0].1, 0, replied(), NOW);
    let next = send(&mut outbox, NOW);
    assert_eq!(bodies(&next), ["2", "4"]);
    outbox.finish(next[0].1, 0, Err(SendError::Other("no leader".into())), NOW);
    assert_eq!(send(&mut outbox, NOW), [], "a failed message is delayed, and the next one waits");
    assert_eq!(bodies(&send(&mut outbox, NOW.plus_ms(RETRY_DELAY_MIN_MS))), ["2"]);
    outbox.finish(next[0].1, 0, replied(), NOW);
    assert_eq!(bodies(&send(&mut outbox, NOW.plus_ms(RETRY_DELAY_MIN_MS))), ["4"]);
}

/// Each message waited for the commit of the previous one. So subscribers fell further and further behind a busy entity.
#[test]
fn consecutive_messages_are_sent_together() {
    let mut outbox = outbox(LIMITS);
    (1..=4).for_each(|index| outbox.add(effect(index, "a", "b", None)));
    outbox.add(effect(5, "a", "b", Some("done")));
    let sent = commands(&mut outbox, NOW);
    let previous = sent.iter().map(|command| command.origin.predecessor().copied());
    assert!(previous.eq([None, Some(id(&sent[0])), Some(id(&sent[1])), Some(id(&sent[2]))]));
    outbox.finish(id(&sent[0]), 1, replied(), NOW);
    assert_eq!(outbox.take_unrecorded().len(), 2);
    let rest = send(&mut outbox, NOW);
    assert_eq!(bodies(&rest), ["3", "4"]);
    outbox.finish(rest[0].1, 1, replied(), NOW);
    assert_eq!(bodies(&send(&mut outbox, NOW)), ["5"], "its reply is needed");
}

#[test]
fn result_outside_the_current_pipeline_is_ignored() {
    let mut outbox = outbox(LIMITS);
    (1..=3).for_each(|index| outbox.add(effect(index, "a", "b", None)));
    let sent = send(&mut outbox, NOW);
    outbox.finish(sent[1].1, 0, replied(), NOW);
    outbox.finish(sent[0].1, 3, replied(), NOW);
    assert_eq!((send(&mut outbox, NOW), outbox.len()), (vec![], 3));
}

#[test]
fn pipelines_take_no_slots_of_other_pairs() {
    let mut outbox = outbox(OutboxLimits { effects_max: 10_000, ..LIMITS });
    for index in 0..40 * SENDING_MAX {
        outbox.add(effect(index as u64 + 1, "a", &(index / 40).to_string(), None));
    }
    let sent = commands(&mut outbox, NOW);
    let first = sent.iter().filter(|command| command.origin.predecessor().is_none());
    assert_eq!((first.count(), sent.len()), (SENDING_MAX, 2 * SENDING_MAX - 1));
}

fn rejected() -> Result<Vec<u8>, SendError> {
    let rejection = Rejection { status: 400, code: "c".into(), message: "m".into(), details: None };
    Ok(Message::encode_result(&Err(rejection)))
}

#[test]
fn message_after_a_rejection_is_sent_alone() {
    let mut outbox = outbox(LIMITS);
    (1..=4).for_each(|index| outbox.add(effect(index, "a", "b", None)));
    let sent = send(&mut outbox, NOW);
    outbox.finish(sent[0].1, 0, rejected(), NOW);
    assert_eq!(bodies(&send(&mut outbox, NOW)), ["2"]);
    outbox.finish(sent[1].1, 0, replied(), NOW);
    assert_eq!(bodies(&send(&mut outbox, NOW)), ["3", "4"]);
}

#[test]
fn only_rejected_pipelined_event_becomes_dead_letter() {
    let mut outbox = outbox(LIMITS);
    for index in 1..=3 {
        let subscription = Some("thing/others".into());
        outbox.add(PendingEffect { subscription, ..effect(index, "a", "b", None) });
    }
    let sent = send(&mut outbox, NOW);
    outbox.finish(sent[0].1, 1, rejected(), NOW);
    let completed = outbox.take_unrecorded();
    assert!(completed.iter().map(|effect| effect.dead_letter.is_some()).eq([false, true]));
    outbox.recorded(&completed, LogIndex(100));
    assert_eq!((send(&mut outbox, NOW), outbox.len()), (vec![], 0), "the store parks the third");
}

#[test]
fn response_returns_to_the_sender_before_the_message_is_complete() {
    let mut outbox = outbox(LIMITS);
    outbox.add(effect(5, "a", "b", Some("done")));
    let [message] = commands(&mut outbox, NOW).try_into().expect("one command");
    outbox.finish(id(&message), 0, replied(), NOW);
    assert!(outbox.take_unrecorded().is_empty());
    let [response] = commands(&mut outbox, NOW).try_into().expect("one command");
    assert_eq!((response.address.to_string().as_str(), &*response.name), ("thing/a", "done"));
    assert!(id(&response).stream.is_response);
    assert_eq!(
        [message.origin.sender(), response.origin.sender()],
        [Sender::Entity(address("a")), Sender::Response]
    );
    assert_eq!(response.body, r#"{"from":"thing/b","command":"add","reply":7}"#);
    // A late result of the message itself.
    outbox.finish(id(&message), 0, replied(), NOW);
    assert_eq!(outbox.len(), 1);
    outbox.finish(id(&response), 0, replied(), NOW);
    assert_eq!(outbox.take_unrecorded().len(), 1);
}

/// A response that was a dead letter is sent again as a message of the entity to itself. An entity could
/// send such a message to another one.
#[test]
fn only_an_entity_itself_sends_it_responses() {
    let mut outbox = outbox(LIMITS);
    for to in ["a", "b"] {
        let mut effect = effect(1 + outbox.len() as u64, "a", to, None);
        let body = r#"{"is-response": true, "#.to_owned();
        let rest = String::from_utf8_lossy(&effect.effect.body).replacen('{', "", 1);
        effect.effect.body = (body + &rest).into_bytes();
        outbox.add(effect);
    }
    let senders = commands(&mut outbox, NOW).into_iter().map(|command| command.origin.sender());
    assert_eq!(senders.collect::<Vec<_>>(), [Sender::Response, Sender::Entity(address("a"))]);
}

#[test]
fn stream_is_completed_only_before_uncommitted_completions() {
    let mut outbox = outbox(LIMITS);
    for index in [3, 5, 8] {
        outbox.add(effect(index, "a", &index.to_string(), None));
    }
    let sent = commands(&mut outbox, NOW);
    assert!(
        sent.iter()
            .all(|command| command.origin.order().expect("a message").completed_before == entry(3))
    );
    sent.iter().take(2).for_each(|command| outbox.finish(id(command), 0, replied(), NOW));
    let completed_before = |outbox: &mut Outbox, index: u64| {
        outbox.add(effect(index, "a", &index.to_string(), None));
        commands(outbox, NOW)[0].origin.order().expect("a message").completed_before.index.get()
    };
    let completed = outbox.take_unrecorded();
    assert_eq!(completed_before(&mut outbox, 9), 3);
    outbox.not_recorded(completed);
    let completed = outbox.take_unrecorded();
    outbox.recorded(&completed, LogIndex(100));
    assert_eq!(completed_before(&mut outbox, 10), 8);
}

#[test]
fn effects_beyond_the_limit_are_read_from_the_store() {
    let store = MemoryStore::default();
    let mut outbox = outbox(LIMITS);
    for index in 1..=100 {
        let effect = effect(index, &index.to_string(), "b", None);
        store.effects.borrow_mut().push(effect.clone());
        outbox.add(effect);
    }
    assert_eq!(outbox.len(), LIMITS.effects_max);
    assert!(outbox.quotas.refuses_commands_to(&"thing/new".parse().expect("an address")));
    let mut received = Vec::new();
    while received.len() < 100 {
        let sent = send(&mut outbox, NOW);
        assert!(!sent.is_empty(), "after {received:?}");
        for (body, id) in sent {
            received.push(body.parse::<u64>().expect("a number"));
            outbox.finish(id, 0, replied(), NOW);
            outbox.load(&store, LogIndex(100)).expect("it is readable");
            assert!(outbox.len() <= LIMITS.effects_max);
        }
    }
    received.sort_unstable();
    assert_eq!(received, Vec::from_iter(1..=100));
    outbox.add(effect(101, "a", "b", None));
    assert_eq!(outbox.len(), 1, "later effects are added without the store");
}

#[test]
fn sender_with_many_pending_messages_is_refused() {
    let mut outbox = outbox(LIMITS);
    let (busy, idle) = ("thing/busy".parse().expect("an address"), "thing/idle".parse());
    let idle = idle.expect("an address");
    outbox.add(effect(1, "busy", "b", None));
    assert!(!outbox.quotas.refuses_commands_to(&busy));
    outbox.add(effect(2, "busy", "b", None));
    assert!(outbox.quotas.refuses_commands_to(&busy) && !outbox.quotas.refuses_commands_to(&idle));
}

#[test]
fn clock_that_is_set_back_changes_no_delay() {
    let mut outbox = outbox(LIMITS);
    outbox.add(effect(1, "a", "b", None));
    let sent = send(&mut outbox, NOW);
    outbox.finish(sent[0].1, 0, Err(SendError::Other("no leader".into())), NOW);
    assert_eq!(send(&mut outbox, TimestampMs(5)), []);
    assert_eq!(send(&mut outbox, TimestampMs(5 + RETRY_DELAY_MIN_MS)).len(), 1);
}

#[test]
fn message_to_a_failing_receiver_becomes_a_dead_letter() {
    let mut outbox = outbox(LIMITS);
    outbox.add(effect(1, "a", "b", None));
    outbox.add(effect(2, "a", "b", None));
    let mut now = NOW;
    for failure in 1..=RECEIVER_FAILURES_MAX {
        // Other errors don't count.
        for error in [SendError::Other, SendError::Receiver] {
            now = now.plus_ms(RETRY_DELAY_MAX_MS);
            let sent = send(&mut outbox, now);
            assert_eq!(sent[0].0, "1", "failure {failure}");
            outbox.finish(sent[0].1, 0, Err(error("it traps".into())), now);
        }
    }
    let [letter] = outbox.take_unrecorded().try_into().expect("one effect");
    let reason = letter.dead_letter.as_ref().map(|letter| &*letter.reason);
    assert_eq!((letter.id.entry, reason), (entry(1), Some("it traps")));
    assert_eq!(send(&mut outbox, now), [], "the next leader could send it again");
    outbox.recorded(&[letter], LogIndex(100));
    assert_eq!(send(&mut outbox, now)[0].0, "2");
}

#[test]
fn message_that_may_have_crashed_leaders_becomes_a_dead_letter() {
    let mut outbox = outbox(LIMITS);
    (1..=3).for_each(|index| outbox.add(effect(index, "a", "b", None)));
    let sent = send(&mut outbox, NOW);
    outbox.finish(sent[0].1, 1, Err(SendError::LeadersCrashed("1, 2".into())), NOW);
    let completed = outbox.take_unrecorded();
    let reasons = completed.iter().map(|effect| Some(&*effect.dead_letter.as_ref()?.reason));
    assert!(reasons.eq([None, Some("1, 2")]));
    assert_eq!(send(&mut outbox, NOW), []);
    outbox.recorded(&completed, LogIndex(100));
    assert_eq!(bodies(&send(&mut outbox, NOW)), ["3"]);
}

#[test]
fn response_that_the_sender_fails_to_take_becomes_the_dead_letter() {
    let mut outbox = outbox(LIMITS);
    outbox.add(effect(1, "a", "b", Some("done")));
    let message = send(&mut outbox, NOW);
    outbox.finish(message[0].1, 0, replied(), NOW);
    let response = send(&mut outbox, NOW);
    assert!(response[0].1.stream.is_response);
    outbox.finish(response[0].1, 0, Err(SendError::LeadersCrashed("1, 2".into())), NOW);
    let [letter] = outbox.take_unrecorded().try_into().expect("one effect");
    let response = letter.dead_letter.and_then(|letter| letter.response).expect("a response");
    let response = Message::parse(&response.body).expect("a message");
    assert_eq!((response.to.to_string().as_str(), &*response.command), ("thing/a", "done"));
    assert_eq!(response.body, r#"{"from":"thing/b","command":"add","reply":7}"#);
    assert_eq!(outbox.quotas.bytes(), 0);
}

#[test]
fn partition_that_does_not_respond_delays_no_other() {
    let partitions = PartitionCount::new(2).expect("a count");
    let limits = OutboxLimits { effects_max: 1_000, ..LIMITS };
    let config = EngineConfig { partitions, outbox: limits, ..EngineConfig::default() };
    let mut outbox = Outbox::new(&config, Term(1));
    outbox.load(&MemoryStore::default(), LogIndex(0)).expect("the store is empty");
    let partition_of = |effect: &PendingEffect| {
        let message = Message::parse(&effect.effect.body).expect("a message");
        partitions.partition_of(&message.to)
    };
    let effects = (1..400).map(|index| effect(index, "a", &index.to_string(), None));
    let (first, other): (Vec<_>, Vec<_>) =
        effects.partition(|effect| partition_of(effect) == PartitionId(0));
    assert!(first.len() > SENDING_MAX + 1 && other.len() > 10);
    let renumber = |(index, effect): (u64, PendingEffect)| PendingEffect {
        id: EffectId { entry: entry(index), number: 0 },
        ..effect
    };
    (1..)
        .zip(first.into_iter().chain(other.into_iter().take(10)))
        .map(renumber)
        .for_each(|effect| outbox.add(effect));
    let sent = send(&mut outbox, NOW);
    assert_eq!(sent.len(), SENDING_MAX + 10);
    outbox.finish(sent[0].1, 0, replied(), NOW);
    assert_eq!(send(&mut outbox, NOW).len(), 1, "the next one");
}

#[test]
fn effect_that_was_read_from_the_store_is_added_once() {
    let store = MemoryStore::default();
    let mut outbox = outbox(LIMITS);
    outbox.read_later(LogIndex(1));
    store.effects.borrow_mut().push(effect(1, "a", "b", None));
    outbox.load(&store, LogIndex(1)).expect("it is readable");
    outbox.add(effect(1, "a", "b", None));
    assert_eq!(outbox.len(), 1);
    let sent = send(&mut outbox, NOW);
    outbox.finish(sent[0].1, 0, replied(), NOW);
    assert_eq!(outbox.len(), 0);
}

/// An HTTP request of `thing/a`, and what the outbox sends for it.
fn http_effect(index: u64, respond_with: &str) -> PendingEffect {
    let body =
        format!(r#"{{"url": "https://example.com/{index}", "retry-ms": 5000{respond_with}}}"#);
    let kind = HttpRequest::KIND.into();
    PendingEffect {
        effect: Effect { kind, body: body.into_bytes() },
        ..effect(index, "a", "b", None)
    }
}

/// A slow HTTP service must not keep a collection's records of effects, and no update is forgotten before its completion
/// is committed.
#[test]
fn update_of_a_collection_says_how_far_updates_are_completed() {
    let update = |index| {
        let body = br#"{"collection": "likes", "key": "k", "increment": 1}"#.to_vec();
        let kind = stead_model::CollectionEffect::KIND.into();
        PendingEffect { effect: Effect { kind, body }, ..effect(index, "a", "b", None) }
    };
    let mut outbox = outbox(LIMITS);
    outbox.add(http_effect(1, ""));
    (2..5).for_each(|index| outbox.add(update(index)));
    let complete_next = |outbox: &mut Outbox| {
        let Some(Delivery::Service(delivery)) = outbox.start_sending(NOW).pop() else {
            panic!("an update")
        };
        outbox.finish(delivery.id, 0, replied(), NOW);
        (delivery.id.effect.entry, delivery.term, delivery.completed_before)
    };
    assert_eq!(complete_next(&mut outbox), (entry(2), Term(2), entry(2)));
    assert_eq!(complete_next(&mut outbox), (entry(3), Term(2), entry(2)));
    let completed = outbox.take_unrecorded();
    outbox.recorded(&completed, LogIndex(5));
    assert_eq!(complete_next(&mut outbox), (entry(4), Term(2), entry(4)));
}

fn send_http(outbox: &mut Outbox, now: TimestampMs) -> Option<(String, MessageId)> {
    match outbox.start_sending(now).pop()? {
        Delivery::Service(delivery) => match &delivery.request {
            OutgoingRequest::Http(request) => Some((request.url.path().to_owned(), delivery.id)),
            other => panic!("{other:?}"),
        },
        other => panic!("{other:?}"),
    }
}

#[test]
fn http_requests_of_an_entity_to_one_host_are_sent_in_order() {
    let mut outbox = outbox(LIMITS);
    outbox.add(http_effect(1, ""));
    outbox.add(http_effect(2, r#", "respond-with": "done""#));
    let (path, first) = send_http(&mut outbox, NOW).expect("a request");
    assert_eq!((path.as_str(), send_http(&mut outbox, NOW)), ("/1", None));
    outbox.finish(first, 0, replied(), NOW);
    let (path, second) = send_http(&mut outbox, NOW).expect("the next request");
    assert_eq!(path, "/2");
    outbox.finish(second, 0, replied(), NOW);
    let [response] = commands(&mut outbox, NOW).try_into().expect("one command");
    assert_eq!(response.address.to_string(), "thing/a");
    assert_eq!(response.body, r#"{"from":"https://example.com/2","command":"GET","reply":7}"#);
    outbox.finish(id(&response), 0, replied(), NOW);
    assert_eq!((outbox.len(), outbox.quotas.bytes()), (0, 0));
}

#[test]
fn failing_webhook_delays_neither_the_entity_nor_other_subscriptions() {
    let mut outbox = outbox(LIMITS);
    let webhook: SubscriptionId = "thing/hook".into();
    for index in 1..=8 {
        let subscription = Some(webhook.clone());
        outbox.add(PendingEffect { subscription, ..http_effect(index, "") });
    }
    let (_, event) = send_http(&mut outbox, NOW).expect("the first event");
    outbox.finish(event, 0, Err(SendError::Receiver("down".into())), NOW);
    assert_eq!(send_http(&mut outbox, NOW), None, "the next event waits");
    outbox.add(http_effect(9, ""));
    assert_eq!(send_http(&mut outbox, NOW).expect("the entity's request").0, "/9");
    outbox.quotas.set_subscription_count(2);
    assert!(!outbox.has_space_for(&webhook));
    assert!(outbox.has_space_for(&"thing/others".into()));
}

#[test]
fn http_request_is_repeated_for_the_given_time() {
    for (respond_with, is_dead_letter) in [(r#", "respond-with": "done""#, false), ("", true)] {
        let mut outbox = outbox(LIMITS);
        outbox.add(http_effect(1, respond_with));
        let mut attempts = 0;
        for now in (0..20_000).step_by(100).map(|ms| NOW.plus_ms(ms)) {
            for delivery in outbox.start_sending(now) {
                match delivery {
                    Delivery::PipelinedMessages { .. } => {
                        panic!("{delivery:?}")
                    }
                    Delivery::Service(delivery) => {
                        assert!(matches!(delivery.request, OutgoingRequest::Http(_)));
                        attempts += 1;
                        let error = SendError::Receiver("refused".into());
                        outbox.finish(delivery.id, 0, Err(error), now);
                    }
                    Delivery::Command(response) => {
                        assert!(!is_dead_letter);
                        let body = String::from_utf8_lossy(&response.body).into_owned();
                        assert!(body.contains(r#""code":"request-failed""#), "{body}");
                        outbox.finish(id(&response), 0, replied(), now);
                    }
                }
            }
        }
        assert!((5..9).contains(&attempts), "{attempts} attempts in 5 seconds");
        let [completed] = outbox.take_unrecorded().try_into().expect("one effect");
        assert_eq!(completed.dead_letter.is_some(), is_dead_letter);
    }
}

/// Nobody else would learn that a subscriber has rejected an event.
#[test]
fn event_that_its_subscriber_rejects_becomes_a_dead_letter() {
    let mut outbox = outbox(LIMITS);
    outbox.add(PendingEffect {
        subscription: Some("thing/others".into()),
        ..effect(1, "a", "b", None)
    });
    outbox.add(effect(2, "a", "c", None));
    for (_, id) in send(&mut outbox, NOW) {
        outbox.finish(id, 0, rejected(), NOW);
    }
    assert!(outbox.must_record(NOW), "later events to this receiver wait for it");
    let completed = outbox.take_unrecorded();
    let letters = completed.iter().map(|effect| (effect.id.entry.index.get(), &effect.dead_letter));
    let letters: Vec<_> = letters.map(|(index, letter)| (index, letter.is_some())).collect();
    assert_eq!(letters, [(1, true), (2, false)]);
}

/// New effects were read from the store until it had applied the last of them. Under load that never happened, and
/// subscriptions read no events meanwhile.
#[test]
fn outbox_catches_up_although_the_store_stays_behind() {
    let (mut outbox, store) = (outbox(LIMITS), MemoryStore::default());
    store.effects.borrow_mut().push(effect(1, "a", "b", None));
    outbox.read_later(LogIndex(1));
    outbox.add(effect(2, "a", "b", None));
    assert_eq!(send(&mut outbox, NOW), []);
    outbox.load(&store, LogIndex(1)).expect("readable");
    assert!(outbox.has_space_for(&"thing/others".into()));
    assert_eq!((outbox.len(), &*send(&mut outbox, NOW)[0].0), (2, "1"));
}

/// Retried events of a webhook that was still down filled the outbox, which then loaded no messages of entities.
#[test]
fn stalled_events_leave_the_outbox_to_entities() {
    let (mut outbox, store) = (outbox(LIMITS), MemoryStore::default());
    let event = |index| PendingEffect {
        subscription: Some("thing/stalled".into()),
        ..effect(index, "a", "b", None)
    };
    store.effects.borrow_mut().extend((1..=40).map(event).chain([effect(41, "a", "b", None)]));
    outbox.read_later(LogIndex(41));
    outbox.load(&store, LogIndex(41)).expect("readable");
    assert_eq!(bodies(&send(&mut outbox, NOW)).last(), Some(&"41"));
    assert!(!outbox.quotas.refuses_commands_to(&address("a")));
    assert!(outbox.has_space_for(&"thing/others".into()));
}

#[test]
fn more_messages_are_in_flight_between_regions() {
    let round_trip = stead_model::RoundTrip(std::time::Duration::from_millis(150));
    let partitions = PartitionCount::new(1).expect("a count");
    let config = EngineConfig { partitions, round_trip, ..EngineConfig::default() };
    let mut outbox = Outbox::new(&config, Term(2));
    outbox.load(&MemoryStore::default(), LogIndex(0)).expect("the store is empty");
    (1..=1_000).for_each(|index| outbox.add(effect(index, &index.to_string(), "b", None)));
    assert_eq!(send(&mut outbox, NOW).len(), 4 * SENDING_MAX);
}
