//! One node's copy of all collections.

use std::{collections::BTreeSet, ops::Bound, sync::Arc};

use imbl::OrdMap;

use crate::{
    CausalContext, Delta, Dot, EPOCHS_TO_FOLD, VersionVector, counter,
    delta::Change,
    duplicates::Duplicates,
    entry::{self, Content, Entry, NEVER},
    key_map::{Entries, KeyMap},
    key_view::KeyView,
    request_record::{COMPLETIONS, Completion, REQUESTS},
};

/// The memory of a key without its text and its entries.
const KEY_OVERHEAD_BYTES: usize = 130;

/// A copy of all collections. A clone takes constant time, and shares what neither changes.
///
/// The default has the epoch 0: it is no copy.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct State {
    pub(crate) version: VersionVector,
    /// The dots that no other dot has seen, in order.
    pub(crate) heads: Vec<Dot>,
    /// A hash of the dots of all closed epochs.
    pub(crate) history: u128,
    pub(crate) collections: OrdMap<Arc<str>, Keys>,
    /// By collection and key. They follow from the records of requests.
    duplicates: OrdMap<Arc<str>, OrdMap<Arc<str>, Vec<Duplicates>>>,
    bytes: usize,
}

/// The keys of a collection.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Keys {
    pub entries: KeyMap,
    pub usage: Usage,
}

/// The size of a collection. It includes what has expired or was deleted, until that is cleaned up.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Usage {
    /// The number of keys.
    pub keys: usize,
    /// The approximate memory.
    pub bytes: usize,
    /// The entries that a sweep may have to remove.
    pub(crate) transient: usize,
}

/// Changes whenever the entries of a key do.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct KeyVersion(Option<Entries>);

impl Usage {
    fn of(key: &str, entries: &[Entry]) -> Self {
        let keys = usize::from(!entries.is_empty());
        let bytes: usize = entries.iter().map(Entry::memory_bytes).sum();
        let is_transient = |entry: &&Entry| {
            entry.expires_at != NEVER
                || matches!(entry.content, Content::Reset(_) | Content::Request(_))
        };
        let transient = entries.iter().filter(is_transient).count();
        Self { keys, bytes: bytes + keys * (KEY_OVERHEAD_BYTES + key.len()), transient }
    }

    fn replace(&mut self, before: Self, after: Self) {
        self.keys = self.keys + after.keys - before.keys;
        self.bytes = self.bytes + after.bytes - before.bytes;
        self.transient = self.transient + after.transient - before.transient;
    }
}

impl State {
    /// A copy without keys.
    #[must_use]
    pub fn empty(epoch: u32, history: u128) -> Self {
        Self { version: VersionVector::new(epoch), history, ..Self::default() }
    }

    /// The dots that the copy has seen.
    #[must_use]
    pub fn version(&self) -> &VersionVector {
        &self.version
    }

    /// The same in a short form, for callers.
    #[must_use]
    pub fn context(&self) -> CausalContext {
        CausalContext { epoch: self.version.epoch(), heads: self.heads.clone() }
    }

    /// A hash of the dots of all closed epochs. Only copies with equal histories can exchange updates.
    #[must_use]
    pub fn history(&self) -> u128 {
        self.history
    }

    /// The history after [`Self::advance`].
    #[must_use]
    pub fn next_history(&self) -> u128 {
        self.version.next_history(self.history)
    }

    /// The history after `skip_to`: a hash of all dots.
    #[must_use]
    pub fn final_history(&self) -> u128 {
        self.version.final_history(self.history)
    }

    /// The approximate memory of all collections, with the records of requests.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// The size of each collection that has keys.
    pub fn usages(&self) -> impl Iterator<Item = (&str, Usage)> {
        let visible = self.collections.iter().filter(|(name, _)| !name.starts_with('$'));
        visible.map(|(name, keys)| (&**name, keys.usage))
    }

    /// The size of a collection.
    #[must_use]
    pub fn usage(&self, collection: &str) -> Usage {
        self.collections.get(collection).map(|keys| keys.usage).unwrap_or_default()
    }

    /// The size of the records by which repeated requests are recognized.
    #[must_use]
    pub fn request_usage(&self) -> Usage {
        self.usage(REQUESTS)
    }

    /// The value of a key, as JSON.
    #[must_use]
    pub fn read(&self, collection: &str, key: &str, now_ms: u64) -> Option<String> {
        self.view(collection, key).json(now_ms)
    }

    /// Tells whether a key has changed, without the work for its value.
    #[must_use]
    pub fn key_version(&self, collection: &str, key: &str) -> KeyVersion {
        KeyVersion(self.stored(collection, key).cloned())
    }

