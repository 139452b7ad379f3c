//! Finds what is no longer needed: expired elements, deleted totals, and records of requests.
//!
//! A sweep removes them by ordinary updates. If each node dropped them by its own clock, the copies would differ.

use std::sync::Arc;

use crate::{
    Dot, State, Writer,
    counter::{self, Counter},
    delta::{Change, Scope},
    entry::{self, Entry},
    request_record::REQUESTS,
};

/// The circumstances of a sweep.
#[derive(Debug, Clone, Copy)]
pub struct Sweep {
    /// The id of the node's writer.
    pub writer_id: u64,
    /// The node's time.
    pub now_ms: u64,
    /// Whether the node also removes what any node could remove. One node of the cluster is enough for that.
    pub is_in_charge: bool,
}

impl State {
    /// The number of keys that [`Self::keys_to_sweep`] examines.
    #[must_use]
    pub fn sweep_size(&self) -> usize {
        let usages = self.collections.values().map(|keys| keys.usage);
        usages.filter(|usage| usage.transient > 0).map(|usage| usage.keys).sum()
    }

    /// The collection and the key of everything that needs [`DeltaBuilder::sweep`](crate::DeltaBuilder::sweep).
    pub fn keys_to_sweep(&self, sweep: Sweep) -> impl Iterator<Item = (&Arc<str>, &Arc<str>)> {
        let writer = Writer { epoch: self.version.epoch(), id: sweep.writer_id };
        let collections = self.collections.iter().filter(|(_, keys)| keys.usage.transient > 0);
        collections.flat_map(move |(collection, keys)| {
            let found = keys.entries.iter().filter(move |(key, entries)| {
                !self.scopes_to_sweep(collection, key, entries, writer, sweep).is_empty()
            });
            found.map(move |(key, _)| (collection, key))
        })
    }

    /// The changes by which the update with this dot sweeps a key.
    pub(crate) fn plan_sweep(
        &self,
        (collection, key): (&Arc<str>, &Arc<str>),
        dot: Dot,
        sweep: Sweep,
    ) -> Vec<Change> {
        let entries = self.entries(collection, key);
        let scopes = self.scopes_to_sweep(collection, key, entries, dot.writer, sweep).into_iter();
        scopes.map(|scope| removal(collection, key, entries, scope, dot)).collect()
    }

    fn scopes_to_sweep(
        &self,
        collection: &str,
        key: &str,
        entries: &[Entry],
        writer: Writer,
        sweep: Sweep,
    ) -> Vec<Scope> {
        if collection == REQUESTS {
            let is_due = sweep.is_in_charge && self.are_records_obsolete(entries, sweep.now_ms);
            return Vec::from_iter(is_due.then_some(Scope::Key));
        }
        if !entries.iter().any(|entry| entry.is_expired(sweep.now_ms) || entry.reset().is_some()) {
            return Vec::new();
        }
        let (view, mut expired, mut deleted) =
            (self.view_of(collection, key, entries), Vec::new(), Vec::new());
        for element in entry::elements(entries) {
            let own = element.iter().find(|entry| entry.is_total() && entry.dot.writer == writer);
            if let Some(latest) = view.latest(element)
                && latest.is_expired(sweep.now_ms)
                && sweep.is_in_charge
            {
                expired.push((latest.field.clone(), latest.member().cloned()));
            } else if let Some(own) = own.filter(|own| Counter::new(element).rest(own).is_none()) {
                deleted.push(own.field.clone());
            }
        }
        let expired = (!expired.is_empty()).then_some(Scope::Elements(expired));
        let deleted = (!deleted.is_empty()).then_some(Scope::OwnTotals(deleted));
        expired.into_iter().chain(deleted).collect()
    }

    /// Whether the records under one idempotency key can go.
    fn are_records_obsolete(&self, records: &[Entry], now_ms: u64) -> bool {
        let epoch = self.version.epoch();
        let effect_of = |entry: &Entry| entry.record().and_then(|record| record.effect);
        let is_over = |entry: &Entry| match effect_of(entry) {
            Some(effect) => effect.entry < self.completion(effect.partition).before,
            None => entry.is_expired(now_ms),
        };
        let can_go = match records {
            // The removal of a closed record could reach some copies before they fold a duplicate, and others afterwards.
            [single] if !single.dot.is_closed_in(epoch) => effect_of(single)
                .is_none_or(|e| self.completion(e.partition).excludes_duplicates(e)),
            _ => records.iter().all(|entry| entry.dot.is_folded_in(epoch)),
        };
        !records.is_empty() && can_go && records.iter().all(is_over)
    }
}

/// The change by which the update with this dot removes some of a key's entries.
pub(crate) fn removal(
    collection: &Arc<str>,
    key: &Arc<str>,
    entries: &[Entry],
    removes: Scope,
    dot: Dot,
) -> Change {
    let totals = entries.iter().filter(|entry| entry.is_total() && removes.has(entry, dot));
    let adds = totals.filter_map(|total| counter::reset(dot, total)).collect();
    Change { collection: Arc::clone(collection), key: Arc::clone(key), removes, adds }
}
