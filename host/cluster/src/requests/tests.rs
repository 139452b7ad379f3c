use std::{collections::BTreeSet, time::Duration};

use bytes::Bytes;
use serde::{Serialize, de::DeserializeOwned};
use stead_api::{
    Acknowledgement, CallError, ClusterChangeError, DeferredCommand, DeployError, EntitySnapshot,
    EventPage, FeedPage, LeasedEvent, NodeCounters,
};
use stead_consensus::GroupStatus;
use stead_model::{
    Address, Attempt, ComponentHash, EffectId, EntryId, FeedPosition, FormatLevel, LogIndex,
    MessageId, MessageOrder, MessageStream, NodeId, Origin, PartitionId, RequestId, Sender,
    SequenceNumber, SpanId, Term, TimestampMs, TraceContext, TraceId, TypeVersion,
};
use stead_node::TypeChange;
use stead_placement::Step;
use tokio::time::Instant;

use super::*;
use crate::{
    metadata::view_changes::ViewChange,
    operations::node_health::NodeHealth,
    rpc::{
        client::{RpcClient, RpcError},
        codec::{self, WithTraceStates},
        node_transport::NodeTransport,
        request::Request,
    },
    wire::{self, Wire},
};

const TIMEOUT: Duration = Duration::from_millis(300);

/// Encodes a request, and checks that it is decoded as it was.
fn request<R: Request + std::fmt::Debug>(request: R) -> Bytes {
    let bytes = codec::encode_request(R::TAG, &request, TIMEOUT);
    let (timeout, tag, fields) = codec::split_request(&bytes).expect("decoded");
    assert_eq!((timeout, tag), (TIMEOUT, R::TAG));
    assert_eq!(
        format!("{:?}", codec::decode::<R>(fields).expect("decoded")),
        format!("{request:?}")
    );
    bytes
}

/// Encodes a reply, and checks that it is decoded as it was.
fn reply<R: Request<Reply: std::fmt::Debug>>(reply: R::Reply) -> Bytes {
    let (expected, bytes) = (format!("Ok({reply:?})"), codec::encode_reply::<R>(reply));
    assert_eq!(format!("{:?}", codec::decode_reply::<R>(&bytes).expect("decoded")), expected);
    bytes
}

fn address() -> Address {
    "a/b".parse().expect("an address")
}

