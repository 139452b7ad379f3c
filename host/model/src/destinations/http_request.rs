//! The effect `http-request`: a request to a service outside the cluster.

use std::{collections::BTreeMap, fmt::Display, sync::Arc};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use bytes::Bytes;
use http::{HeaderMap, HeaderName, HeaderValue, Method, Uri, header};
use serde::{Deserialize, Serialize};
use serde_json::value::{RawValue, to_raw_value};

use crate::{
    Effect, EffectError, Outgoing, Receiver, RetryPolicy, SendPolicy, TraceContext, effect,
};

/// How long a failing request is repeated by default, in milliseconds.
const RETRY_MS: u64 = 60_000;
/// The longest time that an entity can choose: ten minutes. Failing requests take memory of the partition.
const RETRY_MS_MAX: u64 = 10 * 60 * 1_000;
/// How long a webhook's request is repeated while it fails: three days. The events behind it stay in the journal.
const WEBHOOK_RETRY_MS: u64 = 3 * 24 * 60 * 60 * 1_000;
/// The most requests that a partition sends to one host or webhook at the same time.
const SENDING_MAX: usize = 4;
/// The most headers, without the idempotency key.
const HEADERS_MAX: usize = 100;
/// The header by which a service recognizes a repeated request.
const IDEMPOTENCY_KEY: &str = "idempotency-key";
/// The headers that describe the connection or the length of the body.
const RESERVED_HEADERS: [HeaderName; 8] = [
    header::CONNECTION,
    header::CONTENT_LENGTH,
    header::EXPECT,
    header::HOST,
    header::TE,
    header::TRAILER,
    header::TRANSFER_ENCODING,
    header::UPGRADE,
];

/// An HTTP request that an entity sends.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HttpRequest {
    /// The method.
    pub method: Method,
    /// The URL. Its scheme is `http` or `https`.
    pub url: Uri,
    /// The headers.
    pub headers: HeaderMap,
    /// The headers whose values the node adds, each with the name of the secret.
    pub secret_headers: Vec<(HeaderName, Box<str>)>,
    /// The body.
    pub body: Bytes,
    /// How long the request is repeated while it fails, in milliseconds.
    pub retry_ms: u64,
    /// The name of the secret that signs the request.
    pub signing_secret: Option<Box<str>>,
    /// Whether the request is repeated until the status is 2xx, or the service refuses it for good.
    pub requires_success: bool,
    /// The sender's command that gets the response, if the sender wants it.
    pub respond_with: Option<Arc<str>>,
    /// A JSON value of the sender that the response repeats.
    pub context: Option<Box<str>>,
}

/// The JSON of the effect.
#[derive(Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
struct HttpRequestBody<'a> {
    method: Option<String>,
    url: String,
    #[serde(default)]
    headers: BTreeMap<String, String>,
    #[serde(default)]
    secret_headers: BTreeMap<String, String>,
    #[serde(borrow)]
    body: Option<&'a RawValue>,
    body_base64: Option<String>,
    retry_ms: Option<u64>,
    sign_with: Option<String>,
    #[serde(default)]
    requires_success: bool,
    respond_with: Option<String>,
    #[serde(borrow)]
    context: Option<&'a RawValue>,
}

/// The JSON of a service's response.
#[derive(Serialize)]
#[serde(rename_all = "kebab-case")]
struct HttpReply<'a> {
    status: u16,
    headers: BTreeMap<&'a str, String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    body: Option<Box<RawValue>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    body_base64: Option<String>,
}

impl HttpRequest {
    /// The kind of the effect.
    pub const KIND: &str = "http-request";

