//! The header `tracestate` of W3C Trace Context, which passes from a caller to the HTTP requests of its trace.
//!
//! The journal doesn't store it, because it can be larger than the events. Nodes keep the states of recent traces in memory.

use std::{collections::HashMap, sync::OnceLock};

use http::{HeaderMap, HeaderValue};
use parking_lot::Mutex;
use stead_model::{TraceContext, TraceId};

const HEADER: &str = "tracestate";
/// The limits of the standard. A longer list loses its long members first, and then its last members.
const BYTES_MAX: usize = 512;
const MEMBERS_MAX: usize = 32;
const LONG_MEMBER_BYTES: usize = 128;
/// At least so many recent traces are kept, and at most twice as many.
const TRACES_MIN: usize = 4_096;

/// Empty until a state arrives, so that other nodes take no lock.
static STATES: OnceLock<Mutex<States>> = OnceLock::new();

#[derive(Default)]
struct States {
    recent: HashMap<TraceId, String>,
    older: HashMap<TraceId, String>,
}

/// Keeps the state in the headers of a caller's request, which belongs to `trace`.
pub fn receive(trace: TraceId, headers: &HeaderMap) {
    if let Some(state) = parse(headers) {
        insert(trace, state);
    }
}

/// Adds the state to the headers of an outgoing request, unless the entity has set one.
pub fn propagate(headers: &mut HeaderMap) {
    let trace =
        headers.get("traceparent").and_then(|value| TraceContext::parse(value.to_str().ok()?));
    if let Some(Ok(state)) = trace.and_then(|trace| find(trace.trace_id)).map(HeaderValue::try_from)
    {
        headers.entry(HEADER).or_insert(state);
    }
}

/// Keeps the state of a trace.
pub fn insert(trace: TraceId, state: String) {
    let mut states = STATES.get_or_init(Mutex::default).lock();
    if states.recent.len() >= TRACES_MIN {
        states.older = std::mem::take(&mut states.recent);
    }
    states.recent.insert(trace, state);
}

/// The state of a trace, if this node knows it.
#[must_use]
pub fn find(trace: TraceId) -> Option<String> {
    let states = STATES.get()?.lock();
    states.recent.get(&trace).or_else(|| states.older.get(&trace)).cloned()
}

/// Joins the lines of the header, and truncates the list between its members.
fn parse(headers: &HeaderMap) -> Option<String> {
    let lines = headers.get_all(HEADER).iter().filter_map(|line| line.to_str().ok());
    let members = lines.flat_map(|line| line.split(',')).map(str::trim);
    let mut members: Vec<_> =
        members.filter(|member| member.contains('=')).take(MEMBERS_MAX).collect();
    while members.iter().map(|member| member.len() + 1).sum::<usize>() > BYTES_MAX + 1 {
        let long = members.iter().rposition(|member| member.len() > LONG_MEMBER_BYTES);
        members.remove(long.unwrap_or(members.len() - 1));
    }
    (!members.is_empty()).then(|| members.join(","))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(lines: &[&str]) -> Option<String> {
        let lines = lines
            .iter()
            .map(|line| (http::HeaderName::from_static(HEADER), line.parse().expect("a value")));
        parse(&lines.collect())
    }

    #[test]
    fn lines_are_joined_and_truncated_between_members() {
        assert_eq!(parsed(&["a=1 ,, b=2", "c=3"]).as_deref(), Some("a=1,b=2,c=3"));
        assert_eq!((parsed(&[]), parsed(&["nonsense"])), (None, None));
        let [long, medium] = [500, 100].map(|bytes| format!("k={}", "x".repeat(bytes)));
        assert_eq!(parsed(&[&long, &medium, "z=1"]), Some(format!("{medium},z=1")));
        assert_eq!(parsed(&[medium.as_str(); 6]), Some([medium.as_str(); 4].join(",")));
    }

    #[test]
    fn only_recent_traces_are_kept() {
        let count = 2 * TRACES_MIN as u128;
        (0..=count).for_each(|id| insert(TraceId(id), id.to_string()));
        assert_eq!(
            (find(TraceId(0)), find(TraceId(count / 2))),
            (None, Some(TRACES_MIN.to_string()))
        );
    }
}
