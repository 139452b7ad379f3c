use stead_model::{
    EffectId, EntryId, FeedPosition, LogIndex, MessageId, MessageStream, Sender, SpanId,
    TimestampMs, TraceContext, TypeVersion,
};
use stead_node::TypeChange;

use super::*;

fn address() -> Address {
    "a/b".parse().expect("an address")
}

/// One request of each kind up to format level 2, in the order of the enum.
fn requests() -> Vec<Request> {
    let entity_type = || "a".parse().expect("a type");
    let (partition, node) = (PartitionId(300), NodeId(7));
    let ack_id = "7-3-512-0".parse().expect("an ack id");
    let command = Command {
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
        Request::Command(command.clone()),
        Request::PipelinedMessages(vec![Command { predecessor, ..command }]),
        Request::Query(Query {
            address: address(),
            name: "n".into(),
            body: Bytes::new(),
            principal: None,
        }),
        Request::Events { address: address(), from: 1, to: 300, count_max: 7 },
        Request::DeferredCommand {
            address: address(),
            request_id: RequestId::Generated(300),
            wait_ms: 300,
        },
        Request::Feed(FeedQuery {
            partition,
            after: FeedPosition { entry: EntryId::default(), number: 300 },
            types: [entity_type()].into(),
            count_max: 7,
            bytes_max: u64::MAX,
            wait_ms: 300,
            needs_read_index: true,
        }),
        Request::Trace { partitions: vec![partition], ids: vec![TraceId(1 << 100)], count_max: 7 },
        Request::Snapshot(address()),
        Request::TakeSnapshot(address()),
        Request::EntityStatus(address()),
        Request::Timers(address()),
        Request::CancelTimer(address(), "t".into()),
        Request::DeadLetters { partitions: vec![partition], of: Some("a/s".into()), count_max: 7 },
        Request::Subscriptions { partitions: vec![partition] },
        Request::ResolveDeadLetter { from: address(), id: EffectId::default(), is_retried: true },
        Request::Entities {
            partitions: vec![partition],
            entity_type: entity_type(),
            after: Some("b".parse().expect("an id")),
            count_max: 7,
        },
        Request::PlacementStep(Step::TransferLeader { partition, from: node, to: NodeId(8) }),
        Request::ChangeType(TypeChange::Rollback {
            entity_type: entity_type(),
            version: TypeVersion(300),
        }),
        Request::ChangeView(ViewChange::Deploy {
            name: "v".parse().expect("a name"),
            sql: "s".into(),
        }),
        Request::Drain { node, force: true },
        Request::CancelDrain { node },
        Request::RemoveNodes([node].into()),
        Request::TargetPlacements,
        Request::Component { component: ComponentHash([7; 32]), offset: 300 },
        Request::StoreComponent(ComponentHash([7; 32])),
        Request::SyncTypes { through: SequenceNumber(300) },
        Request::GroupStatuses,
        Request::NodeHealth,
        Request::CheckAdmission,
        Request::RejectMessagesOf([node].into()),
        Request::ForceSingleVoter { partition, lost: node, above: Term(300) },
        Request::BootstrapGroup { partition },
        Request::NodeCounters,
        Request::LeaseEvents { group: "a/g".into(), count_max: 300 },
        Request::Acknowledge {
            group: "a/g".into(),
            acknowledgements: vec![Acknowledgement { ack_id, rejection: Some("no".into()) }],
        },
        Request::FormatLevel,
        Request::RetainLog { copied_through: [(PartitionId(2), stead_model::LogIndex(3))].into() },
        Request::BeginCut { id: 1 },
        Request::EndCut { id: 1 },
        Request::Commits,
        Request::ReadReplica(PartitionId(2), stead_api::ReplicaRead::Chunk { export: 3, index: 4 }),
    ]
}

