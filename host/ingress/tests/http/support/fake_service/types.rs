//! Deployed types.

use std::sync::Arc;

use futures::future::BoxFuture;
use stead_api::{CallError, ComponentInfo, DeployError, DeployedType, TypeService, VersionInfo};
use stead_model::{ComponentHash, EntityType, EventNames, Manifest, TimestampMs, TypeVersion};

use super::{FakeService, cart, deployed};

impl TypeService for FakeService {
    fn types(&self) -> Arc<Vec<Arc<DeployedType>>> {
        Arc::clone(&self.0.types.read().unwrap())
    }

    fn check_types_synced(&self) -> Result<(), CallError> {
        match *self.0.types_synced.lock().unwrap() {
            true => Ok(()),
            false => Err(CallError::Unavailable { reason: "not yet".into(), retry_after_ms: 900 }),
        }
    }

    fn versions(&self, entity_type: &EntityType) -> Result<Vec<VersionInfo>, DeployError> {
        if entity_type.as_str() != "cart" {
            return Err(DeployError::UnknownType(entity_type.clone()));
        }
        Ok([1, 2].map(version).into())
    }

    fn event_names(&self, _: &EntityType) -> Arc<EventNames> {
        Arc::new(EventNames::of_undeployed_type())
    }

    fn upload(&self, component: bytes::Bytes) -> BoxFuture<'_, Result<ComponentInfo, DeployError>> {
        Box::pin(async move {
            if component.starts_with(b"garbage") {
                return Err(DeployError::Component("it is no WebAssembly".into()));
            }
            let bytes = component.len() as u64;
            let description = cart().description.clone();
            Ok(ComponentInfo { component: ComponentHash([7; 32]), bytes, description })
        })
    }

    fn deploy(
        &self,
        component: ComponentHash,
        manifest: Manifest,
    ) -> BoxFuture<'_, Result<Arc<DeployedType>, DeployError>> {
        Box::pin(async move {
            if component != ComponentHash([7; 32]) {
                return Err(DeployError::UnknownComponent(component));
            }
            if manifest.routes.iter().any(|route| route.path.starts_with("/taken/")) {
                let owner = EntityType::new("owner").expect("a type");
                return Err(DeployError::RouteTaken { path: "/taken/{id}".into(), owner });
            }
            let manifest = serde_json::to_value(manifest).expect("JSON");
            let new = deployed(manifest, cart().description.clone());
            let mut types = self.types().to_vec();
            types.retain(|other| other.manifest.entity_type != new.manifest.entity_type);
            types.push(Arc::clone(&new));
            self.set_types(types);
            Ok(new)
        })
    }

    fn rollback(
        &self,
        entity_type: EntityType,
        version: TypeVersion,
    ) -> BoxFuture<'_, Result<Arc<DeployedType>, DeployError>> {
        Box::pin(async move {
            match (entity_type.as_str(), version) {
                ("cart", TypeVersion(1 | 2)) => Ok(cart()),
                ("cart", _) => Err(DeployError::UnknownVersion(entity_type, version)),
                _ => Err(DeployError::UnknownType(entity_type)),
            }
        })
    }

    fn undeploy(&self, entity_type: EntityType) -> BoxFuture<'_, Result<(), DeployError>> {
        Box::pin(async move {
            match entity_type.as_str() {
                "cart" => Ok(()),
                "stopping" => Err(DeployError::Stopping),
                _ => Err(DeployError::UnknownType(entity_type)),
            }
        })
    }
}

fn version(number: u32) -> VersionInfo {
    VersionInfo {
        has_authentication: false,
        version: TypeVersion(number),
        component: ComponentHash([7; 32]),
        deployed_at: TimestampMs(1),
        current: number == 2,
    }
}
