//! A lookup table of the deployed types: their commands, queries and custom routes.

use std::{
    collections::HashMap,
    sync::{Arc, OnceLock},
};

use bytes::Bytes;
use parking_lot::RwLock;
use stead_api::DeployedType;

use super::{Ingress, custom_routes::CustomRoutes, type_entry::TypeEntry};
use crate::{problem::Problem, service_errors};

/// The deployed types, as [`TypeService::types`](stead_api::TypeService::types) returns them.
pub type Types = Arc<Vec<Arc<DeployedType>>>;

/// The lookup table. It is immutable; a deployment replaces it.
#[derive(Default)]
pub struct TypeTable {
    source: Option<Types>,
    types: HashMap<Box<str>, Arc<TypeEntry>>,
    /// The types' custom routes.
    pub custom_routes: CustomRoutes,
    /// The names of the types that have entities, in order.
    pub type_names: Vec<String>,
    /// The names of the collections, in order.
    pub collection_names: Vec<String>,
    /// The OpenAPI document of all types, built on first use.
    pub openapi: OnceLock<Bytes>,
}

impl TypeTable {
    /// Finds a type or a collection by name.
    pub fn entity_type(&self, name: &str) -> Option<&Arc<TypeEntry>> {
        self.types.get(name)
    }

    /// Finds a collection by name.
    pub fn collection(&self, name: &str) -> Option<&Arc<TypeEntry>> {
        self.types.get(name).filter(|entry| entry.deployed.is_collection())
    }

    /// All types in the order of their names, and then the collections.
    pub fn entries(&self) -> impl Iterator<Item = &TypeEntry> {
        let names = self.type_names.iter().chain(&self.collection_names);
        names.filter_map(|name| self.entity_type(name).map(AsRef::as_ref))
    }

    /// Builds the table. Entries of unchanged types are reused from `previous`, because parsing
    /// schemas is expensive.
    fn build(source: Types, previous: &Self) -> Self {
        let mut types = HashMap::with_capacity(source.len());
        for deployed in source.iter() {
            let name = deployed.manifest.entity_type.as_str();
            let entry = match previous.types.get(name) {
                Some(entry) if Arc::ptr_eq(&entry.deployed, deployed) => Arc::clone(entry),
                previous => Arc::new(TypeEntry::new(deployed, previous.map(AsRef::as_ref))),
            };
            types.insert(name.into(), entry);
        }
        let mut custom_routes = CustomRoutes::default();
        for (entry, deployed) in source.iter().filter_map(|deployed| {
            Some((types.get(deployed.manifest.entity_type.as_str())?, deployed))
        }) {
            custom_routes.add(entry, &deployed.manifest);
        }
        let [type_names, collection_names] = [false, true].map(|is_collection| {
            let chosen = source.iter().filter(|deployed| deployed.is_collection() == is_collection);
            let mut names: Vec<_> =
                chosen.map(|deployed| deployed.manifest.entity_type.to_string()).collect();
            names.sort_unstable();
            names
        });
        let (source, openapi) = (Some(source), OnceLock::new());
        Self { source, types, custom_routes, type_names, collection_names, openapi }
    }
}

/// The current table. The lock is held only while an `Arc` is cloned or replaced.
#[derive(Default)]
pub struct TypeTableCache(RwLock<Arc<TypeTable>>);

impl TypeTableCache {
    /// Returns the table for these types, and builds it if they have changed.
    pub fn get(&self, types: Types) -> Arc<TypeTable> {
        let current = Arc::clone(&self.0.read());
        if current.source.as_ref().is_some_and(|source| Arc::ptr_eq(source, &types)) {
            return current;
        }
        // Two requests may build tables at the same time. Each uses the one for the types
        // that it saw. If the older one is stored last, the next request replaces it.
        let table = Arc::new(TypeTable::build(types, &current));
        *self.0.write() = Arc::clone(&table);
        table
    }
}

/// The table for the types that are deployed now. `table` is an earlier one.
///
/// # Errors
/// `503` while this node is still loading the deployed types. `404` would be wrong for a
/// type that other nodes know.
pub fn reload_types(ingress: &Ingress, table: &TypeTable) -> Result<Arc<TypeTable>, Problem> {
    let synced = ingress.service.check_types_synced();
    synced.map_err(|error| service_errors::call_problem(error, &table.type_names))?;
    Ok(ingress.type_table.get(ingress.service.types()))
}
