//! The events that this node's partitions offer to consumer groups, and their leases.
//!
//! Leases exist only in memory. An acknowledgement completes the event's effect in the outbox. After a failover, the next
//! leader offers all events whose completion was not committed. The outboxes limit the number of offers.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use parking_lot::Mutex;
use stead_api::{AckId, Acknowledgement, LeasedEvent};
use stead_consensus::Consensus;
use stead_model::{GroupEvent, MessageId, MessageResult, Rejection, SubscriptionId};
use stead_node::{SendError, TypeCatalog};
use tokio::{sync::mpsc, time::sleep};

/// About the most bytes of events that are leased at once. The last event may exceed it.
pub const LEASE_BYTES_MAX: usize = 1 << 20;
/// How often an offer checks whether its group still exists.
const GROUP_CHECK_INTERVAL: Duration = Duration::from_secs(10);

/// The offered events of all consumer groups.
pub struct EventLeases {
    consensus: Consensus,
    catalog: Arc<dyn TypeCatalog>,
    groups: Mutex<BTreeMap<SubscriptionId, Offers>>,
}

/// The offered events of one group.
#[derive(Default)]
struct Offers {
    all: BTreeMap<AckId, Offer>,
    /// The events that are not leased, by the number of their offer.
    available: BTreeMap<u64, LeasedEvent>,
    next_number: u64,
}

struct Offer {
    number: u64,
    /// Gets each kind of update once at most.
    updates: mpsc::UnboundedSender<Update>,
}

enum Update {
    Leased { timeout: Duration },
    Acknowledged { rejection: Option<String> },
}

impl EventLeases {
    /// Creates the leases of a node, with no offers.
    pub fn new(consensus: Consensus, catalog: Arc<dyn TypeCatalog>) -> Self {
        Self { consensus, catalog, groups: Mutex::default() }
    }

    /// Offers an event until it is acknowledged, its lease expires, or the leader's term ends. Returns `None` if a
    /// later offer of the same event has replaced this offer.
    pub async fn offer(
        &self,
        id: MessageId,
        event: &GroupEvent,
    ) -> Option<Result<MessageResult, SendError>> {
        let ack_id = AckId { partition: id.stream.partition, effect: id.effect };
        let mut terms = self.consensus.leading_term(ack_id.partition);
        let term = *terms.borrow();
        let leased = LeasedEvent { ack_id, cloud_event: Arc::clone(&event.cloud_event) };
        let updates = self.groups.lock().entry(event.group.clone()).or_default().add(leased);
        let result = tokio::select! {
            result = self.wait_for_consumer(&event.group, updates) => result,
            _ = terms.wait_for(|now| now.is_none() || *now != term) => {
                Some(Err(SendError::Other("the leader's term has ended".into())))
            }
        };
        self.remove_ended(&event.group, ack_id);
        result
    }

    /// Leases the events that have been offered for the longest time.
    pub fn lease(&self, group: &SubscriptionId, count_max: usize) -> Vec<LeasedEvent> {
        let Some(GroupSettings { timeout, is_paused: false }) = self.settings(group) else {
            return Vec::new();
        };
        let (mut groups, mut events, mut bytes) = (self.groups.lock(), Vec::new(), 0);
        let Some(offers) = groups.get_mut(group) else { return events };
        while events.len() < count_max
            && bytes < LEASE_BYTES_MAX
            && let Some((_, event)) = offers.available.pop_first()
        {
            let offer = offers.all.get(&event.ack_id);
            if offer.is_some_and(|offer| offer.updates.send(Update::Leased { timeout }).is_ok()) {
                bytes += event.cloud_event.len();
                events.push(event);
            }
        }
        events
    }

    /// Ends the offers of acknowledged events, also if a former leader has leased them. Returns their number.
    pub fn acknowledge(
        &self,
        group: &SubscriptionId,
        acknowledgements: Vec<Acknowledgement>,
    ) -> u64 {
        let mut groups = self.groups.lock();
        let Some(offers) = groups.get_mut(group) else { return 0 };
        let ended =
            acknowledgements.into_iter().filter_map(|Acknowledgement { ack_id, rejection }| {
                offers.remove(ack_id)?.updates.send(Update::Acknowledged { rejection }).ok()
            });
        ended.count() as u64
    }

    async fn wait_for_consumer(
        &self,
        group: &SubscriptionId,
        mut updates: mpsc::UnboundedReceiver<Update>,
    ) -> Option<Result<MessageResult, SendError>> {
        let rejected = |code: &str, message| {
            Err(Rejection { status: 422, code: code.into(), message, details: None })
        };
        let mut lease = None;
        loop {
            let update = tokio::select! {
                biased;
                update = updates.recv() => Some(update?),
                () = sleep(lease.unwrap_or(GROUP_CHECK_INTERVAL)) => None,
            };
            match update {
                Some(Update::Leased { timeout }) => lease = Some(timeout),
                Some(Update::Acknowledged { rejection }) => {
                    return Some(Ok(
                        rejection.map_or(Ok(Vec::new()), |reason| rejected("rejected", reason))
                    ));
                }
                None if lease.is_some() => {
                    return Some(Err(SendError::Receiver(
                        "the consumer did not acknowledge the event in time".into(),
                    )));
                }
                None if self.settings(group).is_none() => {
                    return Some(Ok(rejected(
                        "group-removed",
                        format!("the consumer group {group} was removed"),
                    )));
                }
                None => {}
            }
        }
    }

    /// Removes the offer of an event, unless a later offer has replaced it.
    fn remove_ended(&self, group: &SubscriptionId, ack_id: AckId) {
        let mut groups = self.groups.lock();
        let Some(offers) = groups.get_mut(group) else { return };
        if offers.all.get(&ack_id).is_some_and(|offer| offer.updates.is_closed()) {
            offers.remove(ack_id);
        }
        if offers.all.is_empty() {
            groups.remove(group);
        }
    }

    /// `None` if the group isn't deployed.
    fn settings(&self, group: &SubscriptionId) -> Option<GroupSettings> {
        let deployed = self.catalog.deployed_type(&group.subscriber().parse().ok()?)?;
        let timeout_ms = deployed.manifest.consumer_groups.get(group.name())?.ack_timeout_ms;
        Some(GroupSettings {
            timeout: Duration::from_millis(timeout_ms),
            is_paused: deployed.is_paused(group),
        })
    }
}

struct GroupSettings {
    timeout: Duration,
    is_paused: bool,
}

impl Offers {
    fn add(&mut self, event: LeasedEvent) -> mpsc::UnboundedReceiver<Update> {
        let ((updates, receiver), number) = (mpsc::unbounded_channel(), self.next_number);
        self.next_number += 1;
        self.remove(event.ack_id);
        self.all.insert(event.ack_id, Offer { number, updates });
        self.available.insert(number, event);
        receiver
    }

    fn remove(&mut self, ack_id: AckId) -> Option<Offer> {
        let offer = self.all.remove(&ack_id)?;
        self.available.remove(&offer.number);
        Some(offer)
    }
}