/// One response of each kind up to format level 2, in the order of the enum.
fn responses() -> Vec<Response> {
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
        Response::Command(Err(CallError::DeadlinePassed)),
        Response::Query(Ok(vec![9])),
        Response::Events(Ok(EventPage::default())),
        Response::DeferredCommand(Ok(Some(DeferredCommand::Finished(Ok(vec![9]))))),
        Response::Feed(Ok(Some(FeedPage::default()))),
        Response::Trace(Ok(Vec::new())),
        Response::Snapshot(Ok(Some(snapshot.clone()))),
        Response::SnapshotTaken(Ok(snapshot)),
        Response::EntityStatus(Err(CallError::DeadlinePassed)),
        Response::Timers(Ok(Vec::new())),
        Response::TimerCancelled(Ok(true)),
        Response::DeadLetters(Ok(Vec::new())),
        Response::Subscriptions(Ok(Vec::new())),
        Response::DeadLetterResolved(Ok(false)),
        Response::Entities(Ok(vec!["b".parse().expect("an id")])),
        Response::PlacementStep(Ok(())),
        Response::TypeChanged(Err(DeployError::Stopping)),
        Response::ViewChanged(Ok(Some(SequenceNumber(300)))),
        Response::Drain(Err(ClusterChangeError::Refused("no".into()))),
        Response::NodesRemoved(Ok(())),
        Response::TargetPlacements(None),
        Response::Component(Some(ComponentPart {
            bytes: Bytes::from_static(&[9]),
            total_bytes: 300,
        })),
        Response::ComponentStored(Ok(())),
        Response::TypesSynced(true),
        Response::GroupStatuses(vec![(PartitionId(3), group)]),
        Response::NodeHealth(NodeHealth::default()),
        Response::Admission(true),
        Response::MessagesRejected(()),
        Response::GroupRecovered(Ok(())),
        Response::Refused("no".into()),
        Response::NodeCounters(NodeCounters { cpu_time_us: 300, ..NodeCounters::default() }),
        Response::LeasedEvents(vec![LeasedEvent {
            ack_id: "7-3-512-0".parse().expect("an ack id"),
            cloud_event: "{}".into(),
        }]),
        Response::Acknowledged(300),
        Response::FormatLevel(Default::default()),
        Response::LogRetained(()),
        Response::Paused(true),
        Response::Commits(vec![(PartitionId(2), Default::default())]),
        Response::ReplicaData(Ok(stead_api::BackupResponse::Bytes("a".into()))),
    ]
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Every variant at any depth has golden bytes. `STEAD_GOLDEN=make` appends those of new variants.
#[test]
fn every_variant_has_golden_bytes() {
    use stead_golden::samples;
    let texts =
        ["0707070707070707070707070707070707070707070707070707070707070707", r#"{"type":"a"}"#];
    let lines = [
        samples::<Request>("Request", &texts),
        samples::<Response>("Response", &texts),
        // The reply to a message between entities.
        samples::<stead_model::MessageResult>("MessageResult", &texts),
        // Between `stead backup` and a node.
        samples::<stead_api::BackupRequest>("BackupRequest", &texts),
    ];
    stead_golden::check("golden/variants.txt", &lines.concat());
}

/// The file has the messages of format levels 1 and 2 as they are sent, with the timeout of requests.
#[test]
fn encoding_matches_the_golden_file() {
    let timeout = Duration::from_millis(300);
    let requests =
        requests().into_iter().map(|r| format!("request {}", hex(&encode_request(&r, timeout))));
    let responses =
        responses().into_iter().map(|r| format!("response {}", hex(&encode_response(&r))));
    let lines: Vec<String> = requests.chain(responses).collect();
    let path = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("golden/messages.txt");
    let golden = std::fs::read_to_string(&path).expect("the golden file");
    assert_eq!(lines, golden.lines().collect::<Vec<_>>());
}

#[test]
fn messages_are_decoded_as_encoded() {
    for (kind, request) in requests().iter().enumerate() {
        let bytes = encode_request(request, Duration::from_millis(5));
        assert_eq!(bytes.get(1).copied().map(usize::from), Some(kind), "{request:?}");
        let (decoded, timeout) = decode_request(&bytes).expect("decoded");
        assert_eq!(format!("{decoded:?}"), format!("{request:?}"));
        assert_eq!(timeout, Duration::from_millis(5));
    }
    for response in responses() {
        let decoded = decode_response(&encode_response(&response)).expect("decoded");
        assert_eq!(format!("{decoded:?}"), format!("{response:?}"));
    }
}

#[test]
fn manifest_survives_the_encoding() {
    let manifest: stead_model::Manifest = serde_json::from_str(
        r#"{"type":"cart","route":[{"method":"POST","path":"/carts/{id}","command":"add"}]}"#,
    )
    .expect("a manifest");
    let change =
        TypeChange::Deploy { component: ComponentHash([7; 32]), manifest: manifest.into() };
    let bytes = encode_request(&Request::ChangeType(change.clone()), Duration::ZERO);
    let (decoded, _) = decode_request(&bytes).expect("decoded");
    assert!(matches!(decoded, Request::ChangeType(decoded) if decoded == change));
}

#[test]
fn damaged_messages_are_errors() {
    assert!(decode_request(&[]).is_err());
    assert!(decode_request(&[0, 200, 1]).is_err(), "there is no such kind");
    let request = encode_request(&Request::Commits, Duration::ZERO);
    assert!(decode_request(&[&request[..], &[0]].concat()).is_err(), "one byte too many");
    assert!(decode_request(&[0, 0, 0xff, 0xff, 0xff, 0xff, 0x0f]).is_err());
}
