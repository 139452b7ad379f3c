//! Calls other nodes of both clusters, and exchanges roles with them regularly.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use stead_model::{EntryId, FormatLevel, NodeId};
use tokio::time::Instant;

use super::{
    messages::{self, Failure, Message, Reply, Request, StandbyRequest},
    role::{AHEAD, Role, Stance},
    state::Standby,
};

const MEETING_INTERVAL: Duration = Duration::from_secs(1);
/// A starting primary holds requests for so long if the other cluster doesn't respond.
const MEETING_TIMEOUT: Duration = Duration::from_secs(2);

/// The lag of a standby at which its primary warns.
const LAG_REPORTED_MS: u64 = 10_000;

/// Who gets a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Target {
    /// Any node of the other cluster.
    Peer,
    /// A node of this cluster.
    Node(NodeId),
}

impl Standby {
    /// Meets the other nodes once a second, as soon as this cluster is part of a pair. A cluster that doesn't
    /// respond must not delay the news for the other one.
    pub(super) async fn hold_meetings(self: &Arc<Self>) {
        let mut news = self.news.subscribe();
        if self.parts.options.link.is_none() && self.role().is_first() {
            // The sender lives as long as `self`.
            let _ = news.changed().await;
        }
        let mut peer_news = news.clone();
        self.meet_all().await;
        let own = async {
            loop {
                // Also ends a drain or a halt whose time is over.
                self.state.send_modify(|state| state.has_met = true);
                self.update_gates();
                let _ = tokio::time::timeout(MEETING_INTERVAL, news.changed()).await;
                self.meet_own_cluster().await;
            }
        };
        let peer = async {
            loop {
                let _ = tokio::time::timeout(MEETING_INTERVAL, peer_news.changed()).await;
                self.meet_peer().await;
            }
        };
        tokio::join!(own, peer);
    }

    pub(super) async fn meet_all(self: &Arc<Self>) {
        tokio::join!(self.meet_own_cluster(), self.meet_peer());
    }

    /// Returns the nodes that have replied.
    pub(super) async fn meet_own_cluster(self: &Arc<Self>) -> Vec<NodeId> {
        let halt = self.state.borrow().halt;
        let meetings = self.parts.liveness.alive_peers().into_iter().map(|node| async move {
            let reply = self.send(Target::Node(node), Request::Meet, MEETING_TIMEOUT).await.ok()?;
            self.learn(&reply).await;
            let Reply::Report(report) = reply.body else { return None };
            // The promoter has restarted since it halted this node.
            if !report.is_promoting && self.state.borrow().halt == halt {
                self.release(node);
            }
            Some((node, report.rank))
        });
        let ranks: BTreeMap<_, _> =
            futures::future::join_all(meetings).await.into_iter().flatten().collect();
        let met = ranks.keys().copied().collect();
        self.state.send_modify(|state| state.ranks = ranks);
        met
    }

    async fn meet_peer(self: &Arc<Self>) {
        if self.parts.options.link.is_none() {
            return;
        }
        let problem = match self.send(Target::Peer, Request::Meet, MEETING_TIMEOUT).await {
            Ok(reply) => {
                self.learn(&reply).await;
                let contact = Some((Instant::now(), reply.role.stance.clone()));
                self.state.send_modify(|state| state.standby_problem = standby_problem(&reply));
                let problem = match reply.body {
                    // A new node of a standby looks unrelated until it has its cluster's role.
                    Reply::Refused(_) if self.is_new_node() => return,
                    Reply::Refused(reason) => Some(Failure(reason)),
                    _ => None,
                };
                if problem.is_none() {
                    self.state.send_modify(|state| state.peer = contact);
                }
                problem
            }
            Err(failure) => Some(failure),
        };
        if problem.is_some() != self.state.borrow().peer_problem.is_some() {
            match &problem {
                Some(error) => tracing::warn!(%error, "the other cluster can't be reached"),
                None => tracing::info!("the other cluster is reachable again"),
            }
        }
        self.state.send_modify(|state| state.peer_problem = problem);
    }

