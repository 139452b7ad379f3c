//! Lets the handlers of entities read this node's copy.

use std::sync::{Arc, OnceLock, Weak};

use stead_collections::Collections;
use stead_node::{CollectionReadError, CollectionReader, TypeCatalog};

use crate::metadata::type_sync::TypeSync;

/// The sandbox is created before the parts that it reads. They own the sandbox, so the references are weak.
#[derive(Default)]
pub(crate) struct GuestReader(OnceLock<Sources>);

struct Sources {
    collections: Weak<Collections>,
    catalog: Weak<dyn TypeCatalog>,
    types: Weak<TypeSync>,
}

impl GuestReader {
    pub fn connect(
        &self,
        collections: &Arc<Collections>,
        catalog: &Arc<dyn TypeCatalog>,
        types: &Arc<TypeSync>,
    ) {
        self.0.get_or_init(|| Sources {
            collections: Arc::downgrade(collections),
            catalog: Arc::downgrade(catalog),
            types: Arc::downgrade(types),
        });
    }
}

impl CollectionReader for GuestReader {
    fn read(
        &self,
        collection: &str,
        key: &str,
        now_ms: u64,
    ) -> Result<Option<String>, CollectionReadError> {
        let closed = || unavailable("the collections of this node are not open");
        let sources = self.0.get().ok_or_else(closed)?;
        let deployed = sources.catalog.upgrade().ok_or_else(closed)?.types();
        let found = deployed.binary_search_by_key(&collection, |d| d.manifest.entity_type.as_str());
        if !found.is_ok_and(|at| deployed.get(at).is_some_and(|found| found.is_collection())) {
            sources.types.upgrade().ok_or_else(closed)?.check_synced().map_err(unavailable)?;
            return Err(CollectionReadError::UnknownCollection);
        }
        let collections = sources.collections.upgrade().ok_or_else(closed)?;
        collections.read_now(collection, key, now_ms).map_err(unavailable)
    }
}

fn unavailable(reason: impl ToString) -> CollectionReadError {
    CollectionReadError::Unavailable(reason.to_string())
}
