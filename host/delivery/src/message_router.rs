//! What deliveries need of the cluster.

use std::time::Duration;

use stead_api::{CallError, CommandReply};
use stead_model::{Command, EntityType};
use tokio::time::Instant;

/// Sends commands to the leaders of their entities, through failovers.
pub trait MessageRouter: Clone + Send + Sync + 'static {
    /// Checks that a type is deployed and can be served.
    fn check_type(&self, entity_type: &EntityType) -> Result<(), CallError>;

    /// Sends a command. All attempts have the same request id.
    fn command(
        &self,
        command: &Command,
        deadline: Instant,
    ) -> impl Future<Output = Result<CommandReply, CallError>> + Send;

    /// Sends pipelined messages. Returns the position of the last message that has a result, and that result.
    fn send_pipeline(
        &self,
        first: &Command,
        following: &[Command],
        timeout: Duration,
    ) -> impl Future<Output = (usize, Result<CommandReply, CallError>)> + Send;
}
