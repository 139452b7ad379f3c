//! Clients that follow a query of a view or the events of a type. Some of them don't read what they get.

use std::{
    net::SocketAddr,
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::{Duration, Instant},
};

use serde_json::json;
use stead_tests::{node::Node, recorder};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpSocket, TcpStream},
    sync::mpsc,
};

use crate::{
    Extent,
    report::{Figure, MIB, quantiles},
    stead_bench::start_node,
};

/// The last serial of each entity. Clients that don't read ask for long rows, which soon fill the buffers of their
/// connections.
const SERIALS: &str = "
    create table serials (entity text primary key, serial text not null);
    -- on: recorder/recorded
    insert into serials values (@id, :serial) on conflict do update set serial = excluded.serial;
    -- query: all(padding integer)
    select serial, printf('%0*d', :padding, 0) as padding from serials;
";
/// The bytes of a row for clients that read, and for others.
const ROW_BYTES: u32 = 1_000;
const ROW_BYTES_NOT_READ: u32 = 200_000;
const CLIENTS: usize = 1_000;
const CLIENTS_NOT_READING: usize = 100;
/// The time between two changes of the rows.
const CHANGE_INTERVAL: Duration = Duration::from_millis(250);
const RECEIVE_TIMEOUT: Duration = Duration::from_secs(10);

/// What the clients follow.
struct Subject {
    name: &'static str,
    read_path: String,
    unread_path: String,
}

/// Measures live queries and public events, each on a node of its own.
pub async fn measure(directory: &Path, extent: Extent) -> Vec<Figure> {
    let rows = |bytes| format!("/views/serials/all?padding={bytes}");
    let queries = Subject {
        name: "a query",
        read_path: rows(ROW_BYTES),
        unread_path: rows(ROW_BYTES_NOT_READ),
    };
    let events = Subject {
        name: "events",
        read_path: "/events/recorder?start=now".into(),
        unread_path: "/events/recorder".into(),
    };
    let mut figures = measure_subject(&directory.join("queries"), extent, queries).await;
    figures.extend(measure_subject(&directory.join("events"), extent, events).await);
    figures
}

/// The time from a change until each reading client has it: first without clients that don't read, then beside them.
async fn measure_subject(data: &Path, extent: Extent, subject: Subject) -> Vec<Figure> {
    let Subject { name, read_path, unread_path } = subject;
    let node = start_node(data, &[]).await;
    recorder::deploy(&node, json!({"public-events": ["recorded"]})).await;
    // Clients that don't read ask for these events, too. They are more than a connection can buffer.
    recorder::fill(&node, "recorder/a", 50_000, false).await;
    node.deploy_view("serials", SERIALS).await;
    change(&node, 0).await;
    node.wait_until("the view answers", async || {
        let rows = node.get("/views/serials/all?padding=1").await;
        rows.status == 200 && rows.text().contains("serial-0")
    })
    .await;
    let before = node.resident_bytes();
    let (sender, mut received) = mpsc::unbounded_channel();
    let current = Arc::new(AtomicU64::new(0));
    let readers = (0..CLIENTS - CLIENTS_NOT_READING).map(|_| {
        let (sender, current, ingress) = (sender.clone(), Arc::clone(&current), node.ingress);
        let path = read_path.clone();
        tokio::spawn(async move { read(follow(ingress, &path).await, &current, &sender).await })
    });
    let readers: Vec<_> = readers.collect();
    let changes = extent.slices as u64 * extent.slice_s * 4;
    // The first change comes when all clients are connected.
    tokio::time::sleep(Duration::from_secs(3)).await;
    let mut alone = delays(&node, &mut received, &current, 1..changes).await;
    let with_readers = node.resident_bytes();
    let mut stuck = Vec::new();
    for _ in 0..CLIENTS_NOT_READING {
        stuck.push(follow(node.ingress, &unread_path).await);
    }
    // They fill the buffers of their connections.
    tokio::time::sleep(Duration::from_secs(3)).await;
    let mut beside = delays(&node, &mut received, &current, changes..2 * changes).await;
    let (with_stuck, queued) = (node.resident_bytes(), send_queue_bytes(node.ingress));
    readers.iter().for_each(tokio::task::JoinHandle::abort);
    vec![
        Figure::new(
            format!(
                "a change reaches {} clients that follow {name}, beside {CLIENTS_NOT_READING} that don't read",
                readers.len()
            ),
            quantiles(&mut beside),
        )
        .reference(format!("without these, {}", quantiles(&mut alone))),
        Figure::new(
            format!("the node's memory with {CLIENTS} clients that follow {name}"),
            format!("{:.0} MiB, and {:.0} MiB in its sockets", with_stuck / MIB, queued / MIB),
        )
        .reference(format!(
            "without the {CLIENTS_NOT_READING}, {:.0} MiB; without any, {:.0} MiB", with_readers / MIB, before / MIB
        )),
    ]
}

