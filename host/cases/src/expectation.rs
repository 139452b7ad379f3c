//! Compares the result of a request with what its step expects.

use serde_json::json;
use stead_model::{AddressError, EffectError, Outcome, Rejection};
use stead_sandbox::SandboxFault;
use stead_terminal::ExactJson;

use crate::{
    case::CaseStep,
    collections::{CollectionFailure, Collections},
};

/// Matches every value.
const WILDCARD: &str = "<any>";

/// What a command or query has produced.
pub type StepResult = Result<Result<Outcome, Rejection>, SandboxFault>;

/// Why a case has failed.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum CaseFailure {
    #[error("step {number} ({name}): {cause}")]
    InStep { number: usize, name: String, cause: Box<CaseFailure> },
    #[error("a snapshot loses a part of the state; after a restore, {0}")]
    AfterRestore(Box<CaseFailure>),
    #[error("wrong {what}\nexpected {expected}\nfound    {found}")]
    Mismatch { what: String, expected: String, found: String },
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
    #[error("an update would become a dead letter: {0}")]
    RefusedUpdate(CollectionFailure),
    #[error(transparent)]
    Collection(#[from] CollectionFailure),
    #[error(transparent)]
    Effect(#[from] EffectError),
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
    let events =
        outcome.events.iter().map(|event| ExactJson::object([(&event.name, parse(&event.body))]));
    let effects = outcome
        .effects
        .iter()
        .map(|effect| ExactJson::object([(&effect.kind, parse(&effect.body))]));
    compare("events", step.events.as_ref(), &ExactJson::Array(events.collect()))?;
    compare("effects", step.effects.as_ref(), &ExactJson::Array(effects.collect()))?;
    compare("reply", step.reply.as_ref(), &parse(&outcome.reply))?;
    compare(
        "lifecycle",
        step.lifecycle.map(|lifecycle| json!(lifecycle).into()).as_ref(),
        &json!(outcome.lifecycle).into(),
    )
}

/// Checks the collections after a step. Without `refused-update`, a step expects that they accept all its updates.
pub fn check_collections(
    step: &CaseStep,
    refusals: Vec<CollectionFailure>,
    collections: &Collections,
    now_ms: u64,
) -> Result<(), CaseFailure> {
    if let (Some(part), []) = (&step.refused_update, refusals.as_slice()) {
        return check_text("refused update", part, None);
    }
    for refusal in refusals {
        match &step.refused_update {
            Some(part) => check_text("refused update", part, Some(refusal.to_string()))?,
            None => return Err(CaseFailure::RefusedUpdate(refusal)),
        }
    }
    for (name, keys) in &step.collections {
        for (key, expected) in keys {
            let found = collections.value(name, key, now_ms)?.unwrap_or_default();
            compare(&format!("value of {name}/{key}"), Some(expected), &parse(found.as_bytes()))?;
        }
    }
    Ok(())
}

/// Checks that there is an error, and that its text contains `part`.
pub fn check_text(what: &str, part: &str, found: Option<String>) -> Result<(), CaseFailure> {
    match found {
        Some(text) if text.contains(part) => Ok(()),
        found => Err(CaseFailure::Mismatch {
            what: what.into(),
            expected: part.into(),
            found: found.unwrap_or_else(|| "none".into()),
        }),
    }
}

fn check_rejection(step: &CaseStep, rejection: Option<&Rejection>) -> Result<(), CaseFailure> {
    let found = rejection.map(|Rejection { status, code, message, details }| {
        ExactJson::object([
            ("status", json!(status).into()),
            ("code", json!(code).into()),
            ("message", json!(message).into()),
            ("details", details.as_deref().map(parse).unwrap_or_default()),
        ])
    });
    let expected = step.rejection.clone().map(|mut members| {
        for name in ["status", "code", "message", "details"] {
            members.entry(name.into()).or_insert(json!(WILDCARD).into());
        }
        ExactJson::Object(members)
    });
    compare("rejection", Some(&expected.unwrap_or_default()), &found.unwrap_or_default())
}

fn compare(what: &str, expected: Option<&ExactJson>, found: &ExactJson) -> Result<(), CaseFailure> {
    match expected.filter(|expected| !matches(expected, found)) {
        Some(expected) => Err(CaseFailure::Mismatch {
            what: what.into(),
            expected: expected.to_string(),
            found: found.to_string(),
        }),
        None => Ok(()),
    }
}

fn matches(expected: &ExactJson, found: &ExactJson) -> bool {
    match (expected, found) {
        (ExactJson::Array(expected), ExactJson::Array(found)) => {
            expected.len() == found.len()
                && expected.iter().zip(found).all(|(expected, found)| matches(expected, found))
        }
        (ExactJson::Object(expected), ExactJson::Object(found)) => {
            expected.len() == found.len()
                && expected.iter().all(|(name, expected)| {
                    found.get(name).is_some_and(|found| matches(expected, found))
                })
        }
        (ExactJson::Text(expected), ExactJson::Text(found)) => {
            number_matches(expected.get(), found.get())
        }
        _ => expected.as_str() == Some(WILDCARD) || expected.to_string() == found.to_string(),
    }
}

/// An integer must have the same digits. Languages write a fraction in their own ways, such as 1.0 as 1.
fn number_matches(expected: &str, found: &str) -> bool {
    let as_fraction = |text: &str| text.parse::<f64>().ok().filter(|number| number.is_finite());
    let is_fraction = |text: &str| text.contains(['.', 'e', 'E']);
    let exceeds_64_bits = expected.parse::<u64>().is_err() && expected.parse::<i64>().is_err();
    // Some languages write the floating-point number 10^21 as 1e+21.
    let is_approximate = is_fraction(expected) || exceeds_64_bits && is_fraction(found);
    expected == found
        || is_approximate
            && as_fraction(expected).is_some_and(|one| Some(one) == as_fraction(found))
}

/// An empty body is `null`, and a body that isn't JSON is a string.
fn parse(body: &[u8]) -> ExactJson {
    match body {
        [] => ExactJson::Null,
        _ => serde_json::from_slice(body)
            .unwrap_or_else(|_| ExactJson::String(String::from_utf8_lossy(body).into())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn integers_are_compared_by_their_digits() {
        for (expected, found, is_match) in [
            ("[18446744073709551617]", "[18446744073709551617]", true),
            ("[18446744073709551617]", "[18446744073709551616]", false),
            ("9007199254740993", "9007199254740992", false),
            ("1000000000000000000000", "1e+21", true),
            ("1.0", "1", true),
            ("1", "1.0", false),
            ("1", "\"1\"", false),
            ("\"<any>\"", "1e999", true),
        ] {
            let matched = matches(&parse(expected.as_bytes()), &parse(found.as_bytes()));
            assert_eq!(matched, is_match, "{expected} {found}");
        }
    }
}
