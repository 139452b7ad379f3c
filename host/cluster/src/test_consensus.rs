//! Consensus in a temporary directory, and a catalog without types, for unit tests.

use std::{path::Path, sync::Arc};

use stead_api::{DeployError, DeployedType};
use stead_consensus::{ClusterMode, Consensus};
use stead_model::{ComponentHash, EntityType, PartitionCount, PartitionId, TimestampMs};
use stead_node::{
    JournalOptions, PartitionEvents, RealDisk, SandboxGuests, TypeCatalog, TypeChange, TypeMetadata,
};

/// A node with one partition, and the metadata partition.
pub(crate) struct TestConsensus {
    pub consensus: Consensus,
    pub events: Arc<PartitionEvents<SandboxGuests>>,
    pub count: PartitionCount,
}

impl TestConsensus {
    pub fn open(directory: &Path, mode: ClusterMode) -> Self {
        let count = PartitionCount::new(1).expect("a valid count");
        let options = JournalOptions { partitions: count, ..JournalOptions::default() };
        let disk = Arc::new(RealDisk::open(directory).expect("a directory"));
        let events = Arc::new(PartitionEvents::default());
        let (consensus, _) =
            Consensus::open(disk, options, mode, Arc::clone(&events) as _).expect("opened");
        Self { consensus, events, count }
    }

    pub async fn wait_for_leadership(&self, partition: PartitionId) {
        let mut leading_term = self.consensus.leading_term(partition);
        leading_term.wait_for(Option::is_some).await.expect("the node runs");
    }
}

/// Serves no types. [`TypeCatalog::apply`] calls the function.
pub(crate) struct EmptyCatalog<F>(pub F);

impl<F: Fn() + Send + Sync + 'static> TypeCatalog for EmptyCatalog<F> {
    fn types(&self) -> Arc<Vec<Arc<DeployedType>>> {
        Arc::default()
    }

    fn unavailable_reason(&self, _: &EntityType) -> Option<String> {
        None
    }

    fn plan(&self, _: TypeChange, _: TimestampMs) -> Result<TypeMetadata, DeployError> {
        unreachable!("the test plans no change")
    }

    fn apply(&self, _: &EntityType, _: TypeMetadata) -> Result<(), DeployError> {
        self.0();
        Ok(())
    }

    fn component(&self, _: ComponentHash) -> Result<Option<Vec<u8>>, DeployError> {
        Ok(None)
    }

    fn store_component(&self, _: ComponentHash, _: &[u8]) -> Result<(), DeployError> {
        Ok(())
    }

    fn remove_unused_components(&self) {}

    fn component_bytes_max(&self) -> u64 {
        0
    }
}