    /// The keys with a prefix after a key, in order, with their values. A key that isn't cleaned up yet has no value.
    pub fn list<'a>(
        &'a self,
        collection: &'a str,
        prefix: &'a str,
        after: Option<&'a str>,
        now_ms: u64,
    ) -> impl Iterator<Item = (&'a Arc<str>, Option<String>)> {
        let start = after.filter(|after| *after >= prefix);
        let start = start.map_or(Bound::Included(prefix), Bound::Excluded);
        let keys = self.collections.get(collection).into_iter();
        keys.flat_map(move |keys| keys.entries.iter_from(start))
            .take_while(move |(key, _)| key.starts_with(prefix))
            .map(move |(key, entries)| (key, self.view_of(collection, key, entries).json(now_ms)))
    }

    /// The collection and the key of each value to which an update outside a version has contributed.
    pub fn keys_changed_since<'a>(
        &'a self,
        version: &'a VersionVector,
    ) -> impl Iterator<Item = (&'a str, &'a str)> {
        let visible = self.collections.iter().filter(|(name, _)| !name.starts_with('$'));
        visible.flat_map(move |(name, keys)| {
            let changed = keys.entries.iter().filter(move |(_, entries)| {
                entries.iter().any(|entry| !version.contains(entry.dot))
            });
            changed.map(move |(key, _)| (&**name, &**key))
        })
    }

    /// Applies a delta of another copy.
    ///
    /// # Panics
    /// Unless the copy has the delta's context.
    pub fn apply(&mut self, delta: &Delta) {
        assert!(self.version.includes(&delta.context), "deltas are applied in causal order");
        for (nth, changes) in (1..).zip(&delta.updates) {
            self.apply_update(changes, delta.dot(nth), &delta.context);
        }
    }

    pub(crate) fn apply_update(&mut self, changes: &[Change], dot: Dot, context: &VersionVector) {
        for change in changes {
            let Change { collection, key, .. } = change;
            self.edit(collection, key, |entries| change.apply(entries, dot, context));
        }
        self.version.add(dot);
        self.heads.retain(|head| head.writer != dot.writer && !context.contains(*head));
        self.heads.insert(self.heads.partition_point(|head| *head < dot), dot);
    }

    /// Merges another copy into this one. That is commutative, associative and idempotent.
    ///
    /// # Panics
    /// Unless both have the same epoch and history.
    pub fn join(&mut self, other: &Self) {
        let lineage = |state: &Self| (state.version.epoch(), state.history);
        assert_eq!(lineage(self), lineage(other), "copies are joined within one epoch");
        if other.version.includes(&self.version) {
            return self.clone_from(other);
        }
        let own = self.clone();
        let mut join_key = |collection: &Arc<str>, key: &Arc<str>, ours: &[Entry], theirs| {
            if ours != theirs {
                let joined = join_entries((ours, &own.version), (theirs, &other.version));
                if joined != ours {
                    self.edit(collection, key, |entries| *entries = joined);
                }
            }
        };
        for (collection, key, ours) in own.all_keys() {
            join_key(collection, key, ours, other.entries(collection, key));
        }
        for (collection, key, theirs) in other.all_keys() {
            if own.stored(collection, key).is_none() {
                join_key(collection, key, &[], theirs);
            }
        }
        let is_head_with =
            |head: &Dot, copy: &Self| !copy.version.contains(*head) || copy.heads.contains(head);
        let ours = own.heads.iter().filter(|head| is_head_with(head, other));
        let theirs = other.heads.iter().filter(|head| is_head_with(head, &own));
        self.heads = Vec::from_iter(ours.chain(theirs).copied().collect::<BTreeSet<_>>());
        other.version.dots().for_each(|dot| self.version.add(dot));
    }

    /// Enters the next epoch. The copy must have all dots of the epoch before its present one.
    pub fn advance(&mut self) {
        let (before, epoch) = (self.clone(), self.version.epoch() + 1);
        for (collection, key, entries) in before.all_keys() {
            let view = before.view_of(collection, key, entries);
            if let Some(folded) = counter::fold(entries, view.duplicates, epoch) {
                self.edit(collection, key, |entries| *entries = folded);
            }
        }
        // The records of folded duplicates may be removed, so what they hide must go first.
        let keys = before.duplicates.iter();
        for (collection, key) in
            keys.flat_map(|(name, keys)| keys.keys().map(move |key| (name, key)))
        {
            let view = before.view(collection, key);
            let folded = view.duplicates.iter().map(|request| &request.dots);
            let folded = folded.filter(|dots| dots.iter().all(|dot| dot.is_folded_in(epoch)));
            let hidden: Vec<_> = folded.flatten().filter(|dot| view.is_superseded(**dot)).collect();
            self.edit(collection, key, |entries| {
                entries.retain(|entry| entry.reset().is_some() || !hidden.contains(&&entry.dot));
            });
        }
        self.history = before.next_history();
        self.version.enter(epoch);
        self.heads.retain(|head| !head.is_closed_in(epoch));
    }

    /// Enters a much later epoch, in which all of the copy's dots are folded.
    pub(crate) fn skip_to(&mut self, epoch: u32) {
        let history = self.final_history();
        (0..EPOCHS_TO_FOLD).for_each(|_| self.advance());
        self.version.enter(epoch);
        self.history = history;
    }

    fn all_keys(&self) -> impl Iterator<Item = (&Arc<str>, &Arc<str>, &[Entry])> {
        self.collections.iter().flat_map(|(collection, keys)| {
            keys.entries.iter().map(move |(key, entries)| (collection, key, entries))
        })
    }

    fn stored(&self, collection: &str, key: &str) -> Option<&Entries> {
        self.collections.get(collection)?.entries.get(key)
    }

    pub(crate) fn entries(&self, collection: &str, key: &str) -> &[Entry] {
        self.stored(collection, key).map_or(&[], |entries| entries)
    }

    pub(crate) fn view(&self, collection: &str, key: &str) -> KeyView<'_> {
        self.view_of(collection, key, self.entries(collection, key))
    }

    pub(crate) fn view_of<'a>(
        &'a self,
        collection: &str,
        key: &str,
        entries: &'a [Entry],
    ) -> KeyView<'a> {
        let duplicates = self.duplicates.get(collection).and_then(|keys| keys.get(key));
        KeyView { entries, duplicates: duplicates.map_or(&[], |d| d), epoch: self.version.epoch() }
    }

    /// How far a partition's effects are completed.
    pub(crate) fn completion(&self, partition: u16) -> Completion {
        let marks = self.entries(COMPLETIONS, &partition.to_string()).iter();
        let marks = marks.filter_map(|entry| match entry.content {
            Content::Completion(completion) => Some(completion),
            _ => None,
        });
        marks.max().unwrap_or_default()
    }

    /// Changes the entries of a key. All changes pass here, so that the sizes and the duplicates stay right.
    pub(crate) fn edit(
        &mut self,
        collection: &Arc<str>,
        key: &Arc<str>,
        change: impl FnOnce(&mut Vec<Entry>),
    ) {
        let keys = self.collections.entry(Arc::clone(collection)).or_default();
        let measure = |entries: &[Entry]| {
            let duplicates = (&**collection == REQUESTS).then(|| Duplicates::among(entries));
            (Usage::of(key, entries), duplicates.unwrap_or_default())
        };
        let mut measured = Default::default();
        let change = |entries: &mut Vec<Entry>| {
            let before = measure(entries);
            change(entries);
            measured = (before, measure(entries));
        };
        keys.entries.edit(key, change);
        let ((before, old_duplicates), (after, new_duplicates)) = measured;
        keys.usage.replace(before, after);
        assert_eq!(keys.usage.keys, keys.entries.len(), "a stored key has entries");
        if keys.usage.keys == 0 {
            self.collections.remove(&**collection);
        }
        self.bytes = self.bytes + after.bytes - before.bytes;
        for request in old_duplicates {
            self.edit_duplicates(&request, |requests| requests.retain(|known| *known != request));
        }
        for request in new_duplicates {
            self.edit_duplicates(&request, |requests| {
                requests
                    .insert(requests.partition_point(|known| *known < request), request.clone());
            });
        }
    }

    fn edit_duplicates(&mut self, of: &Duplicates, change: impl FnOnce(&mut Vec<Duplicates>)) {
        let keys = self.duplicates.entry(Arc::clone(&of.collection)).or_default();
        let requests = keys.entry(Arc::clone(&of.key)).or_default();
        change(requests);
        if requests.is_empty() {
            keys.remove(&of.key);
        }
        if keys.is_empty() {
            self.duplicates.remove(&of.collection);
        }
    }
}

/// The entries that both copies have, and those that one has and the other hasn't seen.
fn join_entries(a: (&[Entry], &VersionVector), b: (&[Entry], &VersionVector)) -> Vec<Entry> {
    let is_in_b = |entry: &Entry| {
        b.0.binary_search_by(|other| other.identity().cmp(&entry.identity())).is_ok()
    };
    let kept = a.0.iter().filter(|entry| is_in_b(entry) || !b.1.contains(entry.dot));
    let mut joined: Vec<_> = kept.cloned().collect();
    let unseen = b.0.iter().filter(|entry| !a.1.contains(entry.dot));
    unseen.for_each(|entry| entry::insert(&mut joined, entry.clone()));
    counter::remove_orphaned_resets(&mut joined);
    joined.shrink_to_fit();
    joined
}
