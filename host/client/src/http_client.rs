//! Sends requests to a node and reads its responses.

use std::time::Duration;

use bytes::Bytes;
use http::{HeaderMap, HeaderName, HeaderValue, Method, header};
use http_body_util::{BodyExt as _, Limited};
use hyper::body::Incoming;
use hyper_util::client::legacy;
use serde::de::DeserializeOwned;
use stead_auth::{HttpClient, HttpClientOptions};
use stead_config::{NodeUrl, Token, duration};
use stead_terminal::{CliError, ExitCode, Progress};

use crate::{Problem, line_stream::LineStream, root_cause::root_cause, upload::Upload};

/// Bounds the memory for one response.
const RESPONSE_BYTES_MAX: usize = 256 << 20;
/// Bounds the memory for one error response.
const PROBLEM_BYTES_MAX: usize = 1 << 20;

/// An HTTP request to a node.
#[derive(Debug, Clone)]
pub struct Request {
    method: Method,
    /// Path and query, percent-encoded.
    path: String,
    headers: HeaderMap,
    body: Bytes,
}

impl Request {
    /// Creates a request without a body.
    pub fn new(method: Method, path: impl Into<String>) -> Self {
        Self { method, path: path.into(), headers: HeaderMap::new(), body: Bytes::new() }
    }

    /// Creates a `GET` request.
    pub fn get(path: impl Into<String>) -> Self {
        Self::new(Method::GET, path)
    }

    /// Sets the body and its content type.
    pub fn body(mut self, content_type: HeaderValue, body: impl Into<Bytes>) -> Self {
        self.headers.insert(header::CONTENT_TYPE, content_type);
        self.body = body.into();
        self
    }

    /// Sets a JSON body.
    pub fn json(self, body: &serde_json::Value) -> Self {
        self.body(HeaderValue::from_static("application/json"), body.to_string())
    }

    /// Sets a header.
    pub fn header(mut self, name: HeaderName, value: HeaderValue) -> Self {
        self.headers.insert(name, value);
        self
    }

    /// The exit code if the request was sent and has no response.
    fn exit_code_without_response(&self) -> ExitCode {
        match self.method {
            Method::GET => ExitCode::Unreachable,
            _ => ExitCode::OutcomeUnknown,
        }
    }
}

/// A successful response.
#[derive(Debug)]
pub struct Response {
    /// The headers.
    pub headers: HeaderMap,
    /// The body.
    pub body: Bytes,
}

impl Response {
    /// Parses the body as JSON. `action` describes the request in errors.
    pub fn json<T: DeserializeOwned>(&self, action: &str) -> Result<T, CliError> {
        serde_json::from_slice(&self.body).map_err(|error| {
            CliError::failed(format!("{action}: could not parse the node's response: {error}"))
                .hint("the node may have another version: see `stead status` and `stead --version`")
        })
    }

    /// A header's value, if it is text.
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name)?.to_str().ok()
    }
}

/// Why a request failed.
pub enum SendError {
    /// The node responded with an error.
    Problem(Box<Problem>),
    /// There was no complete response. The node may have handled the request.
    NoResponse {
        /// What happened.
        error: CliError,
        /// Whether a retry can succeed.
        retriable: bool,
    },
}

impl SendError {
    /// See [`Problem::is_final`].
    pub fn is_final(&self) -> bool {
        match self {
            Self::Problem(problem) => problem.is_final(),
            Self::NoResponse { .. } => false,
        }
    }

    /// Converts to the error of a command. `action` describes the request.
    pub fn into_error(self, action: &str) -> CliError {
        match self {
            Self::Problem(problem) => problem.into_error(action),
            Self::NoResponse { error, .. } => error,
        }
    }
}

/// A client of a node's ingress or admin API, with a connection pool.
#[derive(Clone)]
pub struct Client {
    http: HttpClient<Upload>,
    token: Option<Token>,
    url: NodeUrl,
    timeout: Duration,
    /// The flag and variable that set the URL, for hints.
    setting: &'static str,
}

impl Client {
    /// Creates a client. `setting` names the flag and variable that set the URL.
    pub fn new(url: NodeUrl, timeout: Duration, setting: &'static str) -> Self {
        let http = HttpClient::new(HttpClientOptions::new(url.has_tls()));
        Self { http, token: None, url, timeout, setting }
    }

    /// Sends a token with each request.
    pub fn with_token(self, token: Option<Token>) -> Self {
        Self { token, ..self }
    }

    /// A client of the same server that waits at least this long.
    pub fn with_timeout_min(&self, timeout: Duration) -> Self {
        Self { timeout: self.timeout.max(timeout), ..self.clone() }
    }

