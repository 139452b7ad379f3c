//! Which events a reader of the merged feed gets, and under which names.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use http::StatusCode;
use stead_api::{FeedEvent, Service};
use stead_model::{EntityType, Event, EventNames};

use super::{PageParameters, malformed, unavailable};
use crate::problem::Problem;

/// Who reads.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Audience {
    /// Gets only public events.
    Callers,
    /// Gets all events.
    Operators,
}

/// The events that a request selects.
pub struct EventSelection {
    audience: Audience,
    /// All, if it is empty.
    types: BTreeSet<EntityType>,
    /// The names of events, each for one type or for any. All, if it is empty.
    names: Vec<(Option<EntityType>, String)>,
    has_deletions: bool,
}

/// The selection for the events of one type, by its present version.
struct TypeSelection {
    all_names: Arc<EventNames>,
    /// `None` stands for all names.
    read: Option<BTreeSet<String>>,
}

impl EventSelection {
    /// Checks the names of the events. The types must exist.
    pub fn new(
        service: &dyn Service,
        audience: Audience,
        types: BTreeSet<EntityType>,
        parameters: &PageParameters,
    ) -> Result<Self, Problem> {
        let listed = parameters.events.iter().flat_map(|text| text.split(','));
        let names: Vec<_> = listed.map(split_name).collect();
        let selection = Self { audience, types, names, has_deletions: parameters.deletions };
        for (entity_type, name) in &selection.names {
            selection.check_name(service, entity_type.as_ref(), name)?;
        }
        if selection.has_deletions {
            for entity_type in &selection.types {
                selection.check_name(service, Some(entity_type), Event::DELETED)?;
            }
        }
        Ok(selection)
    }

    pub fn types(&self) -> &BTreeSet<EntityType> {
        &self.types
    }

    /// Refuses a name that selects nothing. Otherwise the cursor would pass the events that the reader has meant.
    fn check_name(
        &self,
        service: &dyn Service,
        only: Option<&EntityType>,
        name: &str,
    ) -> Result<(), Problem> {
        let deployed = service.types();
        let has_name = |entity_type: &EntityType| {
            let found = deployed.iter().find(|one| one.manifest.entity_type == *entity_type);
            // The events of an undeployed type are not described.
            found.is_none_or(|found| match self.audience {
                Audience::Callers => found.manifest.public_events.contains(name),
                Audience::Operators => name == Event::DELETED || found.description.has_event(name),
            })
        };
        let all = deployed.iter().map(|one| &one.manifest.entity_type);
        let mut selected = self.types.iter().chain(all.filter(|_| self.types.is_empty()));
        if selected.any(|one| only.is_none_or(|only| only == one) && has_name(one)) {
            return Ok(());
        }
        let kind = if self.audience == Audience::Callers { "public event" } else { "event" };
        let name: String = name.chars().take(80).collect();
        let of = only.map_or_else(|| "a selected type".to_owned(), ToString::to_string);
        Err(malformed(format!("{name:?} is no {kind} of {of}, or that type is not selected")))
    }

    /// Removes the other events. A renamed event gets the name that the reader knows.
    pub fn apply(&self, service: &dyn Service, events: &mut Vec<FeedEvent>) -> Result<(), Problem> {
        let mut types = BTreeMap::new();
        for FeedEvent { address, event, .. } in events.iter() {
            let entity_type = &address.entity_type;
            if !types.contains_key(entity_type) {
                types.insert(entity_type.clone(), self.of_type(service, entity_type)?);
            }
            // An unknown name may be a new name of a selected event.
            let is_unknown = |of: &TypeSelection| {
                of.read.is_some() && !of.all_names.knows(&event.name, event.version)
            };
            if types.get(entity_type).is_some_and(is_unknown) {
                let reason =
                    format!("this node has not loaded the newest version of {entity_type}");
                return Err(unavailable(reason));
            }
        }
        events.retain_mut(|FeedEvent { address, event, .. }| {
            let Some(TypeSelection { all_names, read: Some(read) }) =
                types.get(&address.entity_type)
            else {
                return self.has_deletions || event.name != Event::DELETED;
            };
            let Some(name) = all_names.resolve(&event.name, |name| read.contains(name)) else {
                return false;
            };
            if name != event.name {
                event.name = name.to_owned();
            }
            true
        });
        Ok(())
    }

    fn of_type(
        &self,
        service: &dyn Service,
        entity_type: &EntityType,
    ) -> Result<TypeSelection, Problem> {
        let listed =
            self.names.iter().filter(|(of, _)| of.as_ref().is_none_or(|of| of == entity_type));
        let mut read: BTreeSet<_> = listed.map(|(_, name)| name.clone()).collect();
        read.extend(self.has_deletions.then(|| Event::DELETED.to_owned()));
        let read = match self.audience {
            Audience::Operators => (!self.names.is_empty()).then_some(read),
            Audience::Callers => {
                // A deployment may have changed them while the request waited.
                let public = public_events(service, entity_type);
                let mut public = public.ok_or_else(|| no_public_events(entity_type.as_str()))?;
                let is_implied = |name: &str| self.names.is_empty() && name != Event::DELETED;
                public.retain(|name| read.contains(name) || is_implied(name));
                Some(public)
            }
        };
        Ok(TypeSelection { all_names: service.event_names(entity_type), read })
    }
}

/// Splits `TYPE/NAME`. Any other text is only a name.
fn split_name(text: &str) -> (Option<EntityType>, String) {
    let parts = text.split_once('/').and_then(|(of, name)| Some((of.parse().ok()?, name)));
    parts.map_or_else(|| (None, text.to_owned()), |(of, name)| (Some(of), name.to_owned()))
}

/// The names of a type's public events. `None` if it has none, or isn't deployed.
pub fn public_events(service: &dyn Service, entity_type: &EntityType) -> Option<BTreeSet<String>> {
    let types = service.types();
    let deployed = types.iter().find(|one| one.manifest.entity_type == *entity_type)?;
    Some(deployed.manifest.public_events.clone()).filter(|names| !names.is_empty())
}

pub fn no_public_events(name: &str) -> Problem {
    let name: String = name.chars().take(80).collect();
    let detail = format!("{name:?} is no deployed type with `public-events` in its entity.toml");
    Problem::new(StatusCode::NOT_FOUND, "no-public-events", detail)
}
