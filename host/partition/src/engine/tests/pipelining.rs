//! Messages that name their predecessor.

use stead_model::{
    Command, EffectId, EntityRequest, EntryId, MessageId, MessageOrder, MessageStream, Origin,
    PartitionId, RequestId,
};

use super::harness::{Caller, Harness, command};
use crate::Response;

fn id(number: u32) -> MessageId {
    let stream = MessageStream { partition: PartitionId(0), is_response: false };
    MessageId { stream, effect: EffectId { entry: EntryId::default(), number } }
}

/// Sends the message with this number, which follows the one with the number before.
fn send(harness: &mut Harness, number: u32, name: &str) -> Caller {
    let message = command(RequestId::Message(id(number)), "a", name, "1");
    let predecessor = number.checked_sub(1).map(id).map(Box::new);
    let order = MessageOrder { predecessor, ..MessageOrder::default() };
    let origin = Origin::Message(message.address.clone(), order);
    harness.request(EntityRequest::Command(Command { origin, ..message }))
}

#[test]
fn predecessor_is_found_in_batches_and_store() {
    let mut harness = Harness::with_defaults();
    send(&mut harness, 0, "add");
    send(&mut harness, 1, "add");
    harness.turns();
    send(&mut harness, 2, "add");
    harness.settle();
    harness.restart();
    send(&mut harness, 3, "add");
    assert_eq!(harness.state("a"), "4 ");
}

#[test]
fn message_does_not_overtake_a_missing_failed_or_rejected_one() {
    for previous in [None, Some("trap"), Some("no")] {
        let mut harness = Harness::with_defaults();
        if let Some(name) = previous {
            send(&mut harness, 0, name);
        }
        let mut refused = vec![send(&mut harness, 1, "add"), send(&mut harness, 2, "add")];
        harness.settle();
        refused.push(send(&mut harness, 1, "add"));
        assert_eq!(harness.state("a"), "0 ", "after {previous:?}");
        for caller in refused {
            assert!(matches!(harness.response(caller), Some(Response::Unavailable(_))));
        }
    }
}
