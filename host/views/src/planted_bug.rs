//! Deliberate bugs, so that tests can prove that they find them.

/// A bug that tests must find.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PlantedBug {
    /// The positions in the feeds are stored in a transaction of their own, before the rows.
    PositionsBeforeRows,
    /// The positions in the feeds are stored in a transaction of their own, after the rows.
    RowsBeforePositions,
}

impl PlantedBug {
    /// Whether this is the active bug. Always false in the product, where the compiler removes the bug's code.
    pub(crate) fn is_in(self, active: Option<Self>) -> bool {
        cfg!(feature = "simulation") && active == Some(self)
    }
}
