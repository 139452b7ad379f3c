//! Reads and updates of callers and entities, with what they wait for.

use std::{sync::Arc, time::Duration};

use stead_api::{CollectionError, KeyPage, KeyRange, KeyValue};
use stead_crdt::{CausalContext, State, Write, WriteOrigin};
use stead_model::{Consistency, Term};
use tokio::{
    sync::oneshot,
    time::{Instant, timeout_at},
};

use crate::{
    Collections, Role,
    options::as_ms,
    replica::{Input, Published, Work, Written},
    role::not_primary,
};

/// The most bytes in a page. The last key may exceed it.
const PAGE_BYTES_MAX: usize = 1 << 20;
/// The most keys that a page examines. Those that have expired or were deleted count, too.
const PAGE_SCAN_MAX: usize = 20_000;
/// The keys that one commit deletes when a collection is cleared.
const CLEARED_AT_ONCE: usize = 1_000;

/// What a request waits for.
#[derive(Debug, Clone)]
pub struct Requirements {
    /// What the caller has seen.
    pub context: Option<CausalContext>,
    /// How many nodes take part.
    pub consistency: Consistency,
    /// When the request stops waiting.
    pub deadline: Instant,
}

impl Requirements {
    /// Parses the caller's token.
    ///
    /// # Errors
    /// If it is malformed.
    pub fn new(
        context: Option<&str>,
        consistency: Consistency,
        timeout: Duration,
    ) -> Result<Self, CollectionError> {
        let context = context.map(str::parse::<CausalContext>).transpose();
        let context = context.map_err(|error| CollectionError::Invalid(error.to_string()))?;
        Ok(Self { context, consistency, deadline: Instant::now() + timeout })
    }
}

impl Collections {
    /// Reads a key for an entity's handler. Never waits.
    ///
    /// # Errors
    /// If the node has no copy.
    pub fn read_now(
        &self,
        collection: &str,
        key: &str,
        now_ms: u64,
    ) -> Result<Option<String>, CollectionError> {
        let published = self.published();
        match published.has_copy() {
            true => Ok(published.state().read(collection, key, now_ms)),
            false => Err(published.unavailable()),
        }
    }

    /// Reads a key.
    pub async fn read(
        &self,
        collection: &str,
        key: &str,
        requirements: &Requirements,
    ) -> Result<KeyValue, CollectionError> {
        let published = self.readable(requirements).await?;
        let value = published.state().read(collection, key, self.cluster.now_ms());
        Ok(KeyValue { value, context: published.state().context().to_string(), is_replayed: false })
    }

    /// Lists keys.
    pub async fn list(
        &self,
        collection: &str,
        range: &KeyRange,
        requirements: &Requirements,
    ) -> Result<KeyPage, CollectionError> {
        Ok(self.page(self.readable(requirements).await?.state(), collection, range))
    }

    pub(crate) fn page(&self, state: &State, collection: &str, range: &KeyRange) -> KeyPage {
        let mut page = KeyPage { context: state.context().to_string(), ..KeyPage::default() };
        let (mut bytes, mut last) = (0, None);
        let keys =
            state.list(collection, &range.prefix, range.after.as_deref(), self.cluster.now_ms());
        for (nth, (key, value)) in keys.enumerate() {
            if page.keys.len() >= range.count_max || bytes >= PAGE_BYTES_MAX || nth >= PAGE_SCAN_MAX
            {
                return KeyPage { next: last.map(Arc::clone), ..page };
            }
            last = Some(key);
            bytes += key.len() + value.as_deref().map_or(0, str::len);
            page.keys.extend(value.map(|value| (Arc::clone(key), value)));
        }
        page
    }

    /// Where a caller's update comes from.
    #[must_use]
    pub fn caller(&self, idempotency_key: Option<Box<str>>) -> WriteOrigin {
        let retention_ms = as_ms(self.options.key_retention);
        idempotency_key
            .map_or(WriteOrigin::Anonymous, |key| WriteOrigin::Caller { key, retention_ms })
    }

