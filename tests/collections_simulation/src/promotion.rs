//! Switchovers and forced promotions, in the steps of the product's `standby` module.

use std::{sync::Arc, time::Duration};

use futures::future::{join_all, select};
use stead_crdt::State;
use stead_model::NodeId;
use tokio::time::{Instant, sleep};

use crate::{
    Fault,
    standby::{Cut, Standby},
    world::{Cluster, Machine, World},
};

/// The longest pause between two promotions.
const PAUSE_MS_MAX: u64 = 7_000;
const DRAIN_TIMEOUT: Duration = Duration::from_secs(1);
/// How often a node tries the last pull of a switchover.
const LAST_PULLS_MAX: usize = 5;
/// The longest time until a running node learns that its cluster is promoted.
const NEWS_MS_MAX: u64 = 300;
/// The longest time for which the relay follows alone.
const ALONE_MAX: Duration = Duration::from_millis(2_500);

impl Standby {
    /// Follows for ever, and promotes the standby now and then while the run has such faults.
    pub async fn run(self) {
        loop {
            let pause = Box::pin(async {
                self.world.pause(PAUSE_MS_MAX).await;
                while self.next_fault().is_none() {
                    sleep(Duration::from_millis(PAUSE_MS_MAX)).await;
                }
            });
            select(Box::pin(self.follow()), pause).await;
            let Some(fault) = self.next_fault() else { continue };
            let is_promoted = match fault {
                Fault::Switchover => self.switch_over().await,
                _ => {
                    self.let_one_node_get_ahead().await;
                    self.promote_by_force()
                }
            };
            let mut cluster = self.world.lock();
            (cluster.is_closed, cluster.is_sealed) = (false, false);
            if is_promoted.is_some() {
                cluster.count(fault);
                let nodes = Vec::from_iter(cluster.machines.keys().map(|node| node.get()));
                cluster.note(format_args!("{fault:?} to the nodes {nodes:?}"));
            }
            drop(cluster);
            self.announce_roles();
        }
    }

    fn next_fault(&self) -> Option<Fault> {
        let Cluster { enabled, random, .. } = &mut *self.world.lock();
        random
            .choose(&Vec::from_iter(enabled.iter().filter(|fault| fault.is_promotion())))
            .map(|fault| **fault)
    }

    /// `None` if the switchover is given up.
    async fn switch_over(&self) -> Option<()> {
        let (processes, losses) = {
            let mut cluster = self.world.lock();
            cluster.is_closed = true;
            cluster.note("the primary is closed");
            (cluster.processes(), cluster.ledger.losses)
        };
        for process in &processes {
            process.collections.set_role(self.world.lock().role_of(process.node));
        }
        let drains = processes.iter().map(async |process| {
            process.collections.drain(DRAIN_TIMEOUT).await.ok()?;
            Some(process.collections.state())
        });
        let drained: Vec<_> = join_all(drains).await.into_iter().collect::<Option<_>>()?;
        let nodes = {
            let mut cluster = self.world.lock();
            cluster.is_sealed = true;
            Vec::from_iter(cluster.standby.keys().copied())
        };
        let pulls = nodes.iter().map(async |node| {
            for _ in 0..LAST_PULLS_MAX {
                if self.pull_from_primary(*node).await.is_some() {
                    return 1;
                }
            }
            0
        });
        (join_all(pulls).await.into_iter().sum::<usize>() > nodes.len() / 2).then_some(())?;
        let partitions = self.partitions.iter().map(|partition| partition.pending()).collect();
        let cluster = &mut *self.world.lock();
        let cut = Arc::new(cluster.take_cut(partitions));
        if cluster.ledger.losses != losses || cluster.ledger.has_outdated_copies {
            cluster.note_followed();
        } else if drained.len() < cluster.machines.len() || drained.contains(&None) {
            cluster.ledger.note_promotion(&Vec::from_iter(drained.into_iter().flatten()), 1);
        }
        cluster.exchange_clusters(&cut);
        cluster.standby.values_mut().for_each(|machine| machine.cut = Some(Arc::clone(&cut)));
        Some(())
    }

    /// Sometimes the relay loses the other nodes of the standby, and follows alone. It returns after their promotion.
    async fn let_one_node_get_ahead(&self) -> Option<()> {
        let (relay, end) = {
            let cluster = &mut *self.world.lock();
            let nodes = Vec::from_iter(cluster.standby.keys().copied());
            let relay = *cluster.random.choose(&nodes)?;
            cluster.random.one_in(2).then_some(())?;
            let end = Instant::now() + cluster.random.duration(Duration::ZERO, ALONE_MAX);
            let repaired_at = end + cluster.random.duration(Duration::ZERO, 2 * ALONE_MAX);
            cluster.isolate(relay, repaired_at);
            (relay, end)
        };
        while Instant::now() < end {
            self.pull_from_primary(relay).await;
            self.world.pause(NEWS_MS_MAX).await;
        }
        Some(())
    }

    /// Continues the latest cut that a majority has. `None` if there is none.
    fn promote_by_force(&self) -> Option<()> {
        let mut cluster = self.world.lock();
        let mut cuts = Vec::from_iter(cluster.standby.values().filter_map(|m| m.cut.clone()));
        cuts.sort_by_key(|cut| cut.taken_at);
        let cut = cuts.into_iter().rev().nth(cluster.standby.len() / 2)?;
        let lost = Vec::from_iter(cluster.machines.keys().copied());
        lost.iter().for_each(|node| cluster.stop(*node));
        cluster.note_followed();
        cluster.exchange_clusters(&cut);
        cluster.standby.clear();
        drop(cluster);
        for (partition, pending) in self.partitions.iter().zip(&cut.partitions) {
            partition.continue_from(pending.clone());
        }
        lost.iter().for_each(|_| self.world.add_standby_machine());
        Some(())
    }

    /// The old primary's nodes follow at once. The promoted nodes learn their role one by one.
    fn announce_roles(&self) {
        let (primary, standby) = {
            let cluster = self.world.lock();
            let nodes = cluster.machines.keys().copied();
            (Vec::from_iter(nodes), Vec::from_iter(cluster.standby.keys().copied()))
        };
        standby.into_iter().for_each(|node| announce_role(&self.world, node));
        for node in primary {
            let world = Arc::clone(&self.world);
            tokio::spawn(async move {
                world.pause(NEWS_MS_MAX).await;
                announce_role(&world, node);
            });
        }
    }
}

fn announce_role(world: &World, node: NodeId) {
    let (process, role) = {
        let cluster = world.lock();
        (cluster.process(node).cloned(), cluster.role_of(node))
    };
    process.into_iter().for_each(|process| process.collections.set_role(role));
}

impl Cluster {
    /// Only what a majority of the standby has is certain to survive its promotion.
    fn note_followed(&mut self) {
        self.standby.values_mut().for_each(Machine::refresh);
        let copies: Vec<State> = self.standby.values().map(|m| m.state.clone()).collect();
        self.ledger.note_promotion(&copies, copies.len() / 2 + 1);
    }

    fn exchange_clusters(&mut self, cut: &Cut) {
        std::mem::swap(&mut self.machines, &mut self.standby);
        self.rosters.push(cut.roster.clone());
        (self.promotions, self.leader) = (self.promotions + 1, None);
    }
}
