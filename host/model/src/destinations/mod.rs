//! The destinations of effects, each in a file of its own. Only this file lists them.
//!
//! A destination implements [`Outgoing`] for its requests. If subscriptions can send to it, it also implements
//! `EventDestination` for its table in the manifest. The journal stores an effect as its kind and its body, so a new
//! destination needs no new format there.

pub mod collection;
pub mod consumer_group;
pub mod http_request;
pub mod message;
pub mod subscriber;
pub mod webhook;

use std::{collections::BTreeMap, ops::Deref};

use bytes::Bytes;
use serde_json::value::RawValue;

use self::{
    collection::CollectionEffect,
    consumer_group::{ConsumerGroup, GroupEvent},
    http_request::HttpRequest,
    message::{Message, MessageResult, response_body, response_effect},
    subscriber::Subscription,
    webhook::Webhook,
};
use crate::{Address, Effect, EffectError, Outgoing, subscription::EventDestination};

/// A request that an entity sends.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum OutgoingRequest {
    /// A command to another entity.
    Message(Message),
    /// A request to a service outside the cluster.
    Http(Box<HttpRequest>),
    /// An event for a consumer group.
    GroupEvent(GroupEvent),
    /// An update of a collection.
    Collection(CollectionEffect),
}

/// Where a subscription sends events.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Destination {
    /// To entities of the type that subscribes.
    Entities(Subscription),
    /// To an HTTP service.
    Webhook(Webhook),
    /// To programs that ask for events.
    ConsumerGroup(ConsumerGroup),
}

impl Destination {
    /// Whether the events leave the cluster.
    #[must_use]
    pub fn is_external(&self) -> bool {
        !matches!(self, Self::Entities(_))
    }

    pub(crate) fn declared(&self) -> &dyn EventDestination {
        match self {
            Self::Entities(subscription) => subscription,
            Self::Webhook(webhook) => webhook,
            Self::ConsumerGroup(group) => group,
        }
    }
}

impl Deref for OutgoingRequest {
    type Target = dyn Outgoing;

    fn deref(&self) -> &Self::Target {
        match self {
            Self::Message(message) => message,
            Self::Http(request) => &**request,
            Self::GroupEvent(event) => event,
            Self::Collection(update) => update,
        }
    }
}

impl OutgoingRequest {
    /// The kinds of effects that guests may request. Only subscriptions create the others.
    pub(crate) const GUEST_KINDS: &[&str] =
        &[Message::KIND, HttpRequest::KIND, CollectionEffect::KIND];

    /// Parses an effect. `None` if it is of another kind.
    ///
    /// # Errors
    /// If it is malformed.
    pub fn parse(effect: &Effect) -> Result<Option<Self>, EffectError> {
        Ok(match effect.kind.as_str() {
            Message::KIND => Some(Self::Message(Message::parse(&effect.body)?)),
            HttpRequest::KIND => Some(Self::Http(Box::new(HttpRequest::parse(&effect.body)?))),
            GroupEvent::KIND => Some(Self::GroupEvent(GroupEvent::parse(&effect.body)?)),
            CollectionEffect::KIND => {
                Some(Self::Collection(CollectionEffect::parse(&effect.body)?))
            }
            _ => None,
        })
    }

    /// The request, if it is a message.
    #[must_use]
    pub fn as_message(&self) -> Option<&Message> {
        if let Self::Message(message) = self { Some(message) } else { None }
    }

    /// The argument of the sender's command that gets the response.
    #[must_use]
    pub fn response_body(&self, result: &MessageResult) -> Bytes {
        response_body(&self.receiver_text(), self.operation(), self.context(), result)
    }

    /// A response as a message of the sender to itself. `None` if the sender wants no response.
    #[must_use]
    pub fn response_effect(&self, sender: &Address, response: &[u8]) -> Option<Effect> {
        response_effect(sender, self.respond_with()?, response)
    }

    /// A request's effect after its sender was deleted: it asks for no response. `None` if it is itself a response.
    #[must_use]
    pub fn without_response(sender: &Address, effect: Effect) -> Option<Effect> {
        match Self::parse(&effect) {
            Ok(Some(Self::Message(message))) if message.is_response && message.to == *sender => {
                None
            }
            Ok(Some(request)) if request.respond_with().is_some() => {
                let mut fields: BTreeMap<String, &RawValue> =
                    serde_json::from_slice(&effect.body).ok()?;
                fields.remove("respond-with");
                let body = serde_json::to_vec(&fields).expect("the keys are texts");
                Some(Effect { kind: effect.kind, body })
            }
            _ => Some(effect),
        }
    }
}
