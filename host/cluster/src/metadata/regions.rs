//! The regions of the nodes and the preferred regions, as the only event of their stream.
//!
//! Placement must know the region of a node that is down, even if all other nodes have restarted since.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use stead_journal::StoredEvent;
use stead_model::{Event, NodeId, Region};

use super::{
    fold::{MetadataFold, MetadataState},
    log::{MetadataChange, MetadataError, Stream, unreadable},
};

/// The format of an event's body: this byte, then [`Regions`] in postcard.
const FORMAT: u8 = 1;

/// What the metadata says about regions.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Regions {
    /// The members that have a region.
    pub nodes: BTreeMap<NodeId, Region>,
    /// The regions whose nodes should lead, the most preferred first.
    pub preferred: Vec<Region>,
}

impl Regions {
    fn encode(&self) -> Event {
        let body = postcard::to_stdvec(&(FORMAT, self)).expect("plain data can be encoded");
        Event { name: "changed".into(), body }
    }

    fn decode(body: &[u8]) -> Result<Self, MetadataError> {
        match body.split_first() {
            Some((&FORMAT, regions)) => postcard::from_bytes(regions).map_err(unreadable),
            _ => Err(unreadable("the regions have an unknown format")),
        }
    }
}

impl MetadataState for Regions {
    const STREAM: Stream = Stream::Regions;

    fn apply(&mut self, event: &StoredEvent) -> Result<(), MetadataError> {
        *self = Self::decode(&event.body)?;
        Ok(())
    }
}

impl MetadataFold<Regions> {
    /// Changes the regions. Appends nothing if they stay the same.
    ///
    /// # Errors
    /// As [`MetadataChange::append`].
    pub async fn update(
        &self,
        change: &MetadataChange,
        edit: impl FnOnce(&mut Regions),
    ) -> Result<(), MetadataError> {
        self.refresh().await;
        let mut regions = self.current();
        edit(&mut regions);
        if regions != self.current() {
            change.append(Stream::Regions, vec![regions.encode()]).await?;
            self.refresh().await;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use stead_consensus::ClusterMode;
    use stead_model::SequenceNumber;
    use stead_node::Clock;

    use super::{super::log::MetadataLog, *};
    use crate::test_consensus::TestConsensus;

    fn region(name: &str) -> Region {
        name.parse().expect("a region")
    }

    #[test]
    fn regions_keep_their_golden_bytes() {
        let regions =
            Regions { nodes: [(NodeId(7), region("eu"))].into(), preferred: vec![region("us")] };
        assert_eq!(regions.encode().body, b"\x01\x01\x07\x02eu\x01\x02us");
        assert_eq!(Regions::decode(&regions.encode().body), Ok(regions));
        assert!(Regions::decode(b"\x02\x00\x00").is_err());
    }

    #[tokio::test]
    async fn new_reader_gets_all_changes_from_the_last_event() {
        let directory = tempfile::tempdir().expect("a directory");
        let test = TestConsensus::open(directory.path(), ClusterMode::SingleNode);
        test.wait_for_leadership(test.count.metadata()).await;
        let log = MetadataLog::new(test.consensus.clone(), test.count, Clock::system());
        let fold = || {
            let (log, consensus) = (log.clone(), test.consensus.clone());
            Arc::new(MetadataFold::new(log, consensus, test.count, |_: &Regions| {}))
        };
        for node in [1, 2, 2].map(NodeId) {
            let fold = fold();
            let add = move |regions: &mut Regions| drop(regions.nodes.insert(node, region("eu")));
            let result = log.change(|change| async move { fold.update(&change, add).await });
            assert_eq!(result.await, Ok(Ok(())));
        }
        let reader = fold();
        reader.refresh().await;
        assert_eq!(Vec::from_iter(reader.current().nodes.into_keys()), [1, 2].map(NodeId));
        let stored = log.events_after(Stream::Regions, SequenceNumber(0)).expect("readable");
        assert_eq!(Vec::from_iter(stored.iter().map(|event| event.sequence.get())), [2]);
    }
}
