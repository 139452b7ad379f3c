//! Finds out whether the primary still has the entries that its standby has copied.
//!
//! It may not after a quorum recovery, or after a start on older disks. Older disks use the same terms and indexes
//! again, so the times of the entries are compared, too.

use std::{collections::BTreeMap, time::Duration};

use stead_journal::{JournalError, PartitionLog};
use stead_model::{EntryId, LogIndex, NodeId, TimestampMs};
use stead_node::run_blocking;

use super::{
    meetings::Target,
    messages::{Cut, Failure, LastEntries, Reply, Request},
    role::Positions,
    state::Standby,
};

const CHECK_TIMEOUT: Duration = Duration::from_secs(4);

impl Standby {
    /// Adds the times to this node's last entries, as far as its log has them.
    pub(super) async fn with_times(&self, last: Positions) -> Result<LastEntries, Failure> {
        let journal = self.parts.consensus.journal().clone();
        let read = run_blocking(move || {
            let with_time = |(partition, id): (_, EntryId)| {
                let entry = journal.log(partition).read(id.index, id.index.next(), 1)?;
                Ok((partition, (id, entry.first().map(|entry| entry.appended_at))))
            };
            last.into_iter().map(with_time).collect()
        });
        read.await.map_err(Failure::of)?
    }

    /// Whether a follower has entries that the logs of a cut lack.
    pub(super) async fn lacks_entries(
        &self,
        cut: &Cut,
        last: &LastEntries,
    ) -> Result<bool, Failure> {
        let mut by_node: BTreeMap<NodeId, LastEntries> = BTreeMap::new();
        for (partition, (node, end)) in cut {
            let Some(last) = last.get(partition) else { continue };
            if last.0.index > end.index {
                return Ok(true);
            }
            by_node.entry(*node).or_default().insert(*partition, *last);
        }
        let checks = by_node.into_iter().map(|(node, last)| async move {
            match self.call(Target::Node(node), Request::Compare(last), CHECK_TIMEOUT).await? {
                Reply::Differs(differs) => Ok(differs),
                _ => Err(Failure::unexpected_reply()),
            }
        });
        Ok(futures::future::try_join_all(checks).await?.contains(&true))
    }

    /// Compares committed entries with those in this node's logs.
    pub(super) async fn compare(&self, last: LastEntries) -> Result<Reply, Failure> {
        let (journal, metadata) =
            (self.parts.consensus.journal().clone(), self.parts.count.metadata());
        let compared = run_blocking(move || {
            for (partition, (id, time)) in last.range(..=metadata) {
                if differs(&journal.log(*partition), *id, *time)? {
                    return Ok(Reply::Differs(true));
                }
            }
            Ok(Reply::Differs(false))
        });
        compared.await.map_err(Failure::of)?
    }
}

/// False if the entry is purged.
fn differs(
    log: &PartitionLog,
    id: EntryId,
    time: Option<TimestampMs>,
) -> Result<bool, JournalError> {
    let Some(until) = id.index.get().checked_add(1) else { return Ok(true) };
    Ok(match log.read(id.index, LogIndex(until), 1)?.first() {
        Some(own) => own.id() != id || time.is_some_and(|time| time != own.appended_at),
        None => log.term_of(id.index)?.is_some_and(|term| term != id.term),
    })
}
