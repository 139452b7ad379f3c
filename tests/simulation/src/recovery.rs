//! The end of a run: all faults end, and the cluster must recover completely.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use stead_api::QuorumRecoveryRequest;
use stead_journal::{FeedFilter, FeedLimits, StoreReader};
use stead_model::{Address, EffectId, FeedPosition, NodeId, PartitionId, Random, SequenceNumber};

use crate::{
    faults::Fault,
    layout::{MachineId, Scenario},
    network::Conditions,
    operator::Operator,
    properties::Observation,
    world::World,
};

/// The time limit of each stage of the recovery.
const RECOVERY_MS_MAX: u64 = 60_000;
/// The same with a standby, which waits a minute for a lost part of a store.
const PAIR_RECOVERY_MS_MAX: u64 = 90_000;
/// How long a quorum recovery is requested in vain.
const REFUSED_RECOVERY_MS: u64 = 5_000;

impl World {
    /// After the faults, the cluster must recover: every operation completes, every partition
    /// serves, and all replicas and metadata become equal.
    pub fn recover(&mut self, random: &mut Random) {
        self.heal();
        if self.layout.scenario == Scenario::Standby {
            return self.recover_pair(random);
        }
        self.check_recovery();
        if self.has_violation() {
            return;
        }
        if self.layout.sites().len() >= 3 && !random.one_in(6) {
            self.lose_region(random);
        } else if self.layout.sites().len() == 1 && self.machines.len() == 4 && random.one_in(2) {
            // With four machines, each of the others has all partitions after one was replaced.
            self.survive_alone_after_replacement(random);
        } else if random.one_in(3) {
            self.lose_quorum(random);
        }
    }

    /// Checks that the running nodes serve, become equal, and have all that was acknowledged.
    pub fn check_recovery(&mut self) {
        (self.clients.is_stopping, self.operator.is_stopping) = (true, true);
        self.finish_operations("every operation completes");
        self.run_final_operations();
        self.repair_machines();
        self.run_until("replicas become equal", Self::has_converged, |_| String::new());
        if self.has_violation() {
            return;
        }
        self.check_stores();
        let primary = self.machines.get(self.primary_range()).unwrap_or_default();
        self.operator.check(primary, &mut self.properties);
    }

    /// Ends all faults. A disk may stay failed or hanging, and an engine panicked, if no partition
    /// needs the node.
    pub fn heal(&mut self) {
        self.trace.note(format_args!("all faults end"));
        let impaired: Vec<MachineId> = self
            .running_machines()
            .into_iter()
            .filter(|machine| self.is_impaired(*machine))
            .collect();
        self.network.heal();
        self.network.set_conditions(Conditions::default());
        for machine in 0..self.machines.len() {
            if let Some(state) = self.machines.get_mut(machine) {
                state.paused_until = 0;
                state.slow_until = 0;
                state.disk.heal();
                if let Some(failed) = state.failed_disk {
                    state.disk.fail_sync_after(0, failed.files);
                }
                state.clock.set_error(0);
                if state.running.is_none() {
                    self.start(machine);
                }
            }
        }
        match impaired.as_slice() {
            [machine]
                if self.layout.scenario != Scenario::Standby && self.can_lose_disk(*machine) =>
            {
                self.trace.note(format_args!("m{machine} stays impaired"));
            }
            _ => self.repair_machines(),
        }
        self.detector.stop_wrong_reports();
    }

    fn repair_machines(&mut self) {
        for machine in 0..self.machines.len() {
            if self.repair(machine) {
                self.start(machine);
            }
        }
    }

    fn run_final_operations(&mut self) {
        if self.has_violation() {
            return;
        }
        self.clients.start_final_operations(self.now);
        self.finish_operations("every partition serves");
    }

    /// Advances the run until the clients have their responses.
    pub fn finish_operations(&mut self, property: &'static str) {
        let describe = |world: &Self| format!("{:?}", world.clients.in_progress());
        self.run_until(property, |world| world.clients.are_idle(), describe);
    }

