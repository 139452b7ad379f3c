//! A partition whose entities update collections by effects.
//!
//! A leader sends the effects of one log entry in order, and those of several entries at the same time. A new leader sends
//! all that are not completed in the log. The old one doesn't notice that at once.

use std::{sync::Arc, time::Duration};

use futures::future::join_all;
use parking_lot::Mutex;
use stead_collections::{EffectPosition, Write, WriteOrigin};
use stead_model::{Consistency, EffectId, EntryId, LogIndex, PartitionId, Term, UpdateAction};
use tokio::time::Instant;

use crate::{
    Fault,
    ledger::{FactId, Place},
    world::{Cluster, Process, World},
};

const TIMEOUT: Duration = Duration::from_millis(500);
/// The most entries with uncompleted effects.
const PENDING_MAX: usize = 6;

pub(crate) struct Partition {
    world: Arc<World>,
    id: PartitionId,
    log: Mutex<Log>,
}

#[derive(Default)]
struct Log {
    term: Term,
    leader: Option<Process>,
    end: u64,
    pending: Vec<Entry>,
}

/// The entries of a partition whose effects are not completed.
#[derive(Clone)]
pub(crate) struct Pending(Vec<Entry>);

#[derive(Clone)]
struct Entry {
    id: EntryId,
    effects: Vec<Effect>,
    /// The number of effects whose completion is in the log.
    completed: usize,
}

#[derive(Clone, Copy)]
enum Effect {
    Write(FactId),
    Remove(FactId),
}

impl Partition {
    pub fn new(world: Arc<World>, id: u16) -> Arc<Self> {
        Arc::new(Self { world, id: PartitionId(id), log: Mutex::default() })
    }

    pub fn is_idle(&self) -> bool {
        self.log.lock().pending.is_empty()
    }

    pub fn pending(&self) -> Pending {
        Pending(self.log.lock().pending.clone())
    }

    /// Continues an earlier state of the log, without its leader.
    pub fn continue_from(&self, Pending(pending): Pending) {
        let log = &mut *self.log.lock();
        (log.term, log.leader, log.pending) = (Term(log.term.get() + 1), None, pending);
    }

    /// Commits the outcome of a command: an increment, or the addition and removal of a member with their witness.
    pub fn append(&self, has_removal: bool) {
        let (mut log, Cluster { ledger, random, .. }) = (self.log.lock(), &mut *self.world.lock());
        if log.pending.len() >= PENDING_MAX || log.leader.is_none() {
            return;
        }
        let increment = ledger.add(Place::Totals, random);
        let mut effects = vec![Effect::Write(increment)];
        if has_removal {
            let member = ledger.add(Place::Tags, random);
            ledger.fact(member).may_vanish = true;
            effects.splice(..0, [Effect::Write(member), Effect::Remove(member)]);
        }
        log.end += 1;
        let id = EntryId { term: log.term, index: LogIndex(log.end) };
        log.pending.push(Entry { id, effects, completed: 0 });
    }

    /// Elects a leader whenever the partition needs one, or the faults say so.
    pub async fn run(self: Arc<Self>) {
        loop {
            self.world.pause(400).await;
            let (mut log, mut cluster) = (self.log.lock(), self.world.lock());
            let is_sound = |leader: &Process| {
                cluster.is_running(leader.node, leader.id) && cluster.has_quorum(leader.node)
            };
            let has_leader = log.leader.as_ref().is_some_and(is_sound);
            if has_leader
                && !(cluster.enabled.contains(&Fault::EffectFailover) && cluster.random.one_in(5))
            {
                continue;
            }
            let Some(leader) = cluster.elect().and_then(|node| cluster.process(node).cloned())
            else {
                continue;
            };
            (log.term, log.leader) = (Term(log.term.get() + 1), Some(leader.clone()));
            if !log.pending.is_empty() {
                cluster.count(Fault::EffectFailover);
            }
            cluster.note(format_args!(
                "node {} leads partition {} in term {}",
                leader.node.get(),
                self.id,
                log.term
            ));
            tokio::spawn(Arc::clone(&self).lead(leader, log.term));
        }
    }

    async fn lead(self: Arc<Self>, leader: Process, term: Term) {
        loop {
            let pending = {
                let log = self.log.lock();
                (log.term == term).then(|| log.pending.clone())
            };
            let Some(pending) = pending else { return };
            if let Some(completed_before) = pending.first().map(|entry| entry.id) {
                join_all(
                    pending.iter().map(|entry| self.send(entry, &leader, term, completed_before)),
                )
                .await;
            }
            self.world.pause(200).await;
        }
    }

    async fn send(&self, entry: &Entry, leader: &Process, term: Term, completed_before: EntryId) {
        for (number, effect) in entry.effects.iter().enumerate().skip(entry.completed) {
            self.world.pause(150).await;
            let (id, is_inherited) =
                (EffectId { entry: entry.id, number: number as u32 }, entry.id.term < term);
            let origin = WriteOrigin::Effect(EffectPosition {
                partition: self.id,
                id,
                completed_before,
                is_inherited,
            });
            let write = self.write_of(*effect, origin);
            if leader.collections.write_effect(write, term, Instant::now() + TIMEOUT).await.is_err()
            {
                return;
            }
            if let Effect::Write(fact) = *effect {
                self.world.lock().acknowledge(fact, leader.node, Consistency::Majority);
            }
            // The log gets completions in batches.
            if number + 1 == entry.effects.len() || self.world.lock().random.one_in(2) {
                self.world.pause(100).await;
                self.complete(entry, number + 1, leader, term);
            }
        }
    }

    fn write_of(&self, effect: Effect, origin: WriteOrigin) -> Write {
        let ledger = &mut self.world.lock().ledger;
        match effect {
            Effect::Write(fact) => ledger.write(fact, origin),
            Effect::Remove(fact) => Place::Tags.write(
                ledger.fact(fact).key,
                UpdateAction::Remove(fact.to_string().into()),
                origin,
            ),
        }
    }

    fn complete(&self, entry: &Entry, count: usize, leader: &Process, term: Term) {
        let (mut log, mut cluster) = (self.log.lock(), self.world.lock());
        if log.term != term || !cluster.has_quorum(leader.node) {
            return;
        }
        log.pending
            .iter_mut()
            .filter(|pending| pending.id == entry.id)
            .for_each(|pending| pending.completed = count);
        log.pending.retain(|entry| entry.completed < entry.effects.len());
        // After a loss, a new leader's majority may lack the addition, so that the removal misses it.
        if let [Effect::Write(member), _, Effect::Write(witness)] = *entry.effects
            && count == entry.effects.len()
            && cluster.ledger.is_undisturbed(member)
        {
            cluster.ledger.fact(member).witnesses.push(witness);
        }
    }
}
