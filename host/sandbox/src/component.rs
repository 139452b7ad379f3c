//! Loaded components.

use std::{fmt, sync::Arc};

use stead_model::{ComponentHash, Description};

use crate::{bindings::EntityTypePre, runtime::Runtime, store_data::StoreData};

/// A component that is checked, compiled and ready to be instantiated. Clones are cheap.
#[derive(Clone)]
pub struct LoadedComponent(Arc<Inner>);

struct Inner {
    hash: ComponentHash,
    description: Description,
    linked: LinkedComponent,
}

/// A compiled component whose imports and exports fit the contract.
#[derive(Clone)]
pub(crate) struct LinkedComponent {
    pub(crate) runtime: Arc<Runtime>,
    pub(crate) pre: EntityTypePre<StoreData>,
    pub(crate) component_bytes: usize,
    pub(crate) machine_code_bytes: usize,
    pub(crate) reads_collections: bool,
}

impl LoadedComponent {
    pub(crate) fn new(
        hash: ComponentHash,
        description: Description,
        linked: LinkedComponent,
    ) -> Self {
        Self(Arc::new(Inner { hash, description, linked }))
    }

    /// The SHA-256 of the component's bytes.
    #[must_use]
    pub fn hash(&self) -> ComponentHash {
        self.0.hash
    }

    /// The component's validated description of its commands, queries, events and effects.
    #[must_use]
    pub fn description(&self) -> &Description {
        &self.0.description
    }

    /// The size of the component's bytes.
    #[must_use]
    pub fn component_bytes(&self) -> usize {
        self.0.linked.component_bytes
    }

    /// The size of the machine code and initial data, which all instances share.
    #[must_use]
    pub fn machine_code_bytes(&self) -> usize {
        self.0.linked.machine_code_bytes
    }

    /// Whether the component imports `read-collection`. A node without collections can't load such a component.
    #[must_use]
    pub fn reads_collections(&self) -> bool {
        self.0.linked.reads_collections
    }

    pub(crate) fn linked(&self) -> &LinkedComponent {
        &self.0.linked
    }
}

impl fmt::Debug for LoadedComponent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LoadedComponent").field("hash", &self.0.hash).finish_non_exhaustive()
    }
}
