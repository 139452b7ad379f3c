//! Sends an HTTP request once.

use std::{
    error::Error,
    net::IpAddr,
    path::PathBuf,
    sync::{Arc, OnceLock},
    time::{Duration, Instant, SystemTime, UNIX_EPOCH},
};

use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Request};
use http_body_util::{BodyExt, Full, LengthLimitError, Limited};
use stead_auth::{AddressCheck, ForbiddenAddress, HttpClient, HttpClientOptions};
use stead_model::{HttpRequest, Manifest, MessageResult, Rejection};
use tokio::sync::Semaphore;

use crate::{
    address_filter::{AddressFilter, NodeAddresses},
    circuit_breakers::CircuitBreakers,
    retry_after::{self, Waits},
    signature::SigningKey,
};

/// The most memory for the responses that a node receives at the same time, in bytes.
const RESPONSES_BYTES_MAX: usize = 256 << 20;
/// The size of a response's head that an encoded response may have besides its body, in bytes.
const HEAD_BYTES_MAX: usize = 64 << 10;

/// How much of a body is received that nobody reads, and how long that may take.
const IGNORED_BODY_BYTES_MAX: usize = 64 << 10;
const IGNORED_BODY_TIMEOUT: Duration = Duration::from_secs(1);

/// What entities can reach, and the limits of an attempt.
#[derive(Debug, Clone)]
pub struct EgressOptions {
    /// Whether entities can reach this machine, its network link and the cluster's nodes.
    pub allows_local: bool,
    /// Whether entities can reach loopback addresses, even if `allows_local` is off.
    pub allows_loopback: bool,
    /// The directory with the secrets: `HOST/NAME` is the file of a secret for one host.
    pub secrets: Option<PathBuf>,
    /// How long an attempt may take.
    pub timeout: Duration,
    /// The largest body of a response, in bytes.
    pub response_bytes_max: usize,
}

impl Default for EgressOptions {
    fn default() -> Self {
        Self {
            allows_local: false,
            allows_loopback: false,
            secrets: None,
            timeout: Duration::from_secs(10),
            response_bytes_max: 1 << 20,
        }
    }
}

/// Why an attempt has no result. The request can be repeated.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AttemptError {
    /// The service didn't respond as it should, or the request can't be sent at present.
    #[error("{0}")]
    Failed(String),
    /// This node sends too many requests already.
    #[error("this node sends too many HTTP requests")]
    Busy,
}

/// Sends the HTTP requests of this node's entities. Cheap to clone.
#[derive(Clone)]
pub struct Egress(Arc<Inner>);

struct Inner {
    options: EgressOptions,
    /// `None` if all addresses are allowed.
    filter: Option<AddressCheck>,
    /// Created with the first request, because it reads the system's certificates.
    client: OnceLock<HttpClient<Full<Bytes>>>,
    breakers: CircuitBreakers,
    waits: Waits,
    in_progress: Semaphore,
}

/// Why a request has no usable response.
enum Failure {
    /// Another attempt can't succeed.
    Final(Rejection),
    /// The service didn't respond, or is overloaded.
    OfService(String),
    /// The request failed, but others to the same service may succeed.
    OfRequest(String),
    /// The service has named the time for the next attempt.
    RetryAfter(String, Duration),
}

impl Egress {
    /// Creates a client without connections.
    #[must_use]
    pub fn new(options: EgressOptions, nodes: NodeAddresses) -> Self {
        let requests_max =
            (RESPONSES_BYTES_MAX / options.response_bytes_max.max(1)).clamp(1, 1_024);
        let filter = AddressFilter::new(options.allows_loopback, nodes);
        let filter: AddressCheck = Arc::new(move |address| filter.allows(address));
        Self(Arc::new(Inner {
            filter: (!options.allows_local).then_some(filter),
            options,
            client: OnceLock::new(),
            breakers: CircuitBreakers::default(),
            waits: Waits::default(),
            in_progress: Semaphore::new(requests_max),
        }))
    }

