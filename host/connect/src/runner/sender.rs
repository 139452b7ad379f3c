//! Sends a source's lines to Stead, one request at a time, and stores the dead letters.

use std::sync::Arc;

use stead_client::{Batch, LineOutcome, LineTarget, Problem, Request};
use tokio::sync::mpsc;

use super::environment::Environment;
use crate::{
    dead_letters::Letter,
    error::{Error, Result},
    format::Format,
    mapping::{OnFailure, OnRejection, RecordMapping},
    nodes::line_error,
    retry::Retry,
    source::Record,
    status::Side,
};

/// The mapped records of consecutive chunks.
#[derive(Default)]
pub struct Delivery {
    pub batch: Batch,
    /// The record of each line.
    pub records: Vec<Record>,
    /// The records that have no line, because they can't be used.
    pub letters: Vec<Letter>,
}

/// Finishes deliveries in order.
pub struct Sender {
    pub environment: Environment,
    pub mapping: Arc<RecordMapping>,
    pub format: Format,
    pub topic_separator: char,
}

/// What a line's outcome means for its record.
enum Verdict {
    Finished,
    DeadLetter(Problem),
    /// The rejection with this number is only logged.
    Skip(Problem, u64),
    Error(Error),
}

impl Sender {
    /// Fails if the ingress would refuse all lines of a target, or the dead letters. Returns findings.
    async fn verify(&self, mut retry: Option<&mut Retry>) -> Result<Vec<String>> {
        let mut findings = Vec::new();
        for target in self.mapping.targets() {
            let problem = self.environment.ingress.probe(target, retry.as_deref_mut()).await?;
            findings.push(match (target, problem) {
                (LineTarget::Entity { entity_type, command: "", .. }, Some(problem))
                    if problem.code() == "unknown-command"
                        && self.mapping.has_variable_command() =>
                {
                    format!("the type {entity_type} exists; the records name its commands")
                }
                (_, Some(problem)) => return Err(problem.into_error("[to.stead]").into()),
                (LineTarget::Entity { entity_type, command, .. }, None) => {
                    format!("the type {entity_type} takes the command {command}")
                }
                (LineTarget::Topic { topic, .. }, None) => {
                    format!("the topic {topic} takes publications")
                }
            });
        }
        findings.push(self.environment.dead_letters.verify(retry).await?);
        Ok(findings)
    }

    /// Also compares the mapping with the commands' schemas.
    pub async fn findings(&self) -> Result<Vec<String>> {
        let mut findings = self.verify(None).await?;
        let Some(entity_type) = self.mapping.entity_type() else { return Ok(findings) };
        findings.extend(self.mapping.constant_id().map(|id| {
            format!(
                "warning: all records go to {entity_type}/{id}; id = \"{{{id}}}\" would use a field"
            )
        }));
        let (action, client) = ("could not read the schemas", self.environment.ingress.client()?);
        let response =
            client.send(action, Request::get(format!("/openapi/{entity_type}.json"))).await;
        let mismatches = match response.and_then(|response| response.json(action)) {
            Ok(document) => self.mapping.mismatches(entity_type, &document),
            Err(error) => vec![(error.message, false)],
        };
        for (mismatch, is_certain) in mismatches {
            if is_certain {
                return Err(Error::config(format!("[to.stead]: {mismatch}")));
            }
            findings.push(format!("warning: {mismatch}"));
        }
        Ok(findings)
    }

    /// Reports how many deliveries are finished, each time that some are. The last report is a fatal error.
    pub async fn run(
        self,
        deliveries: mpsc::UnboundedReceiver<Delivery>,
        reports: mpsc::UnboundedSender<Result<usize>>,
    ) {
        if let Err(error) = self.deliver_all(deliveries, &reports).await {
            drop(reports.send(Err(error)));
        }
    }

