//! Mutual TLS 1.3 with raw public keys (RFC 7250).
//!
//! All nodes derive the same key pair from the cluster's secret, and accept only peers that have this key. So there are no
//! certificates that could expire, and the clocks don't matter.

use std::{io, sync::Arc};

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
use tokio::{
    io::Interest,
    net::TcpStream,
    runtime::{Builder, Handle},
    sync::oneshot,
};
use tokio_rustls::{TlsAcceptor, TlsConnector, TlsStream};
use tokio_util::task::AbortOnDropHandle;

use crate::security::{ByteStream, ConnectionSecurity, StreamFuture};

/// What precedes an Ed25519 private key in the format PKCS #8 (RFC 8410).
const PKCS8_PREFIX: &[u8] = b"\x30\x2e\x02\x01\x00\x30\x05\x06\x03\x2b\x65\x70\x04\x22\x04\x20";

/// Encrypts connections, and refuses peers without the cluster's secret.
pub struct MutualTls {
    connector: TlsConnector,
    acceptor: TlsAcceptor,
    /// Runs the handshakes of accepted connections. On the transport's thread, many handshakes would delay the pings of
    /// open connections, whose peers would then connect again.
    handshakes: Handle,
    _stop_thread: oneshot::Sender<()>,
}

impl MutualTls {
    /// Derives the keys, and starts a thread.
    ///
    /// # Errors
    /// If the thread can't be started.
    pub fn new(secret: &Secret) -> io::Result<Self> {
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
        let (runtime, (stop, stopped)) =
            (Builder::new_current_thread().build()?, oneshot::channel());
        let handshakes = runtime.handle().clone();
        std::thread::Builder::new()
            .name("stead-tls".into())
            .spawn(move || runtime.block_on(stopped))?;
        Ok(Self {
            connector: Arc::new(client).into(),
            acceptor: Arc::new(server).into(),
            handshakes,
            _stop_thread: stop,
        })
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
        let acceptor = self.acceptor.clone();
        let handshake = AbortOnDropHandle::new(self.handshakes.spawn(async move {
            // A node that was busy or starting finds many connections whose clients have given up.
            if stream.ready(Interest::READABLE).await?.is_read_closed() {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            acceptor.accept(stream).await
        }));
        Box::pin(async { Ok(split(handshake.await??.into())) })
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
