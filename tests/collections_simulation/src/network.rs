//! How a simulated process reaches other nodes and the metadata.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use bytes::Bytes;
use futures::future::BoxFuture;
use stead_collections::{ClusterAccess, Message, Reply, Roster};
use stead_model::{NodeId, RoundTrip};
use tokio::time::{sleep, timeout};

use crate::{
    Fault,
    world::{Cluster, World},
};

const CALL_TIMEOUT: Duration = Duration::from_millis(600);
/// The wall clock at the beginning of a run.
const START_MS: u64 = 1_800_000_000_000;

#[derive(Clone)]
pub(crate) struct Access {
    pub world: Arc<World>,
    pub node: NodeId,
    pub process: u64,
}

impl ClusterAccess for Access {
    fn own_id(&self) -> NodeId {
        self.node
    }

    fn now_ms(&self) -> u64 {
        let cluster = self.world.lock();
        let offset_ms = cluster.machine(self.node).map_or(0, |machine| machine.clock_offset_ms);
        (START_MS + cluster.started_at.elapsed().as_millis() as u64)
            .saturating_add_signed(offset_ms)
    }

    fn random(&self) -> u64 {
        self.world.lock().random.next_u64()
    }

    fn round_trip(&self) -> RoundTrip {
        self.world.lock().round_trip
    }

    fn has_collections(&self) -> bool {
        true
    }

    fn alive_peers(&self) -> BTreeSet<NodeId> {
        let cluster = self.world.lock();
        let seems_alive = |node: &NodeId| {
            let is_heard = cluster.process(*node).is_some() && cluster.reaches(*node, self.node);
            *node != self.node && (is_heard || cluster.is_detector_blind)
        };
        cluster.site_of(self.node).keys().copied().filter(seems_alive).collect()
    }

    fn departed(&self) -> BTreeSet<NodeId> {
        self.world.lock().departed.clone()
    }

    fn nodes(&self) -> BoxFuture<'_, BTreeSet<NodeId>> {
        Box::pin(async { self.world.lock().site_of(self.node).keys().copied().collect() })
    }

    fn call(&self, to: NodeId, message: Message) -> BoxFuture<'_, Option<Reply>> {
        Box::pin(async move {
            if !self.world.lock().is_running(self.node, self.process) {
                return None;
            }
            // If its disk fails later, the process no longer shows the copy.
            self.world.lock().machine_mut(self.node)?.refresh();
            if self.world.lock().happens(Fault::DuplicatedMessage, 20) {
                let (access, message) = (self.clone(), message.clone());
                tokio::spawn(async move {
                    access.world.pause(2_000).await;
                    access.deliver(to, message).await
                });
            }
            // The request travels on when the caller has given up.
            let delivery = tokio::spawn(self.clone().deliver(to, message));
            let reply = async {
                let Ok(Some(reply)) = delivery.await else { return std::future::pending().await };
                reply
            };
            timeout(CALL_TIMEOUT, reply).await.ok()
        })
    }

    fn recorded_roster(&self) -> BoxFuture<'_, Option<Roster>> {
        Box::pin(async {
            let mut cluster = self.world.lock();
            if cluster.leader.is_none_or(|leader| !cluster.has_quorum(leader)) {
                cluster.leader = cluster.elect();
            }
            (cluster.leader == Some(self.node)).then(|| cluster.roster())
        })
    }

    fn record_roster(&self, replaced_version: u64, roster: Roster) -> BoxFuture<'_, bool> {
        Box::pin(async move {
            self.world.pause(30).await;
            let mut cluster = self.world.lock();
            let is_recorded =
                cluster.has_quorum(self.node) && cluster.roster().version == replaced_version;
            if is_recorded {
                cluster.record(roster);
            }
            is_recorded && !cluster.happens(Fault::LostMessage, 10)
        })
    }
}

impl Access {
    async fn deliver(self, to: NodeId, message: Message) -> Option<Reply> {
        self.travel(self.node, to).await?;
        let process = self.world.lock().process(to)?.clone();
        let reply = process.collections.handle(self.node, message).await;
        self.world.lock().machine_mut(to)?.refresh();
        self.world.lock().is_running(to, process.id).then_some(())?;
        self.travel(to, self.node).await?;
        Some(reply)
    }

    /// Carries a request of this node to its source. Some requests are served twice.
    pub async fn pull(&self, source: NodeId, request: &[u8]) -> Option<Bytes> {
        let exchange = async {
            self.travel(self.node, source).await?;
            let process = self.world.lock().process(source)?.clone();
            let is_relay = self.world.lock().standby.contains_key(&source);
            let serve = async || match is_relay {
                true => process.collections.serve_follower(request).await,
                false => process.collections.serve_standby(request).await,
            };
            if self.world.lock().happens(Fault::DuplicatedMessage, 100) {
                let _ = serve().await;
            }
            let reply = serve().await.ok()?;
            self.world.lock().is_running(source, process.id).then_some(())?;
            self.travel(source, self.node).await.map(|()| reply)
        };
        timeout(CALL_TIMEOUT, exchange).await.ok()?
    }

    /// `None` if the message doesn't arrive.
    async fn travel(&self, from: NodeId, to: NodeId) -> Option<()> {
        let delay_ms = {
            let mut cluster = self.world.lock();
            (cluster.reaches(from, to) && !cluster.happens(Fault::LostMessage, 40)).then_some(())?;
            let delay_ms_max = if cluster.happens(Fault::DelayedMessage, 40) { 1_500 } else { 12 };
            cluster.random.within(1..delay_ms_max)
        };
        sleep(Duration::from_millis(delay_ms)).await;
        Some(())
    }
}

impl Cluster {
    fn happens(&mut self, fault: Fault, one_in: u64) -> bool {
        let happens = self.enabled.contains(&fault) && self.random.one_in(one_in);
        if happens {
            self.count(fault);
        }
        happens
    }

    fn record(&mut self, roster: Roster) {
        self.note(format_args!("epoch {} with {:?}", roster.epoch, roster.members));
        let before = self.roster();
        let is_dropped =
            |node: &&NodeId| !roster.members.contains_key(node) && self.machines.contains_key(node);
        let dropped: Vec<_> = before.members.keys().filter(is_dropped).copied().collect();
        let is_new_beginning = roster.epoch > before.epoch + 1;
        let is_takeover = !before.is_taken_over(self.promotions);
        self.rosters.push(roster);
        for node in dropped {
            if is_takeover {
                self.note_loss(node);
                continue;
            }
            if !is_new_beginning && self.options.absence_max < self.started_at.elapsed() {
                self.count(Fault::LongAbsence);
            } else {
                // Older metadata may have a member that a new beginning has dropped since.
                let is_explained = is_new_beginning || self.ledger.has_rollback;
                assert!(is_explained, "a member is dropped only after its absence");
            }
            self.ledger.has_outdated_copies = true;
            self.note_loss(node);
        }
    }
}
