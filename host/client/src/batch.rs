//! Sends lines with `POST /batch`, and sends unfinished lines again in order.
//!
//! A [`Batch`] has any number of lines. Each [`Batch::send`] is one request with the first unfinished lines:
//!
//! ```text
//! while !batch.is_finished() {
//!     for (index, outcome) in batch.send(&client).await? { … }
//! }
//! ```
//!
//! A producer's next batch may be sent only when this one is finished.

use std::{
    collections::{BTreeMap, HashMap},
    ops::Range,
    time::Duration,
};

use http::{HeaderValue, Method};
use serde::Deserialize;
use stead_model::{ProducerName, ProducerSequence};
use stead_terminal::{CliError, ExactJson, ExitCode};

use crate::{
    Client, Problem, Request,
    batch_line::{Line, LineBody, LineIdentity, LineTarget},
    retry::{is_temporary, retry_delay},
};

const ACTION: &str = "could not send a batch";

/// What became of a line.
#[derive(Debug)]
pub enum LineOutcome {
    /// The command was handled now.
    Done,
    /// The command was handled before.
    Duplicate,
    /// The entity rejected the command, now or before.
    Rejected(Problem),
    /// The line itself is invalid: it is malformed or too large, or its key was used for another request. Later
    /// requests leave the line out.
    Refused(Problem),
    /// Somebody has to act: the type or command is unknown, the token is refused, or the entity's code fails. Later
    /// requests have the line again, unless the caller uses [`Batch::skip`].
    Failed(Problem),
}

/// Encoded lines, and which of them are finished.
#[derive(Debug, Default)]
pub struct Batch {
    text: Vec<u8>,
    entries: Vec<Entry>,
    /// All entries before this index are finished.
    first_unfinished: usize,
    /// Bounds the next request after one that was cut short. Many refused lines would otherwise take quadratic time.
    next_lines_max: Option<usize>,
}

#[derive(Debug)]
struct Entry {
    text: Range<usize>,
    sequence: Option<(ProducerName, ProducerSequence)>,
    is_finished: bool,
}

impl Batch {
    /// Bounds the lines of a request.
    pub const REQUEST_LINES_MAX: usize = 4096;
    /// Bounds a request that has more than one line.
    pub const REQUEST_BYTES_MAX: usize = 4 << 20;

    /// Adds a line. Its index is the number of earlier lines.
    pub fn push(&mut self, line: &Line<'_>) {
        let start = self.text.len();
        line.encode(&mut self.text);
        let sequence = match line.identity {
            LineIdentity::Sequence(producer, sequence) => Some((producer.clone(), sequence)),
            LineIdentity::None | LineIdentity::Key(_) => None,
        };
        self.entries.push(Entry { text: start..self.text.len(), sequence, is_finished: false });
    }

    /// Adds the lines of another batch.
    pub fn append(&mut self, other: Self) {
        let offset = self.text.len();
        self.text.extend_from_slice(&other.text);
        self.entries.extend(other.entries.into_iter().map(|entry| Entry {
            text: entry.text.start + offset..entry.text.end + offset,
            ..entry
        }));
    }

    /// The number of lines, finished or not.
    pub fn lines(&self) -> usize {
        self.entries.len()
    }

    /// The size of all lines.
    pub fn bytes(&self) -> usize {
        self.text.len()
    }

    /// Whether the lines of both batches fit in one request.
    pub fn has_room_for(&self, other: &Self) -> bool {
        self.lines() + other.lines() <= Self::REQUEST_LINES_MAX
            && self.bytes() + other.bytes() <= Self::REQUEST_BYTES_MAX
    }

    /// Whether there are enough lines for a request of the largest size.
    pub fn is_full(&self) -> bool {
        self.lines() >= Self::REQUEST_LINES_MAX || self.bytes() >= Self::REQUEST_BYTES_MAX
    }

    /// Whether no line is left to send.
    pub fn is_finished(&self) -> bool {
        self.first_unfinished == self.entries.len()
    }

    /// Leaves a line out of later requests. Later lines then pass its number, so the line can't be sent afterwards.
    pub fn skip(&mut self, index: usize) {
        if let Some(entry) = self.entries.get_mut(index) {
            entry.is_finished = true;
        }
        while self.entries.get(self.first_unfinished).is_some_and(|entry| entry.is_finished) {
            self.first_unfinished += 1;
        }
    }

    /// Sends one request. Returns the indexes and outcomes of the lines that have one, in order.
    ///
    /// The client's timeout applies to each line of the response. An error means that no line has an outcome.
    /// [`is_temporary`](crate::is_temporary) tells whether a retry can succeed.
    pub async fn send(&mut self, client: &Client) -> Result<Vec<(usize, LineOutcome)>, CliError> {
        let indexes = self.next_request();
        let mut results = Results::default();
        let exchange = self.exchange(client, &indexes, &mut results).await;
        if results.outcomes.is_empty() {
            return results.obstacle.or(exchange.err()).map_or(Ok(Vec::new()), Err);
        }
        self.next_lines_max = match results.outcomes.len() {
            count if count < indexes.len() => Some(8 * count),
            _ => self.next_lines_max.map(|lines| lines.saturating_mul(8)),
        };
        for (index, outcome) in &results.outcomes {
            if !matches!(outcome, LineOutcome::Failed(_)) {
                self.skip(*index);
            }
        }
        Ok(results.outcomes)
    }

