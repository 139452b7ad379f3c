//! The entity types of this node: uploads, their metadata, and their deployment to the
//! partitions.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use parking_lot::{Mutex, RwLock};
use stead_api::{ComponentInfo, DeployError, DeployedType, VersionInfo};
use stead_model::{
    ComponentHash, EntityType, EventNames, Manifest, SubscriptionChange, SubscriptionControls,
    SubscriptionId, TimestampMs, TypeVersion, collection, topic,
};
use stead_partition::{Deployment, ServiceChange};
use stead_sandbox::Sandbox;

use crate::{
    component_store::ComponentStore,
    name_kinds,
    partitions::Partitions,
    route_conflict,
    sandbox_guests::{Component, DeployedComponent, SandboxGuests},
    type_catalog::{TypeCatalog, TypeChange},
    type_metadata::{TypeMetadata, VersionMetadata},
};

/// The most types with metadata, undeployed ones included.
const TYPES_MAX: usize = 1024;
/// The most subscriptions of a type that operators have changed, removed ones included.
const SUBSCRIPTION_CONTROLS_MAX: usize = 1024;
/// How long an uploaded component is kept without being deployed.
const UNUSED_COMPONENT_AGE: Duration = Duration::from_secs(60 * 60);

/// The entity types of this node.
pub struct Deployments {
    sandbox: Arc<Sandbox>,
    components: ComponentStore,
    component_bytes_max: u64,
    outcome_bytes_max: usize,
    partitions: Partitions<SandboxGuests>,
    /// Held while metadata is applied, which may take as long as a compilation.
    applying: Mutex<()>,
    metadata: Mutex<BTreeMap<EntityType, TypeMetadata>>,
    deployed: RwLock<Arc<Vec<Arc<DeployedType>>>>,
    /// The names of the events of the types that were loaded or undeployed.
    event_names: Mutex<BTreeMap<EntityType, Arc<EventNames>>>,
    /// Types whose current version could not be loaded, and why.
    load_errors: Mutex<BTreeMap<EntityType, String>>,
}

impl Deployments {
    pub(crate) fn new(
        sandbox: Arc<Sandbox>,
        components: ComponentStore,
        component_bytes_max: u64,
        outcome_bytes_max: usize,
        partitions: Partitions<SandboxGuests>,
    ) -> Self {
        Self {
            sandbox,
            components,
            component_bytes_max,
            outcome_bytes_max,
            partitions,
            applying: Mutex::default(),
            metadata: Mutex::default(),
            deployed: RwLock::default(),
            event_names: Mutex::default(),
            load_errors: Mutex::default(),
        }
    }

    /// Validates, compiles and stores a component. Blocks meanwhile.
    ///
    /// # Errors
    /// If the component is invalid, or can't be stored.
    pub fn upload(&self, bytes: &[u8]) -> Result<ComponentInfo, DeployError> {
        let component = self.load(bytes)?;
        let hash = self.components.put(bytes).map_err(DeployError::storage)?;
        Ok(ComponentInfo {
            component: hash,
            bytes: bytes.len() as u64,
            description: component.description(),
        })
    }

    /// Whether a stored component is a collection, or reads one. Blocks meanwhile.
    ///
    /// # Errors
    /// If the component can't be loaded.
    pub fn needs_collections(&self, hash: ComponentHash) -> Result<bool, DeployError> {
        Ok(match self.load_stored(hash)? {
            Component::Wasm(component) => component.reads_collections(),
            Component::Topic { .. } => false,
            Component::Collection => true,
        })
    }

    /// Returns the kept versions of a type, oldest first.
    ///
    /// # Errors
    /// If the type was never deployed.
    pub fn versions(&self, entity_type: &EntityType) -> Result<Vec<VersionInfo>, DeployError> {
        let metadata = self.metadata_of(entity_type)?;
        let infos = metadata.versions.iter().map(|version| VersionInfo {
            version: version.version,
            component: version.component,
            deployed_at: version.deployed_at,
            current: metadata.current == Some(version.version),
            has_authentication: version.manifest.authentication.is_some(),
        });
        Ok(infos.collect())
    }

    /// The names of a type's events, as far as this node knows them.
    #[must_use]
    pub fn event_names(&self, entity_type: &EntityType) -> Arc<EventNames> {
        let names = self.event_names.lock();
        names.get(entity_type).cloned().unwrap_or_default()
    }

    fn set_event_names(&self, entity_type: &EntityType, names: EventNames) {
        let mut all = self.event_names.lock();
        all.insert(entity_type.clone(), Arc::new(names));
    }

    /// Why the current version of a type can't be loaded. An earlier version may be served.
    #[must_use]
    pub fn load_error(&self, entity_type: &EntityType) -> Option<String> {
        self.load_errors.lock().get(entity_type).cloned()
    }

    /// Lists the types whose current version can't be loaded, for operators.
    #[must_use]
    pub fn problems(&self) -> Vec<String> {
        let errors = self.load_errors.lock();
        let problem =
            |(name, error)| format!("the current version of type {name} can't be loaded: {error}");
        errors.iter().map(problem).collect()
    }

