//! Deliberate bugs, by which the simulation proves that it finds such bugs.

/// A deliberate bug.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PlantedBug {
    /// The refusal of a retry is returned although an earlier attempt may be recorded.
    RefusedRetryIsFinal,
    /// A leader gives replicas its commit index for their staleness, without a quorum's confirmation.
    UnconfirmedLeaderIsTrusted,
    /// A local read doesn't wait for the sequence number that its caller has written.
    MinSequenceIgnored,
    /// A standby commits each partition as far as it happens to be, without a consistent cut.
    StandbyIgnoresCuts,
    /// A switchover promotes the standby without the ends of the sealed logs.
    SwitchoverSkipsLastCut,
}

impl PlantedBug {
    /// Whether a simulation has planted this bug. Never true in the product.
    pub(crate) fn is_in(self, planted: Option<Self>) -> bool {
        cfg!(feature = "simulation") && planted == Some(self)
    }
}
