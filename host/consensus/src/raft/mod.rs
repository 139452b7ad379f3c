//! Connects openraft to the journal, the transport and the runtime.

pub(crate) mod append_pipeline;
pub(crate) mod config;
pub(crate) mod entry;
pub(crate) mod ids;
pub(crate) mod log_ends;
pub(crate) mod log_storage;
pub(crate) mod message_codec;
pub(crate) mod network;
pub(crate) mod responder;
#[cfg(feature = "simulation")]
pub(crate) mod seeded_runtime;
pub(crate) mod state_machine;
pub(crate) mod stored_format;
pub(crate) mod type_config;

use openraft::Raft;

/// openraft's handle on one group.
pub(crate) type RaftGroup = Raft<type_config::TypeConfig, state_machine::StateMachine>;
