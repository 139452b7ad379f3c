//! Producers: the highest number of each, including those in uncommitted batches.

use std::collections::{BTreeMap, VecDeque};

use stead_model::{Command, Item, ProducerName, ProducerSequence, ProducerState, RequestId};

use super::{Engine, EngineContext};
use crate::{BatchNumber, Guests, Response, StoreFault, StoreReader};

/// The approximate size of [`Item::Producer`], without the name.
const ITEM_BYTES: usize = 32;

#[derive(Clone, Copy)]
struct Producer {
    state: ProducerState,
    /// The batch that has this state.
    batch: BatchNumber,
}

/// What a batch has changed, so that it can be undone if the append fails.
struct Change {
    batch: BatchNumber,
    name: ProducerName,
    before: Option<Producer>,
}

/// The producers of a partition.
#[derive(Default)]
pub struct Producers {
    /// Whether `known` has the producers of the store. They are read once in a term, before the first change.
    is_loaded: bool,
    known: BTreeMap<ProducerName, Producer>,
    /// The first change of each producer in each uncommitted batch, oldest first.
    uncommitted: VecDeque<Change>,
}

impl Producers {
    fn load(&mut self, store: &dyn StoreReader) -> Result<(), StoreFault> {
        if !self.is_loaded {
            let batch = BatchNumber::default();
            let stored = store.producers()?.into_iter();
            self.known = stored.map(|(name, state)| (name, Producer { state, batch })).collect();
            self.is_loaded = true;
        }
        Ok(())
    }

    /// Sets or removes a producer, and returns it as it was before.
    fn replace(&mut self, name: &ProducerName, producer: Option<Producer>) -> Option<Producer> {
        match producer {
            Some(producer) => self.known.insert(name.clone(), producer),
            None => self.known.remove(name),
        }
    }

    pub fn commit(&mut self, through: BatchNumber) {
        while self.uncommitted.pop_front_if(|change| change.batch <= through).is_some() {}
    }

    /// Undoes the changes of the batches after the last one that remains.
    pub fn roll_back_to(&mut self, last: BatchNumber) {
        while let Some(change) = self.uncommitted.pop_back_if(|change| change.batch > last) {
            self.replace(&change.name, change.before);
        }
    }
}

impl<G: Guests, C> Engine<G, C> {
    /// The answer to a producer's command that the entity must not handle, and the batch that it waits for.
    pub(super) fn producer_answer<S: StoreReader>(
        &mut self,
        command: &Command,
        (name, sequence): (&ProducerName, ProducerSequence),
        cx: &EngineContext<'_, G, S, C>,
    ) -> Result<Option<(BatchNumber, Response)>, StoreFault> {
        self.producers.load(cx.store)?;
        let Some(Producer { state, batch }) = self.producers.known.get(name).copied() else {
            let count = self.producers.known.len();
            let is_full = count >= self.config.requests.producers_max;
            return Ok(is_full.then(|| (BatchNumber::default(), Response::TooManyProducers(count))));
        };
        if sequence > state.sequence {
            return Ok(None);
        }
        self.counters.duplicate_requests += 1;
        let key = rejection_key(name, ProducerState { sequence, ..state });
        let recorded = match self.batches.recent(&command.address, &key) {
            Some(recent) => Some(recent.reply.clone()),
            None => cx.store.reply(&command.address, &key)?.map(|one| one.reply),
        };
        // Also if the command has changed: the sender of a corrected command must not take it for accepted.
        let response = match recorded {
            Some(Err(rejection)) if !rejection.is_forgotten_answer() => {
                Response::Rejected(rejection)
            }
            _ => Response::Duplicate,
        };
        Ok(Some((batch, response)))
    }

    /// Records in the open batch that a command was handled, if a producer has sent it. Returns the producer's state.
    pub(super) fn advance_producer<S>(
        &mut self,
        command: &Command,
        cx: &EngineContext<'_, G, S, C>,
    ) -> Option<ProducerState> {
        let (name, sequence) = command.producer()?;
        let known = self.producers.known.get(name).map(|known| known.state);
        let state = ProducerState { sequence, created_at: known.map_or(cx.now, |s| s.created_at) };
        self.set_producer(name, Some(state));
        Some(state)
    }

    /// Whether the partition knows a producer.
    pub(super) fn has_producer(
        &mut self,
        name: &ProducerName,
        store: &dyn StoreReader,
    ) -> Result<bool, StoreFault> {
        self.producers.load(store)?;
        Ok(self.producers.known.contains_key(name))
    }

    /// Changes a producer in the open batch. The batch has one item for all its commands.
    pub(super) fn set_producer(&mut self, name: &ProducerName, state: Option<ProducerState>) {
        let batch = self.batches.open_number();
        let before = self.producers.replace(name, state.map(|state| Producer { state, batch }));
        if before.is_none_or(|before| before.batch != batch) {
            self.producers.uncommitted.push_back(Change { batch, name: name.clone(), before });
        }
        let item = Item::Producer(name.clone(), state);
        self.batches.put_producer(name, item, ITEM_BYTES + name.as_str().len());
    }
}

/// The key under which the rejection of a producer's command is stored. No client can send it, because it has spaces.
pub(super) fn rejection_key(name: &ProducerName, state: ProducerState) -> RequestId {
    let ProducerState { sequence, created_at } = state;
    RequestId::Caller(format!("producer {name} {} {sequence}", created_at.get()).into())
}
