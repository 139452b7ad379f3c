//! Checks the updates of one writer, applies them to its copy, and collects them as a delta.

use std::sync::Arc;

use stead_model::{
    CollectionSettings, CollectionUpdate, CrdtKind, UpdateAction,
    collection::{ELEMENTS_MAX, KEY_CONTENT_BYTES_MAX},
};
use xxhash_rust::xxh3::xxh3_64;

use crate::{
    Delta, Dot, State, Sweep, WriteOrigin,
    delta::{Change, Scope},
    entry::{self, Content, Entry, NEVER},
    key_view::KeyView,
    request_record::{COMPLETIONS, REQUESTS, RequestRecord},
    sweep::removal,
};

/// A request to update a key.
#[derive(Debug, Clone)]
pub struct Write {
    /// The collection's name.
    pub collection: Arc<str>,
    /// The collection's settings.
    pub settings: Arc<CollectionSettings>,
    /// The key.
    pub key: Arc<str>,
    /// The update.
    pub update: CollectionUpdate,
    /// Who wants it.
    pub origin: WriteOrigin,
}

/// The result of a [`Write`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Applied {
    /// Whether the request was applied before, so that nothing has changed now.
    pub is_repetition: bool,
    /// After an increment: the counter's value.
    pub counter: Option<i128>,
}

/// Why a [`Write`] changes nothing.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// The update doesn't fit the kind of the collection or field.
    #[error("{0}")]
    WrongKind(String),
    /// The key or the collection is full.
    #[error("{0}")]
    Limit(String),
    /// The node's memory for collections is used up.
    #[error(
        "the collections use all of memory.collections-max; delete keys, or raise that setting"
    )]
    Memory,
    /// The idempotency key belongs to another update.
    #[error("the idempotency key was used for another update of this key")]
    KeyReused,
}

/// Makes a delta. Each update sees the earlier ones.
pub struct DeltaBuilder<'a> {
    state: &'a mut State,
    delta: Delta,
}

impl<'a> DeltaBuilder<'a> {
    /// Begins a delta of a writer in the copy's epoch.
    pub fn new(state: &'a mut State, writer_id: u64, now_ms: u64) -> Self {
        assert!(state.version.epoch() > 0, "only a copy is written");
        let context = state.version.clone();
        Self { state, delta: Delta { context, writer_id, time_ms: now_ms, updates: Vec::new() } }
    }

    /// The delta, unless nothing has changed.
    #[must_use]
    pub fn finish(self) -> Option<Delta> {
        (!self.delta.updates.is_empty()).then_some(self.delta)
    }

    /// Applies an update, unless it would let the copy grow beyond `bytes_max`.
    ///
    /// # Errors
    /// See [`Refusal`].
    pub fn write(&mut self, write: &Write, bytes_max: usize) -> Result<Applied, Refusal> {
        let kind = write.update.kind_in(&write.settings).map_err(Refusal::WrongKind)?;
        let record_key = write.origin.record_key(&write.collection, &write.key);
        let is_repetition = self.is_repetition(write, record_key.as_deref())?;
        if !is_repetition {
            let view = self.state.view(&write.collection, &write.key);
            self.check_limits(write, view, bytes_max)?;
            let mut changes = Vec::from_iter(self.plan(write, kind, view));
            changes.extend(record_key.map(|key| self.plan_record(write, key, view)));
            changes.extend(self.plan_completion(&write.origin));
            self.push(changes);
        }
        let counter = matches!(write.update.action, UpdateAction::Increment(_))
            .then(|| self.counter(write, self.state.view(&write.collection, &write.key)));
        Ok(Applied { is_repetition, counter })
    }

    /// Removes what a key no longer needs.
    pub fn sweep(&mut self, collection: &Arc<str>, key: &Arc<str>, is_in_charge: bool) {
        let Delta { writer_id, time_ms: now_ms, .. } = self.delta;
        let sweep = Sweep { writer_id, now_ms, is_in_charge };
        self.push(self.state.plan_sweep((collection, key), self.next_dot(), sweep));
    }

    /// Deletes a key, whatever its kind is.
    pub fn delete(&mut self, collection: &Arc<str>, key: &Arc<str>) {
        let entries = self.state.entries(collection, key);
        let change = removal(collection, key, entries, Scope::Key, self.next_dot());
        self.push(Vec::from_iter((!entries.is_empty()).then_some(change)));
    }

