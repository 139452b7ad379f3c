//! Local reads: queries that a replica in the caller's region answers, with a bound on their staleness.
//!
//! [`routing`] chooses the replica, and [`replica`] answers. The staleness follows from the [`read_indexes`] that the
//! [`refresher`] gets from the leader. `docs/internals/local-reads.md` says why the bound holds.

pub(crate) mod demand;
pub(crate) mod read_indexes;
pub(crate) mod refresher;
pub(crate) mod replica;
pub(crate) mod routing;
