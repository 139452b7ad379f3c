//! How guests read the node's copy of the collections.

use stead_model::{EntityType, checked_name};
use wasmtime::Result;

use crate::{
    fault::{HostFailure, Refusal},
    log_lines::truncate,
};

/// How much of an invalid name a trap shows.
const NAME_BYTES_SHOWN_MAX: usize = 80;

/// Reads the node's copy of the collections for guests.
pub trait CollectionReader: Send + Sync {
    /// Returns the value of a key as JSON, or `None` if the key doesn't exist at this time. The names may be invalid.
    ///
    /// This runs inside a guest call, where no deadline can interrupt it. So it must not wait for a disk or another node.
    ///
    /// # Errors
    /// See [`CollectionReadError`].
    fn read(
        &self,
        collection: &str,
        key: &str,
        now_ms: u64,
    ) -> Result<Option<String>, CollectionReadError>;
}

/// Why a key can't be read.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CollectionReadError {
    /// No collection is deployed under the name. The guest traps.
    #[error("the collection is not deployed")]
    UnknownCollection,
    /// The node has no usable copy at present. The call fails with [`crate::SandboxFault::Host`].
    #[error("{0}")]
    Unavailable(String),
}

/// Reads a key for a guest, and refuses invalid names. Without a reader, no collection is deployed.
pub(crate) fn read(
    reader: Option<&dyn CollectionReader>,
    collection: &str,
    key: &str,
    now_ms: u64,
) -> Result<Option<String>> {
    let reader = reader.ok_or(CollectionReadError::UnknownCollection);
    let read = reader.and_then(|reader| reader.read(collection, key, now_ms));
    // A key that exists has valid names, and checking them would take a tenth of the call.
    if let Ok(Some(value)) = read {
        return Ok(Some(value));
    }
    if EntityType::new(collection).is_err() {
        return Err(Refusal::trap(format!(
            "the component read the collection {:?}; a collection's name has 1 to 64 lower-case \
             letters, digits and hyphens, and starts with a letter",
            truncate(collection, NAME_BYTES_SHOWN_MAX)
        )));
    }
    if let Err(error) = checked_name("key", key) {
        return Err(Refusal::trap(format!(
            "the component read an invalid key of the collection {collection}: {error}"
        )));
    }
    read.map_err(|error| match error {
        CollectionReadError::UnknownCollection => Refusal::trap(format!(
            "the component read the collection {collection}, which is not deployed; \
             `stead deploy --collection {collection} --kind KIND` creates it"
        )),
        CollectionReadError::Unavailable(reason) => {
            HostFailure(format!("the collection {collection} can't be read: {reason}")).into()
        }
    })
}
