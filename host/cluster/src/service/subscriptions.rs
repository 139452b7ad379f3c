//! Implements [`SubscriptionService`] for a node.

use futures::future::BoxFuture;
use stead_api::{
    Acknowledgement, CallError, DeadLetter, DeployError, LeasedEvent, ProblemsBySubscription,
    SubscriptionService, SubscriptionStatus,
};
use stead_model::{Address, EffectId, EntityType, SubscriptionChange, SubscriptionId};
use stead_node::TypeChange;

use crate::cluster::Cluster;

impl SubscriptionService for Cluster {
    fn subscriptions(&self) -> BoxFuture<'_, Result<Vec<SubscriptionStatus>, CallError>> {
        Box::pin(self.0.core.router.subscriptions())
    }

    fn subscription_problems(&self) -> BoxFuture<'_, ProblemsBySubscription> {
        Box::pin(self.0.core.subscription_problems())
    }

    fn change_subscription(
        &self,
        entity_type: EntityType,
        name: String,
        change: SubscriptionChange,
    ) -> BoxFuture<'_, Result<(), DeployError>> {
        Box::pin(self.change_type(TypeChange::Subscription { entity_type, name, change }))
    }

    fn dead_letters(
        &self,
        of: Option<SubscriptionId>,
        count_max: usize,
    ) -> BoxFuture<'_, Result<Vec<DeadLetter>, CallError>> {
        Box::pin(self.0.core.router.dead_letters(of, count_max))
    }

    fn resolve_dead_letter(
        &self,
        from: Address,
        id: EffectId,
        is_retried: bool,
    ) -> BoxFuture<'_, Result<bool, CallError>> {
        Box::pin(self.0.core.resolve_dead_letter(from, id, is_retried))
    }

    fn lease_events(
        &self,
        group: SubscriptionId,
        count_max: usize,
    ) -> BoxFuture<'_, Result<Vec<LeasedEvent>, CallError>> {
        Box::pin(self.0.core.consumer_groups.lease(group, count_max))
    }

    fn acknowledge(
        &self,
        group: SubscriptionId,
        acknowledgements: Vec<Acknowledgement>,
    ) -> BoxFuture<'_, Result<u64, CallError>> {
        Box::pin(self.0.core.consumer_groups.acknowledge(group, acknowledgements))
    }
}
