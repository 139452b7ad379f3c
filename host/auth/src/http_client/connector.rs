//! Connects to a host, directly or through a proxy.

use std::{
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};

use http::Uri;
use hyper_util::client::{
    legacy::connect::{HttpConnector, proxy::Tunnel},
    proxy::matcher::Intercept,
};
use tower::{Service, ServiceExt as _};

use super::{
    AddressCheck, BoxError, ForbiddenAddress, Proxies,
    connection::Connection,
    proxies::{InvalidProxy, literal_address},
    resolver::{Resolver, look_up},
};

/// How long the name of a host behind a proxy is looked up. In some networks, only the proxy gets an answer.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(2);

/// How a URL is reached.
pub(super) enum Route {
    Direct,
    /// The proxy gets the request, with the whole URL.
    Forward(Intercept),
    /// The proxy opens a tunnel to the host's name. It may resolve the name to any address, but TLS sends the request
    /// only to a server with a certificate for the name.
    TunnelToName(Intercept),
}

/// Opens the TCP connections of a client.
#[derive(Clone)]
pub(super) struct Connector {
    proxies: Arc<Proxies>,
    resolver: Resolver,
    to_host: HttpConnector<Resolver>,
    /// The operator has chosen the proxy, so its address isn't checked.
    to_proxy: HttpConnector<Resolver>,
}

impl Connector {
    pub fn new(proxies: Arc<Proxies>, check: Option<AddressCheck>, timeout: Duration) -> Self {
        let tcp = |resolver| {
            let mut connector = HttpConnector::new_with_resolver(resolver);
            connector.enforce_http(false);
            connector.set_nodelay(true);
            connector.set_connect_timeout(Some(timeout));
            connector
        };
        let resolver = Resolver(check);
        Self { proxies, to_host: tcp(resolver.clone()), to_proxy: tcp(Resolver(None)), resolver }
    }

    pub fn route(&self, url: &Uri) -> Result<Route, InvalidProxy> {
        Ok(match self.proxies.find(url)? {
            None => Route::Direct,
            Some(proxy) if url.scheme_str() == Some("https") => Route::TunnelToName(proxy),
            // Without TLS, nothing verifies that the proxy has chosen an allowed address.
            Some(_) if self.resolver.0.is_some() => Route::Direct,
            Some(proxy) => Route::Forward(proxy),
        })
    }

    async fn connect(self, url: Uri) -> Result<Connection, BoxError> {
        let host = url.host().unwrap_or_default();
        // `HttpConnector` doesn't pass an address to its resolver.
        if literal_address(host).is_some_and(|address| !self.resolver.allows(address)) {
            return Err(ForbiddenAddress.into());
        }
        match self.route(&url)? {
            Route::Direct => {
                Ok(Connection { stream: self.to_host.oneshot(url).await?, is_forwarded: false })
            }
            Route::Forward(proxy) => {
                let stream = self.to_proxy.oneshot(proxy.uri().clone()).await;
                Ok(Connection {
                    stream: stream.map_err(|error| failure(&proxy, &error))?,
                    is_forwarded: true,
                })
            }
            Route::TunnelToName(proxy) => {
                self.check_known_addresses(host).await?;
                self.tunnel(&proxy, url).await
            }
        }
    }

    /// Refuses a host with any forbidden address, because the proxy chooses among them.
    async fn check_known_addresses(&self, host: &str) -> Result<(), ForbiddenAddress> {
        if self.resolver.0.is_some()
            && let Ok(Ok(addresses)) = tokio::time::timeout(LOOKUP_TIMEOUT, look_up(host)).await
            && !addresses.iter().all(|address| self.resolver.allows(address.ip()))
        {
            return Err(ForbiddenAddress);
        }
        Ok(())
    }

    async fn tunnel(self, proxy: &Intercept, target: Uri) -> Result<Connection, BoxError> {
        let mut tunnel = Tunnel::new(proxy.uri().clone(), self.to_proxy);
        if let Some(credentials) = proxy.basic_auth() {
            tunnel = tunnel.with_auth(credentials.clone());
        }
        let stream = tunnel.oneshot(target).await.map_err(|error| failure(proxy, &error))?;
        Ok(Connection { stream, is_forwarded: false })
    }
}

/// Names the proxy. Otherwise its failure would look like a failure of the host.
fn failure(proxy: &Intercept, error: &(dyn std::error::Error + 'static)) -> BoxError {
    let cause = std::iter::successors(Some(error), |error| error.source()).last().unwrap_or(error);
    format!("the proxy {} has failed: {cause}", proxy.uri()).into()
}

impl Service<Uri> for Connector {
    type Response = Connection;
    type Error = BoxError;
    type Future = Pin<Box<dyn Future<Output = Result<Connection, BoxError>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, url: Uri) -> Self::Future {
        Box::pin(self.clone().connect(url))
    }
}
