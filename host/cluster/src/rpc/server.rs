//! Dispatches the requests of all nodes, this one included, to their handlers.

use std::{any::Any, collections::BTreeMap, sync::Arc, time::Duration};

use bytes::Bytes;
use futures::{FutureExt, future::BoxFuture};
use stead_model::NodeId;
use stead_telemetry::trace_state;
use tokio::time::Instant;

use super::{
    codec::{self, DecodeError, WithTraceStates},
    request::{Call, Handler, Request},
};
use crate::membership::node_blocklist::NodeBlocklist;

/// The longest time for one request, whatever its sender allows.
const REQUEST_TIMEOUT_MAX: Duration = Duration::from_secs(600);

/// The future of a reply, or why the request is not executed.
type Started<T> = Result<BoxFuture<'static, T>, &'static str>;
type TypedHandler<R> = Box<dyn Fn(R, Call) -> Started<<R as Request>::Reply> + Send + Sync>;
type EncodedHandler = fn(&RpcServer, &[u8], Call) -> Result<Started<Bytes>, DecodeError>;

/// The handlers of a node, by the tag of their request.
pub struct RpcServer {
    own_id: NodeId,
    removed: NodeBlocklist,
    handlers: BTreeMap<u32, Entry>,
}

struct Entry {
    /// A [`TypedHandler`].
    handler: Box<dyn Any + Send + Sync>,
    start_encoded: EncodedHandler,
}

impl RpcServer {
    pub fn new(own_id: NodeId, removed: NodeBlocklist) -> Self {
        Self { own_id, removed, handlers: BTreeMap::new() }
    }

    /// Lets a part of the node serve a kind of request.
    pub fn add<R: Request>(&mut self, part: &Arc<impl Handler<R> + ?Sized>) {
        let (part, own_id) = (Arc::clone(part), self.own_id);
        let handler: TypedHandler<R> = Box::new(move |request, call| {
            match (call.from != own_id).then(|| part.refusal(&request)).flatten() {
                Some(reason) => Err(reason),
                None => Ok(Arc::clone(&part).handle(request, call).boxed()),
            }
        });
        let start_encoded = |server: &Self, fields: &[u8], call| {
            let started = server.start::<R>(codec::decode(fields)?, call);
            Ok(started.map(|reply| reply.map(codec::encode_reply::<R>).boxed()))
        };
        let other =
            self.handlers.insert(R::TAG, Entry { handler: Box::new(handler), start_encoded });
        assert!(other.is_none() && R::TAG != WithTraceStates::TAG, "the tag {} is taken", R::TAG);
        assert_ne!(R::REPLY_TAG, codec::REFUSAL_TAG, "a reply would be read as a refusal");
    }

    /// Starts to serve a request.
    pub fn start<R: Request>(&self, request: R, call: Call) -> Started<R::Reply> {
        if self.removed.contains(call.from) && !R::IS_OPEN_TO_REMOVED_NODES {
            return Err("the sender was removed from the cluster");
        }
        let handler = self.handlers.get(&R::TAG).and_then(|entry| entry.handler.downcast_ref());
        let handler: &TypedHandler<R> = handler.expect("each request is listed in `requests`");
        handler(request, call)
    }

    /// Serves an encoded request of another node.
    pub async fn handle_message(&self, from: NodeId, message: Bytes) -> Bytes {
        match self.start_message(from, &message) {
            Ok(Ok(reply)) => reply.await,
            Ok(Err(reason)) => codec::encode_refusal(reason),
            Err(error) => {
                tracing::warn!(from = %from.short(), reason = %error, "a request was refused");
                codec::encode_refusal(&error.to_string())
            }
        }
    }

    fn start_message(&self, from: NodeId, message: &[u8]) -> Result<Started<Bytes>, DecodeError> {
        let (timeout, tag, fields) = codec::split_request(message)?;
        let call = Call { from, deadline: Instant::now() + timeout.min(REQUEST_TIMEOUT_MAX) };
        let start = |tag, fields: &[u8]| {
            let entry = self.handlers.get(&tag).ok_or(DecodeError::UnknownRequest(tag))?;
            (entry.start_encoded)(self, fields, call)
        };
        if tag != WithTraceStates::TAG {
            return start(tag, fields);
        }
        let WithTraceStates { states, request } = codec::decode(fields)?;
        if !self.removed.contains(from) {
            states.into_iter().for_each(|(trace, state)| trace_state::insert(trace, state));
        }
        let (_, tag, fields) = codec::split_request(&request)?;
        start(tag, fields)
    }
}
