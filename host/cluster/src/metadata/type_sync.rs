//! Keeps this node's entity types in sync with the metadata log. Missing components are
//! fetched from other nodes.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use stead_api::{CallError, DeployError};
use stead_consensus::Consensus;
use stead_model::{
    Backoff, ComponentHash, EntityType, LogIndex, NodeId, PartitionCount, SequenceNumber,
};
use stead_node::{TypeCatalog, TypeMetadata, run_blocking};
use tokio::{sync::watch, time::Instant};

use super::log::{MetadataError, MetadataLog, Stream, unreadable};
use crate::{
    membership::liveness::LivenessTable, requests::component::Component, rpc::client::RpcClient,
};

/// The delay until a type that could not be applied is tried again.
const RETRY_DELAYS: Backoff = Backoff::from_millis(500, 5_000);
/// How long another node may take to send a part of a component.
const FETCH_TIMEOUT: Duration = Duration::from_secs(10);
/// How long this node may take to apply a change.
const SYNC_TIMEOUT: Duration = Duration::from_secs(60);

const STILL_LOADING: &str = "this node is still loading the deployed types";

/// How far this node has applied the types in the metadata log.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct SyncState {
    /// The last change that was applied or has failed.
    through: SequenceNumber,
    /// All changes are applied that existed when the node joined, and none has failed. A single
    /// node ignores failures: no other node can provide a missing component.
    is_synced: bool,
    /// Changes are being applied, which may take as long as a compilation.
    is_applying: bool,
}

/// Applies the types of the metadata log.
pub struct TypeSync {
    log: MetadataLog,
    consensus: Consensus,
    count: PartitionCount,
    catalog: Arc<dyn TypeCatalog>,
    liveness: LivenessTable,
    rpc: RpcClient,
    state: watch::Sender<SyncState>,
}

impl TypeSync {
    /// Creates the follower of a log. Nothing is applied before [`Self::run`].
    #[must_use]
    pub fn new(
        log: MetadataLog,
        consensus: Consensus,
        count: PartitionCount,
        catalog: Arc<dyn TypeCatalog>,
        liveness: LivenessTable,
        rpc: RpcClient,
    ) -> Self {
        Self { log, consensus, count, catalog, liveness, rpc, state: watch::Sender::default() }
    }

    /// Whether this node knows all deployed types.
    #[must_use]
    pub fn is_synced(&self) -> bool {
        self.state.borrow().is_synced
    }

    /// The problem that this node may not know all deployed types yet, if so.
    #[must_use]
    pub fn problem(&self) -> Option<String> {
        (!self.is_synced()).then(|| STILL_LOADING.into())
    }

    /// Checks that no deployed type is still being loaded.
    ///
    /// # Errors
    /// [`CallError::Unavailable`] otherwise.
    pub fn check_synced(&self) -> Result<(), CallError> {
        let state = *self.state.borrow();
        match state.is_synced && !state.is_applying {
            true => Ok(()),
            false => Err(CallError::unavailable(STILL_LOADING)),
        }
    }

    /// Checks that a type is deployed.
    ///
    /// # Errors
    /// [`CallError::UnknownType`], or [`CallError::Unavailable`] if this node can't serve the
    /// type or doesn't know all types yet.
    pub fn check_type(&self, entity_type: &EntityType) -> Result<(), CallError> {
        let is_deployed = || self.catalog.deployed_type(entity_type).is_some();
        if is_deployed() {
            return Ok(());
        }
        if let Some(reason) = self.catalog.unavailable_reason(entity_type) {
            return Err(CallError::unavailable(format!(
                "this node can't serve type {entity_type}: {reason}"
            )));
        }
        self.check_synced()?;
        // The type may have been deployed since the first check.
        match is_deployed() {
            true => Ok(()),
            false => Err(CallError::UnknownType(entity_type.clone())),
        }
    }

    /// Waits until this node has tried to apply all changes that its replica has, however long
    /// that takes.
    ///
    /// # Errors
    /// If the replica can't be read.
    pub async fn wait_for_replica(&self) -> Result<(), MetadataError> {
        let (_, last) = self.read(SequenceNumber(0)).await?;
        // The sender lives as long as `self`.
        let _ = self.state.subscribe().wait_for(|state| state.through >= last).await;
        Ok(())
    }

    /// Waits until this node has tried to apply all changes up to a sequence number.
    ///
    /// # Errors
    /// If that takes too long.
    pub async fn wait_for(&self, through: SequenceNumber) -> Result<(), DeployError> {
        self.wait(|state| state.through >= through).await
    }