    /// Like [`Self::send`], with up to `retries` retries. `on_retry` gets the cause and the delay of each.
    pub async fn send_with_retries(
        &mut self,
        client: &Client,
        retries: u32,
        mut on_retry: impl FnMut(&CliError, Duration),
    ) -> Result<Vec<(usize, LineOutcome)>, CliError> {
        for attempt in 0..retries {
            match self.send(client).await {
                Err(error) if is_temporary(&error) => {
                    let delay = retry_delay(attempt, None, rand::random());
                    on_retry(&error, delay);
                    tokio::time::sleep(delay).await;
                }
                result => return result,
            }
        }
        self.send(client).await
    }

    /// The first unfinished lines. They end before a number that doesn't rise, as when a source repeats records.
    fn next_request(&self) -> Vec<usize> {
        let (mut indexes, mut bytes, mut highest) = (Vec::new(), 0, HashMap::new());
        let entries = self.entries.iter().enumerate().skip(self.first_unfinished);
        for (index, entry) in entries.filter(|(_, entry)| !entry.is_finished) {
            bytes += entry.text.len();
            let is_full = indexes.len() == Self::REQUEST_LINES_MAX
                || Some(indexes.len()) == self.next_lines_max
                || (bytes > Self::REQUEST_BYTES_MAX && !indexes.is_empty());
            let repeats = entry.sequence.as_ref().is_some_and(|(producer, sequence)| {
                highest.insert(producer, sequence).is_some_and(|before| before >= sequence)
            });
            if is_full || repeats {
                break;
            }
            indexes.push(index);
        }
        indexes
    }

    fn request(&self, indexes: &[usize]) -> Request {
        let entries = indexes.iter().filter_map(|index| self.entries.get(*index));
        let lines: Vec<_> = entries.filter_map(|entry| self.text.get(entry.text.clone())).collect();
        batch_request(lines.concat())
    }

    async fn exchange(
        &self,
        client: &Client,
        indexes: &[usize],
        results: &mut Results,
    ) -> Result<(), CliError> {
        let response = client.stream_lines(ACTION, self.request(indexes)).await;
        let mut response = response.map_err(request_error)?;
        for (number, index) in (1..).zip(indexes) {
            let line = client.within_timeout(response.next()).await?.ok_or_else(|| {
                let message = format!("{ACTION}: the response ended before line {number}");
                CliError::new(ExitCode::OutcomeUnknown, message)
            })?;
            results.add(*index, parse_result(&line, number)?);
        }
        // Only a response that was read to its end leaves the connection in the pool.
        client.within_timeout(response.next()).await.map(drop)
    }
}

/// Asks whether the ingress knows a target, and accepts the client's token for it. Returns the problem if not.
///
/// Nothing is recorded: the line has an empty idempotency key, which the ingress notices after all other checks.
pub async fn probe(client: &Client, target: LineTarget<'_>) -> Result<Option<Problem>, CliError> {
    let mut line = Vec::new();
    Line { target, body: LineBody::Empty, identity: LineIdentity::Key("") }.encode(&mut line);
    let response = client.send(ACTION, batch_request(line)).await.map_err(request_error)?;
    let problem = parse_result(&response.body, 1)?.problem.map(Problem::from_members);
    match problem.filter(|problem| problem.code() != "malformed-idempotency-key") {
        Some(problem) if problem.is_retriable() => Err(problem.into_error(ACTION)),
        problem => Ok(problem),
    }
}

fn batch_request(lines: Vec<u8>) -> Request {
    Request::new(Method::POST, "/batch")
        .body(HeaderValue::from_static("application/x-ndjson"), lines)
}

fn request_error(error: CliError) -> CliError {
    match error.problem_code() {
        Some("unknown-route") => error.hint("is the URL that of an ingress that has batches?"),
        // The process or the network has stalled.
        Some("body-too-slow" | "incomplete-body") => {
            CliError::new(ExitCode::Unavailable, error.message)
        }
        _ => error,
    }
}

/// What a response has said so far.
#[derive(Default)]
struct Results {
    outcomes: Vec<(usize, LineOutcome)>,
    /// Why the first line without an outcome has none.
    obstacle: Option<CliError>,
}

