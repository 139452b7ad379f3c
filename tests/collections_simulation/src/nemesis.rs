//! Injects the faults of machines and links. Each one heals after a random time.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use stead_model::NodeId;
use tokio::time::{Instant, sleep};

use crate::{
    Fault,
    disk::{Disk, PowerLoss, Rows},
    world::World,
};

const FAULT_MS_MAX: u64 = 3_000;
/// Longer than the limit of absence, in the runs that have a short one.
const ABSENCE: Duration = Duration::from_secs(8);
const CLOCK_ERROR_MS_MAX: u64 = 3_600_000;

pub(crate) struct Nemesis {
    world: Arc<World>,
    /// An earlier copy of some machines' files.
    snapshots: BTreeMap<NodeId, Rows>,
}

impl Nemesis {
    pub fn new(world: Arc<World>) -> Self {
        Self { world, snapshots: BTreeMap::new() }
    }

    /// Injects one of the run's faults.
    pub fn act(&mut self) {
        let mut cluster = self.world.lock();
        let (node, enabled) = (cluster.any_node(), Vec::from_iter(cluster.enabled.iter().copied()));
        let Some(&fault) = cluster.random.choose(&enabled) else { return };
        let copied = cluster.any_node();
        self.snapshots
            .extend(cluster.machines.get(&copied).map(|machine| (copied, machine.disk.rows())));
        let duration = Duration::from_millis(cluster.random.below(FAULT_MS_MAX));
        cluster.note(format_args!("{fault:?} of node {} for {duration:?}", node.get()));
        drop(cluster);
        if self.inject(fault, node, duration).is_some() {
            let mut cluster = self.world.lock();
            cluster.count(fault);
            cluster.ledger.has_rollback |= fault.is_rollback();
            cluster.ledger.has_outdated_copies |= fault.is_rollback();
        }
    }

    /// Kills a node of the standby, or cuts it off, if the run has such faults.
    pub fn act_on_standby(&mut self) -> Option<()> {
        let mut cluster = self.world.lock();
        let nodes = Vec::from_iter(cluster.standby.keys().copied());
        let node = *cluster.random.choose(&nodes)?;
        let fault = *cluster.random.choose(&[Fault::Crash, Fault::PowerLoss, Fault::Partition])?;
        cluster.enabled.contains(&fault).then_some(())?;
        let duration = Duration::from_millis(cluster.random.below(FAULT_MS_MAX));
        cluster.note(format_args!("{fault:?} of standby node {} for {duration:?}", node.get()));
        if fault != Fault::Partition {
            drop(cluster);
            return self.inject(fault, node, duration);
        }
        cluster.isolate(node, Instant::now() + duration);
        Some(())
    }

    /// `None` if the fault hasn't happened, or is counted where it takes effect.
    fn inject(&mut self, fault: Fault, node: NodeId, duration: Duration) -> Option<()> {
        let mut cluster = self.world.lock();
        match fault {
            Fault::Partition | Fault::OneWayPartition | Fault::LongAbsence => {
                let mut group = vec![node];
                group.extend(cluster.random.one_in(3).then(|| cluster.any_node()));
                let repaired_at =
                    Instant::now() + if fault == Fault::LongAbsence { ABSENCE } else { duration };
                let others: Vec<_> =
                    cluster.machines.keys().filter(|n| !group.contains(n)).copied().collect();
                let is_outward = cluster.random.one_in(2);
                for (inner, outer) in
                    group.iter().flat_map(|inner| others.iter().map(|outer| (*inner, *outer)))
                {
                    let link = if is_outward { (inner, outer) } else { (outer, inner) };
                    cluster.cut(link, repaired_at);
                    if fault != Fault::OneWayPartition {
                        cluster.cut((link.1, link.0), repaired_at);
                    }
                }
                (fault != Fault::LongAbsence).then_some(())?;
            }
            Fault::Crash => {
                cluster.stop(node);
                self.start_later(node, duration);
            }
            Fault::PowerLoss => {
                let loss = PowerLoss {
                    commits_left: cluster.random.below(30),
                    is_written: cluster.random.one_in(2),
                };
                let disk = cluster.machine(node)?.disk.clone();
                disk.plan(loss);
                tokio::spawn(finish_power_loss(Arc::clone(&self.world), node, disk, duration));
                return None;
            }
            Fault::ClockJump => {
                let error_ms_max =
                    if cluster.random.one_in(2) { CLOCK_ERROR_MS_MAX } else { 5_000 };
                let offset_ms = cluster.random.below(2 * error_ms_max) as i64 - error_ms_max as i64;
                cluster.machines.get_mut(&node)?.clock_offset_ms = offset_ms;
            }
            Fault::ReplacedNode | Fault::CopiedDirectory => {
                let rows = if fault == Fault::CopiedDirectory {
                    self.snapshots.pop_last()?.1
                } else {
                    Rows::new()
                };
                cluster.remove(node);
                drop(cluster);
                self.world.add_machine(Disk::new(rows));
            }
            Fault::WipedDisk | Fault::OlderDirectory => {
                let rows = if fault == Fault::OlderDirectory {
                    self.snapshots.remove(&node)?
                } else {
                    Rows::new()
                };
                cluster.exchange_disk(node, Disk::new(rows));
                self.start_later(node, duration / 4);
            }
            Fault::LeaderChange => cluster.leader = cluster.elect(),
            Fault::MetadataRollback => {
                let lost = cluster.random.within(1..4) as usize;
                let kept = cluster.rosters.len().checked_sub(lost)?;
                cluster.rosters.truncate(kept);
            }
            Fault::LostMessage
            | Fault::DelayedMessage
            | Fault::DuplicatedMessage
            | Fault::EffectFailover
            | Fault::Switchover
            | Fault::ForcedPromotion => return None,
        }
        Some(())
    }

    fn start_later(&self, node: NodeId, delay: Duration) {
        let world = Arc::clone(&self.world);
        tokio::spawn(async move {
            sleep(delay).await;
            world.start(node);
        });
    }
}

/// Restarts a machine once its disk has failed, or after a second. Until then its process runs with the failure.
async fn finish_power_loss(world: Arc<World>, node: NodeId, disk: Disk, duration: Duration) {
    sleep(Duration::from_secs(1)).await;
    if disk.is_off() {
        world.lock().count(Fault::PowerLoss);
    }
    world.lock().stop(node);
    sleep(duration).await;
    world.start(node);
}
