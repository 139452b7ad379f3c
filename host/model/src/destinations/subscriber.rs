//! Subscribers: entities that get the events of other types as commands.

use std::collections::BTreeMap;

use base64::{Engine as _, engine::general_purpose::STANDARD};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use crate::{
    Description, Effect, EntityId, EntityType, KeyError, Message, RecordedEvent, SubscriptionId,
    Term, TimestampMs,
    subscription::{EventDestination, EventList, Settings},
    timestamp,
};

/// A subscription of a type to the events of another one, as the manifest declares it. Each event is sent to one
/// entity.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct Subscription {
    /// The type whose events are sent.
    #[serde(rename = "type")]
    pub source: EntityType,
    /// The names of the events, each with the command that it causes.
    pub events: BTreeMap<String, String>,
    /// The field of the event that has the id of the receiver, or a path such as `customer.id`. Without it, the
    /// receiver has the same id as the entity that recorded the event.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,

    /// Events that were recorded earlier are skipped.
    #[serde(default, skip_serializing_if = "Option::is_none", with = "timestamp::optional")]
    pub since: Option<TimestampMs>,
}

/// The JSON of the effect.
#[derive(Serialize)]
#[serde(rename_all = "kebab-case")]
struct EventMessageBody<'a> {
    to: String,
    command: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    body: Option<&'a RawValue>,
    #[serde(skip_serializing_if = "Option::is_none")]
    body_base64: Option<String>,
}

impl EventDestination for Subscription {
    fn settings(&self) -> Settings<'_> {
        let (receiver, events) = (None, EventList::Commands(&self.events));
        Settings { kind: "subscription", receiver, events, since: self.since }
    }

    fn check(&self, description: &Description) -> Result<(), String> {
        if self.events.is_empty() {
            return Err("events must name at least one event, with its command".into());
        }
        if self.key.is_some() && self.events.contains_key(crate::Event::DELETED) {
            return Err(
                "@deleted has no fields, so it can't have a key: give it a subscription of its own"
                    .into(),
            );
        }
        let mut commands = self.events.values();
        match commands.find(|command| description.command(command).is_none()) {
            Some(unknown) => Err(format!("the component has no command {unknown:?}")),
            None => Ok(()),
        }
    }

    fn effect(
        &self,
        id: &SubscriptionId,
        recorded: &RecordedEvent,
        _: Term,
    ) -> Result<Option<Effect>, KeyError> {
        let RecordedEvent { from, event, .. } = recorded;
        let Some(command) = self.events.get(&event.name) else { return Ok(None) };
        let receiver = match &self.key {
            None => from.id.clone(),
            Some(key) => receiver_id(&event.body, key)?,
        };
        let json = serde_json::from_slice::<&RawValue>(&event.body).ok();
        let body = EventMessageBody {
            to: format!("{}/{receiver}", id.subscriber()),
            command,
            body: json,
            body_base64: json.is_none().then(|| STANDARD.encode(&event.body)),
        };
        let body = serde_json::to_vec(&body).expect("the keys are texts");
        Ok(Some(Effect { kind: Message::KIND.to_owned(), body }))
    }
}

/// The entity id in a field of an event. A number counts as its text.
fn receiver_id(body: &[u8], key: &str) -> Result<EntityId, KeyError> {
    let value = field(body, key).filter(|value| *value != "null");
    let value = value.ok_or_else(|| KeyError::Missing(key.into()))?;
    let invalid = |reason: String| KeyError::Invalid(key.into(), reason);
    let id = match value.starts_with(|first: char| first == '-' || first.is_ascii_digit()) {
        true => value.to_owned(),
        false => serde_json::from_str(value)
            .map_err(|_| invalid("it is neither a string nor a number".into()))?,
    };
    EntityId::new(&id).map_err(|error| invalid(error.to_string()))
}

