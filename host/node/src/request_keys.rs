//! The idempotency keys of the HTTP requests that entities send.
//!
//! A key follows from the command alone. So a cluster that has lost a command, and gets it again, sends the same key.

use sha2::{Digest as _, Sha256};
use stead_model::{Command, Effect, HttpRequest, MessageId, Origin, RequestId, TimerId};

/// Adds a key to each HTTP request of a command's outcome, unless the entity has set one.
pub fn add(command: &Command, effects: &mut [Effect]) {
    let requests = effects.iter_mut().filter(|effect| effect.kind == HttpRequest::KIND);
    for (number, request) in requests.enumerate() {
        HttpRequest::add_idempotency_key(request, || key(command, number));
    }
}

/// 32 hexadecimal digits. The derivation must never change, because the clusters of a pair may run different releases.
///
/// The hash is cryptographic, because a caller who finds a collision would get the response to another's payment.
fn key(command: &Command, number: usize) -> String {
    let mut hash = Sha256::new();
    let (address, number) = (command.address.to_string(), number.to_string());
    let (id, argument) = identity(command);
    for part in
        [address.as_bytes(), id.as_bytes(), command.name.as_bytes(), argument, number.as_bytes()]
    {
        hash.update((part.len() as u64).to_le_bytes());
        hash.update(part);
    }
    hash.finalize().iter().take(16).map(|byte| format!("{byte:02x}")).collect()
}

/// What distinguishes a command from the entity's other commands: an id, and for a client's command the argument.
///
/// A client may use an expired key for another command. The argument of a response doesn't count, because a service
/// may respond differently to each attempt.
fn identity(command: &Command) -> (String, &[u8]) {
    let Command { request_id, origin, trace, body, .. } = command;
    match (request_id, origin, trace.and_then(|trace| trace.parent)) {
        // The id has only a weak hash of the name.
        (RequestId::Produced(_, sequence), Origin::Producer(name), _) => {
            (format!("producer {name} {sequence}"), body)
        }
        (RequestId::Caller(_) | RequestId::Generated(_) | RequestId::Produced(..), ..) => {
            (format!("client {request_id}"), body)
        }
        // The parent is the acceptance of the command, whose span is a hash of the client's key.
        (RequestId::Message(_), Origin::Deferred(_), Some(acceptance)) => {
            (format!("deferred {acceptance}"), body)
        }
        // Unrelated clusters have the same log positions, but other traces.
        (RequestId::Message(MessageId { stream, effect }), ..) => {
            let kind = if stream.is_response { "response" } else { "message" };
            let trace = trace.map(|trace| trace.trace_id.to_string()).unwrap_or_default();
            (format!("{kind} {} {effect} {trace}", stream.partition), &[])
        }
        (RequestId::Timer(timer), ..) => {
            let TimerId { name, set_by, due } = &**timer;
            (format!("timer {set_by} {} {name}", due.get()), &[])
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use stead_model::{
        Attempt, MessageOrder, MessageStream, PartitionId, TimestampMs, TraceContext,
    };

    use super::*;

    fn command(key: &str) -> Command {
        Command {
            address: "order/7".parse().expect("an address"),
            name: "pay".into(),
            body: "5".into(),
            request_id: RequestId::parse(key).expect("a key"),
            origin: Origin::Client(Attempt::MaybeRepeated),
            trace: None,
            principal: None,
        }
    }

    /// The command that an outbox sends for an effect of the client's command with this key.
    fn sent(key: &str, effect: &str, origin: fn(MessageOrder) -> Origin) -> Command {
        let (cause, origin) = (command(key), origin(MessageOrder::default()));
        let stream = MessageStream {
            partition: PartitionId(1),
            is_response: matches!(origin, Origin::Response(_)),
        };
        let trace = TraceContext::start(&cause.address, &cause.request_id)
            .child(&cause.address, &cause.request_id);
        let request_id =
            RequestId::Message(MessageId { stream, effect: effect.parse().expect("an id") });
        Command { request_id, origin, trace: Some(trace), ..cause }
    }

    fn timer(due: u64) -> Command {
        let id = TimerId {
            name: "remind".into(),
            set_by: "1-2-0".parse().expect("an id"),
            due: TimestampMs(due),
        };
        Command {
            request_id: RequestId::Timer(id.into()),
            origin: Origin::Timer("remind".into()),
            ..command("a")
        }
    }

    #[test]
    fn derivation_is_the_same_in_all_releases() {
        assert_eq!(key(&command("a"), 0), "4b6b54c8bbff48b7012bfd6595868b29");
    }

    #[test]
    fn different_commands_have_different_keys() {
        let commands = [
            command("a"),
            command("b"),
            Command { address: "order/8".parse().expect("an address"), ..command("a") },
            Command { name: "refund".into(), ..command("a") },
            Command { body: "6".into(), ..command("a") },
            sent("a", "1-2-0", Origin::Deferred),
            sent("b", "1-2-0", Origin::Deferred),
            sent("a", "1-2-0", Origin::Response),
            sent("a", "1-2-1", Origin::Response),
            sent("b", "1-2-0", Origin::Response),
            sent("a", "1-2-0", |order| {
                Origin::Message("cart/1".parse().expect("an address"), order)
            }),
            timer(1),
            timer(2),
        ];
        let keys = commands.iter().flat_map(|command| [key(command, 0), key(command, 1)]);
        assert_eq!(keys.collect::<BTreeSet<_>>().len(), 2 * commands.len());
    }

    #[test]
    fn repeated_command_has_the_same_key() {
        let traced = Command { trace: sent("b", "1-2-0", Origin::Response).trace, ..command("a") };
        let response = sent("a", "1-2-0", Origin::Response);
        for (first, repeated) in [
            (command("a"), traced),
            (sent("a", "1-2-0", Origin::Deferred), sent("a", "9-4-3", Origin::Deferred)),
            (response.clone(), Command { body: "another date".into(), ..response }),
        ] {
            assert_eq!(key(&first, 0), key(&repeated, 0), "{first:?}");
        }
    }

    #[test]
    fn only_http_requests_are_numbered() {
        let effect =
            |kind: &str| Effect { kind: kind.into(), body: br#"{"url": "https://a"}"#.into() };
        let mut effects = ["message", HttpRequest::KIND, HttpRequest::KIND].map(effect);
        add(&command("a"), &mut effects);
        let [message, requests @ ..] = effects;
        assert_eq!(message, effect("message"));
        for (number, request) in requests.iter().enumerate() {
            let request = HttpRequest::parse(&request.body).expect("a request");
            assert_eq!(request.headers["idempotency-key"], key(&command("a"), number));
        }
    }
}
