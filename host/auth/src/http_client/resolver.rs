//! Resolves names to the addresses that a client may reach.

use std::{
    io,
    net::{IpAddr, SocketAddr},
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
    vec,
};

use hyper_util::client::legacy::connect::dns::Name;
use tower::Service;

use super::{BoxError, proxies::literal_address};

/// Returns whether a client may reach an address.
pub type AddressCheck = Arc<dyn Fn(IpAddr) -> bool + Send + Sync>;

/// The [`AddressCheck`] has refused a host. Nothing was sent.
#[derive(Debug, Clone, Copy, thiserror::Error)]
#[error("the host's address is that of this machine, its network link or a node of the cluster")]
pub struct ForbiddenAddress;

/// Resolves names, and drops the forbidden addresses.
#[derive(Clone)]
pub(super) struct Resolver(pub Option<AddressCheck>);

impl Resolver {
    pub fn allows(&self, address: IpAddr) -> bool {
        self.0.as_ref().is_none_or(|allows| allows(address))
    }

    /// The allowed addresses of a host. There is at least one.
    pub async fn allowed(&self, host: &str) -> Result<Vec<SocketAddr>, BoxError> {
        let mut addresses = look_up(host).await?;
        addresses.retain(|address| self.allows(address.ip()));
        if addresses.is_empty() { Err(ForbiddenAddress.into()) } else { Ok(addresses) }
    }
}

/// All addresses of a host.
pub(super) async fn look_up(host: &str) -> io::Result<Vec<SocketAddr>> {
    match literal_address(host) {
        Some(address) => Ok(vec![(address, 0).into()]),
        None => Ok(tokio::net::lookup_host((host, 0)).await?.collect()),
    }
}

impl Service<Name> for Resolver {
    type Response = vec::IntoIter<SocketAddr>;
    type Error = BoxError;
    type Future = Pin<Box<dyn Future<Output = Result<Self::Response, BoxError>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, name: Name) -> Self::Future {
        let resolver = self.clone();
        Box::pin(async move { Ok(resolver.allowed(name.as_str()).await?.into_iter()) })
    }
}
