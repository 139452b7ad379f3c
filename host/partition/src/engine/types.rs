//! The deployed entity types.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use stead_model::{EntityId, EntityRequest, EntityType, Isolation, Operation};

use super::replay_check::ReplayCheckSchedule;
use crate::{Deployment, GuestFault, Guests, Response};

/// The most entities of a type that are excluded from snapshots one by one. If more trap,
/// snapshots are disabled for the type.
const WITHOUT_SNAPSHOTS_MAX: usize = 1_024;

pub struct DeployedType<G: Guests> {
    pub deployment: Deployment<G::Component>,
    /// No snapshots are stored: this version doesn't replay exactly, or its code often failed
    /// while it took a snapshot.
    pub snapshots_disabled: bool,
    /// How a replay gave another state, if a check found that.
    pub replay_mismatch: Option<Arc<str>>,
    /// Entities whose code failed while it took a snapshot.
    pub without_snapshots: BTreeSet<EntityId>,
    pub replay_checks: ReplayCheckSchedule,
}

impl<G: Guests> DeployedType<G> {
    pub fn new(deployment: Deployment<G::Component>) -> Self {
        Self {
            deployment,
            snapshots_disabled: false,
            replay_mismatch: None,
            without_snapshots: BTreeSet::new(),
            replay_checks: ReplayCheckSchedule::default(),
        }
    }

    /// Whether each entity has an instance of its own.
    pub fn is_isolated(&self) -> bool {
        match self.deployment.manifest.isolation {
            Isolation::Entity => true,
            Isolation::Shared => false,
        }
    }

    /// Takes no more snapshots of an entity.
    pub fn disable_snapshots_of(&mut self, id: &EntityId, fault: &GuestFault) {
        // Large entities must not cost the others their snapshots.
        if self.without_snapshots.len() >= WITHOUT_SNAPSHOTS_MAX && fault.is_limit() {
            self.without_snapshots.pop_first();
        }
        if self.without_snapshots.len() < WITHOUT_SNAPSHOTS_MAX {
            self.without_snapshots.insert(id.clone());
        } else {
            self.snapshots_disabled = true;
        }
    }
}

pub type Types<G> = BTreeMap<EntityType, DeployedType<G>>;

/// The response to a request whose type, command or query does not exist; `None` if it does.
pub fn unknown_name<G: Guests>(types: &Types<G>, request: &EntityRequest) -> Option<Response> {
    let Some(deployed) = types.get(&request.address().entity_type) else {
        return Some(Response::UnknownType);
    };
    let description = &deployed.deployment.description;
    let names = |operations: &[Operation]| {
        let known = operations.iter().map(|operation| operation.name.clone()).collect();
        Some(Response::UnknownName { known })
    };
    match request {
        EntityRequest::Command(command) if description.command(&command.name).is_none() => {
            names(&description.commands)
        }
        EntityRequest::Query(query) if description.query(&query.name).is_none() => {
            names(&description.queries)
        }
        EntityRequest::Command(_)
        | EntityRequest::Query(_)
        | EntityRequest::TakeSnapshot(_)
        | EntityRequest::DiscardSnapshot(_) => None,
    }
}