    async fn deliver_all(
        &self,
        mut deliveries: mpsc::UnboundedReceiver<Delivery>,
        reports: &mpsc::UnboundedSender<Result<usize>>,
    ) -> Result<()> {
        let mut retry = Retry::new(Side::Stead, &self.environment.status);
        self.verify(Some(&mut retry)).await?;
        retry.succeeded();
        let mut next = None;
        loop {
            if next.is_none() {
                next = deliveries.recv().await;
            }
            let Some(mut delivery) = next.take() else { return Ok(()) };
            let mut count = 1;
            while let Ok(further) = deliveries.try_recv() {
                if !delivery.batch.has_room_for(&further.batch) {
                    next = Some(further);
                    break;
                }
                delivery.batch.append(further.batch);
                delivery.records.extend(further.records);
                delivery.letters.extend(further.letters);
                count += 1;
            }
            self.deliver(delivery, &mut retry).await?;
            drop(reports.send(Ok(count)));
        }
    }

    /// A dead letter is stored before the next request. That request passes the record's number, so after a crash
    /// the record would only be a duplicate.
    async fn deliver(&self, delivery: Delivery, retry: &mut Retry) -> Result<()> {
        let Delivery { mut batch, records, letters } = delivery;
        let Environment { ingress, dead_letters, .. } = &self.environment;
        dead_letters.store(letters).await?;
        while !batch.is_finished() {
            let (mut letters, mut failure) = (Vec::new(), None);
            for (index, outcome) in ingress.send(&mut batch, retry).await? {
                match self.judge(outcome) {
                    Verdict::Finished => {}
                    Verdict::Skip(problem, count) => {
                        let record =
                            records.get(index).filter(|_| count <= 16 || count.is_power_of_two());
                        if let Some(letter) = record.map(|record| self.letter(record, &problem)) {
                            tracing::warn!("skipping {letter}; skipped rejections: {count}");
                        }
                    }
                    Verdict::DeadLetter(problem) => {
                        batch.skip(index);
                        letters
                            .extend(records.get(index).map(|record| self.letter(record, &problem)));
                    }
                    Verdict::Error(error) => failure = failure.or(Some(error)),
                }
            }
            dead_letters.store(letters).await?;
            match failure {
                Some(error) if error.is_fatal() => return Err(error),
                Some(error) => retry.pause(&error).await,
                None => retry.succeeded(),
            }
        }
        Ok(())
    }

    fn judge(&self, outcome: LineOutcome) -> Verdict {
        let (status, mapping) = (&self.environment.status, &self.mapping);
        match outcome {
            LineOutcome::Done => Verdict::Finished,
            LineOutcome::Duplicate => {
                status.lock().duplicates += 1;
                Verdict::Finished
            }
            LineOutcome::Rejected(problem) => {
                let mut status = status.lock();
                status.rejections += 1;
                match mapping.on_rejection {
                    OnRejection::DeadLetter => Verdict::DeadLetter(problem),
                    OnRejection::Skip => Verdict::Skip(problem, status.rejections),
                }
            }
            LineOutcome::Refused(problem) => Verdict::DeadLetter(problem),
            LineOutcome::Failed(problem) => match (problem.code(), mapping.on_failure) {
                ("unknown-command" | "method-not-allowed", _) if mapping.has_variable_command() => {
                    Verdict::DeadLetter(problem)
                }
                ("entity-failed" | "leaders-crashed", OnFailure::DeadLetter) => {
                    Verdict::DeadLetter(problem)
                }
                ("entity-failed" | "leaders-crashed", OnFailure::Retry) => Verdict::Error(
                    Error::transient(problem.into_error("a record's command has failed").message)
                        .hint("deploy a fix, or set on-failure = \"dead-letter\""),
                ),
                _ => Verdict::Error(line_error(problem.into_error("Stead doesn't take a record"))),
            },
        }
    }

    fn letter(&self, record: &Record, problem: &Problem) -> Letter {
        let mut reason = match problem.is_rejection() {
            true => format!("rejected ({}): {}", problem.code(), problem.detail()),
            false => problem.detail().to_owned(),
        };
        let missing = self.mapping.missing_values(record, self.format, self.topic_separator);
        if !missing.is_empty() {
            reason += &format!(" (the record has no value for {})", missing.join(", "));
        }
        Letter::of_record(record, reason, Some(problem.code()))
    }
}
