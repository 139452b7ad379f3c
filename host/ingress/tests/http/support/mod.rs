//! Test harness: a fake service, servers on top of it, and a client.

mod client;
mod fake_service;
mod server;

pub use client::{Client, Response, get, post, send};
pub use fake_service::{FakeService, cart, collection, deployed, echo, operation};
pub use server::Server;
