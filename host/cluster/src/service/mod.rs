//! Implements the parts of [`Service`](stead_api::Service) for a node. Each request goes to the node that can serve it.

mod backups;
mod batches;
mod calls;
mod cluster;
mod collections;
mod entities;
mod feed;
mod standby;
mod status;
mod subscriptions;
mod types;
mod views;
