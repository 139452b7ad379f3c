//! Implements [`SubscriptionService`] for a node.

use std::time::Duration;

use futures::future::BoxFuture;
use stead_api::{
    Acknowledgement, CallError, DeadLetter, DeployError, LeasedEvent, ProblemsBySubscription,
    SubscriptionService, SubscriptionStatus,
};
use stead_model::{Address, EffectId, EntityType, SubscriptionChange, SubscriptionId};
use stead_node::TypeChange;

use crate::{
    cluster::Cluster,
    requests::{subscription_problems::SubscriptionProblems, subscriptions::Subscriptions},
};

/// How long a node may take to report the problems of subscriptions.
const PROBLEMS_TIMEOUT: Duration = Duration::from_secs(1);

impl SubscriptionService for Cluster {
    fn subscriptions(&self) -> BoxFuture<'_, Result<Vec<SubscriptionStatus>, CallError>> {
        Box::pin(async move {
            self.0.core.check_leaders()?;
            let mut statuses = self
                .0
                .core
                .router
                .on_all_leaders(|partitions| Subscriptions { partitions })
                .await?;
            statuses.sort_unstable_by(|a, b| {
                (&a.subscription, a.partition).cmp(&(&b.subscription, b.partition))
            });
            Ok(statuses)
        })
    }

    fn subscription_problems(&self) -> BoxFuture<'_, ProblemsBySubscription> {
        Box::pin(async move {
            let core = &self.0.core;
            let mut sums = self.0.node.partitions().subscription_problems();
            // Below the request's level, other nodes aren't asked.
            let peers = core.status.liveness.alive_peers();
            let reports = core.rpc().call_all(peers, &SubscriptionProblems, PROBLEMS_TIMEOUT).await;
            for (key, problems) in reports.into_values().flatten() {
                sums.entry(key).or_default().add(&problems);
            }
            sums
        })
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
        Box::pin(async move {
            self.0.core.check_leaders()?;
            self.0.core.router.dead_letters(of, count_max).await
        })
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
        Box::pin(async move {
            self.0.core.gate.check()?;
            self.0.core.router.lease_events(group, count_max).await
        })
    }

    fn acknowledge(
        &self,
        group: SubscriptionId,
        acknowledgements: Vec<Acknowledgement>,
    ) -> BoxFuture<'_, Result<u64, CallError>> {
        Box::pin(async move {
            self.0.core.gate.check()?;
            self.0.core.router.acknowledge(group, acknowledgements).await
        })
    }
}
