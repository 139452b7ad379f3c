//! Callers, which send each request to any node.

use std::{sync::Arc, time::Duration};

use stead_api::{CollectionError, KeyValue};
use stead_collections::{Requirements, Write, WriteOrigin};
use stead_model::{
    CollectionSettings, CollectionUpdate, Consistency, CrdtKind, NodeId, UpdateAction,
};

use crate::{
    ledger::{Fact, FactId, Place},
    world::{Cluster, Process, World},
};

/// A collection of maps with all kinds. Its values are only compared between the copies.
pub(crate) const MAPS: &str = "maps";
const TIMEOUT: Duration = Duration::from_millis(400);
/// A digit can't show more than three increments.
const ATTEMPTS_MAX: u64 = 3;

pub(crate) struct Caller {
    world: Arc<World>,
    /// The latest increment that only one node got, with its context.
    latest: Option<(FactId, String)>,
    /// The latest increment that a majority has confirmed.
    confirmed: Option<FactId>,
}

impl Caller {
    pub fn new(world: Arc<World>) -> Self {
        Self { world, latest: None, confirmed: None }
    }

    /// Makes a few requests. `None` if a node doesn't serve one of them.
    pub async fn act(&mut self) -> Option<()> {
        match self.below(12) {
            0 | 1 => self.write_fact(Place::Totals).await,
            2 | 3 => self.write_fact(Place::Tallies).await,
            4 | 5 => self.write_fact(Place::Tags).await,
            6 => self.remove().await,
            7 => self.read_own_write().await,
            8 => self.read_from_majority().await,
            _ => self.update_map().await,
        }
    }

    async fn write_fact(&mut self, place: Place) -> Option<()> {
        let (consistency, has_key) = (self.consistency(), self.below(2) == 0);
        let (predecessor, context) = self.latest.clone().filter(|_| self.below(2) == 0).unzip();
        let (id, write, attempts_max) = {
            let Cluster { ledger, random, options, .. } = &mut *self.world.lock();
            let id = ledger.add(place, random);
            ledger.fact(id).predecessor = predecessor;
            let retention_ms = options.key_retention.as_millis() as u64;
            let origin = WriteOrigin::Caller { key: id.to_string().into(), retention_ms };
            // A repetition after the retention counts again, and clocks jump by hours.
            let can_repeat = has_key && retention_ms > 10 * 3_600_000;
            let write = ledger.write(id, if has_key { origin } else { WriteOrigin::Anonymous });
            (id, write, if can_repeat { ATTEMPTS_MAX } else { 1 })
        };
        let (mut is_refused, mut latest) = (true, None);
        for attempt in 1..=attempts_max {
            let Some(process) = self.process() else { continue };
            let requirements = requirements(context.as_deref(), consistency);
            let result = process.collections.write(write.clone(), &requirements).await;
            is_refused &= is_refusal(&result);
            latest = None;
            let Ok(written) = result else { continue };
            self.world.lock().acknowledge(id, process.node, consistency);
            if place == Place::Totals {
                self.confirmed =
                    (consistency == Consistency::Majority).then_some(id).or(self.confirmed);
                latest = (attempt == 1).then_some((id, written.context));
            }
            // Sometimes the response is lost.
            if self.below(4) > 0 {
                break;
            }
        }
        self.latest = latest.or(self.latest.take());
        self.world.lock().ledger.fact(id).is_refused = is_refused;
        Some(())
    }

    /// Deletes a key or removes a member, and then writes the witness on the same node.
    async fn remove(&self) -> Option<()> {
        let (process, place) =
            (self.process()?, if self.below(2) == 0 { Place::Tallies } else { Place::Tags });
        let is_member = place == Place::Tags && self.below(4) > 0;
        let (target, key) = {
            let Cluster { ledger, random, .. } = &mut *self.world.lock();
            let target = ledger.recent(place, random)?;
            (target, ledger.fact(target).key)
        };
        let action = if is_member {
            UpdateAction::Remove(target.to_string().into())
        } else {
            UpdateAction::Delete
        };
        let before = process.collections.state()?;
        let requirements = requirements(Some(&before.context().to_string()), Consistency::Local);
        let result = process
            .collections
            .write(place.write(key, action, WriteOrigin::Anonymous), &requirements)
            .await;
        (!is_refusal(&result)).then_some(())?;
        // If the copy has got nothing else meanwhile, the removal has seen exactly what it had before.
        let is_exact = result.is_ok()
            && process.collections.state().is_some_and(|after| {
                after.history() == before.history()
                    && after.version().count_missing_in(before.version()) <= 1
            });
        let (witness, write) = {
            let Cluster { ledger, random, .. } = &mut *self.world.lock();
            let witness = ledger.add(Place::Totals, random);
            for id in if is_member { vec![target] } else { ledger.facts_of(place, key).to_vec() } {
                let is_seen = ledger.is_in(id, &before);
                ledger.fact(id).may_vanish |= is_seen || !is_exact;
                ledger.fact(id).witnesses.extend(is_seen.then_some(witness));
            }
            (witness, ledger.write(witness, WriteOrigin::Anonymous))
        };
        // At once: a node that replaces its copy in between could lose the removal, and keep the witness.
        let at_once = Requirements::new(
            Some(&result.ok()?.context),
            Consistency::Local,
            Duration::from_millis(1),
        );
        process.collections.write(write, &at_once.expect("a context")).await.ok()?;
        self.world.lock().acknowledge(witness, process.node, Consistency::Local);
        Some(())
    }

