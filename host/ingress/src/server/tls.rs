//! TLS for a server, with a certificate that is reloaded when its files change.

use std::{
    io,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use rustls::{
    ServerConfig,
    pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject as _},
};
use tokio::{net::TcpStream, sync::watch};
use tokio_rustls::{TlsAcceptor, server::TlsStream};

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// A server's current certificate and key.
#[derive(Clone)]
pub struct TlsCertificate(watch::Receiver<TlsAcceptor>);

/// A file can't be read or parsed, or the key doesn't belong to the certificate.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{} can't be used for TLS: {reason}", path.display())]
pub struct CertificateError {
    path: PathBuf,
    reason: String,
}

#[derive(Clone)]
struct CertificateFiles {
    chain: PathBuf,
    key: PathBuf,
}

#[derive(PartialEq, Eq)]
struct CertificateAndKey(Vec<CertificateDer<'static>>, PrivateKeyDer<'static>);

impl TlsCertificate {
    /// Reads a certificate chain and its key from PEM files, and starts a task that polls them.
    ///
    /// # Errors
    /// If the files can't be used now. Later errors are logged, and the previous certificate remains in use.
    pub fn watch(chain: PathBuf, key: PathBuf) -> Result<Self, CertificateError> {
        let files = CertificateFiles { chain, key };
        let content = files.read()?;
        let (current, receiver) = watch::channel(files.acceptor(&content)?);
        tokio::spawn(files.poll(Ok(content), current));
        Ok(Self(receiver))
    }

    pub(super) async fn accept(&self, stream: TcpStream) -> io::Result<TlsStream<TcpStream>> {
        let acceptor = self.0.borrow().clone();
        acceptor.accept(stream).await
    }
}

impl CertificateFiles {
    async fn poll(
        self,
        mut previous: Result<CertificateAndKey, CertificateError>,
        current: watch::Sender<TlsAcceptor>,
    ) {
        while !current.is_closed() {
            tokio::time::sleep(POLL_INTERVAL).await;
            let files = self.clone();
            let Ok(content) = tokio::task::spawn_blocking(move || files.read()).await else {
                return;
            };
            if content == previous {
                continue;
            }
            match content.as_ref().map_err(Clone::clone).and_then(|content| self.acceptor(content))
            {
                Ok(acceptor) => {
                    current.send_replace(acceptor);
                    tracing::info!(path = %self.chain.display(), "reloaded the TLS certificate");
                }
                Err(error) => tracing::warn!(%error, "the previous TLS certificate remains in use"),
            }
            previous = content;
        }
    }

    fn read(&self) -> Result<CertificateAndKey, CertificateError> {
        let chain = CertificateDer::pem_file_iter(&self.chain)
            .and_then(Iterator::collect)
            .map_err(error_in(&self.chain))?;
        Ok(CertificateAndKey(
            chain,
            PrivateKeyDer::from_pem_file(&self.key).map_err(error_in(&self.key))?,
        ))
    }

    fn acceptor(
        &self,
        CertificateAndKey(chain, key): &CertificateAndKey,
    ) -> Result<TlsAcceptor, CertificateError> {
        if chain.is_empty() {
            return Err(error_in(&self.chain)("the file has no certificate"));
        }
        let config = ServerConfig::builder_with_provider(stead_auth::crypto_provider())
            .with_safe_default_protocol_versions()
            .expect("ring supports them")
            .with_no_client_auth()
            .with_single_cert(chain.clone(), key.clone_key());
        let mut config = config.map_err(error_in(&self.chain))?;
        config.alpn_protocols = vec![b"h2".into(), b"http/1.1".into()];
        Ok(Arc::new(config).into())
    }
}

fn error_in<E: ToString>(path: &Path) -> impl FnOnce(E) -> CertificateError {
    |error| CertificateError { path: path.to_owned(), reason: error.to_string() }
}