    fn metadata_of(&self, entity_type: &EntityType) -> Result<TypeMetadata, DeployError> {
        let metadata = self.metadata.lock().get(entity_type).cloned();
        metadata.ok_or_else(|| DeployError::UnknownType(entity_type.clone()))
    }

    fn plan_deploy(
        &self,
        hash: ComponentHash,
        manifest: Manifest,
        now: TimestampMs,
    ) -> Result<TypeMetadata, DeployError> {
        let bytes = self.component(hash)?.ok_or(DeployError::UnknownComponent(hash))?;
        let component = self.load(&bytes)?;
        manifest
            .check(&component.description())
            .map_err(|error| DeployError::Manifest(error.to_string()))?;
        self.check_routes(&manifest)?;
        let metadata = self.metadata.lock();
        if !metadata.contains_key(&manifest.entity_type) && metadata.len() >= TYPES_MAX {
            return Err(DeployError::Limit(format!(
                "the cluster has {TYPES_MAX} types already, undeployed ones included"
            )));
        }
        let current = metadata.get(&manifest.entity_type).cloned().unwrap_or_default();
        if let Some(conflict) = name_kinds::find_conflict(&current.versions, hash, &manifest) {
            return Err(DeployError::Manifest(conflict));
        }
        Ok(current.with_deployment(VersionMetadata {
            version: TypeVersion(0),
            component: hash,
            component_bytes: bytes.len() as u64,
            deployed_at: now,
            manifest,
        }))
    }

    fn plan_rollback(
        &self,
        entity_type: &EntityType,
        version: TypeVersion,
    ) -> Result<TypeMetadata, DeployError> {
        let mut metadata = self.metadata_of(entity_type)?;
        let Some(earlier) = metadata.version(version) else {
            return Err(DeployError::UnknownVersion(entity_type.clone(), version));
        };
        self.check_routes(&earlier.manifest)?;
        self.load_stored(earlier.component)?;
        metadata.current = Some(version);
        Ok(metadata)
    }

    fn plan_undeploy(&self, entity_type: &EntityType) -> Result<TypeMetadata, DeployError> {
        let mut metadata = self.metadata_of(entity_type)?;
        match metadata.current.take() {
            Some(_) => Ok(metadata),
            None => Err(DeployError::UnknownType(entity_type.clone())),
        }
    }

    fn plan_subscription_change(
        &self,
        entity_type: &EntityType,
        name: &str,
        change: SubscriptionChange,
        now: TimestampMs,
    ) -> Result<TypeMetadata, DeployError> {
        let (mut metadata, id) =
            (self.metadata_of(entity_type)?, SubscriptionId::new(entity_type, name));
        let current =
            metadata.current().ok_or_else(|| DeployError::UnknownType(entity_type.clone()))?;
        let subscriptions = current.manifest.deployed_subscriptions(&SubscriptionControls::new());
        let Some(declared) = subscriptions.iter().find(|subscription| subscription.id == id) else {
            return Err(DeployError::UnknownSubscription(id));
        };
        metadata.subscription_controls.entry(id).or_default().change(change, declared.since(), now);
        if metadata.subscription_controls.len() > SUBSCRIPTION_CONTROLS_MAX {
            return Err(DeployError::Limit(format!(
                "{SUBSCRIPTION_CONTROLS_MAX} subscriptions of {entity_type} were changed already"
            )));
        }
        Ok(metadata)
    }

    fn check_routes(&self, manifest: &Manifest) -> Result<(), DeployError> {
        let metadata = self.metadata.lock();
        let others = metadata.values().filter_map(TypeMetadata::current);
        match route_conflict::find_conflict(manifest, others.map(|version| &version.manifest)) {
            Some((path, owner)) => Err(DeployError::RouteTaken { path, owner }),
            None => Ok(()),
        }
    }

    fn load_stored(&self, hash: ComponentHash) -> Result<Component, DeployError> {
        let bytes = self.component(hash)?.ok_or(DeployError::UnknownComponent(hash))?;
        self.load(&bytes)
    }

    fn load(&self, bytes: &[u8]) -> Result<Component, DeployError> {
        if bytes == topic::COMPONENT {
            return Ok(Component::Topic { bytes_max: self.outcome_bytes_max });
        }
        if bytes == collection::COMPONENT {
            return Ok(Component::Collection);
        }
        self.sandbox.load(bytes).map(Component::Wasm).map_err(|error| match error.is_host_error() {
            true => DeployError::storage(error),
            false => DeployError::Component(error.to_string()),
        })
    }

