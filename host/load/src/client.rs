//! One client of a load test: sends requests to the given server, or to an entity's leader.

use std::{cell::RefCell, fmt::Display, io, net::SocketAddr, time::Duration};

use crate::{
    Plan,
    http_connection::{HttpConnection, Response},
    leader_cache::LeaderCache,
};

/// The most open connections of one client, each to another address.
const CONNECTIONS_MAX: usize = 32;
/// How long a connection to a leader may take to open. Then the given server is used.
const LEADER_CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// A client with its connections.
pub struct Client<'a> {
    plan: &'a Plan,
    /// Shared by the clients of a thread.
    leaders: &'a RefCell<LeaderCache>,
    /// The last used connection is the last.
    connections: Vec<(SocketAddr, HttpConnection)>,
    request: Vec<u8>,
    body: Vec<u8>,
}

impl<'a> Client<'a> {
    /// Creates a client without connections.
    pub fn new(plan: &'a Plan, leaders: &'a RefCell<LeaderCache>) -> Self {
        let (connections, request, body) = (Vec::new(), Vec::new(), Vec::new());
        Self { plan, leaders, connections, request, body }
    }

    /// Sends a request and reads the response. `number` is the number of the request.
    pub async fn send(&mut self, number: u64, entity: u64) -> Result<Response, String> {
        let leader = self.leaders.borrow().leader(entity);
        let response = match leader {
            Some(leader) => match self.connect_to_leader(leader).await {
                Some(connection) => {
                    let response = self.exchange(leader, connection, &leader, number, entity).await;
                    if !response.as_ref().is_ok_and(|response| response.status != 503) {
                        self.leaders.borrow_mut().remove(entity);
                    }
                    response
                }
                None => self.send_to_target(number, entity).await,
            },
            None => self.send_to_target(number, entity).await,
        }?;
        if let Some(leader) = response.leader
            && self.plan.accepts_leader(leader)
        {
            self.leaders.borrow_mut().insert(entity, leader);
        }
        Ok(response)
    }

    /// A connection to a leader. `None` if the leader is unreachable.
    async fn connect_to_leader(&mut self, leader: SocketAddr) -> Option<HttpConnection> {
        let connected = tokio::time::timeout(LEADER_CONNECT_TIMEOUT, self.connect(leader)).await;
        let connection = connected.ok().and_then(Result::ok);
        if connection.is_none() {
            self.leaders.borrow_mut().remove_unreachable(leader);
        }
        connection
    }

    async fn send_to_target(&mut self, number: u64, entity: u64) -> Result<Response, String> {
        let target = &self.plan.target;
        let connection = self.connect(target.address).await;
        let connection = connection.map_err(|error| format!("connecting: {error}"))?;
        self.exchange(target.address, connection, &target.authority, number, entity).await
    }

    /// Takes an open connection, or opens one.
    async fn connect(&mut self, address: SocketAddr) -> io::Result<HttpConnection> {
        match self.connections.iter().position(|(open, _)| *open == address) {
            Some(index) => Ok(self.connections.remove(index).1),
            None => HttpConnection::open(address).await,
        }
    }

