//! The link to the other cluster of a pair: HTTP requests to its admin API.

use std::{
    error::Error,
    net::IpAddr,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
use futures::future::BoxFuture;
use http::{HeaderValue, Method, Request, StatusCode, Uri, header};
use http_body_util::{BodyExt as _, Full, Limited};
use serde_json::Value;
use stead_api::{PEER_MESSAGE_BYTES_MAX, PeerError, PeerLink};
use stead_auth::{HttpClient, HttpClientOptions};
use stead_config::{NodeUrl, StandbySection, Token, duration};
use stead_terminal::CliError;
use tokio::time::{Instant, timeout_at};

const EXCHANGE_PATH: &str = "/standby/exchange";
/// Allows for one lost packet on a long link.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// Creates the link for the settings `standby.peer` and `standby.token`. `None` without a URL.
pub fn new(settings: &StandbySection) -> Result<Option<Arc<dyn PeerLink>>, CliError> {
    let (urls, token) = (&settings.peer.0, settings.token.clone());
    if urls.is_empty() {
        return Ok(None);
    }
    let nodes = urls.iter().map(|url| {
        let exchange = url
            .join(EXCHANGE_PATH)
            .map_err(|error| CliError::usage(format!("standby.peer has {url}: {error}")))?;
        if token.is_some() && !url.has_tls() && !is_loopback(&exchange) {
            let message =
                format!("standby.peer has {url}, which would get standby.token without encryption");
            return Err(CliError::usage(message)
                .hint("use https, with admin.tls-certificate on the other cluster"));
        }
        Ok(PeerNode { url: url.clone(), exchange })
    });
    let nodes = nodes.collect::<Result<_, _>>()?;
    let options = HttpClientOptions::new(urls.iter().any(NodeUrl::has_tls));
    Ok(Some(Arc::new(HttpPeerLink {
        client: HttpClient::new(HttpClientOptions { connect_timeout: CONNECT_TIMEOUT, ..options }),
        token,
        nodes,
        preferred: AtomicUsize::new(0),
    })))
}

/// Calls one node of the other cluster until it fails, and then the next one.
struct HttpPeerLink {
    client: HttpClient<Full<Bytes>>,
    token: Option<Token>,
    nodes: Vec<PeerNode>,
    /// The index of the node with which a call begins.
    preferred: AtomicUsize,
}

struct PeerNode {
    url: NodeUrl,
    exchange: Uri,
}

/// Why a node has not answered. The text follows the node's URL.
#[derive(Debug, thiserror::Error)]
enum AttemptError {
    #[error("is unreachable ({0}): check the network and standby.peer")]
    Unreachable(String),
    #[error("has not answered within {}", duration::format(*.0))]
    Timeout(Duration),
    #[error(
        "has a certificate that this node doesn't trust ({0}): check its names and dates, or name its authority in \
         SSL_CERT_FILE"
    )]
    Certificate(String),
    #[error(
        "refuses standby.token ({0}): create one on that cluster with `stead token NAME --role standby`"
    )]
    Token(String),
    #[error(
        "runs an older release without standbys, or isn't an admin API: upgrade it, or correct standby.peer"
    )]
    OlderRelease,
    #[error("has responded with status {0}: {1:.200}")]
    Status(u16, String),
}

impl PeerLink for HttpPeerLink {
    fn call(&self, message: Bytes, timeout: Duration) -> BoxFuture<'_, Result<Bytes, PeerError>> {
        Box::pin(async move {
            let (deadline, first) =
                (Instant::now() + timeout, self.preferred.load(Ordering::Relaxed));
            let mut failures = Vec::new();
            for (index, node) in
                self.nodes.iter().enumerate().cycle().skip(first).take(self.nodes.len())
            {
                let answer = timeout_at(deadline, self.attempt(node, message.clone())).await;
                match answer.unwrap_or(Err(AttemptError::Timeout(timeout))) {
                    Ok(answer) => return Ok(answer),
                    Err(error) => failures.push(format!("{} {error}", node.url)),
                }
                // A concurrent call may have chosen another node already.
                let next = (index + 1) % self.nodes.len();
                let _ = self.preferred.compare_exchange(
                    index,
                    next,
                    Ordering::Relaxed,
                    Ordering::Relaxed,
                );
                if Instant::now() >= deadline {
                    break;
                }
            }
            Err(PeerError(failures.join("; ")))
        })
    }
}

impl HttpPeerLink {
    async fn attempt(&self, node: &PeerNode, message: Bytes) -> Result<Bytes, AttemptError> {
        let mut request = Request::new(Full::new(message));
        *request.method_mut() = Method::POST;
        *request.uri_mut() = node.exchange.clone();
        let headers = request.headers_mut();
        headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/octet-stream"));
        headers.extend(self.token.clone().map(|token| (header::AUTHORIZATION, token.0)));
        let response =
            self.client.request(request).await.map_err(|error| connection_error(&error))?;
        let status = response.status();
        let body = Limited::new(response.into_body(), PEER_MESSAGE_BYTES_MAX).collect().await;
        let body = body.map_err(|error| connection_error(&*error))?.to_bytes();
        if status == StatusCode::OK { Ok(body) } else { Err(refusal(status, &body)) }
    }
}

