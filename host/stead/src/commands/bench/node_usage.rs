//! What the nodes did for the requests of a measurement: log entries, log fsyncs, CPU time.

use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

use serde::Serialize;
use stead_api::NodeCounters;
use stead_client::{Client, Request};
use stead_terminal::{CliError, short_id};

use crate::runtime;

/// How long the nodes may take to report their counters. The load continues meanwhile.
const COUNTERS_TIMEOUT: Duration = Duration::from_secs(5);

/// The counters of all nodes at one time.
#[derive(Debug)]
pub struct CounterSample {
    taken_at: Instant,
    /// By node id. `None` if the node didn't report them.
    nodes: BTreeMap<String, Option<NodeCounters>>,
}

/// What all nodes together did between two samples.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct NodeUsage {
    /// `None` if there were no commands or no log entries.
    pub commands_per_log_entry: Option<f64>,
    /// The CPU time of all nodes for each command or query, in microseconds.
    pub cpu_us_per_request: f64,
    /// By node id.
    pub log_fsyncs_per_second: BTreeMap<String, f64>,
}

impl CounterSample {
    /// Asks the node behind the admin API for the counters of its cluster.
    ///
    /// # Errors
    /// Why there are none, for people.
    pub fn take(admin: &Client) -> Result<Self, String> {
        let action = "fetching the nodes' counters";
        let fetch = async {
            let request = admin.send(action, Request::get("/cluster/counters"));
            match tokio::time::timeout(COUNTERS_TIMEOUT, request).await {
                Ok(response) => response?.json(action),
                Err(_) => Err(CliError::failed("the admin API didn't respond in time")),
            }
        };
        let nodes = runtime::block_on(fetch).map_err(|error| error.message)?;
        Ok(Self { taken_at: Instant::now(), nodes })
    }
}

impl NodeUsage {
    /// Compares two samples. `succeeded` is how many requests succeeded between them.
    ///
    /// # Errors
    /// Why the samples can't be compared, for people.
    pub fn between(
        begin: &CounterSample,
        end: &CounterSample,
        succeeded: u64,
    ) -> Result<Self, String> {
        let seconds = (end.taken_at - begin.taken_at).as_secs_f64().max(f64::MIN_POSITIVE);
        let mut total = NodeCounters::default();
        let mut log_fsyncs_per_second = BTreeMap::new();
        let all: BTreeMap<_, _> = begin.nodes.iter().chain(&end.nodes).collect();
        for node in all.into_keys() {
            let counters = |sample: &CounterSample| sample.nodes.get(node).copied().flatten();
            let (Some(begin), Some(end)) = (counters(begin), counters(end)) else {
                return Err(format!("node {} did not report its counters", short_id(node)));
            };
            let difference = difference(&begin, &end)
                .ok_or_else(|| format!("node {} has restarted", short_id(node)))?;
            total.commands += difference.commands;
            total.queries += difference.queries;
            total.log_entries += difference.log_entries;
            total.cpu_time_us += difference.cpu_time_us;
            log_fsyncs_per_second.insert(node.clone(), as_f64(difference.log_fsyncs) / seconds);
        }
        let requests = total.commands + total.queries;
        // A few responses may have arrived before the nodes counted their requests.
        if requests == 0 || requests < succeeded / 2 {
            return Err("the admin API belongs to other nodes than the ingress".into());
        }
        let has_entries = total.commands > 0 && total.log_entries > 0;
        Ok(Self {
            commands_per_log_entry: has_entries
                .then(|| as_f64(total.commands) / as_f64(total.log_entries)),
            cpu_us_per_request: as_f64(total.cpu_time_us) / as_f64(requests),
            log_fsyncs_per_second,
        })
    }
}

/// What a node did between two reports. `None` if it has restarted.
fn difference(begin: &NodeCounters, end: &NodeCounters) -> Option<NodeCounters> {
    (begin.started_at == end.started_at).then_some(())?;
    Some(NodeCounters {
        started_at: end.started_at,
        commands: end.commands.checked_sub(begin.commands)?,
        queries: end.queries.checked_sub(begin.queries)?,
        log_entries: end.log_entries.checked_sub(begin.log_entries)?,
        log_fsyncs: end.log_fsyncs.checked_sub(begin.log_fsyncs)?,
        cpu_time_us: end.cpu_time_us.checked_sub(begin.cpu_time_us)?,
    })
}

#[expect(clippy::cast_precision_loss, reason = "the ratios are rounded anyway")]
fn as_f64(count: u64) -> f64 {
    count as f64
}

#[cfg(test)]
mod tests {
    use stead_model::TimestampMs;

    use super::*;

    fn counters(factor: u64) -> NodeCounters {
        NodeCounters {
            started_at: TimestampMs(7),
            commands: 100 * factor,
            queries: 0,
            log_entries: 10 * factor,
            log_fsyncs: 4 * factor,
            cpu_time_us: 5_000 * factor,
        }
    }

    /// Samples of two seconds apart.
    fn usage(
        begin: &[(&str, Option<NodeCounters>)],
        end: &[(&str, Option<NodeCounters>)],
    ) -> Result<NodeUsage, String> {
        let now = Instant::now();
        let sample = |taken_at, nodes: &[(&str, Option<NodeCounters>)]| {
            let nodes = nodes.iter().map(|(node, counters)| ((*node).to_owned(), *counters));
            CounterSample { taken_at, nodes: nodes.collect() }
        };
        let end = sample(now + Duration::from_secs(2), end);
        NodeUsage::between(&sample(now, begin), &end, 400)
    }

    #[test]
    fn usage_is_the_difference_over_all_nodes() {
        let begin = [("a", Some(counters(1))), ("b", Some(counters(1)))];
        let end = [("a", Some(counters(4))), ("b", Some(counters(2)))];
        let expected = NodeUsage {
            commands_per_log_entry: Some(10.0),
            cpu_us_per_request: 50.0,
            log_fsyncs_per_second: [("a".to_owned(), 6.0), ("b".to_owned(), 2.0)].into(),
        };
        assert_eq!(usage(&begin, &end), Ok(expected));
    }

    #[test]
    fn incomplete_counters_are_an_error() {
        let of = |factor| Some(counters(factor));
        let restarted = NodeCounters { started_at: TimestampMs(8), ..counters(9) };
        for (begin, end, reason) in [
            ([("a", of(1)), ("b", None)], [("a", of(4)), ("b", of(2))], "b did not report"),
            ([("a", of(1)), ("b", of(1))], [("a", of(4)), ("b", None)], "b did not report"),
            ([("a", of(1)), ("b", of(1))], [("a", of(4)), ("c", of(2))], "b did not report"),
            ([("a", of(1)), ("b", of(1))], [("a", of(4)), ("b", Some(restarted))], "restarted"),
            ([("a", of(1)), ("b", of(1))], [("a", of(1)), ("b", of(2))], "other nodes"),
        ] {
            let error = usage(&begin, &end).expect_err(reason);
            assert!(error.contains(reason), "{error}");
        }
    }
}
