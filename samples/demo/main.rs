//! Shows what customers notice when the node that runs their carts is killed.
//!
//! `tests/demo.sh` runs this program. Customers fill carts in a cluster of `stead up`. The
//! leader of some carts is killed with SIGKILL. Afterwards the carts' events are read from
//! another node and compared with the acknowledged commands.
//!
//! ```sh
//! stead up --data DIR &
//! stead deploy …/stead_sample_cart.wasm --manifest samples/cart/entity.toml
//! cargo run --release -p stead-demo --example demo -- DIR
//! ```

use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
    path::Path,
    process::Command,
    time::{Duration, Instant},
};

use serde_json::{Value, json};
use stead_api::{ClusterStatus, EntityStatus};
use stead_tests::{
    client::Client,
    environment,
    exactly_once::{EntityEvents, Verdict},
    load::{Load, LoadOptions, Observed, OnFailure, Servers},
    node::binary,
    recorder::acknowledged,
};

/// The number of customers. Each has a cart.
const CUSTOMERS: u64 = 48;
/// The number of different articles, which is below the limit of a cart.
const ARTICLES: u64 = 150;
const TIME_BEFORE_KILL: Duration = Duration::from_secs(5);
const TIME_AFTER_KILL: Duration = Duration::from_secs(6);

/// A node of `stead up`.
struct Node {
    name: String,
    id: String,
    ingress: SocketAddr,
    admin: SocketAddr,
}

#[tokio::main]
async fn main() {
    let directory = std::env::args().nth(1).expect("the directory of `stead up`");
    let nodes = read_nodes(Path::new(&directory));
    let client = Client::default();
    let load = start_shopping(&nodes);
    println!("{CUSTOMERS} customers put articles into their carts, on all {} nodes", nodes.len());
    tokio::time::sleep(TIME_BEFORE_KILL).await;

    let leaders_before = cart_leaders(&client, &nodes[0]).await;
    let victim = leaders_before["cart/0"].clone();
    let led: BTreeSet<&String> =
        leaders_before.iter().filter(|(_, id)| **id == victim).map(|(cart, _)| cart).collect();
    let killed = Instant::now();
    let output = Command::new(binary())
        .args(["chaos", "kill", "leader-of", "cart/0", "--data", &directory])
        .output()
        .expect("the program starts");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    print!("{}", String::from_utf8_lossy(&output.stdout));
    println!("it led {} of the carts", led.len());
    tokio::time::sleep(TIME_AFTER_KILL).await;
    let observed = load.finish().await;

    let reader = nodes.iter().find(|node| node.id != victim).expect("another node");
    let journal = read_events(&client, reader).await;
    let verdict = observed.history.check(&journal);
    print_pauses(&observed, killed, &led);
    println!("\nAcknowledged, and read from node {}:", reader.name);
    print_counts(&observed, killed, &verdict, count_duplicates(&journal));
    println!("\nThe leaders of the carts:");
    let leaders_after = cart_leaders(&client, reader).await;
    print_leaders(&nodes, &leaders_before, &leaders_after, &victim);
    assert_eq!(verdict.violations, Vec::<String>::new());
}

fn read_nodes(directory: &Path) -> Vec<Node> {
    let file = std::fs::read(directory.join("cluster.json")).expect("`stead up` runs there");
    let cluster: Value = serde_json::from_slice(&file).expect("JSON");
    let text = |node: &Value, member: &str| node[member].as_str().expect("text").to_owned();
    let address = |node: &Value, member: &str| text(node, member).parse().expect("an address");
    let nodes = cluster["nodes"].as_array().expect("nodes").iter();
    nodes
        .map(|node| Node {
            name: text(node, "name"),
            id: text(node, "id"),
            ingress: address(node, "ingress"),
            admin: address(node, "admin"),
        })
        .collect()
}

/// Starts the customers. Each tries to add an article at one node after the other until the
/// command is acknowledged.
fn start_shopping(nodes: &[Node]) -> Load {
    let servers = Servers::new(nodes.iter().map(|node| node.ingress).collect());
    let options = LoadOptions {
        callers: CUSTOMERS as usize,
        entities: (0..CUSTOMERS).map(|number| format!("cart/{number}")).collect(),
        one_entity_each: true,
        on_failure: OnFailure::Retry,
        pause: Duration::from_millis(5),
    };
    Load::start_with(options, &mut environment::random("demo"), move |command| {
        let servers = servers.clone();
        async move {
            let path = format!("/entities/{}/add-item", command.entity);
            // The serial is the price, so that it is in the event.
            let price: u64 = command.serial.parse().expect("a number");
            let sku = (price / CUSTOMERS % ARTICLES).to_string();
            let headers = [("idempotency-key", command.serial.as_str())];
            let body = json!({"sku": sku, "unit_price": price});
            acknowledged(servers.post(&path, &headers, &body).await)
        }
    })
}