/// The bytes that the kernel has queued for the clients of a server. Resident memory doesn't include them.
fn send_queue_bytes(server: SocketAddr) -> f64 {
    let sockets = std::fs::read_to_string("/proc/net/tcp").expect("Linux");
    let port = format!(":{:04X}", server.port());
    let queues = sockets.lines().filter_map(|line| {
        // The fields: number, local address, remote address, state, and `SEND_QUEUE:RECEIVE_QUEUE`.
        let mut fields = line.split_whitespace();
        fields.nth(1).filter(|local| local.ends_with(&port))?;
        u32::from_str_radix(fields.nth(2)?.split_once(':')?.0, 16).ok()
    });
    queues.map(f64::from).sum()
}

async fn change(node: &Node, number: u64) {
    let serial = json!({"serial": format!("serial-{number}-")});
    let reply = node.call("recorder/a", "record", &serial).await;
    assert!(reply.status.is_success(), "{}", reply.text());
}

/// Changes the rows repeatedly. Returns how long each client waited for each change.
async fn delays(
    node: &Node,
    received: &mut mpsc::UnboundedReceiver<(u64, Instant)>,
    current: &AtomicU64,
    changes: std::ops::Range<u64>,
) -> Vec<Duration> {
    let mut delays = Vec::new();
    for number in changes {
        current.store(number, Ordering::SeqCst);
        let start = Instant::now();
        change(node, number).await;
        for _ in 0..CLIENTS - CLIENTS_NOT_READING {
            let next = tokio::time::timeout(RECEIVE_TIMEOUT, received.recv()).await;
            let (of, at) = next.expect("each client gets the change").expect("clients run");
            assert_eq!(of, number, "a client got a change twice");
            delays.push(at - start);
        }
        tokio::time::sleep(CHANGE_INTERVAL.saturating_sub(start.elapsed())).await;
    }
    delays
}

/// Follows a path over a connection with a small receive buffer.
async fn follow(ingress: SocketAddr, target: &str) -> TcpStream {
    let socket = TcpSocket::new_v4().expect("a socket");
    socket.set_recv_buffer_size(4_096).expect("a buffer");
    let mut stream = socket.connect(ingress).await.expect("the node accepts");

    let head = "host: localhost\r\naccept: text/event-stream";
    let request = format!("GET {target} HTTP/1.1\r\n{head}\r\n\r\n");
    stream.write_all(request.as_bytes()).await.expect("sent");
    stream
}

/// Reports when the present change has arrived.
async fn read(
    mut stream: TcpStream,
    current: &AtomicU64,
    sender: &mpsc::UnboundedSender<(u64, Instant)>,
) {
    let (mut text, mut last) = (Vec::new(), 0);
    while stream.read_buf(&mut text).await.is_ok_and(|count| count > 0) {
        let number = current.load(Ordering::SeqCst);
        let expected = format!("serial-{number}-");
        let has_arrived = text.windows(expected.len()).any(|part| part == expected.as_bytes());
        if number > last && has_arrived {
            last = number;
            // The benchmark may have ended.
            let _ = sender.send((number, Instant::now()));
            text.clear();
        }
    }
}
