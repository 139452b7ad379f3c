//! The results of a load test.

use std::{collections::BTreeMap, time::Duration};

use crate::{
    http_connection::Response,
    latencies::{LatencyRecorder, LatencySummary},
};

/// The results of a load test.
#[derive(Debug, Clone)]
pub struct LoadReport {
    /// The measured time, without the warm-up.
    pub elapsed: Duration,
    /// The CPU time of the load generator in the measured time.
    pub cpu_time: Duration,
    /// Requests that got a 2xx response within the measured time.
    pub succeeded: u64,
    /// Responses that named another node as the entity's leader, successful or not.
    pub named_other_leader: u64,
    /// Requests that got another response, by status.
    pub by_status: BTreeMap<u16, u64>,
    /// Requests without a response, by error.
    pub connection_errors: BTreeMap<String, u64>,
    /// Latencies of the successful requests.
    pub latencies: LatencySummary,
}

impl LoadReport {
    /// Successful requests per second.
    pub fn per_second(&self) -> f64 {
        #[expect(clippy::cast_precision_loss, reason = "a rate is rounded anyway")]
        let succeeded = self.succeeded as f64;
        succeeded / self.elapsed.as_secs_f64().max(f64::MIN_POSITIVE)
    }

    /// The load generator's CPU time for each request, in microseconds. `None` without requests.
    pub fn cpu_us_per_request(&self) -> Option<f64> {
        let requests = u32::try_from(self.succeeded + self.failed()).unwrap_or(u32::MAX);
        (requests > 0).then(|| self.cpu_time.as_secs_f64() * 1e6 / f64::from(requests))
    }

    /// The part of the responses that named another node as the entity's leader, in percent.
    pub fn named_other_leader_percent(&self) -> f64 {
        let responses = self.succeeded + self.by_status.values().sum::<u64>();
        #[expect(clippy::cast_precision_loss, reason = "a percentage is rounded anyway")]
        let [named, responses] = [self.named_other_leader, responses.max(1)].map(|n| n as f64);
        100.0 * named / responses
    }

    /// The number of failed requests.
    pub fn failed(&self) -> u64 {
        self.by_status.values().chain(self.connection_errors.values()).sum()
    }
}

/// The results of one thread, while it runs.
pub struct Counters {
    latencies: LatencyRecorder,
    succeeded: u64,
    named_other_leader: u64,
    by_status: BTreeMap<u16, u64>,
    connection_errors: BTreeMap<String, u64>,
}

impl Counters {
    /// Creates counters at zero.
    pub fn new() -> Self {
        Self {
            latencies: LatencyRecorder::new(),
            succeeded: 0,
            named_other_leader: 0,
            by_status: BTreeMap::new(),
            connection_errors: BTreeMap::new(),
        }
    }

    /// Counts one request.
    pub fn record(&mut self, result: Result<Response, String>, latency: Duration) {
        self.named_other_leader +=
            u64::from(matches!(result, Ok(Response { leader: Some(_), .. })));
        match result {
            Ok(Response { status: 200..=299, .. }) => {
                self.succeeded += 1;
                self.latencies.record(latency);
            }
            Ok(Response { status, .. }) => *self.by_status.entry(status).or_default() += 1,
            Err(reason) => *self.connection_errors.entry(reason).or_default() += 1,
        }
    }

    /// Adds the counters of another thread.
    pub fn add(&mut self, other: Self) {
        self.latencies.add(&other.latencies);
        self.succeeded += other.succeeded;
        self.named_other_leader += other.named_other_leader;
        for (status, count) in other.by_status {
            *self.by_status.entry(status).or_default() += count;
        }
        for (reason, count) in other.connection_errors {
            *self.connection_errors.entry(reason).or_default() += count;
        }
    }

    /// Summarizes the counters of a run that took `elapsed`.
    pub fn into_report(self, elapsed: Duration, cpu_time: Duration) -> LoadReport {
        LoadReport {
            elapsed,
            cpu_time,
            succeeded: self.succeeded,
            named_other_leader: self.named_other_leader,
            by_status: self.by_status,
            connection_errors: self.connection_errors,
            latencies: self.latencies.summary(),
        }
    }
}
