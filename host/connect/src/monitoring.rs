//! The probes and the metrics, over HTTP.

use std::{borrow::Cow, net::SocketAddr, sync::Arc};

use axum::{Router, routing::get};
use http::{StatusCode, header::CONTENT_TYPE};
use prometheus_client::{
    metrics::{counter::ConstCounter, gauge::ConstGauge},
    registry::Registry,
};
use tokio::net::TcpListener;

use crate::{
    error::{Error, Result},
    source::Lag,
    status::{SharedStatus, Status},
};

const OPEN_METRICS: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";

/// Listens, and serves until the process ends.
pub async fn serve(address: SocketAddr, name: &str, status: &SharedStatus) -> Result<()> {
    let listener = TcpListener::bind(address).await.map_err(|error| {
        Error::fatal(format!("could not listen on {address}: {error}"))
            .hint("--listen sets another address")
    })?;
    tracing::info!("probes and metrics are at http://{}", listener.local_addr().unwrap_or(address));
    let (name, for_probe, for_metrics) = (name.to_owned(), Arc::clone(status), Arc::clone(status));
    let metrics = move || {
        let text = metrics(&name, &for_metrics.lock());
        std::future::ready(([(CONTENT_TYPE, OPEN_METRICS)], text))
    };
    let routes = Router::new()
        .route("/healthz", get(|| std::future::ready("alive\n")))
        .route("/readyz", get(move || std::future::ready(readiness(&for_probe.lock()))))
        .route("/metrics", get(metrics));
    tokio::spawn(axum::serve(listener, routes).into_future());
    Ok(())
}

/// An instance that stands by is ready. Otherwise a rollout would wait for it for ever.
fn readiness(status: &Status) -> (StatusCode, &'static str) {
    match (status.is_connected(), status.is_standby) {
        (true, false) => (StatusCode::OK, "ready\n"),
        (true, true) => (StatusCode::OK, "standing by\n"),
        (false, _) => (StatusCode::SERVICE_UNAVAILABLE, "not connected; the log has the cause\n"),
    }
}

fn metrics(connector: &str, status: &Status) -> String {
    let label = (Cow::from("connector"), Cow::from(connector.to_owned()));
    let mut registry = Registry::with_prefix_and_labels("stead_connect", std::iter::once(label));
    for (name, help, count) in [
        ("records", "Finished records or events", status.records),
        ("duplicates", "Records that Stead had handled before", status.duplicates),
        ("rejections", "Records that an entity has rejected", status.rejections),
        ("dead_letters", "Records or events sent to the dead-letter topic", status.dead_letters),
        ("errors", "Failures that were followed by a retry", status.errors),
        ("gaps", "Times that the sink has passed events that retention had dropped", status.gaps),
    ] {
        registry.register(name, help, ConstCounter::new(count));
    }
    let age = status.behind_since.and_then(|since| since.elapsed().ok()).unwrap_or_default();
    let gauges = [
        ("connected", "Whether both servers respond", f64::from(status.is_connected())),
        ("standby", "Whether another instance does the work", f64::from(status.is_standby)),
        ("lag_seconds", "Age of the oldest unfinished record or event", age.as_secs_f64()),
    ];
    let lag = status.lag.map(|lag| match lag {
        Lag::Records(count) => ("lag_records", "Records that are not committed", count as f64),
        Lag::Bytes(count) => ("lag_bytes", "Bytes of the log that are not committed", count as f64),
    });
    for (name, help, value) in gauges.into_iter().chain(lag) {
        registry.register(name, help, ConstGauge::new(value));
    }
    let mut text = String::new();
    prometheus_client::encoding::text::encode(&mut text, &registry)
        .expect("a string takes all text");
    text
}