fn connection_error(error: &(dyn Error + 'static)) -> AttemptError {
    let causes = std::iter::successors(Some(error), |&error| error.source());
    let cause = causes.last().unwrap_or(error).to_string();
    // The error of rustls is inside two `io::Error`s, whose `source` skips it.
    match cause.contains("peer certificate") {
        true => AttemptError::Certificate(cause),
        false => AttemptError::Unreachable(cause),
    }
}

fn refusal(status: StatusCode, body: &[u8]) -> AttemptError {
    let problem: Value = serde_json::from_slice(body).unwrap_or_default();
    let member = |name| problem.get(name).and_then(Value::as_str);
    let detail = member("detail").or(status.canonical_reason()).unwrap_or_default().to_owned();
    match (member("code"), member("needed-role")) {
        (_, Some(_)) => AttemptError::Token(detail),
        // An older release knows neither the route nor the role.
        (Some("unknown-route" | "missing-token" | "invalid-token" | "forbidden"), None) => {
            AttemptError::OlderRelease
        }
        _ => AttemptError::Status(status.as_u16(), detail),
    }
}

fn is_loopback(url: &Uri) -> bool {
    let host = url.host().unwrap_or_default();
    let address = host.trim_matches(['[', ']']).parse::<IpAddr>();
    host.eq_ignore_ascii_case("localhost") || address.is_ok_and(|address| address.is_loopback())
}

#[cfg(test)]
mod tests {
    use stead_config::{ConfigSources, Override};
    use tokio::{
        io::{AsyncReadExt as _, AsyncWriteExt as _},
        net::TcpListener,
    };

    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(20);
    /// A node that accepts connections, and never responds.
    const SILENT: (u16, &str) = (0, "");

    /// Starts a server that gives this response to the message `?`. Returns its URL, and counts its requests.
    async fn serve((status, body): (u16, &'static str)) -> (NodeUrl, Arc<AtomicUsize>) {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let (url, count) =
            (listener.local_addr().expect("an address").into(), Arc::<AtomicUsize>::default());
        let requests = Arc::clone(&count);
        tokio::spawn(async move {
            let mut unanswered = Vec::new();
            while let Ok((mut stream, _)) = listener.accept().await {
                let mut request = Vec::new();
                while !request.ends_with(b"?")
                    && stream.read_buf(&mut request).await.is_ok_and(|bytes| bytes > 0)
                {
                }
                requests.fetch_add(1, Ordering::Relaxed);
                if (status, body) == SILENT {
                    unanswered.push(stream);
                    continue;
                }
                let length = body.len();
                let response = format!(
                    "HTTP/1.1 {status} X\r\nconnection: close\r\ncontent-length: {length}\r\n\r\n{body}"
                );
                stream.write_all(response.as_bytes()).await.expect("written");
            }
        });
        (url, count)
    }

    fn settings(peer: &str) -> StandbySection {
        let overrides = [&format!("standby.peer={peer}"), "standby.token=secret"]
            .map(Override::from_set_flag)
            .into();
        let loaded = stead_config::load(&ConfigSources { overrides, ..ConfigSources::default() });
        loaded.expect("valid settings").settings.section()
    }

    fn link(urls: &[NodeUrl]) -> Arc<dyn PeerLink> {
        let urls: Vec<_> = urls.iter().map(NodeUrl::to_string).collect();
        new(&settings(&urls.join(","))).expect("URLs on loopback").expect("a link")
    }

    #[tokio::test]
    async fn link_stays_with_the_first_node_that_answers() {
        let (starting, refusals) = serve((503, "")).await;
        let link = link(&[starting, serve((200, "second")).await.0, serve((200, "third")).await.0]);
        for _ in 0..3 {
            assert_eq!(link.call("?".into(), TIMEOUT).await, Ok("second".into()));
        }
        assert_eq!(refusals.load(Ordering::Relaxed), 1);
    }

    #[tokio::test]
    async fn call_after_a_timeout_begins_with_the_next_node() {
        let link = link(&[serve(SILENT).await.0, serve((200, "second")).await.0]);
        let error = link.call("?".into(), Duration::from_millis(50)).await.expect_err("no answer");
        assert!(error.0.ends_with("has not answered within 50ms"), "{error}");
        assert_eq!(link.call("?".into(), TIMEOUT).await, Ok("second".into()));
    }

    #[tokio::test]
    async fn errors_tell_their_causes_apart() {
        for (response, expected) in [
            (
                (
                    401,
                    r#"{"code": "invalid-token", "detail": "expired", "needed-role": "standby"}"#,
                ),
                "token (expired)",
            ),
            ((401, r#"{"code": "invalid-token"}"#), "older release"),
            ((404, r#"{"code": "unknown-route"}"#), "older release"),
            ((503, r#"{"code": "unavailable", "detail": "starting"}"#), "status 503: starting"),
            ((502, "<html>"), "status 502: Bad Gateway"),
            ((7, "no HTTP"), "is unreachable"),
        ] {
            let error = link(&[serve(response).await.0])
                .call("?".into(), TIMEOUT)
                .await
                .expect_err(expected);
            assert!(error.0.contains(expected), "{error}");
        }
    }

    #[test]
    fn token_is_unencrypted_only_on_loopback() {
        let is_accepted = |url| new(&settings(url)).is_ok();
        assert!(
            ["https://a.example", "http://127.0.0.1:1", "http://[::1]:1", "http://localhost:1"]
                .into_iter()
                .all(is_accepted)
        );
        assert!(
            !["http://a.example", "http://192.0.2.1:1", "http://localhost.example"]
                .into_iter()
                .any(is_accepted)
        );
    }
}
