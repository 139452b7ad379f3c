//! Connects this node's copy of the collections to the cluster, and to the handlers of entities.

mod access;
mod guest_reader;

pub(crate) use access::NodeAccess;
pub(crate) use guest_reader::GuestReader;
