//! What the user asks of the local cluster, and how that changes an existing one.

use std::{net::SocketAddr, path::Path, time::Duration};

use stead_model::{PartitionCount, Region};
use stead_terminal::CliError;

use crate::{cluster_file::LocalCluster, delays::Delays};

const NODES_DEFAULT: usize = 3;
const NODES_MAX: usize = 16;

/// The flags of `stead up` that shape the cluster. What is absent stays as it is.
#[derive(Debug, Clone, Default)]
pub struct Layout {
    /// The number of nodes.
    pub nodes: Option<usize>,
    /// The number of partitions.
    pub partitions: Option<u16>,
    /// The first port of the first node.
    pub first_port: Option<u16>,
    /// The regions of the first nodes. The list is repeated for further nodes.
    pub regions: Vec<Region>,
    /// The round trips between regions, as in `chaos.round-trips`.
    pub round_trips: Option<String>,
    /// By how much a round trip may be shorter or longer.
    pub jitter: Option<Duration>,
}

impl Layout {
    /// The number of nodes that the cluster in a directory will have.
    pub fn node_count(&self, directory: &Path) -> Result<usize, CliError> {
        // If the path is no directory, the supervisor says so.
        let cluster = if directory.is_dir() { LocalCluster::load(directory)? } else { None };
        self.checked_node_count(cluster.map_or(0, |cluster| cluster.nodes.len()), directory)
    }

    /// Creates a cluster, or changes the one that was saved in `directory`. A cluster may grow, but
    /// not shrink. Also returns the default addresses that new nodes did not get.
    pub(crate) fn apply(
        &self,
        saved: Option<LocalCluster>,
        directory: &Path,
    ) -> Result<(LocalCluster, Vec<SocketAddr>), CliError> {
        let partitions = self.partitions.unwrap_or(PartitionCount::default().get());
        let mut cluster = saved.unwrap_or_else(|| LocalCluster::new(partitions));
        if self.partitions.is_some_and(|partitions| partitions != cluster.partitions) {
            return Err(CliError::usage(format!(
                "the cluster in {} has {} partitions, which can't be changed",
                directory.display(),
                cluster.partitions
            ))
            .hint("omit --partitions, or create another cluster with --data"));
        }
        let nodes = self.checked_node_count(cluster.nodes.len(), directory)?;
        if let Some(first_port) = self.first_port {
            cluster.set_first_port(first_port)?;
        }
        let mut busy_addresses = Vec::new();
        while cluster.nodes.len() < nodes {
            busy_addresses.extend(cluster.add_node()?);
        }
        match self.regions.is_empty() {
            true => fill_smallest_regions(&mut cluster),
            false => self.assign_regions(&mut cluster)?,
        }
        cluster.delays = Delays::update(cluster.delays, self.round_trips.clone(), self.jitter)?;
        if let Some(delays) = &cluster.delays {
            delays.check(&cluster.regions())?;
        }
        Ok((cluster, busy_addresses))
    }

    fn checked_node_count(&self, existing: usize, directory: &Path) -> Result<usize, CliError> {
        let listed = self.regions.len();
        let nodes = self.nodes.unwrap_or(existing.max(NODES_DEFAULT).max(listed).min(NODES_MAX));
        if nodes < existing.max(1) || nodes > NODES_MAX {
            return Err(CliError::usage(format!(
                "--nodes must be from {} to {NODES_MAX} for the cluster in {}",
                existing.max(1),
                directory.display()
            ))
            .hint("a local cluster can't shrink; `stead node drain` empties a node"));
        }
        if listed > nodes {
            return Err(CliError::usage(format!(
                "--regions has {listed} names, one for each node, but there are only {nodes} nodes"
            ))
            .hint(format!("list fewer names, or raise --nodes to at most {NODES_MAX}")));
        }
        Ok(nodes)
    }

