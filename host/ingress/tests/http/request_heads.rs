//! Tests of clients that send large request heads slowly on many connections.
//!
//! The server runs in a process of its own, so that its memory can be measured. That process runs
//! this test program again; an environment variable tells it to be the server.

use std::{
    io::{BufRead, BufReader, Read},
    net::SocketAddr,
    process::{Child, Command, Stdio},
    time::Duration,
};

use stead_ingress::{BodyLimits, ConnectionLimits, IngressOptions};

use crate::support::{Client, FakeService, Server};

const IS_SERVER: &str = "STEAD_TEST_HEADS_SERVER";
/// The memory for the heads of requests, from which the limit on connections follows.
const HEADS_BYTES_MAX: usize = 48 << 20;
/// What the process may need besides: the connections themselves, and memory that was freed.
const OTHER_BYTES_MAX: usize = 32 << 20;
/// How often the server's memory is read, until the server has received the heads.
const SAMPLES_MAX: usize = 10_000;
/// How often it is read afterwards.
const MORE_SAMPLES: usize = 50;

fn options() -> IngressOptions {
    // No client is too slow.
    let timeout = 600_000;
    let connections =
        ConnectionLimits { head_ms_max: timeout, idle_ms_max: timeout, ..Default::default() };
    IngressOptions {
        connections: connections.within_memory(HEADS_BYTES_MAX as u64),
        bodies: BodyLimits {
            stall_ms_max: timeout,
            rate_grace_ms: timeout,
            ..BodyLimits::default()
        },
        ..IngressOptions::default()
    }
}

/// The body of the other process, not a test.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn server_of_large_heads() {
    if std::env::var_os(IS_SERVER).is_none() {
        return;
    }
    let server = Server::ingress(&FakeService::new(), options()).await;
    println!("\nlistening on {}", server.address);
    // Until the test closes our standard input.
    let closed = tokio::task::spawn_blocking(|| std::io::stdin().read(&mut [0]));
    let _ = closed.await;
}

struct ServerProcess {
    child: Child,
    address: SocketAddr,
    /// The resident memory before the heads arrive.
    initial_bytes: usize,
    /// A connection that was there before.
    other: Client,
}

impl ServerProcess {
    async fn start() -> Self {
        let mut child = Command::new(std::env::current_exe().expect("this program"))
            .args(["--exact", "request_heads::server_of_large_heads", "--nocapture"])
            .env(IS_SERVER, "1")
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .expect("a process");
        let output = BufReader::new(child.stdout.take().expect("a pipe"));
        let address = output
            .lines()
            .map_while(Result::ok)
            .find_map(|line| line.strip_prefix("listening on ")?.parse().ok())
            .expect("the server listens");
        let other = Client::connect(address).await;
        let mut server = Self { child, address, initial_bytes: 0, other };
        server.serve_other().await;
        server.initial_bytes = server.resident_bytes();
        server
    }

    fn resident_bytes(&self) -> usize {
        let path = format!("/proc/{}/statm", self.child.id());
        let text = std::fs::read_to_string(path).expect("Linux");
        let pages: usize = text.split(' ').nth(1).and_then(|p| p.parse().ok()).expect("a number");
        pages * 4_096
    }

