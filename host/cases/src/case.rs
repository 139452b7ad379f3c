//! The format of test cases. `docs/guides/testing.md` describes it for users.

use std::{collections::BTreeMap, path::Path};

use serde::{Deserialize, Deserializer};
use stead_model::{EntityType, Event, Lifecycle, Principal, Sender};
use stead_terminal::{
    CliError, ExactJson,
    text_file::{has_extension, read_text},
};

use crate::collections::GivenCollection;

const FILE_BYTES_MAX: u64 = 256 << 20;

/// Requests to one entity, with their expected results.
#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct Case {
    /// The name in the report.
    pub name: String,
    /// The entity's id.
    pub id: Option<String>,
    /// The events that the entity already has.
    #[serde(default)]
    pub given: Vec<GivenEvent>,
    /// The collections that are deployed, with their initial values.
    #[serde(default)]
    pub collections: BTreeMap<EntityType, GivenCollection>,
    /// A part of the reason why the given events must be refused.
    pub replay_error: Option<String>,
    /// The requests, in order.
    #[serde(default)]
    pub steps: Vec<CaseStep>,
}

/// A command or query, and what it must produce. What is missing is not checked.
#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct CaseStep {
    /// The name of the command or query.
    pub when: String,
    #[serde(default, deserialize_with = "present")]
    body: Option<ExactJson>,
    /// A body that isn't JSON.
    body_text: Option<String>,
    sender: Option<StepSender>,
    /// The claims of the caller's token.
    claims: Option<BTreeMap<String, ExactJson>>,
    /// The time from this step on.
    pub now_ms: Option<u64>,
    pub events: Option<ExactJson>,
    pub effects: Option<ExactJson>,
    #[serde(default, deserialize_with = "present")]
    pub reply: Option<ExactJson>,
    pub lifecycle: Option<Lifecycle>,
    /// Some members of the rejection.
    pub rejection: Option<BTreeMap<String, ExactJson>>,
    /// A part of the fault's text.
    pub fault: Option<String>,
    /// The values of some keys after the step's updates, by collection.
    #[serde(default)]
    pub collections: BTreeMap<EntityType, BTreeMap<String, ExactJson>>,
    /// A part of the reason why a collection refuses an update.
    pub refused_update: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
enum StepSender {
    Client,
    Entity(String),
    Timer(String),
    Response,
}

/// An event, written as `{"name": body}`. `null` is an empty body.
#[derive(Deserialize)]
#[serde(try_from = "BTreeMap<String, ExactJson>")]
pub struct GivenEvent(pub Event);

impl TryFrom<BTreeMap<String, ExactJson>> for GivenEvent {
    type Error = &'static str;

    fn try_from(mut members: BTreeMap<String, ExactJson>) -> Result<Self, Self::Error> {
        let (name, body) = members
            .pop_first()
            .filter(|_| members.is_empty())
            .ok_or(r#"an event has the form {"name": body}"#)?;
        Ok(Self(Event {
            name,
            body: if matches!(body, ExactJson::Null) {
                Vec::new()
            } else {
                body.to_string().into()
            },
        }))
    }
}

impl Case {
    /// Refuses members that would be ignored.
    fn check(&self) -> Result<(), CliError> {
        let any_step = |has_both: fn(&CaseStep) -> bool| self.steps.iter().any(has_both);
        let conflicts = [
            (self.replay_error.is_some() && !self.steps.is_empty(), "replay-error and steps"),
            (
                any_step(|step| step.body.is_some() && step.body_text.is_some()),
                "body and body-text",
            ),
            (
                any_step(|step| step.fault.is_some() && step.rejection.is_some()),
                "fault and rejection",
            ),
        ];
        match conflicts.iter().find(|(has_both, _)| *has_both) {
            Some((_, members)) => {
                Err(CliError::usage(format!("case {:?}: {members} exclude each other", self.name)))
            }
            None => Ok(()),
        }
    }
}

impl CaseStep {
    pub fn principal(&self) -> Option<std::sync::Arc<Principal>> {
        let claims = self.claims.clone()?;
        let subject = claims.get("sub").and_then(ExactJson::as_str).unwrap_or("test").into();
        Some(Principal { subject, claims: ExactJson::Object(claims).to_string() }.into())
    }

    pub fn body(&self) -> Vec<u8> {
        self.body
            .as_ref()
            .map(ExactJson::to_string)
            .or_else(|| self.body_text.clone())
            .unwrap_or_default()
            .into()
    }

    pub fn sender(&self) -> Result<Sender, stead_model::AddressError> {
        Ok(match &self.sender {
            None | Some(StepSender::Client) => Sender::Client,
            Some(StepSender::Entity(address)) => Sender::Entity(address.parse()?),
            Some(StepSender::Timer(name)) => Sender::Timer(name.as_str().into()),
            Some(StepSender::Response) => Sender::Response,
        })
    }
}

/// Distinguishes `null` from a missing member.
fn present<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<ExactJson>, D::Error> {
    ExactJson::deserialize(deserializer).map(Some)
}

/// Reads a file with a list of cases, or all JSON files of a directory.
pub fn read(path: &Path) -> Result<Vec<Case>, CliError> {
    let mut files = vec![path.to_owned()];
    if let Ok(entries) = std::fs::read_dir(path) {
        files = entries
            .flatten()
            .map(|entry| entry.path())
            .filter(|path| has_extension(path, "json"))
            .collect();
        files.sort();
    }
    let mut cases = Vec::new();
    for path in files {
        let parsed = serde_json::from_str::<Vec<Case>>(&read_text(&path, FILE_BYTES_MAX)?);
        cases.extend(
            parsed.map_err(|error| CliError::usage(format!("{}: {error}", path.display())))?,
        );
    }
    cases.iter().try_for_each(Case::check)?;
    Ok(cases)
}
