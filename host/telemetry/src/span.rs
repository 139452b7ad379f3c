//! A span, and its JSON form in OTLP.

use std::time::{SystemTime, UNIX_EPOCH};

use serde_json::{Value, json};
use stead_model::{SpanId, TraceContext};

#[derive(Clone, Copy)]
pub(crate) enum SpanKind {
    Internal = 1,
    Server = 2,
    Consumer = 5,
}

const STATUS_ERROR: u8 = 2;

pub(crate) struct Span {
    pub context: TraceContext,
    pub id: SpanId,
    pub name: String,
    pub kind: SpanKind,
    pub start: SystemTime,
    pub end: SystemTime,
    pub attributes: Vec<Value>,
    pub has_failed: bool,
}

impl Span {
    pub fn start(context: TraceContext, name: String) -> Self {
        let (id, now) = (SpanId(rand::random_range(1..=u64::MAX)), SystemTime::now());
        Self {
            context,
            id,
            name,
            kind: SpanKind::Internal,
            start: now,
            end: now,
            attributes: Vec::new(),
            has_failed: false,
        }
    }

    /// The context of this span's children.
    pub fn child_context(&self) -> TraceContext {
        TraceContext { parent: Some(self.id), ..self.context }
    }

    pub fn to_json(&self) -> Value {
        let nanoseconds = |time: SystemTime| {
            time.duration_since(UNIX_EPOCH).unwrap_or_default().as_nanos().to_string()
        };
        json!({
            "traceId": self.context.trace_id.to_string(),
            "spanId": self.id.to_string(),
            "parentSpanId": self.context.parent.map(|id| id.to_string()).unwrap_or_default(),
            "name": self.name,
            "kind": self.kind as u8,
            "startTimeUnixNano": nanoseconds(self.start),
            "endTimeUnixNano": nanoseconds(self.end),
            "attributes": self.attributes,
            "status": {"code": if self.has_failed { STATUS_ERROR } else { 0 }},
        })
    }
}

pub(crate) fn attribute(key: &str, value: impl ToString) -> Value {
    json!({"key": key, "value": {"stringValue": value.to_string()}})
}