    /// Deploys a version to the partitions, and lists it in [`TypeCatalog::types`].
    fn deploy(
        &self,
        version: &VersionMetadata,
        newest_version: TypeVersion,
        subscription_controls: SubscriptionControls,
        component: Component,
    ) {
        let deployed = DeployedType {
            subscription_controls,
            manifest: version.manifest.clone(),
            version: version.version,
            component: version.component,
            component_bytes: version.component_bytes,
            deployed_at: version.deployed_at,
            description: component.description(),
        };
        let entity_type = deployed.manifest.entity_type.clone();
        self.set_event_names(&entity_type, EventNames::new(&deployed.description, newest_version));
        self.partitions.change_service(&ServiceChange::Deploy(Deployment {
            entity_type: entity_type.clone(),
            version: deployed.version,
            newest_version,
            component: DeployedComponent { component, entity_type: entity_type.clone() },
            description: Arc::new(deployed.description.clone()),
            manifest: Arc::new(deployed.manifest.clone()),
            subscription_controls: deployed.subscription_controls.clone(),
            timeout_budget: Arc::default(),
        }));
        self.publish(&entity_type, Some(Arc::new(deployed)));
    }

    /// Applies a new manifest's authentication to the previous version. That version is served while the new component is
    /// compiled, and if it can't be loaded.
    fn require_authentication(&self, new: &Manifest) {
        if let Some(mut previous) = self.deployed_type(&new.entity_type)
            && new.authentication.is_some()
        {
            Arc::make_mut(&mut previous).manifest.authentication.clone_from(&new.authentication);
            self.publish(&new.entity_type, Some(previous));
        }
    }

    fn publish(&self, entity_type: &EntityType, deployed: Option<Arc<DeployedType>>) {
        let types = self.types();
        let others = types.iter().filter(|other| other.manifest.entity_type != *entity_type);
        let mut types: Vec<_> = others.cloned().chain(deployed).collect();
        types.sort_by(|a, b| a.manifest.entity_type.cmp(&b.manifest.entity_type));
        *self.deployed.write() = Arc::new(types);
    }
}

impl TypeCatalog for Deployments {
    fn types(&self) -> Arc<Vec<Arc<DeployedType>>> {
        Arc::clone(&self.deployed.read())
    }

    fn unavailable_reason(&self, entity_type: &EntityType) -> Option<String> {
        let error = self.load_error(entity_type)?;
        self.deployed_type(entity_type).is_none().then_some(error)
    }

    fn plan(&self, change: TypeChange, now: TimestampMs) -> Result<TypeMetadata, DeployError> {
        match change {
            TypeChange::Deploy { component, manifest } => {
                self.plan_deploy(component, *manifest, now)
            }
            TypeChange::Rollback { entity_type, version } => {
                self.plan_rollback(&entity_type, version)
            }
            TypeChange::Undeploy { entity_type } => self.plan_undeploy(&entity_type),
            TypeChange::Subscription { entity_type, name, change } => {
                self.plan_subscription_change(&entity_type, &name, change, now)
            }
        }
    }

    fn apply(&self, entity_type: &EntityType, metadata: TypeMetadata) -> Result<(), DeployError> {
        let _applying = self.applying.lock();
        let is_unchanged = self.metadata.lock().get(entity_type) == Some(&metadata);
        if is_unchanged && !self.load_errors.lock().contains_key(entity_type) {
            return Ok(());
        }
        let current = metadata.current().cloned();
        let (controls, newest_version) = (metadata.subscription_controls.clone(), metadata.last);
        current.iter().for_each(|version| self.require_authentication(&version.manifest));
        self.metadata.lock().insert(entity_type.clone(), metadata);
        match current {
            Some(version) => match self.load_stored(version.component) {
                Ok(component) => self.deploy(&version, newest_version, controls, component),
                Err(error) => {
                    self.load_errors.lock().insert(entity_type.clone(), error.to_string());
                    return Err(error);
                }
            },
            None => {
                // Unpublish first: while a type is published, callers retry on a partition
                // that doesn't know it.
                self.publish(entity_type, None);
                self.set_event_names(entity_type, EventNames::of_undeployed_type());
                self.partitions.change_service(&ServiceChange::Undeploy(entity_type.clone()));
            }
        }
        self.load_errors.lock().remove(entity_type);
        Ok(())
    }

    fn component(&self, hash: ComponentHash) -> Result<Option<Vec<u8>>, DeployError> {
        self.components.get(hash).map_err(DeployError::storage)
    }

    fn store_component(&self, hash: ComponentHash, bytes: &[u8]) -> Result<(), DeployError> {
        let found = ComponentStore::hash(bytes);
        if found != hash {
            let reason = format!("another node sent component {found} instead of {hash}");
            return Err(DeployError::Component(reason));
        }
        self.components.put(bytes).map(drop).map_err(DeployError::storage)
    }

    fn remove_unused_components(&self) {
        let used: BTreeSet<ComponentHash> = {
            let metadata = self.metadata.lock();
            let versions = metadata.values().flat_map(|metadata| &metadata.versions);
            versions.map(|version| version.component).collect()
        };
        let is_used = |hash| used.contains(&hash);
        if let Err(error) = self.components.remove_unused(UNUSED_COMPONENT_AGE, is_used) {
            tracing::warn!(%error, "unused components could not be removed");
        }
    }

    fn component_bytes_max(&self) -> u64 {
        self.component_bytes_max
    }
}
