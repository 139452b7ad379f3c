//! The cryptography of TLS, and the authentication of HTTPS servers.

use std::sync::Arc;

use hyper_rustls::{ConfigBuilderExt as _, HttpsConnector, HttpsConnectorBuilder};
use rustls::{
    ClientConfig, RootCertStore,
    crypto::{CryptoProvider, ring},
};

/// The algorithms of `ring`. rustls recommends another provider, because this one has no post-quantum algorithms. But
/// that provider takes minutes to build.
#[must_use]
#[expect(deprecated, reason = "see above")]
pub fn crypto_provider() -> Arc<CryptoProvider> {
    Arc::new(ring::default_provider())
}

/// Adds TLS to a connector. It trusts the system's certificates, or Mozilla's if there are none.
///
/// Reading the certificates blocks for some milliseconds. A client that has only `http` URLs avoids that by
/// `needs_tls = false`.
pub(crate) fn https_connector<C>(connector: C, needs_tls: bool) -> HttpsConnector<C> {
    let builder = || {
        ClientConfig::builder_with_provider(crypto_provider())
            .with_safe_default_protocol_versions()
            .expect("ring supports them")
    };
    let tls = match needs_tls {
        true => builder().with_native_roots().unwrap_or_else(|error| {
            tracing::info!(%error, "HTTP requests use Mozilla's certificates");
            builder().with_webpki_roots()
        }),
        false => builder().with_root_certificates(RootCertStore::empty()),
    };
    HttpsConnectorBuilder::new()
        .with_tls_config(tls.with_no_client_auth())
        .https_or_http()
        .enable_http1()
        .wrap_connector(connector)
}