    /// Waits until this node knows all deployed types, up to a change of the metadata.
    ///
    /// # Errors
    /// If that takes too long.
    pub async fn wait_until_synced(&self, through: SequenceNumber) -> Result<(), DeployError> {
        self.wait(|state| state.through >= through && state.is_synced).await
    }

    /// Waits until this node may lack a deployed type, however long that takes.
    pub async fn wait_until_unsynced(&self) {
        // The sender lives as long as `self`.
        let _ = self.state.subscribe().wait_for(|state| !state.is_synced).await;
    }

    async fn wait(&self, condition: impl FnMut(&SyncState) -> bool) -> Result<(), DeployError> {
        let mut state = self.state.subscribe();
        match tokio::time::timeout(SYNC_TIMEOUT, state.wait_for(condition)).await {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(_)) => Err(DeployError::Stopping),
            Err(_) => Err(DeployError::Storage(
                "this node did not load all deployed types in time; see its log".into(),
            )),
        }
    }

    /// Follows the log for as long as the node runs.
    pub async fn run(&self) {
        let mut applied = self.consensus.applied(self.count.metadata());
        let mut through = SequenceNumber(0);
        let mut pending: BTreeMap<EntityType, TypeMetadata> = BTreeMap::new();
        let mut has_caught_up = false;
        let mut retries = 0;
        loop {
            applied.borrow_and_update();
            let mut is_readable = true;
            match self.read(through).await {
                Ok((changes, last)) => {
                    if !changes.is_empty() {
                        retries = 0;
                    }
                    through = last;
                    pending.extend(changes);
                }
                Err(error) => {
                    is_readable = false;
                    tracing::error!(%error, "deployed types can't be read");
                }
            }
            let has_changes = !pending.is_empty();
            self.state.send_modify(|state| state.is_applying = has_changes);
            pending = self.apply(pending).await;
            has_caught_up = self.has_caught_up(has_caught_up).await;
            let is_complete = pending.is_empty() || self.consensus.is_single_node();
            let is_synced = is_readable && has_caught_up && is_complete;
            let before =
                self.state.send_replace(SyncState { through, is_synced, is_applying: false });
            if is_synced && (has_changes || !before.is_synced) {
                let catalog = Arc::clone(&self.catalog);
                let _ = run_blocking(move || catalog.remove_unused_components()).await;
            }
            let changed = applied.changed();
            if is_synced {
                if changed.await.is_err() {
                    return;
                }
            } else {
                let _ = tokio::time::timeout(RETRY_DELAYS.delay(retries), changed).await;
                if has_caught_up {
                    retries = retries.saturating_add(1);
                }
            }
        }
    }

    /// The components of all versions, and whether each is deployed. Waits until this node has applied a log index.
    pub async fn components(
        &self,
        through: LogIndex,
    ) -> Result<BTreeMap<ComponentHash, bool>, MetadataError> {
        let _ = self
            .consensus
            .applied(self.count.metadata())
            .wait_for(|applied| *applied >= through)
            .await;
        let mut components = BTreeMap::new();
        for metadata in self.read(SequenceNumber(0)).await?.0.values() {
            for version in &metadata.versions {
                *components.entry(version.component).or_default() |=
                    metadata.current == Some(version.version);
            }
        }
        Ok(components)
    }

    /// Fetches the components of earlier versions, so that a rollback works when all older nodes are gone.
    pub async fn fetch_earlier_versions(&self) {
        // The sender lives as long as `self`.
        let _ = self.state.subscribe().wait_for(|state| state.is_synced).await;
        let components = self.components(LogIndex(0)).await.unwrap_or_default();
        for (component, _) in components.into_iter().filter(|(_, is_deployed)| !is_deployed) {
            if let Err(error) = self.ensure_component(component, None).await {
                tracing::warn!(%component, %error, "the component of an earlier version is missing");
            }
        }
    }

    async fn read(
        &self,
        after: SequenceNumber,
    ) -> Result<(BTreeMap<EntityType, TypeMetadata>, SequenceNumber), MetadataError> {
        let log = self.log.clone();
        let read = run_blocking(move || {
            let events = log.events_after(Stream::Types, after)?;
            let through = events.last().map_or(after, |event| event.sequence);
            let decode = |event: &stead_journal::StoredEvent| {
                let entity_type = event.name.parse().map_err(unreadable)?;
                let metadata =
                    TypeMetadata::decode(&event.name, &event.body).map_err(unreadable)?;
                Ok((entity_type, metadata))
            };
            let changes: Result<_, MetadataError> = events.iter().map(decode).collect();
            Ok((changes?, through))
        });
        read.await.map_err(unreadable)?
    }

    /// Applies types, and returns those that failed.
    async fn apply(
        &self,
        types: BTreeMap<EntityType, TypeMetadata>,
    ) -> BTreeMap<EntityType, TypeMetadata> {
        let mut failed = BTreeMap::new();
        for (entity_type, metadata) in in_loading_order(types) {
            if let Some(version) = metadata.current()
                && let Err(error) = self.ensure_component(version.component, None).await
            {
                // The catalog reports the missing component below.
                tracing::debug!(%entity_type, %error, "a component could not be fetched");
            }
            let catalog = Arc::clone(&self.catalog);
            let (name, applied) = (entity_type.clone(), metadata.clone());
            let result = run_blocking(move || catalog.apply(&name, applied)).await;
            match result {
                Ok(Ok(())) => {}
                Ok(Err(error)) => {
                    tracing::warn!(%entity_type, %error, "a deployed type can't be served yet");
                    failed.insert(entity_type, metadata);
                }
                // The runtime is shutting down.
                Err(_) => _ = failed.insert(entity_type, metadata),
            }
        }
        failed
    }

    /// Whether this node is a member of the metadata partition, and has applied everything
    /// that was committed when it became one.
    async fn has_caught_up(&self, had_caught_up: bool) -> bool {
        let (partition, node) = (self.count.metadata(), self.consensus.node_id());
        if self.consensus.is_suspended() {
            // The node of a standby is no member, and has the metadata all the same.
            let log = self.consensus.journal().log(partition);
            let committed = log.state().committed;
            return had_caught_up || committed > LogIndex(0) && log.applied().index >= committed;
        }
        let group = self.consensus.group_status(partition).await;
        let is_member = group.voters.contains(&node) || group.learners.contains(&node);
        let target = group.committed.max(group.membership_index);
        is_member && (had_caught_up || *self.consensus.applied(partition).borrow() >= target)
    }

    /// Fetches a component from another node, unless it is stored here. Tries
    /// `source` first.
    ///
    /// # Errors
    /// If no node has the component, or it can't be stored.
    pub async fn ensure_component(
        &self,
        component: ComponentHash,
        source: Option<NodeId>,
    ) -> Result<(), DeployError> {
        let catalog = Arc::clone(&self.catalog);
        let stored = run_blocking(move || catalog.component(component)).await;
        if matches!(stored, Ok(Ok(Some(_)))) {
            return Ok(());
        }
        let source = source.filter(|source| *source != self.consensus.node_id());
        for node in source.into_iter().chain(self.liveness.alive_peers()) {
            match self.fetch(node, component).await {
                Ok(Some(bytes)) => {
                    let catalog = Arc::clone(&self.catalog);
                    let store = move || catalog.store_component(component, &bytes);
                    return run_blocking(store).await.map_err(DeployError::storage)?;
                }
                Ok(None) => {}
                Err(error) => {
                    tracing::info!(node = %node.short(), %component, error, "a fetch failed");
                }
            }
        }
        Err(DeployError::UnknownComponent(component))
    }

    /// Reads a component from this node, or else from another. `None` if no node has it.
    ///
    /// # Errors
    /// If it can't be read or stored.
    pub async fn read_component(
        &self,
        hash: ComponentHash,
    ) -> Result<Option<Vec<u8>>, DeployError> {
        match self.ensure_component(hash, None).await {
            Err(DeployError::UnknownComponent(_)) => return Ok(None),
            ensured => ensured?,
        }
        let catalog = Arc::clone(&self.catalog);
        run_blocking(move || catalog.component(hash)).await.map_err(DeployError::storage)?
    }

    /// Fetches a component in parts. `None` if the node doesn't have it.
    async fn fetch(
        &self,
        node: NodeId,
        component: ComponentHash,
    ) -> Result<Option<Vec<u8>>, String> {
        let bytes_max = self.catalog.component_bytes_max();
        let mut bytes: Vec<u8> = Vec::new();
        loop {
            let request = Component { component, offset: bytes.len() as u64 };
            let deadline = Instant::now() + FETCH_TIMEOUT;
            let part = self.rpc.call(node, request, deadline).await;
            let Some(part) = part.map_err(|error| error.to_string())? else { return Ok(None) };
            if part.total_bytes > bytes_max {
                return Err(format!(
                    "the component has {} bytes, and the limit is {bytes_max}",
                    part.total_bytes
                ));
            }
            bytes.extend_from_slice(&part.bytes);
            if bytes.len() as u64 >= part.total_bytes {
                return Ok(Some(bytes));
            }
            if part.bytes.is_empty() {
                return Err("the node sent an empty part".into());
            }
        }
    }
}