impl Results {
    fn add(&mut self, index: usize, result: ResultLine) {
        let Some(problem) = result.problem.map(Problem::from_members) else {
            let is_new = !result.duplicate && !result.replayed;
            let outcome = if is_new { LineOutcome::Done } else { LineOutcome::Duplicate };
            return self.outcomes.push((index, outcome));
        };
        let outcome = match result.status {
            _ if problem.is_rejection() => LineOutcome::Rejected(problem),
            _ if problem.code() == "entity-purged" => LineOutcome::Duplicate,
            400 | 413 | 414 | 415 | 422 => LineOutcome::Refused(problem),
            status if status == 424 || problem.is_retriable() => {
                self.obstacle.get_or_insert_with(|| {
                    CliError::new(ExitCode::Unavailable, problem.into_error(ACTION).message)
                });
                return;
            }
            _ => LineOutcome::Failed(problem),
        };
        self.outcomes.push((index, outcome));
    }
}

#[derive(Deserialize)]
struct ResultLine {
    /// `None` if the node has ended the response early. `problem` says why.
    line: Option<usize>,
    #[serde(default)]
    status: u16,
    #[serde(default)]
    duplicate: bool,
    #[serde(default)]
    replayed: bool,
    problem: Option<BTreeMap<String, ExactJson>>,
}

fn parse_result(line: &[u8], number: usize) -> Result<ResultLine, CliError> {
    let is_consistent = |result: &ResultLine| {
        result.line == Some(number)
            && (200..300).contains(&result.status) == result.problem.is_none()
    };
    match serde_json::from_slice(line) {
        Ok(result) if is_consistent(&result) => Ok(result),
        Ok(ResultLine { line: None, problem: Some(problem), .. }) => {
            Err(request_error(Problem::from_members(problem).into_error(ACTION)))
        }
        _ => Err(CliError::failed(format!("{ACTION}: line {number} of the response is no result"))
            .hint("is the URL that of a node's ingress?")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn batch(lines: impl IntoIterator<Item = (&'static str, u64, usize)>) -> Batch {
        let mut batch = Batch::default();
        for (producer, number, bytes) in lines {
            let producer = producer.parse().expect("a name");
            batch.push(&Line {
                target: LineTarget::Topic { topic: "t", key: None },
                body: LineBody::Json(&"1".repeat(bytes)),
                identity: LineIdentity::Sequence(&producer, ProducerSequence(number, 0)),
            });
        }
        batch
    }

    #[test]
    fn request_has_the_unfinished_lines_in_order() {
        let mut batch = batch((0..4).map(|number| ("a", number, 1)));
        batch.skip(0);
        batch.skip(2);
        assert_eq!(batch.next_request(), [1, 3]);
        batch.skip(3);
        assert!(!batch.is_finished());
        batch.skip(1);
        assert!(batch.is_finished());
    }

    #[test]
    fn request_ends_before_a_repeated_number() {
        let batch = batch([("a", 5, 1), ("b", 1, 1), ("a", 6, 1), ("a", 6, 1), ("b", 2, 1)]);
        assert_eq!(batch.next_request(), [0, 1, 2]);
    }

    #[test]
    fn request_is_bounded_but_never_empty() {
        assert_eq!(batch((0..5000).map(|number| ("a", number, 1))).next_request().len(), 4096);
        assert_eq!(batch((0..3).map(|number| ("a", number, 3 << 19))).next_request(), [0, 1]);
        assert_eq!(batch([("a", 1, 5 << 20), ("a", 2, 1)]).next_request(), [0]);
    }

    #[test]
    fn only_final_results_are_outcomes() {
        let check = |status: u16, kind: &str| {
            let problem = format!(r#"{{"type":"urn:stead:problem:{kind}","status":{status}}}"#);
            let line = format!(r#"{{"line":1,"status":{status},"problem":{problem}}}"#);
            let mut results = Results::default();
            results.add(0, parse_result(line.as_bytes(), 1).expect("a result"));
            results.outcomes.pop().map(|(_, outcome)| outcome)
        };
        assert!(matches!(check(429, "rejected"), Some(LineOutcome::Rejected(_))));
        assert!(matches!(check(413, "body-too-large"), Some(LineOutcome::Refused(_))));
        assert!(matches!(check(404, "unknown-type"), Some(LineOutcome::Failed(_))));
        assert!(matches!(check(500, "entity-failed"), Some(LineOutcome::Failed(_))));
        for (status, kind) in [(424, "not-attempted"), (504, "outcome-unknown"), (507, "disk-full")]
        {
            assert!(check(status, kind).is_none(), "{kind}");
        }
    }

    #[test]
    fn response_that_a_stopping_node_ends_is_retried() {
        let line = br#"{"problem":{"type":"urn:stead:problem:unavailable","status":503}}"#;
        assert!(parse_result(line, 7).is_err_and(|error| is_temporary(&error)));
    }

    #[test]
    fn result_of_another_line_is_an_error() {
        assert!(parse_result(br#"{"line":2,"status":204}"#, 1).is_err());
        assert!(parse_result(br#"{"line":1,"status":503}"#, 1).is_err());
    }
}
