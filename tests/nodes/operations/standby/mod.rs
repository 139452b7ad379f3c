//! A standby cluster follows a primary over a slow link with TLS, and takes over from it.
//!
//! `STEAD_STANDBY_SECONDS` sets how long each phase of load lasts. From 30 on, the budget of the lag is checked.

mod following;
mod own_writes;
pub mod pair;
mod promotion;
mod proxy;
mod switchover;
mod transfers;
