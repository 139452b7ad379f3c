//! The span of a request at the ingress.

use std::time::SystemTime;

use http::StatusCode;
use serde_json::json;
use stead_model::{TraceContext, TraceId};

use crate::{
    exporter::{QUEUE, export},
    span::{Span, SpanKind},
};

/// A sampled request. The span ends when this is dropped, also if the client has disconnected.
pub struct RequestSpan(Option<Box<Span>>);

impl RequestSpan {
    /// Starts a span if the request is sampled. Then `trace` becomes the context of the span's children.
    pub fn start(trace: &mut Option<TraceContext>, name: impl FnOnce() -> String) -> Option<Self> {
        let one_in = QUEUE.get()?.trace_one_in;
        let context = trace.unwrap_or_else(|| TraceContext {
            trace_id: TraceId(rand::random_range(1..=u128::MAX)),
            parent: None,
            is_sampled: one_in > 0 && rand::random_ratio(1, one_in),
        });
        let span = context
            .is_sampled
            .then(|| Span { kind: SpanKind::Server, ..Span::start(context, name()) })?;
        *trace = Some(span.child_context());
        Some(Self(Some(Box::new(span))))
    }

    /// Ends the span with a response.
    pub fn end(mut self, status: StatusCode) {
        let Some(span) = &mut self.0 else { return };
        span.has_failed = status.is_server_error();
        span.attributes.push(
            json!({"key": "http.response.status_code", "value": {"intValue": status.as_str()}}),
        );
    }
}

impl Drop for RequestSpan {
    fn drop(&mut self) {
        if let Some(span) = self.0.take() {
            export(Span { end: SystemTime::now(), ..*span });
        }
    }
}
