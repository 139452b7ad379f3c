//! The copy that a node of a standby is loading.

use stead_crdt::{Roster, StateLoader};

use super::messages::CopyPosition;

/// A copy in progress. It outlasts a pull that fails or is cancelled.
pub(crate) struct Load {
    pub(super) roster: Roster,
    pub(super) loader: StateLoader,
    pub(super) next: CopyPosition,
}