/// Collections come first: they need no compilation, and the handlers of other types read them.
fn in_loading_order(types: BTreeMap<EntityType, TypeMetadata>) -> Vec<(EntityType, TypeMetadata)> {
    let mut types = Vec::from_iter(types);
    types.sort_by_key(|(_, metadata)| {
        metadata.current().is_none_or(|version| version.manifest.collection.is_none())
    });
    types
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use parking_lot::Mutex;
    use stead_consensus::ClusterMode;
    use stead_model::Event;
    use stead_node::Clock;

    use super::*;
    use crate::{
        membership::node_blocklist::NodeBlocklist,
        rpc::node_transport::NodeTransport,
        test_consensus::{EmptyCatalog, TestConsensus},
    };

    #[test]
    fn collections_wait_for_no_compilation() {
        let deployed = |manifest: serde_json::Value| {
            let version = serde_json::json!({
                "version": 1, "component": "07".repeat(32), "component-bytes": 1, "deployed-at": 1, "manifest": manifest,
            });
            let metadata = serde_json::json!({"current": 1, "last": 1, "versions": [version]});
            let name = manifest["type"].as_str().expect("a name").parse().expect("a type");
            (name, serde_json::from_value(metadata).expect("metadata"))
        };
        let types = [
            deployed(serde_json::json!({"type": "cart"})),
            deployed(serde_json::json!({"type": "likes", "collection": {"kind": "counter"}})),
        ];
        let ordered = in_loading_order(types.into());
        assert_eq!(
            Vec::from_iter(ordered.iter().map(|(name, _)| name.as_str())),
            ["likes", "cart"]
        );
    }

    /// A node that was still compiling a new type reported it as unknown, so callers gave up.
    #[tokio::test(flavor = "multi_thread")]
    async fn type_that_is_being_loaded_is_unavailable_and_not_unknown() {
        let directory = tempfile::tempdir().expect("a directory");
        let test = TestConsensus::open(directory.path(), ClusterMode::SingleNode);
        test.wait_for_leadership(test.count.metadata()).await;
        let (applying, is_applying) = mpsc::channel();
        let (finish, finished) = mpsc::channel();
        let finished = Mutex::new(finished);
        let apply = move || {
            applying.send(()).expect("the test receives it");
            finished.lock().recv().expect("the test sends it")
        };
        let (own_id, clock) = (test.consensus.node_id(), Clock::system());
        let log = MetadataLog::new(test.consensus.clone(), test.count, clock.clone());
        let sync = Arc::new(TypeSync::new(
            log.clone(),
            test.consensus.clone(),
            test.count,
            Arc::new(EmptyCatalog(apply)),
            LivenessTable::new(own_id, clock, NodeBlocklist::default()),
            RpcClient::new(own_id, Arc::new(NodeTransport::default())),
        ));
        let run = tokio::spawn({
            let sync = Arc::clone(&sync);
            async move { sync.run().await }
        });
        test.consensus.journal().log(test.count.metadata()).apply_committed();
        sync.wait_until_synced(SequenceNumber(0)).await.expect("synced");
        let cart: EntityType = "cart".parse().expect("a type");
        assert_eq!(sync.check_type(&cart), Err(CallError::UnknownType(cart.clone())));

        let event = Event { name: "cart".into(), body: TypeMetadata::default().encode("cart") };
        let append = |change: crate::metadata::log::MetadataChange| async move {
            change.append(Stream::Types, vec![event]).await
        };
        let through = log.change(append).await.expect("a change").expect("appended");
        run_blocking(move || is_applying.recv()).await.expect("runs").expect("applied");
        let error = sync.check_type(&cart);
        assert!(matches!(error, Err(CallError::Unavailable { .. })), "{error:?}");
        assert!(sync.is_synced(), "the node stays ready for the types that it serves");

        finish.send(()).expect("the catalog waits for it");
        sync.wait_for(through).await.expect("applied");
        assert_eq!(sync.check_type(&cart), Err(CallError::UnknownType(cart)));
        run.abort();
    }
}
