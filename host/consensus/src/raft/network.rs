//! openraft's network: requests to the other replicas of a group.

use std::{future::Future, time::Duration};

use futures::Stream;
use openraft::{
    RaftNetworkFactory, RaftNetworkV2,
    errors::{RPCError, ReplicationClosed, StreamingError},
    impls::EmptyNode,
    network::{Backoff, RPCOption},
    raft::{
        AppendEntriesRequest, AppendEntriesResponse, SnapshotResponse, StreamAppendResult,
        VoteRequest, VoteResponse,
    },
};
use stead_model::NodeId;

use super::{
    append_pipeline,
    ids::Vote,
    message_codec,
    state_machine::{RaftSnapshot, StoreSnapshot},
    type_config::TypeConfig,
};
use crate::{
    raft_transport::RaftChannel,
    replica_client::{ReplicaClient, ReplicaClients, invalid_response},
    snapshot::{delegation::delegate, send::send_snapshot},
};

/// The delays between calls to an unreachable replica. The last delay repeats.
const RETRY_DELAYS_MS: [u64; 4] = [20, 50, 100, 200];

impl RaftNetworkFactory<TypeConfig> for ReplicaClients {
    type Network = ReplicaClient;

    async fn new_client(&mut self, target: NodeId, _node: &EmptyNode) -> ReplicaClient {
        self.to(target)
    }
}

impl RaftNetworkV2<TypeConfig> for ReplicaClient {
    type SnapshotData = StoreSnapshot;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<AppendEntriesResponse<TypeConfig>, RPCError<TypeConfig>> {
        append_pipeline::append(self, &request, option.soft_ttl()).await
    }

    fn stream_append<'s, S>(
        &'s mut self,
        input: S,
        option: RPCOption,
    ) -> openraft::base::BoxFuture<
        's,
        Result<
            openraft::base::BoxStream<
                's,
                Result<StreamAppendResult<TypeConfig>, RPCError<TypeConfig>>,
            >,
            RPCError<TypeConfig>,
        >,
    >
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + Send + Unpin + 'static,
    {
        let responses = append_pipeline::pipeline(self.clone(), input, option.soft_ttl());
        Box::pin(std::future::ready(Ok(Box::pin(responses) as _)))
    }

    async fn vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        let (group, term) = (&self.group, request.vote.leader_id.term);
        let request = message_codec::encode_vote(&request, group.is_transfer_election());
        let response = self.call(RaftChannel::Control, request, option.soft_ttl()).await?;
        let response = message_codec::decode_vote_response(response)
            .map_err(|error| invalid_response(&error))?;
        if let Some(last) = response.last_log_id
            && !group.context.round_trip().0.is_zero()
        {
            group.log_ends.record(&group.log, self.node, term, last);
        }
        Ok(response)
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: RaftSnapshot,
        cancel: impl Future<Output = ReplicationClosed> + Send + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        let transfer = async {
            match delegate(self, &vote, &snapshot).await {
                Some(vote) => Ok(SnapshotResponse::new(vote)),
                None => send_snapshot(self, &vote, snapshot).await,
            }
        };
        tokio::select! {
            sent = transfer => sent,
            closed = cancel => Err(StreamingError::Closed(closed)),
        }
    }

    fn backoff(&self) -> Option<Backoff> {
        let [.., last] = RETRY_DELAYS_MS;
        let delays = RETRY_DELAYS_MS.into_iter().chain(std::iter::repeat(last));
        Some(Backoff::new(delays.map(Duration::from_millis)))
    }
}
