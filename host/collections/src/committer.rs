//! The only task that changes the copy. Each turn applies the waiting inputs, commits them together, and publishes them.

use std::sync::Arc;

use bytes::Bytes;
use stead_api::CollectionError;
use stead_crdt::{Applied, Delta, DeltaBuilder, Dot, Refusal, Roster, State, VersionVector};
use stead_model::NodeId;
use tokio::sync::{mpsc, oneshot};

use crate::{
    Collections, PlantedBug, Role, StorageError, UnsentUpdates,
    blocking::run_blocking,
    delta_log::LoggedDelta,
    messages::encode,
    replica::{Input, Published, Work, WriteReply, Written},
    store::{Record, Store},
};

/// The approximate most bytes that one turn takes from callers and other nodes.
const TURN_BYTES_MAX: usize = 256 << 10;

pub(crate) struct Committer {
    pub replica: Arc<Collections>,
    pub store: Store,
    /// Ahead of what is published only during a turn.
    pub next: Published,
}

/// What a turn has changed so far.
#[derive(Default)]
struct Turn {
    records: Vec<Record>,
    deltas: Vec<(Delta, Bytes)>,
    /// The state before and after each join.
    joins: Vec<(VersionVector, VersionVector)>,
    is_replaced: bool,
    has_advanced: bool,
    done: Vec<(oneshot::Sender<bool>, bool)>,
    writes: Vec<(WriteReply, Result<Applied, CollectionError>)>,
}

impl Committer {
    /// Runs until the storage fails.
    pub async fn run(mut self, mut inputs: mpsc::Receiver<Input>) {
        while self.next.failure.is_none() {
            let mut taken = Vec::new();
            if !self.store.is_checkpointing() {
                let Some(first) = inputs.recv().await else { return };
                taken.push(first);
            }
            let mut bytes: usize = taken.iter().map(size).sum();
            while bytes < TURN_BYTES_MAX
                && let Ok(input) = inputs.try_recv()
            {
                bytes += size(&input);
                taken.push(input);
            }
            let answer;
            (self, answer) = run_blocking(move || {
                let answer = self.turn(taken);
                (self, answer)
            })
            .await;
            // Here, waking a task costs no system call.
            self.answer(answer);
            tokio::task::yield_now().await;
        }
    }

    /// After a failure, the turn has no answers: nobody knows what is on the disk.
    fn turn(&mut self, inputs: Vec<Input>) -> Turn {
        let mut turn = Turn::default();
        match self.apply(inputs, &mut turn).and_then(|()| self.commit(&turn)) {
            Ok(()) => self.publish(&mut turn),
            Err(error) => {
                tracing::error!(%error, "this node serves no collections");
                self.next.failure = Some(error.to_string());
                let last = Published::clone(&self.replica.published());
                *self.replica.published.write() =
                    Arc::new(Published { failure: self.next.failure.clone(), ..last });
                turn = Turn::default();
            }
        }
        turn
    }

    fn apply(&mut self, inputs: Vec<Input>, turn: &mut Turn) -> Result<(), StorageError> {
        let mut own = Vec::new();
        for input in inputs {
            match input {
                Input::Other(Work::Push { from, roster, deltas }, done) => {
                    roster.map(|roster| self.adopt(roster, turn)).transpose()?;
                    if self.accepts_from(from) {
                        self.apply_deltas(deltas, turn);
                    }
                    turn.done.push((done, true));
                }
                Input::Other(Work::Join { from, state }, done) => {
                    let is_joined = self.join(from, *state, turn)?;
                    turn.done.push((done, is_joined));
                }
                Input::Other(Work::FollowDeltas { roster_version, roster, deltas, held }, done) => {
                    let is_due = self.follows() && self.next.roster().version == roster_version;
                    if is_due {
                        let dots: Vec<_> =
                            deltas.iter().map(|(delta, _)| delta.last_dot()).collect();
                        self.adopt(roster, turn)?;
                        self.apply_deltas(deltas, turn);
                        self.confirm(held.dots().chain(dots), turn);
                    }
                    turn.done.push((done, is_due));
                }
                Input::Other(Work::FollowCopy { roster, state }, done) => {
                    let is_due = self.follows();
                    if is_due {
                        self.take_copy(roster, *state, turn)?;
                    }
                    turn.done.push((done, is_due));
                }
                Input::Other(Work::Confirm(dots), done) => {
                    self.confirm(dots.dots(), turn);
                    turn.done.push((done, true));
                }
                input => own.push(input),
            }
        }
        // Last, so that one dot stands for everything in the turn.
        self.apply_own(own, turn);
        Ok(())
    }

