//! Requests that several nodes have served, as their records show them.

use std::{collections::BTreeMap, sync::Arc};

use crate::{Dot, entry::Entry, request_record::RequestRecord};

/// The updates by which several nodes have served one request. Together they count once, and not at all if a removal
/// has seen any of them.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Duplicates {
    /// At least two, in order.
    pub dots: Vec<Dot>,
    /// The updates that have replaced an entry that is later than the request's first update. Each stands in for that
    /// entry, so it keeps counting. Otherwise two requests that two nodes serve in opposite orders would cancel each other.
    pub stand_ins: Vec<Dot>,
    pub collection: Arc<str>,
    pub key: Arc<str>,
    pub field: Option<Arc<str>>,
    pub increment: Option<i64>,
}

impl Duplicates {
    /// The duplicates that the records under one idempotency key show.
    pub fn among(entries: &[Entry]) -> Vec<Self> {
        if entries.len() < 2 {
            return Vec::new();
        }
        let mut by_digest = BTreeMap::<_, Vec<_>>::new();
        for (entry, record) in entries.iter().filter_map(|entry| Some((entry, entry.record()?))) {
            by_digest.entry(record.digest).or_default().push((entry, record));
        }
        by_digest.values().filter_map(|records| Self::of(records)).collect()
    }

    fn of(records: &[(&Entry, &RequestRecord)]) -> Option<Self> {
        let [(_, record), _, ..] = records else { return None };
        let first_time = records.iter().map(|(entry, _)| entry.time).min()?;
        let stand_ins = records.iter().filter(|(_, record)| record.replaced_time >= first_time);
        Some(Self {
            dots: records.iter().map(|(entry, _)| entry.dot).collect(),
            stand_ins: stand_ins.map(|(entry, _)| entry.dot).collect(),
            collection: Arc::clone(&record.collection),
            key: Arc::clone(&record.key),
            field: record.field.clone(),
            increment: record.increment,
        })
    }
}
