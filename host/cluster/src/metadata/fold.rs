//! Keeps the fold of a stream of the metadata log: the state that follows from its events.

use std::time::Duration;

use stead_consensus::Consensus;
use stead_journal::StoredEvent;
use stead_model::{PartitionCount, SequenceNumber};
use stead_node::run_blocking;
use tokio::sync::{Mutex, watch};

use super::log::{MetadataError, MetadataLog, Stream};

/// How often the log is read even without a notification.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// A state that follows from the events of a stream.
pub trait MetadataState: Clone + Default + PartialEq + Send + Sync + 'static {
    /// The stream.
    const STREAM: Stream;

    /// Applies an event.
    ///
    /// # Errors
    /// If the event can't be decoded.
    fn apply(&mut self, event: &StoredEvent) -> Result<(), MetadataError>;
}

/// The fold of a stream, up to the last event in this node's replica of the metadata log.
pub struct MetadataFold<S> {
    log: MetadataLog,
    consensus: Consensus,
    count: PartitionCount,
    current: watch::Sender<S>,
    /// The last event in `current`. Locked while events are read and applied, because they have to be
    /// applied in order.
    through: Mutex<SequenceNumber>,
    on_change: Box<dyn Fn(&S) + Send + Sync>,
}

impl<S: MetadataState> MetadataFold<S> {
    /// Creates the fold of a stream without events. `on_change` is called with each new state, before others see it.
    #[must_use]
    pub fn new(
        log: MetadataLog,
        consensus: Consensus,
        count: PartitionCount,
        on_change: impl Fn(&S) + Send + Sync + 'static,
    ) -> Self {
        let (current, through) = (watch::Sender::default(), Mutex::default());
        Self { log, consensus, count, current, through, on_change: Box::new(on_change) }
    }

    /// The state, as far as this node has applied the log.
    #[must_use]
    pub fn current(&self) -> S {
        self.current.borrow().clone()
    }

    /// Subscribes to changes of the state.
    #[must_use]
    pub fn subscribe(&self) -> watch::Receiver<S> {
        self.current.subscribe()
    }

    /// Waits until the state fulfils a condition.
    pub async fn wait_for(&self, condition: impl FnMut(&S) -> bool) {
        // The sender lives as long as `self`.
        let _ = self.current.subscribe().wait_for(condition).await;
    }

    /// Applies the new events in this node's replica of the log.
    pub async fn refresh(&self) {
        let mut through = self.through.lock().await;
        let (log, after, mut state) = (self.log.clone(), *through, self.current());
        let read = run_blocking(move || {
            let events = log.events_after(S::STREAM, after)?;
            for event in &events {
                state.apply(event)?;
            }
            Ok::<_, MetadataError>((state, events.last().map_or(after, |event| event.sequence)))
        });
        match read.await {
            Ok(Ok((state, last))) => {
                *through = last;
                if state != *self.current.borrow() {
                    (self.on_change)(&state);
                    self.current.send_replace(state);
                }
            }
            Ok(Err(error)) => {
                tracing::error!(%error, stream = ?S::STREAM, "the cluster's metadata can't be read");
            }
            Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
            // The runtime is shutting down.
            Err(_) => {}
        }
    }

    /// Follows the log for as long as the node runs.
    pub async fn run(&self) {
        let mut applied = self.consensus.applied(self.count.metadata());
        loop {
            applied.borrow_and_update();
            self.refresh().await;
            if let Ok(Err(_)) = tokio::time::timeout(POLL_INTERVAL, applied.changed()).await {
                return;
            }
        }
    }
}