    fn adopt(&mut self, roster: Roster, turn: &mut Turn) -> Result<(), StorageError> {
        if roster.version <= self.next.roster().version {
            return Ok(());
        }
        turn.records.push(Record::Roster(roster.clone()));
        let is_founder = roster.is_first_epoch && roster.members.contains_key(&self.replica.own_id);
        let empty = State::empty(roster.epoch, roster.history);
        turn.has_advanced |= self.next.durable.adopt(roster);
        if is_founder && !self.next.has_copy() { self.replace(empty, turn) } else { Ok(()) }
    }

    /// A node outside the roster may have updates that the members have agreed to do without.
    fn accepts_from(&self, node: NodeId) -> bool {
        self.next.roster().members.contains_key(&node)
    }

    fn follows(&self) -> bool {
        self.replica.role() == Role::Following
    }

    /// Notes that the loss of this copy wouldn't lose these dots.
    fn confirm(&mut self, dots: impl Iterator<Item = Dot>, turn: &mut Turn) {
        let durable = &mut self.next.durable;
        let held = dots.filter(|dot| durable.state.version().contains(*dot));
        held.for_each(|dot| durable.confirmed.add(dot));
        turn.records.push(Record::Confirmed(durable.confirmed.clone()));
    }

    fn apply_deltas(&mut self, deltas: Vec<(Delta, Bytes)>, turn: &mut Turn) {
        if !self.next.has_copy() {
            return;
        }
        let state = &mut self.next.durable.state;
        for (delta, bytes) in deltas {
            let is_new = !state.version().contains(delta.last_dot())
                || self.replica.options.has_bug(PlantedBug::DeltaAppliedTwice);
            if is_new && state.version().includes(delta.context()) {
                state.apply(&delta);
                turn.add(delta, bytes);
            }
        }
    }

    fn join(
        &mut self,
        from: NodeId,
        mut other: State,
        turn: &mut Turn,
    ) -> Result<bool, StorageError> {
        self.next.roster().advance(&mut other);
        if !self.accepts_from(from) || !self.next.roster().fits(&other) {
            return Ok(false);
        }
        self.merge(other, turn).map(|()| true)
    }

    /// Takes the state of a standby's source. Its roster replaces even a later one that the state doesn't fit.
    fn take_copy(
        &mut self,
        roster: Roster,
        mut other: State,
        turn: &mut Turn,
    ) -> Result<(), StorageError> {
        let own = self.next.roster();
        if own.version > roster.version && own.admits(other.version(), other.history()) {
            own.advance(&mut other);
        } else {
            self.next.durable.enter(roster);
        }
        let held = other.version().clone();
        self.merge(other, turn)?;
        self.confirm(held.dots(), turn);
        Ok(())
    }

    /// Joins a state that fits the roster.
    fn merge(&mut self, other: State, turn: &mut Turn) -> Result<(), StorageError> {
        if !self.next.has_copy() {
            return self.replace(other, turn);
        }
        let state = &mut self.next.durable.state;
        turn.joins.push((state.version().clone(), other.version().clone()));
        state.join(&other);
        Ok(())
    }

    /// Replaces a copy that doesn't fit the roster.
    fn replace(&mut self, new: State, turn: &mut Turn) -> Result<(), StorageError> {
        let durable = &mut self.next.durable;
        let (state, confirmed) = (&durable.state, &durable.confirmed);
        let unsent = state.version().count_missing_in(confirmed);
        if unsent > 0 {
            let now_ms = self.replica.cluster.now_ms();
            self.store.storage.keep_unsent(&UnsentUpdates { state, confirmed, now_ms })?;
        }
        if state.version().epoch() > 0 {
            tracing::warn!("this node's copy of the collections is outdated, and is replaced");
        }
        self.next.lost_updates += unsent;
        self.next.reloads += 1;
        turn.joins = vec![(VersionVector::default(), new.version().clone())];
        (turn.is_replaced, turn.deltas) = (true, Vec::new());
        (durable.confirmed, durable.state) = (new.version().clone(), new);
        Ok(())
    }