    /// Sends a request and reads the response. `action` describes the request in errors.
    pub async fn send(&self, action: &str, request: Request) -> Result<Response, CliError> {
        self.try_send(request, None).await.map_err(|error| error.into_error(action))
    }

    /// Like [`Self::send`], but returns an error that can be inspected.
    pub async fn try_send(
        &self,
        request: Request,
        progress: Option<Progress>,
    ) -> Result<Response, SendError> {
        let exit_code = request.exit_code_without_response();
        let exchange = async {
            let response = self.start(request, progress).await?;
            self.read(response, exit_code).await
        };
        match tokio::time::timeout(self.timeout, exchange).await {
            Ok(result) => result,
            Err(_) => {
                Err(SendError::NoResponse { error: self.timeout_error(exit_code), retriable: true })
            }
        }
    }

    /// Sends a request whose response is a stream of lines. The timeout applies only until
    /// the response starts.
    pub async fn stream_lines(
        &self,
        action: &str,
        request: Request,
    ) -> Result<LineStream, CliError> {
        match tokio::time::timeout(self.timeout, self.start(request, None)).await {
            Ok(Ok(response)) => Ok(LineStream::new(response.into_body())),
            Ok(Err(error)) => Err(error.into_error(action)),
            Err(_) => Err(self.timeout_error(ExitCode::Unreachable)),
        }
    }

    /// Applies the timeout to a read from a stream of lines.
    pub(crate) async fn within_timeout<T>(
        &self,
        read: impl Future<Output = Result<T, CliError>>,
    ) -> Result<T, CliError> {
        let result = tokio::time::timeout(self.timeout, read).await;
        result.unwrap_or_else(|_| Err(self.timeout_error(ExitCode::OutcomeUnknown)))
    }

    /// Sends a request. Returns a successful response with its body unread.
    async fn start(
        &self,
        request: Request,
        progress: Option<Progress>,
    ) -> Result<http::Response<Incoming>, SendError> {
        let exit_code = request.exit_code_without_response();
        let body = Upload { remaining: request.body, progress };
        let built = self
            .url
            .join(&request.path)
            .and_then(|uri| http::Request::builder().method(request.method).uri(uri).body(body));
        let mut built = built.map_err(|error| SendError::NoResponse {
            error: CliError::usage(format!("invalid path {:?}: {error}", request.path)),
            retriable: false,
        })?;
        built.headers_mut().extend(request.headers);
        built
            .headers_mut()
            .extend(self.token.clone().map(|token| (header::AUTHORIZATION, token.0)));
        let response =
            self.http.request(built).await.map_err(|error| self.no_response(&error, exit_code))?;
        if response.status().is_success() {
            return Ok(response);
        }
        let (parts, body) = response.into_parts();
        let body = Limited::new(body, PROBLEM_BYTES_MAX).collect().await;
        let body = body.map(http_body_util::Collected::to_bytes).unwrap_or_default();
        Err(SendError::Problem(Box::new(Problem::read(parts.status, &parts.headers, &body))))
    }

    async fn read(
        &self,
        response: http::Response<Incoming>,
        exit_code: ExitCode,
    ) -> Result<Response, SendError> {
        let (parts, body) = response.into_parts();
        match Limited::new(body, RESPONSE_BYTES_MAX).collect().await {
            Ok(body) => Ok(Response { headers: parts.headers, body: body.to_bytes() }),
            Err(error) => Err(SendError::NoResponse {
                error: CliError::new(
                    exit_code,
                    format!("incomplete response from {}: {error}", self.url),
                ),
                retriable: true,
            }),
        }
    }

    fn timeout_error(&self, exit_code: ExitCode) -> CliError {
        let timeout = duration::format(self.timeout);
        CliError::new(exit_code, format!("no response from {} within {timeout}", self.url))
            .hint("--timeout sets a longer timeout")
    }

    fn no_response(&self, error: &legacy::Error, exit_code: ExitCode) -> SendError {
        let cause = root_cause(error);
        let (exit_code, message) = match error.is_connect() {
            true => (ExitCode::Unreachable, format!("could not connect to {}: {cause}", self.url)),
            false => (exit_code, format!("no response from {}: {cause}", self.url)),
        };
        if cause.contains("certificate") {
            let hint = "SSL_CERT_FILE names a private certificate authority; the node's own certificate must not be one";
            return SendError::NoResponse {
                error: CliError::new(exit_code, message).hint(hint),
                retriable: false,
            };
        }
        let error = CliError::new(exit_code, message).hint(format!(
            "is the node running? `stead node` starts one; {} sets the URL of another",
            self.setting
        ));
        SendError::NoResponse { error, retriable: true }
    }
}
