//! A TLS proxy in front of an admin API. It delays all traffic, and can be cut off.

use std::{io, net::SocketAddr, path::Path, sync::Arc, time::Duration};

use bytes::BytesMut;
use rustls::{
    ServerConfig,
    pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject as _},
};
use tokio::{
    io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _},
    net::{TcpListener, TcpStream},
    sync::{mpsc, watch},
    time::Instant,
};
use tokio_rustls::TlsAcceptor;

use crate::single_node::languages::projects::{shell, succeed};

/// The round trip between the clusters.
pub const ROUND_TRIP: Duration = Duration::from_millis(80);
const CHUNK_BYTES: usize = 64 << 10;
const CHUNKS_IN_FLIGHT_MAX: usize = 256;

const CREATE_CERTIFICATES: &str = "for name in proxy stranger; do
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=$name -keyout $name.key -out $name.pem \
        -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:false
done";

/// The network between the clusters. Its proxies end when it is dropped.
pub struct Proxies {
    acceptor: TlsAcceptor,
    is_cut: watch::Sender<bool>,
}

impl Proxies {
    /// Writes the proxies' certificate `proxy.pem`, and the unrelated `stranger.pem`.
    pub fn new(directory: &Path) -> Self {
        succeed(&mut shell(directory, CREATE_CERTIFICATES));
        let certificate =
            CertificateDer::from_pem_file(directory.join("proxy.pem")).expect("a certificate");
        let key = PrivateKeyDer::from_pem_file(directory.join("proxy.key")).expect("a key");
        let config = ServerConfig::builder_with_provider(stead_auth::crypto_provider())
            .with_safe_default_protocol_versions()
            .and_then(|builder| {
                builder.with_no_client_auth().with_single_cert(vec![certificate], key)
            });
        Self {
            acceptor: Arc::new(config.expect("a matching key")).into(),
            is_cut: watch::Sender::new(false),
        }
    }

    /// Starts a proxy for an admin API, and returns the proxy's URL.
    pub async fn add(&self, target: SocketAddr) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let url = format!("https://{}", listener.local_addr().expect("an address"));
        let (acceptor, is_cut) = (self.acceptor.clone(), self.is_cut.subscribe());
        tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await
                && is_cut.has_changed().is_ok()
            {
                let (acceptor, mut is_cut) = (acceptor.clone(), is_cut.clone());
                tokio::spawn(async move {
                    tokio::select! {
                        biased;
                        _ = is_cut.wait_for(|is_cut| *is_cut) => {}
                        _ = forward(client, acceptor, target) => {}
                    }
                });
            }
        });
        url
    }

    /// Closes all connections and each new one, or ends that.
    pub fn set_cut(&self, is_cut: bool) {
        self.is_cut.send_replace(is_cut);
    }
}

async fn forward(client: TcpStream, acceptor: TlsAcceptor, target: SocketAddr) -> io::Result<()> {
    client.set_nodelay(true)?;
    // The handshakes of TCP and TLS.
    tokio::time::sleep(2 * ROUND_TRIP).await;
    let (from_client, to_client) = tokio::io::split(acceptor.accept(client).await?);
    let server = TcpStream::connect(target).await?;
    server.set_nodelay(true)?;
    let (from_server, to_server) = server.into_split();
    tokio::try_join!(copy_delayed(from_client, to_server), copy_delayed(from_server, to_client))
        .map(drop)
}

async fn copy_delayed(
    mut from: impl AsyncRead + Unpin,
    mut to: impl AsyncWrite + Unpin,
) -> io::Result<()> {
    let (sender, mut in_flight) = mpsc::channel(CHUNKS_IN_FLIGHT_MAX);
    let read = async move {
        loop {
            let mut chunk = BytesMut::with_capacity(CHUNK_BYTES);
            let has_read = from.read_buf(&mut chunk).await.is_ok_and(|bytes| bytes > 0);
            if !has_read || sender.send((Instant::now() + ROUND_TRIP / 2, chunk)).await.is_err() {
                return Ok(());
            }
        }
    };
    let write = async {
        while let Some((arrival, chunk)) = in_flight.recv().await {
            tokio::time::sleep_until(arrival).await;
            to.write_all(&chunk).await?;
            to.flush().await?;
        }
        to.shutdown().await
    };
    tokio::try_join!(read, write).map(drop)
}
