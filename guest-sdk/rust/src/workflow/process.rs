//! The entity that runs a workflow.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{
    Action, Progress, Workflow,
    action::{ActionId, ActionResult, LATE_RESPONSE, TIME_LIMIT, idempotency_key, receiver},
    event::{Failure, ProcessEvent},
};
use crate::{
    __private::{restore, snapshot, unknown},
    Argument, Context, Description, Entity, Event, HttpRequest, Operation, PendingReply,
    QueryContext, Rejection, Reply, Sender, Timer,
    description::SDK,
    payload::JSON,
    schema,
};

const START: &str = "start";
const RETRY: &str = "retry";
const STATUS: &str = "status";
/// The command that gets the responses and timers of the process.
const CONTINUE: &str = "continue";
/// The name of the timer of a step that waits or has a time limit.
const TIMER: &str = "step";
/// Ends the reason of a failed undo, so that `retry` sends the same key.
const ESCAPED_KEYS: &str = " (idempotency keys end with /escaped)";

/// A process that runs a [`Workflow`]: `stead_sdk::export!(Process<Order>);`.
#[derive(Clone, Serialize, Deserialize, JsonSchema)]
pub struct Process<W> {
    /// What the process works on; missing before the start.
    input: Option<W>,
    /// The results of the steps, in the order in which they arrived.
    results: Vec<(String, Value)>,
    /// How far the process is.
    status: ProcessStatus,
    /// Why a step failed.
    failure: Option<Failure>,
    /// Why a step could not be undone.
    undo_failure: Option<Failure>,
    /// The number of events so far. It identifies the action in progress.
    action: u64,
    /// The results of steps that were undone after a time limit. A repeated undo may need them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    undone: Vec<(String, Value)>,
}

/// How far a process is.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum ProcessStatus {
    /// It was not started.
    #[default]
    New,
    /// A step is in progress.
    Running,
    /// A step has failed, and the steps before it are undone.
    Undoing,
    /// A step could not be undone. The command `retry` continues.
    Stopped,
    /// All steps have results.
    Completed,
    /// A step has failed, and the steps before it were undone.
    Failed,
}

/// One command of a process.
struct Run<'a, W: Workflow> {
    /// The state after the events that the command has recorded.
    process: Process<W>,
    context: &'a mut Context<Process<W>>,
    /// Whether `%` is escaped in the idempotency keys of the process.
    is_escaped: bool,
}

impl<W> Default for Process<W> {
    fn default() -> Self {
        Self {
            input: None,
            results: Vec::new(),
            status: ProcessStatus::New,
            failure: None,
            undo_failure: None,
            action: 0,
            undone: Vec::new(),
        }
    }
}

