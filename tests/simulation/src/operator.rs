//! The simulated operator: deploys types, drains nodes, prefers regions and resolves dead letters during the faults.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use stead_model::{NodeId, Random, Region, SequenceNumber};
use stead_node::TypeChange;

use crate::{
    faults::{Fault, Faults},
    guests::manifest,
    machine::Machine,
    properties::Properties,
    trace::Trace,
};

/// The longest pause between two changes.
const PAUSE_MS_MAX: u64 = 4_000;
/// How long the operator waits for a response.
const RESPONSE_TIMEOUT_MS: u64 = 120_000;

#[derive(Default)]
struct Results {
    /// The last acknowledged change of the type.
    through: SequenceNumber,
    /// The number of changes of any kind that were made.
    changes: u64,
}

/// Makes changes to the cluster.
pub struct Operator {
    random: Random,
    trace: Trace,
    faults: Faults,
    next_at: u64,
    component: u8,
    regions: Vec<Region>,
    results: Arc<Mutex<Results>>,
    /// No new changes are made, but drains are cancelled.
    pub is_stopping: bool,
    /// Drains are not cancelled either: nodes drain themselves.
    pub keeps_drains: bool,
}

impl Operator {
    /// Creates an operator. The first change deploys the type.
    pub fn new(regions: Vec<Region>, random: Random, trace: Trace, faults: Faults) -> Self {
        let results = Arc::default();
        Self {
            random,
            trace,
            faults,
            next_at: 0,
            component: 0,
            regions,
            results,
            is_stopping: false,
            keeps_drains: false,
        }
    }

    /// The number of changes that were made.
    pub fn changes(&self) -> u64 {
        self.results.lock().unwrap_or_else(PoisonError::into_inner).changes
    }

    /// A forced promotion may have lost all deployments, also those whose responses are still to come.
    pub fn forget_deployments(&mut self) {
        let results = Results { changes: self.changes(), ..Results::default() };
        self.results = Arc::new(Mutex::new(results));
    }

    /// Makes the next change when it is due.
    pub fn tick(&mut self, now: u64, machines: &[Machine]) {
        if now < self.next_at {
            return;
        }
        let is_deployed = {
            let results = self.results.lock().unwrap_or_else(PoisonError::into_inner);
            results.through > SequenceNumber(0)
        };
        let pause = if is_deployed && !self.is_stopping { PAUSE_MS_MAX } else { 300 };
        self.next_at = now + 50 + self.random.below(pause);
        let nodes: Vec<NodeId> = machines.iter().filter_map(|machine| machine.node).collect();
        let (Some(machine), Some(node)) =
            (self.random.choose(machines), self.random.choose(&nodes).copied())
        else {
            return;
        };
        let Some(running) = &machine.running else { return };
        self.resolve_dead_letters(machine);
        if self.is_stopping && is_deployed {
            let draining = running.node.core.decisions.current().draining;
            if let Some(node) = draining.first().filter(|_| !self.keeps_drains) {
                self.next_at = now + 200;
                self.cancel_drain(machine, *node);
            }
            return;
        }
        match self.random.below(6) {
            _ if !is_deployed => self.deploy(machine),
            0 | 3 if !self.regions.is_empty() => self.prefer_regions(machine),
            0..3 => self.deploy(machine),
            3 | 4 => self.drain(machine, node),
            _ => self.cancel_drain(machine, node),
        }
    }

    /// Requests a change on a node. Sometimes the client disconnects before the response, which
    /// drops the request's future.
    fn request<F: Future>(
        &mut self,
        change: F,
    ) -> impl Future<Output = Option<F::Output>> + use<F> {
        let is_abandoned = self.random.one_in(3);
        let timeout_ms =
            if is_abandoned { self.random.within(1..100) } else { RESPONSE_TIMEOUT_MS };
        let faults = self.faults.clone();
        async move {
            let result = tokio::time::timeout(Duration::from_millis(timeout_ms), change).await;
            if result.is_err() {
                faults.count(Fault::AbandonedChange);
            }
            result.ok()
        }
    }

