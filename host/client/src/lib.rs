//! HTTP client for a node's ingress and admin API.

#![forbid(unsafe_code)]

mod batch;
mod batch_line;
mod feed;
mod http_client;
mod line_stream;
mod paths;
mod problem;
mod retry;
mod root_cause;
mod upload;

pub use batch::{Batch, LineOutcome, probe};
pub use batch_line::{Line, LineBody, LineIdentity, LineTarget};
pub use feed::{
    CURSOR_FIRST, CURSOR_NOW, FeedApi, FeedEvent, FeedPage, FeedReadError, FeedReader,
    FeedSelection,
};
pub use http_client::{Client, Request, Response};
pub use paths::{entity_path, operation_path, path_segment, type_path};
pub use problem::Problem;
pub use retry::{is_temporary, send_with_retries};