    fn next_dot(&self) -> Dot {
        self.delta.dot(self.delta.updates.len() + 1)
    }

    fn push(&mut self, changes: Vec<Change>) {
        if !changes.is_empty() {
            let dot = self.next_dot();
            assert!(!self.state.version.contains(dot), "a dot is used once");
            self.state.apply_update(&changes, dot, &self.delta.context);
            self.delta.updates.push(changes);
        }
    }

    fn is_repetition(&self, write: &Write, record_key: Option<&str>) -> Result<bool, Refusal> {
        if let WriteOrigin::Effect(effect) = write.origin
            && effect.record().entry < self.state.completion(effect.partition.get()).before
        {
            return Ok(true);
        }
        let records = record_key.map_or(&[][..], |key| self.state.entries(REQUESTS, key));
        let mut digests =
            records.iter().filter_map(|entry| Some(entry.record()?.digest)).peekable();
        if digests.peek().is_none() {
            return Ok(false);
        }
        let own = digest(&write.update);
        digests.any(|digest| digest == own).then_some(true).ok_or(Refusal::KeyReused)
    }

    fn counter(&self, write: &Write, view: KeyView<'_>) -> i128 {
        let element = element_of(write, view);
        let is_present = view.latest(element).is_some_and(|e| !e.is_expired(self.delta.time_ms));
        if is_present { view.counter_value(element) } else { 0 }
    }

    fn check_limits(
        &self,
        write: &Write,
        view: KeyView<'_>,
        bytes_max: usize,
    ) -> Result<(), Refusal> {
        let Write { collection, settings, update, .. } = write;
        if update.action.is_removal() {
            return Ok(());
        }
        let (element, limit) = (element_of(write, view), |text| Err(Refusal::Limit(text)));
        let keys_max = settings.keys_max;
        if view.entries.is_empty() && self.state.usage(collection).keys as u64 >= keys_max {
            return limit(format!(
                "{collection} has {keys_max} keys; delete some, or raise keys-max; deleted and \
                 expired keys count until they are cleaned up, usually within seconds"
            ));
        }
        if element.is_empty()
            && view.entries.len() >= ELEMENTS_MAX
            && entry::elements(view.entries).count() >= ELEMENTS_MAX
        {
            return limit(format!(
                "a key may have {ELEMENTS_MAX} members and fields; use more keys"
            ));
        }
        let text_bytes = |entries: &[Entry]| entries.iter().map(Entry::text_bytes).sum::<usize>();
        let new_bytes = update.field.as_deref().map_or(0, str::len) + update.action.value().len();
        let growth = new_bytes.saturating_sub(text_bytes(element));
        if growth > 0 && text_bytes(view.entries) + growth > KEY_CONTENT_BYTES_MAX {
            return limit(format!("a key may have {KEY_CONTENT_BYTES_MAX} bytes; use more keys"));
        }
        if let UpdateAction::Increment(amount) = update.action {
            let sum = self.counter(write, view) + i128::from(amount);
            // Concurrent increments may have left the range. The way back stays open.
            if i64::try_from(sum).is_err() && sum.signum() == i128::from(amount.signum()) {
                return limit("the counter would leave the range of signed 64-bit integers".into());
            }
        }
        let grows = growth > 0 || element.is_empty() || write.origin != WriteOrigin::Anonymous;
        if grows && self.state.bytes() >= bytes_max { Err(Refusal::Memory) } else { Ok(()) }
    }

