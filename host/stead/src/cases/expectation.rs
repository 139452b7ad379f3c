//! Compares the result of a request with what its step expects.

use serde_json::{Value, json};
use stead_model::{AddressError, Outcome, Rejection};
use stead_sandbox::SandboxFault;

use super::case::CaseStep;

/// Matches every value.
const WILDCARD: &str = "<any>";

/// What a command or query has produced.
pub type StepResult = Result<Result<Outcome, Rejection>, SandboxFault>;

/// Why a case has failed.
#[derive(Debug, thiserror::Error)]
pub enum CaseFailure {
    #[error("step {number} ({name}): {cause}")]
    InStep { number: usize, name: String, cause: Box<CaseFailure> },
    #[error("a snapshot loses a part of the state; after a restore, {0}")]
    AfterRestore(Box<CaseFailure>),
    #[error("wrong {what}\nexpected {expected}\nfound    {found}")]
    Mismatch { what: &'static str, expected: String, found: String },
    #[error("the component has no such command or query")]
    UnknownOperation,
    #[error("the events can't be replayed: {0}")]
    Replay(String),
    #[error("the entity's snapshot can't be restored: {0}")]
    Restore(String),
    #[error(
        "the state must depend on the events alone, but it differs after {after}\nbefore {before}\nafter  {state}"
    )]
    Nondeterministic { after: &'static str, before: String, state: String },
    #[error(transparent)]
    Address(#[from] AddressError),
    #[error(transparent)]
    Fault(#[from] SandboxFault),
}

/// Checks a result. Without `rejection` and `fault`, a step expects success.
pub fn check(step: &CaseStep, result: &StepResult) -> Result<(), CaseFailure> {
    match (result, &step.fault) {
        (_, Some(part)) => {
            check_text("fault", part, result.as_ref().err().map(ToString::to_string))?
        }
        (Err(fault), None) => return Err(fault.clone().into()),
        (Ok(handled), None) => check_rejection(step, handled.as_ref().err())?,
    }
    let nothing = Outcome::default();
    let outcome = result.iter().flatten().next().unwrap_or(&nothing);
    let events = outcome.events.iter().map(|event| json!({&event.name: parse(&event.body)}));
    let effects = outcome.effects.iter().map(|effect| json!({&effect.kind: parse(&effect.body)}));
    compare("events", step.events.as_ref(), &events.collect())?;
    compare("effects", step.effects.as_ref(), &effects.collect())?;
    compare("reply", step.reply.as_ref(), &parse(&outcome.reply))?;
    compare(
        "lifecycle",
        step.lifecycle.map(|lifecycle| json!(lifecycle)).as_ref(),
        &json!(outcome.lifecycle),
    )
}

/// Checks that there is an error, and that its text contains `part`.
pub fn check_text(
    what: &'static str,
    part: &str,
    found: Option<String>,
) -> Result<(), CaseFailure> {
    match found {
        Some(text) if text.contains(part) => Ok(()),
        found => Err(CaseFailure::Mismatch {
            what,
            expected: part.into(),
            found: found.unwrap_or_else(|| "none".into()),
        }),
    }
}

fn check_rejection(step: &CaseStep, rejection: Option<&Rejection>) -> Result<(), CaseFailure> {
    let found = rejection.map(|Rejection { status, code, message, details }| {
        json!({"status": status, "code": code, "message": message, "details": details.as_deref().map(parse)})
    });
    let expected = step.rejection.clone().map(|mut members| {
        for name in ["status", "code", "message", "details"] {
            members.entry(name.into()).or_insert(json!(WILDCARD));
        }
        members
    });
    compare("rejection", Some(&json!(expected)), &json!(found))
}

fn compare(what: &'static str, expected: Option<&Value>, found: &Value) -> Result<(), CaseFailure> {
    match expected.filter(|expected| !matches(expected, found)) {
        Some(expected) => Err(CaseFailure::Mismatch {
            what,
            expected: expected.to_string(),
            found: found.to_string(),
        }),
        None => Ok(()),
    }
}

fn matches(expected: &Value, found: &Value) -> bool {
    match (expected, found) {
        (Value::Array(expected), Value::Array(found)) => {
            expected.len() == found.len()
                && expected.iter().zip(found).all(|(expected, found)| matches(expected, found))
        }
        (Value::Object(expected), Value::Object(found)) => {
            expected.len() == found.len()
                && expected.iter().all(|(name, expected)| {
                    found.get(name).is_some_and(|found| matches(expected, found))
                })
        }
        // Some languages write the fraction 1.0 as 1.
        (Value::Number(expected), Value::Number(found)) if expected.is_f64() => {
            expected.as_f64() == found.as_f64()
        }
        _ => expected == WILDCARD || expected == found,
    }
}

/// An empty body is `null`, and a body that isn't JSON is a string.
fn parse(body: &[u8]) -> Value {
    match body {
        [] => Value::Null,
        _ => serde_json::from_slice(body).unwrap_or_else(|_| String::from_utf8_lossy(body).into()),
    }
}
