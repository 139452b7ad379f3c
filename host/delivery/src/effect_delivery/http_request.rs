//! Sends the HTTP requests of entities and of webhooks.

use stead_egress::AttemptError;
use stead_model::{HttpRequest, MessageResult, Rejection, SubscriptionId};
use stead_node::{SendError, ServiceDelivery};

use super::EffectDelivery;

impl<R> EffectDelivery<R> {
    pub(super) async fn send_http(
        &self,
        ServiceDelivery { from, subscription, trace, .. }: &ServiceDelivery,
        request: &HttpRequest,
    ) -> Result<MessageResult, SendError> {
        let Some(deployed) = self.catalog.deployed_type(&from.entity_type) else {
            return Err(SendError::Other(format!("the type of {from} was undeployed")));
        };
        let mut request = request.clone();
        request.add_trace(trace);
        stead_telemetry::trace_state::propagate(&mut request.headers);
        if let Some(id) = subscription {
            // The type may have been deployed again since the event was read.
            match deployed.manifest.webhooks.get(id.name()) {
                Some(_) if deployed.is_paused(id) => {
                    return Err(SendError::Other("the webhook is paused".into()));
                }
                Some(webhook) => webhook.update_request(&mut request),
                None => return Ok(Err(removed_webhook(id))),
            }
        }
        self.egress.send(&request, &deployed.manifest).await.map_err(|error| match error {
            AttemptError::Failed(_) => SendError::Receiver(error.to_string()),
            AttemptError::Busy => SendError::Other(error.to_string()),
        })
    }
}

fn removed_webhook(id: &SubscriptionId) -> Rejection {
    let (code, message) = ("webhook-removed".into(), format!("the webhook {id} was removed"));
    Rejection { status: 410, code, message, details: None }
}
