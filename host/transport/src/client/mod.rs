//! The client side: connections that this node opens, and the calls on them.

mod call_queue;
mod channel;
mod connection;
mod peer;
mod round_trips;

pub use channel::ChannelStatus;
pub(crate) use connection::run;
pub(crate) use peer::{Peer, PendingCall};
