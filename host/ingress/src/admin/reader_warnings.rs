//! Checks the readers of events against the schemas of the deployed types: views, subscriptions, webhooks, consumer
//! groups and public streams.
//!
//! All findings are warnings. A type may be deployed after its readers, and earlier versions may have had other events.

use std::{collections::BTreeSet, sync::Arc};

use stead_api::{DeployedType, SourceField, ViewStatus};
use stead_model::{
    DeployedSubscription, Destination, Event, EventKind, EventNames, Subscription, SubscriptionId,
};
use stead_schemas::{Shape, compatibility, event_fields};

/// The most warnings about one view or one deployment.
const WARNINGS_MAX: usize = 50;
/// The most fields that a warning lists.
const LISTED_FIELDS_MAX: usize = 12;

/// The deployed types.
#[derive(Clone, Copy)]
pub struct Types<'a>(pub &'a [Arc<DeployedType>]);

impl<'a> Types<'a> {
    /// The names in a view that the types lack.
    pub fn check_view(self, view: &ViewStatus) -> Vec<String> {
        self.check_view_for(view, |_| true)
    }

    /// What a type's deployment means for the readers of its events, and for its own subscriptions.
    pub fn check_deployment(
        self,
        previous: Option<&DeployedType>,
        new: &DeployedType,
        views: &[ViewStatus],
    ) -> Vec<String> {
        let name = new.manifest.entity_type.as_str();
        let mut warnings = Vec::new();
        for view in views {
            let mut found = self.check_view_for(view, |source| source == name);
            found.extend(previous.map(|old| missed_events(view, old, new)).unwrap_or_default());
            warnings.extend(found.iter().map(|found| format!("the view {}: {found}", view.name)));
        }
        let subscriptions: Vec<_> =
            self.0.iter().flat_map(|deployed| deployed.deployed_subscriptions()).collect();
        for DeployedSubscription { id, source, destination, .. } in &subscriptions {
            if let Destination::Entities(subscription) = destination
                && [source.as_str(), id.subscriber()].contains(&name)
            {
                let found = self.check_subscription(id, subscription).into_iter();
                warnings.extend(found.map(|found| format!("the subscription {id}: {found}")));
            }
        }
        if let Some(previous) = previous {
            let readers = Readers::of(new, &subscriptions, views);
            warnings.extend(readers.changed_events(previous, new));
            warnings.extend(readers.unmarked_aliases(previous, new));
        }
        warnings.truncate(WARNINGS_MAX);
        warnings
    }

    fn check_view_for(self, view: &ViewStatus, is_checked: impl Fn(&str) -> bool) -> Vec<String> {
        let is_checked =
            |event: &String| event.split_once('/').is_some_and(|(of, _)| is_checked(of));
        let events = view.source_events.iter().filter(|event| is_checked(event));
        let events = events.filter_map(|event| match self.find_event(event) {
            Ok(_) if view.follows_aliases => None,
            Ok(_) => self.unread_alias(view, event),
            Err(warning) => warning,
        });
        let fields = view.source_fields.iter().filter(|field| field.events.iter().any(is_checked));
        events
            .chain(fields.filter_map(|field| self.missing_field(field)))
            .take(WARNINGS_MAX)
            .collect()
    }

    fn find(self, name: &str) -> Option<&'a DeployedType> {
        self.0.iter().map(Arc::as_ref).find(|one| one.manifest.entity_type.as_str() == name)
    }

    /// Finds `TYPE/EVENT`. The error has a warning, unless the host itself defines the event.
    fn find_event(self, event: &str) -> Result<&'a EventKind, Option<String>> {
        let Some((source, name)) = event.split_once('/') else { return Err(None) };
        let warning = |reason: String| Some(format!("it reads {event}, but {reason}"));
        let deployed = self.find(source);
        let deployed =
            deployed.ok_or_else(|| warning(format!("the type {source} is not deployed")))?;
        let unknown = || warning(format!("`stead ls {source}` lists no such event"));
        kind_of(deployed, name).ok_or_else(|| unknown().filter(|_| name != Event::DELETED))
    }

    fn unread_alias(self, view: &ViewStatus, event: &str) -> Option<String> {
        let (source, name) = event.split_once('/')?;
        let names = names_of(self.find(source)?);
        let mut others = names.others(name).map(|other| format!("{source}/{other}"));
        let other = others.find(|other| !view.source_events.contains(other))?;
        Some(format!(
            "it reads {event}, but misses those stored as {other}; add that name to its header"
        ))
    }

    /// A statement for several events may read a field that only some of them have.
    fn missing_field(self, SourceField { events, path, line }: &SourceField) -> Option<String> {
        let kinds: Vec<_> = events.iter().filter_map(|event| self.find_event(event).ok()).collect();
        let is_deletion =
            |event: &&String| event.split_once('/').is_some_and(|(_, name)| name == Event::DELETED);
        let described = kinds.len() + events.iter().filter(is_deletion).count();
        let is_missing = |kind: &&EventKind| event_fields::find(kind, path).is_empty();
        (described == events.len() && kinds.iter().all(is_missing)).then(|| {
            let (events, known) = (events.join(", "), known_fields(&kinds));
            format!("line {line}: {path} is null, because it is no field of {events}{known}")
        })
    }

    fn check_subscription(self, id: &SubscriptionId, subscription: &Subscription) -> Vec<String> {
        let mut warnings = Vec::new();
        for (name, command) in &subscription.events {
            let event = format!("{}/{name}", subscription.source);
            let kind = match self.find_event(&event) {
                Ok(kind) => kind,
                Err(warning) => {
                    warnings.extend(warning);
                    continue;
                }
            };
            let key =
                subscription.key.as_ref().and_then(|key| Some((key, key_problem(kind, key)?)));
            warnings.extend(
                key.map(|(key, why)| format!("it skips each {event}: the key {key} {why}")),
            );
            let operation =
                self.find(id.subscriber()).and_then(|own| own.description.command(command));
            let conflict = operation
                .and_then(|operation| compatibility::conflict_with_command(kind, operation));
            warnings.extend(
                conflict.map(|why| format!("the command {command} may refuse {event}: {why}")),
            );
        }
        warnings
    }
}

