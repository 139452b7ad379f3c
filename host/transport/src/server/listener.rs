//! Accepts connections and limits concurrent handshakes.

use std::{
    collections::{BTreeMap, VecDeque},
    net::{IpAddr, SocketAddr},
    sync::Arc,
    time::{Duration, Instant},
};

use tokio::{
    net::{TcpListener, TcpStream},
    time::sleep,
};
use tokio_util::sync::CancellationToken;
use tracing::{debug, warn};

use super::connection::serve;
use crate::{RefusalReason, handshake, handshake::HandshakeError, shared::Shared};

/// The delay after a failed accept. Most failures are a lack of file descriptors.
const RETRY_DELAY: Duration = Duration::from_millis(100);

/// Accepts connections until this node stops.
pub(crate) async fn listen(shared: Arc<Shared>, listener: TcpListener) {
    let accept_all = async {
        let mut handshakes = Handshakes::default();
        loop {
            match listener.accept().await {
                Ok((stream, from)) => {
                    let guard = handshakes.start(from.ip(), shared.config.server_handshakes_max);
                    shared.tasks.spawn(run_connection(Arc::clone(&shared), stream, from, guard));
                }
                Err(error) => {
                    warn!(%error, "can't accept a connection of another node");
                    sleep(RETRY_DELAY).await;
                }
            }
        }
    };
    shared.stopping.run_until_cancelled(accept_all).await;
}

async fn run_connection(
    shared: Arc<Shared>,
    stream: TcpStream,
    address: SocketAddr,
    guard: HandshakeGuard,
) {
    let connection = async {
        let handshake = handshake::accept(&shared, stream, address);
        let accepted = guard.0.aborted.run_until_cancelled(handshake).await;
        drop(guard);
        match accepted {
            Some(Ok(connection)) => serve(&shared, connection).await,
            Some(Err(HandshakeError::Refused(refusal))) if is_expected(refusal.reason) => {
                debug!(%address, %refusal, "refused a connection");
            }
            Some(Err(error @ HandshakeError::Blocked)) => debug!(%address, %error, "no response"),
            Some(Err(error)) => warn_refused(&shared, address, &error.to_string()),
            None => warn_refused(&shared, address, "too many concurrent handshakes"),
        }
    };
    shared.closing.run_until_cancelled(connection).await;
}

/// Whether a refusal also happens in a healthy cluster. Restarted nodes may have swapped their
/// addresses, for example.
fn is_expected(reason: RefusalReason) -> bool {
    use RefusalReason::{OwnNode, Stopping, Superseded, WrongNode};
    matches!(reason, Stopping | Superseded | OwnNode | WrongNode)
}

fn warn_refused(shared: &Shared, address: SocketAddr, reason: &str) {
    match shared.refusal_warnings.permit(Instant::now()) {
        Some(suppressed) => warn!(%address, %reason, suppressed, "refused a connection"),
        None => debug!(%address, %reason, "refused a connection"),
    }
}

/// The running handshakes, oldest first, by client address. Beyond the limit, the oldest
/// handshake of the busiest address is aborted. Silent clients then occupy a limited number of
/// sockets and don't keep other nodes out.
#[derive(Debug, Default)]
struct Handshakes(BTreeMap<IpAddr, VecDeque<Handshake>>);

#[derive(Debug, Clone, Default)]
struct Handshake {
    /// Cancelled when the handshake has to make room for another.
    aborted: CancellationToken,
    finished: CancellationToken,
}

/// A running handshake. It is finished when this is dropped.
#[derive(Debug)]
struct HandshakeGuard(Handshake);

impl Drop for HandshakeGuard {
    fn drop(&mut self) {
        self.0.finished.cancel();
    }
}

impl Handshakes {
    fn start(&mut self, from: IpAddr, max: usize) -> HandshakeGuard {
        self.0.retain(|_, handshakes| {
            handshakes.retain(|handshake| !handshake.finished.is_cancelled());
            !handshakes.is_empty()
        });
        let running: usize = self.0.values().map(VecDeque::len).sum();
        let busiest = self.0.values_mut().max_by_key(|handshakes| handshakes.len());
        if running >= max
            && let Some(oldest) = busiest.and_then(VecDeque::pop_front)
        {
            oldest.aborted.cancel();
        }
        let handshake = Handshake::default();
        self.0.entry(from).or_default().push_back(handshake.clone());
        HandshakeGuard(handshake)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn oldest_handshake_of_the_busiest_address_is_aborted() {
        let mut handshakes = Handshakes::default();
        let [quiet, busy] = [1, 2].map(|last| IpAddr::from([10, 0, 0, last]));
        let first = handshakes.start(quiet, 4);
        let many: Vec<_> = (0..3).map(|_| handshakes.start(busy, 4)).collect();
        assert!(!many.iter().any(|guard| guard.0.aborted.is_cancelled()));
        let second = handshakes.start(quiet, 4);
        let aborted: Vec<_> = many.iter().map(|guard| guard.0.aborted.is_cancelled()).collect();
        assert_eq!(aborted, [true, false, false]);
        assert!(!first.0.aborted.is_cancelled() && !second.0.aborted.is_cancelled());
    }

    #[test]
    fn finished_handshakes_do_not_count() {
        let mut handshakes = Handshakes::default();
        let from = IpAddr::from([10, 0, 0, 1]);
        for _ in 0..100 {
            let running = handshakes.start(from, 2);
            drop(handshakes.start(from, 2));
            let last = handshakes.start(from, 2);
            assert!(!running.0.aborted.is_cancelled());
            drop((running, last));
        }
        assert!(handshakes.0.values().map(VecDeque::len).sum::<usize>() <= 2);
    }
}
