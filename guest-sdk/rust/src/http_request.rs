//! HTTP requests to services outside the cluster, and the responses to them.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::message::json_of;

/// How long the host repeats a failing request by default, in milliseconds.
const RETRY_MS: u64 = 60_000;

/// An HTTP request to a service outside the cluster. Send it with
/// [`Context::request`](crate::Context::request).
///
/// ```
/// # use stead_sdk::HttpRequest;
/// # use serde_json::json;
/// let request = HttpRequest::post("https://api.example.com/charges")
///     .body(json!({ "amount": 100 }))
///     .secret_header("authorization", "payment-api")
///     .respond_with("charged");
/// ```
#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct HttpRequest {
    method: &'static str,
    pub(crate) url: String,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    headers: BTreeMap<String, String>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    secret_headers: BTreeMap<String, String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    body: Option<Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    retry_ms: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    respond_with: Option<String>,
    #[serde(skip_serializing_if = "Value::is_null")]
    context: Value,
}

impl HttpRequest {
    fn new(method: &'static str, url: impl Into<String>) -> Self {
        Self {
            method,
            url: url.into(),
            headers: BTreeMap::new(),
            secret_headers: BTreeMap::new(),
            body: None,
            retry_ms: None,
            respond_with: None,
            context: Value::Null,
        }
    }

    /// Creates a `GET` request.
    #[must_use]
    pub fn get(url: impl Into<String>) -> Self {
        Self::new("GET", url)
    }

    /// Creates a `POST` request.
    #[must_use]
    pub fn post(url: impl Into<String>) -> Self {
        Self::new("POST", url)
    }

    /// Creates a `PUT` request.
    #[must_use]
    pub fn put(url: impl Into<String>) -> Self {
        Self::new("PUT", url)
    }

    /// Creates a `PATCH` request.
    #[must_use]
    pub fn patch(url: impl Into<String>) -> Self {
        Self::new("PATCH", url)
    }

    /// Creates a `DELETE` request.
    #[must_use]
    pub fn delete(url: impl Into<String>) -> Self {
        Self::new("DELETE", url)
    }

    /// Sets the body, as JSON.
    ///
    /// # Panics
    /// If the value has no JSON form.
    #[must_use]
    pub fn body(mut self, body: impl Serialize) -> Self {
        self.body = Some(json_of(body));
        self
    }

    /// Sets a header.
    #[must_use]
    pub fn header(mut self, name: &str, value: impl Into<String>) -> Self {
        self.headers.insert(name.into(), value.into());
        self
    }

    /// Sets a header, unless it is set already.
    pub(crate) fn default_header(mut self, name: &str, value: String) -> Self {
        if !self.headers.keys().any(|known| known.eq_ignore_ascii_case(name)) {
            self.headers.insert(name.into(), value);
        }
        self
    }

    /// Sets a header whose value is a secret of the node. The entity only knows the secret's name.
    #[must_use]
    pub fn secret_header(mut self, name: &str, secret: &str) -> Self {
        self.secret_headers.insert(name.into(), secret.into());
        self
    }

    /// Sets how long the request is repeated while it fails, in milliseconds. The default is a minute, and
    /// the maximum ten minutes.
    #[must_use]
    pub fn retry_ms(mut self, retry_ms: u64) -> Self {
        self.retry_ms = Some(retry_ms);
        self
    }

    /// Shortens the time for which the request is repeated, if it is longer.
    pub(crate) fn retry_ms_at_most(self, retry_ms: u64) -> Self {
        if retry_ms < self.retry_ms.unwrap_or(RETRY_MS) { self.retry_ms(retry_ms) } else { self }
    }

    /// Names the command of the sender that gets the response. Its argument is a
    /// [`Response<HttpResponse>`](crate::Response).
    #[must_use]
    pub fn respond_with(mut self, command: &str) -> Self {
        self.respond_with = Some(command.into());
        self
    }

    /// Sets a value that the response repeats, so that the sender knows what it is about.
    ///
    /// # Panics
    /// If the value has no JSON form.
    #[must_use]
    pub fn context(mut self, context: impl Serialize) -> Self {
        self.context = json_of(context);
        self
    }
}

/// The response of a service to an [`HttpRequest`].
///
/// `Body` is `Value` unless all responses have another type, errors included. A command rejects a response
/// that it can't read, and nobody sends it again.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub struct HttpResponse<Body = Value> {
    /// The status code.
    pub status: u16,
    /// The headers. Their names are in lower case.
    pub headers: BTreeMap<String, String>,
    /// The body. A body that isn't JSON is a text.
    pub body: Option<Body>,
    /// A body that is neither JSON nor text.
    pub body_base64: Option<String>,
}
