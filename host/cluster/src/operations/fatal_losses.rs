//! Finds the regions, zones and machines whose loss would stop partitions.

use std::collections::{BTreeMap, BTreeSet};

use stead_api::{ClusterNode, ClusterPartition, DomainKind, FatalLoss, MachineMajority};

/// The regions whose loss would stop partitions. In a cluster without several regions, the zones.
pub fn fatal_losses(nodes: &[ClusterNode], partitions: &[ClusterPartition]) -> Vec<FatalLoss> {
    let regions = domains(nodes, |node| node.region.as_deref());
    let (kind, domains) = match BTreeSet::from_iter(regions.values()).len() > 1 {
        true => (DomainKind::Region, regions),
        false => (DomainKind::Zone, domains(nodes, |node| node.zone.as_deref())),
    };
    // A partition with a single voter is not meant to survive any failure.
    let is_fatal = |lost, voters| voters > 1 && lost * 2 >= voters;
    let losses = affected(partitions, &domains, is_fatal).into_iter();
    losses.map(|(name, partitions)| FatalLoss { kind, name: name.into(), partitions }).collect()
}

/// The machines with several voters of a partition, which are a majority.
pub fn machine_majorities(
    nodes: &[ClusterNode],
    partitions: &[ClusterPartition],
) -> Vec<MachineMajority> {
    let machines = domains(nodes, |node| node.machine.as_deref());
    let majorities = affected(partitions, &machines, |lost, voters| lost > 1 && lost * 2 > voters);
    let majority =
        |(machine, partitions): (&str, _)| MachineMajority { machine: machine.into(), partitions };
    majorities.into_iter().map(majority).collect()
}

/// The domain of each node that has one.
fn domains<'a>(
    nodes: &'a [ClusterNode],
    domain: impl Fn(&'a ClusterNode) -> Option<&'a str>,
) -> BTreeMap<&'a str, &'a str> {
    nodes.iter().filter_map(|node| Some((node.node.as_str(), domain(node)?))).collect()
}

/// The partitions for which each domain is critical, by its number of voters and that of the partition.
fn affected<'a>(
    partitions: &[ClusterPartition],
    domains: &BTreeMap<&str, &'a str>,
    is_critical: impl Fn(usize, usize) -> bool,
) -> BTreeMap<&'a str, Vec<u16>> {
    let mut affected = BTreeMap::<&str, Vec<u16>>::new();
    for partition in partitions.iter().filter(|partition| !partition.is_reconfiguring) {
        let mut counts = BTreeMap::<&str, usize>::new();
        for domain in partition.voters.iter().filter_map(|voter| domains.get(voter.as_str())) {
            *counts.entry(domain).or_default() += 1;
        }
        for (domain, count) in counts {
            if is_critical(count, partition.voters.len()) {
                affected.entry(domain).or_default().push(partition.partition);
            }
        }
    }
    affected
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// The fatal losses of one partition whose voters are at these places, each `region/zone`.
    fn check(voters: &[&str]) -> Vec<String> {
        let node = |(id, place): (usize, &&str)| {
            let (region, zone) = place.split_once('/').expect("a place");
            let named = |name: &str| (!name.is_empty()).then(|| name.to_owned());
            json!({
                "node": id.to_string(), "liveness": "alive", "is-self": false, "draining": false, "removed": false,
                "leader-count": 0, "voter-count": 1, "learner-count": 0, "replicas-to-drain": 1,
                "region": named(region), "zone": named(zone),
            })
        };
        let nodes: Vec<ClusterNode> =
            serde_json::from_value(voters.iter().enumerate().map(node).collect()).expect("nodes");
        let partition = json!({
            "partition": 0, "term": 1, "last-index": 1, "learners": [], "is-reconfiguring": false, "replica-lag": {},
            "voters": Vec::from_iter(nodes.iter().map(|node| &node.node)),
        });
        let losses =
            fatal_losses(&nodes, &[serde_json::from_value(partition).expect("a partition")]);
        losses.iter().map(|loss| format!("{} {}", loss.kind.as_str(), loss.name)).collect()
    }

    #[test]
    fn loss_is_fatal_if_no_quorum_remains() {
        assert_eq!(check(&["eu/a", "us/a", "asia/a"]), [""; 0]);
        assert_eq!(check(&["eu/a", "eu/b", "us/c"]), ["region eu"]);
        assert_eq!(check(&["eu/", "us/"]), ["region eu", "region us"]);
        assert_eq!(check(&["eu/", "eu/", "us/", "us/", "asia/"]), [""; 0]);
        assert_eq!(check(&["eu/a", "eu/b", "eu/c"]), [""; 0]);
        assert_eq!(check(&["eu/a", "eu/b", "eu/b"]), ["zone b"]);
        assert_eq!(check(&["/a", "/a", "/"]), ["zone a"]);
        assert_eq!(check(&["/", "/", "/"]), [""; 0]);
        assert_eq!(check(&["eu/a"]), [""; 0]);
    }
}
