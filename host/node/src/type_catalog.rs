//! The interface between the cluster's metadata and the entity types of one node.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use stead_api::{DeployError, DeployedType};
use stead_model::{
    ComponentHash, EntityType, Manifest, SubscriptionChange, TimestampMs, TypeVersion,
};

use crate::type_metadata::TypeMetadata;

/// A change to an entity type, as an operator requests it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum TypeChange {
    /// Deploy an uploaded component.
    Deploy {
        /// The component.
        component: ComponentHash,
        /// The type's name and settings.
        #[serde(with = "manifest_json")]
        manifest: Box<Manifest>,
    },
    /// Deploy an earlier version again.
    Rollback {
        /// The type.
        entity_type: EntityType,
        /// The earlier version.
        version: TypeVersion,
    },
    /// Stop serving a type.
    Undeploy {
        /// The type.
        entity_type: EntityType,
    },
    /// Pause, resume, reset or skip a subscription.
    Subscription {
        /// The type whose manifest declares the subscription.
        entity_type: EntityType,
        /// The subscription's name.
        name: String,
        /// The change.
        change: SubscriptionChange,
    },
}

impl TypeChange {
    /// The type that changes.
    #[must_use]
    pub fn entity_type(&self) -> &EntityType {
        match self {
            Self::Deploy { manifest, .. } => &manifest.entity_type,
            Self::Rollback { entity_type, .. }
            | Self::Undeploy { entity_type }
            | Self::Subscription { entity_type, .. } => entity_type,
        }
    }
}

/// The entity types of one node. All methods may block: they read files and compile
/// components.
///
/// The cluster's metadata log is the source of truth. A change is planned where that log has
/// its leader, appended, and applied on every node.
pub trait TypeCatalog: Send + Sync + 'static {
    /// The deployed types, ordered by name.
    fn types(&self) -> Arc<Vec<Arc<DeployedType>>>;

    /// The deployed version of a type that this node serves.
    fn deployed_type(&self, entity_type: &EntityType) -> Option<Arc<DeployedType>> {
        let types = self.types();
        types.iter().find(|deployed| deployed.manifest.entity_type == *entity_type).cloned()
    }

    /// Why this node can't serve a type although it is deployed.
    fn unavailable_reason(&self, entity_type: &EntityType) -> Option<String>;

    /// Checks a change and returns the type's metadata after it. Changes nothing.
    ///
    /// # Errors
    /// Why the change is refused.
    fn plan(&self, change: TypeChange, now: TimestampMs) -> Result<TypeMetadata, DeployError>;

    /// Applies a type's metadata from the log. The deployed component must be stored here.
    ///
    /// # Errors
    /// If the component can't be loaded. The previous version is then still served, and the
    /// call can be repeated.
    fn apply(&self, entity_type: &EntityType, metadata: TypeMetadata) -> Result<(), DeployError>;

    /// Reads a stored component; `None` if it isn't stored here.
    ///
    /// # Errors
    /// If the file is damaged or can't be read.
    fn component(&self, hash: ComponentHash) -> Result<Option<Vec<u8>>, DeployError>;

    /// Stores a component that came from another node.
    ///
    /// # Errors
    /// If the bytes don't have this hash, or can't be written.
    fn store_component(&self, hash: ComponentHash, bytes: &[u8]) -> Result<(), DeployError>;

    /// Removes old components that no version refers to. To be called only when all metadata
    /// is applied.
    fn remove_unused_components(&self);

    /// The size limit of a component.
    fn component_bytes_max(&self) -> u64;
}

/// Manifests have optional and untagged fields, which postcard can't encode. So a manifest
/// is sent between nodes as JSON.
mod manifest_json {
    use serde::{Deserialize, Deserializer, Serializer, de::Error as _, ser::Error as _};
    use stead_model::Manifest;

    pub(super) fn serialize<S: Serializer>(
        manifest: &Manifest,
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        let json = serde_json::to_string(manifest).map_err(S::Error::custom)?;
        serializer.serialize_str(&json)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(
        deserializer: D,
    ) -> Result<Box<Manifest>, D::Error> {
        let json = String::deserialize(deserializer)?;
        serde_json::from_str(&json).map_err(D::Error::custom)
    }
}
