//! A network in one process, which loses and delays messages on demand.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{
        Arc, Mutex, OnceLock,
        atomic::{AtomicU64, Ordering},
        mpsc,
    },
    time::{Duration, Instant},
};

use futures::future::BoxFuture;
use stead_consensus::{Consensus, RaftChannel, RaftTransport, RaftTransportError};
use stead_model::NodeId;

#[derive(Default)]
pub(crate) struct TestNetwork {
    pub(crate) nodes: Mutex<BTreeMap<NodeId, Consensus>>,
    /// The connections that are cut: from, to.
    pub(crate) cut: Mutex<BTreeSet<(NodeId, NodeId)>>,
    pub(crate) calls: AtomicU64,
    /// How many snapshot calls succeed between two that are lost. 0: none is lost.
    pub(crate) snapshot_loss_interval: AtomicU64,
    pub(crate) snapshot_calls_lost: AtomicU64,
    snapshot_calls: AtomicU64,
    /// The connections with a delay: from, to.
    delayed: Mutex<BTreeMap<(NodeId, NodeId), DelayedLink>>,
}

type Delivery = Box<dyn FnOnce() + Send>;

/// Delivers messages in order after a fixed time, on a thread that ends with the link.
struct DelayedLink {
    delay: Duration,
    queue: mpsc::Sender<(Instant, Delivery)>,
}

/// The part of a call that is lost.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Loss {
    Request,
    Response,
}

impl TestNetwork {
    pub(crate) fn set_round_trip(&self, a: NodeId, b: NodeId, round_trip: Duration) {
        for link in [(a, b), (b, a)] {
            let (queue, deliveries) = mpsc::channel::<(Instant, Delivery)>();
            std::thread::spawn(move || {
                for (due, deliver) in deliveries {
                    std::thread::sleep(due.saturating_duration_since(Instant::now()));
                    deliver();
                }
            });
            let delayed = DelayedLink { delay: round_trip / 2, queue };
            self.delayed.lock().expect("unpoisoned").insert(link, delayed);
        }
    }

    fn transmit(&self, from: NodeId, to: NodeId, deliver: impl FnOnce() + Send + 'static) {
        if let Some(link) = self.delayed.lock().expect("unpoisoned").get(&(from, to)) {
            return drop(link.queue.send((Instant::now() + link.delay, Box::new(deliver))));
        }
        deliver();
    }

    /// Decides whether the next snapshot call is lost.
    fn next_snapshot_loss(&self) -> Option<Loss> {
        let interval = self.snapshot_loss_interval.load(Ordering::Relaxed);
        let call = self.snapshot_calls.fetch_add(1, Ordering::Relaxed);
        if interval == 0 || call % (interval + 1) != interval {
            return None;
        }
        let lost = self.snapshot_calls_lost.fetch_add(1, Ordering::Relaxed);
        Some(if lost.is_multiple_of(2) { Loss::Response } else { Loss::Request })
    }

    fn is_cut(&self, from: NodeId, to: NodeId) -> bool {
        self.cut.lock().expect("unpoisoned").contains(&(from, to))
    }
}

/// A node's transport over a [`TestNetwork`].
pub(crate) struct TestTransport {
    pub(crate) network: Arc<TestNetwork>,
    /// Set once the node's journal is open.
    pub(crate) node: Arc<OnceLock<NodeId>>,
}

impl RaftTransport for TestTransport {
    fn call(
        &self,
        to: NodeId,
        channel: RaftChannel,
        message: Vec<u8>,
        timeout: Duration,
    ) -> BoxFuture<'static, Result<Vec<u8>, RaftTransportError>> {
        let network = Arc::clone(&self.network);
        network.calls.fetch_add(1, Ordering::Relaxed);
        let unreachable = || RaftTransportError::Unreachable { node: to, reason: "cut".into() };
        let lost = move |reason: &str| {
            Err(RaftTransportError::ResponseLost { node: to, reason: reason.into() })
        };
        let Some(from) = self.node.get().copied() else {
            return Box::pin(std::future::ready(Err(unreachable())));
        };
        let is_snapshot = channel == RaftChannel::Snapshot;
        let loss = if is_snapshot { network.next_snapshot_loss() } else { None };
        if loss == Some(Loss::Request) {
            return Box::pin(std::future::ready(lost("request lost")));
        }
        let receiver = network.nodes.lock().expect("unpoisoned").get(&to).cloned();
        let Some(receiver) = receiver.filter(|_| !network.is_cut(from, to)) else {
            return Box::pin(std::future::ready(Err(unreachable())));
        };
        let (respond, response) = tokio::sync::oneshot::channel();
        let back = Arc::clone(&network);
        let respond = move |bytes| back.transmit(to, from, move || drop(respond.send(bytes)));
        network.transmit(from, to, move || receiver.handle_message(from, message, respond));
        Box::pin(async move {
            match tokio::time::timeout(timeout, response).await {
                Ok(Ok(_)) if loss.is_some() || network.is_cut(to, from) => lost("response lost"),
                Ok(Ok(response)) => Ok(response),
                Ok(Err(_)) => lost("the node is stopping"),
                Err(_) => lost("timeout"),
            }
        })
    }
}
