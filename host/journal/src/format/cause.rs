//! The encoding of causes in log entries and stores.

use serde::{Deserialize, Serialize};
use stead_model::{
    Cause, MessageId, ProducerSequence, RequestId, Sender, SpanId, TimerId, TimestampMs,
    TraceContext, TraceId,
};

use super::{
    Bytes16, DecodeError,
    ids::{AddressRecord, EntryPlaceRecord, StreamRecord},
};

/// The id of a command, and its cause.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct CauseRecord<'a> {
    #[serde(borrow)]
    request: RequestRecord<'a>,
    command: &'a str,
    #[serde(borrow)]
    sender: SenderRecord<'a>,
    /// `None` if the command starts a trace.
    trace: Option<TraceRecord>,
}

#[derive(Debug, Serialize, Deserialize)]
enum RequestRecord<'a> {
    Caller(&'a str),
    Generated(Bytes16),
    Message(StreamRecord, EntryPlaceRecord),
    Timer { name: &'a str, set_by: EntryPlaceRecord, due: u64 },
    Produced { producer: u64, sequence: (u64, u64) },
}

#[derive(Debug, Serialize, Deserialize)]
enum SenderRecord<'a> {
    Client,
    #[serde(borrow)]
    Entity(AddressRecord<'a>),
    Timer(&'a str),
    Response,
}

/// The place of a request in a trace.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TraceRecord {
    trace: Bytes16,
    /// 0 if there is none.
    parent: u64,
    is_sampled: bool,
}

impl From<TraceContext> for TraceRecord {
    fn from(context: TraceContext) -> Self {
        Self {
            trace: context.trace_id.0.into(),
            parent: context.parent.map_or(0, |parent| parent.0),
            is_sampled: context.is_sampled,
        }
    }
}

impl From<TraceRecord> for TraceContext {
    fn from(record: TraceRecord) -> Self {
        Self {
            trace_id: TraceId(record.trace.into()),
            parent: Some(SpanId(record.parent)).filter(|parent| parent.0 != 0),
            is_sampled: record.is_sampled,
        }
    }
}

impl<'a> CauseRecord<'a> {
    pub(crate) fn new(request_id: &'a RequestId, cause: &'a Cause) -> Self {
        Self {
            request: match request_id {
                RequestId::Caller(key) => RequestRecord::Caller(key),
                RequestId::Generated(id) => RequestRecord::Generated((*id).into()),
                RequestId::Message(id) => {
                    RequestRecord::Message(id.stream.into(), id.effect.into())
                }
                RequestId::Timer(timer) => RequestRecord::Timer {
                    name: &timer.name,
                    set_by: timer.set_by.into(),
                    due: timer.due.get(),
                },
                RequestId::Produced(producer, ProducerSequence(first, second)) => {
                    RequestRecord::Produced { producer: *producer, sequence: (*first, *second) }
                }
            },
            command: &cause.command,
            sender: match &cause.sender {
                Sender::Client => SenderRecord::Client,
                Sender::Entity(address) => SenderRecord::Entity(address.into()),
                Sender::Timer(name) => SenderRecord::Timer(name),
                Sender::Response => SenderRecord::Response,
            },
            trace: cause.trace.map(TraceRecord::from),
        }
    }

    pub(crate) fn decode(self) -> Result<(RequestId, Cause), DecodeError> {
        let request_id = match self.request {
            RequestRecord::Caller(key) => RequestId::Caller(key.into()),
            RequestRecord::Generated(id) => RequestId::Generated(id.into()),
            RequestRecord::Message(stream, effect) => {
                RequestId::Message(MessageId { stream: stream.into(), effect: effect.into() })
            }
            RequestRecord::Timer { name, set_by, due } => RequestId::Timer(Box::new(TimerId {
                name: name.into(),
                set_by: set_by.into(),
                due: TimestampMs(due),
            })),
            RequestRecord::Produced { producer, sequence: (first, second) } => {
                RequestId::Produced(producer, ProducerSequence(first, second))
            }
        };
        let sender = match self.sender {
            SenderRecord::Client => Sender::Client,
            SenderRecord::Entity(address) => Sender::Entity(address.try_into()?),
            SenderRecord::Timer(name) => Sender::Timer(name.into()),
            SenderRecord::Response => Sender::Response,
        };
        let trace = self.trace.map(TraceContext::from);
        Ok((request_id, Cause { command: self.command.into(), sender, trace }))
    }
}
