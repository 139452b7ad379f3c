//! Sends spans to the collector in batches. If the collector is slow or down, spans are dropped.

use std::{
    error::Error,
    sync::OnceLock,
    time::{Duration, Instant},
};

use http::{Request, Uri, header::CONTENT_TYPE};
use serde_json::{Value, json};
use stead_auth::{HttpClient, HttpClientOptions};
use stead_model::NodeId;
use tokio::{
    sync::{mpsc, oneshot},
    task::JoinHandle,
    time::timeout,
};

use crate::span::{Span, attribute};

const QUEUED_SPANS_MAX: usize = 4_096;
const BATCH_INTERVAL: Duration = Duration::from_millis(200);
const SEND_TIMEOUT: Duration = Duration::from_secs(5);
const STOP_TIMEOUT: Duration = Duration::from_secs(1);
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// Like its log, a process has one destination for spans.
pub(crate) static QUEUE: OnceLock<SpanQueue> = OnceLock::new();

pub(crate) struct SpanQueue {
    spans: mpsc::Sender<Span>,
    pub trace_one_in: u32,
}

/// The settings of an [`Exporter`].
pub struct ExporterOptions {
    /// The collector's URL, with the path `/v1/traces`.
    pub url: Uri,
    /// One in this many requests without a trace is sampled; 0 for none.
    pub trace_one_in: u32,
    /// This node.
    pub node: NodeId,
}

/// The task that exports the spans of this process.
pub struct Exporter {
    task: JoinHandle<()>,
    stop: oneshot::Sender<()>,
}

impl Exporter {
    /// Starts the task. Only the first exporter of a process gets spans.
    #[must_use]
    pub fn start(options: ExporterOptions) -> Self {
        let ((spans, queued), (stop, stopped)) =
            (mpsc::channel(QUEUED_SPANS_MAX), oneshot::channel());
        QUEUE.get_or_init(|| SpanQueue { spans, trace_one_in: options.trace_one_in });
        Self { task: tokio::spawn(run(options, queued, stopped)), stop }
    }

    /// Sends the remaining spans.
    pub async fn stop(self) {
        drop(self.stop);
        let _ = timeout(STOP_TIMEOUT, self.task).await;
    }
}

pub(crate) fn export(span: Span) {
    if let Some(queue) = QUEUE.get() {
        let _ = queue.spans.try_send(span);
    }
}

async fn run(
    options: ExporterOptions,
    mut queued: mpsc::Receiver<Span>,
    mut stopped: oneshot::Receiver<()>,
) {
    let client = HttpClient::new(HttpClientOptions::new(options.url.scheme_str() == Some("https")));
    let (mut is_last, mut next_warning) = (false, Instant::now());
    while !is_last {
        is_last = timeout(BATCH_INTERVAL, &mut stopped).await.is_ok();
        let spans: Vec<_> =
            std::iter::from_fn(|| queued.try_recv().ok()).take(QUEUED_SPANS_MAX).collect();
        if !spans.is_empty()
            && let Err(error) = send(&client, &options, &spans).await
            && Instant::now() >= next_warning
        {
            next_warning = Instant::now() + WARNING_INTERVAL;
            tracing::warn!(error, "spans were dropped; check monitoring.otlp-endpoint");
        }
    }
}

async fn send(
    client: &HttpClient<String>,
    options: &ExporterOptions,
    spans: &[Span],
) -> Result<(), Box<dyn Error + Send + Sync>> {
    let attributes =
        [attribute("service.name", "stead"), attribute("service.instance.id", options.node)];
    let spans: Value = spans.iter().map(Span::to_json).collect();
    let body = json!({"resourceSpans": [{
        "resource": {"attributes": attributes},
        "scopeSpans": [{"scope": {"name": "stead"}, "spans": spans}],
    }]});
    let request = Request::post(&options.url)
        .header(CONTENT_TYPE, "application/json")
        .body(body.to_string())?;
    let status = timeout(SEND_TIMEOUT, client.request(request)).await??.status();
    if status.is_success() {
        Ok(())
    } else {
        Err(format!("the response has status {status}").into())
    }
}
