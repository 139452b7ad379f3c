//! Refuses connections beyond the limit.

use std::{sync::Arc, time::Duration};

use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    sync::Semaphore,
};

/// Refuses connections.
pub struct ConnectionRefuser {
    slots: Arc<Semaphore>,
    linger: Duration,
}

impl ConnectionRefuser {
    /// At most `refusals_max` connections get a response at the same time. Others are just closed.
    pub fn new(refusals_max: usize, linger: Duration) -> Self {
        Self { slots: Arc::new(Semaphore::new(refusals_max)), linger }
    }

    /// Responds with `503` without waiting for a request, and closes the connection.
    pub fn refuse(&self, mut stream: TcpStream, connections_max: usize) {
        let Ok(slot) = Arc::clone(&self.slots).try_acquire_owned() else { return };
        let linger = self.linger;
        tokio::spawn(async move {
            let respond = async {
                stream.write_all(response(connections_max).as_bytes()).await?;
                stream.shutdown().await?;
                // Closing a socket with unread bytes resets the connection, and the client could
                // lose the response. So read until the client closes.
                let mut scratch = [0; 1 << 10];
                while stream.read(&mut scratch).await? > 0 {}
                Ok::<_, std::io::Error>(())
            };
            let _ = tokio::time::timeout(linger, respond).await;
            drop(slot);
        });
    }
}

fn response(connections_max: usize) -> String {
    let problem = crate::problem::Problem::new(
        http::StatusCode::SERVICE_UNAVAILABLE,
        "too-many-connections",
        format!(
            "the limit of {connections_max} connections is reached, and an HTTP/2 connection \
             counts as eight; see the settings ingress.connections-max, admin.connections-max and \
             memory.request-heads-max"
        ),
    );
    let body = problem.to_json();
    let body = String::from_utf8_lossy(&body);
    format!(
        "HTTP/1.1 503 Service Unavailable\r\ncontent-type: application/problem+json\r\n\
         retry-after: 1\r\nconnection: close\r\ncontent-length: {}\r\n\r\n{body}",
        body.len(),
    )
}
