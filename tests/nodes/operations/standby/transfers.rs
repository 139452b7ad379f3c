//! Transfers between accounts and timers, by callers that follow redirects, and the checks of their results.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant, SystemTime},
};

use http::{Method, Uri};
use serde_json::{Value, json};
use stead_guest_builder::Build;
use stead_model::Random;
use stead_tests::{
    client::Client, cluster::Cluster, environment, node::Node, node_api::FEED_START, recorder,
    sample,
};
use tokio::task::JoinHandle;

const ACCOUNTS: u64 = 12;
const CALLERS: u64 = 4;
/// What each account has at the start.
const BALANCE: i64 = 1_000;
/// The largest amount of a transfer. Some accounts don't have so much.
const AMOUNT_MAX: u64 = 700;
/// The delay of a timer. So some timers are pending at any time.
const TIMER_MS: u64 = 1_000;
const CALL_INTERVAL: Duration = Duration::from_millis(20);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a phase of load lasts.
pub fn phase() -> Duration {
    Duration::from_secs(environment::number("STEAD_STANDBY_SECONDS", 2))
}

pub fn now_ms() -> u64 {
    SystemTime::UNIX_EPOCH.elapsed().expect("a time after 1970").as_millis() as u64
}

/// Callers that each start a transfer and a timer with the same id, again and again.
pub struct Load {
    callers: Vec<JoinHandle<()>>,
    shared: Arc<Shared>,
}

#[derive(Default)]
struct Shared {
    is_stopping: AtomicBool,
    calls: Mutex<Vec<Call>>,
}

/// An acknowledged command.
#[derive(Debug, Clone)]
pub struct Call {
    pub id: String,
    pub is_transfer: bool,
    pub acknowledged_at_ms: u64,
    pub acknowledged_by: SocketAddr,
    /// From the first attempt to the acknowledgement.
    pub duration: Duration,
}

impl Load {
    /// Deploys the types, opens the accounts, and starts callers that know only this cluster.
    pub async fn start(cluster: &Cluster, manifest: Value) -> Self {
        let node = cluster.node(0);
        for name in ["account", "transfer"] {
            sample::deploy(node, name, Build::CargoTarget).await;
        }
        sample::deploy_view(node, "account", "balances").await;
        recorder::deploy(node, manifest).await;
        for account in 0..ACCOUNTS {
            let reply = node
                .call(&format!("account/{account}"), "deposit", &json!({"amount": BALANCE}))
                .await;
            assert_eq!(reply.status, 200, "{}", reply.text());
        }
        let (shared, mut random) = (Arc::<Shared>::default(), environment::random("transfers"));
        let callers =
            (0..CALLERS).zip(cluster.ingresses().into_iter().cycle()).map(|(number, ingress)| {
                let caller = Caller {
                    ingress,
                    client: Client::new(REQUEST_TIMEOUT),
                    shared: Arc::clone(&shared),
                };
                tokio::spawn(caller.run(number, random.fork()))
            });
        Self { callers: callers.collect(), shared }
    }

    /// The commands that were acknowledged so far.
    pub fn calls(&self) -> Vec<Call> {
        self.shared.calls.lock().expect("no panic").clone()
    }

    /// Waits until a cluster has acknowledged a new command of each caller.
    pub async fn wait_served_by(&self, cluster: &Cluster) {
        let (earlier, ingresses) = (self.calls().len(), cluster.ingresses());
        let is_served = async || {
            let calls = self.calls().into_iter().skip(earlier).filter(|call| call.is_transfer);
            let served = calls.filter(|call| ingresses.contains(&call.acknowledged_by));
            let callers: BTreeSet<_> =
                served.filter_map(|call| Some(call.id.split_once('-')?.0.to_owned())).collect();
            callers.len() as u64 == CALLERS
        };
        cluster.node(0).wait_until("all callers are served", is_served).await;
    }

    /// Stops each caller after its present attempt.
    pub async fn stop(mut self) -> Vec<Call> {
        self.shared.is_stopping.store(true, Ordering::Relaxed);
        for caller in self.callers.drain(..) {
            caller.await.expect("no caller gets an unexpected response");
        }
        self.calls()
    }
}

struct Caller {
    ingress: SocketAddr,
    client: Client,
    shared: Arc<Shared>,
}

impl Caller {
    async fn run(mut self, number: u64, mut random: Random) {
        for count in 0.. {
            let id = format!("{number}-{count}");
            let from = random.below(ACCOUNTS);
            let to = (from + 1 + random.below(ACCOUNTS - 1)) % ACCOUNTS;
            let order = json!({"from": from.to_string(), "to": to.to_string(), "amount": 1 + random.below(AMOUNT_MAX)});
            let timer = json!({"serial": id, "after_ms": TIMER_MS});
            for (entity, command, body) in [
                (format!("transfer/{id}"), "start", order),
                (format!("recorder/timers-{number}"), "record-later", timer),
            ] {
                let start = Instant::now();
                if !self.send(&format!("/entities/{entity}/{command}"), &id, &body).await {
                    return;
                }
                self.shared.calls.lock().expect("no panic").push(Call {
                    id: id.clone(),
                    is_transfer: command == "start",
                    acknowledged_at_ms: now_ms(),
                    acknowledged_by: self.ingress,
                    duration: start.elapsed(),
                });
            }
            tokio::time::sleep(CALL_INTERVAL).await;
        }
    }

