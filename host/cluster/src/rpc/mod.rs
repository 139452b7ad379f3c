//! RPC between the nodes of a cluster: what a request is, how it is sent and handled, and its use of the transport.
//! The requests themselves are in [`crate::requests`].

pub mod client;
pub mod codec;
pub mod limits;
pub mod node_transport;
pub mod request;
pub mod server;
