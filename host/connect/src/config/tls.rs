//! The TLS settings of a connection to another system.

use std::path::{Path, PathBuf};

use rustls::{
    ClientConfig, RootCertStore,
    pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject as _},
};
use serde::Deserialize;

use crate::error::{Error, Result};

/// The key `tls`. `tls = {}` turns TLS on with the system's certificate authorities. All files are PEM.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct Tls {
    /// The certificate authorities to trust in place of the system's.
    pub ca_file: Option<PathBuf>,
    /// The client's certificate chain.
    pub cert_file: Option<PathBuf>,
    /// The client's private key.
    pub key_file: Option<PathBuf>,
}

impl Tls {
    /// Reads the files. Call this for each connection, so that renewed certificates take effect.
    pub fn client_config(&self) -> Result<ClientConfig> {
        let builder = stead_auth::tls_client(self.ca_file.as_deref().map(read_roots).transpose()?);
        let Some((cert_file, key_file)) = self.client_files()? else {
            return Ok(builder.with_no_client_auth());
        };
        // The parser's error may quote a line of the key.
        let key = PrivateKeyDer::from_pem_slice(&read(key_file)?)
            .map_err(|_| invalid(key_file, "expected an unencrypted private key in PEM"))?;
        builder
            .with_client_auth_cert(read_certificates(cert_file)?, key)
            .map_err(|error| invalid(key_file, error))
    }

    /// The client's certificate and key, if it has them.
    pub fn client_files(&self) -> Result<Option<(&Path, &Path)>> {
        match (&self.cert_file, &self.key_file) {
            (Some(cert_file), Some(key_file)) => Ok(Some((cert_file, key_file))),
            (None, None) => Ok(None),
            _ => Err(Error::config("tls: set both `cert-file` and `key-file`, or neither")),
        }
    }
}

fn read_roots(path: &Path) -> Result<RootCertStore> {
    let mut roots = RootCertStore::empty();
    for certificate in read_certificates(path)? {
        roots.add(certificate).map_err(|error| invalid(path, error))?;
    }
    Ok(roots)
}

fn read_certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>> {
    match CertificateDer::pem_slice_iter(&read(path)?).collect::<Result<Vec<_>, _>>() {
        Ok(certificates) if !certificates.is_empty() => Ok(certificates),
        _ => Err(invalid(path, "expected certificates in PEM")),
    }
}

fn read(path: &Path) -> Result<Vec<u8>> {
    std::fs::read(path).map_err(|error| invalid(path, error))
}

fn invalid(path: &Path, cause: impl std::fmt::Display) -> Error {
    Error::config(format!("tls: could not use {}: {cause}", path.display()))
}
