//! What commands and queries get besides the state.

use std::fmt::Display;

use serde::Serialize;

use crate::{
    Collection, CollectionMut, Effect, Entity, HttpRequest, Message, PendingReply, Reply, Sender,
    Timer, effect::RequestedEffect, host, return_type::EncodeAfter,
};

/// What happens to the events of a deleted entity.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Deletion {
    /// The events stay in the journal and can be read, but no longer count towards the state.
    KeepEvents,
    /// The events and snapshots are deleted, too.
    PurgeEvents,
}

/// The context of a command: records events, and has the entity's id, the time and random
/// values.
///
/// A replay doesn't run commands again. So a command may use time and randomness, as long as it
/// stores them in its events.
pub struct Context<E: Entity> {
    pub(crate) common: QueryContext,
    pub(crate) events: Vec<E::Event>,
    pub(crate) effects: Vec<RequestedEffect>,
    pub(crate) deletion: Option<Deletion>,
}

impl<E: Entity> Context<E> {
    pub(crate) fn new(common: QueryContext) -> Self {
        Self { common, events: Vec::new(), effects: Vec::new(), deletion: None }
    }

    /// Records an event. The events are applied to the state after the command has returned, in
    /// the order in which they were recorded. If the command returns an error, they are dropped.
    pub fn record(&mut self, event: E::Event) {
        self.events.push(event);
    }

    /// Sends a command to another entity, once this command's events are stored. If the command
    /// returns an error, nothing is sent.
    pub fn send(&mut self, message: Message) {
        self.effects.push(RequestedEffect::Listed(Effect::Send(message)));
    }

    /// Publishes a value to a topic, once this command's events are stored. Subscribers get the values with the same key
    /// in order. If the command returns an error, nothing is published.
    ///
    /// # Panics
    /// If the value has no JSON form.
    pub fn publish(&mut self, topic: &str, key: impl Display, value: impl Serialize) {
        self.send(Message::new(format!("{topic}/{key}"), "publish", value));
    }

    /// Sends an HTTP request to a service outside the cluster, once this command's events are stored. If
    /// the command returns an error, nothing is sent.
    pub fn request(&mut self, request: HttpRequest) {
        self.effects.push(RequestedEffect::Listed(Effect::Request(request)));
    }

    /// Sets a timer. It replaces the entity's timer with the same name.
    pub fn set_timer(&mut self, timer: Timer) {
        self.effects.push(RequestedEffect::Listed(Effect::SetTimer(timer)));
    }

    /// Cancels a timer, if the entity has one with this name.
    pub fn cancel_timer(&mut self, name: &str) {
        self.effects.push(RequestedEffect::Listed(Effect::CancelTimer(name.into())));
    }

    /// Returns a collection, to read and update its keys: `ctx.collection("likes").increment("post-7", 1)`.
    #[must_use]
    pub fn collection<'a>(&'a mut self, name: &'a str) -> CollectionMut<'a> {
        CollectionMut::new(name, &mut self.effects)
    }

    /// Returns the events that this command has recorded so far.
    #[must_use]
    pub fn recorded(&self) -> &[E::Event] {
        &self.events
    }

    /// Deletes the entity, after applying this command's events. The next command with the same
    /// id starts with an empty state. Sequence numbers continue and are never reused.
    ///
    /// If the command returns an error, the entity is not deleted.
    pub fn delete(&mut self, deletion: Deletion) {
        self.deletion = Some(deletion);
    }

    /// Returns a reply that is computed from the state after the events were applied:
    /// `Ok(ctx.after(Self::total))` or `Ok(ctx.after(|cart| cart.total()))`.
    pub fn after<T: Reply>(&self, reply: impl FnOnce(&E) -> T + 'static) -> After<E, T> {
        let encode = move |state: &E| reply(state).encode();
        After { encode: Box::new(encode), reply: std::marker::PhantomData }
    }

    /// Returns the whole state as the reply, after the events were applied.
    pub fn new_state(&self) -> After<E, E>
    where
        E: Reply,
    {
        After { encode: Box::new(E::encode), reply: std::marker::PhantomData }
    }

