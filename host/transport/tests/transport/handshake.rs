//! Handshakes: which connections are accepted, and which are refused.

use std::{io::Write, net::TcpStream, sync::Arc, time::Duration};

use stead_model::{ClusterId, NodeId};
use stead_transport::{
    Channel, DisconnectKind, DisconnectReason, MutualTls, PeerEvent, ProtocolVersions, Refusal,
    RefusalReason, TransportConfig,
};

use crate::support::{CLUSTER, Node, config, echo, listener, number, start, until};

/// The refusal that `client` gets from `server`.
async fn refusal(client: TransportConfig, server: TransportConfig) -> Refusal {
    let server = start(server, echo);
    let mut client = start(client, echo);
    client.add_peer(&server);
    expect_refusal(&mut client, server.id).await
}

async fn expect_refusal(client: &mut Node, server: NodeId) -> Refusal {
    let (kind, reason) = client.unreachable(server).await;
    assert_eq!(kind, DisconnectKind::Refused);
    match reason {
        DisconnectReason::Refused(refusal) => refusal,
        other => panic!("{other}"),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_of_another_cluster_is_refused() {
    let other = ClusterId(0xaaaa_bbbb << 96);
    let refused = refusal(TransportConfig { cluster: other, ..config(1) }, config(2)).await;
    assert_eq!(refused.reason, RefusalReason::OtherCluster);
    assert_eq!((refused.cluster, refused.node), (CLUSTER, NodeId(2)));
    for name in ["aaaabbbb", &CLUSTER.short()] {
        assert!(refused.message.contains(name), "{refused}");
    }
}

fn with_versions(node: u128, (min, max): (u16, u16)) -> TransportConfig {
    TransportConfig { protocol: ProtocolVersions { min, max }, ..config(node) }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_without_a_common_version_are_refused() {
    for (client, server) in [((1, 1), (2, 3)), ((4, 5), (2, 3))] {
        let refused = refusal(with_versions(1, client), with_versions(2, server)).await;
        assert_eq!(refused.reason, RefusalReason::NoCommonVersion);
        assert!(refused.message.contains("versions 2 to 3"), "{refused}");
    }
}

/// A rolling upgrade from version 1 to 2, then to a release that no longer supports 1.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_use_the_newest_common_version() {
    async fn version(client: &mut Node, server: &Node) -> u16 {
        client.add_peer(server);
        loop {
            if let PeerEvent::Connected { node, protocol, .. } = client.event().await
                && node == server.id
            {
                let response = client.call(server.id, Channel::Log, number(1)).await;
                assert_eq!(response, Ok(number(1)));
                return protocol;
            }
        }
    }
    let (old, new, next) = ((1, 1), (1, 2), (2, 3));
    for (a, b, expected) in
        [(old, old, 1), (new, old, 1), (old, new, 1), (new, new, 2), (new, next, 2), (next, new, 2)]
    {
        let mut a = start(with_versions(1, a), echo);
        let mut b = start(with_versions(2, b), echo);
        assert_eq!(version(&mut a, &b).await, expected);
        assert_eq!(version(&mut b, &a).await, expected);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn connection_to_the_wrong_node_is_refused() {
    let server = start(config(2), echo);
    let mut client = start(config(1), echo);
    client.transport.set_peer(NodeId(3), server.transport.local_addr()).expect("a peer");
    let refused = expect_refusal(&mut client, NodeId(3)).await;
    assert_eq!((refused.reason, refused.node), (RefusalReason::WrongNode, NodeId(2)));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn connection_to_itself_is_refused() {
    let mut node = start(config(1), echo);
    node.transport.set_peer(NodeId(3), node.transport.local_addr()).expect("a peer");
    assert_eq!(expect_refusal(&mut node, NodeId(3)).await.reason, RefusalReason::OwnNode);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn invalid_and_slow_clients_are_disconnected() {
    let mut strict = config(2);
    strict.timing.handshake_timeout = Duration::from_millis(300);
    strict.server_handshakes_max = 4;
    let server = start(strict, echo);
    let address = server.transport.local_addr();
    let invalid: [&[u8]; 5] =
        [b"GET / HTTP/1.1\r\nHost: x\r\n\r\n", b"", &[0xff; 4_096], b"STEADhlo", &[0; 18]];
    let streams: Vec<_> = invalid
        .iter()
        .map(|bytes| {
            let mut stream = TcpStream::connect(address).expect("connected");
            let _ = stream.write_all(bytes);
            stream
        })
        .collect();
    // More slow clients than handshakes are allowed. Single bytes don't prolong a handshake.
    let hello = std::fs::read(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/golden/hello"));
    let hello = hello.expect("a golden file");
    let slow: Vec<_> = (0..12)
        .map(|_| {
            let hello = hello.clone();
            tokio::task::spawn_blocking(move || {
                let mut stream = TcpStream::connect(address).expect("connected");
                hello.into_iter().any(|byte| {
                    std::thread::sleep(Duration::from_millis(50));
                    stream.write_all(&[byte]).is_err()
                })
            })
        })
        .collect();
    let mut client = start(config(1), echo);
    client.add_peer(&server);
    client.connected(server.id).await;
    assert_eq!(client.call(server.id, Channel::Control, number(1)).await, Ok(number(1)));
    drop(client);
    for slow in slow {
        assert!(slow.await.expect("no panic"), "disconnected");
    }
    drop(streams);
    until("all connections are closed", || {
        server.transport.client_connections() == 0 && server.transport.tasks() == 1
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn silent_clients_do_not_keep_nodes_out() {
    let mut patient = config(2);
    patient.server_handshakes_max = 8;
    patient.timing.handshake_timeout = Duration::from_secs(60);
    let server = start(patient, echo);
    let address = server.transport.local_addr();
    let silent: Vec<_> =
        (0..200).map(|_| TcpStream::connect(address).expect("connected")).collect();
    let mut client = start(config(1), echo);
    client.add_peer(&server);
    client.connected(server.id).await;
    for channel in [Channel::Control, Channel::Log, Channel::Requests] {
        assert_eq!(client.call(server.id, channel, number(1)).await, Ok(number(1)));
    }
    let tasks = server.transport.tasks();
    assert!(tasks < 40, "the handshakes are limited: {tasks} tasks");
    drop(silent);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn server_of_another_protocol_is_unreachable() {
    let listener = listener();
    let address = listener.local_addr().expect("an address");
    std::thread::spawn(move || {
        while let Ok((mut stream, _)) = listener.accept() {
            if stream.write_all(b"SSH-2.0-OpenSSH_9.9, longer than a header").is_err() {
                return;
            }
        }
    });
    let mut client = start(config(1), echo);
    client.transport.set_peer(NodeId(2), address).expect("a peer");
    let (kind, reason) = client.unreachable(NodeId(2)).await;
    assert_eq!(kind, DisconnectKind::ProtocolError, "{reason}");
}

/// A node with one secret for each letter.
fn with_secrets(node: u128, letters: &str) -> TransportConfig {
    let secrets: Vec<_> = letters.chars().map(|letter| letter.to_string().repeat(32)).collect();
    match secrets.join(",").parse() {
        Ok(secret) => TransportConfig {
            security: Arc::new(MutualTls::new(&secret).expect("a thread")),
            ..config(node)
        },
        Err(_) => config(node),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_side_must_accept_the_others_secret() {
    let accepted = [("a", "a"), ("ab", "a"), ("ba", "ab"), ("b", "ba")];
    let refused = [("a", "b"), ("ba", "a"), ("a", "ba"), ("", "a"), ("a", "")];
    for secrets in accepted.into_iter().chain(refused) {
        let server = start(with_secrets(2, secrets.1), echo);
        let mut client = start(with_secrets(1, secrets.0), echo);
        client.add_peer(&server);
        if accepted.contains(&secrets) {
            client.connected(server.id).await;
        } else {
            client.unreachable(server.id).await;
            assert_eq!(server.transport.client_connections(), 0, "{secrets:?}");
        }
    }
}

/// A busy node spent its time on the handshakes of clients that had given up, so that further clients gave up.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn abandoned_connection_gets_no_tls_handshake() {
    let (security, listener) = (
        with_secrets(1, "a").security,
        tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a port"),
    );
    let mut client =
        TcpStream::connect(listener.local_addr().expect("an address")).expect("a connection");
    // If TLS read this, it would report invalid data.
    client.write_all(b"no TLS record").expect("written");
    // Closing isn't enough: the child process of another test may have a copy of the socket.
    client.shutdown(std::net::Shutdown::Both).expect("it is connected");
    let (stream, _) = listener.accept().await.expect("a connection");
    for _ in 0..1_000 {
        if stream.ready(tokio::io::Interest::READABLE).await.expect("readiness").is_read_closed() {
            break;
        }
        tokio::time::sleep(std::time::Duration::from_millis(5)).await;
    }
    let error = security.accept(stream).await.err();
    assert_eq!(error.map(|error| error.kind()), Some(std::io::ErrorKind::UnexpectedEof));
}
