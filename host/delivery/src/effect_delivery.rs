//! Sends what the effects of this node's entities ask for. Each destination has a module here.

mod collection;
mod commands;
mod http_request;

use std::{
    panic::AssertUnwindSafe,
    sync::{Arc, OnceLock},
};

use futures::FutureExt;
use stead_api::CallError;
use stead_collections::Collections;
use stead_egress::Egress;
use stead_model::{EntityType, Message, OutgoingRequest};
use stead_node::{
    ActorGuests, Delivery, Partitions, SendError, SendResult, ServiceDelivery, TypeCatalog,
};
use tokio::{sync::mpsc, task::JoinSet};

use crate::{DeliveryGate, DeliveryPause, EventLeases, MessageRouter};

/// The encoded result of a request, or why there is none.
type SentResult = Result<Vec<u8>, SendError>;

/// Sends requests to entities, collections and other services.
#[derive(Clone)]
pub struct EffectDelivery<R> {
    router: R,
    catalog: Arc<dyn TypeCatalog>,
    egress: Egress,
    gate: Arc<DeliveryGate>,
    pause: Arc<DeliveryPause>,
    leases: Arc<EventLeases>,
    collections: Arc<OnceLock<Arc<Collections>>>,
}

impl<R: MessageRouter> EffectDelivery<R> {
    /// Connects the destinations. Nothing is sent before [`Self::run`].
    pub fn new(
        router: R,
        catalog: Arc<dyn TypeCatalog>,
        egress: Egress,
        gate: Arc<DeliveryGate>,
        pause: Arc<DeliveryPause>,
        leases: Arc<EventLeases>,
        collections: Arc<OnceLock<Arc<Collections>>>,
    ) -> Self {
        Self { router, catalog, egress, gate, pause, leases, collections }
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
    /// have the result, here or in another cluster.
    async fn send(&self, delivery: &Delivery) -> Option<(usize, SentResult)> {
        if !self.gate.pass(!matches!(delivery, Delivery::Service(_))).await {
            return None;
        }
        Some(match delivery {
            Delivery::Command(command) => {
                (0, self.pause.run_unpaused(std::pin::pin!(self.send_command(command))).await)
            }
            // Boxed, because the tasks of all other deliveries would be as large as this future.
            Delivery::PipelinedMessages { first, following } => {
                self.pause.run_unpaused(Box::pin(self.send_pipelined(first, following))).await
            }
            Delivery::Service(delivery) => (0, self.send_to_service(delivery).await?),
        })
    }

    async fn send_to_service(&self, delivery: &ServiceDelivery) -> Option<SentResult> {
        if let Err(error) = self.check_type(&delivery.from.entity_type) {
            return Some(Err(error));
        }
        let result = match &delivery.request {
            OutgoingRequest::Http(request) => {
                self.gate.count(self.send_http(delivery, request)).await
            }
            OutgoingRequest::GroupEvent(event) => self.leases.offer(delivery.id, event).await?,
            // Boxed, because the tasks of all other deliveries would be as large as this future.
            OutgoingRequest::Collection(update) => {
                Box::pin(self.update_collection(delivery, update)).await
            }
            OutgoingRequest::Message(_) => unreachable!("the outbox sends a message as a command"),
        };
        Some(result.map(|result| Message::encode_result(&result)))
    }

    fn check_type(&self, entity_type: &EntityType) -> Result<(), SendError> {
        self.router.check_type(entity_type).map_err(|error| match error {
            CallError::UnknownType(_) => SendError::Receiver(error.to_string()),
            _ => SendError::Other(error.to_string()),
        })
    }
}
