//! A real process that is suspended with SIGSTOP and resumed with SIGCONT.

use std::{
    io::{BufRead, BufReader, Read},
    net::SocketAddr,
    process::{Child, Command, Stdio},
    time::{Duration, Instant},
};

use rustix::process::{Pid, Signal, kill_process};
use stead_gossip::{
    Config, Gossip, GossipOptions, Identity, MembershipEvent, Subscription, Update, Zone,
};
use stead_model::{ClusterId, NodeId};

const CLUSTER: ClusterId = ClusterId(0xC1);
const TIMEOUT: Duration = Duration::from_secs(30);
const SEED_ADDRESS: &str = "STEAD_GOSSIP_TEST_SEED_ADDRESS";

fn start(node: u128) -> Gossip {
    let socket = Gossip::bind("127.0.0.1:0".parse().expect("an address")).expect("bound");
    let address = socket.local_addr().expect("an address");
    let identity = Identity {
        epoch: 1,
        node: NodeId(node),
        gossip: address,
        peer: address,
        ingress: address,
        zone: Zone::default(),
    };
    // Long enough for a busy machine.
    let config = Config { suspicion_timeout: Duration::from_secs(2), ..Config::default() };
    let (cluster, seed) = (Some(CLUSTER), node as u64);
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

/// The process that the test below suspends: node 3, until its standard input ends.
#[test]
#[ignore = "started by suspended_process_is_down_and_rejoins"]
fn child_process() {
    let Ok(seed) = std::env::var(SEED_ADDRESS) else { return };
    let gossip = start(3);
    gossip.join(vec![seed.parse().expect("an address")]).expect("queued");
    println!("started");
    let _ = std::io::stdin().read_to_end(&mut Vec::new());
}

struct Process(Child);

impl Process {
    fn start(seed: SocketAddr) -> Self {
        let mut child = Command::new(std::env::current_exe().expect("a path"))
            .args(["--ignored", "--exact", "child_process", "--nocapture"])
            .env(SEED_ADDRESS, seed.to_string())
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .expect("started");
        let lines = BufReader::new(child.stdout.take().expect("piped")).lines();
        let has_started = lines.map_while(Result::ok).any(|line| line.ends_with("started"));
        assert!(has_started);
        Self(child)
    }

    fn signal(&self, signal: Signal) {
        kill_process(Pid::from_child(&self.0), signal).expect("signalled");
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Waits for an event. Fails if a node other than node 3 is declared down.
async fn wait_for(events: &mut Subscription, is_wanted: impl Fn(&MembershipEvent) -> bool) {
    let wait = async {
        loop {
            let Some(Update::Event(event)) = events.next().await else {
                panic!("events were lost")
            };
            if let MembershipEvent::Down(identity) = &event.event {
                assert_eq!(identity.node, NodeId(3), "a healthy node was declared down");
            }
            if is_wanted(&event.event) {
                return;
            }
        }
    };
    tokio::time::timeout(TIMEOUT, wait).await.expect("the event");
}

#[tokio::test]
async fn suspended_process_is_down_and_rejoins() {
    let (one, two) = (start(1), start(2));
    let seed = one.members().own.gossip;
    two.join(vec![seed]).expect("queued");
    let process = Process::start(seed);
    let start = Instant::now();
    while one.members().alive().count() < 2 || two.members().alive().count() < 2 {
        assert!(start.elapsed() < TIMEOUT, "{:?}", one.members());
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    let (_, mut events) = one.subscribe();
    for _ in 0..2 {
        process.signal(Signal::STOP);
        wait_for(&mut events, |event| matches!(event, MembershipEvent::Down(_))).await;
        tokio::time::sleep(Duration::from_millis(1_500)).await;
        process.signal(Signal::CONT);
        wait_for(&mut events, |event| matches!(event, MembershipEvent::Restarted(_))).await;
        // Time for the resumed process to declare other nodes down by mistake.
        tokio::time::sleep(Duration::from_millis(1_500)).await;
    }
    for healthy in [&one, &two] {
        let members = healthy.members();
        assert_eq!((members.alive().count(), members.own.epoch), (2, 1), "it never had to rejoin");
    }
}
