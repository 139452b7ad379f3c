//! Deployed types, their versions and components.

use std::sync::Arc;

use futures::future::BoxFuture;
use serde::{Deserialize, Serialize};
use stead_model::{
    ComponentHash, DeployedSubscription, Description, EntityType, EventNames, Manifest,
    SubscriptionControls, SubscriptionId, TimestampMs, TypeVersion, topic,
};
use utoipa::ToSchema;

use crate::CallError;

/// Deploys types, and knows the deployed ones.
pub trait TypeService {
    /// Returns the deployed types. The list is replaced as a whole, so `Arc::ptr_eq`
    /// detects a change.
    fn types(&self) -> Arc<Vec<Arc<DeployedType>>>;

    /// Checks that this node has loaded all deployed types from the cluster's metadata.
    /// Only then is a type that [`Self::types`] lacks certainly not deployed. Call this
    /// before `types`, not after.
    ///
    /// # Errors
    /// [`CallError::Unavailable`] while the node is still loading them.
    fn check_types_synced(&self) -> Result<(), CallError>;

    /// Returns all versions of a type.
    fn versions(&self, entity_type: &EntityType) -> Result<Vec<VersionInfo>, DeployError>;

    /// Returns the names of a type's events, as far as this node knows them.
    fn event_names(&self, entity_type: &EntityType) -> Arc<EventNames>;

    /// Validates, compiles and stores a component, and returns its description.
    fn upload(&self, component: bytes::Bytes) -> BoxFuture<'_, Result<ComponentInfo, DeployError>>;

    /// Deploys an uploaded component as a new version of a type. If the component is
    /// the current one, only the manifest changes.
    fn deploy(
        &self,
        component: ComponentHash,
        manifest: Manifest,
    ) -> BoxFuture<'_, Result<Arc<DeployedType>, DeployError>>;

    /// Makes an earlier version of a type the current one.
    fn rollback(
        &self,
        entity_type: EntityType,
        version: TypeVersion,
    ) -> BoxFuture<'_, Result<Arc<DeployedType>, DeployError>>;

    /// Stops serving a type. Its entities' journals are kept.
    fn undeploy(&self, entity_type: EntityType) -> BoxFuture<'_, Result<(), DeployError>>;
}

/// The current deployment of a type.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub struct DeployedType {
    /// The manifest, which also names the type.
    #[schema(value_type = Object)]
    pub manifest: Manifest,
    /// The version that this deployment created.
    #[schema(value_type = u32)]
    pub version: TypeVersion,
    /// The component.
    #[schema(value_type = String)]
    pub component: ComponentHash,
    /// The component's size in bytes.
    pub component_bytes: u64,
    /// When the version was deployed.
    #[schema(value_type = u64)]
    pub deployed_at: TimestampMs,
    /// The component's description of itself.
    #[schema(value_type = Object)]
    pub description: Description,
    /// What operators have decided about the type's subscriptions.
    #[serde(default, skip_serializing_if = "SubscriptionControls::is_empty")]
    #[schema(value_type = Object)]
    pub subscription_controls: SubscriptionControls,
}

impl DeployedType {
    /// Whether the type is a topic.
    #[must_use]
    pub fn is_topic(&self) -> bool {
        self.description == topic::description()
    }

    /// Whether the name is that of a collection.
    #[must_use]
    pub fn is_collection(&self) -> bool {
        self.manifest.collection.is_some()
    }

    /// The type's subscriptions of all kinds.
    #[must_use]
    pub fn deployed_subscriptions(&self) -> Vec<DeployedSubscription> {
        self.manifest.deployed_subscriptions(&self.subscription_controls)
    }

    /// Whether an operator has paused a subscription of this type.
    #[must_use]
    pub fn is_paused(&self, id: &SubscriptionId) -> bool {
        self.subscription_controls.get(id).is_some_and(|control| control.is_paused)
    }
}

/// A version of a type.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub struct VersionInfo {
    /// The version.
    #[schema(value_type = u32)]
    pub version: TypeVersion,
    /// The component.
    #[schema(value_type = String)]
    pub component: ComponentHash,
    /// When the version was deployed.
    #[schema(value_type = u64)]
    pub deployed_at: TimestampMs,
    /// Whether this is the current version.
    pub current: bool,
    /// Whether the version's manifest demands tokens of callers.
    #[serde(default)]
    pub has_authentication: bool,
}

/// An uploaded component.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub struct ComponentInfo {
    /// The hash by which the component is deployed.
    #[schema(value_type = String)]
    pub component: ComponentHash,
    /// The size in bytes.
    pub bytes: u64,
    /// The component's description of itself.
    #[schema(value_type = Object)]
    pub description: Description,
}

/// Why an upload or a change of a type failed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum DeployError {
    /// The component can't run on this host.
    #[error("{0}")]
    Component(String),
    /// The manifest doesn't fit the component, or the earlier versions.
    #[error("the manifest is refused: {0}")]
    Manifest(String),
    /// The component has not been uploaded.
    #[error("component {0} is unknown; upload it first")]
    UnknownComponent(ComponentHash),
    /// The type is not deployed.
    #[error("no entity type {0} is deployed")]
    UnknownType(EntityType),
    /// The type never had this version.
    #[error("{0} has no version {1}")]
    UnknownVersion(EntityType, TypeVersion),
    /// Another type has the same route.
    #[error("route {path} belongs to {owner}")]
    RouteTaken {
        /// The route.
        path: String,
        /// The other type.
        owner: EntityType,
    },
    /// A limit on deployments is reached.
    #[error("{0}")]
    Limit(String),
    /// A disk or the metadata partition failed. The reason says whether the type may have
    /// changed.
    #[error("{0}")]
    Storage(String),
    /// The node is stopping.
    #[error("the node is stopping")]
    Stopping,
    /// The type's manifest has no such subscription.
    #[error("there is no subscription {0}; `stead subscriptions` lists all")]
    UnknownSubscription(SubscriptionId),
}

impl DeployError {
    /// [`Self::Storage`] with an error's text.
    #[must_use]
    pub fn storage(error: impl std::fmt::Display) -> Self {
        Self::Storage(error.to_string())
    }
}
