use std::collections::VecDeque;

use bytes::Bytes;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use stead_model::{Attempt, Message, MessageResult, Origin, Rejection, RequestId, SequenceNumber};

use super::*;
use crate::{
    requests::pipelined_messages::PipelinedMessages,
    rpc::{client::RpcTransport, codec},
};

/// What a node replies to an attempt.
enum Response {
    Command(Result<CommandReply, CallError>),
    /// The node is cut off.
    Silence,
}

/// A cluster of other nodes: its leader, and the result of each attempt.
struct FakeCluster {
    leader: Mutex<Option<NodeId>>,
    changes: watch::Sender<()>,
    /// The results of the next attempts.
    results: Mutex<VecDeque<Result<Response, RpcError>>>,
    /// The node and the command of each attempt.
    attempts: Mutex<Vec<(NodeId, Command)>>,
}

impl FakeCluster {
    fn new(
        leader: Option<u128>,
        results: impl IntoIterator<Item = Result<Response, RpcError>>,
    ) -> Arc<Self> {
        Arc::new(Self {
            leader: Mutex::new(leader.map(NodeId)),
            changes: watch::Sender::default(),
            results: Mutex::new(results.into_iter().collect()),
            attempts: Mutex::default(),
        })
    }

    fn set_leader(&self, leader: u128) {
        *self.leader.lock() = Some(NodeId(leader));
        self.changes.send_replace(());
    }

    fn remove_leader(&self) {
        *self.leader.lock() = None;
        self.changes.send_replace(());
    }

    fn attempts(&self) -> Vec<(NodeId, Command)> {
        self.attempts.lock().clone()
    }
}

/// Implements the router's dependencies by a shared fake.
struct Shared(Arc<FakeCluster>);

impl LeaderDirectory for Shared {
    fn leader(&self, _partition: PartitionId) -> Option<NodeId> {
        *self.0.leader.lock()
    }

    fn changes(&self) -> watch::Receiver<()> {
        self.0.changes.subscribe()
    }
}

impl RpcTransport for Shared {
    fn call(
        &self,
        to: NodeId,
        request: Bytes,
        _deadline: Instant,
    ) -> BoxFuture<'static, Result<Bytes, RpcError>> {
        let (_, tag, fields) = codec::split_request(&request).expect("a request");
        let commands = match tag {
            command::Command::TAG => {
                vec![codec::decode::<command::Command>(fields).expect("a command").0]
            }
            PipelinedMessages::TAG => {
                codec::decode::<PipelinedMessages>(fields).expect("messages").0
            }
            _ => panic!("only commands are sent"),
        };
        let attempts = commands.into_iter().map(|command| (to, command.into()));
        self.0.attempts.lock().extend(attempts);
        let result = self.0.results.lock().pop_front();
        let result = result.expect("no further attempt");
        Box::pin(async move {
            match result? {
                Response::Command(reply) => Ok(codec::encode_reply::<command::Command>(reply)),
                Response::Silence => std::future::pending().await,
            }
        })
    }
}

fn router(cluster: &Arc<FakeCluster>) -> Router {
    let rpc = RpcClient::new(NodeId(1), Arc::new(Shared(Arc::clone(cluster))));
    Router::new(Arc::new(Shared(Arc::clone(cluster))), PartitionCount::default(), rpc, None)
}

fn command() -> Command {
    Command {
        address: "cart/1".parse().expect("an address"),
        name: "add".into(),
        body: Bytes::from_static(b"{}"),
        request_id: RequestId::Generated(7),
        origin: Origin::Client(Attempt::First),
        trace: None,
        principal: None,
    }
}

fn reply() -> CommandReply {
    CommandReply {
        body: vec![1],
        sequence: SequenceNumber(1),
        request: RequestId::Generated(7),
        replayed: false,
    }
}

async fn send(cluster: &Arc<FakeCluster>) -> Result<CommandReply, CallError> {
    router(cluster).command(&command(), Instant::now() + Duration::from_secs(60)).await
}

