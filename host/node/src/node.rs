//! A node: opens the journal, consensus, the sandbox and the partitions, and runs their
//! threads.

use std::{
    path::PathBuf,
    sync::Arc,
    time::{Duration, Instant},
};

use stead_api::{NodeCounters, NodeStatus};
use stead_consensus::{ClusterMode, Consensus, ConsensusError, ConsensusEvents};
use stead_journal::{Disk, JournalError, JournalOptions, RecoveryReport};
use stead_model::{PartitionCount, PartitionId, TimestampMs};
use stead_partition::EngineConfig;
use stead_sandbox::{Sandbox, SandboxOptions, worker_stack_bytes};

use crate::{
    clock::Clock,
    component_store::ComponentStore,
    deployments::Deployments,
    partition_actor::PartitionActor,
    partition_events::PartitionEvents,
    partitions::Partitions,
    sandbox_guests::SandboxGuests,
    scheduler::{STANDBY_WORKERS, Workers},
    status::{self, StatusInputs},
    ticker::Ticker,
    type_catalog::TypeCatalog,
};

/// How long a single node may take to become the leader of all its partitions.
const LEADERSHIP_TIMEOUT: Duration = Duration::from_secs(60);

/// How a node is opened.
pub struct NodeOptions {
    /// The directory of components and their compiled code.
    pub directory: PathBuf,
    /// The journal's disk.
    pub disk: Arc<dyn Disk>,
    /// The journal's settings.
    pub journal: JournalOptions,
    /// The sandbox's settings.
    pub sandbox: SandboxOptions,
    /// The limits of each partition.
    pub engine: EngineConfig,
    /// The number of worker threads; 0 for one per core.
    pub workers: usize,
}

/// Why a node can't be opened.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// The journal or consensus can't be opened.
    #[error("the journal can't be opened: {0}")]
    Journal(#[from] ConsensusError),
    /// A partition has no leader.
    #[error(
        "partition {0} has no leader {seconds} s after the journal was opened; see the log",
        seconds = LEADERSHIP_TIMEOUT.as_secs()
    )]
    NoLeader(PartitionId),
    /// A partition's storage has failed.
    #[error("partition {0} can't be opened: {1}")]
    Partition(PartitionId, JournalError),
    /// The deployed types can't be read from the metadata.
    #[error("the deployed types can't be loaded: {0}")]
    Types(String),
    /// The cluster settings are invalid, or don't fit the data directory.
    #[error("{0}")]
    Cluster(String),
    /// The directory of components can't be opened.
    #[error("the stored components can't be opened: {0}")]
    Components(String),
    /// The sandbox can't be started.
    #[error("{0}")]
    Sandbox(#[from] stead_sandbox::SandboxError),
    /// The operating system refused something.
    #[error("{action} failed: {source}")]
    System {
        /// What was refused.
        action: &'static str,
        /// The error of the operating system.
        source: std::io::Error,
    },
}

/// A node without its cluster: what runs on this machine. Cheap to clone.
#[derive(Clone)]
pub struct Node(Arc<Inner>);

struct Inner {
    directory: PathBuf,
    count: PartitionCount,
    consensus: Consensus,
    partitions: Partitions<SandboxGuests>,
    deployments: Arc<Deployments>,
    clock: Clock,
    started_at: TimestampMs,
    recovery: RecoveryReport,
}

/// The node's threads. They stop when this is dropped.
pub struct NodeThreads {
    consensus: Consensus,
    partitions: Partitions<SandboxGuests>,
    _workers: Workers<PartitionActor<SandboxGuests>>,
    ticker: Ticker,
}

impl Node {
    /// Opens a node: recovers the journal, starts consensus and the threads. Blocks
    /// meanwhile.
    ///
    /// # Errors
    /// If anything can't be opened; nothing is left running.
    pub fn open(options: NodeOptions, mode: ClusterMode) -> Result<(Self, NodeThreads), OpenError> {
        let stack_bytes = worker_stack_bytes(&options.sandbox.limits);
        let count = options.journal.partitions;
        let outcome_bytes_max = options.sandbox.limits.outcome_bytes_max;
        let component_bytes_max = options.sandbox.load.component_bytes_max as u64;
        std::fs::create_dir_all(&options.directory)
            .map_err(system("creating the data directory"))?;
        let sandbox = Arc::new(Sandbox::new(options.sandbox)?);
        let events = Arc::new(PartitionEvents::default());
        let consensus_events: Arc<dyn ConsensusEvents> = Arc::clone(&events) as _;
        let (consensus, recovery) =
            Consensus::open(options.disk, options.journal, mode, consensus_events)?;
        let components = ComponentStore::open(&options.directory.join("components"))
            .map_err(|error| OpenError::Components(error.to_string()))?;
        let clock = Clock::system();
        let threads = match options.workers {
            0 => std::thread::available_parallelism().map_or(1, std::num::NonZero::get),
            threads => threads,
        };
        // Half of the standby workers remain for other types.
        let unresponsive_calls_max = threads + STANDBY_WORKERS / 2;
        // Without followers, a second batch would only wait until the first one is synced. Instead, the next batch
        // takes more outcomes meanwhile.
        let in_flight_max =
            if consensus.is_single_node() { 1 } else { options.engine.in_flight_max };
        let engine = EngineConfig { unresponsive_calls_max, in_flight_max, ..options.engine };
        let partitions = Partitions::new(count, consensus.clone(), clock.clone(), &engine, &events);
        let workers = partitions
            .run_queue()
            .start(threads, stack_bytes)
            .map_err(system("starting worker threads"))?;
        let ticker = Ticker::start(partitions.clone(), clock.clone())
            .map_err(system("starting a thread"))?;
        let deployments = Deployments::new(
            sandbox,
            components,
            component_bytes_max,
            outcome_bytes_max,
            partitions.clone(),
        );
        let threads = NodeThreads {
            consensus: consensus.clone(),
            partitions: partitions.clone(),
            _workers: workers,
            ticker,
        };
        let node = Self(Arc::new(Inner {
            directory: options.directory,
            count,
            consensus,
            partitions,
            deployments: Arc::new(deployments),
            started_at: clock.now(),
            clock,
            recovery,
        }));
        Ok((node, threads))
    }

