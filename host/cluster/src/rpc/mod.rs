//! RPC between the nodes of a cluster: messages, client, server, and their use of the
//! transport.

pub mod client;
pub mod command;
pub mod limits;
pub mod messages;
pub mod node_transport;
pub mod server;
