//! The properties that must hold at every moment of a run, one in each file.
//!
//! The run reports its observations: every node's log after each millisecond, every operation and
//! its result. Each property checks them.

mod acknowledged_outcomes;
mod committed_entries;
mod event_queues;
mod feeds;
mod late_responses;
mod linearizable;
mod log_matching;
mod messages;
mod no_unexplained_failure;
mod refused_commands;
mod sequence_numbers;
mod store_contents;
mod stored_rejections;
mod subscriptions;
mod timers;

use std::{collections::BTreeMap, sync::Arc};

use stead_api::CallError;
use stead_journal::StoreRow;
use stead_model::{Address, Entry, EntryId, PartitionId, SequenceNumber};

use crate::{
    clients::{Operation, OperationResult},
    network::MachineId,
};

/// Something that the run observed.
#[derive(Debug)]
pub enum Observation<'a> {
    /// An entry is in a node's log, committed or not.
    Logged {
        /// The node's machine.
        machine: MachineId,
        /// The entry.
        entry: &'a Arc<Entry>,
    },
    /// A node considers an entry committed.
    CommittedOn {
        /// The node's machine.
        machine: MachineId,
        /// The entry.
        entry: &'a Arc<Entry>,
    },
    /// The next entry of a partition is committed. Reported once, in the order of the log.
    Committed {
        /// The entry.
        entry: &'a Arc<Entry>,
    },
    /// A client starts an attempt of an operation.
    Started {
        /// The operation.
        operation: &'a Operation,
    },
    /// An attempt of an operation has an error.
    Failed {
        /// The operation.
        operation: &'a Operation,
        /// The error.
        error: &'a CallError,
    },
    /// An operation has a result.
    Completed {
        /// The operation.
        operation: &'a Operation,
        /// The result.
        result: &'a OperationResult,
    },
    /// The contents of a store.
    Store {
        /// The store's machine.
        machine: MachineId,
        /// The partition.
        partition: PartitionId,
        /// The last applied entry.
        position: EntryId,
        /// All rows.
        rows: &'a [StoreRow],
    },
    /// The events of an entity in a store, at the end of a run.
    StoredEvents {
        /// The store's machine.
        machine: MachineId,
        /// The entity.
        address: &'a Address,
        /// The first stored and the last sequence number.
        range: (u64, u64),
        /// The number of events that were read.
        count: u64,
    },
    /// The feed of a partition on one node, at the end of a run.
    Feed {
        /// The store's machine.
        machine: MachineId,
        /// The partition.
        partition: PartitionId,
        /// The events. A deletion has no sequence number.
        events: &'a [(Address, Option<SequenceNumber>)],
        /// The lowest stored sequence number of each entity.
        first_stored: &'a BTreeMap<Address, SequenceNumber>,
    },
    /// The stored reply of an acknowledged command, at the end of a run.
    StoredReply {
        /// The store's machine.
        machine: MachineId,
        /// The command.
        operation: &'a Operation,
        /// The stored reply. `None` also if a purge has forgotten it.
        reply: Option<&'a [u8]>,
    },
    /// A failure that no injected fault explains.
    Failure {
        /// The machine.
        machine: MachineId,
        /// The error.
        error: &'a str,
    },
}

/// A property of the cluster.
pub trait Property {
    /// The name: a statement that holds in every run.
    fn name(&self) -> &'static str;

    /// Checks an observation.
    ///
    /// # Errors
    /// How the property is violated.
    fn check(&mut self, observation: &Observation<'_>) -> Result<(), String>;
}

/// All properties, and the first violation.
pub struct Properties {
    all: Vec<Box<dyn Property>>,
    /// The number of checks.
    pub checks: u64,
    /// The violated property, and how it is violated.
    pub violation: Option<(&'static str, String)>,
}

impl Default for Properties {
    fn default() -> Self {
        Self {
            all: vec![
                Box::new(log_matching::LogMatching::default()),
                Box::new(committed_entries::CommittedEntries::default()),
                Box::new(acknowledged_outcomes::AcknowledgedOutcomes::default()),
                Box::new(refused_commands::RefusedCommands::default()),
                Box::new(sequence_numbers::SequenceNumbers::default()),
                Box::new(linearizable::Linearizable::default()),
                Box::new(feeds::Feeds::default()),
                Box::new(messages::Messages::default()),
                Box::new(late_responses::LateResponses::default()),
                Box::new(stored_rejections::StoredRejections::default()),
                Box::new(subscriptions::Subscriptions::default()),
                Box::new(event_queues::EventQueues::default()),
                Box::new(timers::Timers::default()),
                Box::new(store_contents::StoreContents::default()),
                Box::new(no_unexplained_failure::NoUnexplainedFailure),
            ],
            checks: 0,
            violation: None,
        }
    }
}

impl Properties {
    /// Checks an observation against all properties.
    pub fn observe(&mut self, observation: &Observation<'_>) {
        for property in &mut self.all {
            self.checks += 1;
            if let Err(violation) = property.check(observation) {
                self.violation.get_or_insert((property.name(), violation));
            }
        }
    }

    /// Reports the violation of a property that is checked elsewhere.
    pub fn fail(&mut self, name: &'static str, violation: String) {
        self.violation.get_or_insert((name, violation));
    }
}
