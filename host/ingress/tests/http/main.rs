//! Tests of the ingress and the admin API over real sockets, with a fake service behind them.

#![expect(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    reason = "in tests a panic is how a failure shows"
)]

mod admin;
mod arguments;
mod batches;
mod bodies;
mod browsers;
mod collections;
mod connections;
mod deferred;
mod deployments;
mod entities;
mod entity_ids;
mod events;
mod failures;
mod feeds;
mod grpc_health;
mod http2;
mod idle_connections;
mod local_reads;
mod malformed_requests;
mod mcp;
mod open_files;
mod openapi;
mod producers;
mod public_events;
mod request_heads;
mod shutdown;
mod standby;
mod startup;
mod support;
mod views;