    /// Sends a request of an entity once. `manifest` is that of the entity's type.
    ///
    /// # Errors
    /// If the request should be repeated.
    pub async fn send(
        &self,
        request: &HttpRequest,
        manifest: &Manifest,
    ) -> Result<MessageResult, AttemptError> {
        let Inner { options, filter, breakers, waits, in_progress, .. } = &*self.0;
        let (host, authority) = (request.host(), request.authority());
        if !manifest.allows_host(host) {
            let reason = format!("{host} is not in `http-hosts` of the type's entity.toml");
            return Ok(Err(refusal("host-not-allowed", reason)));
        }
        if literal_address(host)
            .zip(filter.as_ref())
            .is_some_and(|(address, allows)| !allows(address))
        {
            return Ok(Err(refusal("address-not-allowed", ForbiddenAddress.to_string())));
        }
        if let Some(reason) = waits.reason(&manifest.entity_type, &request.url, Instant::now()) {
            return Err(AttemptError::Failed(reason));
        }
        let Ok(_permit) = in_progress.try_acquire() else { return Err(AttemptError::Busy) };
        if let Err(error) = breakers.try_pass(&authority, Instant::now()) {
            return Err(AttemptError::Failed(format!("{authority} keeps failing: {error}")));
        }
        let exchange = tokio::time::timeout(options.timeout, self.exchange(request)).await;
        let result = exchange.unwrap_or_else(|_| {
            let timeout_ms = options.timeout.as_millis();
            Err(Failure::OfService(format!("no response within {timeout_ms} ms")))
        });
        let error =
            if let Err(Failure::OfService(reason)) = &result { Some(&**reason) } else { None };
        breakers.record(&authority, error, Instant::now());
        match result {
            Ok(reply) => Ok(Ok(reply)),
            Err(Failure::Final(rejection)) => Ok(Err(rejection)),
            Err(Failure::OfService(reason) | Failure::OfRequest(reason)) => {
                Err(AttemptError::Failed(reason))
            }
            Err(Failure::RetryAfter(reason, delay)) => {
                waits.start(&manifest.entity_type, &request.url, Instant::now() + delay, &reason);
                Err(AttemptError::Failed(reason))
            }
        }
    }

    async fn exchange(&self, request: &HttpRequest) -> Result<Vec<u8>, Failure> {
        let Inner { options, filter, client, .. } = &*self.0;
        let client = client.get_or_init(|| new_client(filter.clone(), options.timeout));

        let sent = self.with_secrets(request).await?;
        let response = client.request(sent).await.map_err(|error| connection_failure(&error))?;
        let (parts, body) = response.into_parts();
        let status = parts.status.as_u16();
        let repeated =
            |failure: fn(String) -> Failure| Err(status_failure(status, &parts.headers, failure));
        match status {
            // The body isn't reported: it could contain a secret.
            408 | 425 | 500 => return repeated(Failure::OfRequest),
            429 | 502 | 503 | 504 => return repeated(Failure::OfService),
            400 | 410 | 413 | 422 if request.requires_success => {
                let (code, message) = ("request-refused".into(), format!("status {status}"));
                return Err(Failure::Final(Rejection {
                    status: 502,
                    code,
                    message,
                    details: None,
                }));
            }
            200..300 if request.requires_success && request.respond_with.is_none() => {
                // Nobody reads the body. A short one is received, so that the connection can be used again.
                let body = Limited::new(body, IGNORED_BODY_BYTES_MAX).collect();
                let _ = tokio::time::timeout(IGNORED_BODY_TIMEOUT, body).await;
                return Ok(HttpRequest::encode_reply(status, &parts.headers, b""));
            }
            _ if request.requires_success && !parts.status.is_success() => {
                return repeated(Failure::OfRequest);
            }
            _ => {}
        }
        let bytes_max = options.response_bytes_max;
        let too_large = || {
            let message = format!("the response has more than {bytes_max} bytes");
            let code = "response-too-large".into();
            Failure::Final(Rejection { status: 502, code, message, details: None })
        };
        let body =
            Limited::new(body, bytes_max).collect().await.map_err(|error| match error
                .is::<LengthLimitError>(
            ) {
                true => too_large(),
                false => Failure::OfService(format!("the response is incomplete: {error}")),
            })?;
        let reply = HttpRequest::encode_reply(status, &parts.headers, &body.to_bytes());
        // As JSON, a text can be six times as large.
        if reply.len() > 2 * bytes_max + HEAD_BYTES_MAX { Err(too_large()) } else { Ok(reply) }
    }

