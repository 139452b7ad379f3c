//! The audit log: one line for each change that an operator requests.

use std::net::IpAddr;

use http::{Request, StatusCode};

/// A change in progress. It is logged when this is dropped, so an operator can't avoid the line by disconnecting.
pub struct AuditedChange {
    operator: String,
    peer: IpAddr,
    request: String,
    status: Option<StatusCode>,
}

impl AuditedChange {
    pub fn begin<B>(operator: &str, peer: IpAddr, request: &Request<B>) -> Self {
        let target = request.uri().path_and_query().map_or("", |target| target.as_str());
        Self {
            operator: operator.into(),
            peer,
            request: format!("{} {target:.1000}", request.method()),
            status: None,
        }
    }

    pub fn end(mut self, status: StatusCode) {
        self.status = Some(status);
    }
}

impl Drop for AuditedChange {
    fn drop(&mut self) {
        let Self { operator, peer, request, status } = &*self;
        let result = status.as_ref().map_or("unknown", StatusCode::as_str);
        tracing::info!(target: "stead::audit", operator, %peer, request, result, "an operator requested a change");
    }
}
