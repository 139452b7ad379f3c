//! The child process that runs queries and checks the files of views for a node, one after the other.
//!
//! Requests and responses pass through pipes between two copies of one binary, and are never stored. So their format has
//! no version.

use std::{
    collections::VecDeque,
    ffi::OsString,
    io::{self, Read, Write},
    path::Path,
    process::ExitCode,
};

use bytes::Bytes;
use rustix::event::{PollFd, PollFlags, poll};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use stead_api::ViewParameter;

use crate::{
    authorizer, definition,
    options::ProcessLimits,
    query::{QueryConnection, QueryError},
};

/// How many databases a process keeps open.
const CONNECTIONS_MAX: usize = 16;
/// The stack for checking a view's file: half as much as the node's threads have, which will parse the same file.
const CHECK_STACK_BYTES: usize = 1 << 20;

/// What the node asks of a query process.
#[derive(Serialize, Deserialize)]
pub enum ProcessRequest {
    /// Run a query.
    Query(QueryRequest),
    /// Check the content of a view's file. The response has no rows.
    Check(String),
}

/// A query of one database.
#[derive(Serialize, Deserialize)]
pub struct QueryRequest {
    /// The path of the database.
    path: OsString,
    sql: String,
    parameters: Vec<Parameter>,
}

/// The rows as a JSON array of objects, or why the request failed.
pub type ProcessResponse = Result<Bytes, QueryError>;

#[derive(Serialize, Deserialize)]
struct Parameter {
    name: String,
    #[serde(with = "TaggedValue")]
    value: ViewParameter,
}

/// The encoding of a [`ViewParameter`] with a tag. postcard can't decode an enum without one.
#[derive(Serialize, Deserialize)]
#[serde(remote = "ViewParameter")]
enum TaggedValue {
    Null,
    Boolean(bool),
    Integer(i64),
    Real(f64),
    Text(String),
}

/// The open databases, the most recently used one first.
#[derive(Default)]
struct Connections(VecDeque<(OsString, QueryConnection)>);

/// The main function of a query process. It reads its limits from its standard input, answers the requests that
/// follow, and ends with the node.
#[must_use]
pub fn query_worker_main() -> ExitCode {
    // If the machine runs out of memory, the kernel ends this process and not the node.
    let _ = std::fs::write("/proc/self/oom_score_adj", "1000");
    std::thread::spawn(exit_when_input_closes);
    let (mut input, mut output) = (io::stdin().lock(), io::stdout().lock());
    let Ok(limits) = read_message::<ProcessLimits>(&mut input) else { return ExitCode::FAILURE };
    authorizer::limit_process_memory(limits.sqlite_bytes_max).expect("SQLite works");
    let mut connections = Connections::default();
    while let Ok(request) = read_message(&mut input) {
        let response = match request {
            ProcessRequest::Query(query) => connections.run(query, limits),
            ProcessRequest::Check(text) => check(text),
        };
        if output.write_all(&encode(&response)).and_then(|()| output.flush()).is_err() {
            break;
        }
    }
    ExitCode::FAILURE
}

/// Encodes a request or a response. Its length comes first, as a big-endian `u32`.
pub fn encode(message: &impl Serialize) -> Vec<u8> {
    let body = postcard::to_allocvec(message).expect("all fields can be encoded");
    let length = u32::try_from(body.len()).expect("statements and results are limited");
    [&length.to_be_bytes()[..], &body].concat()
}

fn read_message<T: DeserializeOwned>(input: &mut impl Read) -> io::Result<T> {
    let mut length = [0; 4];
    input.read_exact(&mut length)?;
    let mut body = Vec::new();
    input.take(u32::from_be_bytes(length).into()).read_to_end(&mut body)?;
    postcard::from_bytes(&body).map_err(io::Error::other)
}

fn check(text: String) -> ProcessResponse {
    let thread = std::thread::Builder::new().stack_size(CHECK_STACK_BYTES);
    let thread = thread.spawn(move || definition::check(&text)).expect("a thread");
    thread.join().expect("no panic")?;
    Ok(Bytes::new())
}

/// Ends the process when the node has ended, also during a query. Only the node enforces the time limit.
fn exit_when_input_closes() {
    let input = io::stdin();
    // Without requested events, `poll` returns only when the pipe is closed.
    while poll(&mut [PollFd::new(&input, PollFlags::empty())], None).is_err() {}
    std::process::exit(0);
}

impl QueryRequest {
    /// Creates a request to query the database at a path.
    pub fn new(path: &Path, sql: String, parameters: Vec<(String, ViewParameter)>) -> Self {
        let parameters = parameters.into_iter().map(|(name, value)| Parameter { name, value });
        Self { path: path.into(), sql, parameters: parameters.collect() }
    }
}

impl Connections {
    fn run(&mut self, request: QueryRequest, limits: ProcessLimits) -> ProcessResponse {
        let QueryRequest { path, sql, parameters } = request;
        let index = self.0.iter().position(|(open, _)| *open == path);
        let connection = match index.and_then(|index| self.0.remove(index)) {
            Some((_, connection)) => connection,
            None => QueryConnection::open(Path::new(&path), limits)?,
        };
        let parameters: Vec<_> =
            parameters.into_iter().map(|Parameter { name, value }| (name, value)).collect();
        // An error closes the connection: the cached statement of a failed query may hold much memory.
        let rows = connection.run(&sql, &parameters, limits)?;
        self.0.push_front((path, connection));
        self.0.truncate(CONNECTIONS_MAX);
        Ok(rows.into())
    }
}
