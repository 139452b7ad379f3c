//! gRPC's standard health service. The node and all its types are serving while `/readyz` succeeds.

use std::{sync::Arc, time::Duration};

use futures::{Stream, StreamExt as _, stream};
use http::{HeaderMap, Request, Response, StatusCode};
use hyper::body::Incoming;
use prost::Message;
use stead_schemas::protobuf::{self, health::SERVICE};

use super::framing;
use crate::{
    entity::{Ingress, ingress_body::IngressBody},
    problem::Problem,
    server::Phase,
};

const REQUEST_BYTES_MAX: usize = 1 << 10;
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// A method of the service.
#[derive(Clone, Copy)]
pub enum HealthMethod {
    Check,
    Watch,
}

#[derive(Message)]
struct HealthCheckRequest {
    #[prost(string, tag = "1")]
    service: String,
}

#[derive(Message)]
struct HealthCheckResponse {
    #[prost(int32, tag = "1")]
    status: i32,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum ServingStatus {
    Serving = 1,
    NotServing = 2,
    ServiceUnknown = 3,
}

impl HealthMethod {
    /// The method that a path names.
    pub fn at(path: &str) -> Option<Self> {
        match path.strip_prefix('/')?.strip_prefix(SERVICE)? {
            "/Check" => Some(Self::Check),
            "/Watch" => Some(Self::Watch),
            _ => None,
        }
    }
}

impl ServingStatus {
    /// An empty name stands for the node.
    fn of(ingress: &Ingress, service: &str) -> Self {
        let table = ingress.type_table.get(ingress.service.types());
        let is_known = matches!(service, "" | SERVICE)
            || table.type_names.iter().any(|name| protobuf::service_name(name) == service);
        if !is_known && ingress.service.check_types_synced().is_ok() {
            Self::ServiceUnknown
        } else if is_known
            && *ingress.phase.borrow() == Phase::Serving
            && ingress.service.node_status().ready
        {
            Self::Serving
        } else {
            Self::NotServing
        }
    }

    fn encode(self) -> Vec<u8> {
        HealthCheckResponse { status: self as i32 }.encode_to_vec()
    }
}

/// Handles a call.
pub async fn call(
    ingress: Arc<Ingress>,
    method: HealthMethod,
    request: Request<Incoming>,
) -> Result<Response<IngressBody>, Problem> {
    let (head, body) = request.into_parts();
    let body = ingress.body_budget.read(&head.headers, body, REQUEST_BYTES_MAX).await?;
    let HealthCheckRequest { service } =
        Message::decode(framing::single_message(&body.bytes)?).map_err(framing::malformed)?;
    match method {
        HealthMethod::Check => match ServingStatus::of(&ingress, &service) {
            ServingStatus::ServiceUnknown => {
                let detail = "there is no such service; reflection lists all, and an empty name stands for the node";
                Err(Problem::new(StatusCode::NOT_FOUND, "unknown-service", detail))
            }
            status => Ok(framing::response(HeaderMap::new(), stream::iter([Ok(status.encode())]))),
        },
        HealthMethod::Watch => {
            let permit = Arc::clone(&ingress.followers).try_acquire_owned().map_err(|_| {
                let detail = "too many clients follow queries or the health of this node";
                Problem::new(StatusCode::SERVICE_UNAVAILABLE, "too-many-followers", detail)
            })?;
            let messages = changes(ingress, service).map(move |status| {
                // Held until the client leaves.
                let _ = &permit;
                Ok(status.encode())
            });
            Ok(framing::response(HeaderMap::new(), messages))
        }
    }
}

/// The present status and each change, until the server stops.
fn changes(ingress: Arc<Ingress>, service: String) -> impl Stream<Item = ServingStatus> {
    stream::unfold((ingress, service, None), async |(ingress, service, sent)| {
        let mut phase = ingress.phase.clone();
        loop {
            let is_stopping = *phase.borrow_and_update() != Phase::Serving;
            let status = ServingStatus::of(&ingress, &service);
            if sent != Some(status) {
                return Some((status, (ingress, service, Some(status))));
            }
            if is_stopping
                || matches!(tokio::time::timeout(POLL_INTERVAL, phase.changed()).await, Ok(Err(_)))
            {
                return None;
            }
        }
    })
}
