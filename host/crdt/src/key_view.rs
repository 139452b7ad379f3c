//! The value of a key, as it follows from the key's entries.

use std::{collections::BTreeSet, fmt::Write as _};

use crate::{
    Dot,
    counter::Counter,
    duplicates::Duplicates,
    entry::{self, Content, Entry},
};

/// A key in one copy.
#[derive(Clone, Copy)]
pub(crate) struct KeyView<'a> {
    pub entries: &'a [Entry],
    pub duplicates: &'a [Duplicates],
    pub epoch: u32,
}

impl<'a> KeyView<'a> {
    /// Whether an update of a set or register doesn't count, because one of its duplicates was removed or replaced.
    pub fn is_superseded(self, dot: Dot) -> bool {
        let is_missing = |dot: &Dot| self.entries.iter().all(|entry| entry.dot != *dot);
        self.duplicates.iter().any(|request| {
            request.increment.is_none()
                && request.dots.contains(&dot)
                && !request.stand_ins.contains(&dot)
                && request.dots.iter().any(is_missing)
        })
    }

    /// The entries of an element that count towards its value.
    fn counting(self, element: &'a [Entry]) -> impl Iterator<Item = &'a Entry> {
        let counter = Counter::new(element);
        element.iter().filter(move |entry| match entry.content {
            Content::Total { .. } | Content::Reset(_) => counter.rest(entry).is_some(),
            _ => !self.is_superseded(entry.dot),
        })
    }

    /// The entry that decides when an element expires, and the value of a register. `None` if the element was removed.
    pub fn latest(self, element: &'a [Entry]) -> Option<&'a Entry> {
        self.counting(element).max_by_key(|entry| (entry.time, entry.dot))
    }

    pub fn counter_value(self, element: &[Entry]) -> i128 {
        Counter::new(element).value(self.duplicates, self.epoch)
    }

    /// The value as JSON. `None` if all elements were removed, or have expired.
    pub fn json(self, now_ms: u64) -> Option<String> {
        // Handlers read this case most often.
        if let ([entry @ Entry { field: None, .. }], []) = (self.entries, self.duplicates) {
            match &entry.content {
                _ if entry.is_expired(now_ms) => return None,
                Content::Total { amount, .. } => return Some(amount.to_string()),
                Content::Register(value) => return Some(value.as_ref().to_owned()),
                Content::Flag(flag) => return Some(flag.to_string()),
                _ => {}
            }
        }
        let mut json = String::new();
        for entries in self.entries.chunk_by(|a, b| a.field == b.field) {
            let Some(value) = self.field_json(entries, now_ms) else { continue };
            let Some(field) = entries.first()?.field.as_deref() else { return Some(value) };
            let separator = if json.is_empty() { '{' } else { ',' };
            let _ = write!(json, "{separator}{}:{value}", serde_json::Value::from(field));
        }
        (!json.is_empty()).then(|| json + "}")
    }

    fn field_json(self, entries: &'a [Entry], now_ms: u64) -> Option<String> {
        let mut present = entry::elements(entries).filter_map(|element| {
            Some((element, self.latest(element).filter(|latest| !latest.is_expired(now_ms))?))
        });
        let (element, latest) = present.next()?;
        Some(match &latest.content {
            Content::Total { .. } => self.counter_value(element).to_string(),
            Content::Flag(_) => {
                let mut flags = self.counting(element);
                flags.any(|flag| flag.content == Content::Flag(true)).to_string()
            }
            Content::Register(value) => value.as_ref().to_owned(),
            Content::MultiValue(_) => {
                let values = self.counting(element).filter_map(|entry| match &entry.content {
                    Content::MultiValue(value) => Some(&**value),
                    _ => None,
                });
                array(values.collect::<BTreeSet<_>>())
            }
            Content::Member(first) => {
                let others = present.filter_map(|(_, latest)| latest.member());
                array([first].into_iter().chain(others).map(|member| &**member))
            }
            Content::Reset(_) | Content::Request(_) | Content::Completion(_) => return None,
        })
    }
}

fn array<'a>(items: impl IntoIterator<Item = &'a str>) -> String {
    format!("[{}]", Vec::from_iter(items).join(","))
}