    /// Updates a key.
    pub async fn write(
        &self,
        write: Write,
        requirements: &Requirements,
    ) -> Result<KeyValue, CollectionError> {
        let Requirements { consistency, deadline, .. } = *requirements;
        if !self.role().is_primary() {
            return Err(not_primary());
        }
        self.wait_for_copy(requirements, |published| self.may_write(published)).await?;
        let (done, written) = oneshot::channel();
        let sent = timeout_at(deadline, self.inputs.send(Input::Write(write.into(), done))).await;
        let busy = || CollectionError::Unavailable("too many updates wait for the disk".into());
        sent.map_err(|_| busy())?.map_err(|_| self.published().unavailable())?;
        let written = timeout_at(deadline, written).await.ok().and_then(Result::ok);
        let written =
            written.ok_or_else(|| unconfirmed("this node's disk has not confirmed it"))??;
        if consistency != Consistency::Local {
            self.wait_for_copies(&written, consistency, deadline).await?;
        }
        let Written { applied, context, .. } = written;
        let value = applied.counter.map(|counter| counter.to_string());
        Ok(KeyValue { value, context: context.1.clone(), is_replayed: applied.is_repetition })
    }

    /// Applies an entity's effect, for the leader of its partition in `term`. Returns when a majority has the update.
    pub async fn write_effect(
        &self,
        write: Write,
        term: Term,
        deadline: Instant,
    ) -> Result<(), CollectionError> {
        let WriteOrigin::Effect(effect) = write.origin else {
            unreachable!("only partitions have terms");
        };
        let requirements =
            Requirements { context: None, consistency: Consistency::Majority, deadline };
        let leadership = (term, self.published().reloads);
        if self.caught_up.lock().get(&effect.partition) != Some(&leadership) {
            // The updates of earlier leaders come first. Otherwise a removal could miss what its entity had added.
            self.readable(&requirements).await?;
            self.caught_up.lock().insert(effect.partition, leadership);
        }
        self.write(write, &requirements).await.map(drop)
    }

    /// Deletes all keys of a collection. Returns how many had a value.
    pub async fn clear(&self, collection: &str) -> Result<u64, CollectionError> {
        let (published, mut count) = (self.published(), 0);
        let mut keys = published.state().list(collection, "", None, self.cluster.now_ms());
        loop {
            let part: Vec<_> = keys.by_ref().take(CLEARED_AT_ONCE).collect();
            let is_last = part.len() < CLEARED_AT_ONCE;
            count += part.iter().filter(|(_, value)| value.is_some()).count() as u64;
            let keys = part.into_iter().map(|(key, _)| Arc::clone(key)).collect();
            if !self.submit(Work::Delete { collection: collection.into(), keys }).await {
                return Err(self.refusal(&self.published()));
            }
            if is_last {
                return Ok(count);
            }
        }
    }

    /// Waits until this node and all that seem alive may write. Returns whether they may.
    pub async fn wait_for_members(&self, timeout: Duration) -> bool {
        let alive = self.cluster.alive_peers();
        let deadline = Instant::now() + self.cluster.round_trip().extend(timeout, 12);
        let are_members = self.wait_until(deadline, |published, peers| {
            let roster = published.roster();
            let informed = peers.members(roster).filter(|(node, peer)| {
                alive.contains(node) && peer.report.roster_version == roster.version
            });
            (self.may_write(published) && informed.count() == alive.len()).then_some(())
        });
        are_members.await.is_some()
    }

    /// Waits until the members that respond have all that this node has. Returns whether at least one has.
    pub async fn flush(&self, timeout: Duration) -> bool {
        let Some(state) = self.state().filter(|_| self.role() != Role::Following) else {
            return true;
        };
        let (alive, mut is_held) = (self.cluster.alive_peers(), false);
        self.ask_all();
        let deadline = Instant::now() + self.cluster.round_trip().extend(timeout, 4);
        let all_have = self.wait_until(deadline, |published, peers| {
            let members =
                peers.members(published.roster()).filter(|(node, _)| alive.contains(node));
            let have: Vec<_> =
                members.map(|(_, peer)| peer.report.version.includes(state.version())).collect();
            is_held = have.contains(&true);
            (!have.contains(&false)).then_some(())
        });
        all_have.await;
        is_held
    }

