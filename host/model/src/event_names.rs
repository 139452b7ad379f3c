//! The names of a type's events. A renamed event keeps its earlier names as aliases.
//!
//! The contract has no field for aliases. An SDK describes an alias as a kind of event whose summary begins with
//! `Alias of NAME.`

use std::{collections::BTreeMap, sync::Arc};

use crate::{Description, Event, TypeVersion};

const ALIAS_PREFIX: &str = "Alias of ";

/// What a node knows about the names of a type's events. The default is that of a type that the node has not loaded yet.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct EventNames {
    /// For each described name, all names of the same event. The current name is the first.
    synonyms: BTreeMap<String, Arc<[String]>>,
    /// The newest version that the node knows of. A later version may have further names.
    newest_version: TypeVersion,
}

impl EventNames {
    /// The names in the description of the deployed version. After a rollback, `newest_version` is another version.
    #[must_use]
    pub fn new(description: &Description, newest_version: TypeVersion) -> Self {
        let mut events = BTreeMap::<&str, Vec<String>>::new();
        for kind in &description.events {
            let current = kind.summary.strip_prefix(ALIAS_PREFIX);
            let current = current.and_then(|rest| Some(rest.split_once('.')?.0));
            match current.filter(|current| description.has_event(current)) {
                Some(current) => events.entry(current).or_default().push(kind.name.clone()),
                None => events.entry(&kind.name).or_default().insert(0, kind.name.clone()),
            }
        }
        let mut synonyms = BTreeMap::new();
        for names in events.into_values().map(Arc::<[String]>::from) {
            synonyms.extend(names.iter().map(|name| (name.clone(), Arc::clone(&names))));
        }
        Self { synonyms, newest_version }
    }

    /// The names of a type that was undeployed. The type has no description, and so no aliases.
    #[must_use]
    pub fn of_undeployed_type() -> Self {
        Self { synonyms: BTreeMap::new(), newest_version: TypeVersion(u32::MAX) }
    }

    /// Whether the other names of an event that a version has recorded are known. If not, a reader must not skip the
    /// event. The reader waits until the node has loaded that version.
    #[must_use]
    pub fn knows(&self, stored: &str, version: TypeVersion) -> bool {
        version <= self.newest_version
            || self.synonyms.contains_key(stored)
            || stored == Event::DELETED
    }

    /// The other names of an event.
    pub fn others<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a str> {
        let names = self.synonyms.get(name).into_iter().flat_map(|names| names.iter());
        names.map(String::as_str).filter(move |other| *other != name)
    }

    /// The name under which a reader gets a stored event. A reader that lists several names of the event gets it once.
    pub fn resolve<'a>(
        &'a self,
        stored: &'a str,
        is_read: impl Fn(&str) -> bool,
    ) -> Option<&'a str> {
        if is_read(stored) { Some(stored) } else { self.others(stored).find(|name| is_read(name)) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::EventKind;

    fn names() -> EventNames {
        let kind = |(name, summary): (&str, &str)| EventKind {
            name: name.into(),
            summary: summary.into(),
            content_type: String::new(),
            schema: None,
        };
        let events = [
            ("posted", "Alias of shipped."),
            ("shipped", "It has left."),
            ("sent", "Alias of shipped. It has left."),
            ("named", "Alias of a user was set."),
        ];
        let description = Description { events: events.map(kind).into(), ..Description::default() };
        EventNames::new(&description, TypeVersion(2))
    }

    #[test]
    fn reader_gets_an_event_under_the_name_that_it_lists() {
        let names = names();
        for (stored, listed, expected) in [
            ("sent", &["shipped"][..], Some("shipped")),
            ("shipped", &["sent"], Some("sent")),
            ("posted", &["sent"], Some("sent")),
            ("posted", &["sent", "shipped"], Some("shipped")),
            ("sent", &["sent", "shipped"], Some("sent")),
            ("named", &["shipped"], None),
            ("removed", &["removed"], Some("removed")),
        ] {
            assert_eq!(names.resolve(stored, |name| listed.contains(&name)), expected, "{stored}");
        }
    }

    #[test]
    fn new_name_of_a_later_version_is_unknown() {
        assert!(!names().knows("dispatched", TypeVersion(3)));
        assert!(names().knows("shipped", TypeVersion(3)));
        assert!(names().knows("removed", TypeVersion(1)));
        assert!(!EventNames::default().knows("shipped", TypeVersion(1)));
        assert!(EventNames::of_undeployed_type().knows("shipped", TypeVersion(9)));
    }
}
