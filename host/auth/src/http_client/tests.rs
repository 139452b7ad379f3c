//! What servers and proxies receive.

use std::net::{IpAddr, SocketAddr};

use tokio::{
    io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader},
    net::TcpListener,
    sync::mpsc,
};

use super::*;

/// Serves one connection, as a host or as a proxy, and reports the heads of its first two requests in lower case.
async fn serve() -> (SocketAddr, mpsc::UnboundedReceiver<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let (address, (heads, received)) =
        (listener.local_addr().expect("an address"), mpsc::unbounded_channel());
    tokio::spawn(async move {
        let mut stream = BufReader::new(listener.accept().await.expect("a client").0);
        for _ in 0..2 {
            let mut head = String::new();
            // A handshake of TLS starts with the byte 22.
            if !matches!(stream.fill_buf().await, Ok([b'A'..=b'Z', ..])) {
                return;
            }
            while stream.read_line(&mut head).await.expect("a line") > 2 {}
            heads.send(head.to_ascii_lowercase()).expect("the test runs");
            stream.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n").await.expect("sent");
        }
    });
    (address, received)
}

/// Sends a request without a body, and returns the heads that the server got, and the innermost error.
async fn send(
    method: Method,
    url: &str,
    is_proxied: bool,
    check: Option<fn(IpAddr) -> bool>,
) -> (Vec<String>, String) {
    let (address, mut received) = serve().await;
    let proxy = if is_proxied { format!("http://ann:s%40fe@{address}") } else { String::new() };
    let client = HttpClient::new(HttpClientOptions {
        proxies: Proxies::for_service("PROXY", &proxy, ""),
        address_check: check.map(|check| Arc::new(check) as AddressCheck),
        ..HttpClientOptions::new(false)
    });
    let url = url.replace("SERVER", &address.to_string());
    let request =
        Request::builder().method(method).uri(url).body(String::new()).expect("a request");
    let result = tokio::time::timeout(Duration::from_secs(20), client.request(request)).await;
    let error = result.expect("a result in time").err().map(|error| format!("{error:?}"));
    (std::iter::from_fn(|| received.try_recv().ok()).collect(), error.unwrap_or_default())
}

const CREDENTIALS: &str = "proxy-authorization: basic yw5uonnazmu=\r\n";

#[tokio::test]
async fn request_has_a_user_agent_and_a_length() {
    for (method, has_length) in [(Method::POST, true), (Method::PUT, true), (Method::GET, false)] {
        let (heads, error) = send(method, "http://SERVER/a", false, None).await;
        let [head] = heads.as_slice() else { panic!("{heads:?} {error}") };
        assert_eq!(head.contains("content-length: 0\r\n"), has_length, "{head}");
        assert!(head.contains(" /a http") && head.contains("user-agent: stead\r\n"), "{head}");
    }
}

#[tokio::test]
async fn proxy_forwards_http_and_tunnels_https() {
    for (url, start) in [
        ("http://a.invalid/b", "get http://a.invalid/b http/1.1"),
        ("https://a.invalid/b", "connect a.invalid:443 http/1.1"),
    ] {
        let (heads, error) = send(Method::GET, url, true, None).await;
        let [head] = heads.as_slice() else { panic!("{heads:?} {error}") };
        assert!(head.starts_with(start) && head.contains(CREDENTIALS), "{head}");
    }
}

#[tokio::test]
async fn proxy_gets_no_request_for_a_forbidden_address() {
    for url in ["http://localhost/", "https://localhost/", "http://SERVER/", "https://SERVER/"] {
        let (heads, error) =
            send(Method::GET, url, true, Some(|address| !address.is_loopback())).await;
        assert!(heads.is_empty() && error.contains("ForbiddenAddress"), "{url}: {heads:?} {error}");
    }
}

/// The proxy could resolve the name to another address than the one that was checked.
#[tokio::test]
async fn checked_client_uses_no_proxy_without_tls() {
    let (heads, error) = send(Method::GET, "http://SERVER/b", true, Some(|_| true)).await;
    let [request] = heads.as_slice() else { panic!("{heads:?} {error}") };
    assert!(
        request.starts_with("get /b ") && !request.contains("proxy-authorization"),
        "{request}"
    );
}
