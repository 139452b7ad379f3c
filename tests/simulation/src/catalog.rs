//! The entity types of a simulated node. The metadata is the product's; components are dummy bytes.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use stead_api::{DeployError, DeployedType};
use stead_model::{ComponentHash, Description, EntityType, TimestampMs, TypeVersion};
use stead_node::{Partitions, TypeCatalog, TypeChange, TypeMetadata, VersionMetadata};
use stead_partition::ServiceChange;

use crate::guests::{NativeGuests, deployment};

/// The components on a machine's disk. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct ComponentDisk(Arc<Mutex<BTreeMap<ComponentHash, Vec<u8>>>>);

impl ComponentDisk {
    fn components(&self) -> MutexGuard<'_, BTreeMap<ComponentHash, Vec<u8>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Stores the component with a number, and returns its hash.
    pub fn upload(&self, number: u8) -> ComponentHash {
        let hash = ComponentHash([number; 32]);
        self.components().insert(hash, vec![number; 32]);
        hash
    }
}

/// The entity types of one node.
pub struct SimulatedCatalog {
    pub components: ComponentDisk,
    pub partitions: Partitions<NativeGuests>,
    /// Of the types that are loaded.
    metadata: Mutex<BTreeMap<EntityType, TypeMetadata>>,
    /// What the metadata log says, even if the component is missing. Changes start from this, so no version repeats.
    committed: Mutex<BTreeMap<EntityType, TypeMetadata>>,
}

impl SimulatedCatalog {
    /// Creates a catalog without types.
    pub fn new(components: ComponentDisk, partitions: Partitions<NativeGuests>) -> Self {
        Self { components, partitions, metadata: Mutex::default(), committed: Mutex::default() }
    }

    fn metadata(&self) -> MutexGuard<'_, BTreeMap<EntityType, TypeMetadata>> {
        self.metadata.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn committed(&self) -> MutexGuard<'_, BTreeMap<EntityType, TypeMetadata>> {
        self.committed.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The components of all versions of all types.
    pub fn components_of_versions(&self) -> Vec<ComponentHash> {
        let metadata = self.metadata();
        metadata
            .values()
            .flat_map(|metadata| &metadata.versions)
            .map(|version| version.component)
            .collect()
    }

    /// The deployed version of each type.
    pub fn versions(&self) -> BTreeMap<EntityType, Option<TypeVersion>> {
        let metadata = self.metadata();
        metadata.iter().map(|(name, metadata)| (name.clone(), metadata.current)).collect()
    }
}

impl TypeCatalog for SimulatedCatalog {
    fn types(&self) -> Arc<Vec<Arc<DeployedType>>> {
        let metadata = self.metadata();
        let deployed = metadata.values().filter_map(TypeMetadata::current).map(|version| {
            Arc::new(DeployedType {
                manifest: version.manifest.clone(),
                version: version.version,
                component: version.component,
                subscription_controls: Default::default(),
                component_bytes: version.component_bytes,
                deployed_at: version.deployed_at,
                description: Description::default(),
            })
        });
        Arc::new(deployed.collect())
    }

    fn unavailable_reason(&self, _entity_type: &EntityType) -> Option<String> {
        None
    }

    fn plan(&self, change: TypeChange, now: TimestampMs) -> Result<TypeMetadata, DeployError> {
        let entity_type = change.entity_type().clone();
        let mut metadata = self.committed().get(&entity_type).cloned().unwrap_or_default();
        match change {
            TypeChange::Deploy { component, manifest } => {
                Ok(metadata.with_deployment(VersionMetadata {
                    version: TypeVersion(0),
                    component,
                    component_bytes: 32,
                    deployed_at: now,
                    manifest: *manifest,
                }))
            }
            TypeChange::Rollback { version, .. } if metadata.version(version).is_none() => {
                Err(DeployError::UnknownVersion(entity_type, version))
            }
            TypeChange::Rollback { version, .. } => {
                metadata.current = Some(version);
                Ok(metadata)
            }
            TypeChange::Undeploy { .. } | TypeChange::Subscription { .. } => {
                Err(DeployError::UnknownType(entity_type))
            }
        }
    }

    fn apply(&self, entity_type: &EntityType, metadata: TypeMetadata) -> Result<(), DeployError> {
        self.committed().insert(entity_type.clone(), metadata.clone());
        if let Some(version) = metadata.current() {
            if !self.components.components().contains_key(&version.component) {
                return Err(DeployError::UnknownComponent(version.component));
            }
            let deployment = stead_partition::Deployment {
                newest_version: metadata.last,
                ..deployment(version.version)
            };
            self.partitions.change_service(&ServiceChange::Deploy(deployment));
        }
        self.metadata().insert(entity_type.clone(), metadata);
        Ok(())
    }

    fn component(&self, hash: ComponentHash) -> Result<Option<Vec<u8>>, DeployError> {
        Ok(self.components.components().get(&hash).cloned())
    }

    fn store_component(&self, hash: ComponentHash, bytes: &[u8]) -> Result<(), DeployError> {
        self.components.components().insert(hash, bytes.to_vec());
        Ok(())
    }

    fn remove_unused_components(&self) {}

    fn component_bytes_max(&self) -> u64 {
        1 << 10
    }
}
