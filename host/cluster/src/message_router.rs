//! Routes the messages that `stead-delivery` sends.

use std::{sync::Arc, time::Duration};

use stead_api::{CallError, CommandReply};
use stead_delivery::MessageRouter;
use stead_model::{Command, EntityType};
use tokio::time::Instant;

use crate::{metadata::type_sync::TypeSync, router::Router};

#[derive(Clone)]
pub(crate) struct Messages(pub Router, pub Arc<TypeSync>);

impl MessageRouter for Messages {
    fn check_type(&self, entity_type: &EntityType) -> Result<(), CallError> {
        self.1.check_type(entity_type)
    }

    fn command(
        &self,
        command: &Command,
        deadline: Instant,
    ) -> impl Future<Output = Result<CommandReply, CallError>> {
        self.0.command(command, deadline)
    }

    fn send_pipeline(
        &self,
        first: &Command,
        following: &[Command],
        timeout: Duration,
    ) -> impl Future<Output = (usize, Result<CommandReply, CallError>)> {
        self.0.send_pipeline(first, following, timeout)
    }
}
