//! Money transfers between accounts. Every transfer must end, and no money may be lost or created. A view on
//! each node must have the same balances.

use std::{
    collections::BTreeMap,
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant},
};

use http::Method;
use serde_json::json;
use stead_guest_builder::Build;
use stead_model::Random;
use tokio::task::JoinHandle;

use crate::{client::Client, cluster::Cluster, node::Node, sample};

/// What each account has at the start.
const BALANCE: i64 = 1_000;
/// The largest amount of a transfer. Some accounts don't have so much.
const AMOUNT_MAX: u64 = 700;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// How long a view may take to read the last events.
const VIEW_TIMEOUT: Duration = Duration::from_secs(30);
/// How long the last transfers may take after the faults.
const END_TIMEOUT: Duration = Duration::from_secs(120);

/// Callers that each start one transfer after the other.
pub struct Transfers {
    accounts: u64,
    callers: Vec<JoinHandle<Vec<Transfer>>>,
    is_stopping: Arc<AtomicBool>,
}

/// A transfer that has ended.
struct Transfer {
    from: u64,
    to: u64,
    amount: i64,
    is_completed: bool,
}

impl Transfers {
    /// Deploys the samples, opens the accounts, and starts the callers.
    pub async fn start(
        node: &Node,
        ingresses: &[SocketAddr],
        (accounts, callers): (u64, u64),
        random: &mut Random,
    ) -> Self {
        for name in ["account", "transfer"] {
            sample::deploy(node, name, Build::CargoTarget).await;
        }
        sample::deploy_view(node, "account", "balances").await;
        for account in 0..accounts {
            let address = format!("account/{account}");
            let reply = node.call(&address, "deposit", &json!({"amount": BALANCE})).await;
            assert_eq!(reply.status, 200, "{}", reply.text());
        }
        let is_stopping = Arc::<AtomicBool>::default();
        let start = |number| {
            let caller = Caller {
                number,
                accounts,
                ingresses: ingresses.to_vec(),
                random: random.fork(),
                client: Client::new(REQUEST_TIMEOUT),
            };
            tokio::spawn(caller.run(Arc::clone(&is_stopping)))
        };
        Self { accounts, callers: (0..callers).map(start).collect(), is_stopping }
    }

    /// Lets each caller end after its present transfer.
    pub fn stop(&self) {
        self.is_stopping.store(true, Ordering::Relaxed);
    }

    /// Waits for the last transfers, compares the balances with them, and returns the violations.
    pub async fn finish(self, cluster: &Cluster) -> Vec<String> {
        self.stop();
        let (mut transfers, mut violations) = (Vec::new(), Vec::new());
        let callers = futures::future::join_all(self.callers);
        match tokio::time::timeout(END_TIMEOUT, callers).await {
            Ok(ended) => ended.into_iter().for_each(|one| transfers.extend(one.expect("no panic"))),
            Err(_) => violations.push(format!("transfers have not ended within {END_TIMEOUT:?}")),
        }
        let mut balances: BTreeMap<u64, i64> =
            (0..self.accounts).map(|account| (account, BALANCE)).collect();
        for transfer in transfers.iter().filter(|transfer| transfer.is_completed) {
            *balances.entry(transfer.from).or_default() -= transfer.amount;
            *balances.entry(transfer.to).or_default() += transfer.amount;
        }
        let completed = transfers.iter().filter(|transfer| transfer.is_completed).count();
        println!(
            "{} transfers between {} accounts ended, {completed} of them completed",
            transfers.len(),
            self.accounts
        );
        if completed <= transfers.len() / 10 || completed == transfers.len() {
            violations.push("too few transfers completed, or none was rejected".into());
        }
        for (account, balance) in &balances {
            let found = cluster.node(0).get_json(&format!("/accounts/{account}")).await;
            if found["balance"] != *balance {
                violations.push(format!("account {account} has {found}, not {balance}"));
            }
        }
        for (number, node) in cluster.running().enumerate() {
            if let Err(error) = check_view(node, &balances).await {
                violations.push(format!("the view on node {number}: {error}"));
            }
        }
        violations
    }
}

/// Compares the balances in a node's view, once it has read all events.
async fn check_view(node: &Node, expected: &BTreeMap<u64, i64>) -> Result<(), String> {
    let deadline = Instant::now() + VIEW_TIMEOUT;
    let query = json!({"sql": "select account, balance from balances"});
    loop {
        let response = node.admin_request(Method::POST, "/views/balances/query", &query).await;
        let rows = response.json();
        let rows = rows.as_array().map(Vec::as_slice).unwrap_or_default();
        let row = |row: &serde_json::Value| {
            Some((row["account"].as_str()?.parse().ok()?, row["balance"].as_i64()?))
        };
        let found: BTreeMap<u64, i64> = rows.iter().filter_map(row).collect();
        if found == *expected {
            return Ok(());
        }
        if Instant::now() >= deadline {
            let wrong =
                expected.iter().filter(|(account, balance)| found.get(account) != Some(balance));
            let wrong = wrong.count();
            return Err(format!(
                "{wrong} balances are wrong; {}: {}",
                response.status,
                response.text()
            ));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

struct Caller {
    number: u64,
    accounts: u64,
    ingresses: Vec<SocketAddr>,
    random: Random,
    client: Client,
}

impl Caller {
    async fn run(mut self, is_stopping: Arc<AtomicBool>) -> Vec<Transfer> {
        let mut ended = Vec::new();
        while !is_stopping.load(Ordering::Relaxed) {
            let path = format!("/transfers/{}-{}", self.number, ended.len());
            let from = self.random.below(self.accounts);
            let to = (from + 1 + self.random.below(self.accounts - 1)) % self.accounts;
            let amount = 1 + self.random.below(AMOUNT_MAX) as i64;
            let order = json!({"from": from.to_string(), "to": to.to_string(), "amount": amount});
            // After an attempt without a response, the transfer may have been started: status 409.
            while !matches!(
                self.send(Method::PUT, &path, &order.to_string()).await,
                Some((200 | 204 | 409, _))
            ) {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
            let is_completed = loop {
                if let Some((200, transfer)) = self.send(Method::GET, &path, "").await {
                    match transfer["step"].as_str() {
                        Some("completed") => break true,
                        Some("failed") => break false,
                        _ => {}
                    }
                }
                tokio::time::sleep(POLL_INTERVAL).await;
            };
            ended.push(Transfer { from, to, amount, is_completed });
        }
        ended
    }

    /// Sends a request to any node. Returns the status and the body if there is a response.
    async fn send(
        &mut self,
        method: Method,
        path: &str,
        body: &str,
    ) -> Option<(u16, serde_json::Value)> {
        let ingress = *self.random.choose(&self.ingresses)?;
        let headers = [("content-type", "application/json")];
        let sent = self.client.send(method, ingress, path, &headers, body.to_owned()).await;
        let response = sent.ok()?;
        Some((response.status.as_u16(), serde_json::from_slice(&response.body).unwrap_or_default()))
    }
}
