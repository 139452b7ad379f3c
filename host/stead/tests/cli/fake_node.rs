//! A node with prepared responses, and the `stead` binary run against it.

use std::{
    collections::VecDeque,
    net::SocketAddr,
    process::{Command, Output, Stdio},
    sync::{Arc, Mutex},
};

use axum::{
    Router,
    body::{Body, Bytes},
    http::{HeaderMap, Method, Response, StatusCode, Uri},
};
use serde_json::Value;

/// A request that the node received.
#[derive(Debug, Clone)]
pub struct RecordedRequest {
    /// Method and path: `POST /entities/cart/42/add-item`.
    pub line: String,
    pub headers: HeaderMap,
    pub body: Bytes,
}

impl RecordedRequest {
    /// The value of a header.
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name).map(|value| value.to_str().expect("text"))
    }

    /// The body as JSON.
    pub fn json(&self) -> Value {
        serde_json::from_slice(&self.body).expect("JSON")
    }
}

/// A prepared response.
pub struct FakeResponse {
    status: u16,
    headers: Vec<(&'static str, String)>,
    body: Body,
}

impl FakeResponse {
    /// A response with a JSON body.
    pub fn json(status: u16, body: &Value) -> Self {
        Self::body(status, body.to_string().into()).with("content-type", "application/json")
    }

    /// An `application/problem+json` response. `members` are added or replaced.
    pub fn problem(status: u16, kind: &str, members: &[(&str, Value)]) -> Self {
        let mut body = serde_json::Map::new();
        body.insert("type".into(), format!("urn:stead:problem:{kind}").into());
        for (name, value) in [("title", "A title"), ("code", kind), ("detail", "A detail.")] {
            body.insert(name.into(), value.into());
        }
        body.insert("status".into(), status.into());
        for (name, value) in members {
            body.insert((*name).into(), value.clone());
        }
        Self::json(status, &Value::Object(body))
    }

    /// A response with any body, which may be a stream.
    pub fn body(status: u16, body: Body) -> Self {
        Self { status, headers: Vec::new(), body }
    }

    /// Adds a header.
    pub fn with(mut self, name: &'static str, value: &str) -> Self {
        self.headers.push((name, value.into()));
        self
    }
}

#[derive(Default)]
struct State {
    responses: Mutex<VecDeque<FakeResponse>>,
    requests: Mutex<Vec<RecordedRequest>>,
}

/// A node with prepared responses. Its ingress and admin API are the same server.
pub struct FakeNode {
    address: SocketAddr,
    state: Arc<State>,
    _runtime: tokio::runtime::Runtime,
}

impl FakeNode {
    /// Starts a node that sends these responses in order, whatever the requests are. Further
    /// requests get 500.
    pub fn new(responses: impl IntoIterator<Item = FakeResponse>) -> Self {
        let state = Arc::new(State::default());
        state.responses.lock().expect("lock").extend(responses);
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()
            .expect("a runtime");
        let listener =
            runtime.block_on(tokio::net::TcpListener::bind("127.0.0.1:0")).expect("bound");
        let address = listener.local_addr().expect("an address");
        let shared = Arc::clone(&state);
        let handler = move |method: Method, uri: Uri, headers: HeaderMap, body: Bytes| {
            let request = RecordedRequest { line: format!("{method} {uri}"), headers, body };
            std::future::ready(shared.respond(request))
        };
        let router = Router::new().fallback(handler);
        runtime.spawn(async move { axum::serve(listener, router).await });
        Self { address, state, _runtime: runtime }
    }

    /// All requests so far.
    pub fn requests(&self) -> Vec<RecordedRequest> {
        self.state.requests.lock().expect("lock").clone()
    }

    /// Method and path of all requests so far.
    pub fn request_lines(&self) -> Vec<String> {
        self.requests().into_iter().map(|request| request.line).collect()
    }

    /// The URL of the server.
    pub fn url(&self) -> String {
        format!("http://{}", self.address)
    }

    /// A `stead` command that calls this node.
    pub fn command(&self, arguments: &[&str]) -> Command {
        let mut command = stead(arguments);
        let url = self.url();
        command.env("STEAD_ADMIN", &url).env("STEAD_INGRESS", &url);
        command
    }

    /// Runs a `stead` command that calls this node.
    pub fn run(&self, arguments: &[&str]) -> CliOutput {
        CliOutput::of(self.command(arguments).output().expect("started"))
    }
}

impl State {
    fn respond(&self, request: RecordedRequest) -> Response<Body> {
        self.requests.lock().expect("lock").push(request);
        let Some(prepared) = self.responses.lock().expect("lock").pop_front() else {
            let mut response = Response::new(Body::from("no more prepared responses"));
            *response.status_mut() = StatusCode::INTERNAL_SERVER_ERROR;
            return response;
        };
        let mut response = Response::builder().status(prepared.status);
        for (name, value) in prepared.headers {
            response = response.header(name, value);
        }
        response.body(prepared.body).expect("a response")
    }
}

/// A `stead` command without any configuration from files or variables.
pub fn stead(arguments: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_stead"));
    for (name, _) in std::env::vars_os() {
        if name.to_string_lossy().starts_with("STEAD_") {
            command.env_remove(name);
        }
    }
    command.args(arguments).current_dir(env!("CARGO_TARGET_TMPDIR")).stdin(Stdio::null());
    command
}

/// The result of a `stead` command.
#[derive(Debug)]
pub struct CliOutput {
    pub exit_code: i32,
    pub stdout: String,
    pub stderr: String,
}

impl CliOutput {
    /// Reads the output of a process that has exited.
    pub fn of(output: Output) -> Self {
        Self {
            exit_code: output.status.code().expect("not killed"),
            stdout: String::from_utf8(output.stdout).expect("text"),
            stderr: String::from_utf8(output.stderr).expect("text"),
        }
    }

    /// The result of a successful command with `--json`.
    #[track_caller]
    pub fn json(&self) -> Value {
        assert_eq!(self.exit_code, 0, "{}", self.stderr);
        serde_json::from_str(&self.stdout)
            .unwrap_or_else(|error| panic!("{error}: {}", self.stdout))
    }

    /// The error of a failed command with `--json`.
    #[track_caller]
    pub fn error_json(&self) -> Value {
        let last_line = self.stderr.lines().last().unwrap_or_default();
        serde_json::from_str(last_line).unwrap_or_else(|error| panic!("{error}: {}", self.stderr))
    }
}
