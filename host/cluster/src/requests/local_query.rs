//! To a node in the same region: answer a query from the own replica, if that is fresh enough.

use std::{sync::Arc, time::Duration};

use serde::{Deserialize, Serialize};
use stead_api::{CallError, Freshness, LocalReply};
use stead_model::{Query, Rejection, SequenceNumber};
use stead_node::ActorGuests;

use crate::{
    local_reads::replica::{LocalReplicas, ReplicaAnswer},
    rpc::request::{Call, Handler, define_request},
    wire::Wire,
};

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct LocalQuery {
    query: Query,
    staleness_ms_max: Option<u64>,
    sequence_min: SequenceNumber,
    is_after_deletion: bool,
    /// Whether the replica waits for the events up to `sequence_min`.
    may_wait: bool,
}

define_request!(LocalQuery, tag 56, since REGIONS, reply 52 => Reply);
type Reply = Result<ReplicaAnswer, CallError>;

/// The form of a [`ReplicaAnswer`].
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum AnswerForm {
    Reply { result: Result<Vec<u8>, Rejection>, staleness_ms: Option<u64> },
    NoReplica,
    TooStale,
}

impl LocalQuery {
    pub fn new(query: Query, freshness: Freshness, may_wait: bool) -> Self {
        let Freshness { staleness_max, sequence_min, is_after_deletion } = freshness;
        let staleness_ms_max = staleness_max.map(milliseconds);
        Self { query, staleness_ms_max, sequence_min, is_after_deletion, may_wait }
    }
}

impl<G: ActorGuests> Handler<LocalQuery> for LocalReplicas<G> {
    async fn handle(self: Arc<Self>, request: LocalQuery, call: Call) -> Reply {
        let LocalQuery { query, staleness_ms_max, sequence_min, is_after_deletion, may_wait } =
            request;
        let staleness_max = staleness_ms_max.map(Duration::from_millis);
        let freshness = Freshness { staleness_max, sequence_min, is_after_deletion };
        self.answer(&query, freshness, may_wait, call.deadline).await
    }

    fn refusal(&self, LocalQuery { query, .. }: &LocalQuery) -> Option<&'static str> {
        let is_anonymous = query.principal.is_none();
        is_anonymous.then(|| self.entities.refusal_of_anonymous_client(&query.address))?
    }
}

impl Wire for ReplicaAnswer {
    type Form = AnswerForm;

    fn into_wire(self) -> AnswerForm {
        match self {
            Self::Reply(LocalReply { result, staleness }) => {
                AnswerForm::Reply { result, staleness_ms: staleness.map(milliseconds) }
            }
            Self::NoReplica => AnswerForm::NoReplica,
            Self::TooStale => AnswerForm::TooStale,
        }
    }

    fn from_wire(form: AnswerForm) -> Self {
        match form {
            AnswerForm::Reply { result, staleness_ms } => Self::Reply(LocalReply {
                result,
                staleness: staleness_ms.map(Duration::from_millis),
            }),
            AnswerForm::NoReplica => Self::NoReplica,
            AnswerForm::TooStale => Self::TooStale,
        }
    }
}

/// A staleness has whole milliseconds already. A bound becomes stricter.
fn milliseconds(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
