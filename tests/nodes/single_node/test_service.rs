//! An HTTP service outside the cluster.

use std::{
    net::SocketAddr,
    sync::{Arc, Mutex},
    time::Duration,
};

use serde_json::Value;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
};

/// A request that the service got.
#[derive(Debug, Clone)]
pub struct ReceivedRequest {
    path: String,
    text: String,
}

impl ReceivedRequest {
    /// The value of a header. Empty if there is none.
    pub fn header(&self, name: &str) -> String {
        let mut lines = self.text.lines();
        let value = lines.find_map(|line| line.strip_prefix(name)?.strip_prefix(": "));
        value.unwrap_or_default().to_owned()
    }

    /// The body, which is JSON.
    pub fn json(&self) -> Value {
        let (_, body) = self.text.split_once("\r\n\r\n").expect("a body");
        serde_json::from_str(body).expect("JSON")
    }
}

/// A service whose behavior depends on the path.
pub struct TestService {
    pub address: SocketAddr,
    requests: Arc<Mutex<Vec<ReceivedRequest>>>,
}

impl TestService {
    pub async fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let address = listener.local_addr().expect("an address");
        let requests = Arc::new(Mutex::new(Vec::new()));
        let received = Arc::clone(&requests);
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(respond(stream, Arc::clone(&received)));
            }
        });
        Self { address, requests }
    }

    pub fn requests(&self, path: &str) -> Vec<ReceivedRequest> {
        let requests = self.requests.lock().expect("a list");
        requests.iter().filter(|request| request.path == path).cloned().collect()
    }
}

/// Reads a request, and responds as its path demands. Then the connection is closed.
async fn respond(mut stream: TcpStream, received: Arc<Mutex<Vec<ReceivedRequest>>>) {
    let mut request = Vec::new();
    while !request.ends_with(b"}") {
        match stream.read_buf(&mut request).await {
            Ok(0) | Err(_) => return,
            Ok(_) => {}
        }
    }
    let text = String::from_utf8_lossy(&request).into_owned();
    let path = text.split(' ').nth(1).unwrap_or_default().to_owned();
    let attempt = {
        let mut received = received.lock().expect("a list");
        received.push(ReceivedRequest { path: path.clone(), text });
        received.iter().filter(|earlier| earlier.path == path).count()
    };
    let response = match path.as_str() {
        "/fail-twice" if attempt <= 2 => "500 Internal Server Error\r\ncontent-length: 0",
        "/hang" => return tokio::time::sleep(Duration::from_secs(60)).await,
        "/refuse" => "422 Unprocessable Content\r\ncontent-length: 6",
        "/redirect" => "302 Found\r\nlocation: /forbidden\r\ncontent-length: 0",
        "/endless" => "200 OK\r\ntransfer-encoding: chunked",
        "/half" => "200 OK\r\ncontent-length: 100",
        _ => "200 OK\r\ncontent-length: 6",
    };
    let head = format!("HTTP/1.1 {response}\r\nconnection: close\r\n\r\n");
    let _ = stream.write_all(head.as_bytes()).await;
    match path.as_str() {
        "/endless" => {
            let chunk = format!("10000\r\n{}\r\n", "x".repeat(0x10000));
            while stream.write_all(chunk.as_bytes()).await.is_ok() {}
        }
        "/redirect" | "/fail-twice" if attempt <= 2 => {}
        _ => drop(stream.write_all(b"\"done\"").await),
    }
}