/// The id of the node that leads each cart's partition.
async fn cart_leaders(client: &Client, node: &Node) -> BTreeMap<String, String> {
    let response = client.get(node.admin, "/cluster").await.expect("a response");
    let status: ClusterStatus = serde_json::from_slice(&response.body).expect("a cluster status");
    let mut leaders = BTreeMap::new();
    for number in 0..CUSTOMERS {
        let cart = format!("cart/{number}");
        let response = client.get(node.admin, &format!("/entities/{cart}")).await;
        let entity: EntityStatus =
            serde_json::from_slice(&response.expect("a response").body).expect("an entity status");
        let partition = status.partitions.iter().find(|one| one.partition == entity.partition);
        let leader = partition.expect("the cart's partition").leader.clone();
        leaders.insert(cart, leader.unwrap_or_default());
    }
    leaders
}

/// The sequence numbers and serials of all carts' events.
async fn read_events(client: &Client, node: &Node) -> EntityEvents {
    let mut journal = EntityEvents::new();
    for number in 0..CUSTOMERS {
        let cart = format!("cart/{number}");
        let mut events: Vec<(u64, String)> = Vec::new();
        loop {
            let path = format!("/entities/{cart}/events?from={}&limit=1000", events.len() + 1);
            let response = client.get(node.admin, &path).await.expect("a response");
            assert_eq!(response.status, 200, "{}", response.text());
            let page = response.json();
            let page = page["events"].as_array().expect("events");
            if page.is_empty() {
                break;
            }
            events.extend(page.iter().map(|event| {
                let sequence = event["sequence"].as_u64().expect("a number");
                (sequence, event["body"]["unit_price"].to_string())
            }));
        }
        journal.insert(cart, events);
    }
    journal
}

fn count_duplicates(journal: &EntityEvents) -> usize {
    let duplicates = |events: &Vec<(u64, String)>| {
        let serials: BTreeSet<&String> = events.iter().map(|(_, serial)| serial).collect();
        events.len() - serials.len()
    };
    journal.values().map(duplicates).sum()
}

/// Prints the longest wait of each customer whose cart was led by the killed node.
fn print_pauses(observed: &Observed, killed: Instant, led: &BTreeSet<&String>) {
    let mut pauses: Vec<Duration> = led
        .iter()
        .filter_map(|cart| {
            let latencies = observed.latencies.get(*cart)?.iter();
            let later = latencies.filter(|latency| latency.acknowledged >= killed);
            later.map(|latency| latency.acknowledged - latency.sent.max(killed)).max()
        })
        .collect();
    pauses.sort_unstable();
    let quantile = |share: f64| {
        let last = pauses.len().saturating_sub(1);
        let index = ((pauses.len() as f64 * share) as usize).min(last);
        pauses.get(index).copied().unwrap_or_default().as_millis()
    };
    println!("\nThe pause for customers whose cart was on the killed node:");
    println!("  p50 {} ms   p99 {} ms   max {} ms", quantile(0.5), quantile(0.99), quantile(1.0));
}

fn print_counts(observed: &Observed, killed: Instant, verdict: &Verdict, duplicates: usize) {
    let latencies = observed.latencies.values().flatten();
    let before = latencies.filter(|latency| latency.acknowledged < killed).count() as u64;
    let after = verdict.acknowledged - before;
    println!("  acknowledged before   {before}");
    println!("  acknowledged after    {after}");
    println!("  failed attempts       {}", observed.retries);
    println!("  events in the carts   {}", verdict.events);
    println!("  lost                  {}", verdict.violations.len().saturating_sub(duplicates));
    println!("  duplicated            {duplicates}");
    assert!(before > 0 && after > 0, "no command was acknowledged");
}

fn print_leaders(
    nodes: &[Node],
    before: &BTreeMap<String, String>,
    after: &BTreeMap<String, String>,
    victim: &str,
) {
    let count = |leaders: &BTreeMap<String, String>, id: &str| {
        leaders.values().filter(|leader| *leader == id).count()
    };
    println!("  node           carts before   carts now");
    for node in nodes {
        let (old, new) = (count(before, &node.id), count(after, &node.id));
        let killed = if node.id == victim { "   killed" } else { "" };
        println!("  {} ({})   {old:>12}   {new:>9}{killed}", node.name, &node.id[..8]);
    }
    let name = |id: &String| {
        let node = nodes.iter().find(|node| node.id == *id);
        node.map_or("no node", |node| node.name.as_str())
    };
    let moved = after.iter().filter(|(cart, _)| before.get(*cart).is_some_and(|id| id == victim));
    let moved: Vec<String> =
        moved.map(|(cart, id)| format!("{cart} to node {}", name(id))).take(8).collect();
    println!("  moved: {}", moved.join(", "));
}