impl<W: Workflow> Run<'_, W> {
    fn record(&mut self, event: ProcessEvent<W>) {
        self.context.record(event.clone());
        self.process.apply_event(event);
    }

    /// Records an event. Then starts the first step without a result, or undoes the latest step.
    fn advance(&mut self, event: ProcessEvent<W>) {
        self.record(event);
        if let Some(step) = self.process.undoing().map(str::to_owned) {
            match self.undo_of(&step) {
                Some(undo) => self.start_action(&step, undo, None),
                None => self.advance(ProcessEvent::StepUndone(step)),
            }
        } else if let (ProcessStatus::Running, Some(progress)) =
            (self.process.status, self.progress())
        {
            let has_result = |name: &str| progress.results.iter().any(|(step, _)| step == name);
            match W::steps().steps.iter().find(|step| !has_result(step.name)) {
                Some(step) => {
                    let action = (step.action)(&progress);
                    self.start_action(step.name, action, step.time_limit_ms);
                }
                None => self.record(ProcessEvent::Completed),
            }
        }
    }

    fn progress(&self) -> Option<Progress<'_, W>> {
        let Process { input, results, undone, .. } = &self.process;
        Some(Progress { id: self.context.id(), input: input.as_ref()?, results, undone })
    }

    fn undo_of(&self, step: &str) -> Option<Action> {
        Some(W::steps().find(step)?.undo.as_ref()?(&self.progress()?))
    }

    fn start_action(&mut self, step: &str, action: Action, time_limit_ms: Option<u64>) {
        let id = ActionId::new(step, self.process.action, self.is_escaped);
        let timer = |delay_ms, is_time_limit| {
            let argument = ActionId { is_time_limit: Some(is_time_limit), ..id.clone() };
            Timer::after_ms(TIMER, delay_ms, CONTINUE, argument)
        };
        match action {
            Action::Send(message) => {
                let about = ActionId { is_http: Some(false), ..id.clone() };
                self.context.send(message.respond_with(CONTINUE).context(about));
                if let Some(time_limit_ms) = time_limit_ms {
                    self.context.set_timer(timer(time_limit_ms, true));
                }
            }
            Action::Request(request) => self.start_request(id, request, time_limit_ms),
            Action::Wait(delay_ms) => self.context.set_timer(timer(delay_ms, false)),
        }
    }

    fn start_request(
        &mut self,
        mut id: ActionId,
        mut request: HttpRequest,
        time_limit_ms: Option<u64>,
    ) {
        id.is_http = Some(true);
        if let Some(time_limit_ms) = time_limit_ms {
            // The host ends the request at the time limit. With a timer, the undo could overtake an attempt.
            id.deadline_ms = Some(self.context.now_ms().saturating_add(time_limit_ms));
            request = request.retry_ms_at_most(time_limit_ms);
        }
        // The same for each attempt, also after `retry`: a service must not refund twice.
        let what = match self.process.status {
            ProcessStatus::Running => "do",
            _ if self.process.failed_for(LATE_RESPONSE) == Some(&id.step) => "undo-again",
            _ => "undo",
        };
        let address = format!("{}/{}", self.context.entity_type(), self.context.id());
        let request =
            request.default_header("idempotency-key", idempotency_key(&address, &id, what));
        self.context.request(request.respond_with(CONTINUE).context(id));
    }

    /// Takes the response or timer of the action in progress.
    fn take_result(&mut self, ActionResult { id, result, .. }: ActionResult) {
        let (steps, step) = (W::steps(), id.step);
        let is_running = self.process.status == ProcessStatus::Running;
        let is_late = id.deadline_ms.is_some_and(|at_ms| self.context.now_ms() >= at_ms);
        let has_undo = steps.find(&step).is_some_and(|step| step.undo.is_some());
        self.advance(match result {
            Ok(_) if !is_running => ProcessEvent::StepUndone(step),
            Err(mut failure) if !is_running => {
                failure.reason += if self.is_escaped { ESCAPED_KEYS } else { "" };
                ProcessEvent::UndoFailed(failure)
            }
            // A success that can't be undone counts, however late it is.
            _ if is_late && (result.is_err() || has_undo) => {
                ProcessEvent::StepFailed(Failure::with_effect(step, TIME_LIMIT))
            }
            Err(failure) => ProcessEvent::StepFailed(failure),
            Ok(result) if steps.names().any(|name| name == step) => {
                ProcessEvent::Step { name: step, result }
            }
            Ok(_) => ProcessEvent::StepDropped(step),
        });
    }

    /// Undoes a step again that may have taken effect after its undo.
    fn take_late_response(&mut self, from: &str, step: String) {
        let is_own_undo = self.process.undoing().map(|undoing| undoing == step);
        // Requests to one receiver are sent in order, so such an undo is still to come.
        let is_behind = |undo: Action| undo.target().map(receiver) == Some(receiver(from));
        if is_own_undo == Some(true) && self.undo_of(&step).is_some_and(is_behind) {
            return;
        }
        if self.process.status == ProcessStatus::Stopped {
            self.record(ProcessEvent::Retried);
        }
        let event = ProcessEvent::StepFailed(Failure::with_effect(step, LATE_RESPONSE));
        match is_own_undo {
            Some(false) => self.record(event),
            Some(true) | None => self.advance(event),
        }
    }
}

impl<W: Workflow> Process<W> {
    fn run<'a>(&self, context: &'a mut Context<Self>, is_escaped: bool) -> Run<'a, W> {
        Run { process: self.clone(), context, is_escaped }
    }

    fn start(&self, context: &mut Context<Self>, body: &[u8]) -> Result<(), Rejection> {
        let input = W::decode(body)?;
        if self.status != ProcessStatus::New {
            let message = "The process was started before.";
            return Err(Rejection::new("already-started", message).with_status(409));
        }
        let is_escaped = context.id().contains('%');
        self.run(context, is_escaped).advance(ProcessEvent::Started(input));
        Ok(())
    }

    fn retry(&self, context: &mut Context<Self>) -> Result<(), Rejection> {
        let (ProcessStatus::Stopped, Some(failure)) = (self.status, &self.undo_failure) else {
            let message = "The process has not stopped.";
            return Err(Rejection::new("not-stopped", message).with_status(409));
        };
        self.run(context, failure.reason.ends_with(ESCAPED_KEYS)).advance(ProcessEvent::Retried);
        Ok(())
    }

    /// Takes a response or timer. Nobody sends a response again, so none is rejected.
    fn take_result(&self, context: &mut Context<Self>, body: &[u8]) -> Result<(), Rejection> {
        let found = match context.sender() {
            Sender::Response => ActionResult::of_response(body),
            Sender::Timer(name) if name == TIMER => Some(ActionResult::of_timer(body)?),
            _ => return unknown("command", CONTINUE),
        };
        let Some(found) = found else { return Ok(()) };
        let mut run = self.run(context, found.id.is_escaped);
        if self.waits_for(&found.id) {
            run.take_result(found);
        } else if let Some(from) = &found.from
            && self.failed_for(TIME_LIMIT) == Some(&found.id.step)
            && found.may_have_effect()
        {
            run.take_late_response(from, found.id.step);
        }
        Ok(())
    }

    /// Whether an action is in progress. The event for a late response doesn't end the undo of another step.
    fn waits_for(&self, id: &ActionId) -> bool {
        let is_interrupted = self.status == ProcessStatus::Undoing
            && self.failed_for(LATE_RESPONSE).is_some_and(|late| late != id.step);
        id.action == self.action || is_interrupted && id.action + 1 == self.action
    }

    /// The step that has failed for this reason.
    fn failed_for(&self, reason: &str) -> Option<&str> {
        let failure = self.failure.as_ref()?;
        (failure.reason == reason).then_some(&failure.step)
    }

    /// The step whose undo is in progress or next.
    fn undoing(&self) -> Option<&str> {
        let (step, _) = self.results.last()?;
        (self.status == ProcessStatus::Undoing).then_some(step)
    }

    /// The status after a step has failed or was undone.
    fn status_while_undoing(&self) -> ProcessStatus {
        match self.results.is_empty() {
            true => ProcessStatus::Failed,
            false => ProcessStatus::Undoing,
        }
    }
}

