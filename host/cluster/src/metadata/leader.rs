//! Calls the leader of the metadata partition, which makes all changes of the metadata.

use std::{sync::Arc, time::Duration};

use stead_api::{ClusterChangeError, DeployError, ViewError};
use stead_model::{PartitionCount, PartitionId};
use tokio::time::Instant;

use crate::{
    router::LeaderDirectory,
    rpc::{
        client::{RpcClient, RpcError},
        request::Request,
    },
};

const RETRY_DELAY: Duration = Duration::from_millis(100);

/// The error type of a change of the metadata.
pub trait ChangeError: Sized {
    /// Whether the leader asks to retry.
    fn is_temporary(&self) -> bool;

    /// The error if the change was not made in time.
    fn unavailable(reason: String) -> Self;

    /// The error if the change may have been made. `None` if it can safely be requested again.
    fn outcome_unknown(reason: &str) -> Option<Self>;
}

impl ChangeError for ClusterChangeError {
    fn is_temporary(&self) -> bool {
        matches!(self, Self::Unavailable(_))
    }

    fn unavailable(reason: String) -> Self {
        Self::Unavailable(reason)
    }

    fn outcome_unknown(_reason: &str) -> Option<Self> {
        None
    }
}

impl ChangeError for DeployError {
    fn is_temporary(&self) -> bool {
        false
    }

    fn unavailable(reason: String) -> Self {
        Self::Storage(reason)
    }

    fn outcome_unknown(reason: &str) -> Option<Self> {
        Some(Self::Storage(format!(
            "the type may or may not have changed; `stead ls` shows its versions: {reason}"
        )))
    }
}

impl ChangeError for ViewError {
    fn is_temporary(&self) -> bool {
        false
    }

    fn unavailable(reason: String) -> Self {
        Self::Unavailable(reason)
    }

    fn outcome_unknown(reason: &str) -> Option<Self> {
        Some(Self::Unavailable(format!(
            "the view may or may not have changed; `stead views` shows its version: {reason}"
        )))
    }
}

/// Calls the metadata leader. Cheap to clone.
#[derive(Clone)]
pub struct MetadataLeader {
    leaders: Arc<dyn LeaderDirectory>,
    partition: PartitionId,
    rpc: RpcClient,
}

impl MetadataLeader {
    /// Creates a client of the metadata leader.
    #[must_use]
    pub fn new(leaders: Arc<dyn LeaderDirectory>, count: PartitionCount, rpc: RpcClient) -> Self {
        Self { leaders, partition: count.metadata(), rpc }
    }

    /// Requests a change. Retries while the partition has no leader, or the leader asks to.
    ///
    /// # Errors
    /// The leader's refusal, or that the time is up.
    pub(crate) async fn change<T, E: ChangeError>(
        &self,
        request: &impl Request<Reply = Result<T, E>>,
        timeout: Duration,
    ) -> Result<T, E> {
        let deadline = Instant::now() + timeout;
        loop {
            let error = match self.leaders.leader(self.partition) {
                Some(leader) => {
                    let call = self.rpc.call(leader, request.clone(), deadline);
                    // A call to this node has no time limit of its own.
                    let result = tokio::time::timeout_at(deadline, call).await;
                    match result.unwrap_or_else(|_| Err(no_response())) {
                        Ok(Err(error)) if error.is_temporary() => error,
                        Ok(result) => return result,
                        Err(error) => {
                            let reason = error.to_string();
                            let may_have_changed = matches!(error, RpcError::OutcomeUnknown { .. });
                            match E::outcome_unknown(&reason).filter(|_| may_have_changed) {
                                Some(error) => return Err(error),
                                None => E::unavailable(reason),
                            }
                        }
                    }
                }
                None => E::unavailable(
                    "the metadata partition has no leader; `stead cluster status` shows which \
                     nodes are missing"
                        .into(),
                ),
            };
            if Instant::now() + RETRY_DELAY >= deadline {
                return Err(error);
            }
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }

    /// Calls the leader once. `None` if there is no leader or no response.
    pub(crate) async fn query<R: Request>(
        &self,
        request: R,
        timeout: Duration,
    ) -> Option<R::Reply> {
        let leader = self.leaders.leader(self.partition)?;
        self.rpc.call(leader, request, Instant::now() + timeout).await.ok()
    }
}

fn no_response() -> RpcError {
    RpcError::outcome_unknown("the metadata leader did not respond in time")
}
