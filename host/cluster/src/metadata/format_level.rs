//! The cluster's format level. The metadata leader raises it when all nodes support a higher level.

use std::{collections::BTreeSet, time::Duration};

use stead_consensus::Consensus;
use stead_journal::StoredEvent;
use stead_model::{Event, FormatLevel, PartitionCount};

use super::{
    fold::{MetadataFold, MetadataState},
    log::{MetadataError, MetadataLog, Stream, unreadable},
};
use crate::{
    membership::liveness::LivenessTable,
    operations::group_reports::{REQUEST_ROUND_TRIPS, ReportCollector},
    requests::format_level::{self, LevelReport},
    rpc::client::RpcClient,
};

const POLL_INTERVAL: Duration = Duration::from_secs(1);
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a new cluster may take to reach the level of its nodes.
const RAISE_TIMEOUT: Duration = Duration::from_secs(5);

/// The node's program is too old for its cluster.
#[derive(Debug, thiserror::Error)]
#[error("the cluster has format level {}, and this node supports only {}: upgrade the program, or raise cluster.format-level-max", .0.cluster.0, .0.supported.0)]
pub struct UnsupportedLevel(LevelReport);

/// Follows and raises the level.
pub struct ClusterLevel {
    pub(crate) supported: FormatLevel,
    pub(crate) current: MetadataFold<FormatLevel>,
    pub(crate) log: MetadataLog,
    pub(crate) consensus: Consensus,
    pub(crate) count: PartitionCount,
    pub(crate) liveness: LivenessTable,
    pub(crate) reports: ReportCollector,
    pub(crate) rpc: RpcClient,
}

impl ClusterLevel {
    pub fn report(&self) -> LevelReport {
        let cluster =
            if self.consensus.is_single_node() { self.supported } else { self.current.current() };
        LevelReport { cluster, supported: self.supported }
    }

    /// Whether the cluster has a level. Waits a little if all live nodes support the level, as in a new cluster.
    pub async fn reaches(&self, level: FormatLevel) -> bool {
        if self.report().cluster >= level {
            return true;
        }
        let nodes = self.liveness.alive();
        let reports =
            self.rpc.call_all(nodes, &format_level::FormatLevel, self.response_timeout()).await;
        let raised = self.current.wait_for(|current| *current >= level);
        let timeout = self.rpc.round_trip().extend(RAISE_TIMEOUT, 4 * REQUEST_ROUND_TRIPS);
        reports.values().all(|report| report.supported >= level)
            && tokio::time::timeout(timeout, raised).await.is_ok()
    }

    fn response_timeout(&self) -> Duration {
        self.rpc.round_trip().extend(RESPONSE_TIMEOUT, REQUEST_ROUND_TRIPS)
    }

    /// Checks that this node supports a level of its cluster.
    pub fn check(&self, cluster: FormatLevel) -> Result<(), UnsupportedLevel> {
        let supported = self.supported;
        if cluster <= supported {
            Ok(())
        } else {
            Err(UnsupportedLevel(LevelReport { cluster, supported }))
        }
    }

    /// Reads the level from this node's replica of the metadata.
    pub async fn refresh(&self) -> Result<(), UnsupportedLevel> {
        self.current.refresh().await;
        self.check(self.current.current())
    }

    /// Runs until the cluster has a level that this node doesn't support.
    pub async fn run(&self) -> UnsupportedLevel {
        loop {
            if let Err(error) = self.refresh().await {
                return error;
            }
            let is_leader = self.consensus.leading_term(self.count.metadata()).borrow().is_some();
            if is_leader
                && self.current.current() < self.supported
                && let Err(error) = self.raise().await
            {
                tracing::debug!(%error, "the format level was not raised");
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    async fn raise(&self) -> Result<(), MetadataError> {
        let Some(level) = self.common_level().await.filter(|level| *level > self.current.current())
        else {
            return Ok(());
        };
        let event = Event { name: "raised".into(), body: level.0.to_be_bytes().into() };
        self.log
            .change(async |change| change.append(Stream::FormatLevel, vec![event]).await)
            .await??;
        tracing::info!(
            level = level.0,
            "raised the format level; older programs can't join any more"
        );
        Ok(())
    }

    /// `None` while a member doesn't respond, or the members aren't known: it may return with an old program.
    async fn common_level(&self) -> Option<FormatLevel> {
        let members = self.reports.groups().await.settled_members(self.count)?.into_iter();
        let nodes: BTreeSet<_> = members.chain(self.liveness.alive()).collect();
        let reports = self
            .rpc
            .call_all(nodes.clone(), &format_level::FormatLevel, self.response_timeout())
            .await;
        reports
            .values()
            .map(|report| report.supported)
            .min()
            .filter(|_| reports.len() == nodes.len())
    }
}

impl MetadataState for FormatLevel {
    const STREAM: Stream = Stream::FormatLevel;

    fn apply(&mut self, event: &StoredEvent) -> Result<(), MetadataError> {
        let level = u16::from_be_bytes(event.body.as_slice().try_into().map_err(unreadable)?);
        self.0 = self.0.max(level);
        Ok(())
    }
}
