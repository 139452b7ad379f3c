//! Gossip over real sockets on loopback.

use std::{
    net::{SocketAddr, UdpSocket},
    time::{Duration, Instant},
};

use stead_gossip::{
    Config, Gossip, GossipError, GossipOptions, IdentifyError, Identity, Liveness, MemberList,
    MembershipEvent, Update, Zone,
};
use stead_model::{ClusterId, LinkDelays, NodeId, RoundTrip};

const CLUSTER: ClusterId = ClusterId(0xC1);
/// Longer than any step takes, also on a busy machine.
const TIMEOUT: Duration = Duration::from_secs(30);

fn socket() -> (UdpSocket, SocketAddr) {
    let socket = Gossip::bind("127.0.0.1:0".parse().expect("an address")).expect("bound");
    let address = socket.local_addr().expect("an address");
    (socket, address)
}

fn identity(node: u128, gossip: SocketAddr, epoch: u64) -> Identity {
    let zone = Zone::new("zone-a").expect("a zone");
    Identity { epoch, node: NodeId(node), gossip, peer: gossip, ingress: gossip, zone }
}

fn start_at(node: u128, socket: UdpSocket, epoch: u64, cluster: Option<ClusterId>) -> Gossip {
    let identity = identity(node, socket.local_addr().expect("an address"), epoch);
    let (config, seed) = (Config::default(), node as u64);
    Gossip::start(GossipOptions {
        config,
        identity,
        cluster,
        socket,
        seed,
        secret: None,
        delays: None,
    })
    .expect("started")
}

fn start(node: u128, cluster: Option<ClusterId>) -> (Gossip, SocketAddr) {
    let (socket, address) = socket();
    (start_at(node, socket, 1, cluster), address)
}

