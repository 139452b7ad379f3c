//! The events of a process.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::Workflow;
use crate::{Event, EventKind, payload::JSON, schema};

/// An event of a process.
#[derive(Debug, Clone, PartialEq)]
pub enum ProcessEvent<W> {
    /// The process was started.
    Started(W),
    /// A step has this result. The event has the name of the step.
    Step {
        /// The name of the step.
        name: String,
        /// The result.
        result: Value,
    },
    /// A step has failed, and the steps before it are undone.
    StepFailed(Failure),
    /// A step was undone.
    StepUndone(String),
    /// A step could not be undone. The process waits for the command `retry`.
    UndoFailed(Failure),
    /// The process continues to undo steps.
    Retried,
    /// A result has arrived for a step that the code no longer has.
    StepDropped(String),
    /// All steps have results.
    Completed,
}

/// Why a step failed, or could not be undone.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct Failure {
    /// The name of the step.
    pub step: String,
    /// The reason, for people.
    pub reason: String,
    /// Whether the step may have taken effect all the same. Then it is undone, too.
    pub may_have_effect: bool,
}

impl Failure {
    /// The failure of a step that may have taken effect.
    pub(super) fn with_effect(step: String, reason: &str) -> Self {
        Self { step, reason: reason.into(), may_have_effect: true }
    }
}

const STARTED: &str = "started";
const STEP_FAILED: &str = "step-failed";
const STEP_UNDONE: &str = "step-undone";
const UNDO_FAILED: &str = "undo-failed";
const RETRIED: &str = "retried";
const STEP_DROPPED: &str = "step-dropped";
const COMPLETED: &str = "completed";

impl<W: Workflow> Event for ProcessEvent<W> {
    fn kinds() -> Vec<EventKind> {
        let kind = |name, summary: &str, schema| EventKind {
            name,
            summary: summary.into(),
            content_type: JSON,
            schema,
        };
        let failure = || Some(schema::of_output::<Failure>());
        let text = || Some(schema::of_output::<String>());
        let mut kinds = vec![
            kind(STARTED, "The process was started.", Some(schema::of_output::<W>())),
            kind(STEP_FAILED, "A step has failed, and the steps before it are undone.", failure()),
            kind(STEP_UNDONE, "A step was undone.", text()),
            kind(UNDO_FAILED, "A step could not be undone.", failure()),
            kind(RETRIED, "The process continues to undo steps.", None),
            kind(STEP_DROPPED, "The result of a removed step has arrived.", text()),
            kind(COMPLETED, "All steps have results.", None),
        ];
        let steps = W::steps();
        kinds.extend(steps.names().map(|name| kind(name, "The result of the step.", None)));
        kinds
    }

    fn name(&self) -> &'static str {
        match self {
            Self::Started(_) => STARTED,
            // Only results of known steps are recorded.
            Self::Step { name, .. } => {
                W::steps().names().find(|known| known == name).unwrap_or(STEP_DROPPED)
            }
            Self::StepFailed(_) => STEP_FAILED,
            Self::StepUndone(_) => STEP_UNDONE,
            Self::UndoFailed(_) => UNDO_FAILED,
            Self::Retried => RETRIED,
            Self::StepDropped(_) => STEP_DROPPED,
            Self::Completed => COMPLETED,
        }
    }

    fn encode(&self) -> Result<Vec<u8>, String> {
        let encoded = match self {
            Self::Started(input) => serde_json::to_vec(input),
            Self::Step { result, .. } => serde_json::to_vec(result),
            Self::StepFailed(failure) | Self::UndoFailed(failure) => serde_json::to_vec(failure),
            Self::StepUndone(step) | Self::StepDropped(step) => serde_json::to_vec(step),
            Self::Retried | Self::Completed => return Ok(Vec::new()),
        };
        encoded.map_err(|error| error.to_string())
    }

    fn decode(name: &str, body: &[u8]) -> Result<Self, String> {
        let decoded = match name {
            STARTED => serde_json::from_slice(body).map(Self::Started),
            STEP_FAILED => serde_json::from_slice(body).map(Self::StepFailed),
            STEP_UNDONE => serde_json::from_slice(body).map(Self::StepUndone),
            UNDO_FAILED => serde_json::from_slice(body).map(Self::UndoFailed),
            STEP_DROPPED => serde_json::from_slice(body).map(Self::StepDropped),
            RETRIED => Ok(Self::Retried),
            COMPLETED => Ok(Self::Completed),
            // Also the results of steps that the code doesn't have any more.
            step => serde_json::from_slice(body)
                .map(|result| Self::Step { name: step.to_owned(), result }),
        };
        decoded.map_err(|error| error.to_string())
    }
}