    /// Returns the entity's id, without its type.
    #[must_use]
    pub fn id(&self) -> &str {
        self.common.id()
    }

    /// Returns the name of the entity's type, as deployed.
    #[must_use]
    pub fn entity_type(&self) -> String {
        self.common.entity_type()
    }

    /// Returns who sent the command.
    #[must_use]
    pub fn sender(&self) -> Sender {
        host::sender()
    }

    /// Returns the claim `sub` of the client's verified token. `None` if the request has no such token.
    #[must_use]
    pub fn subject(&self) -> Option<String> {
        self.common.subject()
    }

    /// Returns the claims of that token, if they fit the type. Without a token, they are an empty object.
    #[must_use]
    pub fn claims<T: serde::de::DeserializeOwned>(&self) -> Option<T> {
        self.common.claims()
    }

    /// Returns the time in milliseconds since 1970-01-01T00:00:00Z. It doesn't change during a
    /// command.
    #[must_use]
    pub fn now_ms(&self) -> u64 {
        self.common.now_ms()
    }

    /// Returns cryptographically secure random bytes.
    ///
    /// # Panics
    /// If `LENGTH` is more than 65,536.
    #[must_use]
    pub fn random_bytes<const LENGTH: usize>(&self) -> [u8; LENGTH] {
        let mut bytes = [0; LENGTH];
        host::random(&mut bytes);
        bytes
    }

    /// Returns a cryptographically secure random number.
    #[must_use]
    pub fn random_u64(&self) -> u64 {
        u64::from_le_bytes(self.random_bytes())
    }

    /// Returns a random UUID (version 4), such as `0b6d6e7c-…`.
    #[must_use]
    pub fn random_uuid(&self) -> String {
        let mut bits = u128::from_be_bytes(self.random_bytes());
        bits = (bits & !(0xf << 76)) | (0x4 << 76);
        bits = (bits & !(0x3 << 62)) | (0x2 << 62);
        let part = |shift: u32, digits: u32| (bits >> shift) & ((1 << (digits * 4)) - 1);
        format!(
            "{:08x}-{:04x}-{:04x}-{:04x}-{:012x}",
            part(96, 8),
            part(80, 4),
            part(64, 4),
            part(48, 4),
            part(0, 12)
        )
    }
}

/// The context of a query: the entity's id, the time and the collections.
pub struct QueryContext {
    id: Box<str>,
}

impl QueryContext {
    pub(crate) fn new(id: String) -> Self {
        Self { id: id.into() }
    }

    /// Returns the entity's id, without its type.
    #[must_use]
    pub fn id(&self) -> &str {
        &self.id
    }

    /// Returns the name of the entity's type, as deployed.
    #[must_use]
    pub fn entity_type(&self) -> String {
        host::entity_type()
    }

    /// Returns the claim `sub` of the client's verified token. `None` if the request has no such token.
    #[must_use]
    pub fn subject(&self) -> Option<String> {
        host::subject()
    }

    /// Returns the claims of that token, if they fit the type. Without a token, they are an empty object.
    #[must_use]
    pub fn claims<T: serde::de::DeserializeOwned>(&self) -> Option<T> {
        serde_json::from_str(&host::claims()).ok()
    }

    /// Returns the time in milliseconds since 1970-01-01T00:00:00Z. It doesn't change during a
    /// query.
    #[must_use]
    pub fn now_ms(&self) -> u64 {
        host::now_ms()
    }

    /// Returns a collection, to read its keys: `ctx.collection("likes").get::<i64>("post-7")`.
    #[must_use]
    pub fn collection<'a>(&'a self, name: &'a str) -> Collection<'a> {
        Collection::new(name)
    }
}

/// A reply that is computed from the state after the events were applied. Create it with
/// [`Context::after`].
#[must_use = "it is the reply: return it"]
pub struct After<E, T: ?Sized> {
    encode: EncodeAfter<E>,
    reply: std::marker::PhantomData<fn(&E) -> Box<T>>,
}

impl<E: Entity, T: ?Sized> From<After<E, T>> for PendingReply<E> {
    fn from(after: After<E, T>) -> Self {
        Self::After(after.encode)
    }
}