#[tokio::test(start_paused = true)]
async fn refused_command_is_retried_as_first_attempt() {
    let refusal = Response::Command(Err(CallError::unavailable("no leader")));
    let cluster = FakeCluster::new(
        Some(2),
        [
            Ok(refusal),
            Err(RpcError::NotExecuted("unreachable".into())),
            Ok(Response::Command(Ok(reply()))),
        ],
    );
    assert_eq!(send(&cluster).await, Ok(reply()));
    assert!(cluster.attempts().iter().all(|(_, command)| command.origin.is_first_attempt()));
}

#[tokio::test(start_paused = true)]
async fn lost_response_makes_the_retry_look_up_the_request_id() {
    let cluster = FakeCluster::new(
        Some(2),
        [Err(RpcError::outcome_unknown("disconnected")), Ok(Response::Command(Ok(reply())))],
    );
    assert_eq!(send(&cluster).await, Ok(reply()));
    let attempts = cluster.attempts();
    let is_first: Vec<bool> =
        attempts.iter().map(|(_, command)| command.origin.is_first_attempt()).collect();
    assert_eq!(is_first, [true, false]);
    assert!(attempts.iter().all(|(_, command)| command.request_id == RequestId::Generated(7)));
}

#[tokio::test(start_paused = true)]
async fn rejection_is_final() {
    let rejection =
        Rejection { status: 422, code: "x".into(), message: "no".into(), details: None };
    let rejected = CallError::Rejected(rejection);
    let cluster = FakeCluster::new(Some(2), [Ok(Response::Command(Err(rejected.clone())))]);
    assert_eq!(send(&cluster).await, Err(rejected));
}

#[tokio::test(start_paused = true)]
async fn new_leader_is_called_without_delay() {
    let cluster = FakeCluster::new(None, [Ok(Response::Command(Ok(reply())))]);
    let started_at = Instant::now();
    let elect = async {
        tokio::time::sleep(Duration::from_millis(1_001)).await;
        cluster.set_leader(3);
    };
    let (result, ()) = tokio::join!(send(&cluster), elect);
    assert_eq!(result, Ok(reply()));
    assert_eq!(cluster.attempts().first().map(|(node, _)| *node), Some(NodeId(3)));
    assert!(started_at.elapsed() <= Duration::from_millis(1_002));
}

/// A new leader refuses requests until it has applied all committed entries.
#[tokio::test(start_paused = true)]
async fn new_leader_is_soon_called_again_after_a_refusal() {
    let refusal = Response::Command(Err(CallError::unavailable("not ready")));
    let cluster = FakeCluster::new(None, [Ok(refusal), Ok(Response::Command(Ok(reply())))]);
    let elect = async {
        tokio::time::sleep(Duration::from_millis(1_001)).await;
        cluster.set_leader(3);
        Instant::now()
    };
    let (result, elected_at) = tokio::join!(send(&cluster), elect);
    assert_eq!(result, Ok(reply()));
    assert!(elected_at.elapsed() <= RETRY_DELAYS.delay(0) + Duration::from_millis(1));
}

#[tokio::test(start_paused = true)]
async fn missing_leader_is_reported_before_the_deadline() {
    let cluster = FakeCluster::new(None, []);
    let started_at = Instant::now();
    let result = send(&cluster).await;
    assert!(matches!(result, Err(CallError::Unavailable { .. })), "{result:?}");
    assert!(started_at.elapsed() <= LEADER_TIMEOUT);
}

