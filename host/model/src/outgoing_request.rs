//! What effects send: messages to entities, HTTP requests to other services, and events for consumer groups.

use std::{collections::BTreeMap, sync::Arc};

use bytes::Bytes;
use serde_json::value::RawValue;

use crate::{
    Address, Effect, EffectError, GroupEvent, HttpRequest, Message, MessageResult, SubscriptionId,
    message::{response_body, response_effect},
};

/// A request that an entity sends.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum OutgoingRequest {
    /// A command to another entity.
    Message(Message),
    /// A request to a service outside the cluster.
    Http(Box<HttpRequest>),
    /// An event for a consumer group.
    GroupEvent(GroupEvent),
}

/// Who gets an outgoing request.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Receiver {
    /// An entity.
    Entity(Address),
    /// An entity that gets events through a subscription. They don't delay other messages to the entity.
    Subscriber(SubscriptionId, Address),
    /// The host and port of a service.
    Host(Box<str>),
    /// A webhook, which gets the events of an entity in order.
    Webhook(SubscriptionId),
    /// A consumer group, which also gets the events of an entity in order.
    ConsumerGroup(SubscriptionId),
}

impl OutgoingRequest {
    /// Parses an effect. `None` if it is of another kind.
    ///
    /// # Errors
    /// If it is malformed.
    pub fn parse(effect: &Effect) -> Result<Option<Self>, EffectError> {
        Ok(match effect.kind.as_str() {
            Message::KIND => Some(Self::Message(Message::parse(&effect.body)?)),
            HttpRequest::KIND => Some(Self::Http(Box::new(HttpRequest::parse(&effect.body)?))),
            GroupEvent::KIND => Some(Self::GroupEvent(GroupEvent::parse(&effect.body)?)),
            _ => None,
        })
    }

    /// Who gets the request.
    #[must_use]
    pub fn receiver(&self) -> Receiver {
        match self {
            Self::Message(message) => Receiver::Entity(message.to.clone()),
            Self::Http(request) => Receiver::Host(request.authority()),
            Self::GroupEvent(event) => Receiver::ConsumerGroup(event.group.clone()),
        }
    }

    /// The receiver's address or the URL, as a text.
    #[must_use]
    pub fn receiver_text(&self) -> String {
        match self {
            Self::Message(message) => message.to.to_string(),
            Self::Http(request) => request.url.to_string(),
            Self::GroupEvent(event) => event.group.to_string(),
        }
    }

    /// The name of the command, or the HTTP method.
    #[must_use]
    pub fn operation(&self) -> &str {
        match self {
            Self::Message(message) => &message.command,
            Self::Http(request) => request.method.as_str(),
            Self::GroupEvent(_) => "receive",
        }
    }

    /// The sender's command that gets the response, if the sender wants it.
    #[must_use]
    pub fn respond_with(&self) -> Option<&Arc<str>> {
        match self {
            Self::Message(message) => message.respond_with.as_ref(),
            Self::Http(request) => request.respond_with.as_ref(),
            Self::GroupEvent(_) => None,
        }
    }

    /// A JSON value of the sender that the response repeats.
    fn context(&self) -> Option<&str> {
        match self {
            Self::Message(message) => message.context.as_deref(),
            Self::Http(request) => request.context.as_deref(),
            Self::GroupEvent(_) => None,
        }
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

    /// The approximate memory that the request takes.
    #[must_use]
    pub fn memory_bytes(&self) -> usize {
        let context = self.context().map_or(0, str::len);
        context
            + match self {
                Self::Message(message) => 256 + message.body.len(),
                Self::Http(request) => request.memory_bytes(),
                Self::GroupEvent(event) => 256 + event.cloud_event.len(),
            }
    }
}
