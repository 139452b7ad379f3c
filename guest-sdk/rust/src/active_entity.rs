//! An active entity. Components and native tests use the same code for commands, queries and
//! replay.

use crate::{
    Deletion, Entity, Event, QueryContext, Rejection, context::Context, effect::RequestedEffect,
    event::RecordedEvent, host,
};

/// Everything that one command produced.
#[derive(Debug, Clone, PartialEq)]
pub struct Outcome {
    /// The events, in order.
    pub events: Vec<RecordedEvent>,
    /// The effects, in order.
    pub effects: Vec<RequestedEffect>,
    /// The encoded reply.
    pub reply: Vec<u8>,
    /// Whether the entity is deleted, and what happens to its events.
    pub deletion: Option<Deletion>,
}

/// An active entity: its id and state.
pub struct ActiveEntity<E> {
    /// Moved into the context while a command runs, to avoid a copy.
    id: Option<QueryContext>,
    state: E,
}

impl<E: Entity> ActiveEntity<E> {
    /// Creates an entity without events.
    pub fn new(id: String) -> Self {
        Self { id: Some(QueryContext::new(id)), state: E::default() }
    }

    /// Restores an entity from a snapshot.
    ///
    /// # Errors
    /// If the snapshot can't be read.
    pub fn restore(id: String, snapshot: &[u8]) -> Result<Self, String> {
        Ok(Self { id: Some(QueryContext::new(id)), state: E::restore(snapshot)? })
    }

    /// Handles a command: calls the method, applies the events, and encodes the reply.
    ///
    /// # Errors
    /// If the command is rejected. The state is unchanged.
    pub fn handle(&mut self, command: &str, body: &[u8]) -> Result<Outcome, Rejection> {
        let id = self.id.take().expect("the context returns the id after each command");
        let mut context = Context::new(id);
        let result = self.state.handle_command(&mut context, command, body);
        let Context { common, events, effects, deletion } = context;
        self.id = Some(common);
        let reply = result?;
        host::begin_apply();
        // Encode all events before applying the first. If one can't be encoded, the command
        // must fail without changing the state.
        let encoded: Vec<_> = events.iter().map(RecordedEvent::from_event).collect();
        let apply = |(recorded, event)| {
            self.state.apply_event(event);
            recorded
        };
        let events = encoded.into_iter().map(apply).collect();
        Ok(Outcome { events, effects, reply: reply.encode(&self.state), deletion })
    }

    /// Applies stored events, for a replay.
    ///
    /// # Errors
    /// Names the event that can't be applied, and the reason.
    pub fn apply<'a>(
        &mut self,
        events: impl ExactSizeIterator<Item = (&'a str, &'a [u8])>,
    ) -> Result<(), String> {
        let count = events.len();
        for (position, (name, body)) in events.enumerate() {
            let event = E::Event::decode(name, body).map_err(|reason| {
                format!("event {name:?} ({} of {count}): {reason}", position + 1)
            })?;
            self.state.apply_event(event);
        }
        Ok(())
    }

    /// Serializes the state.
    pub fn snapshot(&self) -> Vec<u8> {
        self.state.snapshot()
    }

    /// Handles a query.
    ///
    /// # Errors
    /// If the query is rejected.
    pub fn query(&self, query: &str, body: &[u8]) -> Result<Vec<u8>, Rejection> {
        let id = self.id.as_ref().expect("only a running command has the id");
        self.state.handle_query(id, query, body)
    }

    /// The state, for tests.
    #[cfg(not(target_arch = "wasm32"))]
    pub fn state(&self) -> &E {
        &self.state
    }
}
