//! Cluster membership and failure detection: SWIM over UDP, on top of [foca].
//!
//! Every node probes another one four times a second and passes on what it knows of the rest.
//! A node that nobody can reach is suspected, then declared down, after about a second.
//! Between regions, both take [some round trips longer](Config::for_round_trip).
//! **Membership is a hint.** It helps to find nodes and to start elections early. Consensus
//! alone decides who leads, and wrong membership never causes data loss or two writers.
//!
//! - [`Swim`] is the protocol, without clock, randomness or socket: inputs and the time go in,
//!   datagrams and events come out.
//! - [`Gossip`] runs it: a socket and a thread of its own, which neither guests nor a slow disk
//!   can block.
//!
//! With the cluster's secret, packets are encrypted, and forged or replayed packets are dropped.

#![forbid(unsafe_code)]

mod config;
mod counters;
mod delay_line;
mod error;
mod events;
mod gossip;
mod identity;
mod packet;
mod sessions;
mod swim;
mod worker;

pub use config::{Config, ConfigError, SEEDS_MAX};
pub use counters::{Counters, Dropped};
pub use error::{EnterError, GossipError, IdentifyError};
pub use events::{IdentifiedNode, Liveness, Member, MemberList, MembershipEvent, SequencedEvent};
pub use gossip::{Gossip, GossipOptions, Subscription, Update};
pub use identity::{EPOCH_MAX, Identity, IdentityError, ZONE_BYTES_MAX, Zone};
pub use packet::{
    BOOTSTRAP_BYTES_MAX, HEADER_BYTES, IDENTIFY_BYTES, Packet, PacketError, Superseded,
};
pub use swim::{Action, Input, Swim};