    /// Advances the run until a condition holds. Reports a violation if that takes too long.
    pub fn run_until(
        &mut self,
        property: &'static str,
        condition: impl Fn(&Self) -> bool,
        describe: impl Fn(&Self) -> String,
    ) {
        let has_standby = self.layout.scenario == Scenario::Standby;
        let limit_ms = if has_standby { PAIR_RECOVERY_MS_MAX } else { RECOVERY_MS_MAX };
        let deadline = self.now + limit_ms;
        while !self.has_violation() && !condition(self) {
            if self.now >= deadline {
                let violation = format!(
                    "not after {limit_ms} ms: {}{}",
                    describe(self),
                    self.describe_groups()
                );
                return self.properties.fail(property, violation);
            }
            self.tick();
        }
    }

    /// Whether each partition has all its voters, these have applied all entries, all events are sent, all effects are
    /// completed, and all nodes have the same metadata and know each other.
    pub fn has_converged(&self) -> bool {
        if !self.now.is_multiple_of(100)
            || !Operator::has_converged(self.primary_machines())
            || !self.nodes_know_each_other()
        {
            return false;
        }
        self.count.all_and_metadata().all(|partition| {
            let Some(voters) = self.voters(partition) else { return false };
            let committed = self.observer.committed(partition);
            let has_applied = |voter: &NodeId| {
                let machine = self.network.machine_of(*voter);
                machine.and_then(|machine| self.node(machine)).is_some_and(|node| {
                    let store = node.consensus.journal().reader(partition);
                    let effects = store.effects(EffectId::default(), 1, 1);
                    let due_timers = store.due_timers(&Default::default(), node.clock.now(), 1, 1);
                    node.id() == *voter
                        && *node.consensus.applied(partition).borrow() == committed
                        && effects.is_ok_and(|effects| effects.is_empty())
                        && store.blocked_queues().is_ok_and(|queues| queues.is_empty())
                        && due_timers.is_ok_and(|(timers, _)| timers.is_empty())
                        && !has_unsent_events(&store)
                })
            };
            voters.len() == self.primary_range().len().min(3) && voters.iter().all(has_applied)
        })
    }

    /// Whether every node has a replica of the metadata whose membership contains all nodes. A node
    /// that is down longer than the replacement delay is removed from it, and added again later.
    fn nodes_know_each_other(&self) -> bool {
        let running =
            || self.primary_machines().iter().filter_map(|machine| machine.running.as_ref());
        running().all(|running| {
            let consensus = &running.node.consensus;
            let group = running.block_on(consensus.group_status(self.count.metadata()));
            let is_member = |node| group.voters.contains(&node) || group.learners.contains(&node);
            self.primary_range().filter_map(|at| self.node(at)).all(|node| is_member(node.id()))
        })
    }

    /// Checks that the stores of all voters have all acknowledged outcomes.
    fn check_stores(&mut self) {
        let acknowledged = std::mem::take(&mut self.clients.acknowledged);
        let entities = self.clients.entities().to_vec();
        for partition in self.count.all() {
            for voter in self.voters(partition).unwrap_or_default() {
                let machine = self.network.machine_of(voter);
                let Some(node) = machine.and_then(|machine| self.node(machine)).cloned() else {
                    continue;
                };
                self.observer.read_store(&node, partition, &mut self.properties);
                let (store, machine) = (node.consensus.journal().reader(partition), node.machine);
                let is_in_partition = |address| self.count.partition_of(address) == partition;
                for operation in &acknowledged {
                    // Generated request ids are only kept for minutes.
                    if !is_in_partition(&operation.address) || operation.is_sent_once {
                        continue;
                    }
                    let Some(id) = &operation.request_id else { continue };
                    let reply = store.reply(&operation.address, id).ok().flatten();
                    let reply = reply
                        .as_ref()
                        .filter(|reply| reply.rejection.is_none())
                        .map(|reply| reply.reply.as_slice());
                    let observation = Observation::StoredReply { machine, operation, reply };
                    self.properties.observe(machine, &observation);
                }
                for address in entities.iter().filter(|address| is_in_partition(address)) {
                    let Ok(Some(record)) = store.entity(address) else { continue };
                    let (first, last) = (record.first_stored, record.last_sequence);
                    let events = store.events(address, first, last, 1 << 20, 1 << 30);
                    let count = events.map_or(0, |events| events.len() as u64);
                    let range = (first.get(), last.get());
                    let observation = Observation::StoredEvents { machine, address, range, count };
                    self.properties.observe(machine, &observation);
                }
                let events = &read_feed(&store);
                let addresses = events.iter().map(|(address, _)| address).chain(&entities);
                let first_stored = &first_stored(&store, addresses);
                let observation = Observation::Feed { machine, partition, events, first_stored };
                self.properties.observe(machine, &observation);
            }
            let positions = self.observer.store_positions(partition);
            self.trace.note(format_args!("the stores of {partition} are at {positions:?}"));
        }
    }