    /// Parses the body of an `http-request` effect.
    ///
    /// # Errors
    /// If it is malformed.
    pub fn parse(body: &[u8]) -> Result<Self, EffectError> {
        let parsed: HttpRequestBody<'_> = serde_json::from_slice(body)?;
        let has_key = parsed.headers.keys().any(|name| is_idempotency_key(name));
        if parsed.headers.len() + parsed.secret_headers.len() > HEADERS_MAX + usize::from(has_key) {
            return Err(invalid("headers", format!("a request has at most {HEADERS_MAX} headers")));
        }
        let mut headers = HeaderMap::new();
        for (name, value) in parsed.headers {
            let value = HeaderValue::from_str(&value).map_err(|error| invalid("headers", error))?;
            headers.insert(header_name("headers", &name)?, value);
        }
        if parsed.body.is_some() && !headers.contains_key(header::CONTENT_TYPE) {
            headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/json"));
        }
        let secrets = parsed.secret_headers.into_iter().map(|(name, secret)| {
            let secret = secret_name("secret-headers", secret)?;
            Ok((header_name("secret-headers", &name)?, secret))
        });
        let signing_secret = parsed.sign_with.map(|name| secret_name("sign-with", name));
        let respond_with =
            parsed.respond_with.map(|text| effect::command_name("respond-with", text));
        Ok(Self {
            method: method(parsed.method.as_deref().unwrap_or("GET"))?,
            url: url(&parsed.url)?,
            headers,
            secret_headers: secrets.collect::<Result<_, EffectError>>()?,
            body: effect::argument(parsed.body, parsed.body_base64)?,
            retry_ms: parsed.retry_ms.unwrap_or(RETRY_MS).min(RETRY_MS_MAX),
            signing_secret: signing_secret.transpose()?,
            requires_success: parsed.requires_success,
            respond_with: respond_with.transpose()?,
            context: parsed.context.map(|json| json.get().into()),
        })
    }

    /// Adds the header `traceparent`, unless the entity has set one.
    pub fn add_trace(&mut self, trace: &TraceContext) {
        let value = trace.traceparent().and_then(|text| HeaderValue::try_from(text).ok());
        if let Some(value) = value {
            self.headers.entry("traceparent").or_insert(value);
        }
    }

    /// The host, without the port.
    #[must_use]
    pub fn host(&self) -> &str {
        self.url.host().unwrap_or_default()
    }

    /// The host and the port in lower case.
    #[must_use]
    pub fn authority(&self) -> Box<str> {
        let authority = self.url.authority().map(|authority| authority.as_str());
        authority.unwrap_or_default().to_ascii_lowercase().into()
    }

    /// Adds an idempotency key to an effect, unless the entity has set one. The key is recorded with
    /// the effect, so all attempts have the same.
    pub fn add_idempotency_key(effect: &mut Effect, key: impl FnOnce() -> String) {
        let fields = serde_json::from_slice::<BTreeMap<String, Box<RawValue>>>(&effect.body);
        let Ok(mut fields) = fields else { return };
        let headers = fields.get("headers").map(|json| serde_json::from_str(json.get()));
        let Ok(mut headers) = headers.unwrap_or(Ok(BTreeMap::<String, String>::new())) else {
            return;
        };
        if headers.keys().any(|name| is_idempotency_key(name)) {
            return;
        }
        headers.insert(IDEMPOTENCY_KEY.into(), key());
        let headers = to_raw_value(&headers).expect("the keys are texts");
        fields.insert("headers".into(), headers);
        effect.body = serde_json::to_vec(&fields).expect("the keys are texts");
    }

    /// Encodes a service's response as the reply to the request. A body that isn't JSON becomes a JSON
    /// text, or base64.
    #[must_use]
    pub fn encode_reply(status: u16, headers: &HeaderMap, body: &[u8]) -> Vec<u8> {
        let json = || serde_json::from_slice::<Box<RawValue>>(body).ok();
        let text = || to_raw_value(std::str::from_utf8(body).ok()?).ok();
        let json_body = if body.is_empty() { None } else { json().or_else(text) };
        let is_binary = !body.is_empty() && json_body.is_none();
        let mut values = BTreeMap::<&str, String>::new();
        for (name, value) in headers {
            let value = String::from_utf8_lossy(value.as_bytes());
            let values = values.entry(name.as_str()).or_default();
            if !values.is_empty() {
                values.push_str(", ");
            }
            values.push_str(&value);
        }
        let reply = HttpReply {
            status,
            headers: values,
            body: json_body,
            body_base64: is_binary.then(|| STANDARD.encode(body)),
        };
        serde_json::to_vec(&reply).expect("the keys are texts")
    }
}

