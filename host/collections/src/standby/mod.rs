//! How the nodes of a standby pull the collections from their source: a node of the primary, or another node of the standby.
//!
//! A source keeps nothing about its followers, except the state of a copy in progress. So each request may reach another node.

mod load;
mod messages;
mod pull;
mod source;

pub(crate) use load::Load;