    fn is_new_node(&self) -> bool {
        let metadata = self.parts.consensus.journal().log(self.parts.count.metadata());
        self.role().is_first() && metadata.applied() == EntryId::default()
    }

    async fn learn(self: &Arc<Self>, reply: &Message<Reply>) {
        if !matches!(reply.body, Reply::Refused(_))
            && let Err(error) = self.hear(reply.cluster, &reply.role).await
        {
            tracing::error!(%error, "this node's role can't be changed");
        }
    }

    /// Adds this node's role to a request or a reply.
    pub(super) fn message<T>(&self, body: T) -> Message<T> {
        let state = self.state.borrow();
        let mut role: Role = state.role.clone();
        if matches!(role.stance, Stance::Primary | Stance::Sealed(..)) {
            role.primary_url.clone_from(&self.parts.options.ingress_url);
        }
        Message { cluster: state.cluster.unwrap_or_default(), role, body }
    }

    async fn send(
        &self,
        target: Target,
        request: Request,
        timeout: Duration,
    ) -> Result<Message<Reply>, Failure> {
        let (message, rpc) = (self.message(request), &self.parts.rpc);
        match target {
            Target::Peer => {
                let link = self.parts.options.link.as_ref();
                let link = link.ok_or_else(|| Failure::of("standby.peer is not set"))?;
                let reply = link.call(messages::encode(&message), timeout).await;
                messages::decode(&reply.map_err(Failure::of)?)
            }
            Target::Node(node) => {
                // A new standby has no metadata yet, and so no level.
                let is_known = !message.role.is_first()
                    || self.parts.level.report().cluster >= FormatLevel::REGIONS;
                let deadline = Instant::now() + rpc.round_trip().extend(timeout, 2);
                let reply = rpc.call_if(is_known, node, StandbyRequest(message), deadline).await;
                reply.map_err(|error| Failure(format!("node {}: {error}", node.short())))
            }
        }
    }

    /// Calls a node of this node's generation.
    pub(super) async fn call(
        &self,
        target: Target,
        request: Request,
        timeout: Duration,
    ) -> Result<Reply, Failure> {
        let reply = self.send(target, request, timeout).await?;
        match reply.body {
            Reply::Refused(reason) => {
                if reply.role.number() > self.role().number() {
                    self.news.send_replace(());
                }
                Err(Failure(reason))
            }
            body => Ok(body),
        }
    }

    /// [`Self::call`] for the holder of the right to write. It fails as soon as another task needs that right.
    pub(super) async fn call_as_writer(
        &self,
        target: Target,
        request: Request,
        timeout: Duration,
    ) -> Result<Reply, Failure> {
        let mut waiting = self.waiting_writers.subscribe();
        tokio::select! {
            biased;
            () = async { drop(waiting.wait_for(|waiting| *waiting > 0).await) } => {
                Err(Failure::of("the node's role is changing"))
            }
            reply = self.call(target, request, timeout) => reply,
        }
    }

    /// Calls all alive nodes of this cluster, this one included.
    pub(super) async fn call_all(
        &self,
        request: &Request,
        timeout: Duration,
    ) -> BTreeMap<NodeId, Result<Reply, Failure>> {
        let calls = self.parts.liveness.alive().into_iter().map(|node| async move {
            (node, self.call(Target::Node(node), request.clone(), timeout).await)
        });
        futures::future::join_all(calls).await.into_iter().collect()
    }
}

fn standby_problem(reply: &Message<Reply>) -> Option<Failure> {
    let (Reply::Report(report), Stance::Following) = (&reply.body, &reply.role.stance) else {
        return None;
    };
    let state = match report.lag_ms {
        _ if reply.role.is_ahead => return Some(Failure::of(AHEAD)),
        None => "has no complete copy".to_owned(),
        Some(lag_ms) if lag_ms > LAG_REPORTED_MS => format!("is {} s behind", lag_ms / 1_000),
        Some(_) => return None,
    };
    Some(Failure(format!("a node of the standby {state}; see `stead standby status` there")))
}