    /// Loses a majority of the nodes for good, with their disks. The survivors recover the quorum
    /// and serve again. No data is lost, because all replicas were equal before.
    fn lose_quorum(&mut self, random: &mut Random) {
        let count = self.machines.len();
        let survivors: BTreeSet<MachineId> = {
            let first = usize::try_from(random.below(count as u64)).unwrap_or(0);
            (0..count.div_ceil(2) - 1).map(|offset| (first + offset) % count).collect()
        };
        let nodes: BTreeSet<NodeId> =
            survivors.iter().filter_map(|machine| self.machines.get(*machine)?.node).collect();
        let keeps_replica =
            |partition| self.voters(partition).is_some_and(|voters| !voters.is_disjoint(&nodes));
        if !self.count.all_and_metadata().all(keeps_replica) {
            return;
        }
        self.faults.count(Fault::QuorumLoss);
        let lost = (0..count).filter(|machine| !survivors.contains(machine)).collect();
        let lost_nodes = self.lose(&lost);
        self.trace.note(format_args!("a quorum is lost: m{survivors:?} survive"));
        let Some(survivor) = survivors.first() else { return };
        let is_recovered = self.request_quorum_recovery(*survivor, lost_nodes);
        self.finish_quorum_recovery(&is_recovered);
    }

    /// A node returns after its replicas were replaced, and no other node is left: one is down, and
    /// the others are lost with their disks. Recovery must wait for the node that is down, because
    /// the survivor's replicas are outdated.
    fn survive_alone_after_replacement(&mut self, random: &mut Random) {
        let count = self.machines.len();
        let outdated = usize::try_from(random.below(count as u64)).unwrap_or(0);
        let down = (outdated + 1) % count;
        self.faults.count(Fault::OutdatedSurvivor);
        self.crash(outdated, None);
        self.run_until("lost replicas are replaced", Self::has_converged, |_| String::new());
        self.run_final_operations();
        self.run_until("replicas become equal", Self::has_converged, |_| String::new());
        if self.has_violation() {
            return;
        }
        self.crash(down, None);
        let lost = (0..count).filter(|machine| ![outdated, down].contains(machine)).collect();
        let lost_nodes = self.lose(&lost);
        self.start(outdated);
        self.trace.note(format_args!("m{outdated} returns, m{down} is down, m{lost:?} are lost"));
        let is_recovered = self.request_quorum_recovery(outdated, lost_nodes);
        self.run_for(REFUSED_RECOVERY_MS);
        if is_recovered.load(Ordering::Relaxed) {
            let violation = format!("m{outdated} has continued without m{down}");
            return self.properties.fail("recovery waits for nodes that may return", violation);
        }
        self.start(down);
        self.finish_quorum_recovery(&is_recovered);
    }

    /// Machines go down for good. Returns all nodes that were lost so far.
    fn lose(&mut self, machines: &BTreeSet<MachineId>) -> BTreeSet<NodeId> {
        for machine in machines {
            self.lost_nodes.extend(self.machines.get(*machine).and_then(|state| state.node));
            self.crash(*machine, None);
        }
        self.lost_nodes.clone()
    }