/// The names of a type's events that have readers.
struct Readers {
    /// Those that webhooks, consumer groups and public streams send to other systems.
    external: BTreeSet<String>,
    /// Those of views and subscriptions.
    internal: BTreeSet<String>,
}

impl Readers {
    fn of(
        source: &DeployedType,
        subscriptions: &[DeployedSubscription],
        views: &[ViewStatus],
    ) -> Self {
        let name = &source.manifest.entity_type;
        let internal = views.iter().flat_map(|view| events_of(view, source)).map(Into::into);
        let mut readers =
            Self { external: source.manifest.public_events.clone(), internal: internal.collect() };
        for subscription in subscriptions.iter().filter(|one| one.source == *name) {
            let events = match subscription.destination.is_external() {
                true => &mut readers.external,
                false => &mut readers.internal,
            };
            events.extend(subscription.events().into_iter().cloned());
        }
        readers
    }

    /// Other systems have no schema here, so they count as readers of the whole event.
    fn changed_events(&self, previous: &DeployedType, new: &DeployedType) -> Vec<String> {
        let changed = self.external.iter().filter_map(|name| {
            let conflict = compatibility::conflict_with_readers(
                kind_of(previous, name)?,
                kind_of(new, name)?,
            )?;
            Some(format!("other systems get the event {name}, which has changed: {conflict}"))
        });
        changed.collect()
    }

    /// An SDK that doesn't mark aliases describes them as equal events, right behind the new name.
    fn unmarked_aliases(&self, previous: &DeployedType, new: &DeployedType) -> Vec<String> {
        let pairs = new.description.events.iter().zip(new.description.events.iter().skip(1));
        let pairs = pairs.filter(|(added, old)| {
            let is_read = |name| self.internal.contains(name) || self.external.contains(name);
            (&added.summary, &added.schema) == (&old.summary, &old.schema)
                && kind_of(previous, &added.name).is_none()
                && kind_of(previous, &old.name).is_some()
                && is_read(&old.name)
                && !is_read(&added.name)
        });
        let warnings = pairs.map(|(EventKind { name: added, .. }, EventKind { name: old, .. })| {
            format!(
                "the readers of {old} don't get {added}. If {added} is its new name, run `stead sdk update`, \
                 so that the component declares the alias"
            )
        });
        warnings.collect()
    }
}

/// A view that named an event before its rename has skipped the events under the old name.
fn missed_events(view: &ViewStatus, previous: &DeployedType, new: &DeployedType) -> Vec<String> {
    let (before, after) = (names_of(previous), names_of(new));
    let read: BTreeSet<&str> = events_of(view, new).collect();
    let is_applied =
        |names: &EventNames, name: &str| names.resolve(name, |name| read.contains(name)).is_some();
    let stored = previous.description.events.iter().map(|kind| kind.name.as_str());
    let missed = stored.filter(|name| {
        view.follows_aliases && is_applied(&after, name) && !is_applied(&before, name)
    });
    let warning = |name| {
        format!("it has skipped the events stored as {name}; change a comment and deploy it again")
    };
    missed.map(warning).collect()
}

/// Why a key never names a receiver.
fn key_problem(kind: &EventKind, key: &str) -> Option<String> {
    let shapes = event_fields::find(kind, key);
    let is_no_id = |shape: &Shape| {
        matches!(
            shape,
            Shape::Null | Shape::Boolean | Shape::List(..) | Shape::Map(_) | Shape::Object(_)
        )
    };
    match shapes.is_empty() {
        true => Some(format!("is no field of the event{}", known_fields(&[kind]))),
        false => shapes.iter().all(is_no_id).then(|| "is neither a string nor a number".into()),
    }
}

fn known_fields(kinds: &[&EventKind]) -> String {
    let names: BTreeSet<String> = kinds.iter().flat_map(|kind| event_fields::names(kind)).collect();
    let more = if names.len() > LISTED_FIELDS_MAX { ", …" } else { "" };
    let listed: Vec<String> = names.into_iter().take(LISTED_FIELDS_MAX).collect();
    if listed.is_empty() {
        String::new()
    } else {
        format!(" (fields: {}{more})", listed.join(", "))
    }
}

