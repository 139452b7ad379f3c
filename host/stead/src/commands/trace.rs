//! `stead trace`: shows everything that a request has caused.

use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;
use stead_api::{EntityTimer, PendingRequest, SenderKind, TracedCommand};
use stead_client::{Request, path_segment};
use stead_model::format_timestamp;
use stead_terminal::{CliError, escape_controls};

use crate::client_flags::ClientFlags;

/// The deepest indentation. A chain of messages can be much longer.
const DEPTH_MAX: usize = 20;

/// Show everything that a request has caused, over all entities.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "A request is found for a day at least, if it has caused a message, a timer or \
                        an HTTP request. The response to a command has its id in Stead-Request-Id."
)]
pub struct Args {
    /// The id of the request, its idempotency key, or the id of its W3C trace
    #[arg(value_name = "REQUEST_ID")]
    id: String,
    #[command(flatten)]
    pub client: ClientFlags,
}

#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
struct Trace {
    is_truncated: bool,
    commands: Vec<TracedCommand>,
}

/// Prints the tree of commands.
pub async fn run(args: &Args) -> Result<(), CliError> {
    let session = args.client.open()?;
    let (screen, action) = (&session.screen, format!("reading the trace of {}", args.id));
    let request = Request::get(format!("/traces/{}", path_segment(&args.id)));
    let response = session.admin.send(&action, request).await?;
    if screen.json {
        return screen.document(&response.body);
    }
    let Trace { is_truncated, commands } = response.json(&action)?;
    for line in tree(commands) {
        screen.line(line)?;
    }
    if is_truncated {
        screen.warning("the trace has more commands");
    }
    Ok(())
}

/// The lines of the tree. What a command has caused is indented below it.
fn tree(commands: Vec<TracedCommand>) -> Vec<String> {
    let begin = commands.first().map_or(0, |command| command.recorded_at.get());
    let spans: BTreeSet<String> = commands.iter().map(|c| c.span_id.clone()).collect();
    let mut children: BTreeMap<Option<String>, Vec<TracedCommand>> = BTreeMap::new();
    for command in commands {
        // The first command may name a span of the client.
        let parent = command.parent_id.clone().filter(|parent| spans.contains(parent));
        children.entry(parent).or_default().push(command);
    }
    let mut lines = Vec::new();
    let mut next: Vec<_> = children.remove(&None).unwrap_or_default();
    next.reverse();
    let mut next: Vec<_> = next.into_iter().map(|command| (0, command)).collect();
    while let Some((depth, command)) = next.pop() {
        let indentation = "  ".repeat(depth.min(DEPTH_MAX));
        let elapsed = command.recorded_at.get().saturating_sub(begin);
        lines.push(format!("{elapsed:>8} ms  {indentation}{}", describe(&command)));
        for waiting in command.pending.iter().map(pending).chain(command.timers.iter().map(timer)) {
            lines.push(format!("{:>11}  {indentation}  {waiting}", "pending"));
        }
        let caused = children.remove(&Some(command.span_id)).unwrap_or_default();
        next.extend(caused.into_iter().rev().map(|caused| (depth + 1, caused)));
    }
    lines
}

fn describe(command: &TracedCommand) -> String {
    let sender = match command.cause.sender {
        SenderKind::Client => " from a client",
        SenderKind::Timer => " from a timer",
        SenderKind::Response => " with a response",
        SenderKind::Entity => "",
    };
    let result = match (&command.rejection, command.events.as_slice()) {
        (Some(code), _) => format!("rejected: {code}"),
        (None, []) => "no events".to_owned(),
        (None, events) => events.join(", "),
    };
    let (entity, name) = (escape_controls(&command.entity), &command.cause.command);
    format!("{entity} {name}{sender}: {}", escape_controls(&result))
}

fn pending(request: &PendingRequest) -> String {
    let (to, operation) = (escape_controls(&request.to), &request.operation);
    match &request.dead_letter {
        Some(reason) => format!("dead letter: {to} {operation}: {}", escape_controls(reason)),
        None => format!("{to} {operation}"),
    }
}

fn timer(timer: &EntityTimer) -> String {
    format!(
        "timer {}: {} at {}",
        escape_controls(&timer.name),
        timer.command,
        format_timestamp(timer.due)
    )
}

#[cfg(test)]
mod tests {
    use stead_api::Cause;
    use stead_model::{SequenceNumber, TimestampMs};

    use super::*;

    fn command(span: &str, parent: Option<&str>, at: u64, sender: SenderKind) -> TracedCommand {
        TracedCommand {
            span_id: span.into(),
            parent_id: parent.map(Into::into),
            entity: format!("order/{span}"),
            cause: Cause {
                command: "add".into(),
                sender,
                from: None,
                request_id: String::new(),
                trace_id: String::new(),
            },
            recorded_at: TimestampMs(at),
            first_sequence: SequenceNumber(1),
            events: vec!["added".into()],
            rejection: None,
            pending: Vec::new(),
            timers: Vec::new(),
        }
    }

    #[test]
    fn commands_are_indented_below_their_cause() {
        let mut rejected = command("c", Some("a"), 107, SenderKind::Entity);
        rejected.rejection = Some("sold-out".into());
        let mut waiting = command("d", Some("b"), 108, SenderKind::Response);
        waiting.pending.push(PendingRequest {
            to: "https://example.org/".into(),
            operation: "POST".into(),
            dead_letter: None,
        });
        let lines = tree(vec![
            command("a", Some("span of the client"), 100, SenderKind::Client),
            command("b", Some("a"), 105, SenderKind::Entity),
            rejected,
            waiting,
        ]);
        assert_eq!(
            lines,
            [
                "       0 ms  order/a add from a client: added",
                "       5 ms    order/b add: added",
                "       8 ms      order/d add with a response: added",
                "    pending        https://example.org/ POST",
                "       7 ms    order/c add: rejected: sold-out",
            ]
        );
    }
}
