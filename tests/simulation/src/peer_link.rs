//! The link between the two clusters of a pair, over the simulated network.

use std::{
    sync::atomic::{AtomicUsize, Ordering},
    time::Duration,
};

use bytes::Bytes;
use futures::future::BoxFuture;
use stead_api::{PeerError, PeerLink};

use crate::{
    layout::MachineId,
    network::{Delivery, NetworkInterface},
};

/// After so many calls the link moves on to the next machine, as it would behind a load balancer.
const CALLS_PER_MACHINE: usize = 16;

/// Calls the machines of the other cluster.
pub struct SimulatedLink {
    interface: NetworkInterface,
    peers: Vec<MachineId>,
    /// Counts the calls. A failure skips the rest of the machine's calls.
    turn: AtomicUsize,
}

impl SimulatedLink {
    pub fn new(interface: NetworkInterface, peers: Vec<MachineId>) -> Self {
        let turn = AtomicUsize::new(interface.machine * CALLS_PER_MACHINE);
        Self { interface, peers, turn }
    }

    fn skip(&self, position: usize) {
        self.turn.fetch_max((position + 1) * CALLS_PER_MACHINE, Ordering::Relaxed);
    }
}

impl PeerLink for SimulatedLink {
    fn call(&self, message: Bytes, timeout: Duration) -> BoxFuture<'_, Result<Bytes, PeerError>> {
        Box::pin(async move {
            let deadline = tokio::time::Instant::now() + timeout;
            let first = self.turn.fetch_add(1, Ordering::Relaxed) / CALLS_PER_MACHINE;
            let peers = self.peers.iter().cycle().skip(first % self.peers.len());
            for (position, peer) in (first..).zip(peers.take(self.peers.len())) {
                let Some(call) = self.interface.send_to_peer(*peer, message.clone()) else {
                    continue;
                };
                match tokio::time::timeout_at(deadline, call).await {
                    Ok(Delivery::Response(response)) => return Ok(response),
                    Ok(Delivery::Refused | Delivery::Disconnected) => self.skip(position),
                    Err(_) => {
                        self.skip(position);
                        return Err(PeerError(format!("m{peer} doesn't respond in time")));
                    }
                }
            }
            Err(PeerError("no node accepts the message".into()))
        })
    }
}