    /// Waits until this node leads all partitions. For a node without a cluster, which
    /// becomes the leader of all partitions within moments.
    ///
    /// # Errors
    /// If a partition has failed, or has no leader in time.
    pub fn wait_for_leadership(&self) -> Result<(), OpenError> {
        let deadline = Instant::now() + LEADERSHIP_TIMEOUT;
        for partition in self.0.count.all_and_metadata() {
            let leading_term = self.0.consensus.leading_term(partition);
            while leading_term.borrow().is_none() {
                if let Some(failure) = self.0.consensus.journal().failure(partition) {
                    return Err(OpenError::Partition(partition, failure));
                }
                if Instant::now() >= deadline {
                    return Err(OpenError::NoLeader(partition));
                }
                std::thread::sleep(Duration::from_millis(1));
            }
        }
        Ok(())
    }

    /// The number of partitions.
    #[must_use]
    pub fn partition_count(&self) -> PartitionCount {
        self.0.count
    }

    /// The Raft groups of the partitions.
    #[must_use]
    pub fn consensus(&self) -> &Consensus {
        &self.0.consensus
    }

    /// The partitions.
    #[must_use]
    pub fn partitions(&self) -> &Partitions<SandboxGuests> {
        &self.0.partitions
    }

    /// The entity types.
    #[must_use]
    pub fn deployments(&self) -> &Arc<Deployments> {
        &self.0.deployments
    }

    /// The node's clock.
    #[must_use]
    pub fn clock(&self) -> &Clock {
        &self.0.clock
    }

    /// The node's status.
    #[must_use]
    pub fn status(&self) -> NodeStatus {
        let inner = &*self.0;
        let inputs = StatusInputs {
            directory: &inner.directory,
            node: inner.consensus.node_id(),
            started_at: inner.started_at,
            recovery: &inner.recovery,
            journal: inner.consensus.journal().status(),
            partitions: inner.count,
            types: inner.deployments.types().len(),
            is_stopping: inner.partitions.is_stopping(),
            problems: self.service_problems(),
        };
        status::node_status(inputs, &inner.partitions.counters())
    }

    /// The counters in [`Self::status`], without reading the disk.
    #[must_use]
    pub fn counters(&self) -> NodeCounters {
        let inner = &*self.0;
        let counters = inner.partitions.counters();
        NodeCounters {
            started_at: inner.started_at,
            commands: counters.commands,
            queries: counters.queries,
            log_entries: counters.log_entries,
            log_fsyncs: inner.consensus.journal().log_commits(),
            cpu_time_us: status::cpu_time_us(),
        }
    }

    /// The problems in [`Self::status`], without the cost of the rest.
    #[must_use]
    pub fn problems(&self) -> Vec<String> {
        let mut problems = self.0.consensus.problems();
        problems.extend(self.service_problems());
        problems.extend(status::snapshot_mismatches(&self.0.partitions.counters()));
        problems
    }

    /// Problems of types, replicas, timers and memory, not of the journal as a whole.
    fn service_problems(&self) -> Vec<String> {
        let mut problems = self.0.deployments.problems();
        let stopped = self.0.consensus.stopped_replicas().into_iter();
        problems.extend(stopped.map(|(partition, reason)| {
            format!("the replica of partition {partition} has stopped: {reason}")
        }));
        problems.extend(self.0.partitions.timer_problem());
        let faults = self.0.partitions.host_faults();
        if let Some((partition, reason)) = faults.first_key_value() {
            problems.push(format!(
                "this node could not run the entities of {} partitions, and other nodes lead them \
                 if possible; partition {partition}: {reason}",
                faults.len()
            ));
        }
        problems
    }
}

impl NodeThreads {
    /// Stops the threads and closes the stores, so that the next start has nothing to
    /// recover. Call [`Partitions::drain`] first.
    ///
    /// # Errors
    /// If a store can't be closed. Acknowledged outcomes are in the log in any case.
    pub fn close(mut self) -> Result<(), JournalError> {
        self.ticker.stop();
        self.consensus.close()
    }
}

impl Drop for NodeThreads {
    fn drop(&mut self) {
        // Without workers, new requests would wait until their deadline.
        self.partitions.refuse_requests();
    }
}

fn system(action: &'static str) -> impl Fn(std::io::Error) -> OpenError {
    move |source| OpenError::System { action, source }
}