impl Outgoing for HttpRequest {
    fn receiver(&self, is_event: bool) -> Receiver {
        // A webhook stays one receiver when a deployment changes its URL.
        Receiver::Service { kind: Self::KIND, name: (!is_event).then(|| self.authority().into()) }
    }

    fn policy(&self, is_event: bool) -> SendPolicy {
        let retry = RetryPolicy::ForMs(if is_event { WEBHOOK_RETRY_MS } else { self.retry_ms });
        SendPolicy { sending_max: SENDING_MAX, retry, keeps_rejected: true }
    }

    fn receiver_text(&self) -> String {
        self.url.to_string()
    }

    fn operation(&self) -> &str {
        self.method.as_str()
    }

    fn memory_bytes(&self) -> usize {
        let headers = self.headers.iter().map(|(name, value)| name.as_str().len() + value.len());
        let path = self.url.path_and_query().map_or(0, |path| path.as_str().len());
        1_024 + self.body.len() + headers.sum::<usize>() + path
    }

    fn respond_with(&self) -> Option<&Arc<str>> {
        self.respond_with.as_ref()
    }

    fn context(&self) -> Option<&str> {
        self.context.as_deref()
    }
}

fn is_idempotency_key(header: &str) -> bool {
    header.eq_ignore_ascii_case(IDEMPOTENCY_KEY)
}

/// Checks the name of a secret, which is also that of a file.
fn secret_name(field: &'static str, text: String) -> Result<Box<str>, EffectError> {
    let is_plain = |b: u8| b.is_ascii_alphanumeric() || b"-_.".contains(&b);
    let has_valid_length = (1..=128).contains(&text.len());
    if has_valid_length && !text.starts_with('.') && text.bytes().all(is_plain) {
        return Ok(text.into());
    }
    let reason = "the name of a secret has 1 to 128 letters, digits, `-`, `_` and `.`, and doesn't start \
                  with `.`";
    Err(invalid(field, reason))
}

fn invalid(field: &'static str, reason: impl Display) -> EffectError {
    EffectError::Http { field, reason: reason.to_string() }
}

fn method(text: &str) -> Result<Method, EffectError> {
    let method = Method::from_bytes(text.as_bytes()).map_err(|error| invalid("method", error))?;
    match method {
        Method::GET
        | Method::HEAD
        | Method::POST
        | Method::PUT
        | Method::PATCH
        | Method::DELETE => Ok(method),
        _ => Err(invalid("method", "expected GET, HEAD, POST, PUT, PATCH or DELETE")),
    }
}

fn url(text: &str) -> Result<Uri, EffectError> {
    let url: Uri = text.parse().map_err(|error| invalid("url", error))?;
    let authority = url.authority().map(|authority| authority.as_str()).unwrap_or_default();
    let is_host = |host: &str| !host.is_empty() && !host.starts_with('.');
    let has_host = url.host().is_some_and(is_host) && !authority.contains('@');
    match matches!(url.scheme_str(), Some("http" | "https")) && has_host {
        true => Ok(url),
        false => Err(invalid("url", "expected an http or https URL without a user name")),
    }
}

