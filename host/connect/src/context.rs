//! What every source and sink knows about its connector.

use std::time::Duration;

/// The settings that all systems share.
#[derive(Debug, Clone)]
pub struct Context {
    /// The connector's name: 1 to 48 of `a-z`, `0-9`, `-` and `_`. All instances of a connector have the same name.
    /// Consumer groups, slots, producers and stored cursors are named after it.
    pub name: String,
    /// How long a server may take to respond. The runner cancels a call that takes twice as long.
    pub timeout: Duration,
}
