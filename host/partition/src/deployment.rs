//! Entity types in service on this partition.

use std::sync::Arc;

use stead_model::{
    Description, EntityType, FormatLevel, Manifest, SubscriptionControls, TypeVersion,
};

use crate::TimeoutBudget;

/// A deployed entity type.
#[derive(Debug, Clone)]
pub struct Deployment<Component> {
    /// The type.
    pub entity_type: EntityType,
    /// The deployed version.
    pub version: TypeVersion,
    /// The highest version so far. After a rollback, it is not the deployed version.
    pub newest_version: TypeVersion,
    /// The loaded component.
    pub component: Component,
    /// The component's commands, queries and events.
    pub description: Arc<Description>,
    /// The type's settings.
    pub manifest: Arc<Manifest>,
    /// What operators have decided about the type's subscriptions.
    pub subscription_controls: SubscriptionControls,
    /// What the type's calls may lose by reaching their time limit, on the whole node.
    pub timeout_budget: Arc<TimeoutBudget>,
}

/// A change to what the partition serves.
#[derive(Debug, Clone)]
pub enum ServiceChange<Component> {
    /// Serve a deployed type. Replaces its previous version, if any.
    Deploy(Deployment<Component>),
    /// Stop serving a type.
    Undeploy(EntityType),
    /// The cluster has reached a format level.
    Level(FormatLevel),
    /// The node stops: finish accepted requests and refuse new ones.
    Drain,
}