/// Waits until a node considers exactly these other nodes alive.
async fn wait_for_alive(gossip: &Gossip, nodes: &[u128]) {
    let start = Instant::now();
    while !has_alive(&gossip.members(), nodes) {
        assert!(start.elapsed() < TIMEOUT, "not {nodes:?}: {:#?}", gossip.members());
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

fn has_alive(members: &MemberList, nodes: &[u128]) -> bool {
    members.alive().map(|member| member.identity.node.get()).eq(nodes.iter().copied())
}

/// Three nodes that know each other.
async fn cluster() -> [(Gossip, SocketAddr); 3] {
    let nodes = [1, 2, 3].map(|node| start(node, Some(CLUSTER)));
    for (gossip, _) in &nodes {
        gossip.join(vec![nodes[0].1]).expect("queued");
    }
    wait_for_alive(&nodes[0].0, &[2, 3]).await;
    wait_for_alive(&nodes[1].0, &[1, 3]).await;
    wait_for_alive(&nodes[2].0, &[1, 2]).await;
    nodes
}

/// A socket on `[::]` gets IPv4 datagrams from addresses such as `::ffff:127.0.0.1`.
#[tokio::test]
async fn dual_stack_node_sees_plain_ipv4_addresses() {
    let Ok(socket) = Gossip::bind("[::]:0".parse().expect("an address")) else {
        return eprintln!("skipped: this machine has no IPv6");
    };
    let address = SocketAddr::from(([127, 0, 0, 1], socket.local_addr().expect("bound").port()));
    let (config, identity) = (Config::default(), identity(1, address, 1));
    let options = GossipOptions {
        config,
        identity,
        cluster: None,
        socket,
        seed: 1,
        secret: None,
        delays: None,
    };
    let dual_stack = Gossip::start(options).expect("started");
    let (other, other_address) = start(2, None);
    for (sender, from, receiver, to) in [
        (&other, other_address, &dual_stack, address),
        (&dual_stack, address, &other, other_address),
    ] {
        let (_, mut events) = receiver.subscribe();
        sender.send_bootstrap(to, vec![1]).expect("queued");
        let update = tokio::time::timeout(TIMEOUT, events.next()).await.expect("an event");
        let Update::Event(event) = update.expect("running") else { panic!("lagged") };
        assert_eq!(event.event, MembershipEvent::BootstrapMessage { from, body: [1].into() });
    }
}

#[tokio::test]
async fn failed_node_is_declared_down() {
    let [(one, _), (two, _), (three, address)] = cluster().await;
    let (_, mut events) = one.subscribe();
    drop(three);
    let down = async {
        loop {
            match events.next().await.expect("running") {
                Update::Event(event) => {
                    if let MembershipEvent::Down(identity) = event.event {
                        break identity;
                    }
                }
                Update::Lagged(members) => panic!("lagged up to {}", members.sequence),
            }
        }
    };
    let down = tokio::time::timeout(TIMEOUT, down).await.expect("an event");
    assert_eq!((down.node, down.gossip), (NodeId(3), address));
    wait_for_alive(&two, &[1]).await;
    let members = one.members();
    assert_eq!(members.member(NodeId(3)).expect("remembered").liveness, Liveness::Down);
    let counters = one.counters();
    assert!(counters.sent > 0 && counters.received > 0);
    assert_eq!(counters.internal_errors, 0);
}

#[tokio::test]
async fn restarted_node_is_alive_with_its_new_epoch() {
    let [(one, _), (two, _), (three, address)] = cluster().await;
    drop(three);
    wait_for_alive(&one, &[2]).await;
    let socket = Gossip::bind(address).expect("a free port");
    let three = start_at(3, socket, 2, Some(CLUSTER));
    three.join(vec![one.members().own.gossip]).expect("queued");
    wait_for_alive(&one, &[2, 3]).await;
    wait_for_alive(&two, &[1, 3]).await;
    wait_for_alive(&three, &[1, 2]).await;
    let members = one.members();
    assert_eq!(members.member(NodeId(3)).expect("known").identity.epoch, 2);
}

#[tokio::test]
async fn leaving_node_is_down_and_its_thread_stops() {
    let [(one, _), (two, _), (three, _)] = cluster().await;
    let (_, mut events) = three.subscribe();
    three.leave().await.expect("left");
    wait_for_alive(&one, &[2]).await;
    wait_for_alive(&two, &[1]).await;
    let mut last = None;
    while let Some(Update::Event(event)) = events.next().await {
        last = Some(event.event);
    }
    assert_eq!(last, Some(MembershipEvent::Left));
    let start = Instant::now();
    while three.is_running() {
        assert!(start.elapsed() < TIMEOUT);
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    assert_eq!(three.probe_now(NodeId(1)), Err(GossipError::Stopped));
    assert_eq!(three.leave().await, Err(GossipError::Stopped));
    assert_eq!(three.subscribe().1.next().await, None);
}

#[tokio::test]
async fn node_identifies_a_cluster_and_enters_it() {
    let (one, one_address) = start(1, Some(CLUSTER));
    let (two, two_address) = start(2, None);
    let found = two.identify(one_address).await.expect("a response");
    assert_eq!((found.cluster, found.identity.node), (Some(CLUSTER), NodeId(1)));
    let found = one.identify(two_address).await.expect("a response");
    assert_eq!((found.cluster, found.identity.node), (None, NodeId(2)));
    let (closed, unused) = socket();
    drop(closed);
    assert_eq!(two.identify(unused).await, Err(IdentifyError::NoResponse { address: unused }));

    two.join(vec![one_address]).expect("queued");
    two.enter(CLUSTER).await.expect("entered");
    wait_for_alive(&one, &[2]).await;
    wait_for_alive(&two, &[1]).await;
    assert_eq!(two.members().cluster, Some(CLUSTER));
    let refused = two.enter(ClusterId(9)).await;
    assert!(matches!(refused, Err(GossipError::Enter(_))), "{refused:?}");
}

#[tokio::test]
async fn slow_subscriber_gets_the_current_members() {
    let (one, address) = start(1, Some(CLUSTER));
    let (before, mut slow) = one.subscribe();
    // Each response is an event. These are more than are kept.
    for _ in 0..400 {
        one.identify(address).await.expect("a response");
    }
    let (two, _) = start(2, Some(CLUSTER));
    two.join(vec![address]).expect("queued");
    wait_for_alive(&one, &[2]).await;
    let Some(Update::Lagged(members)) = slow.next().await else { panic!("no event was lost") };
    assert!(members.sequence > before.sequence + 300);
    assert!(has_alive(&members, &[2]), "the list includes the lost events");
    one.identify(address).await.expect("a response");
    let Some(Update::Event(event)) = slow.next().await else { panic!("the next event") };
    assert!(event.sequence > members.sequence);
}

#[tokio::test]
async fn invalid_datagrams_are_counted_and_have_no_effect() {
    let [(one, address), (two, _), (three, _)] = cluster().await;
    let (sender, _) = socket();
    for length in 0..2_000_usize {
        let bytes: Vec<u8> = (0..length).map(|i| (i * length) as u8).collect();
        sender.send_to(&bytes, address).expect("sent");
        if length.is_multiple_of(50) {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    }
    let start = Instant::now();
    while one.counters().dropped.invalid < 1_000 {
        assert!(start.elapsed() < TIMEOUT, "{:?}", one.counters());
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    for (gossip, others) in [(&one, [2, 3]), (&two, [1, 3]), (&three, [1, 2])] {
        wait_for_alive(gossip, &others).await;
    }
}

#[test]
fn last_dropped_handle_stops_the_thread() {
    let (gossip, address) = start(1, Some(CLUSTER));
    // Commands need no async runtime.
    gossip.join(vec![address]).expect("queued");
    gossip.probe_now(NodeId(2)).expect("queued");
    let clone = gossip.clone();
    drop(gossip);
    assert!(clone.is_running());
    drop(clone);
    Gossip::bind(address).expect("the port is free");
}

#[test]
fn start_errors_name_the_cause() {
    let (socket, address) = socket();
    let error = Gossip::bind(address).expect_err("in use").to_string();
    assert!(error.contains(&address.to_string()) && error.contains("other process"), "{error}");
    let mut identity = identity(1, address, 1);
    identity.peer.set_port(0);
    let (config, cluster, seed) = (Config::default(), None, 1);
    let options =
        GossipOptions { config, identity, cluster, socket, seed, secret: None, delays: None };
    let error = Gossip::start(options).expect_err("no port").to_string();
    assert!(error.contains("peer address"), "{error}");
    let (gossip, _) = start(1, None);
    assert_eq!(gossip.join(vec![address; 65]), Err(GossipError::TooManySeeds(65)));
}

#[tokio::test]
async fn datagrams_between_regions_are_delayed() {
    let round_trip = Duration::from_millis(400);
    let start = |node, region: &str| {
        let (socket, address) = socket();
        let options = GossipOptions {
            config: Config::for_round_trip(RoundTrip(round_trip)),
            identity: identity(node, address, 1),
            cluster: Some(CLUSTER),
            socket,
            seed: node as u64,
            secret: Some("a".repeat(44).parse().expect("a secret")),
            delays: Some(LinkDelays {
                own: region.parse().expect("a region"),
                round_trips: [].into(),
                default_round_trip: round_trip,
                jitter: Duration::ZERO,
            }),
        };
        (Gossip::start(options).expect("started"), address)
    };
    let ((near, _), (far, address)) = (start(1, "eu"), start(2, "us"));
    // The first request also starts the sessions.
    for round_trips in [3, 1] {
        let start = Instant::now();
        near.identify(address).await.expect("a response");
        let measured = start.elapsed().div_duration_f64(round_trip);
        assert_eq!(measured.round(), f64::from(round_trips), "{measured}");
    }
    near.join(vec![address]).expect("queued");
    wait_for_alive(&near, &[2]).await;
    wait_for_alive(&far, &[1]).await;
}