    /// Repeats a command until it is acknowledged. False if the load stops first.
    async fn send(&mut self, path: &str, key: &str, body: &Value) -> bool {
        while !self.shared.is_stopping.load(Ordering::Relaxed) {
            if let Ok(response) =
                self.client.post(self.ingress, path, &[("idempotency-key", key)], body).await
            {
                match response.status.as_u16() {
                    200 | 204 => return true,
                    307 => {
                        let location: Uri = response.header("location").parse().expect("a URL");
                        assert_eq!(location.path(), path);
                        self.ingress = location
                            .authority()
                            .expect("a host")
                            .as_str()
                            .parse()
                            .expect("an address");
                    }
                    429 | 503 | 504 => {}
                    _ => panic!("{path}: {}", response.text()),
                }
            }
            tokio::time::sleep(CALL_INTERVAL).await;
        }
        false
    }
}

/// The events of the load in all partitions, each with its `partition`.
pub async fn events(node: &Node) -> Vec<Value> {
    let mut events = Vec::new();
    for partition in 0..node.status().await.partitions {
        node.read_feed(partition, "account,transfer,recorder", &mut FEED_START.into(), |event| {
            events.push(event.clone());
            events.last_mut().expect("just added")["partition"] = partition.into();
        })
        .await;
    }
    events
}

/// What the journal of a cluster says about the load.
#[derive(Default)]
pub struct Ledger {
    /// The order of each transfer.
    orders: BTreeMap<String, Value>,
    /// For each transfer that has ended, whether it has moved money.
    ends: BTreeMap<String, bool>,
    timers: BTreeSet<String>,
}

impl Ledger {
    /// Waits until all transfers have ended, and all timers have fired. No step may happen twice.
    pub async fn settled(node: &Node) -> Self {
        let is_settled = async || {
            for number in 0..CALLERS {
                let timers =
                    node.admin_get(&format!("/entities/recorder/timers-{number}/timers")).await;
                if timers.json()["timers"] != json!([]) {
                    return false;
                }
            }
            let ledger = Self::read(node).await;
            ledger.orders.len() == ledger.ends.len()
        };
        node.wait_until("all transfers have ended, and all timers have fired", is_settled).await;
        Self::read(node).await
    }

    async fn read(node: &Node) -> Self {
        let mut ledger = Self::default();
        for event in events(node).await {
            let (entity_type, id) =
                event["entity"].as_str().and_then(|text| text.split_once('/')).expect("an address");
            let is_first = match (entity_type, event["name"].as_str().expect("a name")) {
                ("transfer", "started") => {
                    ledger.orders.insert(id.into(), event["body"].clone()).is_none()
                }
                ("transfer", name @ ("deposited" | "withdrawal-rejected" | "refunded")) => {
                    ledger.ends.insert(id.into(), name == "deposited").is_none()
                }
                ("recorder", _) if id.starts_with("timers-") => {
                    ledger.timers.insert(event["body"]["serial"].as_str().expect("a serial").into())
                }
                _ => true,
            };
            assert!(is_first, "it has happened twice: {event}");
        }
        ledger
    }

    /// Whether a command has taken effect.
    pub fn has(&self, call: &Call) -> bool {
        if call.is_transfer {
            self.orders.contains_key(&call.id)
        } else {
            self.timers.contains(&call.id)
        }
    }

    /// The balances that follow from the transfers. Their sum is constant.
    fn balances(&self) -> BTreeMap<String, i64> {
        let mut balances: BTreeMap<_, _> =
            (0..ACCOUNTS).map(|account| (account.to_string(), BALANCE)).collect();
        for (id, _) in self.ends.iter().filter(|(_, has_moved)| **has_moved) {
            let order = &self.orders[id];
            for (side, sign) in [("from", -1), ("to", 1)] {
                let balance = balances
                    .get_mut(order[side].as_str().expect("an account"))
                    .expect("a known account");
                *balance += sign * order["amount"].as_i64().expect("an amount");
            }
        }
        balances
    }

    /// Compares the primary's accounts with the transfers.
    pub async fn check_accounts(&self, primary: &Node) {
        assert!(self.ends.values().any(|has_moved| *has_moved), "no transfer has completed");
        for (account, balance) in self.balances() {
            assert_eq!(
                primary.get_json(&format!("/accounts/{account}")).await["balance"],
                balance,
                "{account}"
            );
        }
    }

    /// Waits until the view on each node agrees with the transfers.
    pub async fn check_views(&self, cluster: &Cluster) {
        let rows = self
            .balances()
            .into_iter()
            .map(|(account, balance)| json!({"account": account, "balance": balance}));
        let expected = Value::from_iter(rows);
        let query = json!({"sql": "select account, balance from balances order by account"});
        for node in cluster.running() {
            node.wait_until(&format!("the view has {expected}"), async || {
                node.admin_request(Method::POST, "/views/balances/query", &query).await.json()
                    == expected
            })
            .await;
        }
    }
}