    /// Waits until the heads take some memory, and returns the most memory that they took. Meanwhile
    /// the server handles the requests of another client.
    async fn memory_of_heads(&mut self, bytes_min: usize) -> usize {
        let (mut most, mut more_samples) = (0, MORE_SAMPLES);
        for _ in 0..SAMPLES_MAX {
            self.serve_other().await;
            most = most.max(self.resident_bytes().saturating_sub(self.initial_bytes));
            if most >= bytes_min {
                more_samples -= 1;
            }
            if more_samples == 0 {
                return most;
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        panic!("the heads take only {most} bytes");
    }

    async fn serve_other(&mut self) {
        self.other.send("POST /entities/cart/1/checkout HTTP/1.1\r\nhost: localhost\r\n\r\n").await;
        assert_eq!(self.other.response().await.expect("a response").status, 204);
    }
}

impl Drop for ServerProcess {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Sends the same bytes on many connections, and keeps the connections open.
async fn flood(address: SocketAddr, connections: usize, bytes: &[u8]) -> Vec<Client> {
    let mut clients = Vec::new();
    for _ in 0..connections {
        let mut client = Client::connect(address).await;
        client.send(bytes).await;
        clients.push(client);
    }
    clients
}

#[tokio::test]
async fn slow_http1_heads_stay_within_memory_limit() {
    let mut server = ServerProcess::start().await;
    let limits = options().connections;
    let size = usize::try_from(limits.head_bytes_max).expect("a small number");
    let start = "POST /entities/cart/1/checkout HTTP/1.1\r\nhost: localhost\r\nx: ";
    // A complete head makes the connection's buffer grow. The next head is never complete.
    let complete = format!("{start}{}\r\n\r\n", "x".repeat(size - start.len() - 8));
    let endless = format!("{start}{}", "x".repeat(size - start.len() - 8));
    let connections = limits.connections_max - 1;
    let mut clients = flood(server.address, connections, (complete + &endless).as_bytes()).await;
    for client in &mut clients {
        assert_eq!(client.response().await.expect("a response").status, 204);
    }
    let most = server.memory_of_heads(connections * size).await;
    eprintln!("{connections} slow heads: {} bytes each", most / connections);
    assert!(most < HEADS_BYTES_MAX + OTHER_BYTES_MAX, "{most} bytes");
    let mut refused = Client::connect(server.address).await;
    refused.response().await.expect("a response").problem(503, "too-many-connections");
}

/// A frame with a part of a head. The type is 1 for the first part, and 9 for all others.
fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    let length = u32::try_from(payload.len()).expect("a short frame").to_be_bytes();
    let head = [&length[1..], &[kind, flags], &stream.to_be_bytes()].concat();
    [&head, payload].concat()
}

const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";
const END_HEADERS: u8 = 4;

/// The fields of a command with many small headers, encoded with HPACK. They have almost the maximum
/// size, and take most memory.
fn many_fields() -> Vec<u8> {
    let path = b"/entities/cart/1/add-item";
    let mut fields = vec![0x83, 0x86, 0x04, u8::try_from(path.len()).expect("a short path")];
    fields.extend(path);
    fields.extend(b"\x01\x09localhost\x0f\x10\x10application/json");
    for number in 0..430_u32 {
        fields.extend(format!("\0\x04x{number:03}\0").as_bytes());
    }
    fields
}

#[tokio::test]
async fn slow_http2_heads_stay_within_memory_limit() {
    let mut server = ServerProcess::start().await;
    // The last field's value has 200,000 bytes and never ends. The server accepts five more frames.
    let endless_value = b"\0\x01x\x7f\xc1\x99\x0c";
    let mut head = [many_fields(), endless_value.to_vec()].concat();
    head.resize(16_384, b'x');
    let mut bytes = [PREFACE, &frame(1, 0, 1, &head)].concat();
    for _ in 0..5 {
        bytes.extend(frame(9, 0, 1, &[b'x'; 16_384]));
    }
    let mut incomplete = frame(9, 0, 1, &[b'x'; 16_384]);
    incomplete.pop();
    bytes.extend(incomplete);
    let connections = options().connections.connections_max / 8 - 1;
    let clients = flood(server.address, connections, &bytes).await;
    let most = server.memory_of_heads(connections * 5 * 16_384).await;
    eprintln!("{connections} slow HTTP/2 heads: {} bytes each", most / connections);
    assert!(most < HEADS_BYTES_MAX + OTHER_BYTES_MAX, "{most} bytes");
    let mut refused = Client::connect(server.address).await;
    refused.try_send(PREFACE).await;
    assert!(refused.ends().await);
    drop(clients);
}

/// A head stays in memory until the body has arrived, and an HTTP/2 connection has many requests.
#[tokio::test]
async fn heads_of_slow_bodies_stay_within_memory_limit() {
    let mut server = ServerProcess::start().await;
    let head = many_fields();
    let mut bytes = PREFACE.to_vec();
    for request in 0..200 {
        bytes.extend(frame(1, END_HEADERS, 2 * request + 1, &head));
    }
    let connections = options().connections.connections_max / 8 - 1;
    let _clients = flood(server.address, connections, &bytes).await;
    let most = server.memory_of_heads(HEADS_BYTES_MAX / 4).await;
    eprintln!("{} heads of slow bodies: {most} bytes", 200 * connections);
    assert!(most < HEADS_BYTES_MAX + OTHER_BYTES_MAX, "{most} bytes");
}