    /// Retries or drops each dead letter of a subscription.
    fn resolve_dead_letters(&mut self, machine: &Machine) {
        let Some(running) = &machine.running else { return };
        let (node, trace, mut random) =
            (Arc::clone(&running.node), self.trace.clone(), self.random.fork());
        running.spawn(async move {
            let letters = node.core.router.dead_letters(None, 100).await.unwrap_or_default();
            for letter in letters.iter().filter(|letter| letter.subscription.is_some()) {
                let (Ok(from), Ok(id)) = (letter.from.parse(), letter.id.parse()) else { continue };
                let is_retried = random.one_in(2);
                let result = node.core.resolve_dead_letter(from, id, is_retried).await;
                trace.note(format_args!("operator: {letter:?}, retried: {is_retried}: {result:?}"));
            }
        });
    }

    fn deploy(&mut self, machine: &Machine) {
        let Some(running) = &machine.running else { return };
        self.component = self.component.wrapping_add(1);
        let component = machine.components.upload(self.component);
        let change = TypeChange::Deploy { component, manifest: manifest().into() };
        self.trace.note(format_args!("operator: deploy component {}", self.component));
        let (node, results, trace) =
            (Arc::clone(&running.node), Arc::clone(&self.results), self.trace.clone());
        let changed = Arc::clone(&node);
        let request = self.request(async move { changed.core.change_type(change).await });
        running.spawn(async move {
            let result = request.await;
            trace.note(format_args!("operator: deployment on m{}: {result:?}", node.machine));
            if let Some(Ok(through)) = result {
                let mut results = results.lock().unwrap_or_else(PoisonError::into_inner);
                results.through = results.through.max(through);
                results.changes += 1;
            }
        });
    }

    fn prefer_regions(&mut self, machine: &Machine) {
        let Some(running) = &machine.running else { return };
        let count = self.random.below(3);
        let mut regions: Vec<Region> =
            (0..count).filter_map(|_| self.random.choose(&self.regions).cloned()).collect();
        regions.dedup();
        let (node, trace, preferred) =
            (Arc::clone(&running.node), self.trace.clone(), regions.clone());
        let request = self.request(async move { node.core.prefer_regions(preferred).await });
        running.spawn(async move {
            let result = request.await;
            trace.note(format_args!("operator: preference for {regions:?}: {result:?}"));
        });
    }

    fn drain(&mut self, machine: &Machine, drained: NodeId) {
        let Some(running) = &machine.running else { return };
        let (node, results, trace) =
            (Arc::clone(&running.node), Arc::clone(&self.results), self.trace.clone());
        let request = self.request(async move { node.core.drain(drained, false).await });
        running.spawn(async move {
            let result = request.await;
            trace.note(format_args!("operator: drain of {}: {result:?}", drained.short()));
            if matches!(result, Some(Ok(_))) {
                results.lock().unwrap_or_else(PoisonError::into_inner).changes += 1;
            }
        });
    }

    fn cancel_drain(&mut self, machine: &Machine, drained: NodeId) {
        let Some(running) = &machine.running else { return };
        let (node, trace) = (Arc::clone(&running.node), self.trace.clone());
        let request = self.request(async move { node.core.cancel_drain(drained).await });
        running.spawn(async move {
            let result = request.await;
            trace
                .note(format_args!("operator: cancelled drain of {}: {result:?}", drained.short()));
        });
    }

    /// Whether all nodes have the same types and decisions, and no node is draining.
    pub fn has_converged(machines: &[Machine]) -> bool {
        let mut running = machines.iter().filter_map(|machine| machine.running.as_ref());
        let Some(first) = running.next() else { return true };
        let (versions, decisions) =
            (first.node.catalog.versions(), first.node.core.decisions.current());
        decisions.draining.is_empty()
            && running.all(|other| {
                other.node.catalog.versions() == versions
                    && other.node.core.decisions.current() == decisions
            })
    }

    /// Checks that no acknowledged change of the metadata was lost.
    pub fn check(&self, machines: &[Machine], properties: &mut Properties) {
        let acknowledged = self.results.lock().unwrap_or_else(PoisonError::into_inner).through;
        for running in machines.iter().filter_map(|machine| machine.running.as_ref()) {
            let versions: BTreeMap<_, _> = running.node.catalog.versions();
            if acknowledged > SequenceNumber(0) && versions.values().all(Option::is_none) {
                let violation = format!("m{} has no deployed type", running.node.machine);
                properties.fail("acknowledged metadata survives", violation);
            }
        }
    }
}
