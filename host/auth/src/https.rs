//! The cryptography of TLS, and the authentication of HTTPS servers.

use std::sync::Arc;

use hyper_rustls::{ConfigBuilderExt as _, HttpsConnector, HttpsConnectorBuilder};
use rustls::{
    ClientConfig, ConfigBuilder, RootCertStore,
    client::WantsClientCert,
    crypto::{CryptoProvider, ring},
};

/// The algorithms of `ring`. rustls recommends another provider, because this one has no post-quantum algorithms. But
/// that provider takes minutes to build.
#[must_use]
#[expect(deprecated, reason = "see above")]
pub fn crypto_provider() -> Arc<CryptoProvider> {
    Arc::new(ring::default_provider())
}

/// Starts the settings of a TLS client. Without `roots`, it trusts the system's certificates, or Mozilla's if there are
/// none.
#[must_use]
pub fn tls_client(roots: Option<RootCertStore>) -> ConfigBuilder<ClientConfig, WantsClientCert> {
    let builder = || {
        ClientConfig::builder_with_provider(crypto_provider())
            .with_safe_default_protocol_versions()
            .expect("ring supports them")
    };
    match roots {
        Some(roots) => builder().with_root_certificates(roots),
        None => builder().with_native_roots().unwrap_or_else(|error| {
            tracing::info!(%error, "TLS clients use Mozilla's certificates");
            builder().with_webpki_roots()
        }),
    }
}

/// Adds TLS to a connector. It trusts the system's certificates, or Mozilla's if there are none.
///
/// Reading the certificates blocks for some milliseconds. A client that has only `http` URLs avoids that by
/// `needs_tls = false`.
pub(crate) fn https_connector<C>(connector: C, needs_tls: bool) -> HttpsConnector<C> {
    let tls = tls_client((!needs_tls).then(RootCertStore::empty));
    HttpsConnectorBuilder::new()
        .with_tls_config(tls.with_no_client_auth())
        .https_or_http()
        .enable_http1()
        .wrap_connector(connector)
}
