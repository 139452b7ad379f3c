//! Mutual TLS 1.3 with raw public keys (RFC 7250).
//!
//! All nodes derive the same key pair from the cluster's secret, and accept only peers that have this key. So there are no
//! certificates that could expire, and the clocks don't matter.

use std::sync::Arc;

use rustls::{
    ClientConfig, DigitallySignedStruct, DistinguishedName, Error, PeerIncompatible, ServerConfig,
    SignatureScheme,
    client::{
        AlwaysResolvesClientRawPublicKeys,
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
    },
    crypto::{WebPkiSupportedAlgorithms, ring, verify_tls13_signature_with_raw_key},
    pki_types::{CertificateDer, ServerName, UnixTime},
    server::{
        AlwaysResolvesServerRawPublicKeys,
        danger::{ClientCertVerified, ClientCertVerifier},
    },
    sign::CertifiedKey,
    version::TLS13,
};
use stead_auth::{KeyPurpose, Secret, crypto_provider};
use tokio::net::TcpStream;
use tokio_rustls::{TlsAcceptor, TlsConnector, TlsStream};

use crate::security::{ByteStream, ConnectionSecurity, StreamFuture};

/// What precedes an Ed25519 private key in the format PKCS #8 (RFC 8410).
const PKCS8_PREFIX: &[u8] = b"\x30\x2e\x02\x01\x00\x30\x05\x06\x03\x2b\x65\x70\x04\x22\x04\x20";

/// Encrypts connections, and refuses peers without the cluster's secret.
pub struct MutualTls {
    connector: TlsConnector,
    acceptor: TlsAcceptor,
}

impl MutualTls {
    /// Derives the keys.
    #[must_use]
    pub fn new(secret: &Secret) -> Self {
        let own = Arc::new(key_pair(secret.primary_key(KeyPurpose::Transport)));
        let accepted = Arc::new(AcceptedKeys {
            keys: secret
                .accepted_keys(KeyPurpose::Transport)
                .flat_map(|seed| key_pair(seed).cert)
                .collect(),
            algorithms: crypto_provider().signature_verification_algorithms,
        });
        let client = ClientConfig::builder_with_provider(crypto_provider())
            .with_protocol_versions(&[&TLS13])
            .expect("ring supports TLS 1.3")
            .dangerous()
            .with_custom_certificate_verifier(accepted.clone())
            .with_client_cert_resolver(Arc::new(AlwaysResolvesClientRawPublicKeys::new(
                Arc::clone(&own),
            )));
        let mut server = ServerConfig::builder_with_provider(crypto_provider())
            .with_protocol_versions(&[&TLS13])
            .expect("ring supports TLS 1.3")
            .with_client_cert_verifier(accepted)
            .with_cert_resolver(Arc::new(AlwaysResolvesServerRawPublicKeys::new(own)));
        // Connections last long, so resumption would gain nothing.
        server.send_tls13_tickets = 0;
        Self { connector: Arc::new(client).into(), acceptor: Arc::new(server).into() }
    }
}

impl ConnectionSecurity for MutualTls {
    fn connect(&self, stream: TcpStream) -> StreamFuture<'_> {
        Box::pin(async {
            let name = ServerName::from(stream.peer_addr()?.ip());
            Ok(split(self.connector.connect(name, stream).await?.into()))
        })
    }

    fn accept(&self, stream: TcpStream) -> StreamFuture<'_> {
        Box::pin(async { Ok(split(self.acceptor.accept(stream).await?.into())) })
    }
}

fn split(stream: TlsStream<TcpStream>) -> ByteStream {
    let (read, write) = tokio::io::split(stream);
    ByteStream { read: Box::new(read), write: Box::new(write) }
}

fn key_pair(seed: [u8; 32]) -> CertifiedKey {
    let private = ring::sign::any_eddsa_type(&[PKCS8_PREFIX, &seed].concat().into())
        .expect("any 32 bytes are a key");
    let public = private.public_key().expect("ring knows the public key").to_vec();
    CertifiedKey::new(vec![public.into()], private)
}

#[derive(Debug)]
struct AcceptedKeys {
    keys: Vec<CertificateDer<'static>>,
    algorithms: WebPkiSupportedAlgorithms,
}

impl AcceptedKeys {
    fn check(&self, key: &CertificateDer<'_>) -> Result<(), Error> {
        self.keys
            .contains(key)
            .then_some(())
            .ok_or_else(|| Error::General("the peer has another cluster.secret".into()))
    }
}

impl ServerCertVerifier for AcceptedKeys {
    fn verify_server_cert(
        &self,
        key: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.check(key).map(|()| ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Err(PeerIncompatible::Tls12NotOfferedOrEnabled.into())
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        key: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature_with_raw_key(
            message,
            &key.as_ref().into(),
            signature,
            &self.algorithms,
        )
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        vec![SignatureScheme::ED25519]
    }

    fn requires_raw_public_keys(&self) -> bool {
        true
    }
}

impl ClientCertVerifier for AcceptedKeys {
    fn verify_client_cert(
        &self,
        key: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.check(key).map(|()| ClientCertVerified::assertion())
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Err(PeerIncompatible::Tls12NotOfferedOrEnabled.into())
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        key: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature_with_raw_key(
            message,
            &key.as_ref().into(),
            signature,
            &self.algorithms,
        )
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        vec![SignatureScheme::ED25519]
    }

    fn requires_raw_public_keys(&self) -> bool {
        true
    }
}
