//! Consensus on the partitions' logs: one Raft group for each partition, over the node's journal.
//!
//! openraft implements the Raft protocol. This crate adds the storage, and everything that all
//! groups of a node share: one journal with common fsyncs, one heartbeat between two nodes, and
//! one liveness report that starts the elections of all affected groups. openraft's own timers are
//! switched off.

#![forbid(unsafe_code)]

mod consensus;
mod error;
mod events;
mod group_status;
mod membership_change;
mod proposal;
mod raft_transport;

mod node_context;
mod raft_groups;
mod replica_start;
mod schedule;
mod startup;
mod suspended_purge;
mod task;

mod commit_broadcast;
mod disk_stall;
mod election;
mod election_timer;
mod group_check;
mod heartbeat;
mod leadership;
mod leadership_transfer;
mod liveness;
mod log_purge;
mod log_retention;
mod membership;
mod quorum_recovery;
mod quorum_request;
mod read_index;
mod replica;
mod replica_client;
mod replica_health;
mod replica_state;
mod request_handler;
mod restore;
mod snapshot;
mod unhealthy_replicas;

mod blocking;
mod messages;
mod planted_bug;
mod raft;

pub use consensus::{Consensus, SuspendedLog};
#[cfg(feature = "simulation")]
pub use consensus::{DeferredProposal, ProposalHook, SimulationOptions};
pub use error::{ConsensusError, MembershipError, ProposalError, QuorumRecoveryError};
pub use events::ConsensusEvents;
pub use group_status::GroupStatus;
pub use log_retention::LogReader;
pub use membership_change::MembershipChange;
#[cfg(feature = "simulation")]
pub use planted_bug::PlantedBug;
pub use proposal::{Batch, Proposal};
pub use raft::log_storage::ENTRIES_BYTES_MAX;
#[cfg(feature = "simulation")]
pub use raft::seeded_runtime::seed_rng;
pub use raft_transport::{RaftChannel, RaftTransport, RaftTransportError};
pub use restore::RestoredJournal;
pub use snapshot::{
    send::SNAPSHOT_CHUNK_BYTES,
    throttle::{SnapshotTransfer, SnapshotTransferLimits, SnapshotTransferTotals},
};
pub use startup::ClusterMode;
