//! The nodes' part of backup and restore. `stead-backup` has the other part.

pub mod cut;
pub mod replica_reader;
pub mod requests;
pub mod restore;
