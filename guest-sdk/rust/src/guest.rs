//! Exports an entity type according to the WIT contract, on top of [`ActiveEntity`].

use std::{cell::RefCell, marker::PhantomData};

use crate::{Deletion, Effect, Entity, active_entity::ActiveEntity, effect::RequestedEffect};

/// The bindings of the contract. `tests/guests/sdk-bindings` generates them, so that projects needn't build the generator.
#[allow(warnings, missing_docs, clippy::all, clippy::restriction)]
#[rustfmt::skip]
pub mod bindings;

use bindings::{
    exports::stead::entity::guest::{self, Guest, GuestEntity},
    stead::entity::types,
};

pub use bindings::export_component;

/// The component for an entity type.
pub struct Component<E>(PhantomData<E>);

/// An entity that the host holds by a handle. The host calls one method at a time.
pub struct EntityHandle<E>(RefCell<ActiveEntity<E>>);

impl<E: Entity> Guest for Component<E> {
    type Entity = EntityHandle<E>;

    fn describe() -> types::Description {
        let description = E::describe();
        types::Description {
            summary: description.summary,
            sdk: description.sdk.into(),
            commands: description.commands.into_iter().map(Into::into).collect(),
            queries: description.queries.into_iter().map(Into::into).collect(),
            events: description.events.into_iter().map(Into::into).collect(),
            effects: Effect::KINDS.map(Into::into).into(),
            state_schema: description.state_schema,
        }
    }
}

impl<E: Entity> GuestEntity for EntityHandle<E> {
    fn new(id: String) -> Self {
        Self(RefCell::new(ActiveEntity::new(id)))
    }

    fn restore(id: String, snapshot: Vec<u8>) -> Result<guest::Entity, String> {
        let entity = ActiveEntity::<E>::restore(id, &snapshot)?;
        Ok(guest::Entity::new(Self(RefCell::new(entity))))
    }

    fn handle(&self, command: types::Request) -> Result<types::Outcome, types::Rejection> {
        let outcome = self.0.borrow_mut().handle(&command.name, &command.body)?;
        let events = outcome.events.into_iter();
        Ok(types::Outcome {
            events: events
                .map(|event| types::Event { name: event.name.into(), body: event.body })
                .collect(),
            reply: outcome.reply,
            lifecycle: match outcome.deletion {
                None => types::Lifecycle::Continues,
                Some(Deletion::KeepEvents) => types::Lifecycle::DeletedKeepingEvents,
                Some(Deletion::PurgeEvents) => types::Lifecycle::DeletedPurgingEvents,
            },
            effects: outcome.effects.iter().map(Into::into).collect(),
        })
    }

    fn apply(&self, events: Vec<types::Event>) -> Result<(), String> {
        let events = events.iter().map(|event| (event.name.as_str(), event.body.as_slice()));
        self.0.borrow_mut().apply(events)
    }

    fn snapshot(&self) -> Vec<u8> {
        self.0.borrow().snapshot()
    }

    fn query(&self, query: types::Request) -> Result<Vec<u8>, types::Rejection> {
        Ok(self.0.borrow().query(&query.name, &query.body)?)
    }
}

impl From<&RequestedEffect> for types::Effect {
    fn from(effect: &RequestedEffect) -> Self {
        let (kind, body) = effect.encode();
        Self { kind: kind.into(), body }
    }
}

impl From<crate::Rejection> for types::Rejection {
    fn from(rejection: crate::Rejection) -> Self {
        Self {
            status: rejection.status,
            code: rejection.code,
            message: rejection.message,
            details: rejection.details,
        }
    }
}

impl From<crate::Operation> for types::Operation {
    fn from(operation: crate::Operation) -> Self {
        Self {
            name: operation.name.into(),
            summary: operation.summary.into(),
            request_type: operation.request_type.into(),
            request_schema: operation.request_schema,
            reply_type: operation.reply_type.into(),
            reply_schema: operation.reply_schema,
        }
    }
}

impl From<crate::EventKind> for types::EventKind {
    fn from(kind: crate::EventKind) -> Self {
        Self {
            name: kind.name.into(),
            summary: kind.summary,
            content_type: kind.content_type.into(),
            schema: kind.schema,
        }
    }
}