impl<W> Process<W> {
    /// How far the process is.
    #[must_use]
    pub fn status(&self) -> ProcessStatus {
        self.status
    }
}

impl<W: Workflow> Entity for Process<W> {
    type Event = ProcessEvent<W>;

    fn describe() -> Description {
        let operation = |name, summary, request_schema: Option<String>| Operation {
            name,
            summary,
            request_type: if request_schema.is_some() { JSON } else { "" },
            request_schema,
            reply_type: "",
            reply_schema: None,
        };
        let status = operation(STATUS, "Returns how far the process is.", None);
        Description {
            summary: schema::summary_of::<W>(),
            sdk: SDK,
            commands: vec![
                operation(START, "Starts the process.", Some(schema::of_input::<W>())),
                operation(RETRY, "Continues a process that could not undo a step.", None),
                operation(
                    CONTINUE,
                    "Gets the results of steps.",
                    Some(schema::of_input::<Value>()),
                ),
            ],
            queries: vec![Operation {
                reply_type: JSON,
                reply_schema: Some(schema::of_output::<Self>()),
                ..status
            }],
            events: Self::Event::kinds(),
            state_schema: Some(schema::of_output::<Self>()),
        }
    }

    fn handle_command(
        &self,
        context: &mut Context<Self>,
        command: &str,
        body: &[u8],
    ) -> Result<PendingReply<Self>, Rejection> {
        match command {
            START => self.start(context, body),
            RETRY => self.retry(context),
            CONTINUE => self.take_result(context, body),
            _ => unknown("command", command),
        }?;
        Ok(PendingReply::Ready(Vec::new()))
    }

    fn handle_query(&self, _: &QueryContext, query: &str, _: &[u8]) -> Result<Vec<u8>, Rejection> {
        match query {
            STATUS => Ok(Self { undone: Vec::new(), ..self.clone() }.encode()),
            _ => unknown("query", query),
        }
    }

    fn apply_event(&mut self, event: Self::Event) {
        self.action += 1;
        match event {
            ProcessEvent::Started(input) => {
                (self.input, self.status) = (Some(input), ProcessStatus::Running);
            }
            ProcessEvent::Step { name, result } => self.results.push((name, result)),
            ProcessEvent::StepDropped(_) => {}
            ProcessEvent::StepFailed(failure) => {
                if failure.may_have_effect {
                    self.results.push((failure.step.clone(), Value::Null));
                }
                self.failure = Some(failure);
                self.status = self.status_while_undoing();
            }
            ProcessEvent::StepUndone(step) => {
                if self.failed_for(TIME_LIMIT).or(self.failed_for(LATE_RESPONSE)).is_some() {
                    self.undone
                        .extend(self.results.iter().find(|(name, _)| *name == step).cloned());
                }
                self.results.retain(|(name, _)| *name != step);
                self.status = self.status_while_undoing();
            }
            ProcessEvent::UndoFailed(failure) => {
                (self.undo_failure, self.status) = (Some(failure), ProcessStatus::Stopped);
            }
            ProcessEvent::Retried => {
                (self.undo_failure, self.status) = (None, ProcessStatus::Undoing);
            }
            ProcessEvent::Completed => self.status = ProcessStatus::Completed,
        }
    }

    fn snapshot(&self) -> Vec<u8> {
        snapshot(self)
    }

    fn restore(bytes: &[u8]) -> Result<Self, String> {
        restore(bytes)
    }
}
