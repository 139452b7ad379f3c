//! Webhooks: HTTP services that get the events of a type, as CloudEvents.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use crate::{
    Description, Effect, HttpRequest, KeyError, RecordedEvent, SubscriptionId, Term, TimestampMs,
    subscription::{EventDestination, EventList, Settings, check_events},
    timestamp,
};

/// A service that gets events of a type, as the type's manifest declares it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct Webhook {
    /// Where the events are sent.
    pub url: String,
    /// The names of the events.
    pub events: BTreeSet<String>,
    /// The name of the secret that signs the requests.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secret: Option<String>,

    /// Events that were recorded earlier are skipped.
    #[serde(default, skip_serializing_if = "Option::is_none", with = "timestamp::optional")]
    pub since: Option<TimestampMs>,
}

/// The JSON of the effect.
#[derive(Serialize)]
#[serde(rename_all = "kebab-case")]
struct WebhookRequest<'a> {
    method: &'a str,
    url: &'a str,
    headers: BTreeMap<&'a str, String>,
    body: Option<Box<RawValue>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    sign_with: Option<&'a str>,
    requires_success: bool,
}

impl EventDestination for Webhook {
    fn settings(&self) -> Settings<'_> {
        let (receiver, events) = (Some(&*self.url), EventList::Names(&self.events));
        Settings { kind: "webhook", receiver, events, since: self.since }
    }

    fn check(&self, description: &Description) -> Result<(), String> {
        check_events(&self.events, description)?;
        let request = HttpRequest::parse(&self.request(None).body);
        request.map(drop).map_err(|error| error.to_string())
    }

    fn effect(
        &self,
        _: &SubscriptionId,
        event: &RecordedEvent,
        term: Term,
    ) -> Result<Option<Effect>, KeyError> {
        Ok(Some(self.request(Some((event, term)))))
    }
}

impl Webhook {
    /// Sets the present URL and secret of a request that an earlier version of the webhook has created.
    pub fn update_request(&self, request: &mut HttpRequest) {
        if let Ok(url) = self.url.parse() {
            request.url = url;
        }
        request.signing_secret = self.secret.as_deref().map(Into::into);
    }

    /// The host that gets the events.
    pub(crate) fn host(&self) -> Option<String> {
        let url: http::Uri = self.url.parse().ok()?;
        url.host().map(str::to_ascii_lowercase)
    }

    fn request(&self, event: Option<(&RecordedEvent, Term)>) -> Effect {
        let mut headers = BTreeMap::from([("content-type", "application/cloudevents+json".into())]);
        headers.extend(event.map(|(event, term)| ("idempotency-key", event.id(term))));
        let request = WebhookRequest {
            method: "POST",
            url: &self.url,
            headers,
            body: event.map(|(event, _)| event.to_cloud_event()),
            sign_with: self.secret.as_deref(),
            requires_success: true,
        };
        let body = serde_json::to_vec(&request).expect("the keys are texts");
        Effect { kind: HttpRequest::KIND.to_owned(), body }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Event, EventKind, SequenceNumber};

    fn webhook(url: &str, event: &str) -> Webhook {
        let json = format!(r#"{{"url": "{url}", "events": ["{event}"], "secret": "orders"}}"#);
        serde_json::from_str(&json).expect("a webhook")
    }

    #[test]
    fn event_is_posted_as_a_cloud_event() {
        let event = RecordedEvent {
            from: "order/7".parse().expect("an address"),
            sequence: SequenceNumber(3),
            at: TimestampMs(0),
            event: Event { name: "placed".into(), body: b"{}".to_vec() },
        };
        let effect = webhook("https://a.example/hook", "placed").request(Some((&event, Term(1))));
        let request = HttpRequest::parse(&effect.body).expect("a request");
        assert_eq!((request.method.as_str(), request.host()), ("POST", "a.example"));
        assert_eq!(request.headers["idempotency-key"], "order/7/3");
        assert_eq!(request.headers["content-type"], "application/cloudevents+json");
        assert_eq!(request.signing_secret.as_deref(), Some("orders"));
        assert!(request.requires_success && request.body.starts_with(br#"{"specversion""#));
    }

    #[test]
    fn invalid_webhooks_are_refused() {
        let kind = EventKind {
            name: "placed".into(),
            summary: String::new(),
            content_type: String::new(),
            schema: None,
        };
        let description = Description { events: vec![kind], ..Description::default() };
        let check = |url, event| webhook(url, event).check(&description);
        assert_eq!(check("https://a.example/hook", "placed"), Ok(()));
        assert!(check("a.example", "placed").expect_err("no scheme").contains("url"));
        assert!(check("https://a.example", "paid").expect_err("unknown").contains("\"paid\""));
    }
}
