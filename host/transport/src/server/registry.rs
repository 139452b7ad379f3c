//! The registry of accepted connections: one per client and channel.

use std::{collections::BTreeMap, sync::Arc};

use parking_lot::Mutex;
use stead_model::NodeId;
use tokio_util::sync::CancellationToken;

use crate::{Channel, PerChannel, RefusalReason};

#[derive(Debug)]
struct Entry {
    /// The client's number of the connection.
    connection: u64,
    /// The registry's number of the connection.
    id: u64,
    replaced: CancellationToken,
}

#[derive(Debug, Default)]
struct Client {
    epoch: u64,
    channels: PerChannel<Option<Entry>>,
}

#[derive(Debug, Default)]
struct State {
    clients: BTreeMap<NodeId, Client>,
    connections: usize,
    last_id: u64,
}

#[derive(Debug)]
pub(crate) struct ConnectionRegistry {
    state: Mutex<State>,
    connections_max: usize,
}

/// Registers a connection until dropped.
#[derive(Debug)]
pub(crate) struct Registration {
    registry: Arc<ConnectionRegistry>,
    node: NodeId,
    channel: Channel,
    id: u64,
    /// Cancelled when the client's next connection replaces this one.
    pub(crate) replaced: CancellationToken,
}

impl ConnectionRegistry {
    pub(crate) fn new(connections_max: usize) -> Self {
        Self { state: Mutex::default(), connections_max }
    }

    pub(crate) fn connections(&self) -> usize {
        self.state.lock().connections
    }

    /// Registers a connection. It replaces the client's earlier connection on the same channel,
    /// and all connections of an earlier process of the client.
    pub(crate) fn register(
        self: &Arc<Self>,
        node: NodeId,
        epoch: u64,
        channel: Channel,
        connection: u64,
    ) -> Result<Registration, RefusalReason> {
        let mut state = self.state.lock();
        let State { clients, connections, last_id } = &mut *state;
        let client = clients.entry(node).or_insert_with(|| Client { epoch, ..Client::default() });
        if client.epoch > epoch {
            return Err(RefusalReason::Superseded);
        }
        if client.epoch < epoch {
            for channel in Channel::ALL {
                if let Some(entry) = client.channels.get_mut(channel).take() {
                    entry.replaced.cancel();
                    *connections -= 1;
                }
            }
            client.epoch = epoch;
        }
        let slot = client.channels.get_mut(channel);
        if slot.as_ref().is_some_and(|entry| entry.connection >= connection) {
            return Err(RefusalReason::Superseded);
        }
        if let Some(entry) = slot.take() {
            entry.replaced.cancel();
            *connections -= 1;
        }
        if *connections >= self.connections_max {
            remove_if_unused(clients, node);
            return Err(RefusalReason::TooManyConnections);
        }
        *connections += 1;
        *last_id += 1;
        let (id, replaced) = (*last_id, CancellationToken::new());
        *slot = Some(Entry { connection, id, replaced: replaced.clone() });
        Ok(Registration { registry: Arc::clone(self), node, channel, id, replaced })
    }
}

/// Removes a client without connections.
fn remove_if_unused(clients: &mut BTreeMap<NodeId, Client>, node: NodeId) {
    let has_connection = |client: &Client| {
        Channel::ALL.into_iter().any(|channel| client.channels.get(channel).is_some())
    };
    if clients.get(&node).is_some_and(|client| !has_connection(client)) {
        clients.remove(&node);
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        let mut state = self.registry.state.lock();
        let Some(client) = state.clients.get_mut(&self.node) else { return };
        let slot = client.channels.get_mut(self.channel);
        if slot.as_ref().is_some_and(|entry| entry.id == self.id) {
            *slot = None;
            state.connections -= 1;
            remove_if_unused(&mut state.clients, self.node);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NODE: NodeId = NodeId(1);

    #[test]
    fn next_connection_replaces_the_one_before() {
        let registry = Arc::new(ConnectionRegistry::new(10));
        let first = registry.register(NODE, 1, Channel::Log, 1).expect("registered");
        let other = registry.register(NODE, 1, Channel::Bulk, 2).expect("registered");
        let second = registry.register(NODE, 1, Channel::Log, 3).expect("registered");
        assert!(first.replaced.is_cancelled() && !other.replaced.is_cancelled());
        assert_eq!(registry.connections(), 2);
        drop(first);
        assert_eq!(registry.connections(), 2);
        assert!(!second.replaced.is_cancelled());
        let late = registry.register(NODE, 1, Channel::Log, 2);
        assert_eq!(late.err(), Some(RefusalReason::Superseded));
        drop((other, second));
        assert_eq!(registry.connections(), 0);
        assert!(registry.state.lock().clients.is_empty());
    }

    #[test]
    fn restarted_client_replaces_all_its_connections() {
        let registry = Arc::new(ConnectionRegistry::new(10));
        let log = registry.register(NODE, 1, Channel::Log, 1).expect("registered");
        let bulk = registry.register(NODE, 1, Channel::Bulk, 2).expect("registered");
        let new = registry.register(NODE, 2, Channel::Control, 0).expect("registered");
        assert!(log.replaced.is_cancelled() && bulk.replaced.is_cancelled());
        assert_eq!(registry.connections(), 1);
        let old = registry.register(NODE, 1, Channel::Requests, 9);
        assert_eq!(old.err(), Some(RefusalReason::Superseded));
        // The epoch is forgotten together with the last connection.
        drop(new);
        assert!(registry.register(NODE, 1, Channel::Requests, 10).is_ok());
    }

    #[test]
    fn connections_and_clients_are_limited() {
        let registry = Arc::new(ConnectionRegistry::new(2));
        let _first = registry.register(NODE, 1, Channel::Log, 1).expect("registered");
        let _second = registry.register(NodeId(2), 1, Channel::Log, 1).expect("registered");
        for node in 3..100 {
            let refused = registry.register(NodeId(node), 1, Channel::Log, 1);
            assert_eq!(refused.err(), Some(RefusalReason::TooManyConnections));
        }
        assert_eq!(registry.state.lock().clients.len(), 2);
        assert!(registry.register(NODE, 1, Channel::Log, 2).is_ok(), "it replaces its own");
    }
}
