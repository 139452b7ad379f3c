//! Keeps the regions in the [`LivenessTable`] up to date, and changes the preferred regions.
//!
//! The identity in gossip has a fixed format, so a node asks each new node for its region. The metadata leader
//! asks all nodes regularly, and records the answers for the time when a node is down.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use parking_lot::Mutex;
use stead_api::ClusterChangeError;
use stead_consensus::Consensus;
use stead_model::{FormatLevel, NodeId, PartitionCount, Region};

use crate::{
    membership::liveness::LivenessTable,
    metadata::{
        fold::MetadataFold,
        log::{MetadataError, MetadataLog},
        regions::Regions,
    },
    operations::group_reports::ReportCollector,
};

/// How often a node asks for regions.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The most preferred regions.
const PREFERRED_MAX: usize = 16;

type Answers = BTreeMap<NodeId, Option<Region>>;

/// Follows and records the regions.
pub struct RegionSync {
    consensus: Consensus,
    count: PartitionCount,
    liveness: LivenessTable,
    reports: ReportCollector,
    log: MetadataLog,
    pub(crate) recorded: Arc<MetadataFold<Regions>>,
    /// The alive nodes that have answered. A node that returns is asked again: it may have moved.
    answered: Mutex<BTreeSet<NodeId>>,
}

impl RegionSync {
    /// Enters this node's region in the table. The other regions follow while [`Self::run`] runs.
    #[must_use]
    pub fn new(
        region: Option<Region>,
        consensus: Consensus,
        count: PartitionCount,
        liveness: LivenessTable,
        reports: ReportCollector,
        log: MetadataLog,
    ) -> Self {
        let (own_id, table) = (consensus.node_id(), liveness.clone());
        liveness.set_regions([(own_id, region)]);
        let enter = move |regions: &Regions| {
            let others = regions.nodes.iter().filter(|(node, _)| **node != own_id);
            table.set_regions(others.map(|(node, region)| (*node, Some(region.clone()))));
            table.set_preferred_regions(regions.preferred.clone());
        };
        let recorded = Arc::new(MetadataFold::new(log.clone(), consensus.clone(), count, enter));
        let answered = Mutex::default();
        Self { consensus, count, liveness, reports, log, recorded, answered }
    }

    /// Follows the metadata and asks other nodes, for as long as the node runs.
    pub async fn run(&self) {
        tokio::select! {
            biased;
            () = self.recorded.run() => {}
            () = self.poll() => {}
        }
    }