/// One request of each kind up to format level 2, in the order of their tags.
fn requests() -> Vec<Bytes> {
    let entity_type = || "a".parse().expect("a type");
    let (partition, node) = (PartitionId(300), NodeId(7));
    let ack_id = "7-3-512-0".parse().expect("an ack id");
    let command = wire::Command {
        address: address(),
        name: "add".into(),
        body: Bytes::from_static(&[9, 8]),
        request_id: RequestId::Generated(300),
        is_first_attempt: true,
        completed_before: EntryId::default(),
        predecessor: None,
        sender: Sender::Entity("cart/2".parse().expect("an address")),
        trace: Some(TraceContext {
            trace_id: TraceId(1 << 100),
            parent: Some(SpanId(300)),
            is_sampled: true,
        }),
        is_deferred: true,
        is_event: false,
        principal: None,
    };
    let stream = MessageStream { partition, is_response: false };
    let predecessor = Some(Box::new(MessageId { stream, effect: EffectId::default() }));
    vec![
        request(command::Command(command.clone())),
        request(pipelined_messages::PipelinedMessages(vec![wire::Command {
            predecessor,
            ..command
        }])),
        request(query::Query(stead_model::Query {
            address: address(),
            name: "n".into(),
            body: Bytes::new(),
            principal: None,
        })),
        request(events::Events { address: address(), from: 1, to: 300, count_max: 7 }),
        request(deferred_command::DeferredCommand {
            address: address(),
            request_id: RequestId::Generated(300),
            wait_ms: 300,
        }),
        request(feed::Feed(wire::FeedQuery {
            partition,
            after: FeedPosition { entry: EntryId::default(), number: 300 },
            types: [entity_type()].into(),
            count_max: 7,
            bytes_max: u64::MAX,
            wait_ms: 300,
            needs_read_index: true,
        })),
        request(trace::Trace {
            partitions: vec![partition],
            ids: vec![TraceId(1 << 100)],
            count_max: 7,
        }),
        request(snapshot::Snapshot(address())),
        request(take_snapshot::TakeSnapshot(address())),
        request(entity_status::EntityStatus(address())),
        request(timers::Timers(address())),
        request(cancel_timer::CancelTimer(address(), "t".into())),
        request(dead_letters::DeadLetters {
            partitions: vec![partition],
            of: Some("a/s".into()),
            count_max: 7,
        }),
        request(subscriptions::Subscriptions { partitions: vec![partition] }),
        request(resolve_dead_letter::ResolveDeadLetter {
            from: address(),
            id: EffectId::default(),
            is_retried: true,
        }),
        request(entities::Entities {
            partitions: vec![partition],
            entity_type: entity_type(),
            after: Some("b".parse().expect("an id")),
            count_max: 7,
        }),
        request(placement_step::PlacementStep(Step::TransferLeader {
            partition,
            from: node,
            to: NodeId(8),
        })),
        request(change_type::ChangeType(TypeChange::Rollback {
            entity_type: entity_type(),
            version: TypeVersion(300),
        })),
        request(change_view::ChangeView(ViewChange::Deploy {
            name: "v".parse().expect("a name"),
            sql: "s".into(),
        })),
        request(drain::Drain { node, force: true }),
        request(cancel_drain::CancelDrain { node }),
        request(remove_nodes::RemoveNodes([node].into())),
        request(target_placements::TargetPlacements),
        request(component::Component { component: ComponentHash([7; 32]), offset: 300 }),
        request(store_component::StoreComponent(ComponentHash([7; 32]))),
        request(sync_types::SyncTypes { through: SequenceNumber(300) }),
        request(group_statuses::GroupStatuses),
        request(node_health::NodeHealth),
        request(check_admission::CheckAdmission),
        request(reject_messages_of::RejectMessagesOf([node].into())),
        request(force_single_voter::ForceSingleVoter { partition, lost: node, above: Term(300) }),
        request(bootstrap_group::BootstrapGroup { partition }),
        request(node_counters::NodeCounters),
        request(lease_events::LeaseEvents { group: "a/g".into(), count_max: 300 }),
        request(acknowledge::Acknowledge {
            group: "a/g".into(),
            acknowledgements: vec![Acknowledgement { ack_id, rejection: Some("no".into()) }]
                .into_wire(),
        }),
        request(format_level::FormatLevel),
        request(retain_log::RetainLog {
            copied_through: [(PartitionId(2), stead_model::LogIndex(3))].into(),
        }),
        request(begin_cut::BeginCut { id: 1 }),
        request(end_cut::EndCut { id: 1 }),
        request(commits::Commits),
        request(read_replica::ReadReplica(
            PartitionId(2),
            wire::ReplicaRead::Chunk { export: 3, index: 4 },
        )),
    ]
}

/// One response of each kind up to format level 2, in the order of their tags.
fn responses() -> Vec<Bytes> {
    let snapshot = EntitySnapshot {
        sequence: SequenceNumber(300),
        version: TypeVersion(2),
        stored_at: TimestampMs(300),
        state: vec![1, 2],
    };
    let group = GroupStatus {
        term: Term(300),
        leader: Some(NodeId(7)),
        voters: [NodeId(7)].into(),
        joint_config: vec![[NodeId(7)].into()],
        learners: [NodeId(8)].into(),
        committed: LogIndex(299),
        match_index: [(NodeId(8), LogIndex(2))].into(),
        ..GroupStatus::default()
    };
    vec![
        reply::<command::Command>(Err(CallError::DeadlinePassed)),
        reply::<query::Query>(Ok(vec![9])),
        reply::<events::Events>(Ok(EventPage::default())),
        reply::<deferred_command::DeferredCommand>(Ok(Some(DeferredCommand::Finished(Ok(vec![
            9,
        ]))))),
        reply::<feed::Feed>(Ok(Some(FeedPage::default()))),
        reply::<trace::Trace>(Ok(Vec::new())),
        reply::<snapshot::Snapshot>(Ok(Some(snapshot.clone()))),
        reply::<take_snapshot::TakeSnapshot>(Ok(snapshot)),
        reply::<entity_status::EntityStatus>(Err(CallError::DeadlinePassed)),
        reply::<timers::Timers>(Ok(Vec::new())),
        reply::<cancel_timer::CancelTimer>(Ok(true)),
        reply::<dead_letters::DeadLetters>(Ok(Vec::new())),
        reply::<subscriptions::Subscriptions>(Ok(Vec::new())),
        reply::<resolve_dead_letter::ResolveDeadLetter>(Ok(false)),
        reply::<entities::Entities>(Ok(vec!["b".parse().expect("an id")])),
        reply::<placement_step::PlacementStep>(Ok(())),
        reply::<change_type::ChangeType>(Err(DeployError::Stopping)),
        reply::<change_view::ChangeView>(Ok(Some(SequenceNumber(300)))),
        reply::<drain::Drain>(Err(ClusterChangeError::Refused("no".into()))),
        reply::<remove_nodes::RemoveNodes>(Ok(())),
        reply::<target_placements::TargetPlacements>(None),
        reply::<component::Component>(Some(component::ComponentPart {
            bytes: Bytes::from_static(&[9]),
            total_bytes: 300,
        })),
        reply::<store_component::StoreComponent>(Ok(())),
        reply::<sync_types::SyncTypes>(true),
        reply::<group_statuses::GroupStatuses>(vec![(PartitionId(3), group)]),
        reply::<node_health::NodeHealth>(NodeHealth::default()),
        reply::<check_admission::CheckAdmission>(true),
        reply::<reject_messages_of::RejectMessagesOf>(()),
        reply::<force_single_voter::ForceSingleVoter>(Ok(())),
        codec::encode_refusal("no"),
        reply::<node_counters::NodeCounters>(NodeCounters {
            cpu_time_us: 300,
            ..NodeCounters::default()
        }),
        reply::<lease_events::LeaseEvents>(vec![LeasedEvent {
            ack_id: "7-3-512-0".parse().expect("an ack id"),
            cloud_event: "{}".into(),
        }]),
        reply::<acknowledge::Acknowledge>(300),
        reply::<format_level::FormatLevel>(Default::default()),
        reply::<retain_log::RetainLog>(()),
        reply::<begin_cut::BeginCut>(true),
        reply::<commits::Commits>(vec![(PartitionId(2), Default::default())]),
        reply::<read_replica::ReadReplica>(Ok(stead_api::BackupResponse::Bytes("a".into()))),
    ]
}

