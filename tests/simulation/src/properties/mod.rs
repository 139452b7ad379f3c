//! The properties that must hold at every moment of a run, one in each file.
//!
//! The run reports its observations: every node's log after each millisecond, every operation and
//! its result. Each property checks them.
//!
//! A forced promotion forks the history. Each branch has properties of its own: the surviving one, and the abandoned
//! one of the nodes that stay with the old primary's entries.

mod acknowledged_outcomes;
mod committed_entries;
mod consistent_cuts;
mod event_queues;
mod feeds;
mod late_responses;
mod linearizable;
mod local_reads;
mod log_matching;
mod messages;
mod no_unexplained_failure;
mod one_primary;
mod record;
mod refused_commands;
mod sequence_numbers;
mod store_contents;
mod stored_rejections;
mod subscriptions;
mod timers;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use stead_api::{CallError, ClusterRole};
use stead_journal::StoreRow;
use stead_model::{Address, Entry, EntryId, LogIndex, PartitionId, SequenceNumber};

use self::record::Record;
use crate::{
    clients::{Operation, OperationResult},
    layout::{Layout, MachineId, Scenario},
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
    /// A client has got the recorded outcome of a command.
    Acknowledged {
        /// The command.
        operation: &'a Operation,
        /// The machine that has responded.
        machine: MachineId,
        /// When the successful attempt began.
        sent_at: u64,
        /// When the response arrived.
        at: u64,
    },
    /// A client has got the answer to a local read.
    ReadLocally {
        /// The query.
        operation: &'a Operation,
        /// When the successful attempt began.
        sent_at: u64,
        /// The entity's state.
        state: &'a str,
        /// The staleness that the node has reported.
        staleness: Option<Duration>,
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
    /// The operator has asked a standby to become the primary.
    PromotionRequested {
        /// The machine that has got the command.
        machine: MachineId,
    },
    /// A node's role in a pair of clusters.
    Role {
        /// The node's machine.
        machine: MachineId,
        /// The role.
        role: ClusterRole,
        /// The time.
        at: u64,
    },
    /// What a node of a standby has committed.
    Cut {
        /// The node's machine.
        machine: MachineId,
        /// The last entry of each partition.
        committed: &'a BTreeMap<PartitionId, LogIndex>,
    },
    /// All nodes of an old primary have been fenced for a while.
    Fenced,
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

/// The properties of one history.
type History = Vec<Box<dyn Property>>;

fn new_history(layout: &Layout) -> History {
    let mut all: History = vec![
        Box::new(log_matching::LogMatching::default()),
        Box::new(committed_entries::CommittedEntries::default()),
        Box::new(acknowledged_outcomes::AcknowledgedOutcomes::default()),
        Box::new(refused_commands::RefusedCommands::default()),
        Box::new(sequence_numbers::SequenceNumbers::default()),
        Box::new(linearizable::Linearizable::default()),
        Box::new(local_reads::LocalReads::default()),
        Box::new(feeds::Feeds::default()),
        Box::new(messages::Messages::default()),
        Box::new(late_responses::LateResponses::default()),
        Box::new(stored_rejections::StoredRejections::default()),
        Box::new(subscriptions::Subscriptions::default()),
        Box::new(event_queues::EventQueues::default()),
        Box::new(timers::Timers::default()),
        Box::new(store_contents::StoreContents::default()),
        Box::new(no_unexplained_failure::NoUnexplainedFailure),
    ];
    if layout.scenario == Scenario::Standby {
        all.push(Box::new(consistent_cuts::ConsistentCuts::default()));
        all.push(Box::new(one_primary::OnePrimary::new(layout.clone())));
    }
    all
}

/// All properties, and the first violation.
pub struct Properties {
    layout: Layout,
    surviving: History,
    /// Of the surviving history, if the run has a standby.
    record: Option<Record>,
    /// The history that a forced promotion has abandoned, and the machines that are still in it.
    abandoned: Option<(History, BTreeSet<MachineId>)>,
    /// The number of checks.
    pub checks: u64,
    /// The violated property, and how it is violated.
    pub violation: Option<(&'static str, String)>,
}

impl Properties {
    pub fn new(layout: Layout) -> Self {
        Self {
            surviving: new_history(&layout),
            record: (layout.scenario == Scenario::Standby).then(Record::default),
            layout,
            abandoned: None,
            checks: 0,
            violation: None,
        }
    }

    /// Checks an observation against the properties of the machine's history.
    pub fn observe(&mut self, machine: MachineId, observation: &Observation<'_>) {
        // The machine may change its history while it has the request.
        let is_for_both = matches!(observation, Observation::Started { .. });
        let is_abandoned =
            self.is_abandoned(machine) && !self.was_read_from_survivor(machine, observation);
        let abandoned = self.abandoned.as_mut().filter(|_| is_abandoned || is_for_both);
        let abandoned = abandoned.map(|(history, _)| history);
        let surviving = (!is_abandoned || is_for_both).then_some(&mut self.surviving);
        if let (Some(record), Some(_)) = (&mut self.record, &surviving) {
            record.add(machine, observation);
        }
        for property in surviving.into_iter().chain(abandoned).flatten() {
            self.checks += 1;
            if let Err(violation) = property.check(observation) {
                self.violation.get_or_insert((property.name(), violation));
            }
        }
    }

    /// A node that was ahead of its promoted cluster passes local reads on to the others. Their answers fit the
    /// surviving history.
    fn was_read_from_survivor(
        &mut self,
        machine: MachineId,
        observation: &Observation<'_>,
    ) -> bool {
        let is_survivor = |other| {
            self.layout.site_of(other) == self.layout.site_of(machine) && !self.is_abandoned(other)
        };
        matches!(observation, Observation::ReadLocally { .. })
            && (0..self.layout.machine_count()).any(is_survivor)
            && self.surviving.iter_mut().all(|property| property.check(observation).is_ok())
    }

    /// Reports the violation of a property that is checked elsewhere.
    pub fn fail(&mut self, name: &'static str, violation: String) {
        self.violation.get_or_insert((name, violation));
    }

    /// Starts a new history after the entries of `base`. All machines stay in the old one until they
    /// [rejoin](Self::rejoin). Returns the acknowledged operations that are lost, with their times.
    pub fn fork(&mut self, base: &BTreeMap<PartitionId, LogIndex>) -> BTreeMap<u64, u64> {
        let mut record = self.record.take().unwrap_or_default();
        let lost = record.truncate(base);
        let mut history = new_history(&self.layout);
        for observation in record.replay() {
            for property in &mut history {
                if let Err(violation) = property.check(&observation) {
                    self.fail(property.name(), format!("in the promoted history: {violation}"));
                }
            }
        }
        let machines = (0..self.layout.machine_count()).collect();
        self.abandoned = Some((std::mem::replace(&mut self.surviving, history), machines));
        self.record = Some(record);
        lost
    }

    /// Moves a machine to the surviving history. Returns whether it was in the abandoned one.
    pub fn rejoin(&mut self, machine: MachineId) -> bool {
        self.abandoned.as_mut().is_some_and(|(_, machines)| machines.remove(&machine))
    }

    /// No disk has the abandoned history any more.
    pub fn forget_abandoned(&mut self) {
        self.abandoned = None;
    }

    pub fn is_forked(&self) -> bool {
        self.abandoned.is_some()
    }

    pub fn is_abandoned(&self, machine: MachineId) -> bool {
        self.abandoned.as_ref().is_some_and(|(_, machines)| machines.contains(&machine))
    }
}