    /// The change of the key. `None` if there is nothing to remove.
    fn plan(&self, write: &Write, kind: CrdtKind, view: KeyView<'_>) -> Option<Change> {
        let Write { collection, key, update: CollectionUpdate { field, action, .. }, .. } = write;
        let (dot, now_ms, element) = (self.next_dot(), self.delta.time_ms, element_of(write, view));
        let whole =
            |member: Option<&Arc<str>>| Scope::Elements(vec![(field.clone(), member.cloned())]);
        let (scope, content) = match action {
            UpdateAction::Delete => (field.clone().map_or(Scope::Key, Scope::Field), None),
            UpdateAction::Remove(member) => (whole(Some(member)), None),
            UpdateAction::Add(member) => {
                (whole(Some(member)), Some(Content::Member(Arc::clone(member))))
            }
            UpdateAction::Set(value) => {
                let content = match kind {
                    CrdtKind::Flag => Content::Flag(&**value == "true"),
                    CrdtKind::MultiValueRegister => Content::MultiValue(Arc::clone(value)),
                    _ => Content::Register(Arc::clone(value)),
                };
                (whole(None), Some(content))
            }
            UpdateAction::Increment(amount) => {
                let has_expired = view.latest(element).is_some_and(|e| e.is_expired(now_ms));
                let own = element.iter().find_map(|entry| match entry.content {
                    Content::Total { since, amount } if entry.dot.writer == dot.writer => {
                        Some((since, amount))
                    }
                    _ => None,
                });
                let (since, total) = own.filter(|_| !has_expired).unwrap_or((dot.number, 0));
                let content = Content::Total { since, amount: total + i128::from(*amount) };
                let own_total = Scope::OwnTotals(vec![field.clone()]);
                (if has_expired { whole(None) } else { own_total }, Some(content))
            }
        };
        if content.is_none() && !view.entries.iter().any(|entry| scope.has(entry, dot)) {
            return None;
        }
        let mut change = removal(collection, key, view.entries, scope, dot);
        change.adds.extend(content.map(|content| {
            let time = self.time_after(element);
            let ttl_ms = write.update.ttl_ms.or(write.settings.ttl_ms);
            let expires_at = ttl_ms.map_or(NEVER, |ttl_ms| now_ms.saturating_add(ttl_ms));
            Entry { field: field.clone(), content, dot, time, expires_at }
        }));
        Some(change)
    }

    /// The hybrid clock of an update that has seen these entries.
    fn time_after(&self, element: &[Entry]) -> u64 {
        self.delta.time_ms.saturating_mul(1 << 16).max(latest_time(element).saturating_add(1))
    }

    fn plan_record(&self, write: &Write, record_key: Arc<str>, view: KeyView<'_>) -> Change {
        let Write { collection, key, update, origin, .. } = write;
        let element = element_of(write, view);
        let (effect, expires_at) = match origin {
            WriteOrigin::Anonymous => (None, NEVER),
            WriteOrigin::Caller { retention_ms, .. } => {
                (None, self.delta.time_ms.saturating_add(*retention_ms))
            }
            WriteOrigin::Effect(effect) => (Some(effect.record()), NEVER),
        };
        let record = RequestRecord {
            digest: digest(update),
            collection: Arc::clone(collection),
            key: Arc::clone(key),
            field: update.field.clone(),
            increment: if let UpdateAction::Increment(n) = update.action { Some(n) } else { None },
            replaced_time: latest_time(element),
            effect,
        };
        let (time, entry) =
            (self.time_after(element), self.hidden(Content::Request(record.into())));
        let adds = vec![Entry { time, expires_at, ..entry }];
        Change { collection: REQUESTS.into(), key: record_key, removes: Scope::Key, adds }
    }

    /// Notes how far the partition of an effect has completed its effects, if that is news.
    fn plan_completion(&self, origin: &WriteOrigin) -> Option<Change> {
        let WriteOrigin::Effect(effect) = origin else { return None };
        let (partition, completion) = (effect.partition.get(), effect.completion());
        (completion > self.state.completion(partition)).then(|| {
            let adds = vec![self.hidden(Content::Completion(completion))];
            let key = partition.to_string().into();
            Change { collection: COMPLETIONS.into(), key, removes: Scope::Key, adds }
        })
    }

    /// An entry of a hidden collection.
    fn hidden(&self, content: Content) -> Entry {
        Entry { field: None, content, dot: self.next_dot(), time: 0, expires_at: NEVER }
    }
}

fn latest_time(element: &[Entry]) -> u64 {
    element.iter().map(|entry| entry.time).max().unwrap_or(0)
}

/// The entries of the element that an update names.
fn element_of<'a>(write: &Write, view: KeyView<'a>) -> &'a [Entry] {
    let member = match &write.update.action {
        UpdateAction::Add(member) | UpdateAction::Remove(member) => Some(&**member),
        UpdateAction::Increment(_) | UpdateAction::Set(_) | UpdateAction::Delete => None,
    };
    entry::find(view.entries, (write.update.field.as_deref(), member))
}

fn digest(CollectionUpdate { field, action, ttl_ms }: &CollectionUpdate) -> u64 {
    let amount = if let UpdateAction::Increment(amount) = action { *amount } else { 0 };
    let parts = (field, action.name(), action.value(), amount, ttl_ms);
    xxh3_64(&postcard::to_stdvec(&parts).expect("plain data"))
}
