//! An HTTP client with a timeout on every request.

use std::{net::SocketAddr, time::Duration};

use bytes::Bytes;
use http::{HeaderMap, Method, Request, StatusCode};
use http_body_util::{BodyExt, Full};
use hyper_util::{
    client::legacy::{Client as Pool, connect::HttpConnector},
    rt::TokioExecutor,
};
use serde_json::Value;

/// A response, with its whole body.
#[derive(Debug, Clone)]
pub struct Response {
    /// The status code.
    pub status: StatusCode,
    /// The headers.
    pub headers: HeaderMap,
    /// The body.
    pub body: Bytes,
}

impl Response {
    /// The body as JSON; `null` if it isn't JSON.
    #[must_use]
    pub fn json(&self) -> Value {
        serde_json::from_slice(&self.body).unwrap_or(Value::Null)
    }

    /// The body as text.
    #[must_use]
    pub fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).into_owned()
    }

    /// A header as text; empty if it is missing.
    #[must_use]
    pub fn header(&self, name: &str) -> &str {
        self.headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default()
    }

    /// Whether `Retry-After` asks for a delay of at least one second.
    #[must_use]
    pub fn has_retry_after(&self) -> bool {
        self.header("retry-after").parse().is_ok_and(|seconds: u64| seconds >= 1)
    }
}

/// A client with a connection pool. Clones share the pool.
#[derive(Clone)]
pub struct Client {
    pool: Pool<HttpConnector, Full<Bytes>>,
    timeout: Duration,
}

impl Default for Client {
    fn default() -> Self {
        Self::new(Duration::from_secs(30))
    }
}

impl Client {
    /// A client that waits this long for each response. It uses HTTP/1.1.
    #[must_use]
    pub fn new(timeout: Duration) -> Self {
        Self::with_protocol(timeout, false)
    }

    /// As [`Self::new`], with HTTP/2: all requests share one connection.
    #[must_use]
    pub fn http2(timeout: Duration) -> Self {
        Self::with_protocol(timeout, true)
    }

    fn with_protocol(timeout: Duration, http2: bool) -> Self {
        let mut connector = HttpConnector::new();
        connector.set_nodelay(true);
        let pool = Pool::builder(TokioExecutor::new()).http2_only(http2).build(connector);
        Self { pool, timeout }
    }

    /// Sends a request and reads the whole response.
    ///
    /// # Errors
    /// If the connection is refused or closed early, or the response takes too long.
    pub async fn send(
        &self,
        method: Method,
        server: SocketAddr,
        path: &str,
        headers: &[(&str, &str)],
        body: impl Into<Bytes>,
    ) -> Result<Response, String> {
        let mut request = Request::builder().method(method).uri(format!("http://{server}{path}"));
        // The admin API of a node in a network namespace.
        if !server.ip().is_loopback() && server.port() == 8081 {
            request = request
                .header("authorization", format!("Bearer {}", crate::secret::operator_token()));
        }
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        let request =
            request.body(Full::new(body.into())).map_err(|error| format!("request: {error}"))?;
        let exchange = async {
            let response =
                self.pool.request(request).await.map_err(|error| format!("send: {error:?}"))?;
            let (parts, body) = response.into_parts();
            let body = body.collect().await.map_err(|error| format!("receive: {error}"))?;
            Ok(Response { status: parts.status, headers: parts.headers, body: body.to_bytes() })
        };
        match tokio::time::timeout(self.timeout, exchange).await {
            Ok(response) => response,
            Err(_) => Err(format!("no response within {:?}", self.timeout)),
        }
    }

    /// Sends JSON with POST.
    ///
    /// # Errors
    /// As [`Self::send`].
    pub async fn post(
        &self,
        server: SocketAddr,
        path: &str,
        headers: &[(&str, &str)],
        body: &Value,
    ) -> Result<Response, String> {
        let mut all = vec![("content-type", "application/json")];
        all.extend_from_slice(headers);
        self.send(Method::POST, server, path, &all, body.to_string()).await
    }

    /// Sends a GET request.
    ///
    /// # Errors
    /// As [`Self::send`].
    pub async fn get(&self, server: SocketAddr, path: &str) -> Result<Response, String> {
        self.send(Method::GET, server, path, &[], Bytes::new()).await
    }
}
