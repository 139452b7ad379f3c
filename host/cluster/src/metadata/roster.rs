//! The roster of the collections, as the only event of its stream.

use stead_collections::Roster;
use stead_model::{Event, SequenceNumber};
use stead_node::run_blocking;

use super::log::{MetadataChange, MetadataError, MetadataLog, Stream, unreadable};

/// The format of an event's body: this byte, then the roster in postcard.
const FORMAT: u8 = 1;

impl MetadataLog {
    /// Reads the roster in this node's replica.
    ///
    /// # Errors
    /// If the replica can't be read.
    pub async fn roster(&self) -> Result<Roster, MetadataError> {
        let log = self.clone();
        let read = run_blocking(move || {
            let earlier = log.last_sequence(Stream::Roster)?.get().saturating_sub(1);
            let events = log.events_after(Stream::Roster, SequenceNumber(earlier))?;
            events.last().map_or(Ok(Roster::default()), |event| decode(&event.body))
        });
        read.await.map_err(unreadable)?
    }

    /// Replaces the roster, if it still has this version. Returns whether it did.
    ///
    /// # Errors
    /// If this node is not the leader, or the outcome is unknown.
    pub async fn replace_roster(&self, version: u64, new: Roster) -> Result<bool, MetadataError> {
        let log = self.clone();
        let replace = async move |change: MetadataChange| {
            if log.roster().await?.version != version {
                return Ok(false);
            }
            change.append(Stream::Roster, vec![encode(&new)]).await.map(|_| true)
        };
        self.change(replace).await?
    }
}

fn encode(roster: &Roster) -> Event {
    let body = postcard::to_stdvec(&(FORMAT, roster)).expect("plain data can be encoded");
    Event { name: "decided".into(), body }
}

fn decode(body: &[u8]) -> Result<Roster, MetadataError> {
    match body.split_first() {
        Some((&FORMAT, roster)) => postcard::from_bytes(roster).map_err(unreadable),
        _ => Err(unreadable("the roster of the collections has an unknown format")),
    }
}

#[cfg(test)]
mod tests {
    use stead_consensus::ClusterMode;
    use stead_model::NodeId;
    use stead_node::Clock;

    use super::*;
    use crate::test_consensus::TestConsensus;

    fn roster(version: u64) -> Roster {
        let members = [(NodeId(7), 9)].into();
        Roster { version, epoch: 4, history: 5, is_first_epoch: true, members }
    }

    #[test]
    fn roster_keeps_its_golden_bytes() {
        let golden = [1, 3, 4, 5, 1, 1, 7, 9];
        assert_eq!(encode(&roster(3)).body, golden);
        assert_eq!(decode(&golden), Ok(roster(3)));
        assert!(decode(&[2, 3, 4, 5, 1, 1, 7, 9]).is_err());
    }

    #[tokio::test]
    async fn only_the_latest_roster_is_stored() {
        let directory = tempfile::tempdir().expect("a directory");
        let test = TestConsensus::open(directory.path(), ClusterMode::SingleNode);
        test.wait_for_leadership(test.count.metadata()).await;
        let log = MetadataLog::new(test.consensus, test.count, Clock::system());
        for version in 0..3 {
            assert_eq!(log.replace_roster(version, roster(version + 1)).await, Ok(true));
        }
        assert_eq!(log.replace_roster(2, roster(9)).await, Ok(false));
        assert_eq!(log.roster().await, Ok(roster(3)));
        let stored = log.events_after(Stream::Roster, SequenceNumber(0)).expect("readable");
        assert_eq!(stored.len(), 1);
    }
}
