//! Connections between regions: compression, counters, round trips, and injected delays.

use std::time::{Duration, Instant};

use bytes::Bytes;
use stead_model::{LinkDelays, Random, Region, RoundTrip};
use stead_transport::{Channel, DisconnectKind, RegionTraffic, TransportConfig};

use crate::support::{
    HeldRequests, Node, config, deadline, echo, number, pair_with, read_number, until,
};

const MS: Duration = Duration::from_millis(1);

/// An empty name is no region. Such a node has the handshake of a release without regions.
fn in_region(node: u128, region: &str) -> TransportConfig {
    TransportConfig { region: region.parse().ok(), ..config(node) }
}

fn delayed(node: u128, region: &str, round_trip: Duration, jitter: Duration) -> TransportConfig {
    let own = region.parse().expect("a region");
    let delays = LinkDelays { own, round_trips: [].into(), default_round_trip: round_trip, jitter };
    TransportConfig { delays: Some(delays), ..in_region(node, region) }
        .with_round_trip(RoundTrip(round_trip))
}

async fn delayed_pair(round_trip: Duration, jitter: Duration) -> (Node, Node) {
    pair_with(delayed(1, "eu", round_trip, jitter), delayed(2, "us", round_trip, jitter), echo)
        .await
}

fn traffic(node: &Node) -> RegionTraffic {
    let [traffic] = node.transport.links().traffic.try_into().expect("one region");
    traffic
}

#[tokio::test]
async fn only_traffic_between_regions_is_compressed() {
    let payload = Bytes::from(br#"{"deposited":{"amount":100}}"#.repeat(40_000));
    let cases = [
        ("eu", "us", true),
        ("eu", "eu", false),
        ("eu", "", false),
        ("", "us", false),
        ("", "", false),
    ];
    for (from, to, is_compressed) in cases {
        let (client, server) = pair_with(in_region(1, from), in_region(2, to), echo).await;
        let response = client.call(server.id, Channel::Log, payload.clone()).await;
        assert!(response.expect("a response") == payload);
        let region = |name: &str| name.parse::<Region>().ok();
        assert_eq!(client.transport.links().peers[0].region, region(to));
        for (traffic, peer) in [(traffic(&client), to), (traffic(&server), from)] {
            assert_eq!(traffic.region, region(peer));
            for counts in [traffic.sent, traffic.received] {
                assert!(counts.plain.abs_diff(payload.len() as u64) < 20_000, "{counts:?}");
                match is_compressed {
                    true => assert!((1..counts.plain / 20).contains(&counts.wire), "{counts:?}"),
                    false => assert_eq!(counts.wire, counts.plain),
                }
            }
        }
    }
}

#[tokio::test]
async fn payloads_of_all_sizes_survive_compression_and_tls() {
    let secure = |config| {
        let secret = "a".repeat(44).parse().expect("a secret");
        let tls = stead_transport::MutualTls::new(&secret).expect("a thread");
        TransportConfig { security: std::sync::Arc::new(tls), ..config }
    };
    let configs =
        [(1, "eu"), (2, "us")].map(|(node, name)| secure(delayed(node, name, 10 * MS, 5 * MS)));
    let [client, server] = configs;
    let ((client, server), mut random) = (pair_with(client, server, echo).await, Random::new(1));
    let sizes = [0, 1, 71, 72, 61_416, 61_417, 200_000, 2_000_000, 5];
    let calls = sizes.map(|size| {
        // The second half is compressible.
        let mut payload = vec![0; size];
        random.fill(&mut payload[..size / 2]);
        (
            client.transport.call(server.id, Channel::Log, payload.clone().into(), deadline()),
            payload,
        )
    });
    for (call, payload) in calls {
        assert!(call.await.expect("a response") == payload, "{} bytes", payload.len());
    }
}

/// Pings leave every 100 ms, so several are on their way.
#[tokio::test]
async fn delayed_round_trip_is_measured() {
    for round_trip in [30 * MS, 250 * MS] {
        let start = Instant::now();
        let (mut client, server) = delayed_pair(round_trip, Duration::ZERO).await;
        assert!(start.elapsed() >= round_trip * 3, "the handshake is delayed");
        let measured = |client: &Node| client.transport.links().peers[0].round_trip;
        tokio::time::sleep(2_000 * MS).await;
        let is_accurate = |time: Duration| time.abs_diff(round_trip) <= 2 * MS;
        until("the round trip is accurate", || measured(&client).is_some_and(is_accurate)).await;
        println!("{round_trip:?} is measured as {:?}", measured(&client));
        let id = server.id;
        drop(server);
        client.unreachable(id).await;
        assert_eq!(measured(&client), None);
    }
}

#[tokio::test]
async fn delayed_link_is_a_pipe_that_keeps_the_order() {
    let (held, round_trip) = (HeldRequests::default(), 200 * MS);
    let configs =
        [(1, "eu"), (2, "us")].map(|(node, name)| delayed(node, name, round_trip, 50 * MS));
    let [client, server] = configs;
    let (client, server) = pair_with(client, server, held.handler()).await;
    until("the log connects in advance", || client.status(server.id, Channel::Log).is_connected)
        .await;
    assert!(!client.status(server.id, Channel::Bulk).is_connected);
    // More calls than the window for one room holds, in 100 writes.
    let (start, mut calls) = (Instant::now(), Vec::new());
    for index in 0..4_000 {
        calls.push(client.transport.call(server.id, Channel::Log, number(index), deadline()));
        if index % 40 == 0 {
            tokio::time::sleep(MS).await;
        }
    }
    held.wait_for(calls.len()).await;
    assert!(start.elapsed() < round_trip * 20, "no write waits for the one before");
    assert!(held.take().iter().map(|(payload, _)| read_number(payload)).eq(0..4_000));
}

#[tokio::test]
async fn data_on_its_way_arrives_before_the_end() {
    let (held, round_trip) = (HeldRequests::default(), 600 * MS);
    let configs = [(1, "eu"), (2, "us")].map(|(node, name)| delayed(node, name, round_trip, MS));
    let [client, server] = configs;
    let (mut client, server) = pair_with(client, server, held.handler()).await;
    let call = client.transport.call(server.id, Channel::Control, number(7), deadline());
    held.wait_for(1).await;
    let (id, start) = (server.id, Instant::now());
    held.respond();
    tokio::time::sleep(20 * MS).await;
    drop(server);
    assert_eq!(call.await, Ok(number(7)));
    assert!(start.elapsed() >= round_trip / 2 - 2 * MS);
    assert_ne!(client.unreachable(id).await.0, DisconnectKind::Unresponsive);
}

#[test]
fn round_trip_extends_timeouts_and_windows() {
    let (base, same) = (config(1), config(1).with_round_trip(RoundTrip::default()));
    assert_eq!((same.timing, same.limits), (base.timing, base.limits));
    let far = config(1).with_round_trip(RoundTrip(150 * MS));
    assert_eq!(far.timing.control_idle_timeout, base.timing.control_idle_timeout + 300 * MS);
    assert_eq!(far.limits.requests.window_calls, 7 * base.limits.requests.window_calls);
    assert_eq!(far.limits.requests.window_bytes, base.limits.requests.window_bytes);
}