    /// The copy, once it fulfils the requirements of a read.
    pub(crate) async fn readable(
        &self,
        requirements: &Requirements,
    ) -> Result<Arc<Published>, CollectionError> {
        let Requirements { consistency, deadline, .. } = *requirements;
        if consistency == Consistency::Local {
            // A copy from before a promotion may have a later epoch, and so seem to contain any context.
            let can_judge = |copy: &Published| {
                requirements.context.is_none()
                    || self.is_taken_over(copy)
                    || self.role() == Role::Following
            };
            return self
                .wait_for_copy(requirements, |copy| copy.has_copy() && can_judge(copy))
                .await;
        }
        if self.role() == Role::Following {
            return Err(not_primary());
        }
        self.wait_for_copy(requirements, |copy| copy.has_copy() && self.is_taken_over(copy))
            .await?;
        let round = self.ask_all();
        let reports = self.wait_until(deadline, |published, peers| {
            let fresh =
                || peers.members(published.roster()).filter(|(_, peer)| peer.round >= round);
            let nodes = fresh().map(|(node, _)| node).chain([self.own_id]);
            let reports = || fresh().map(|(_, peer)| Arc::clone(&peer.report)).collect::<Vec<_>>();
            peers.are_enough(consistency, nodes).then(reports)
        });
        let reports = reports.await.ok_or_else(too_few_nodes)?;
        let caught_up = self.wait_until(deadline, |published, _| {
            let version = published.state().version();
            let has_all = reports.iter().all(|report| version.includes(&report.version));
            (published.has_copy() && has_all).then(|| Arc::clone(published))
        });
        let behind = || CollectionError::Unavailable("this node is behind the others".into());
        caught_up.await.ok_or_else(behind)
    }

    /// Begins a round in which all other nodes are asked for their reports.
    pub(crate) fn ask_all(&self) -> u64 {
        let mut peers = self.peers.lock();
        peers.round += 1;
        self.progress.notify_waiters();
        peers.round
    }

    async fn wait_for_copy(
        &self,
        Requirements { context, deadline, .. }: &Requirements,
        is_usable: impl Fn(&Published) -> bool,
    ) -> Result<Arc<Published>, CollectionError> {
        let is_ready = |published: &Published| {
            is_usable(published)
                && context.as_ref().is_none_or(|seen| seen.is_in(published.state().version()))
        };
        let mut published = self.published();
        if !is_ready(&published) {
            drop(published);
            let has_result =
                |published: &Published| is_ready(published) || published.failure.is_some();
            self.wait_until(*deadline, |published, _| has_result(published).then_some(())).await;
            published = self.published();
        }
        match (is_ready(&published), is_usable(&published)) {
            (true, _) => Ok(published),
            (false, false) => Err(self.refusal(&published)),
            (false, true) => Err(CollectionError::Unavailable(
                "this node lacks updates that Stead-Context names; try another node, or omit the header".into(),
            )),
        }
    }

    async fn wait_for_copies(
        &self,
        Written { context, reloads, .. }: &Written,
        consistency: Consistency,
        deadline: Instant,
    ) -> Result<(), CollectionError> {
        let are_enough = self.wait_until(deadline, |published, peers| {
            // A later epoch seems to contain all earlier dots, also those that it was closed without.
            let epoch = published.state().version().epoch();
            let holders = peers.members(published.roster()).filter(|(_, peer)| {
                peer.report.version.epoch() <= epoch && context.0.is_in(&peer.report.version)
            });
            let holders = holders.map(|(node, _)| node).chain([self.own_id]);
            (published.reloads == *reloads && peers.are_enough(consistency, holders)).then_some(())
        });
        let reason = "this node has stored it, but too few other nodes have confirmed it in time";
        are_enough.await.ok_or_else(|| unconfirmed(reason))
    }
}

pub(crate) fn too_few_nodes() -> CollectionError {
    let advice = "too few nodes respond; a read with consistency=local needs no other node";
    CollectionError::Unavailable(advice.into())
}

fn unconfirmed(reason: &str) -> CollectionError {
    CollectionError::Unconfirmed(format!(
        "the update may take effect: {reason}; repeat it only with the same Idempotency-Key"
    ))
}
