//! Views: tables that follow the events of entities, for queries over many entities.
//!
//! A view is defined by an SQL file. Each node has a copy of each view: an SQLite database, built from the
//! feeds of all partitions. The rows and the positions in the feeds change in one transaction, so each event
//! counts once, also after a crash.
//!
//! [`Views`] starts, replaces and queries the copies on a node. Queries run in child processes.
#![forbid(unsafe_code)]

mod authorizer;
mod blocking_handle;
mod database;
mod declarations;
mod definition;
mod event_data;
mod event_parameters;
mod feed_consumer;
mod headers;
mod live_query;
mod named_query;
mod number_guard;
mod options;
mod planted_bug;
mod quadratic_functions;
mod query;
mod query_pool;
mod query_worker;
mod read_your_writes;
mod refusals;
mod rules;
mod sql_text;
mod statement;
mod statement_size;
mod time_limit;
mod transfer;
mod views;

pub use definition::check;
pub use options::{QueryCommand, ViewOptions};
pub use planted_bug::PlantedBug;
pub use query_worker::query_worker_main;
pub use rules::ViewRules;
pub use stead_feed::FeedSource;
pub use transfer::{CopyPart, CopyRequest, CopySource};
pub use views::{DeployedView, DeployedViews, Views};
