//! Counts the messages in the outbox, and decides who may add more.
//!
//! The events of subscriptions have a reserve of their own. So stalled subscriptions delay neither the messages of
//! entities nor their callers.

use std::collections::{BTreeMap, HashMap};

use stead_model::{Address, Command, Origin, SubscriptionId};

use super::OrderingKey;

/// The largest quota of one subscription in one room. The events that it has read last may exceed it.
const SUBSCRIPTION_MAX: OutboxLimits = OutboxLimits { effects_max: 256, bytes_max: 1 << 20 };
/// The reserve for events, as a multiple of the outbox's limits. Only very large or retried events fill it.
const EVENT_RESERVE: usize = 4;

/// The limits of an outbox.
#[derive(Debug, Clone, Copy)]
pub struct OutboxLimits {
    /// The most effects in memory. The last batch may exceed it.
    pub effects_max: usize,
    /// The most bytes of effects in memory. The last batch may exceed it.
    pub bytes_max: usize,
}

/// The usage of the outbox by entities and subscriptions.
pub struct Quotas {
    limits: OutboxLimits,
    subscription_limits: OutboxLimits,
    subscription_effects_max: usize,
    /// The messages of entities, and their number by sender.
    messages: Usage,
    senders: HashMap<Address, usize>,
    /// The events of all subscriptions, and of each.
    events: Usage,
    subscriptions: BTreeMap<SubscriptionId, Usage>,
}

#[derive(Debug, Clone, Copy, Default)]
struct Usage {
    count: usize,
    bytes: usize,
}

impl Quotas {
    pub(super) fn new(limits: OutboxLimits, window_factor: usize) -> Self {
        Self {
            limits,
            subscription_limits: SUBSCRIPTION_MAX,
            subscription_effects_max: SUBSCRIPTION_MAX.effects_max * window_factor,
            messages: Usage::default(),
            senders: HashMap::new(),
            events: Usage::default(),
            subscriptions: BTreeMap::new(),
        }
    }

    /// Gives each of `count` subscriptions an equal quota.
    pub fn set_subscription_count(&mut self, count: usize) {
        let share = |total: usize, max| (total / 2 / count.max(1)).clamp(1, max);
        self.subscription_limits = OutboxLimits {
            effects_max: share(self.limits.effects_max, self.subscription_effects_max),
            bytes_max: share(self.limits.bytes_max, SUBSCRIPTION_MAX.bytes_max),
        };
    }

    /// The quota of each subscription.
    pub fn subscription_limits(&self) -> OutboxLimits {
        self.subscription_limits
    }

    /// Whether a command is refused, because its entity or the partition has too many pending messages.
    pub fn refuses(&self, command: &Command) -> bool {
        match command.origin {
            Origin::Subscription(..) => self.refuses_events_to(&command.address),
            // Entities that send to each other could otherwise block each other.
            _ => !command.request_id.is_for_effect() && self.refuses_commands_to(&command.address),
        }
    }

    /// Whether callers' commands to an entity are refused, because it has too many pending messages. The fuller the
    /// outbox, the fewer it may have.
    pub fn refuses_commands_to(&self, entity: &Address) -> bool {
        self.exceeds(entity, if self.is_half_full() { 1 } else { self.limits.effects_max / 16 })
    }

    /// The same for the events of subscriptions. They are refused much earlier, so that a slow stage of a pipeline
    /// delays only the stages before it.
    pub fn refuses_events_to(&self, entity: &Address) -> bool {
        let is_quarter_full = self.load().exceeds_part(self.limits, 4);
        self.exceeds(entity, if is_quarter_full { 1 } else { self.limits.effects_max.div_ceil(64) })
    }

    /// Whether a subscription is within its quota. Half of the reserve is left for retried events.
    pub(super) fn has_space_for(&self, subscription: &SubscriptionId) -> bool {
        let own = self.subscriptions.get(subscription).copied().unwrap_or_default();
        !own.reaches(self.subscription_limits) && !self.events.exceeds_part(self.reserve(), 2)
    }

    pub(super) fn is_full(&self) -> bool {
        self.load().reaches(self.limits)
    }

    pub(super) fn is_half_full(&self) -> bool {
        self.load().exceeds_part(self.limits, 2)
    }

    /// Counts a message of an entity, or an event of a subscription.
    pub(super) fn add(&mut self, key: &OrderingKey, bytes: usize) {
        if let Some(id) = &key.subscription {
            self.events.add(bytes);
            self.subscriptions.entry(id.clone()).or_default().add(bytes);
        } else {
            self.messages.add(bytes);
            *self.senders.entry(key.from.clone()).or_default() += 1;
        }
    }

    /// Counts the response to a message. [`Self::remove`] gets the bytes of both.
    pub(super) fn add_response(&mut self, bytes: usize) {
        self.messages.bytes += bytes;
    }

    pub(super) fn remove(&mut self, key: &OrderingKey, bytes: usize) {
        if let Some(own) = key.subscription.as_ref().and_then(|id| self.subscriptions.get_mut(id)) {
            self.events.remove(bytes);
            own.remove(bytes);
        } else if let Some(count) = self.senders.get_mut(&key.from) {
            self.messages.remove(bytes);
            *count -= 1;
            if *count == 0 {
                self.senders.remove(&key.from);
            }
        }
    }

    #[cfg(test)]
    pub(super) fn bytes(&self) -> usize {
        self.messages.bytes + self.events.bytes
    }

    fn exceeds(&self, entity: &Address, own_max: usize) -> bool {
        self.is_full() || self.senders.get(entity).is_some_and(|own| *own >= own_max)
    }

    /// What counts towards the limits: the messages of entities, and the events beyond the reserve.
    fn load(&self) -> Usage {
        let reserve = self.reserve();
        Usage {
            count: self.messages.count + self.events.count.saturating_sub(reserve.effects_max),
            bytes: self.messages.bytes + self.events.bytes.saturating_sub(reserve.bytes_max),
        }
    }

    fn reserve(&self) -> OutboxLimits {
        OutboxLimits {
            effects_max: self.limits.effects_max.saturating_mul(EVENT_RESERVE),
            bytes_max: self.limits.bytes_max.saturating_mul(EVENT_RESERVE),
        }
    }
}

impl Usage {
    fn add(&mut self, bytes: usize) {
        self.count += 1;
        self.bytes += bytes;
    }

    fn remove(&mut self, bytes: usize) {
        self.count -= 1;
        self.bytes -= bytes;
    }

    fn reaches(self, limits: OutboxLimits) -> bool {
        self.count >= limits.effects_max || self.bytes >= limits.bytes_max
    }

    fn exceeds_part(self, limits: OutboxLimits, divisor: usize) -> bool {
        self.count > limits.effects_max / divisor || self.bytes > limits.bytes_max / divisor
    }
}
