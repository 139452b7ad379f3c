//! HTTP client for a node's ingress and admin API.

#![forbid(unsafe_code)]

mod http_client;
mod line_stream;
mod paths;
mod problem;
mod retry;
mod root_cause;
mod upload;

pub use http_client::{Client, Request, Response};
pub use paths::{entity_path, operation_path, path_segment, type_path};
pub use problem::Problem;
pub use retry::send_with_retries;
