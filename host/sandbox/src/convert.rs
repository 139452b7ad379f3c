//! Converts and validates the results of guests.

use stead_model::{
    CollectionEffect, Description, Effect, Event, EventKind, GuestLimits, Lifecycle, Operation,
    Outcome, Rejection,
};

use crate::{bindings::stead::entity::types, fault::SandboxFault, log_lines::truncate};

/// The maximum size of a rejection's code.
const CODE_BYTES_MAX: usize = 128;
/// The maximum size of a rejection's message, and of the reason why a guest can't apply an event or
/// restore a snapshot.
pub(crate) const MESSAGE_BYTES_MAX: usize = 4 << 10;
/// The maximum size of a rejection's details.
const DETAILS_BYTES_MAX: usize = 64 << 10;

/// Converts an outcome. It must keep the limits, and the description must include its events and
/// effects.
pub(crate) fn outcome(
    outcome: types::Outcome,
    limits: &GuestLimits,
    description: &Description,
) -> Result<Outcome, SandboxFault> {
    if outcome.events.len() > limits.outcome_events_max {
        return invalid(format!(
            "the outcome has {} events; the limit is {}",
            outcome.events.len(),
            limits.outcome_events_max
        ));
    }
    check_reply(&outcome.reply, limits)?;
    let bytes = outcome.reply.len()
        + outcome.events.iter().map(|e| e.name.len() + e.body.len()).sum::<usize>()
        + outcome.effects.iter().map(|e| e.kind.len() + e.body.len()).sum::<usize>();
    if bytes > limits.outcome_bytes_max {
        return invalid(format!(
            "the outcome has {bytes} bytes; the limit is {}",
            limits.outcome_bytes_max
        ));
    }
    let undescribed =
        |name: &str| format!("{:?} is missing in the component's description", truncate(name, 80));
    if let Some(event) = outcome.events.iter().find(|e| !description.has_event(&e.name)) {
        return invalid(format!("the event {}", undescribed(&event.name)));
    }
    // SDKs list all their kinds, used or not. With this one, nodes without collections would refuse every component.
    let is_allowed =
        |kind: &String| kind == CollectionEffect::KIND || description.effects.contains(kind);
    if let Some(effect) = outcome.effects.iter().find(|e| !is_allowed(&e.kind)) {
        return invalid(format!("the effect {}", undescribed(&effect.kind)));
    }
    let effects = outcome.effects.into_iter();
    let effects: Vec<_> =
        effects.map(|effect| Effect { kind: effect.kind, body: effect.body }).collect();
    for effect in &effects {
        if let Err(error) = effect.check() {
            return invalid(format!("an effect {:?} is malformed: {error}", effect.kind));
        }
    }
    Ok(Outcome {
        events: outcome
            .events
            .into_iter()
            .map(|event| Event { name: event.name, body: event.body })
            .collect(),
        reply: outcome.reply,
        lifecycle: match outcome.lifecycle {
            types::Lifecycle::Continues => Lifecycle::Continues,
            types::Lifecycle::DeletedKeepingEvents => Lifecycle::DeletedKeepingEvents,
            types::Lifecycle::DeletedPurgingEvents => Lifecycle::DeletedPurgingEvents,
        },
        effects,
    })
}

/// Rejects a reply that is too large.
pub(crate) fn check_reply(reply: &[u8], limits: &GuestLimits) -> Result<(), SandboxFault> {
    if reply.len() <= limits.reply_bytes_max {
        return Ok(());
    }
    invalid(format!("the reply has {} bytes; the limit is {}", reply.len(), limits.reply_bytes_max))
}

/// Rejects a snapshot that is too large.
pub(crate) fn check_snapshot(state: &[u8], limits: &GuestLimits) -> Result<(), SandboxFault> {
    if state.len() <= limits.snapshot_bytes_max {
        return Ok(());
    }
    invalid(format!(
        "the snapshot has {} bytes; the limit is {}",
        state.len(),
        limits.snapshot_bytes_max
    ))
}

fn invalid<T>(problem: String) -> Result<T, SandboxFault> {
    Err(SandboxFault::InvalidOutput(problem))
}

/// Converts a rejection. A status outside 400 to 499 becomes 422, long texts are truncated, and
/// details that are no JSON or too large are dropped.
pub(crate) fn rejection(rejection: types::Rejection) -> Rejection {
    let details = rejection.details.filter(|details| {
        details.len() <= DETAILS_BYTES_MAX
            && serde_json::from_slice::<serde::de::IgnoredAny>(details).is_ok()
    });
    Rejection {
        status: if (400..=499).contains(&rejection.status) { rejection.status } else { 422 },
        code: shorten(rejection.code, CODE_BYTES_MAX),
        message: shorten(rejection.message, MESSAGE_BYTES_MAX),
        details,
    }
}

/// Truncates a text that is longer than `bytes_max`.
pub(crate) fn shorten(text: String, bytes_max: usize) -> String {
    if text.len() <= bytes_max { text } else { truncate(&text, bytes_max).into_owned() }
}

/// Converts a description without validating it.
pub(crate) fn description(description: types::Description) -> Description {
    Description {
        summary: description.summary,
        sdk: description.sdk,
        commands: description.commands.into_iter().map(operation).collect(),
        queries: description.queries.into_iter().map(operation).collect(),
        events: description
            .events
            .into_iter()
            .map(|event| EventKind {
                name: event.name,
                summary: event.summary,
                content_type: event.content_type,
                schema: event.schema,
            })
            .collect(),
        effects: description.effects,
        state_schema: description.state_schema,
    }
}

fn operation(operation: types::Operation) -> Operation {
    Operation {
        name: operation.name,
        summary: operation.summary,
        request_type: operation.request_type,
        request_schema: operation.request_schema,
        reply_type: operation.reply_type,
        reply_schema: operation.reply_schema,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejections_are_limited_and_corrected() {
        let convert = |status, details: Option<&[u8]>| {
            rejection(types::Rejection {
                status,
                code: "c".repeat(1_000),
                message: "ä".repeat(10_000),
                details: details.map(<[u8]>::to_vec),
            })
        };
        assert_eq!(convert(404, None).status, 404);
        for status in [0, 200, 399, 500, u16::MAX] {
            assert_eq!(convert(status, None).status, 422);
        }
        assert!(convert(422, None).code.len() <= CODE_BYTES_MAX + 3);
        assert!(convert(422, None).message.len() <= MESSAGE_BYTES_MAX + 3);
        assert_eq!(convert(422, Some(b"{\"a\":1}")).details.as_deref(), Some(&b"{\"a\":1}"[..]));
        assert_eq!(convert(422, Some(b"{\"a\":")).details, None);
        let long = format!("\"{}\"", "x".repeat(DETAILS_BYTES_MAX));
        assert_eq!(convert(422, Some(long.as_bytes())).details, None);
    }
}
