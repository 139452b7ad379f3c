//! Runs consensus in a simulation, without threads.

use std::{sync::Arc, time::Duration};

use futures::future::BoxFuture;
use parking_lot::Mutex;
use stead_journal::{
    BackgroundTask, Disk, Executor, Journal, JournalError, JournalOptions, RecoveryReport,
    StepResult,
};
use stead_model::PartitionId;
use tokio::{sync::oneshot, task::JoinHandle};

use super::{Consensus, Inner};
use crate::{
    ConsensusError, ConsensusEvents, PlantedBug, Proposal,
    node_context::NodeContext,
    startup::{ClusterMode, OpenJournal, open_journal, start_groups},
};

/// What a simulation controls in a node's consensus.
pub struct SimulationOptions {
    /// Learns which background tasks of the journal are ready. [`Consensus::step`] runs them.
    pub executor: Arc<dyn Executor>,
    /// A deliberate bug, which the simulation must find.
    pub planted_bug: Option<PlantedBug>,
    /// Receives every proposal instead of the groups, so that the simulation can delay it.
    pub proposal_hook: Option<ProposalHook>,
}

/// Receives a proposal, and submits it later. Must submit the proposals of a partition in order.
pub type ProposalHook = Box<dyn Fn(DeferredProposal) + Send + Sync>;

/// A proposal that the groups have not received yet. If it is dropped, its callback is not called.
pub struct DeferredProposal {
    proposal: Proposal,
    context: Arc<NodeContext>,
}

impl DeferredProposal {
    pub(super) fn new(proposal: Proposal, context: Arc<NodeContext>) -> Self {
        Self { proposal, context }
    }

    /// The partition.
    #[must_use]
    pub fn partition(&self) -> PartitionId {
        self.proposal.partition
    }

    /// Submits the proposal to its group.
    pub fn submit(self) {
        self.context.propose(self.proposal);
    }
}

/// The simulated part of [`Consensus`].
#[derive(Default)]
pub(super) struct Simulation {
    pub(super) proposal_hook: Option<ProposalHook>,
    /// The task that runs the groups in place of the consensus thread.
    groups: Mutex<Option<JoinHandle<()>>>,
}

impl Consensus {
    /// Opens the journal and starts the groups like [`Self::open`], but on the caller's runtime
    /// and without threads.
    ///
    /// # Errors
    /// Those of [`Self::open`].
    #[must_use]
    pub fn open_simulated(
        disk: Arc<dyn Disk>,
        options: JournalOptions,
        mode: ClusterMode,
        events: Arc<dyn ConsensusEvents>,
        simulation: SimulationOptions,
    ) -> BoxFuture<'static, Result<(Self, RecoveryReport), ConsensusError>> {
        let SimulationOptions { executor, planted_bug, proposal_hook } = simulation;
        Box::pin(async move {
            let open =
                |observer| Journal::open_simulated(disk, options.clone(), observer, executor);
            let OpenJournal { context, report, tasks } =
                open_journal(&options, mode, events, open)?;
            let groups = start_groups(Arc::clone(&context), options.clone(), planted_bug).await?;
            let (stop, stopped) = oneshot::channel();
            let groups = tokio::spawn(groups.run(tasks, stopped));
            let inner = Inner {
                context,
                stop: Mutex::new(Some(stop)),
                thread: Mutex::new(None),
                simulation: Simulation { proposal_hook, groups: Mutex::new(Some(groups)) },
            };
            Ok((Self(Arc::new(inner)), report))
        })
    }

    /// Runs one step of a background task of the journal. See [`Journal::step`].
    pub fn step(&self, task: BackgroundTask, now: Duration) -> StepResult {
        self.0.context.journal.step(task, now)
    }

    /// Stops the groups of [`Self::open_simulated`], then closes the journal.
    ///
    /// # Errors
    /// Those of [`Journal::close`].
    pub async fn close_simulated(&self) -> Result<(), JournalError> {
        self.0.stop();
        let groups = &self.0.simulation.groups;
        let groups = groups.lock().take();
        if let Some(groups) = groups {
            // An error means that the task has panicked. Then it has ended too.
            let _ = groups.await;
        }
        self.0.context.journal.close()
    }
}
