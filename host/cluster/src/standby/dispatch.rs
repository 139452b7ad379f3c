//! Answers the messages of both clusters, and runs a node's tasks in its pair.

use std::sync::Arc;

use bytes::Bytes;
use futures::{FutureExt as _, future::BoxFuture};
use stead_model::{FormatLevel, NodeId};

use super::{
    messages::{self, Failure, Message, Reply, Request},
    role::Role,
    state::Standby,
};
use crate::rpc::client::needs_level;

impl Standby {
    /// Meets other nodes and follows the primary, as far as the role asks for that. To be called when this node
    /// can reach the others.
    pub fn run(self: &Arc<Self>) -> BoxFuture<'static, ()> {
        let this = Arc::clone(self);
        Box::pin(async move {
            tokio::join!(this.hold_meetings(), this.follow());
        })
    }

    /// Answers a message of the other cluster.
    pub async fn exchange(self: &Arc<Self>, message: Bytes) -> Bytes {
        let reply = match messages::decode(&message) {
            Ok(message) => self.answer(message, None).await,
            Err(Failure(reason)) => self.message(Reply::Refused(reason)),
        };
        messages::encode(&reply)
    }

    /// Answers a node of this cluster, or without `from`, of the other one.
    pub(crate) async fn answer(
        self: &Arc<Self>,
        message: Message<Request>,
        from: Option<NodeId>,
    ) -> Message<Reply> {
        let reply = match self.admit(&message, from).await {
            Ok(()) => self.serve(message.body, from).await,
            Err(failure) => Err(failure),
        };
        self.message(reply.unwrap_or_else(|Failure(reason)| Reply::Refused(reason)))
    }

    /// Learns from the sender's role, and checks that both nodes are in the same generation.
    async fn admit(
        self: &Arc<Self>,
        message: &Message<Request>,
        from: Option<NodeId>,
    ) -> Result<(), Failure> {
        let cluster = self.cluster()?;
        if from.is_none() {
            if message.cluster == cluster {
                return Err(Failure::of("standby.peer names a node of the same cluster"));
            }
            self.check_first_role(&message.role).await?;
        }
        // A new standby takes its history only from a reply, for which the other node has checked its own role.
        if from.is_some() || self.role().generation.is_some() {
            self.hear(message.cluster, &message.role).await?;
        }
        let role = self.role();
        if from.is_none() && role.is_unrelated_to(&message.role) {
            return Err(Failure::of(
                "the two clusters have unrelated data; check standby.peer. A cluster follows another only \
                 if it is created empty with standby.follow=true: first find out which one has the data that you need",
            ));
        }
        match matches!(message.body, Request::Meet) || role.generation == message.role.generation {
            true => Ok(()),
            false => Err(Failure::of("the nodes don't agree yet on which cluster is the primary")),
        }
    }

    /// A new node takes its cluster for a first primary. It must not tell that to the other cluster if it is wrong.
    async fn check_first_role(self: &Arc<Self>, sender: &Role) -> Result<(), Failure> {
        if !self.role().is_first() {
            return Ok(());
        }
        let level = self.parts.level.report();
        if level.cluster < FormatLevel::REGIONS {
            return Err(Failure(match self.parts.type_sync.is_synced() {
                true => needs_level("a standby", FormatLevel::REGIONS),
                false => "the node is still joining its cluster".into(),
            }));
        }
        if sender.generation.is_none() {
            // The leader of the metadata has been in the cluster for long enough to know its role.
            let leader = self.parts.consensus.leader(self.parts.count.metadata());
            let met = self.meet_own_cluster().await;
            if !leader.is_some_and(|leader| leader == self.own_id() || met.contains(&leader)) {
                return Err(Failure::of("the node can't reach the leader of its metadata"));
            }
        }
        Ok(())
    }

    /// Boxed, because requests are passed on to nodes, this one included.
    fn serve(
        self: &Arc<Self>,
        request: Request,
        from: Option<NodeId>,
    ) -> BoxFuture<'_, Result<Reply, Failure>> {
        match (request, from) {
            (Request::Meet, _) => async { self.report().map(Reply::Report) }.boxed(),
            (Request::Cut(follower), None) => self.offer_new_cut(follower).boxed(),
            (Request::Cut(follower), Some(from)) => self.offer_own_cut(follower, from).boxed(),
            (Request::Logs(wanted), _) => {
                async { self.read_logs(wanted).await.map(Reply::Logs) }.boxed()
            }
            (Request::OpenExport(node, partition), _) => self.open_export(node, partition).boxed(),
            (Request::Chunks { node, export, first }, _) => {
                self.read_chunks(node, export, first, from.is_none()).boxed()
            }
            (Request::Components(node, through), _) => self.list_components(node, through).boxed(),
            (Request::Component(hash, offset), _) => {
                self.read_component(hash, offset, from.is_none()).boxed()
            }
            (Request::Collections(request), _) => {
                self.read_collections(request, from.is_none()).boxed()
            }
            (Request::Seal(promoter, committed), None) => self.seal(promoter, committed).boxed(),
            (Request::Compare(last), Some(_)) => self.compare(last).boxed(),
            (Request::Drain, Some(_)) => self.drain().boxed(),
            (Request::Groups, Some(_)) => self.sealed_groups().boxed(),
            (Request::Halt, Some(from)) => self.halt(from).boxed(),
            (Request::Release, Some(from)) => async move {
                self.release(from);
                Ok(Reply::Done)
            }
            .boxed(),
            (Request::CopyCollections, Some(from)) => self.copy_collections_of(from).boxed(),
            (Request::Promote { is_forced }, Some(_)) => {
                async move { Ok(Reply::Promoted(self.promote_here(is_forced).await)) }.boxed()
            }
            (Request::Seal(..), Some(_))
            | (
                Request::Compare(_)
                | Request::Drain
                | Request::Groups
                | Request::Halt
                | Request::Release
                | Request::CopyCollections
                | Request::Promote { .. },
                None,
            ) => async { Err(Failure::of("the request came from the wrong cluster")) }.boxed(),
        }
    }
}
