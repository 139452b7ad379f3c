//! The span of a command on the leader of its partition, with children for the mailbox, the entity's code and the commit.

use std::{collections::BTreeMap, ops::Range, time::SystemTime};

use parking_lot::{Mutex, MutexGuard};
use stead_model::{Command, Origin, SpanId, TraceContext};

use crate::{
    exporter::{QUEUE, export},
    span::{Span, SpanKind, attribute},
};

/// When the entity's code ran, for each sampled command in progress. The engine has no clock, so it can't report this.
type Executions = BTreeMap<SpanId, Option<Range<SystemTime>>>;

/// A sampled command in progress.
pub struct CommandSpan {
    span: Option<Box<Span>>,
    is_recorded: bool,
}

impl CommandSpan {
    /// Starts a span if the command is sampled.
    #[must_use]
    pub fn start(command: &Command) -> Option<Self> {
        let (context, id) = sampled(command)?;
        executions().entry(id).or_default();
        let span = Span {
            id,
            kind: if command.request_id.is_for_effect() {
                SpanKind::Consumer
            } else {
                SpanKind::Internal
            },
            attributes: vec![attribute("stead.entity", &command.address)],
            ..Span::start(context, format!("{} {}", command.address.entity_type, command.name))
        };
        Some(Self { span: Some(Box::new(span)), is_recorded: false })
    }

    /// Ends the span of a command whose outcome this attempt has recorded.
    pub fn end_recorded(mut self) {
        self.is_recorded = true;
    }

    /// Ends the span with an error.
    pub fn end_failed(mut self) {
        self.span.iter_mut().for_each(|span| span.has_failed = true);
    }
}

impl Drop for CommandSpan {
    fn drop(&mut self) {
        let Some(span) = self.span.take() else { return };
        let (execution, now) = (executions().remove(&span.id).flatten(), SystemTime::now());
        let child = |name: &str, start, end| {
            export(Span { start, end, ..Span::start(span.child_context(), name.into()) })
        };
        if let Some(execution) = &execution {
            child("mailbox", span.start, execution.start);
            child("execute", execution.start, execution.end);
        }
        if self.is_recorded {
            child("commit", execution.as_ref().map_or(span.start, |execution| execution.end), now);
        }
        // All attempts have the same id, so those that did nothing are omitted.
        if execution.is_some() || self.is_recorded {
            export(Span { end: now, ..*span });
        }
    }
}

/// Runs the entity's code for a command, and measures it if the command is sampled.
pub fn execute<T>(command: &Command, code: impl FnOnce() -> T) -> T {
    let Some((_, id)) = sampled(command) else { return code() };
    let (start, result) = (SystemTime::now(), code());
    executions().entry(id).and_modify(|execution| *execution = Some(start..SystemTime::now()));
    result
}

fn sampled(command: &Command) -> Option<(TraceContext, SpanId)> {
    let context = command.trace.filter(|trace| trace.is_sampled && QUEUE.get().is_some())?;
    let request_id = if matches!(command.origin, Origin::DeferringClient(_)) {
        &command.request_id.deferred()
    } else {
        &command.request_id
    };
    Some((context, SpanId::of(&command.address, request_id)))
}

fn executions() -> MutexGuard<'static, Executions> {
    static EXECUTIONS: Mutex<Executions> = Mutex::new(BTreeMap::new());
    EXECUTIONS.lock()
}
