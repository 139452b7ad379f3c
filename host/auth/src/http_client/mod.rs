//! The client for all outgoing HTTP requests: of entities, backups, key sets, traces and the command line.

mod connection;
mod connector;
mod proxies;
mod resolver;
#[cfg(test)]
mod tests;

use std::{error::Error, sync::Arc, time::Duration};

use http::{HeaderValue, Method, Request, header};
use hyper::body::Body;
use hyper_rustls::HttpsConnector;
use hyper_util::{
    client::legacy::{Client, ResponseFuture},
    rt::{TokioExecutor, TokioTimer},
};

use self::connector::{Connector, Route};
pub use self::{
    proxies::Proxies,
    resolver::{AddressCheck, ForbiddenAddress},
};
use crate::https::https_connector;

type BoxError = Box<dyn Error + Send + Sync>;

/// The settings of an [`HttpClient`].
pub struct HttpClientOptions {
    /// Whether the client gets `https` URLs. If so, creating it blocks for some milliseconds to read certificates.
    pub needs_tls: bool,
    /// How long connecting to a host or proxy may take.
    pub connect_timeout: Duration,
    /// The proxies.
    pub proxies: Proxies,
    /// Limits the addresses that the client can reach, also through a proxy.
    pub address_check: Option<AddressCheck>,
}

impl HttpClientOptions {
    /// The defaults, with the proxies of the environment.
    #[must_use]
    pub fn new(needs_tls: bool) -> Self {
        Self {
            needs_tls,
            connect_timeout: Duration::from_secs(5),
            proxies: Proxies::from_environment(),
            address_check: None,
        }
    }
}

/// A client for HTTP/1.1 with a connection pool. It follows no redirects. Cheap to clone.
pub struct HttpClient<B> {
    client: Client<HttpsConnector<Connector>, B>,
    connector: Connector,
}

impl<B> Clone for HttpClient<B> {
    fn clone(&self) -> Self {
        Self { client: self.client.clone(), connector: self.connector.clone() }
    }
}

impl<B> HttpClient<B>
where
    B: Body<Data: Send, Error: Into<BoxError>> + Send + Unpin + 'static,
{
    /// Creates a client without connections.
    #[must_use]
    pub fn new(options: HttpClientOptions) -> Self {
        let HttpClientOptions { needs_tls, connect_timeout, proxies, address_check } = options;
        let connector = Connector::new(Arc::new(proxies), address_check, connect_timeout);
        let client = Client::builder(TokioExecutor::new())
            .pool_timer(TokioTimer::new())
            .build(https_connector(connector.clone(), needs_tls));
        Self { client, connector }
    }

    /// Sends a request, with the headers that servers and proxies expect.
    pub fn request(&self, mut request: Request<B>) -> ResponseFuture {
        // hyper omits the length of an empty body, and some servers respond to that with 411 (RFC 9110, 8.6).
        let expects_body = matches!(*request.method(), Method::POST | Method::PUT | Method::PATCH);
        if expects_body && request.body().is_end_stream() {
            request.headers_mut().insert(header::CONTENT_LENGTH, 0.into());
        }
        if let Ok(Route::Forward(proxy)) = self.connector.route(request.uri())
            && let Some(credentials) = proxy.basic_auth()
        {
            request.headers_mut().insert(header::PROXY_AUTHORIZATION, credentials.clone());
        }
        request
            .headers_mut()
            .entry(header::USER_AGENT)
            .or_insert(HeaderValue::from_static("stead"));
        self.client.request(request)
    }
}