    async fn read_own_write(&self) -> Option<()> {
        let (id, context) = self.latest.as_ref()?;
        let is_found = self.read(*id, &requirements(Some(context), Consistency::Local)).await?;
        self.world.lock().ledger.fact(*id).was_missed |= !is_found;
        Some(())
    }

    async fn read_from_majority(&self) -> Option<()> {
        let id = self.confirmed?;
        let is_found = self.read(id, &requirements(None, Consistency::Majority)).await?;
        let is_promised = self.world.lock().ledger.is_undisturbed(id);
        assert!(is_found || !is_promised, "a majority read sees a majority write: {id}");
        Some(())
    }

    /// Whether any node's value shows a fact.
    async fn read(&self, id: FactId, requirements: &Requirements) -> Option<bool> {
        let Fact { place, key, .. } = *self.world.lock().ledger.fact(id);
        let read =
            self.process()?.collections.read(place.name(), &key.to_string(), requirements).await;
        Some(self.world.lock().ledger.is_in_value(id, read.ok()?.value.as_deref()))
    }

    /// Sends an update to two nodes under one idempotency key. It may expire.
    async fn update_map(&self) -> Option<()> {
        use CrdtKind::{Counter, Flag, Map, MultiValueRegister, Register, Set};
        let value = self.below(3).to_string().into();
        let (kind, action) = match self.below(7) {
            0 | 1 => (Counter, UpdateAction::Increment(self.below(9) as i64 - 4)),
            2 => (Flag, UpdateAction::Set((self.below(2) == 0).to_string().into())),
            3 => (Register, UpdateAction::Set(value)),
            4 => (MultiValueRegister, UpdateAction::Set(value)),
            5 => (Set, UpdateAction::Add(value)),
            _ => (Set, UpdateAction::Remove(value)),
        };
        let ttl_ms = Some(1 + self.below(6_000)).filter(|ms| *ms < 3_000 && !action.is_removal());
        let update = match (self.below(12), Some(kind.to_string().into())) {
            (0, _) => CollectionUpdate::deletion(),
            (1, field) => CollectionUpdate { field, ..CollectionUpdate::deletion() },
            (_, field) => CollectionUpdate { field, action, ttl_ms },
        };
        let settings =
            Arc::new(CollectionSettings { values: Some(kind), ..CollectionSettings::new(Map) });
        let origin =
            self.process()?.collections.caller(Some(self.below(u64::MAX).to_string().into()));
        let write = Write {
            collection: MAPS.into(),
            settings,
            key: self.below(3).to_string().into(),
            update,
            origin,
        };
        for _ in 0..2 {
            let result = self
                .process()?
                .collections
                .write(write.clone(), &requirements(None, Consistency::Local))
                .await;
            (!is_refusal(&result)).then_some(())?;
        }
        Some(())
    }

    fn process(&self) -> Option<Process> {
        self.world.lock().any_process()
    }

    fn below(&self, bound: u64) -> u64 {
        self.world.lock().random.below(bound)
    }

    fn consistency(&self) -> Consistency {
        match self.below(4) {
            0 => Consistency::Two,
            1 => Consistency::Majority,
            _ => Consistency::Local,
        }
    }
}

impl Cluster {
    /// A node has acknowledged a fact. Checks that it is stored as often as the consistency promises.
    pub fn acknowledge(&mut self, id: FactId, node: NodeId, consistency: Consistency) {
        self.note(format_args!("node {} acknowledges {id} with {consistency:?}", node.get()));
        let copies = self.copies_of_members();
        let is_held = copies.values().any(|state| self.ledger.is_in(id, state));
        let is_undisturbed = self.ledger.is_undisturbed(id) && copies.contains_key(&node);
        let fact = self.ledger.fact(id);
        fact.is_acknowledged = true;
        fact.may_vanish |= !is_held && !is_undisturbed;
        if is_undisturbed && fact.place == Place::Totals {
            let holders = self
                .machines
                .values()
                .filter(|machine| self.ledger.is_in(id, &machine.state))
                .count();
            let promised = match consistency {
                Consistency::Local => 1,
                Consistency::Two => 2,
                Consistency::Majority => self.machines.len() / 2 + 1,
            };
            assert!(
                holders >= promised,
                "an update has its copies: {id} has {holders} for {consistency:?}"
            );
        }
    }
}

pub(crate) fn requirements(context: Option<&str>, consistency: Consistency) -> Requirements {
    Requirements::new(context, consistency, TIMEOUT).expect("a node accepts the contexts of others")
}

/// Whether the result says that nothing has changed.
fn is_refusal(result: &Result<KeyValue, CollectionError>) -> bool {
    match result {
        Ok(_) | Err(CollectionError::Unconfirmed(_)) => false,
        Err(CollectionError::Unavailable(_) | CollectionError::NotPrimary { .. }) => true,
        Err(error) => panic!("a valid update is not refused: {error}"),
    }
}
