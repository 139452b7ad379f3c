//! Raft's read index: a quorum confirms that a leader still leads, so that its reads aren't stale.
//!
//! openraft could confirm it with the acknowledgements of appends. But it takes the acknowledgement
//! of an entry for one of each later append that ends with the same entry. So it could take a
//! response from before the read for a confirmation.

use std::time::Duration;

use openraft::LinearizerOption;
use stead_model::{LogIndex, Term};

use crate::{
    messages::{Request, Response},
    quorum_request::quorum_agrees,
    raft::ids::log_index,
    replica::Replica,
    replica_state::ReplicaState,
};

const QUORUM_TIMEOUT: Duration = Duration::from_millis(800);

/// Returns the commit index at the time of this call, after a quorum has confirmed that this node
/// still leads. Returns `None` if this node doesn't lead, or can't reach a quorum.
pub(crate) async fn read_index(replica: &Replica) -> Option<LogIndex> {
    let state = replica.state();
    let committed = committed_in_term(replica).await?;
    quorum_confirms_term(replica, &state).await.then_some(committed)
}

/// Whether a quorum of the membership in `state` confirms now that its term is the latest.
pub(crate) async fn quorum_confirms_term(replica: &Replica, state: &ReplicaState) -> bool {
    let request = || Request::ConfirmTerm { term: state.term.get() };
    let agrees = |response: &Response| matches!(response, Response::TermConfirmed(true));
    quorum_agrees(replica, state, request, quorum_timeout(replica), agrees).await
        && confirms_term(replica, state.term)
}

/// Waits until the first entry of this leader's term is committed, and with it all of earlier terms.
/// Returns the commit index. Returns `None` if this node doesn't lead, or can't reach a quorum.
pub(crate) async fn committed_in_term(replica: &Replica) -> Option<LogIndex> {
    if !replica.state().is_leader() {
        return None;
    }
    // Any acknowledgement of the leadership is recent enough for that.
    let option = LinearizerOption::new(None, true).with_wait_timeout(quorum_timeout(replica));
    let read = replica.raft.ensure_linearizable(option).await.ok()?;
    Some(log_index(read.log_id().index))
}

/// Whether this replica has not voted in a later term. If that is true of a quorum, no later term
/// has a leader yet.
pub(crate) fn confirms_term(replica: &Replica, term: Term) -> bool {
    replica.voted_term().is_some_and(|voted| voted <= term)
}

fn quorum_timeout(replica: &Replica) -> Duration {
    replica.context.round_trip().extend(QUORUM_TIMEOUT, 3)
}
