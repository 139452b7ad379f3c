//! Return the format levels that the receiver knows.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::{
    rpc::request::{Call, Handler, define_request},
    wire::own_form,
};

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct FormatLevel;

define_request!(FormatLevel, tag 35, since FIRST, reply 33 => Reply);
type Reply = LevelReport;

impl Handler<FormatLevel> for dyn Fn() -> Reply + Send + Sync {
    async fn handle(self: Arc<Self>, _: FormatLevel, _: Call) -> Reply {
        self()
    }
}

/// What a node knows about levels.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub struct LevelReport {
    pub cluster: stead_model::FormatLevel,
    /// The highest level that the node's program and settings allow.
    pub supported: stead_model::FormatLevel,
}

own_form!(LevelReport);
