//! The keys of a collection, in the order of their bytes.

use std::{
    cmp::Ordering,
    ops::{Bound, Deref},
    sync::Arc,
};

use equivalent::{Comparable, Equivalent};
use imbl::OrdMap;

use crate::entry::Entry;

/// The bytes of a key that are in the tree's nodes.
const HEAD_BYTES: usize = 16;
/// The most entries that an edit copies. More of them are edited in place.
const FEW_MAX: usize = 8;

/// A persistent B-tree from keys to their entries.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct KeyMap(OrdMap<Key<Arc<str>>, Entries>);

/// The entries of a key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Entries {
    /// Most keys have very few entries. One allocation saves memory, and a cache miss in each read.
    Few(Arc<[Entry]>),
    Many(Arc<Vec<Entry>>),
}

/// With a million keys, following the pointer to a text is a cache miss. The head decides most comparisons without that.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Key<T> {
    head: [u8; HEAD_BYTES],
    text: T,
}

/// A key that is looked up.
struct Sought<'a>(Key<&'a str>);

impl KeyMap {
    pub fn len(&self) -> usize {
        self.0.len()
    }

    pub fn get(&self, key: &str) -> Option<&Entries> {
        self.0.get(&Sought(Key::new(key)))
    }

    /// Changes the entries of a key. A key without entries isn't stored.
    pub fn edit(&mut self, key: &Arc<str>, change: impl FnOnce(&mut Vec<Entry>)) {
        let sought = Sought(Key::new(key));
        if let Some(entries) = self.0.get_mut(&sought) {
            entries.edit(change);
            if entries.is_empty() {
                self.0.remove(&sought);
            }
            return;
        }
        let mut entries = Vec::new();
        change(&mut entries);
        if !entries.is_empty() {
            self.0.insert(Key::new(Arc::clone(key)), entries.into());
        }
    }

    pub fn iter(&self) -> impl Iterator<Item = (&Arc<str>, &[Entry])> {
        self.0.iter().map(|(key, entries)| (&key.text, &**entries))
    }

    pub fn iter_from<'a>(
        &'a self,
        start: Bound<&str>,
    ) -> impl Iterator<Item = (&'a Arc<str>, &'a [Entry])> + use<'a> {
        let range = (start.map(|key| Sought(Key::new(key))), Bound::Unbounded);
        self.0.range::<_, Sought<'_>>(range).map(|(key, entries)| (&key.text, &**entries))
    }
}

impl Entries {
    fn edit(&mut self, change: impl FnOnce(&mut Vec<Entry>)) {
        let mut entries = match self {
            Self::Few(entries) => entries.to_vec(),
            Self::Many(entries) => std::mem::take(Arc::make_mut(entries)),
        };
        change(&mut entries);
        *self = entries.into();
    }
}

impl From<Vec<Entry>> for Entries {
    fn from(entries: Vec<Entry>) -> Self {
        if entries.len() <= FEW_MAX {
            Self::Few(entries.into())
        } else {
            Self::Many(entries.into())
        }
    }
}

impl Deref for Entries {
    type Target = [Entry];

    fn deref(&self) -> &[Entry] {
        match self {
            Self::Few(entries) => entries,
            Self::Many(entries) => entries,
        }
    }
}

impl<T: AsRef<str>> Key<T> {
    fn new(text: T) -> Self {
        let mut head = [0; HEAD_BYTES];
        head.iter_mut().zip(text.as_ref().bytes()).for_each(|(place, byte)| *place = byte);
        Self { head, text }
    }

    fn order(&self, other: &Key<impl AsRef<str>>) -> Ordering {
        let (a, b) = (self.text.as_ref(), other.text.as_ref());
        u128::from_be_bytes(self.head).cmp(&u128::from_be_bytes(other.head)).then_with(|| {
            let is_prefix = a.len().min(b.len()) <= HEAD_BYTES;
            if is_prefix { a.len().cmp(&b.len()) } else { a.cmp(b) }
        })
    }
}

impl Ord for Key<Arc<str>> {
    fn cmp(&self, other: &Self) -> Ordering {
        self.order(other)
    }
}

impl PartialOrd for Key<Arc<str>> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Equivalent<Key<Arc<str>>> for Sought<'_> {
    fn equivalent(&self, key: &Key<Arc<str>>) -> bool {
        self.compare(key).is_eq()
    }
}

impl Comparable<Key<Arc<str>>> for Sought<'_> {
    fn compare(&self, key: &Key<Arc<str>>) -> Ordering {
        self.0.order(key)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Texts that often agree up to the end of the head, and beyond.
    fn text() -> impl Strategy<Value = String> {
        let end = prop::collection::vec(prop::sample::select(&['\0', 'a', 'é'][..]), 0..4);
        (13..18_usize, end).prop_map(|(length, end)| "a".repeat(length) + &String::from_iter(end))
    }

    proptest! {
        #[test]
        fn keys_have_the_order_of_their_texts(a in text(), b in text()) {
            prop_assert_eq!(Key::new(&a).order(&Key::new(&b)), a.cmp(&b));
        }
    }
}