    fn assign_regions(&self, cluster: &mut LocalCluster) -> Result<(), CliError> {
        for (node, wanted) in cluster.nodes.iter_mut().zip(self.regions.iter().cycle()) {
            let region = node.region.get_or_insert_with(|| wanted.clone());
            if region != wanted {
                return Err(CliError::usage(format!(
                    "node {} is in the region {region}, and can't move to {wanted}",
                    node.name
                ))
                .hint("omit --regions, or create another cluster with --data"));
            }
        }
        Ok(())
    }
}

/// In a cluster with regions, puts each new node into the region with the fewest nodes.
fn fill_smallest_regions(cluster: &mut LocalCluster) {
    loop {
        let regions = cluster.nodes.iter().filter_map(|node| node.region.as_ref());
        let smallest = regions.min_by_key(|region| cluster.nodes_in(region).count()).cloned();
        match (cluster.nodes.iter_mut().find(|node| node.region.is_none()), smallest) {
            (Some(node), Some(region)) => node.region = Some(region),
            (None, _) | (_, None) => return,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn layout(nodes: Option<usize>, regions: &str) -> Layout {
        let regions = regions.split_terminator(',').map(|name| name.parse().expect("a region"));
        Layout { nodes, regions: regions.collect(), ..Layout::default() }
    }

    /// Applies one layout after the other. Returns the regions of the nodes, or the error.
    fn apply(layouts: &[Layout]) -> Result<String, String> {
        let mut saved = None;
        for layout in layouts {
            let applied = layout.apply(saved, Path::new("up"));
            saved = Some(applied.map_err(|error| error.message)?.0);
        }
        let nodes = saved.iter().flat_map(|cluster| &cluster.nodes);
        let regions = nodes.map(|node| node.region.as_ref().map_or("-", Region::as_str));
        Ok(regions.collect::<Vec<_>>().join(","))
    }

    #[test]
    fn nodes_get_the_listed_regions_in_turn() {
        for (layouts, expected) in [
            (vec![layout(None, "")], "-,-,-"),
            (vec![layout(None, "eu,us")], "eu,us,eu"),
            (vec![layout(None, "eu,eu,eu,us,asia")], "eu,eu,eu,us,asia"),
            (vec![layout(Some(4), "eu,us,asia"), layout(None, "eu,us,asia")], "eu,us,asia,eu"),
            (vec![layout(None, "eu,eu,us"), layout(Some(6), "")], "eu,eu,us,us,eu,us"),
            (vec![layout(None, "eu,us,asia"), layout(None, "eu,us,asia,au")], "eu,us,asia,au"),
            (vec![layout(None, ""), layout(None, "eu,us,asia")], "eu,us,asia"),
        ] {
            assert_eq!(apply(&layouts).as_deref(), Ok(expected));
        }
    }

    #[test]
    fn impossible_layouts_are_refused() {
        let delayed = |regions, round_trips: Option<&str>, jitter_ms| Layout {
            round_trips: round_trips.map(str::to_owned),
            jitter: Some(Duration::from_millis(jitter_ms)),
            ..layout(None, regions)
        };
        let pair = delayed("eu,us", Some("eu:us=9ms"), 0);
        for (layouts, expected) in [
            (vec![layout(Some(2), "eu,us,asia")], "only 2 nodes"),
            (vec![layout(None, &"eu,".repeat(17))], "only 16 nodes"),
            (vec![layout(Some(4), ""), layout(Some(3), "")], "from 4 to 16"),
            (vec![layout(None, "eu,us"), layout(None, "us,eu")], "can't move to us"),
            (vec![delayed("", Some("80ms"), 0)], "no two regions"),
            (vec![delayed("eu", Some("80ms"), 0)], "no two regions"),
            (vec![delayed("eu,us", Some("80"), 0)], "has no unit"),
            (vec![delayed("eu,us", Some("eu:su=9ms"), 0)], "the region su"),
            (vec![delayed("eu,us", Some("1s"), 1)], "more than 1s"),
            (vec![delayed("eu,us", None, 5)], "--jitter needs"),
            (vec![pair, layout(None, "eu,us,eu,asia")], "no time for asia:eu"),
        ] {
            let error = apply(&layouts).expect_err(expected);
            assert!(error.contains(expected), "{error}");
        }
    }
}
