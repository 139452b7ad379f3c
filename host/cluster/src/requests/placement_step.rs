//! To a partition's leader: carry out a step of placement.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use stead_placement::Step;

use crate::{
    placement::executor::StepExecutor,
    rpc::request::{Call, Handler, define_request},
};

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct PlacementStep(pub Step);

define_request!(PlacementStep, tag 16, since FIRST, reply 15 => Reply);
type Reply = Result<(), String>;

impl Handler<PlacementStep> for StepExecutor {
    async fn handle(self: Arc<Self>, PlacementStep(step): PlacementStep, _: Call) -> Reply {
        self.execute(step).await
    }
}
