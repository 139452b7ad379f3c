//! Sends what the effects of this node's entities ask for: messages, responses, timers' commands, HTTP
//! requests, and events for consumer groups.

use std::{panic::AssertUnwindSafe, sync::Arc, time::Duration};

use futures::FutureExt;
use stead_api::{CallError, CommandReply};
use stead_egress::{AttemptError, Egress};
use stead_model::{Command, EntityType, Message, Rejection, SubscriptionId};
use stead_node::{
    ActorGuests, Delivery, GroupDelivery, HttpDelivery, Partitions, SendError, SendResult,
    TypeCatalog,
};
use tokio::{sync::mpsc, task::JoinSet, time::Instant};

use crate::{DeliveryPause, EventLeases, MessageRouter};

/// How long the router tries to deliver a message. Then the sender's partition retries later.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(10);

/// The encoded result of a request, or why there is none.
type SentResult = Result<Vec<u8>, SendError>;

/// Sends requests to entities and to other services.
#[derive(Clone)]
pub struct EffectDelivery<R> {
    router: R,
    catalog: Arc<dyn TypeCatalog>,
    egress: Egress,
    pause: Arc<DeliveryPause>,
    leases: Arc<EventLeases>,
}

impl<R: MessageRouter> EffectDelivery<R> {
    /// Connects the destinations. Nothing is sent before [`Self::run`].
    pub fn new(
        router: R,
        catalog: Arc<dyn TypeCatalog>,
        egress: Egress,
        pause: Arc<DeliveryPause>,
        leases: Arc<EventLeases>,
    ) -> Self {
        Self { router, catalog, egress, pause, leases }
    }

    /// Sends each request, and gives the result to the sender's partition. The partitions limit how
    /// much they send at the same time.
    pub async fn run<G: ActorGuests>(
        self,
        mut deliveries: mpsc::UnboundedReceiver<Delivery>,
        partitions: Partitions<G>,
    ) {
        let mut in_progress = JoinSet::new();
        loop {
            let delivery = tokio::select! {
                delivery = deliveries.recv() => match delivery {
                    Some(delivery) => delivery,
                    None => return,
                },
                Some(_) = in_progress.join_next() => continue,
            };
            let (sender, partitions) = (self.clone(), partitions.clone());
            in_progress.spawn(async move {
                let (address, request_id) = delivery.id();
                // The partition waits for the result, whatever happens.
                let result = AssertUnwindSafe(sender.send(&delivery)).catch_unwind().await;
                let result = result.unwrap_or_else(|_| {
                    Some((0, Err(SendError::Other("the send task panicked".into()))))
                });
                let Some((position, result)) = result else { return };
                partitions.finish_send(SendResult { address, request_id, position, result });
            });
        }
    }

    /// Returns the result and its [position](SendResult::position). `None` if another delivery of the same effect will
    /// have the result.
    async fn send(&self, delivery: &Delivery) -> Option<(usize, SentResult)> {
        Some(match delivery {
            Delivery::Command(command) => {
                (0, self.pause.run_unpaused(std::pin::pin!(self.send_command(command))).await)
            }
            // Boxed, because the tasks of all other deliveries would be as large as this future.
            Delivery::PipelinedMessages { first, following } => {
                self.pause.run_unpaused(Box::pin(self.send_pipelined(first, following))).await
            }
            Delivery::Http(delivery) => (0, self.send_http(delivery).await),
            Delivery::GroupEvent(delivery) => (0, self.offer(delivery).await?),
        })
    }

    async fn offer(&self, delivery: &GroupDelivery) -> Option<SentResult> {
        if let Err(error) = self.check_type(&delivery.from.entity_type) {
            return Some(Err(error));
        }
        Some(self.leases.offer(delivery).await?.map(|result| Message::encode_result(&result)))
    }

    fn check_type(&self, entity_type: &EntityType) -> Result<(), SendError> {
        self.router.check_type(entity_type).map_err(|error| match error {
            CallError::UnknownType(_) => SendError::Receiver(error.to_string()),
            _ => SendError::Other(error.to_string()),
        })
    }

    async fn send_command(&self, command: &Command) -> SentResult {
        // The router would wait for the type to be deployed.
        self.check_type(&command.address.entity_type)?;
        result_of(self.router.command(command, Instant::now() + DELIVERY_TIMEOUT).await)
    }

    async fn send_pipelined(&self, first: &Command, following: &[Command]) -> (usize, SentResult) {
        if let Err(error) = self.check_type(&first.address.entity_type) {
            return (0, Err(error));
        }
        let (position, reply) = self.router.send_pipeline(first, following, DELIVERY_TIMEOUT).await;
        (position, result_of(reply))
    }

    async fn send_http(&self, delivery: &HttpDelivery) -> SentResult {
        let HttpDelivery { from, request, webhook, .. } = delivery;
        self.check_type(&from.entity_type)?;
        let Some(deployed) = self.catalog.deployed_type(&from.entity_type) else {
            return Err(SendError::Other(format!("the type of {from} was undeployed")));
        };
        let mut request = request.clone();
        stead_telemetry::trace_state::propagate(&mut request.headers);
        if let Some(id) = webhook {
            // The type may have been deployed again since the event was read.
            match deployed.manifest.webhooks.get(id.name()) {
                Some(_) if deployed.is_paused(id) => {
                    return Err(SendError::Other("the webhook is paused".into()));
                }
                Some(webhook) => webhook.update_request(&mut request),
                None => return Ok(Message::encode_result(&Err(removed_webhook(id)))),
            }
        }
        match self.egress.send(&request, &deployed.manifest).await {
            Ok(result) => Ok(Message::encode_result(&result)),
            Err(error @ AttemptError::Failed(_)) => Err(SendError::Receiver(error.to_string())),
            Err(error @ AttemptError::Busy) => Err(SendError::Other(error.to_string())),
        }
    }
}

fn removed_webhook(id: &SubscriptionId) -> Rejection {
    let (code, message) = ("webhook-removed".into(), format!("the webhook {id} was removed"));
    Rejection { status: 410, code, message, details: None }
}

fn result_of(reply: Result<CommandReply, CallError>) -> SentResult {
    let error = match reply {
        Ok(reply) => return Ok(reply.body),
        // A timer was handled before, or an earlier response to the same HTTP request.
        Err(CallError::KeyReused(_)) => return Ok(Message::encode_result(&Ok(Vec::new()))),
        Err(error) => error,
    };
    let reason = error.to_string();
    Err(match error {
        CallError::Guest { .. }
        | CallError::ReplayFailed { .. }
        | CallError::UnknownOperation { .. } => SendError::Receiver(reason),
        CallError::LeadersCrashed { .. } => SendError::LeadersCrashed(reason),
        _ => SendError::Other(reason),
    })
}

#[cfg(test)]
mod tests {
    use stead_model::RequestId;

    use super::*;

    /// The next leader sends an HTTP request again, and the second response differs from the first. The
    /// entity has handled the first one, so the effect must be completed and not become a dead letter.
    #[test]
    fn second_response_to_an_http_request_completes_it() {
        let reused = CallError::KeyReused(RequestId::Caller("a".into()));
        let result = result_of(Err(reused)).expect("the effect is completed");
        assert!(Message::decode_result(&result).is_some());
    }
}
