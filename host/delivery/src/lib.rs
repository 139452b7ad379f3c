//! Delivers the effects of a node's entities to their destinations.
#![forbid(unsafe_code)]

mod delivery_gate;
mod delivery_pause;
mod effect_delivery;
mod event_leases;
mod message_router;

pub use delivery_gate::{DeliveryGate, Sending};
pub use delivery_pause::DeliveryPause;
pub use effect_delivery::EffectDelivery;
pub use event_leases::{EventLeases, LEASE_BYTES_MAX};
pub use message_router::MessageRouter;
