//! What a node reports about its machine and its handover, since `FormatLevel::HANDOVER`.

use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use crate::handover::options::{HandoverMode, HandoverOptions};

/// A node's report on its machine and its handover.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeDetails {
    /// The machine that runs the node.
    pub machine: Option<String>,
    /// What the node hands over before it stops.
    pub handover: HandoverMode,
    /// How far the node is on its way out.
    pub phase: Phase,
    /// How long the node has been ready for callers; `None` if it isn't yet.
    pub ready_ms: Option<u64>,
    /// How long a handover of the node's replicas may take.
    pub handover_estimate_ms: u64,
    /// How long a handover may take at most.
    pub handover_timeout_ms: u64,
}

/// How far a node is on its way out of the cluster.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Phase {
    /// The node was not asked to stop.
    #[default]
    Staying,
    /// The node was asked to stop, and waits until it isn't needed.
    Leaving,
    /// The node may exit at any moment. Other nodes must not count on it.
    Exiting,
}

/// The source of this node's own details.
pub struct OwnDetails {
    machine: Option<String>,
    pub(crate) handover: HandoverOptions,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    phase: Phase,
    ready_since: Option<Instant>,
    withdrawn_since: Option<Instant>,
    journal_bytes: u64,
}

impl OwnDetails {
    /// The details of a node that has just started.
    #[must_use]
    pub fn new(machine: Option<String>, handover: HandoverOptions) -> Self {
        Self { machine, handover, state: Mutex::default() }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    /// Records that the node has become ready for callers.
    pub fn set_ready(&self) {
        self.state().ready_since.get_or_insert_with(Instant::now);
    }

    pub(crate) fn set_journal_bytes(&self, bytes: u64) {
        self.state().journal_bytes = bytes;
    }

    pub(crate) fn phase(&self) -> Phase {
        self.state().phase
    }

    /// A change of the phase ends a withdrawal.
    pub(crate) fn set_phase(&self, phase: Phase) {
        let mut state = self.state();
        if std::mem::replace(&mut state.phase, phase) != phase {
            state.withdrawn_since = None;
        }
    }

    /// Makes the node fail its readiness check, although it still serves. Returns for how long it has.
    pub(crate) fn withdraw(&self) -> Duration {
        self.state().withdrawn_since.get_or_insert_with(Instant::now).elapsed()
    }

    pub(crate) fn is_withdrawn(&self) -> bool {
        self.state().withdrawn_since.is_some()
    }

    pub(crate) fn report(&self) -> NodeDetails {
        let state = self.state();
        let as_ms = |duration: Duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
        NodeDetails {
            machine: self.machine.clone(),
            handover: self.handover.mode,
            phase: state.phase,
            ready_ms: state.ready_since.map(|since| as_ms(since.elapsed())),
            handover_estimate_ms: as_ms(self.handover.estimate(state.journal_bytes)),
            handover_timeout_ms: as_ms(self.handover.timeout),
        }
    }
}