    fn apply_own(&mut self, inputs: Vec<Input>, turn: &mut Turn) {
        if !self.replica.may_write(&self.next) {
            for input in inputs {
                match input {
                    Input::Write(_, done) => {
                        turn.writes.push((done, Err(self.replica.refusal(&self.next))))
                    }
                    Input::Other(_, done) => turn.done.push((done, false)),
                }
            }
            return;
        }
        let Collections { options, cluster, .. } = &*self.replica;
        let writer_id = self.replica.writer_id(self.next.reloads);
        let mut builder =
            DeltaBuilder::new(&mut self.next.durable.state, writer_id, cluster.now_ms());
        for input in inputs {
            match input {
                Input::Write(write, done) => {
                    let applied = builder.write(&write, options.bytes_max).map_err(error_of);
                    turn.writes.push((done, applied));
                }
                Input::Other(Work::Sweep { keys, is_in_charge }, done) => {
                    keys.iter().for_each(|(name, key)| builder.sweep(name, key, is_in_charge));
                    turn.done.push((done, true));
                }
                Input::Other(Work::Delete { collection, keys }, done) => {
                    keys.iter().for_each(|key| builder.delete(&collection, key));
                    turn.done.push((done, true));
                }
                Input::Other(
                    Work::Push { .. }
                    | Work::Join { .. }
                    | Work::FollowDeltas { .. }
                    | Work::FollowCopy { .. }
                    | Work::Confirm(_),
                    _,
                ) => {
                    unreachable!("`apply` has taken the work of other writers")
                }
            }
        }
        if let Some(delta) = builder.finish() {
            // A copy of the right size, because the log keeps it.
            let bytes = Bytes::copy_from_slice(&encode(&delta));
            turn.add(delta, bytes);
        }
    }

    fn commit(&mut self, turn: &Turn) -> Result<(), StorageError> {
        match turn.joins.is_empty() {
            // After an epoch, a checkpoint takes deleted values off the disk.
            true => self.store.append(&turn.records, &self.next.durable, turn.has_advanced),
            false => self.store.replace(&self.next.durable),
        }
    }

    fn publish(&self, turn: &mut Turn) {
        let replica = &self.replica;
        let mut log = replica.log.lock();
        if turn.is_replaced {
            log.clear();
        }
        log.enter(self.next.state().version().epoch());
        turn.joins.iter().for_each(|(from, to)| log.skip(from, to));
        // A node that loads a large state needs the deltas of that time afterwards.
        let bytes_max = (2 * replica.options.log_bytes_min).max(self.next.state().bytes() / 8);
        for (delta, bytes) in &turn.deltas {
            log.push(LoggedDelta::new(delta, bytes.clone()), bytes_max);
        }
        drop(log);
        // The previous state is freed after the lock.
        let new = Arc::new(self.next.clone());
        let _previous = std::mem::replace(&mut *replica.published.write(), new);
        // A follower subscribes before it reads, so it misses nothing.
        if replica.changes.receiver_count() > 0
            && !(turn.deltas.is_empty() && turn.joins.is_empty())
        {
            let keys = turn.deltas.iter().flat_map(|(delta, _)| delta.keys());
            let keys = keys.map(|(collection, key)| (Arc::clone(collection), Arc::clone(key)));
            let _ = replica.changes.send(turn.joins.is_empty().then(|| keys.collect()));
        }
        (turn.deltas, turn.records) = Default::default();
    }

    fn answer(&self, turn: Turn) {
        self.replica.progress.notify_waiters();
        turn.done.into_iter().for_each(|(done, is_done)| _ = done.send(is_done));
        if turn.writes.is_empty() {
            return;
        }
        let (context, reloads) = (self.next.state().context(), self.next.reloads);
        let context = Arc::new((context.clone(), context.to_string()));
        for (done, applied) in turn.writes {
            let context = Arc::clone(&context);
            let _ = done.send(applied.map(|applied| Written { applied, context, reloads }));
        }
    }
}

impl Turn {
    fn add(&mut self, delta: Delta, bytes: Bytes) {
        self.records.push(Record::Delta(bytes.clone()));
        self.deltas.push((delta, bytes));
    }
}

fn size(input: &Input) -> usize {
    match input {
        Input::Write(write, _) => 128 + write.key.len() + write.update.action.value().len(),
        Input::Other(Work::Push { deltas, .. } | Work::FollowDeltas { deltas, .. }, _) => {
            deltas.iter().map(|(_, bytes)| bytes.len()).sum()
        }
        Input::Other(Work::Sweep { keys, .. }, _) => 128 * keys.len(),
        Input::Other(Work::Delete { keys, .. }, _) => 128 * keys.len(),
        Input::Other(Work::Join { .. } | Work::FollowCopy { .. } | Work::Confirm(_), _) => 0,
    }
}

fn error_of(refusal: Refusal) -> CollectionError {
    let text = refusal.to_string();
    match refusal {
        Refusal::WrongKind(_) => CollectionError::Invalid(text),
        Refusal::Limit(_) => CollectionError::Limit(text),
        Refusal::Memory => CollectionError::Memory(text),
        Refusal::KeyReused => CollectionError::KeyReused(text),
    }
}