    /// Requests a quorum recovery until it succeeds. Returns whether it has.
    fn request_quorum_recovery(
        &self,
        machine: MachineId,
        lost_nodes: BTreeSet<NodeId>,
    ) -> Arc<AtomicBool> {
        let is_recovered = Arc::new(AtomicBool::new(false));
        let state = self.machines.get(machine);
        let Some(running) = state.and_then(|state| state.running.as_ref()) else {
            return is_recovered;
        };
        let (node, trace, result) =
            (Arc::clone(&running.node), self.trace.clone(), Arc::clone(&is_recovered));
        running.spawn(async move {
            loop {
                let request = QuorumRecoveryRequest {
                    lost_nodes: lost_nodes.clone(),
                    accept_data_loss: true,
                };
                match node.core.recovery.recover(request).await {
                    Ok(report) if report.skipped.is_empty() => {
                        trace.note(format_args!("the quorum is recovered: {report:?}"));
                        return result.store(true, Ordering::Relaxed);
                    }
                    result => trace.note(format_args!("no quorum recovery yet: {result:?}")),
                }
                tokio::time::sleep(std::time::Duration::from_millis(500)).await;
            }
        });
        is_recovered
    }

    fn finish_quorum_recovery(&mut self, is_recovered: &AtomicBool) {
        self.run_until(
            "a lost quorum can be recovered",
            |_| is_recovered.load(Ordering::Relaxed),
            |_| String::new(),
        );
        self.run_final_operations();
    }

    /// The voters of a partition, as its leader reports them. `None` during a change.
    pub fn voters(&self, partition: PartitionId) -> Option<BTreeSet<NodeId>> {
        self.primary_machines().iter().filter_map(|machine| machine.running.as_ref()).find_map(
            |running| {
                let consensus = &running.node.consensus;
                let group = running.block_on(consensus.group_status(partition));
                // A former leader that was removed may not know the new one.
                let is_leader = *consensus.leading_term(partition).borrow() == Some(group.term);
                (is_leader && !group.is_joint).then_some(group.voters)
            },
        )
    }

    /// The state of all groups, for a report.
    pub fn describe_groups(&self) -> String {
        let mut text = String::new();
        for running in self.machines.iter().filter_map(|machine| machine.running.as_ref()) {
            let (node, consensus) = (&running.node, &running.node.consensus);
            text.push_str(&format!(
                "\n  m{} {}: types {:?}, {:?}",
                node.machine,
                node.id().short(),
                node.catalog.versions(),
                node.core.decisions.current()
            ));
            for partition in self.count.all_and_metadata() {
                let group = running.block_on(consensus.group_status(partition));
                let term = *consensus.leading_term(partition).borrow();
                let applied = *consensus.applied(partition).borrow();
                text.push_str(&format!(
                    "\n    partition {partition}: leads in {term:?}, applied {applied}, {group:?}"
                ));
            }
        }
        text
    }
}

/// Whether the subscription has yet to read one of its events.
fn has_unsent_events(store: &StoreReader) -> bool {
    let subscriptions = crate::guests::manifest().deployed_subscriptions(&Default::default());
    subscriptions.iter().any(|subscription| {
        let cursor = store.subscription_cursor(&subscription.id).unwrap_or_default();
        let page =
            store.feed(cursor.position, &FeedFilter::default(), FeedLimits::new(1 << 20, 1 << 30));
        let events = page.ok().flatten().unwrap_or_default().events;
        events.iter().any(|read| subscription.includes(&read.event.name))
    })
}

/// Reads the events of a feed in small pages.
fn read_feed(store: &StoreReader) -> Vec<(Address, Option<SequenceNumber>)> {
    let (mut events, mut after) = (Vec::new(), FeedPosition::default());
    while let Ok(Some(page)) =
        store.feed(after, &FeedFilter::default(), FeedLimits::new(7, 1 << 20))
    {
        let is_end = page.is_last && page.events.is_empty();
        events.extend(page.events.into_iter().map(|read| {
            (
                read.address,
                (read.event.name != stead_model::Event::DELETED).then_some(read.event.sequence),
            )
        }));
        if is_end {
            break;
        }
        after = page.position;
    }
    events
}

/// The lowest sequence number that a store has of each entity.
fn first_stored<'a>(
    store: &StoreReader,
    addresses: impl Iterator<Item = &'a Address>,
) -> BTreeMap<Address, SequenceNumber> {
    let addresses: BTreeSet<_> = addresses.collect();
    let records = addresses.into_iter().filter_map(|address| {
        let record = store.entity(address).ok()??;
        Some((address.clone(), record.first_stored))
    });
    records.collect()
}