    /// The request with the values of its secret headers.
    async fn with_secrets(&self, request: &HttpRequest) -> Result<Request<Full<Bytes>>, Failure> {
        let options = &self.0.options;
        let mut sent = Request::new(Full::new(request.body.clone()));
        *sent.method_mut() = request.method.clone();
        *sent.uri_mut() = request.url.clone();
        *sent.headers_mut() = request.headers.clone();
        let headers = sent.headers_mut();
        let is_encrypted = request.url.scheme_str() == Some("https");
        let may_be_plain =
            options.allows_local || options.allows_loopback && is_loopback(request.host());
        if !request.secret_headers.is_empty() && !is_encrypted && !may_be_plain {
            let reason = "secrets are sent over https only, unless egress.allow-local is set";
            return Err(Failure::Final(refusal("secret-not-encrypted", reason.into())));
        }
        for (name, secret) in &request.secret_headers {
            let value = HeaderValue::from_str(self.secret(request, secret).await?.trim_end());
            let mut value =
                value.map_err(|_| unusable_secret(secret, "is not the value of a header"))?;
            value.set_sensitive(true);
            headers.insert(name, value);
        }
        if let Some(secret) = &request.signing_secret {
            let key = SigningKey::parse(&self.secret(request, secret).await?).ok_or_else(|| {
                unusable_secret(secret, "is not `whsec_` and at least 24 bytes as base64")
            })?;
            let id = headers.get("idempotency-key").cloned();
            let id = id.unwrap_or(HeaderValue::from_static(""));
            let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
            key.sign(headers, &id, now.as_secs(), &request.body);
        }
        Ok(sent)
    }

    /// Reads a secret for the host of a request.
    async fn secret(&self, request: &HttpRequest, name: &str) -> Result<String, Failure> {
        let directory = self.0.options.secrets.as_ref();
        let directory =
            directory.ok_or_else(|| unusable_secret(name, "is missing: set egress.secrets"))?;
        let host = request.host().to_ascii_lowercase();
        let value = tokio::fs::read(directory.join(&host).join(name)).await.map_err(|_| {
            unusable_secret(name, &format!("is not in the directory {host} of egress.secrets"))
        })?;
        let text = stead_model::text_encoding::decode_text(&value);
        Ok(text.map_err(|_| unusable_secret(name, "is neither UTF-8 nor UTF-16"))?.into_owned())
    }
}

fn new_client(address_check: Option<AddressCheck>, timeout: Duration) -> HttpClient<Full<Bytes>> {
    // Leaves time for another address of the host.
    let connect_timeout = timeout / 2;
    HttpClient::new(HttpClientOptions {
        connect_timeout,
        address_check,
        ..HttpClientOptions::new(true)
    })
}

fn literal_address(host: &str) -> Option<IpAddr> {
    host.trim_matches(['[', ']']).parse().ok()
}

fn is_loopback(host: &str) -> bool {
    literal_address(host)
        .map_or(host.eq_ignore_ascii_case("localhost"), |address| address.is_loopback())
}

/// The failure for a status after which the request is repeated.
fn status_failure(status: u16, headers: &HeaderMap, otherwise: fn(String) -> Failure) -> Failure {
    match retry_after::delay(headers, SystemTime::now()).filter(|delay| !delay.is_zero()) {
        Some(delay) => {
            let reason = format!("status {status}, with Retry-After of {} s", delay.as_secs());
            Failure::RetryAfter(reason, delay)
        }
        None => otherwise(format!("status {status}")),
    }
}

fn unusable_secret(name: &str, reason: &str) -> Failure {
    Failure::OfRequest(format!("the secret {name} {reason}"))
}

fn refusal(code: &str, message: String) -> Rejection {
    Rejection { status: 403, code: code.into(), message, details: None }
}

fn connection_failure(error: &hyper_util::client::legacy::Error) -> Failure {
    let mut reasons = vec![error.to_string()];
    let mut source = error.source();
    while let Some(error) = source {
        if error.is::<ForbiddenAddress>() {
            return Failure::Final(refusal("address-not-allowed", error.to_string()));
        }
        reasons.push(error.to_string());
        source = error.source();
    }
    Failure::OfService(reasons.join(": "))
}
