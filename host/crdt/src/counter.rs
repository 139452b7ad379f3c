//! Counters. Each writer has a running total. A deletion subtracts exactly the increments that it has seen.
//!
//! A deletion can't remove the total of a writer that may still add to it: the next total would bring the deleted
//! increments back. So it leaves a [`Reset`] for that total. Both go when the writer removes its total, or is folded.

use crate::{
    Dot,
    duplicates::Duplicates,
    entry::{self, Content, Entry, NEVER, Reset},
};

/// The entries of one counter.
pub(crate) struct Counter<'a> {
    entries: &'a [Entry],
    resets: Vec<&'a Reset>,
}

impl<'a> Counter<'a> {
    pub fn new(entries: &'a [Entry]) -> Self {
        Self { entries, resets: entries.iter().filter_map(Entry::reset).collect() }
    }

    /// The reset that has seen most of a total.
    fn reset_of(&self, total: &Entry) -> Option<&'a Reset> {
        let resets = self.resets.iter().copied().filter(|reset| sums(total, reset.through));
        resets.max_by_key(|reset| reset.through)
    }

    /// The part of a total that no deletion has seen. `None` if there is no such increment, or the entry is no total.
    pub fn rest(&self, total: &Entry) -> Option<i128> {
        let Content::Total { amount, .. } = total.content else { return None };
        match self.reset_of(total) {
            None => Some(amount),
            Some(reset) => (reset.through != total.dot).then(|| amount - reset.amount),
        }
    }

    /// Whether an increment is in the rest of a total.
    fn counts(&self, increment: Dot) -> bool {
        let total = self.entries.iter().find(|total| sums(total, increment));
        total
            .is_some_and(|total| self.reset_of(total).is_none_or(|reset| reset.through < increment))
    }

    /// What the selected dots add to the totals, although they are duplicates.
    fn excess(&self, duplicates: &[Duplicates], is_selected: impl Fn(Dot) -> bool) -> i128 {
        let field = self.entries.first().and_then(|entry| entry.field.as_ref());
        let of_request = |request: &Duplicates| {
            let counts_once = request.dots.iter().all(|dot| self.counts(*dot));
            let surplus = request.dots.iter().skip(usize::from(counts_once));
            let count = surplus.filter(|dot| is_selected(**dot) && self.counts(**dot)).count();
            i128::from(request.increment.unwrap_or(0)) * count as i128
        };
        duplicates.iter().filter(|request| request.field.as_ref() == field).map(of_request).sum()
    }

    /// The value in a copy with this epoch.
    pub fn value(&self, duplicates: &[Duplicates], epoch: u32) -> i128 {
        let sum: i128 = self.entries.iter().filter_map(|total| self.rest(total)).sum();
        sum - self.excess(duplicates, |dot| !dot.is_folded_in(epoch))
    }

    /// The one total that replaces all totals that are folded in `epoch`, when a copy enters it.
    fn folded_total(&self, duplicates: &[Duplicates], epoch: u32) -> Option<Entry> {
        let folded = self.entries.iter().filter(|total| total.dot.is_folded_in(epoch));
        let rests: Vec<_> = folded.filter_map(|total| Some((total, self.rest(total)?))).collect();
        let (latest, _) = rests.iter().max_by_key(|(total, _)| (total.time, total.dot))?;
        let is_new = |dot: Dot| dot.is_folded_in(epoch) && !dot.is_folded_in(epoch - 1);
        let sum: i128 = rests.iter().map(|(_, rest)| rest).sum();
        let mut total = (*latest).clone();
        if let Content::Total { amount, .. } = &mut total.content {
            *amount = sum - self.excess(duplicates, is_new);
        }
        Some(total)
    }
}

/// Whether an entry is a total that includes an increment.
fn sums(total: &Entry, increment: Dot) -> bool {
    matches!(total.content, Content::Total { since, .. } if since <= increment.number)
        && total.dot.writer == increment.writer
        && increment.number <= total.dot.number
}

/// Whether the deletion with this dot can remove a total: no increment of the total can be concurrent with it.
pub(crate) fn can_remove(deletion: Dot, total: &Entry) -> bool {
    total.dot.writer == deletion.writer || total.dot.is_closed_in(deletion.writer.epoch)
}

/// The entry that a deletion adds for an entry that it has seen, if that is a total that it can't remove.
pub(crate) fn reset(deletion: Dot, seen: &Entry) -> Option<Entry> {
    let Content::Total { amount, .. } = seen.content else { return None };
    (!can_remove(deletion, seen)).then(|| Entry {
        field: seen.field.clone(),
        content: Content::Reset(Reset { through: seen.dot, amount }.into()),
        dot: deletion,
        time: 0,
        expires_at: NEVER,
    })
}

/// Removes the resets whose total is gone. A copy gets a total before its resets, so that total never returns.
pub(crate) fn remove_orphaned_resets(entries: &mut Vec<Entry>) {
    if entries.iter().all(|entry| entry.reset().is_none()) {
        return;
    }
    let is_kept = |entry: &Entry| {
        let mut counter = entry::find(entries, entry.element()).iter();
        entry.reset().is_none_or(|reset| counter.any(|total| sums(total, reset.through)))
    };
    let mut are_kept = entries.iter().map(is_kept).collect::<Vec<_>>().into_iter();
    entries.retain(|_| are_kept.next() == Some(true));
}

/// A key's entries after its counters have entered `epoch`. `None` if they stay as they are.
pub(crate) fn fold(entries: &[Entry], duplicates: &[Duplicates], epoch: u32) -> Option<Vec<Entry>> {
    let is_folded = |entry: &Entry| match entry.reset() {
        Some(reset) => reset.through.is_folded_in(epoch),
        None => entry.is_total() && entry.dot.is_folded_in(epoch),
    };
    let count_min = if duplicates.is_empty() { 2 } else { 1 };
    let has_parts =
        |counter: &[Entry]| counter.iter().filter(|e| is_folded(e)).count() >= count_min;
    if !entry::elements(entries).any(has_parts) {
        return None;
    }
    let mut folded = Vec::with_capacity(entries.len());
    for element in entry::elements(entries) {
        let total = Counter::new(element).folded_total(duplicates, epoch);
        folded.extend(element.iter().filter(|entry| !is_folded(entry)).cloned());
        total.into_iter().for_each(|total| entry::insert(&mut folded, total));
    }
    folded.shrink_to_fit();
    Some(folded)
}
