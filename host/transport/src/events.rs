//! Events about the reachability of peers.

use std::{collections::VecDeque, net::SocketAddr, sync::Arc};

use parking_lot::Mutex;
use stead_model::NodeId;
use tokio::sync::Notify;

use crate::{DisconnectKind, DisconnectReason};

/// A change of a peer's control connection. It is a hint for failure detection: an
/// unreachable peer may still be alive.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PeerEvent {
    /// The peer is connected, for the first time or again.
    Connected {
        /// The peer.
        node: NodeId,
        /// The epoch of the peer's process.
        epoch: u64,
        /// The peer's address.
        address: SocketAddr,
        /// The protocol version of the connection.
        protocol: u16,
    },
    /// The peer can't be reached. Repeated when the kind changes: if an unresponsive peer
    /// begins to refuse connections, its process is dead.
    Unreachable {
        /// The peer.
        node: NodeId,
        /// The kind of the reason.
        kind: DisconnectKind,
        /// Why the peer can't be reached.
        reason: DisconnectReason,
    },
}

impl PeerEvent {
    /// The peer that the event is about.
    #[must_use]
    pub const fn node(&self) -> NodeId {
        match self {
            Self::Connected { node, .. } | Self::Unreachable { node, .. } => *node,
        }
    }
}

#[derive(Debug, Default)]
struct Queue {
    events: VecDeque<PeerEvent>,
    is_closed: bool,
}

/// The sending side of [`PeerEvents`].
#[derive(Debug)]
pub(crate) struct EventQueue {
    queue: Mutex<Queue>,
    changed: Notify,
    max: usize,
}

impl EventQueue {
    /// Creates a queue for `max` events. `max` has to exceed the number of peers, so that a
    /// full queue always holds two events of one peer.
    pub(crate) fn new(max: usize) -> Self {
        Self { queue: Mutex::default(), changed: Notify::new(), max }
    }

    pub(crate) fn push(&self, event: PeerEvent) {
        let mut queue = self.queue.lock();
        if queue.is_closed {
            return;
        }
        queue.events.push_back(event);
        if queue.events.len() > self.max {
            let outdated = queue.events.iter().enumerate().position(|(at, event)| {
                queue.events.iter().skip(at + 1).any(|later| later.node() == event.node())
            });
            queue.events.remove(outdated.unwrap_or(0));
        }
        drop(queue);
        self.changed.notify_one();
    }

    pub(crate) fn remove_peer(&self, node: NodeId) {
        self.queue.lock().events.retain(|event| event.node() != node);
    }

    pub(crate) fn close(&self) {
        self.queue.lock().is_closed = true;
        self.changed.notify_one();
    }
}

/// The events of all peers, in order. A slow reader loses outdated events and always gets the
/// latest event of each peer.
#[derive(Debug)]
pub struct PeerEvents {
    pub(crate) queue: Arc<EventQueue>,
}

impl PeerEvents {
    /// Waits for the next event. Returns `None` after the last event of a stopped transport.
    /// Cancel safe.
    pub async fn next(&mut self) -> Option<PeerEvent> {
        loop {
            if let Some(event) = self.try_next() {
                return Some(event);
            }
            if self.queue.queue.lock().is_closed {
                // An event may have been pushed between the two checks.
                return self.try_next();
            }
            self.queue.changed.notified().await;
        }
    }

    /// The next event, if one is queued.
    pub fn try_next(&mut self) -> Option<PeerEvent> {
        self.queue.queue.lock().events.pop_front()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn connected(node: u128, epoch: u64) -> PeerEvent {
        let address = SocketAddr::from(([127, 0, 0, 1], 1));
        PeerEvent::Connected { node: NodeId(node), epoch, address, protocol: 1 }
    }

    #[test]
    fn full_queue_keeps_the_last_event_of_each_peer() {
        let queue = Arc::new(EventQueue::new(4));
        for epoch in 0..100 {
            for node in 1..4 {
                queue.push(connected(node, epoch));
            }
        }
        queue.push(connected(3, 100));
        queue.close();
        let mut events = PeerEvents { queue };
        let left: Vec<_> = std::iter::from_fn(|| events.try_next()).collect();
        let expected = [connected(1, 99), connected(2, 99), connected(3, 99), connected(3, 100)];
        assert_eq!(left, expected);
    }

    #[test]
    fn removed_peer_has_no_events() {
        let queue = Arc::new(EventQueue::new(4));
        queue.push(connected(1, 1));
        queue.push(connected(2, 1));
        queue.remove_peer(NodeId(1));
        let mut events = PeerEvents { queue };
        assert_eq!(events.try_next(), Some(connected(2, 1)));
        assert_eq!(events.try_next(), None);
    }
}