    async fn exchange(
        &mut self,
        address: SocketAddr,
        mut connection: HttpConnection,
        authority: &dyn Display,
        number: u64,
        entity: u64,
    ) -> Result<Response, String> {
        let (request, body) = (&mut self.request, &mut self.body);
        self.plan.operation.write(request, body, authority, number, entity);
        let response = connection.exchange(request).await;
        let response = response.map_err(|error| format!("exchange: {error}"))?;
        if response.keep_alive {
            if self.connections.len() >= CONNECTIONS_MAX {
                self.connections.remove(0);
            }
            self.connections.push((address, connection));
        }
        Ok(response)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::{
        Arc,
        atomic::{AtomicU16, Ordering},
    };

    use axum::{Router, http::StatusCode, response::IntoResponse as _, routing::post};
    use tokio::{
        io::{AsyncReadExt as _, AsyncWriteExt as _},
        net::TcpListener,
    };

    use super::*;
    use crate::{Operation, Target};

    /// A server that responds with a status, and with a leader's address if there is one.
    async fn start(status: Arc<AtomicU16>, leader: Option<SocketAddr>) -> SocketAddr {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("bound");
        let address = listener.local_addr().expect("an address");
        let handler = move || async move {
            let status = StatusCode::from_u16(status.load(Ordering::Relaxed)).expect("a status");
            let leader = leader.map(|leader| [("stead-leader", leader.to_string())]);
            match leader {
                Some(header) => (status, header).into_response(),
                None => status.into_response(),
            }
        };
        let server = Router::new().route("/{entity}", post(handler));
        tokio::spawn(async { axum::serve(listener, server).await });
        address
    }

    fn plan(address: SocketAddr, use_leaders: bool) -> Plan {
        Plan {
            target: Target { address, authority: address.to_string() },
            operation: Operation {
                path: ("/".into(), String::new()),
                method: "POST",
                body: None,
                content_type: "application/json".into(),
                header: None,
            },
            clients: 1,
            rate: None,
            threads: 1,
            entities: 1,
            duration: Duration::ZERO,
            warmup: Duration::ZERO,
            use_leaders,
        }
    }

    fn ok() -> Arc<AtomicU16> {
        Arc::new(AtomicU16::new(200))
    }

    /// Sends requests for one entity. Returns their statuses, and whether they named a leader. The
    /// status of a request without a response is 0.
    async fn send(plan: &Plan, count: u64) -> Vec<(u16, bool)> {
        let leaders = RefCell::default();
        let mut client = Client::new(plan, &leaders);
        let mut responses = Vec::new();
        for number in 0..count {
            let response = client.send(number, 7).await;
            responses.push(response.map_or((0, false), |r| (r.status, r.leader.is_some())));
        }
        responses
    }

    #[tokio::test]
    async fn later_requests_go_to_the_leader() {
        let leader = start(ok(), None).await;
        let given = start(ok(), Some(leader)).await;
        assert_eq!(send(&plan(given, true), 3).await, [(200, true), (200, false), (200, false)]);
        assert_eq!(send(&plan(given, false), 2).await, [(200, true), (200, true)]);
    }

    #[test]
    fn loopback_leader_of_another_machine_is_ignored() {
        let [local, remote] = [[127, 0, 0, 1], [10, 0, 0, 1]].map(|ip| SocketAddr::from((ip, 80)));
        assert!(!plan(remote, true).accepts_leader(local));
        assert!(plan(remote, true).accepts_leader(remote));
        assert!(plan(local, true).accepts_leader(local));
    }

    #[tokio::test]
    async fn unreachable_leader_fails_no_request() {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("bound");
        let leader = listener.local_addr().expect("an address");
        drop(listener);
        let given = start(ok(), Some(leader)).await;
        assert_eq!(send(&plan(given, true), 3).await, [(200, true); 3]);
    }

    #[tokio::test]
    async fn client_continues_after_its_leader_is_gone() {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("bound");
        let leader = listener.local_addr().expect("an address");
        let given = start(ok(), Some(leader)).await;
        // Responds to one request, and accepts no second connection.
        tokio::spawn(async move {
            let (mut stream, _) = listener.accept().await.expect("a connection");
            drop(listener);
            let _ = stream.read(&mut [0; 1024]).await;
            let _ = stream.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n").await;
        });
        let responses = send(&plan(given, true), 5).await;
        let forwarded = (200, true);
        assert_eq!(responses, [forwarded, (200, false), (0, false), forwarded, forwarded]);
    }

    #[tokio::test]
    async fn unavailable_leader_is_not_asked_again() {
        let leader = start(Arc::new(AtomicU16::new(503)), None).await;
        let given = start(ok(), Some(leader)).await;
        let responses = send(&plan(given, true), 3).await;
        assert_eq!(responses, [(200, true), (503, false), (200, true)]);
    }
}
