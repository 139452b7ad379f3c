//! The leaders that crashed while they handled one request. The request may be the cause.

use std::time::Duration;

use stead_api::CallError;
use stead_model::{NodeId, Random};

use crate::rpc::client::RpcError;

/// After so many crashes of processes, a request isn't sent again. Two can be a coincidence: all
/// requests that the two leaders were handling look the same.
const PROCESS_CRASHES_MAX: usize = 3;
/// The limit if an engine was among the crashes. A third crash could leave the partition without a
/// leader until a node restarts.
const CRASHES_WITH_ENGINE_MAX: usize = 2;
/// The least delay before the last attempt. The delay is random, up to twice this, so that few other
/// requests are in progress together with the one that caused the crashes.
const LAST_ATTEMPT_DELAY_MIN: Duration = Duration::from_secs(2);

/// What crashed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Crash {
    /// The leader's process.
    Process,
    /// The leader's engine of the partition. The node can't lead this partition until it restarts.
    Engine,
}

impl Crash {
    /// What crashed during an attempt, if anything did.
    pub fn of_attempt<T>(result: &Result<Result<T, CallError>, RpcError>) -> Option<Self> {
        match result {
            Ok(Err(CallError::EngineCrashed)) => Some(Self::Engine),
            Err(RpcError::OutcomeUnknown { has_crashed: true, .. }) => Some(Self::Process),
            _ => None,
        }
    }
}

/// The crashes during one request.
#[derive(Debug, Clone, Default)]
pub(super) struct Crashes {
    leaders: Vec<NodeId>,
    includes_engine: bool,
    /// Whether the next attempt is the last one, and must be delayed.
    pub require_delay: bool,
}

impl Crashes {
    /// # Errors
    /// If the request must not be sent again.
    pub fn add(&mut self, leader: NodeId, crash: Crash) -> Result<(), CallError> {
        self.leaders.push(leader);
        self.includes_engine |= crash == Crash::Engine;
        let crashes_max =
            if self.includes_engine { CRASHES_WITH_ENGINE_MAX } else { PROCESS_CRASHES_MAX };
        if self.leaders.len() >= crashes_max {
            return Err(CallError::LeadersCrashed(self.leaders.clone()));
        }
        self.require_delay = self.leaders.len() > 1;
        Ok(())
    }
}

/// How long a request waits before its last attempt. `seed` differs between requests.
pub(super) fn last_attempt_delay(seed: u64) -> Duration {
    Random::new(seed).duration(LAST_ATTEMPT_DELAY_MIN, 2 * LAST_ATTEMPT_DELAY_MIN)
}
