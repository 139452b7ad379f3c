//! Encodes requests and replies with postcard. A request is its timeout, its tag and its fields. A reply is its tag
//! and its content.

use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use stead_model::{FormatLevel, TraceId};

use super::request::Request;
use crate::wire::Wire;

/// The tag of the reply to any request that the receiver did not execute. Its content is the reason.
pub const REFUSAL_TAG: u32 = 29;

/// Wraps an encoded request: the receiver keeps the header `tracestate` of its traces.
#[derive(Serialize, Deserialize)]
pub struct WithTraceStates {
    pub states: Vec<(TraceId, String)>,
    pub request: Bytes,
}

impl WithTraceStates {
    pub const TAG: u32 = 44;
    pub const LEVEL: FormatLevel = FormatLevel::READERS;
}

/// Why bytes are not the expected message.
#[derive(Debug, thiserror::Error)]
pub enum DecodeError {
    #[error("the message can't be decoded: {0}")]
    Damaged(#[from] postcard::Error),
    #[error("the message has {0} surplus bytes")]
    Surplus(usize),
    #[error("this node knows no request with the tag {0}; upgrade it")]
    UnknownRequest(u32),
    #[error("a reply with the tag {0} doesn't match the request")]
    OtherReply(u32),
}

/// Encodes a request together with the time that the receiver has for it.
pub fn encode_request(tag: u32, request: &impl Serialize, timeout: Duration) -> Bytes {
    encode(&(u64::try_from(timeout.as_millis()).unwrap_or(u64::MAX), tag, request))
}

/// Returns the timeout, the tag and the encoded fields of a request.
pub fn split_request(bytes: &[u8]) -> Result<(Duration, u32, &[u8]), DecodeError> {
    let ((timeout_ms, tag), fields) = postcard::take_from_bytes(bytes)?;
    Ok((Duration::from_millis(timeout_ms), tag, fields))
}

pub fn encode_reply<R: Request>(reply: R::Reply) -> Bytes {
    encode(&(R::REPLY_TAG, reply.into_wire()))
}

pub fn encode_refusal(reason: &str) -> Bytes {
    encode(&(REFUSAL_TAG, reason))
}

/// Returns a reply, or the reason of a refusal.
pub fn decode_reply<R: Request>(bytes: &[u8]) -> Result<Result<R::Reply, String>, DecodeError> {
    match postcard::take_from_bytes(bytes)? {
        (REFUSAL_TAG, reason) => Ok(Err(decode(reason)?)),
        (tag, content) if tag == R::REPLY_TAG => Ok(Ok(Wire::from_wire(decode(content)?))),
        (tag, _) => Err(DecodeError::OtherReply(tag)),
    }
}

/// Decodes all of the bytes.
pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, DecodeError> {
    match postcard::take_from_bytes(bytes)? {
        (message, []) => Ok(message),
        (_, rest) => Err(DecodeError::Surplus(rest.len())),
    }
}

fn encode(message: &impl Serialize) -> Bytes {
    postcard::to_stdvec(message).expect("messages have no type that postcard refuses").into()
}
