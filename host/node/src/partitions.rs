//! The partitions of this node: creates them, schedules them, and sums up their state.
//!
//! [`Partitions::operate`] and [`Partitions::read`] serve any operation of an operator, so a new one needs no code here.

mod calls;
mod entity_operations;
mod reads;
mod runs;
mod waiting_reads;

use std::{
    collections::BTreeMap,
    ops::Add,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use parking_lot::Mutex;
use stead_api::{CallError, ProblemsBySubscription};
use stead_consensus::Consensus;
use stead_model::{PartitionCount, PartitionId, RequestId, TimestampMs};
use stead_partition::{Counters, Delivery, EngineConfig, SendResult, ServiceChange};
use tokio::{sync::mpsc, time::Instant};

use crate::{
    alarm::Alarm,
    clock::Clock,
    partition_actor::{ActorGuests, Outlets, PartitionActor},
    partition_events::PartitionEvents,
    scheduler::RunQueue,
    subscription_problems::ProblemCounter,
};

/// The partitions of one node, generic over the guests that they run. Cheap to clone.
pub struct Partitions<G: ActorGuests>(Arc<Inner<G>>);

struct Inner<G: ActorGuests> {
    queue: RunQueue<PartitionActor<G>>,
    count: PartitionCount,
    consensus: Consensus,
    clock: Clock,
    alarm: Arc<Alarm>,
    incident_prefix: Arc<str>,
    /// For requests without a deadline of their own.
    timeout: Duration,
    /// Returns what is sent for the entities' effects. Taken by the first caller.
    deliveries: Mutex<Option<mpsc::UnboundedReceiver<Delivery>>>,
    problems: Arc<ProblemCounter>,
    is_stopping: AtomicBool,
}

impl<G: ActorGuests> Clone for Partitions<G> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

impl<G: ActorGuests> Partitions<G> {
    /// Creates all partitions, and connects them to the events of consensus.
    pub fn new(
        count: PartitionCount,
        consensus: Consensus,
        clock: Clock,
        config: &EngineConfig,
        events: &Arc<PartitionEvents<G>>,
    ) -> Self {
        let node = consensus.node_id().short();
        let incident_prefix: Arc<str> = format!("{node}-{:x}", clock.now().get()).into();
        let (sender, deliveries) = mpsc::unbounded_channel();
        let alarm = Arc::<Alarm>::default();
        let problems = Arc::<ProblemCounter>::default();
        let actors = count.all().map(|id| {
            let config = EngineConfig {
                incident_prefix: format!("{incident_prefix}-{id}").into(),
                partition: id,
                partitions: count,
                ..config.clone()
            };
            let outlets = Outlets {
                alarm: Arc::clone(&alarm),
                deliveries: sender.clone(),
                problems: Arc::clone(&problems),
            };
            PartitionActor::new(id, consensus.clone(), clock.clone(), config, events, outlets)
        });
        let queue = RunQueue::new(actors.collect());
        events.connect(&queue);
        for id in count.all() {
            events.notify(id, PartitionActor::refresh_leader_term);
        }
        Self(Arc::new(Inner {
            queue,
            count,
            consensus,
            clock,
            alarm,
            incident_prefix,
            timeout: Duration::from_millis(config.requests.deadline_ms_max),
            deliveries: Mutex::new(Some(deliveries)),
            problems,
            is_stopping: AtomicBool::new(false),
        }))
    }

    /// What to send for the effects of this node's entities. Each delivery needs a call of
    /// [`Self::finish_send`]. Only the first call returns them.
    pub fn take_deliveries(&self) -> Option<mpsc::UnboundedReceiver<Delivery>> {
        self.0.deliveries.lock().take()
    }

    /// Takes the result of a delivery.
    pub fn finish_send(&self, result: SendResult) {
        let partition = match &result.request_id {
            RequestId::Message(id) => id.stream.partition,
            _ => self.0.count.partition_of(&result.address),
        };
        if let Ok((index, partition)) = self.actor(partition) {
            partition.add_send_result(result);
            self.0.queue.schedule(index);
        }
    }

    /// The run queue, for the threads that run the partitions.
    #[must_use]
    pub fn run_queue(&self) -> &RunQueue<PartitionActor<G>> {
        &self.0.queue
    }

    /// Schedules the partitions with instances or queued requests, so that time-outs and passivation
    /// take effect, and those with due timers. To be called a few times a second.
    pub fn tick(&self) {
        let now = self.0.clock.now();
        for (index, partition) in self.0.queue.tasks().enumerate() {
            if partition.needs_ticks() || partition.wake_at() <= now {
                self.0.queue.schedule(index);
            }
        }
    }

    /// Schedules the partitions with due timers. Returns when the next of the others needs a turn.
    pub(crate) fn wake_due(&self) -> TimestampMs {
        let now = self.0.clock.now();
        let mut next = TimestampMs(u64::MAX);
        for (index, partition) in self.0.queue.tasks().enumerate() {
            match partition.wake_at() {
                at if at <= now => self.0.queue.schedule(index),
                at => next = next.min(at),
            }
        }
        next
    }

    pub(crate) fn alarm(&self) -> &Alarm {
        &self.0.alarm
    }

    /// Sends a change of the deployed types to all partitions.
    pub fn change_service(&self, change: &ServiceChange<G::Component>) {
        for (index, partition) in self.0.queue.tasks().enumerate() {
            partition.change_service(change.clone());
            self.0.queue.schedule(index);
        }
    }

    /// Refuses new requests and finishes accepted ones. Returns whether all were finished in
    /// time.
    pub async fn drain(&self, timeout: Duration) -> bool {
        self.refuse_requests();
        self.change_service(&ServiceChange::Drain);
        let deadline = Instant::now() + timeout;
        while !self.0.queue.tasks().all(PartitionActor::is_idle) {
            if Instant::now() >= deadline {
                return false;
            }
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        true
    }

    /// Refuses new requests from now on.
    pub(crate) fn refuse_requests(&self) {
        self.0.is_stopping.store(true, Ordering::Release);
    }

    /// Whether new requests are refused, because the node is stopping.
    #[must_use]
    pub fn is_stopping(&self) -> bool {
        self.0.is_stopping.load(Ordering::Acquire)
    }

    /// The sum of all partitions' counters.
    #[must_use]
    pub fn counters(&self) -> Counters {
        let counters = self.0.queue.tasks().map(PartitionActor::counters);
        counters.fold(Counters::default(), Add::add)
    }

    /// The partitions whose entities this node recently could not run, and why: it lacks memory, or
    /// the host failed otherwise.
    #[must_use]
    pub fn host_faults(&self) -> BTreeMap<PartitionId, String> {
        let partitions = self.0.count.all().zip(self.0.queue.tasks());
        partitions.filter_map(|(id, partition)| Some((id, partition.host_fault()?))).collect()
    }

    /// The problem that timers keep failing in the partitions that this node leads, if so.
    #[must_use]
    pub fn timer_problem(&self) -> Option<String> {
        let example = self.0.queue.tasks().find_map(PartitionActor::stuck_timer)?;
        let count = self.counters().stuck_timers;
        Some(format!(
            "timers keep failing ({count}); `stead timers` shows and cancels them{}{example}",
            stead_api::PRIVATE_DETAIL
        ))
    }

    /// Returns the problems of subscriptions that this node has counted as a leader.
    #[must_use]
    pub fn subscription_problems(&self) -> ProblemsBySubscription {
        self.0.problems.problems()
    }

    fn actor(&self, partition: PartitionId) -> Result<(usize, &PartitionActor<G>), CallError> {
        let index = usize::from(partition.get());
        let actor = self.0.queue.task(index);
        let unknown = || CallError::unavailable(format!("there is no partition {partition}"));
        Ok((index, actor.ok_or_else(unknown)?))
    }
}