/// The names of replies in the golden file that differ from those of their requests.
const REPLY_NAMES: &[(&str, &str)] = &[
    ("TakeSnapshot", "SnapshotTaken"),
    ("CancelTimer", "TimerCancelled"),
    ("ResolveDeadLetter", "DeadLetterResolved"),
    ("ChangeType", "TypeChanged"),
    ("ChangeView", "ViewChanged"),
    ("RemoveNodes", "NodesRemoved"),
    ("StoreComponent", "ComponentStored"),
    ("SyncTypes", "TypesSynced"),
    ("CheckAdmission", "Admission"),
    ("RejectMessagesOf", "MessagesRejected"),
    ("ForceSingleVoter", "GroupRecovered"),
    ("LeaseEvents", "LeasedEvents"),
    ("Acknowledge", "Acknowledged"),
    ("RetainLog", "LogRetained"),
    ("BeginCut", "Paused"),
    ("ReadReplica", "ReplicaData"),
    ("DiscardSnapshot", "SnapshotDiscarded"),
    ("PipelinedMessages", "Command"),
    ("CancelDrain", "Drain"),
    ("BootstrapGroup", "GroupRecovered"),
    ("EndCut", "Paused"),
];
const TEXTS: &[&str] =
    &["0707070707070707070707070707070707070707070707070707070707070707", r#"{"type":"a"}"#];

/// The samples of a message's content, each behind its tag.
fn tagged<T: Serialize + DeserializeOwned>(name: &str, tag: u32) -> Vec<String> {
    let tag = stead_golden::line("", &postcard::to_stdvec(&tag).expect("encoded"));
    stead_golden::samples::<T>(name, TEXTS).iter().map(|line| line.replacen(' ', &tag, 1)).collect()
}

pub(super) fn golden_lines<R: Request>() -> Vec<String> {
    let name = std::any::type_name::<R>().rsplit("::").next().expect("a name");
    let reply =
        REPLY_NAMES.iter().find(|(request, _)| *request == name).map_or(name, |names| names.1);
    let requests = tagged::<R>(&format!("Request:{name}"), R::TAG);
    [requests, tagged::<<R::Reply as Wire>::Form>(&format!("Response:{reply}"), R::REPLY_TAG)]
        .concat()
}

/// Every variant at any depth has golden bytes. `STEAD_GOLDEN=make` appends those of new variants.
#[test]
fn every_variant_has_golden_bytes() {
    let lines = [
        super::golden_lines(),
        tagged::<WithTraceStates>("Request:WithTraceStates", WithTraceStates::TAG),
        tagged::<String>("Response:Refused", codec::REFUSAL_TAG),
        // The reply to a message between entities.
        stead_golden::samples::<stead_model::MessageResult>("MessageResult", TEXTS),
        // Between `stead backup` and a node.
        stead_golden::samples::<stead_api::BackupRequest>("BackupRequest", TEXTS),
        tagged::<Result<stead_api::BackupResponse, wire::CallError>>(
            "Response:ReplicaData",
            read_replica::ReadReplica::REPLY_TAG,
        ),
    ];
    let lines: BTreeSet<String> = lines.into_iter().flatten().collect();
    stead_golden::check("golden/variants.txt", &Vec::from_iter(lines));
}

/// The file has the messages of format levels 1 and 2 as they are sent, with the timeout of requests.
#[test]
fn encoding_matches_the_golden_file() {
    let requests = requests().into_iter().map(|bytes| stead_golden::line("request", &bytes));
    let responses = responses().into_iter().map(|bytes| stead_golden::line("response", &bytes));
    let lines: Vec<String> = requests.chain(responses).collect();
    let golden = std::fs::read_to_string("golden/messages.txt").expect("the golden file");
    assert_eq!(lines, golden.lines().collect::<Vec<_>>());
}

#[test]
fn every_origin_survives_the_encoding() {
    let stream = MessageStream { partition: PartitionId(3), is_response: false };
    let id = MessageId { stream, effect: EffectId::default() };
    let completed_before = EntryId { term: Term(2), index: LogIndex(9) };
    let order = || MessageOrder { completed_before, predecessor: Some(Box::new(id)) };
    for origin in [
        Origin::Client(Attempt::First),
        Origin::Client(Attempt::MaybeRepeated),
        Origin::DeferringClient(Attempt::First),
        Origin::DeferringClient(Attempt::MaybeRepeated),
        Origin::Timer("t".into()),
        Origin::Message(address(), order()),
        Origin::Subscription(address(), order()),
        Origin::Response(order()),
        Origin::Deferred(order()),
    ] {
        let request_id = origin.order().map_or(RequestId::Generated(1), |_| RequestId::Message(id));
        let (address, name, body) = (address(), "add".into(), Bytes::new());
        let command = stead_model::Command {
            address,
            name,
            body,
            request_id,
            origin,
            trace: None,
            principal: None,
        };
        assert_eq!(stead_model::Command::from(wire::Command::from(command.clone())), command);
    }
}

#[test]
fn manifest_survives_the_encoding() {
    let manifest: stead_model::Manifest = serde_json::from_str(
        r#"{"type":"cart","route":[{"method":"POST","path":"/carts/{id}","command":"add"}]}"#,
    )
    .expect("a manifest");
    let component = ComponentHash([7; 32]);
    request(change_type::ChangeType(TypeChange::Deploy { component, manifest: manifest.into() }));
}

#[tokio::test]
async fn damaged_and_unknown_requests_are_refused() {
    use check_admission::CheckAdmission;
    let removed = NodeBlocklist::default();
    let mut server = RpcServer::new(NodeId(1), removed.clone());
    server.add::<CheckAdmission>(&Arc::new(removed.clone()));
    server.add::<reject_messages_of::RejectMessagesOf>(&Arc::new(removed));
    let send = async |bytes: &[u8]| server.handle_message(NodeId(2), bytes.to_vec().into()).await;
    let admits = async |bytes: &[u8]| {
        codec::decode_reply::<CheckAdmission>(&send(bytes).await).expect("a reply")
    };
    let check = request(CheckAdmission);
    assert_eq!(admits(&check).await, Ok(true));
    for damaged in [
        &[][..],
        &[0, 200, 1],
        &[&check[..], &[0]].concat(),
        &[0, 29, 0xff, 0xff, 0xff, 0xff, 0x0f],
    ] {
        assert!(admits(damaged).await.is_err(), "{damaged:?}");
    }
    let reject = request(reject_messages_of::RejectMessagesOf([NodeId(2)].into()));
    assert!(codec::decode_reply::<CheckAdmission>(&send(&reject).await).is_err(), "another reply");
    assert_eq!(admits(&reject).await, Err("the sender was removed from the cluster".into()));
    assert_eq!(admits(&check).await, Ok(false));
}

/// A node of an earlier release would not know the request.
#[tokio::test]
async fn request_is_not_sent_below_its_level() {
    let client = RpcClient::new(NodeId(1), Arc::new(NodeTransport::default()));
    let (level, levels) = tokio::sync::watch::channel(FormatLevel::READERS);
    client.set_level(levels);
    let call = async || {
        client.call(NodeId(2), timer_failures::TimerFailures(address()), Instant::now()).await
    };
    let refused = |reason: &str| Err(RpcError::NotExecuted(reason.into()));
    assert_eq!(call().await, refused("the request needs format level 5: upgrade all nodes"));
    level.send_replace(FormatLevel::DELETIONS);
    assert_eq!(call().await, refused("this node is in no cluster yet"));
}