    async fn poll(&self) {
        let leading_term = self.consensus.leading_term(self.count.metadata());
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            if leading_term.borrow().is_none() {
                self.ask_new_nodes().await;
            } else if let Err(error) = self.record(self.ask(self.liveness.alive()).await).await {
                tracing::debug!(%error, "the regions of the nodes were not recorded");
            }
        }
    }

    /// Asks the alive nodes that haven't answered yet.
    pub async fn ask_new_nodes(&self) {
        let alive = self.liveness.alive_peers();
        self.answered.lock().retain(|node| alive.contains(node));
        let new = &alive - &self.answered.lock();
        self.ask(new).await;
    }

    async fn ask(&self, nodes: BTreeSet<NodeId>) -> Answers {
        if nodes.is_empty() || self.reports.level() < FormatLevel::REGIONS {
            return Answers::new();
        }
        let reports = self.reports.regions(nodes).await.into_iter();
        let answers: Answers = reports.map(|(node, report)| (node, report.region)).collect();
        self.liveness.set_regions(answers.clone());
        self.answered.lock().extend(answers.keys());
        answers
    }

    /// Whether a node probably has a region, but hasn't named it yet.
    pub fn is_unknown(&self, node: NodeId) -> bool {
        self.reports.level() >= FormatLevel::REGIONS
            && self.liveness.own_region().is_some()
            && self.liveness.region_of(node).is_none()
            && !self.answered.lock().contains(&node)
    }

    /// Makes sure that consensus knows the region of a node before it becomes a learner. Otherwise the leader would
    /// send the snapshot itself, also to another region.
    ///
    /// # Errors
    /// If the node hasn't named its region yet.
    pub async fn prepare_learner(&self, node: NodeId) -> Result<(), String> {
        self.ask_new_nodes().await;
        if self.is_unknown(node) {
            return Err(format!("node {} has not named its region yet", node.short()));
        }
        self.liveness.pass_regions_to(&self.consensus, self.reports.level());
        Ok(())
    }

    /// Records the answers that differ from the metadata. The nodes that have left are forgotten on that occasion.
    async fn record(&self, answers: Answers) -> Result<(), MetadataError> {
        let known = self.recorded.current().nodes;
        if answers.iter().all(|(node, region)| known.get(node) == region.as_ref()) {
            return Ok(());
        }
        let members = self.reports.groups().await.settled_members(self.count);
        let edit = move |regions: &mut Regions| {
            regions.nodes.retain(|node, _| {
                !answers.contains_key(node)
                    && members.as_ref().is_none_or(|members| members.contains(node))
            });
            let named = answers.into_iter().filter_map(|(node, region)| Some((node, region?)));
            regions.nodes.extend(named);
        };
        self.update(edit).await
    }

    /// Sets the preferred regions, on the metadata leader.
    ///
    /// # Errors
    /// If the list is invalid, or this node is not the metadata leader.
    pub async fn prefer(&self, preferred: Vec<Region>) -> Result<(), ClusterChangeError> {
        self.ask_new_nodes().await;
        self.recorded.refresh().await;
        let alive = self.liveness.alive().into_iter();
        let alive = alive.filter_map(|node| self.liveness.region_of(node));
        let known = self.recorded.current().nodes.into_values().chain(alive).collect();
        check_preferred(&preferred, &known)?;
        Ok(self.update(move |regions| regions.preferred = preferred).await?)
    }

    async fn update(
        &self,
        edit: impl FnOnce(&mut Regions) + Send + 'static,
    ) -> Result<(), MetadataError> {
        let recorded = Arc::clone(&self.recorded);
        self.log.change(|change| async move { recorded.update(&change, edit).await }).await?
    }
}

fn check_preferred(
    preferred: &[Region],
    known: &BTreeSet<Region>,
) -> Result<(), ClusterChangeError> {
    let refused = |reason: String| Err(ClusterChangeError::Refused(reason));
    if preferred.len() > PREFERRED_MAX {
        return refused(format!("name at most {PREFERRED_MAX} regions"));
    }
    let mut named = BTreeSet::new();
    for region in preferred {
        if !named.insert(region) {
            return refused(format!("region {region} is named twice; name each region once"));
        }
        if !known.contains(region) {
            let names: Vec<&str> = known.iter().map(Region::as_str).collect();
            return refused(match names.is_empty() {
                true => "no node has a region; set cluster.region on all nodes".into(),
                false => {
                    format!("no node is in region {region}; the regions are {}", names.join(", "))
                }
            });
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn preferred_regions_are_known_and_distinct() {
        let check = |preferred: &str, known: &str| {
            let parse = |names: &str| -> Vec<Region> {
                names.split_whitespace().map(|name| name.parse().expect("a region")).collect()
            };
            let result = check_preferred(&parse(preferred), &parse(known).into_iter().collect());
            result.err().map(|error| error.to_string()).unwrap_or_default()
        };
        assert_eq!(check("us eu", "asia eu us"), "");
        assert_eq!(check("", ""), "");
        assert_eq!(check("eu ue", "eu us"), "no node is in region ue; the regions are eu, us");
        assert!(check("eu us eu", "eu us").contains("named twice"));
        assert!(check("eu", "").contains("set cluster.region"));
        assert!(check(&"eu ".repeat(17), "eu").contains("at most 16"));
    }
}
