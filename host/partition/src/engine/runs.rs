//! Runs: commands for any entities that are handled strictly in order.
//!
//! A command is handled as soon as its predecessor has an answer, without waiting for the commit. So a run needs
//! only one commit, or a few. If a command must wait for its entity, it enters the mailbox, and the run waits.

use std::collections::VecDeque;

use stead_model::{Command, EntityRequest, FormatLevel, Origin, RequestId, TimestampMs};

use super::{Engine, EngineContext, entities::EntityKey};
use crate::{Guests, PlantedBug, RequestEnvelope, Response, StoreReader};

/// A run ends when its commands, or its answers, have this many bytes. So both fit in a message between nodes.
pub const RUN_BYTES_MAX: usize = 512 << 10;

struct Run<C> {
    /// The commands that have not been started.
    commands: VecDeque<(Command, C)>,
    deadline: TimestampMs,
    /// No command is started later, so that the sender learns of the earlier ones before the deadline.
    ends_at: TimestampMs,
    answer_bytes: usize,
}

/// A run whose last started command is in a mailbox.
struct WaitingRun<C> {
    entity: EntityKey,
    request_id: RequestId,
    run: Run<C>,
}

/// The runs in progress.
pub struct Runs<C> {
    ready: VecDeque<Run<C>>,
    /// In the order in which their commands entered the mailboxes.
    waiting: Vec<WaitingRun<C>>,
    /// The number of commands that have not been started.
    queued: usize,
    /// The size of the answer to the command that is being served, once it has one.
    answer_bytes: Option<usize>,
}

impl<C> Default for Runs<C> {
    fn default() -> Self {
        Self { ready: VecDeque::new(), waiting: Vec::new(), queued: 0, answer_bytes: None }
    }
}

impl<C> Runs<C> {
    pub fn queued(&self) -> usize {
        self.queued
    }

    pub fn has_ready(&self) -> bool {
        !self.ready.is_empty()
    }

    /// Notes the response to the request that is being served.
    pub fn note_response(&mut self, response: &Response) {
        self.answer_bytes = response.answer_bytes();
    }

    /// Finds the run that waits for a request at the front of a mailbox. Call it before the request is served.
    pub fn waiting_for(&mut self, entity: EntityKey, request: &EntityRequest) -> Option<usize> {
        self.answer_bytes = None;
        let id = id_in_run(request)?;
        self.waiting.iter().position(|one| one.entity == entity && one.request_id == *id)
    }

    /// Continues or ends a run after its command was served from a mailbox.
    pub fn resume(&mut self, index: usize) {
        let WaitingRun { run, .. } = self.waiting.remove(index);
        if let Some(run) = self.advance(run) {
            self.ready.push_back(run);
        }
    }

    /// Returns a run whose last started command was served, unless the run has ended.
    fn advance(&mut self, mut run: Run<C>) -> Option<Run<C>> {
        let Some(bytes) = self.answer_bytes.take() else {
            self.queued -= run.commands.len();
            return None;
        };
        run.answer_bytes += bytes;
        Some(run).filter(|run| !run.commands.is_empty())
    }
}

impl<G: Guests, C> Engine<G, C> {
    /// Accepts or refuses a run. A turn serves it.
    pub(super) fn admit_run<S>(
        &mut self,
        commands: VecDeque<(Command, C)>,
        deadline: TimestampMs,
        cx: &mut EngineContext<'_, G, S, C>,
    ) {
        let ends_at = cx.now.plus_ms(deadline.get().saturating_sub(cx.now.get()) / 2);
        let is_full = self.queued + self.runs.queued >= self.config.queued_max;
        self.runs.queued += commands.len();
        let run = Run { commands, deadline, ends_at, answer_bytes: 0 };
        let refusal = self.refusal().or_else(|| self.level_refusal());
        match refusal.or(is_full.then_some(Response::MailboxFull)) {
            Some(refusal) => self.end_run(run, refusal, cx),
            None => self.runs.ready.push_back(run),
        }
    }

    fn level_refusal(&self) -> Option<Response> {
        let needed = FormatLevel::PRODUCERS;
        (self.level < needed).then(|| {
            let reason = format!("batches need format level {}: upgrade all nodes", needed.0);
            Response::Unavailable(reason)
        })
    }

    /// Serves runs, one after the other, while the turn has time and the open batch has capacity.
    pub(super) fn serve_runs<S: StoreReader>(&mut self, cx: &mut EngineContext<'_, G, S, C>) {
        let mut current = None;
        while self.has_capacity()
            && self.has_time(cx)
            && let Some(run) = current.take().or_else(|| self.runs.ready.pop_front())
        {
            current = self.serve_next_of(run, cx);
            cx.read_clock();
        }
        self.runs.ready.extend(current);
    }

    /// Starts the next command of a run. Returns the run if it can go on at once.
    fn serve_next_of<S: StoreReader>(
        &mut self,
        mut run: Run<C>,
        cx: &mut EngineContext<'_, G, S, C>,
    ) -> Option<Run<C>> {
        if run.answer_bytes >= RUN_BYTES_MAX || cx.now > run.ends_at {
            self.end_run(run, Response::MailboxFull, cx);
            return None;
        }
        let (command, caller) = run.commands.pop_front()?;
        self.runs.queued -= 1;
        self.runs.answer_bytes = None;
        let request_id = command.request_id.clone();
        let request = EntityRequest::Command(command);
        let envelope = RequestEnvelope { request, deadline: run.deadline, caller };
        match self.serve_or_enqueue(envelope, false, cx) {
            None => self.runs.advance(run),
            Some(_) if self.config.has_bug(PlantedBug::RunsOvertake) => Some(run),
            Some(entity) => {
                self.runs.waiting.push(WaitingRun { entity, request_id, run });
                None
            }
        }
    }

    /// Ends all runs after a failed append, because their earlier commands may be lost.
    pub(super) fn abort_runs<S>(
        &mut self,
        refusal: &Response,
        cx: &mut EngineContext<'_, G, S, C>,
    ) {
        for run in std::mem::take(&mut self.runs.ready) {
            self.end_run(run, refusal.clone(), cx);
        }
        for WaitingRun { entity, run, .. } in std::mem::take(&mut self.runs.waiting) {
            self.runs.queued -= run.commands.len();
            self.refuse_in_mailbox(entity, |request| id_in_run(request).is_some(), refusal, cx);
        }
    }

    /// Responds to the next command of a run, and drops the later ones.
    fn end_run<S>(&mut self, run: Run<C>, response: Response, cx: &mut EngineContext<'_, G, S, C>) {
        self.runs.queued -= run.commands.len();
        if let Some((_, caller)) = run.commands.into_iter().next() {
            cx.respond(caller, response);
        }
    }
}

/// The request id, if the request is a command of a run.
fn id_in_run(request: &EntityRequest) -> Option<&RequestId> {
    let EntityRequest::Command(command) = request else { return None };
    matches!(command.origin, Origin::Run(_) | Origin::Producer(_)).then_some(&command.request_id)
}