/// The names of a type's events in a view.
fn events_of<'a>(view: &'a ViewStatus, source: &'a DeployedType) -> impl Iterator<Item = &'a str> {
    let events = view.source_events.iter().filter_map(|event| event.split_once('/'));
    events.filter(|(of, _)| *of == source.manifest.entity_type.as_str()).map(|(_, name)| name)
}

fn kind_of<'a>(deployed: &'a DeployedType, name: &str) -> Option<&'a EventKind> {
    deployed.description.events.iter().find(|kind| kind.name == name)
}

fn names_of(deployed: &DeployedType) -> EventNames {
    EventNames::new(&deployed.description, deployed.version)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};
    use stead_model::{ComponentHash, Description, Operation, TimestampMs, TypeVersion};

    use super::*;

    fn object(fields: &[&str]) -> Option<String> {
        let properties: Value =
            fields.iter().map(|name| (*name, json!({"type": "string"}))).collect();
        let schema = json!({"type": "object", "properties": properties, "required": fields, "additionalProperties": false});
        Some(schema.to_string())
    }

    /// A type with events, each with its summary and fields. Its command `add` takes the field `a`.
    fn deployed(manifest: Value, events: &[(&str, &str, &[&str])]) -> Arc<DeployedType> {
        let json = || "application/json".to_owned();
        let events = events.iter().map(|(name, summary, fields)| EventKind {
            name: (*name).into(),
            summary: (*summary).into(),
            content_type: json(),
            schema: object(fields),
        });
        let add = Operation {
            name: "add".into(),
            summary: String::new(),
            request_type: json(),
            request_schema: object(&["a"]),
            reply_type: String::new(),
            reply_schema: None,
        };
        Arc::new(DeployedType {
            manifest: serde_json::from_value(manifest).expect("a manifest"),
            version: TypeVersion(1),
            component: ComponentHash([0; 32]),
            component_bytes: 0,
            deployed_at: TimestampMs(0),
            description: Description {
                commands: vec![add],
                events: events.collect(),
                ..Default::default()
            },
            subscription_controls: Default::default(),
        })
    }

    fn view(events: &[&str], path: &str, follows_aliases: bool) -> ViewStatus {
        let status = json!({
            "name": "v", "version": 1, "state": "ready", "queries": [], "events": 0, "failed-entities": 0,
            "source-events": events, "source-fields": [{"events": events, "path": path, "line": 3}],
            "follows-aliases": follows_aliases,
        });
        serde_json::from_value(status).expect("a status")
    }

    #[track_caller]
    fn check(warnings: &[String], expected: &[&str]) {
        assert_eq!(warnings.len(), expected.len(), "{warnings:#?}");
        for (warning, expected) in warnings.iter().zip(expected) {
            assert!(warning.contains(expected), "{warning}");
        }
    }

    #[test]
    fn view_is_checked_against_the_schemas() {
        let events = [("x", "", &["a"][..]), ("old", "Alias of x.", &["a"]), ("y", "", &[])];
        let types = [deployed(json!({"type": "s"}), &events)];
        for (view, expected) in [
            (view(&["s/x", "s/y"], "a", true), &[][..]),
            (
                view(&["s/x"], "b", true),
                &["line 3: b is null, because it is no field of s/x (fields: a)"],
            ),
            (view(&["s/z", "t/x"], "a", true), &["no such event", "t is not deployed"]),
            (view(&["s/x"], "a", false), &["misses those stored as s/old"]),
            (view(&["s/x", "s/old"], "a", false), &[]),
        ] {
            check(&Types(&types).check_view(&view), expected);
        }
    }

    #[test]
    fn new_version_is_checked_against_its_readers() {
        let manifest = json!({"type": "s", "public-events": ["x"]});
        let previous = deployed(manifest.clone(), &[("x", "", &["a"])]);
        let subscription = json!({"type": "s", "key": "a", "events": {"x": "add"}});
        let subscriber =
            deployed(json!({"type": "t", "subscriptions": {"all": subscription}}), &[]);
        let renamed = [("y", "", &["a"][..]), ("x", "Alias of y.", &["a"])];
        let lost = [
            "the view v: line 3",
            "t/all: it skips each s/x",
            "may refuse",
            "body.a can now be missing",
        ];
        for (events, read, expected) in [
            (&renamed[..], "s/x", &[][..]),
            (&renamed, "s/y", &["has skipped the events stored as x"]),
            (&[("y", "", &["a"]), ("x", "", &["a"])], "s/x", &["the readers of x don't get y"]),
            (
                &[("x", "", &["a", "b"])],
                "s/x",
                &["add may refuse s/x: event.b is unknown to the command"],
            ),
            (&[("x", "", &["b"])], "s/x", &lost),
        ] {
            let new = deployed(manifest.clone(), events);
            let types = [Arc::clone(&new), Arc::clone(&subscriber)];
            let views = [view(&[read], "a", true)];
            check(&Types(&types).check_deployment(Some(&previous), &new, &views), expected);
        }
    }
}
