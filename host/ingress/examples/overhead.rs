//! Measures the overhead of the ingress over a bare axum echo.
//!
//! Neither server does any work. In one process, the same closed-loop clients call first one and
//! then the other, several times. Only the ratio counts: the absolute figures depend on the machine
//! and include the clients.
//!
//! ```text
//! cargo run --release -p stead-ingress --example overhead [CONNECTIONS] [SECONDS]
//! ```

#[allow(dead_code, clippy::unwrap_used, reason = "the fake of the tests")]
#[path = "../tests/http/support/fake_service/mod.rs"]
mod fake_service;

use std::{
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::{Duration, Instant},
};

use fake_service::FakeService;
use stead_ingress::{IngressOptions, listen, serve_ingress};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    runtime::{Builder, Runtime},
};

const BODY: &str = r#"{"sku": "espresso-machine", "quantity": 1, "note": "as a present"}"#;
const ROUNDS: usize = 5;

fn main() {
    let mut arguments = std::env::args().skip(1);
    let mut number =
        |default| arguments.next().and_then(|text| text.parse().ok()).unwrap_or(default);
    let (connections, seconds) = (number(256), number(3));
    let servers = runtime();
    let clients = runtime();
    let (bare, ingress) = servers.block_on(async { (start_bare(), start_ingress()) });
    let echo = request("/echo");
    let command = request("/entities/cart/42/add-item");
    println!("{connections} connections, {seconds} s a round, {} bytes a body", BODY.len());
    let mut ratios = Vec::new();
    for round in 1..=ROUNDS {
        let length = Duration::from_secs(seconds as u64);
        let bare = clients.block_on(drive(bare, &echo, connections, length));
        let ingress = clients.block_on(drive(ingress, &command, connections, length));
        let ratio = ingress.per_second / bare.per_second;
        println!(
            "round {round}: bare axum {:>7.0}/s ({:.1} µs CPU each), ingress {:>7.0}/s ({:.1} µs), ratio {ratio:.2}",
            bare.per_second, bare.cpu_us, ingress.per_second, ingress.cpu_us,
        );
        ratios.push(ratio);
    }
    ratios.sort_by(f64::total_cmp);
    println!("median ratio {:.2}", ratios.get(ROUNDS / 2).copied().unwrap_or_default());
    clients.shutdown_background();
    servers.shutdown_background();
}

fn runtime() -> Runtime {
    let threads = std::thread::available_parallelism().map_or(2, usize::from);
    Builder::new_multi_thread().worker_threads(threads).enable_all().build().expect("a runtime")
}

fn start_bare() -> SocketAddr {
    let listener = listen(([127, 0, 0, 1], 0).into()).expect("a port");
    let address = listener.local_addr().expect("an address");
    let router =
        axum::Router::new().route("/echo", axum::routing::post(async |body: bytes::Bytes| body));
    tokio::spawn(async move { axum::serve(listener, router).await });
    address
}

fn start_ingress() -> SocketAddr {
    let listener = listen(([127, 0, 0, 1], 0).into()).expect("a port");
    let address = listener.local_addr().expect("an address");
    let service = FakeService::keeping_commands(false);
    service.on_command(async |command| {
        // A real service waits for its disk.
        tokio::task::yield_now().await;
        Ok(fake_service::echo(command))
    });
    tokio::spawn(serve_ingress(
        listener,
        std::future::ready(service),
        IngressOptions::default(),
        std::future::pending::<()>(),
    ));
    address
}

fn request(path: &str) -> Arc<str> {
    format!(
        "POST {path} HTTP/1.1\r\nhost: localhost\r\ncontent-type: application/json\r\ncontent-length: {}\r\n\r\n{BODY}",
        BODY.len()
    )
    .into()
}

struct Measured {
    per_second: f64,
    cpu_us: f64,
}

async fn drive(
    address: SocketAddr,
    request: &Arc<str>,
    connections: usize,
    length: Duration,
) -> Measured {
    let stop = Arc::new(AtomicBool::new(false));
    let responses = Arc::new(AtomicU64::new(0));
    let clients: Vec<_> = (0..connections)
        .map(|_| {
            let client =
                client(address, Arc::clone(request), Arc::clone(&responses), Arc::clone(&stop));
            tokio::spawn(client)
        })
        .collect();
    // Don't measure connecting and warming up.
    tokio::time::sleep(Duration::from_millis(500)).await;
    let (began, cpu, first) = (Instant::now(), cpu_time(), responses.load(Ordering::Relaxed));
    tokio::time::sleep(length).await;
    let count = (responses.load(Ordering::Relaxed) - first) as f64;
    let (took, cpu) = (began.elapsed(), cpu_time() - cpu);
    stop.store(true, Ordering::Relaxed);
    for client in clients {
        client.await.expect("no client fails").expect("no connection fails");
    }
    Measured { per_second: count / took.as_secs_f64(), cpu_us: cpu.as_secs_f64() * 1e6 / count }
}

async fn client(
    address: SocketAddr,
    request: Arc<str>,
    responses: Arc<AtomicU64>,
    stop: Arc<AtomicBool>,
) -> std::io::Result<()> {
    let mut stream = TcpStream::connect(address).await?;
    stream.set_nodelay(true)?;
    let mut buffer = vec![0; 4 << 10];
    while !stop.load(Ordering::Relaxed) {
        stream.write_all(request.as_bytes()).await?;
        let mut filled = 0;
        loop {
            let read = stream.read(buffer.get_mut(filled..).unwrap_or_default()).await?;
            assert!(read > 0, "the server closed the connection");
            filled += read;
            let response = buffer.get(..filled).unwrap_or_default();
            // Both servers echo the body, so the response is complete when it ends with the body.
            if response.ends_with(BODY.as_bytes()) {
                assert!(
                    response.starts_with(b"HTTP/1.1 200"),
                    "{}",
                    String::from_utf8_lossy(response)
                );
                break;
            }
        }
        responses.fetch_add(1, Ordering::Relaxed);
    }
    Ok(())
}

/// The CPU time of all threads of this process.
fn cpu_time() -> Duration {
    let text = std::fs::read_to_string("/proc/self/stat").unwrap_or_default();
    let after_name = text.rsplit(')').next().unwrap_or_default();
    let fields: Vec<u64> =
        after_name.split_whitespace().map(|field| field.parse().unwrap_or(0)).collect();
    let ticks: u64 = fields.get(11..13).unwrap_or_default().iter().sum();
    Duration::from_millis(ticks * 10)
}