fn header_name(field: &'static str, name: &str) -> Result<HeaderName, EffectError> {
    let name = HeaderName::from_bytes(name.as_bytes()).map_err(|error| invalid(field, error))?;
    match RESERVED_HEADERS.contains(&name) {
        true => Err(invalid(field, format!("the node sets the header {name}"))),
        false => Ok(name),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn effect(body: &str) -> Effect {
        Effect { kind: HttpRequest::KIND.into(), body: body.as_bytes().to_vec() }
    }

    #[test]
    fn request_has_headers_and_secrets() {
        let request = HttpRequest::parse(
            br#"{"method": "POST", "url": "https://api.example.com:444/v1?a=b", "body": {"a": 1},
                "headers": {"X-Shop": "7"}, "secret-headers": {"Authorization": "payment-api"},
                "respond-with": "paid"}"#,
        );
        let request = request.expect("a request");
        assert_eq!((request.method.as_str(), request.host()), ("POST", "api.example.com"));
        assert_eq!(request.headers["x-shop"], "7");
        assert_eq!(request.headers["content-type"], "application/json");
        assert_eq!(request.secret_headers, [(header::AUTHORIZATION, "payment-api".into())]);
        assert_eq!((request.body, request.retry_ms), (r#"{"a": 1}"#.into(), RETRY_MS));
    }

    #[test]
    fn malformed_request_is_refused() {
        for (body, error) in [
            (r#"{"url": "/relative"}"#, "url: "),
            (r#"{"url": "ftp://a/b"}"#, "url: "),
            (r#"{"url": "https://user:password@a/b"}"#, "url: "),
            (r#"{"url": "https://../b"}"#, "url: "),
            (r#"{"url": "https://a", "method": "CONNECT"}"#, "method: "),
            (r#"{"url": "https://a", "headers": {"Host": "b"}}"#, "headers: the node sets"),
            (r#"{"url": "https://a", "headers": {"x": "a\nb"}}"#, "headers: "),
            (r#"{"url": "https://a", "secret-headers": {"x": "../key"}}"#, "secret-headers: "),
        ] {
            let found = HttpRequest::parse(body.as_bytes()).expect_err(body).to_string();
            assert!(found.contains(error), "{body}: {found}");
        }
    }

    #[test]
    fn number_of_headers_is_limited() {
        let parse = |count: usize, key: &str| {
            let headers = (0..count).map(|nth| format!(r#""h{nth}": "", "#)).collect::<String>();
            let mut effect =
                effect(&format!(r#"{{"url": "https://a", "headers": {{{headers}"{key}": ""}}}}"#));
            HttpRequest::add_idempotency_key(&mut effect, String::new);
            HttpRequest::parse(&effect.body)
        };
        assert!(parse(HEADERS_MAX - 1, "x").is_ok() && parse(HEADERS_MAX, "x").is_err());
        assert!(parse(HEADERS_MAX, IDEMPOTENCY_KEY).is_ok());
    }

    #[test]
    fn idempotency_key_of_the_entity_is_kept() {
        let key = |body: &str| {
            let mut effect = effect(body);
            HttpRequest::add_idempotency_key(&mut effect, || "generated".into());
            let request = HttpRequest::parse(&effect.body).expect("a request");
            request.headers[IDEMPOTENCY_KEY].to_str().map(str::to_owned).expect("a text")
        };
        assert_eq!(key(r#"{"url": "https://a"}"#), "generated");
        assert_eq!(key(r#"{"url": "https://a", "headers": {"x": "y"}}"#), "generated");
        assert_eq!(key(r#"{"url": "https://a", "headers": {"Idempotency-Key": "7"}}"#), "7");
    }

    #[test]
    fn body_of_any_type_is_encoded_as_json() {
        let reply = |body: &[u8]| {
            let reply = HttpRequest::encode_reply(200, &HeaderMap::new(), body);
            String::from_utf8(reply).expect("JSON")
        };
        let start = r#"{"status":200,"headers":{}"#;
        assert_eq!(reply(b""), format!("{start}}}"));
        assert_eq!(reply(b"{\"a\": 1}"), format!(r#"{start},"body":{{"a": 1}}}}"#));
        assert_eq!(reply(b"plain"), format!(r#"{start},"body":"plain"}}"#));
        assert_eq!(reply(&[255]), format!(r#"{start},"body-base64":"/w=="}}"#));
    }
}
