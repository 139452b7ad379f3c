//! Implements [`TypeService`] for a node.

use std::{sync::Arc, time::Duration};

use futures::future::BoxFuture;
use stead_api::{CallError, ComponentInfo, DeployError, DeployedType, TypeService, VersionInfo};
use stead_model::{ComponentHash, EntityType, EventNames, FormatLevel, Manifest, TypeVersion};
use stead_node::{TypeChange, run_blocking};

use crate::{cluster::Cluster, rpc::client::needs_level};

/// How long the deployment of a collection waits until all nodes are in the roster.
const JOIN_TIMEOUT: Duration = Duration::from_secs(5);

impl TypeService for Cluster {
    fn types(&self) -> Arc<Vec<Arc<DeployedType>>> {
        self.0.core.catalog.types()
    }

    fn check_types_synced(&self) -> Result<(), CallError> {
        self.0.core.check_types_synced()
    }

    fn versions(&self, entity_type: &EntityType) -> Result<Vec<VersionInfo>, DeployError> {
        self.0.node.deployments().versions(entity_type)
    }

    fn event_names(&self, entity_type: &EntityType) -> Arc<EventNames> {
        self.0.node.deployments().event_names(entity_type)
    }

    fn upload(&self, component: bytes::Bytes) -> BoxFuture<'_, Result<ComponentInfo, DeployError>> {
        Box::pin(async move {
            if self.0.node.partitions().is_stopping() {
                return Err(DeployError::Stopping);
            }
            let deployments = Arc::clone(self.0.node.deployments());
            let uploaded = run_blocking(move || deployments.upload(&component)).await;
            uploaded.map_err(DeployError::storage)?
        })
    }

    fn deploy(
        &self,
        component: ComponentHash,
        manifest: Manifest,
    ) -> BoxFuture<'_, Result<Arc<DeployedType>, DeployError>> {
        Box::pin(async move {
            self.check_level(component, &manifest).await?;
            let entity_type = manifest.entity_type.clone();
            self.change_type(TypeChange::Deploy { component, manifest: manifest.into() }).await?;
            let deployed = self.deployed(&entity_type)?;
            // Callers may send their first update to any node.
            if deployed.is_collection() && !self.0.collections.wait_for_members(JOIN_TIMEOUT).await
            {
                tracing::warn!(collection = %entity_type, "not all nodes can update collections yet");
            }
            Ok(deployed)
        })
    }

    fn rollback(
        &self,
        entity_type: EntityType,
        version: TypeVersion,
    ) -> BoxFuture<'_, Result<Arc<DeployedType>, DeployError>> {
        Box::pin(async move {
            let change = TypeChange::Rollback { entity_type: entity_type.clone(), version };
            self.change_type(change).await?;
            self.deployed(&entity_type)
        })
    }

    fn undeploy(&self, entity_type: EntityType) -> BoxFuture<'_, Result<(), DeployError>> {
        Box::pin(async move { self.change_type(TypeChange::Undeploy { entity_type }).await })
    }
}

impl Cluster {
    pub(super) async fn change_type(&self, change: TypeChange) -> Result<(), DeployError> {
        if self.0.node.partitions().is_stopping() {
            return Err(DeployError::Stopping);
        }
        self.0.core.change_type(change).await.map(drop)
    }

    /// Refuses a version that nodes of the cluster's format level can't serve.
    async fn check_level(
        &self,
        component: ComponentHash,
        manifest: &Manifest,
    ) -> Result<(), DeployError> {
        let level = &self.0.core.level;
        // This also lets a new cluster reach its level before it has entities.
        if !level.reaches(FormatLevel::DELETIONS).await && manifest.reads_deletions() {
            let reason = needs_level("the event @deleted", FormatLevel::DELETIONS);
            return Err(DeployError::Limit(reason));
        }
        if level.report().cluster >= FormatLevel::COLLECTIONS {
            return Ok(());
        }
        let deployments = Arc::clone(self.0.node.deployments());
        let is_needed = run_blocking(move || deployments.needs_collections(component)).await;
        // The metadata leader reports it if this node lacks the component.
        if matches!(is_needed, Ok(Ok(true))) && !level.reaches(FormatLevel::COLLECTIONS).await {
            let what = "a collection, or a component that can read collections,";
            return Err(DeployError::Limit(needs_level(what, FormatLevel::COLLECTIONS)));
        }
        Ok(())
    }

    /// The type after a change. This node has tried to load the current version.
    fn deployed(&self, entity_type: &EntityType) -> Result<Arc<DeployedType>, DeployError> {
        if let Some(error) = self.0.node.deployments().load_error(entity_type) {
            return Err(DeployError::Storage(format!(
                "the type is deployed, but this node can't load it: {error}"
            )));
        }
        let deployed = self.0.core.catalog.deployed_type(entity_type);
        deployed.ok_or_else(|| DeployError::UnknownType(entity_type.clone()))
    }
}
