//! Clients in a region that is cut off. They get local reads, and nothing that needs a majority.

use std::{
    collections::BTreeMap,
    fmt,
    net::SocketAddr,
    sync::atomic::{AtomicBool, AtomicU64, Ordering},
    time::{Duration, Instant},
};

use http::Method;
use serde_json::json;
use stead_tests::{
    client::{Client, Response},
    node_api::TIMEOUT,
    recorder,
};

/// The bound of [`Request::BoundedQuery`].
const STALENESS_MAX: Duration = Duration::from_secs(1);
/// The pause of a client between two requests.
const PAUSE: Duration = Duration::from_millis(25);

/// What a client sends.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Request {
    Command,
    LinearizableQuery,
    BoundedQuery,
    /// A query that must see a command that was acknowledged before the cut.
    QueryOfOwnWrite,
    QueryOfAnyAge,
}

const REQUESTS: [Request; 5] = [
    Request::Command,
    Request::LinearizableQuery,
    Request::BoundedQuery,
    Request::QueryOfOwnWrite,
    Request::QueryOfAnyAge,
];

/// One client for each kind of request. Each calls all partitions through all nodes of the region.
pub struct IsolatedClients {
    client: Client,
    /// Each node with each entity, and the sequence number of the entity's last event.
    targets: Vec<(SocketAddr, String, u64)>,
    deadline: Option<Duration>,
}

/// The latencies of requests, by their kind and their response.
#[derive(Default)]
pub struct Responses(BTreeMap<(Request, String), Vec<Duration>>);

impl IsolatedClients {
    /// Writes an entity in each partition, and waits until each node answers for it from its region.
    pub async fn prepare(
        nodes: Vec<SocketAddr>,
        partitions: u16,
        deadline: Option<Duration>,
    ) -> Self {
        static ROUNDS: AtomicU64 = AtomicU64::new(0);
        let prefix = format!("isolated-{}-", ROUNDS.fetch_add(1, Ordering::Relaxed));
        let mut clients = Self { client: Client::default(), targets: Vec::new(), deadline };
        let write = async |entity: String| {
            let written = recorder::record(&clients.client, nodes[0], &entity, "before").await;
            (entity, written.expect("the region is connected").sequence)
        };
        let entities = recorder::one_in_each_partition(&prefix, partitions);
        for (entity, sequence) in futures::future::join_all(entities.into_iter().map(write)).await {
            clients.targets.extend(nodes.iter().map(|node| (*node, entity.clone(), sequence)));
        }
        futures::future::join_all(clients.targets.iter().map(|one| clients.warm_up(one))).await;
        clients
    }

    /// A query that accepts any age is never forwarded. So its reply shows what the region has.
    async fn warm_up(&self, target: &(SocketAddr, String, u64)) {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            self.send(Request::BoundedQuery, target).await;
            let response = self.send(Request::QueryOfAnyAge, target).await;
            if response.json()["count"] == target.2 && staleness(&response).is_some() {
                return;
            }
            assert!(Instant::now() < deadline, "{target:?}: {response:?}");
            tokio::time::sleep(PAUSE).await;
        }
    }

    /// Sends requests from now, when the region has just been cut off, until `loss` ends.
    pub async fn run_during(self, loss: impl Future<Output = ()>) -> Responses {
        let (cut, has_ended) = (Instant::now(), AtomicBool::new(false));
        let clients = REQUESTS.map(|request| self.run(request, cut, &has_ended));
        let (results, ()) = tokio::join!(futures::future::join_all(clients), async {
            loss.await;
            has_ended.store(true, Ordering::Relaxed);
        });
        let mut responses = Responses::default();
        results.into_iter().for_each(|one| responses.extend(one));
        responses
    }

    async fn run(&self, request: Request, cut: Instant, has_ended: &AtomicBool) -> Responses {
        let mut responses = Responses::default();
        for target in self.targets.iter().cycle() {
            let sent = Instant::now();
            let response = self.send(request, target).await;
            let latency = sent.elapsed();
            check(request, &response, sent - cut, target.2);
            let code = response.json()["code"].as_str().map(|code| format!(" `{code}`"));
            let outcome = format!("{}{}", response.status.as_u16(), code.unwrap_or_default());
            responses.0.entry((request, outcome)).or_default().push(latency);
            if has_ended.load(Ordering::Relaxed) {
                break;
            }
            tokio::time::sleep(PAUSE).await;
        }
        responses
    }

    async fn send(&self, request: Request, target: &(SocketAddr, String, u64)) -> Response {
        let (node, entity, sequence) = target;
        let ms = |time: Duration| time.as_millis().to_string();
        let header = match request {
            Request::Command => Some(("content-type", "application/json".to_owned())),
            Request::LinearizableQuery => None,
            Request::BoundedQuery => Some(("stead-max-staleness-ms", ms(STALENESS_MAX))),
            Request::QueryOfOwnWrite => Some(("stead-min-sequence", sequence.to_string())),
            Request::QueryOfAnyAge => Some(("stead-max-staleness-ms", "any".to_owned())),
        };
        let deadline = self.deadline.map(|deadline| ("stead-deadline-ms", ms(deadline)));
        let headers = header.iter().chain(&deadline).map(|(name, value)| (*name, value.as_str()));
        let (method, operation, body) = match request == Request::Command {
            true => (Method::POST, "record", json!({"serial": "isolated"}).to_string()),
            false => (Method::GET, "totals", String::new()),
        };
        let (path, headers) = (format!("/entities/{entity}/{operation}"), Vec::from_iter(headers));
        self.client.send(method, *node, &path, &headers, body).await.expect("a response")
    }
}

/// Checks the response to a request that was sent `since_cut` after the cut.
fn check(request: Request, response: &Response, since_cut: Duration, sequence: u64) {
    let what = format!("{request:?}, {since_cut:?} after the cut: {response:?}");
    let is_refused = [503, 504].contains(&response.status.as_u16());
    match request {
        Request::Command | Request::LinearizableQuery => return assert!(is_refused, "{what}"),
        Request::BoundedQuery if is_refused => return,
        Request::BoundedQuery => {
            assert!(staleness(response).is_some_and(|age| age <= STALENESS_MAX), "{what}");
        }
        Request::QueryOfOwnWrite | Request::QueryOfAnyAge => {}
    }
    assert_eq!(response.status, 200, "{what}");
    assert_eq!(response.json()["count"], sequence, "{what}");
    // The other regions may have gone on since the cut, so the state can't be younger.
    let rounding = Duration::from_millis(1);
    assert!(staleness(response).is_some_and(|age| age + rounding >= since_cut), "{what}");
}

fn staleness(response: &Response) -> Option<Duration> {
    response.header("stead-staleness-ms").parse().ok().map(Duration::from_millis)
}

impl Responses {
    pub fn extend(&mut self, other: Self) {
        for (key, latencies) in other.0 {
            self.0.entry(key).or_default().extend(latencies);
        }
    }
}

impl fmt::Display for Responses {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "| request in the isolated region | response | count | p50 | max |")?;
        writeln!(f, "|---|---|---|---|---|")?;
        for ((request, outcome), latencies) in &self.0 {
            let mut sorted = latencies.clone();
            sorted.sort_unstable();
            let count = sorted.len();
            let (median, max) = (sorted[count / 2], sorted[count - 1]);
            writeln!(f, "| {request:?} | {outcome} | {count} | {median:.1?} | {max:.1?} |")?;
        }
        Ok(())
    }
}
