//! The API: a handle on all Raft groups of a node.

mod control;
#[cfg(feature = "simulation")]
mod simulation;
mod status;
mod suspension;

use std::{sync::Arc, thread::JoinHandle};

use bytes::Bytes;
use parking_lot::Mutex;
use stead_journal::{Disk, Journal, JournalError, JournalOptions, RecoveryReport};
use stead_model::{NodeId, PartitionId};
use tokio::sync::oneshot;

#[cfg(feature = "simulation")]
pub use self::simulation::{DeferredProposal, ProposalHook, SimulationOptions};
pub use self::suspension::SuspendedLog;
use crate::{
    ConsensusError, ConsensusEvents, Proposal,
    node_context::NodeContext,
    startup::{ClusterMode, OpenJournal, open_journal, start_groups},
    task::Task,
};

/// A node's journal, and one Raft group for each partition. Clones share them.
#[derive(Clone)]
pub struct Consensus(Arc<Inner>);

struct Inner {
    context: Arc<NodeContext>,
    stop: Mutex<Option<oneshot::Sender<()>>>,
    /// The consensus thread, which runs all groups.
    thread: Mutex<Option<JoinHandle<()>>>,
    #[cfg(feature = "simulation")]
    simulation: simulation::Simulation,
}

impl Consensus {
    /// Opens the journal and starts the groups. Blocks until they are started.
    ///
    /// # Errors
    /// Those of [`Journal::open`], or if a group or the consensus thread can't be started.
    pub fn open(
        disk: Arc<dyn Disk>,
        options: JournalOptions,
        mode: ClusterMode,
        events: Arc<dyn ConsensusEvents>,
    ) -> Result<(Self, RecoveryReport), ConsensusError> {
        let open = |observer| Journal::open(disk, options.clone(), observer);
        let OpenJournal { context, report, tasks } = open_journal(&options, mode, events, open)?;
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let (stop, stopped) = oneshot::channel();
        let (started, is_started) = std::sync::mpsc::channel();
        let groups = start_groups(Arc::clone(&context), options.clone(), None);
        let thread =
            std::thread::Builder::new().name("stead-consensus".into()).spawn(move || {
                runtime.block_on(async move {
                    match groups.await {
                        Ok(groups) => {
                            let _ = started.send(Ok(()));
                            groups.run(tasks, stopped).await;
                        }
                        Err(error) => drop(started.send(Err(error))),
                    }
                });
            })?;
        let inner = Inner {
            context,
            stop: Mutex::new(Some(stop)),
            thread: Mutex::new(Some(thread)),
            #[cfg(feature = "simulation")]
            simulation: simulation::Simulation::default(),
        };
        is_started.recv().unwrap_or_else(|_| {
            Err(ConsensusError::Thread(std::io::Error::other("the thread has panicked")))
        })?;
        Ok((Self(Arc::new(inner)), report))
    }

    /// The journal, for reads. Only the groups write to it.
    #[must_use]
    pub fn journal(&self) -> &Journal {
        &self.0.context.journal
    }

    /// Proposes a batch. Never blocks. The caller limits its proposals in flight.
    pub fn propose(&self, proposal: Proposal) {
        #[cfg(feature = "simulation")]
        if let Some(hook) = &self.0.simulation.proposal_hook {
            return hook(DeferredProposal::new(proposal, Arc::clone(&self.0.context)));
        }
        self.0.context.propose(proposal);
    }

    /// Confirms with a quorum that this node leads a partition, and calls `done` with the result on
    /// the consensus thread. If the result is true, the partition's state was not stale at the time
    /// of this call. `done` is dropped without a call if the node stops.
    pub fn read_index(&self, partition: PartitionId, done: impl FnOnce(bool) + Send + 'static) {
        self.submit(Task::ReadIndex(partition, Box::new(done)));
    }

    /// Handles a message that another node has sent over its
    /// [`RaftTransport`](crate::RaftTransport). Messages of one channel must be passed in order.
    /// `respond` is called on the consensus thread, and must not block. It is dropped without a
    /// call if the node stops.
    pub fn handle_message(
        &self,
        from: NodeId,
        message: impl Into<Bytes>,
        respond: impl FnOnce(Vec<u8>) + Send + 'static,
    ) {
        self.submit(Task::HandleMessage(from, message.into(), Box::new(respond)));
    }

    /// Reports whether another node is alive. Groups elect a new leader if theirs is not.
    pub fn set_liveness(&self, node: NodeId, is_alive: bool) {
        self.submit(Task::SetLiveness { node, is_alive });
    }

    /// Submits a task to the consensus thread. Drops the task if the thread has ended.
    fn submit(&self, task: Task) {
        let _ = self.0.context.tasks.send(task);
    }

    /// Stops the groups, then closes the journal. See [`Journal::close`].
    ///
    /// # Errors
    /// Those of [`Journal::close`].
    pub fn close(&self) -> Result<(), JournalError> {
        self.0.stop();
        self.0.context.journal.close()
    }
}

impl Inner {
    fn stop(&self) {
        let stop = self.stop.lock().take();
        if let Some(stop) = stop {
            let _ = stop.send(());
        }
        let thread = self.thread.lock().take();
        if let Some(thread) = thread.filter(|t| t.thread().id() != std::thread::current().id()) {
            let _ = thread.join();
        }
    }
}

impl Drop for Inner {
    fn drop(&mut self) {
        self.stop();
    }
}