/// The leader died after it had replicated the command, and the next one was overloaded.
#[tokio::test(start_paused = true)]
async fn unknown_outcome_is_never_reported_as_a_refusal() {
    let unknown_command = CallError::UnknownOperation {
        entity_type: command().address.entity_type,
        kind: "command".into(),
        name: "add".into(),
        known: Vec::new(),
    };
    let refusals = [
        CallError::unavailable("no leader"),
        CallError::mailbox_full(),
        CallError::disk_full("no space"),
        CallError::DeadlinePassed,
        CallError::UnknownType(command().address.entity_type),
        unknown_command,
    ];
    for refusal in refusals {
        let lost = Err(RpcError::outcome_unknown("disconnected"));
        let refused = (0..400).map(|_| Ok(Response::Command(Err(refusal.clone()))));
        let cluster = FakeCluster::new(Some(2), [lost].into_iter().chain(refused));
        let result = send(&cluster).await;
        assert!(matches!(result, Err(CallError::OutcomeUnknown { .. })), "{refusal}: {result:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn refusal_after_unknown_outcome_is_retried() {
    let cluster = FakeCluster::new(
        Some(2),
        [
            Err(RpcError::outcome_unknown("disconnected")),
            Ok(Response::Command(Err(CallError::mailbox_full()))),
            Ok(Response::Command(Ok(reply()))),
        ],
    );
    assert_eq!(send(&cluster).await, Ok(reply()));
}

fn process_crash() -> Result<Response, RpcError> {
    let reason = "the peer closed the connection".into();
    Err(RpcError::OutcomeUnknown { reason, has_crashed: true })
}

fn engine_crash() -> Result<Response, RpcError> {
    Ok(Response::Command(Err(CallError::EngineCrashed)))
}

/// An engine that has panicked stays stopped until its node restarts.
#[tokio::test(start_paused = true)]
async fn request_is_given_up_after_two_crashes_with_an_engine() {
    for (first, second) in [
        (process_crash(), engine_crash()),
        (engine_crash(), process_crash()),
        (engine_crash(), engine_crash()),
    ] {
        let refusal = Ok(Response::Command(Err(CallError::unavailable("no leader"))));
        let cluster = FakeCluster::new(Some(2), [first, refusal, second]);
        let crashed = CallError::LeadersCrashed(vec![NodeId(2); 2]);
        assert_eq!(send(&cluster).await, Err(crashed));
        assert_eq!(cluster.attempts().len(), 3);
    }
}

#[tokio::test(start_paused = true)]
async fn coincident_crash_of_two_processes_only_delays_a_request() {
    let results = [process_crash(), process_crash(), Ok(Response::Command(Ok(reply())))];
    let cluster = FakeCluster::new(Some(2), results);
    let started_at = Instant::now();
    assert_eq!(send(&cluster).await, Ok(reply()));
    assert!(started_at.elapsed() >= Duration::from_secs(2));
}

#[tokio::test(start_paused = true)]
async fn request_that_crashed_three_processes_is_given_up() {
    let cluster = FakeCluster::new(Some(2), [process_crash(), process_crash(), process_crash()]);
    let crashed = CallError::LeadersCrashed(vec![NodeId(2); 3]);
    assert_eq!(send(&cluster).await, Err(crashed));
}

/// Two of three processes have died, so there is no leader until one has restarted. The request that
/// caused the crashes must not crash the new leader while it handles the others.
#[tokio::test(start_paused = true)]
async fn last_attempts_are_spread_after_the_election_of_a_leader() {
    const REQUESTS: usize = 100;
    let crashes = (0..2 * REQUESTS).map(|_| process_crash());
    let replies = (0..REQUESTS).map(|_| Ok(Response::Command(Ok(reply()))));
    let cluster = FakeCluster::new(Some(2), crashes.chain(replies));
    let router = router(&cluster);
    let requests = (0..REQUESTS).map(|_| async {
        let deadline = Instant::now() + Duration::from_secs(60);
        router.command(&command(), deadline).await.expect("a reply");
        Instant::now()
    });
    let elect = async {
        while cluster.attempts().len() < 2 * REQUESTS {
            tokio::time::sleep(Duration::from_micros(100)).await;
        }
        cluster.remove_leader();
        tokio::time::sleep(Duration::from_millis(4_500)).await;
        cluster.set_leader(3);
    };
    let (mut ends, ()) = tokio::join!(futures::future::join_all(requests), elect);
    ends.sort_unstable();
    ends.dedup();
    assert!(ends.len() > REQUESTS * 9 / 10, "{} different times", ends.len());
}

/// Another request may have crashed the engine.
#[tokio::test(start_paused = true)]
async fn request_is_retried_after_one_crash() {
    for crash in [process_crash(), engine_crash()] {
        let cluster = FakeCluster::new(Some(2), [crash, Ok(Response::Command(Ok(reply())))]);
        assert_eq!(send(&cluster).await, Ok(reply()));
        let is_first_attempt =
            cluster.attempts().last().map(|(_, command)| command.origin.is_first_attempt());
        assert_eq!(is_first_attempt, Some(false), "the outcome of the first attempt is unknown");
    }
}

const PIPELINE_TIMEOUT: Duration = Duration::from_millis(20);

/// Sends three pipelined events. Returns the router's result, and the number of each event that was sent.
async fn send_pipelined(
    results: impl IntoIterator<Item = Result<Response, RpcError>>,
) -> (usize, Result<CommandReply, CallError>, Vec<u8>) {
    let cluster = FakeCluster::new(Some(2), results);
    let [first, following @ ..] = [0, 1, 2].map(|number| Command {
        request_id: RequestId::Generated(number.into()),
        body: vec![number].into(),
        origin: Origin::Subscription(command().address, Default::default()),
        ..command()
    });
    let (position, result) =
        router(&cluster).send_pipeline(&first, &following, PIPELINE_TIMEOUT).await;
    (position, result, cluster.attempts().iter().map(|(_, command)| command.body[0]).collect())
}

fn handled(number: u128, result: &MessageResult) -> Result<Response, RpcError> {
    let (request, body) = (RequestId::Generated(number), Message::encode_result(result));
    Ok(Response::Command(Ok(CommandReply { request, body, ..reply() })))
}

#[tokio::test(start_paused = true)]
async fn pipeline_returns_its_last_handled_message() {
    let (position, result, sent) = send_pipelined([handled(1, &Ok(Vec::new()))]).await;
    assert_eq!((position, result.is_ok(), sent), (1, true, vec![0, 1, 2]));
}

#[tokio::test(start_paused = true)]
async fn crash_during_a_pipeline_counts_for_each_message() {
    let crashed = || Ok(Response::Command(Err(CallError::EngineCrashed)));
    let refused = Ok(Response::Command(Err(CallError::mailbox_full())));
    let results = [crashed(), handled(0, &Ok(Vec::new())), refused, crashed()];
    let (position, result, sent) = send_pipelined(results).await;
    assert!(matches!(result, Err(CallError::LeadersCrashed(leaders)) if leaders.len() == 2));
    assert_eq!((position, sent), (1, vec![0, 1, 2, 0, 1, 1]));
}

#[tokio::test(start_paused = true)]
async fn retry_of_a_pipeline_stops_at_a_rejected_event() {
    let rejection = Rejection { status: 400, code: "c".into(), message: "m".into(), details: None };
    let lost = Err(RpcError::outcome_unknown("timeout"));
    let results = [lost, handled(0, &Ok(Vec::new())), handled(1, &Err(rejection))];
    let (position, _, sent) = send_pipelined(results).await;
    assert_eq!((position, sent), (1, vec![0, 1, 2, 0, 1]));
}

#[tokio::test(start_paused = true)]
async fn each_retried_message_of_a_pipeline_has_the_whole_timeout() {
    let refused = || Ok(Response::Command(Err(CallError::unavailable("no leader"))));
    // The delays after two refusals take more than half of the timeout.
    let slow = |number| [refused(), refused(), handled(number, &Ok(Vec::new()))];
    let results = [refused()].into_iter().chain((0..3).flat_map(slow));
    let (position, result, _) = send_pipelined(results).await;
    assert_eq!((position, result.is_ok()), (2, true));
}

#[tokio::test(start_paused = true)]
async fn silent_leader_is_left_once_it_is_replaced() {
    let results = [Ok(Response::Silence), Ok(Response::Command(Ok(reply())))];
    let cluster = FakeCluster::new(Some(2), results);
    let (router, command, start) = (router(&cluster), command(), Instant::now());
    router.rpc.set_round_trip(stead_model::RoundTrip(Duration::from_millis(150)));
    let failover = async {
        tokio::time::sleep(Duration::from_secs(1)).await;
        cluster.remove_leader();
        tokio::time::sleep(Duration::from_secs(1)).await;
        cluster.set_leader(3);
    };
    let sent = router.command(&command, start + Duration::from_secs(60));
    let (result, ()) = tokio::join!(tokio::time::timeout(Duration::from_secs(3), sent), failover);
    assert_eq!(result, Ok(Ok(reply())));
    let attempts = cluster.attempts().into_iter();
    let attempts: Vec<_> =
        attempts.map(|(to, sent)| (to, sent.origin.is_first_attempt())).collect();
    assert_eq!(attempts, [(NodeId(2), true), (NodeId(3), false)]);
}
