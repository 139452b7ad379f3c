//! Handles some lines of a batch: those of each partition in order, and the partitions at the same time.

use std::{
    collections::{BTreeMap, HashMap, VecDeque},
    time::{Duration, Instant},
};

use stead_api::{CallError, PossibleRecord, Run, RunResult};
use stead_model::{Command, Origin, PartitionId, ProducerName};

use super::results::{self, LineContext};
use crate::{entity::Ingress, problem::Problem};

/// While the results that wait for an earlier line have this many bytes, only that line's partition goes on.
const WAITING_BYTES_MAX: usize = 4 << 20;

/// The lines whose failure keeps later lines of the batch from being attempted.
#[derive(Default)]
pub struct Stops {
    /// The line may still be recorded, or succeed if it is sent again.
    partitions: HashMap<PartitionId, u64>,
    /// A later line would raise the producer's number beyond the line.
    producers: HashMap<(PartitionId, ProducerName), u64>,
}

impl Stops {
    /// The failed line that a command must not overtake.
    fn before(&self, partition: PartitionId, origin: &Origin) -> Option<u64> {
        let of_producer = || match origin {
            Origin::Producer(name) if !self.producers.is_empty() => {
                self.producers.get(&(partition, name.clone()))
            }
            _ => None,
        };
        self.partitions.get(&partition).or_else(of_producer).copied()
    }
}

/// A line that waits for its result.
struct PendingLine {
    /// Its place among the lines of the round.
    index: usize,
    context: LineContext,
    origin: Origin,
}

/// The commands of one partition, and their lines.
#[derive(Default)]
struct Lane {
    run: Run,
    lines: VecDeque<PendingLine>,
}

/// Consecutive lines of a batch.
pub struct Round<'a> {
    ingress: &'a Ingress,
    stops: &'a mut Stops,
    lanes: BTreeMap<PartitionId, Lane>,
    /// The result of each line, once it has one.
    results: Vec<Option<Vec<u8>>>,
    /// How many results were taken.
    taken: usize,
    waiting_bytes: usize,
}

impl<'a> Round<'a> {
    pub fn new(ingress: &'a Ingress, stops: &'a mut Stops) -> Self {
        Self {
            ingress,
            stops,
            lanes: BTreeMap::new(),
            results: Vec::new(),
            taken: 0,
            waiting_bytes: 0,
        }
    }

    /// Adds a line that has no command.
    pub fn refuse(&mut self, number: u64, problem: Problem) {
        self.results.push(None);
        self.fail(self.results.len() - 1, number, problem);
    }

    /// Adds the command of a line.
    pub fn add(&mut self, command: Command, context: LineContext) {
        let partition = self.ingress.service.partition_of(&command.address);
        if let Some(earlier) = self.stops.before(partition, &command.origin) {
            return self.refuse(context.number, results::not_attempted(earlier));
        }
        let lane = self.lanes.entry(partition).or_default();
        let (index, origin) = (self.results.len(), command.origin.clone());
        lane.lines.push_back(PendingLine { index, context, origin });
        lane.run.commands.push_back(command);
        self.results.push(None);
    }

    /// Whether all results were taken.
    pub fn is_finished(&self) -> bool {
        self.taken == self.results.len()
    }

    /// Sends the next commands to their partitions. At least the first line without a result gets one.
    pub async fn step(&mut self, timeout: Duration) {
        let first = self.lanes.values().filter_map(|lane| Some(lane.lines.front()?.index)).min();
        let (has_room, deadline) =
            (self.waiting_bytes < WAITING_BYTES_MAX, Instant::now() + timeout);
        let service = &self.ingress.service;
        let calls = self.lanes.iter_mut().filter_map(|(partition, Lane { run, lines })| {
            let goes_on = has_room || Some(lines.front()?.index) == first;
            goes_on.then_some(async move { (*partition, service.run(run, deadline).await) })
        });
        for (partition, results) in futures::future::join_all(calls.collect::<Vec<_>>()).await {
            let Some(mut lane) = self.lanes.remove(&partition) else { continue };
            self.record(partition, &mut lane, results);
            if !lane.lines.is_empty() {
                self.lanes.insert(partition, lane);
            }
        }
    }

    /// Takes the results that follow those taken before, up to the first line without one.
    pub fn take_results(&mut self) -> Vec<u8> {
        let mut bytes = Vec::new();
        while let Some(result) = self.results.get_mut(self.taken).and_then(Option::take) {
            bytes.extend_from_slice(&result);
            self.taken += 1;
        }
        self.waiting_bytes -= bytes.len();
        bytes
    }

    fn record(&mut self, partition: PartitionId, lane: &mut Lane, results: Vec<RunResult>) {
        assert!(!results.is_empty(), "a run makes progress");
        let mut has_stopped = false;
        for result in results {
            let line = lane.lines.pop_front().expect("each result has a line");
            match result {
                Ok(reply) => self.set_result(line.index, line.context.reply(&reply)),
                Err(error) => {
                    has_stopped |= self.stop_after(partition, &line, &error);
                    self.fail_call(&line, error);
                }
            }
        }
        if has_stopped {
            self.remove_stopped(partition, lane);
        }
    }

    /// Returns whether an error keeps later lines from being attempted.
    fn stop_after(
        &mut self,
        partition: PartitionId,
        line: &PendingLine,
        error: &CallError,
    ) -> bool {
        let number = line.context.number;
        match (error, error.possible_record(), &line.origin) {
            (CallError::Rejected(_), ..) => return false,
            (_, PossibleRecord::Nothing, Origin::Producer(name)) => {
                self.stops.producers.insert((partition, name.clone()), number)
            }
            (_, PossibleRecord::Nothing, _) => return false,
            (_, PossibleRecord::EarlierAttempt | PossibleRecord::AnyAttempt, _) => {
                self.stops.partitions.insert(partition, number)
            }
        };
        true
    }

    /// Gives the lines that must not be attempted their results. The others stay.
    fn remove_stopped(&mut self, partition: PartitionId, lane: &mut Lane) {
        for line in std::mem::take(&mut lane.lines) {
            let Some(earlier) = self.stops.before(partition, &line.origin) else {
                lane.run.commands.rotate_left(1);
                lane.lines.push_back(line);
                continue;
            };
            match lane.run.pop_uncertain() {
                Some(request) => {
                    let reason = format!(
                        "the command was sent together with line {earlier}, which has failed"
                    );
                    self.fail_call(&line, CallError::OutcomeUnknown { request, reason });
                }
                None => self.fail(line.index, line.context.number, results::not_attempted(earlier)),
            }
        }
    }

    fn fail_call(&mut self, line: &PendingLine, error: CallError) {
        let table = self.ingress.type_table.get(self.ingress.service.types());
        self.fail(line.index, line.context.number, line.context.problem(error, &table.type_names));
    }

    fn fail(&mut self, index: usize, number: u64, problem: Problem) {
        let problem = match self.ingress.options.shows_failure_details {
            true => problem,
            false => problem.without_failure_details(),
        };
        self.set_result(index, results::failure(number, &problem));
    }

    fn set_result(&mut self, index: usize, result: Vec<u8>) {
        self.waiting_bytes += result.len();
        *self.results.get_mut(index).expect("each line has a place") = Some(result);
    }
}
