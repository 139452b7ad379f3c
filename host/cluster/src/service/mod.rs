//! Implements the parts of [`Service`](stead_api::Service) for a node. Each request goes to the node that can serve it.

mod calls;
mod cluster;
mod entities;
mod feed;
mod status;
mod subscriptions;
mod types;
mod views;

use stead_model::FormatLevel;

fn needs_deletions_level(what: &str) -> String {
    format!("{what} needs format level {}: upgrade all nodes", FormatLevel::DELETIONS.0)
}
