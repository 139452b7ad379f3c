//! The audit log: one line for each change that an operator requests.

use std::{
    collections::BTreeMap,
    net::IpAddr,
    time::{Duration, Instant},
};

use http::{Request, StatusCode};
use parking_lot::Mutex;

/// The time between two lines about the same exchanges.
const EXCHANGE_INTERVAL: Duration = Duration::from_secs(3_600);
/// The most clients whose exchanges are remembered. Each exchange of a further client is logged.
const EXCHANGE_CLIENTS_MAX: usize = 1_024;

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

/// Audits the exchanges with another cluster. There are several in each second, so only the first of an hour is logged.
#[derive(Default)]
pub struct ExchangeAudit {
    logged_at: Mutex<BTreeMap<(String, IpAddr, bool), Instant>>,
}

impl ExchangeAudit {
    pub fn record(&self, operator: &str, peer: IpAddr, is_allowed: bool) {
        if self.is_due((operator.into(), peer, is_allowed), Instant::now()) {
            tracing::info!(target: "stead::audit", operator, %peer, is_allowed, "another cluster exchanges messages with this node");
        }
    }

    fn is_due(&self, client: (String, IpAddr, bool), now: Instant) -> bool {
        let mut logged_at = self.logged_at.lock();
        logged_at.retain(|_, at| now.duration_since(*at) < EXCHANGE_INTERVAL);
        let is_due = !logged_at.contains_key(&client);
        if is_due && logged_at.len() < EXCHANGE_CLIENTS_MAX {
            logged_at.insert(client, now);
        }
        is_due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exchanges_are_logged_once_an_hour_for_each_client() {
        let (audit, start) = (ExchangeAudit::default(), Instant::now());
        let is_due = |name: &str, is_allowed, seconds| {
            audit.is_due(
                (name.into(), [192, 0, 2, 1].into(), is_allowed),
                start + Duration::from_secs(seconds),
            )
        };
        assert!(is_due("us", true, 0) && !is_due("us", true, 1));
        assert!(is_due("asia", true, 2) && is_due("us", false, 3));
        assert!(!is_due("us", true, 3_599) && is_due("us", true, 3_600));
    }
}