/// The JSON of a field. Dots lead into nested objects, unless a field has the dots in its name.
fn field<'a>(mut object: &'a [u8], mut path: &str) -> Option<&'a str> {
    loop {
        let fields: BTreeMap<String, &'a RawValue> = serde_json::from_slice(object).ok()?;
        if let Some(value) = fields.get(path).copied() {
            return Some(value.get());
        }
        let (outer, rest) = path.split_once('.')?;
        (object, path) = (fields.get(outer).copied()?.get().as_bytes(), rest);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{DeployedSubscription, Destination, Event, SequenceNumber};

    fn subscription(key: Option<&str>) -> Subscription {
        Subscription {
            source: EntityType::new("order").expect("a type"),
            events: [("placed".to_owned(), "add-order".to_owned())].into(),
            key: key.map(str::to_owned),

            since: None,
        }
    }

    fn effect(subscription: Subscription, event: &str, body: &str) -> Option<Effect> {
        let event = RecordedEvent {
            from: "order/7".parse().expect("an address"),
            sequence: SequenceNumber(1),
            at: TimestampMs(1_000),
            event: Event { name: event.into(), body: body.into() },
        };
        let subscription = DeployedSubscription {
            id: "customer/orders".into(),
            source: subscription.source.clone(),
            destination: Destination::Entities(subscription),
            control: Default::default(),
        };
        subscription.effect(&event, crate::Term(1), &crate::EventNames::default()).ok()?
    }

    fn message(key: Option<&str>, event: &str, body: &str) -> Option<Message> {
        let effect = effect(subscription(key), event, body)?;
        Some(Message::parse(&effect.body).expect("a valid message"))
    }

    #[test]
    fn events_before_the_start_are_skipped() {
        let is_sent = |since: &str| {
            let json = format!(
                r#"{{"type": "order", "events": {{"placed": "add"}}, "since": "{since}"}}"#
            );
            effect(serde_json::from_str(&json).expect("a subscription"), "placed", "{}").is_some()
        };
        assert!(is_sent("1970-01-01T00:00:01Z") && !is_sent("1970-01-01T00:00:01.001Z"));
    }

    #[test]
    fn event_is_sent_to_the_entity_that_its_key_names() {
        let sent = message(Some("customer"), "placed", r#"{"customer": "ann", "total": 1.50}"#);
        let sent = sent.expect("a message");
        assert_eq!((&*sent.to.to_string(), &*sent.command), ("customer/ann", "add-order"));
        assert_eq!(sent.body, r#"{"customer": "ann", "total": 1.50}"#);
        let receiver = |key, body| message(key, "placed", body).map(|sent| sent.to.to_string());
        assert_eq!(
            receiver(Some("customer"), r#"{"customer": 98765432109876543210}"#).as_deref(),
            Some("customer/98765432109876543210")
        );
        assert_eq!(receiver(None, "{}").as_deref(), Some("customer/7"));
    }

    #[test]
    fn key_with_dots_names_a_nested_field() {
        let receiver = |body: &str| receiver_id(body.as_bytes(), "a.b").map(|id| id.to_string());
        assert_eq!(receiver(r#"{"a": {"b": "ann"}}"#), Ok("ann".into()));
        assert_eq!(receiver(r#"{"a": {"b": "ann"}, "a.b": 7}"#), Ok("7".into()));
        for body in [r#"{"a": {"b": null}}"#, r#"{"a": "b"}"#, r#"{"b": 1}"#] {
            assert_eq!(receiver(body), Err(KeyError::Missing("a.b".into())), "{body}");
        }
        assert!(matches!(receiver(r#"{"a": {"b": {}}}"#), Err(KeyError::Invalid(..))));
    }

    #[test]
    fn other_events_and_those_without_a_valid_key_are_skipped() {
        assert_eq!(message(None, "paid", "{}"), None);
        for body in
            ["{}", r#"{"customer": null}"#, r#"{"customer": ""}"#, "7", "", r#"{"customer": [1]}"#]
        {
            assert_eq!(message(Some("customer"), "placed", body), None, "{body}");
        }
    }

    #[test]
    fn body_that_is_no_json_is_sent_as_bytes() {
        assert_eq!(message(None, "placed", "\u{1}").expect("a message").body, "\u{1}");
    }
}
