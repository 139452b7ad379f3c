//! The baseline for HTTP: a bare axum server that echoes request bodies.

use std::{
    io::{self, BufRead as _, BufReader},
    net::{Ipv4Addr, SocketAddr},
    process::{Child, Command, Stdio},
};

use axum::{Router, body::Bytes, routing::any};
use stead_terminal::CliError;
use tokio::net::TcpListener;

/// The first line of the child's output is this and the server's address.
const ADDRESS_PREFIX: &str = "listening on ";

/// Runs the echo server until standard input is closed. This is the child process of
/// [`EchoServer::start_process`].
pub fn run_echo_server() -> Result<(), CliError> {
    let runtime = tokio::runtime::Runtime::new().map_err(CliError::no_runtime)?;
    let served: io::Result<()> = runtime.block_on(async {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        println!("{ADDRESS_PREFIX}{}", listener.local_addr()?);
        let parent_exited = async {
            let mut byte = [0];
            let _ = tokio::io::AsyncReadExt::read(&mut tokio::io::stdin(), &mut byte).await;
        };
        let listener = axum::serve::ListenerExt::tap_io(listener, |stream| {
            let _ = stream.set_nodelay(true);
        });
        tokio::select! {
            result = axum::serve(listener, router()) => result,
            () = parent_exited => Ok(()),
        }
    });
    runtime.shutdown_background();
    served.map_err(|error| CliError::failed(format!("the echo server failed: {error}")))
}

fn router() -> Router {
    Router::new().route("/echo/{id}", any(|body: Bytes| async { body }))
}

/// A running echo server. Dropping it stops its process.
pub struct EchoServer {
    child: Option<Child>,
    address: SocketAddr,
}

impl EchoServer {
    /// Starts the server in a process of its own, as a node has one, too.
    pub fn start_process() -> io::Result<Self> {
        let mut child = Command::new(std::env::current_exe()?)
            .args(["bench", "--serve-echo"])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()?;
        let mut line = String::new();
        if let Some(stdout) = child.stdout.take() {
            BufReader::new(stdout).read_line(&mut line)?;
        }
        let address = line.trim().strip_prefix(ADDRESS_PREFIX).and_then(|text| text.parse().ok());
        match address {
            Some(address) => Ok(Self { child: Some(child), address }),
            None => {
                let _ = child.kill();
                let _ = child.wait();
                Err(io::Error::other("the echo server did not report its address"))
            }
        }
    }

    /// Starts the server on a thread of this process.
    #[cfg(test)]
    pub fn start_thread() -> Self {
        let (sender, receiver) = std::sync::mpsc::channel();
        std::thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
            runtime.expect("a runtime").block_on(async {
                let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.expect("bound");
                sender.send(listener.local_addr().expect("an address")).expect("received");
                axum::serve(listener, router()).await.expect("served");
            });
        });
        Self { child: None, address: receiver.recv().expect("the server has started") }
    }

    /// The address of the server.
    pub fn address(&self) -> SocketAddr {
        self.address
    }
}

impl Drop for EchoServer {
    fn drop(&mut self) {
        if let Some(mut child) = self.child.take() {
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}
