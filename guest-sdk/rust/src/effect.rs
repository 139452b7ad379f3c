//! What commands ask of the host, besides recording events.

use crate::{CollectionUpdate, HttpRequest, Message, Timer};

/// What a command asks of the host, besides recording events.
#[derive(Debug, Clone, PartialEq)]
pub enum Effect {
    /// Send a message.
    Send(Message),
    /// Send an HTTP request.
    Request(HttpRequest),
    /// Set a timer.
    SetTimer(Timer),
    /// Cancel the timer with this name.
    CancelTimer(String),
}

/// An effect of any kind. [`Effect`] can't get more variants, because users may match it exhaustively.
#[derive(Debug, Clone, PartialEq)]
pub enum RequestedEffect {
    /// An effect whose kind the description lists.
    Listed(Effect),
    /// An update of a collection. If the description listed its kind, nodes without collections would refuse every
    /// component.
    Update(CollectionUpdate),
}

#[cfg(target_arch = "wasm32")]
impl RequestedEffect {
    /// The kind and the body for the host.
    pub(crate) fn encode(&self) -> (&'static str, Vec<u8>) {
        match self {
            Self::Listed(effect) => effect.encode(),
            Self::Update(update) => (
                "update-collection",
                serde_json::to_vec(update).expect("it consists of JSON values"),
            ),
        }
    }
}

#[cfg(target_arch = "wasm32")]
impl Effect {
    /// The kinds that the description lists.
    pub(crate) const KINDS: [&str; 4] = ["message", "http-request", "set-timer", "cancel-timer"];

    /// The kind and the body for the host.
    pub(crate) fn encode(&self) -> (&'static str, Vec<u8>) {
        let [message, http_request, set_timer, cancel_timer] = Self::KINDS;
        let (kind, body) = match self {
            Self::Send(value) => (message, serde_json::to_vec(value)),
            Self::Request(value) => (http_request, serde_json::to_vec(value)),
            Self::SetTimer(value) => (set_timer, serde_json::to_vec(value)),
            Self::CancelTimer(name) => {
                (cancel_timer, serde_json::to_vec(&serde_json::json!({ "name": name })))
            }
        };
        (kind, body.expect("it consists of JSON values"))
    }
}
