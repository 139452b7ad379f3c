//! A node that is cut off by fault injection looks like one behind a cut network.

use std::time::Duration;

use stead_model::NodeId;
use stead_transport::{BlockedPeers, Channel, DisconnectKind, PeerEvent, TransportConfig};

use crate::support::{HeldRequests, config, deadline, echo, number, pair_with};

#[tokio::test]
async fn both_sides_see_silence_and_reconnect_afterwards() {
    let blocked = BlockedPeers::default();
    let [mut first, mut second] =
        [TransportConfig { blocked: blocked.clone(), ..config(1) }, config(2)];
    for config in [&mut first, &mut second] {
        let timing = &mut config.timing;
        timing.control_idle_timeout = Duration::from_secs(1);
        timing.connect_timeout = Duration::from_secs(1);
        timing.handshake_timeout = Duration::from_secs(1);
    }
    let (mut first, mut second) = pair_with(first, second, echo).await;
    second.add_peer(&first);
    second.connected(first.id).await;

    blocked.set([second.id].into());
    for (node, peer) in [(&mut first, NodeId(2)), (&mut second, NodeId(1))] {
        assert_eq!(node.unreachable(peer).await.0, DisconnectKind::Unresponsive);
        assert!(node.call(peer, Channel::Requests, number(1)).await.is_err());
    }
    tokio::time::sleep(Duration::from_secs(3)).await;
    let events: [Option<PeerEvent>; 2] = [first.events.try_next(), second.events.try_next()];
    assert_eq!(events, [None, None], "attempts to connect are neither accepted nor refused");

    blocked.set([].into());
    for (node, peer) in [(&mut first, NodeId(2)), (&mut second, NodeId(1))] {
        node.connected(peer).await;
        assert_eq!(node.call(peer, Channel::Control, number(2)).await, Ok(number(2)));
    }
}

#[tokio::test]
async fn short_cut_only_delays_calls() {
    for blocking in [0, 1] {
        let (held, configs) = (HeldRequests::default(), [config(1), config(2)]);
        let blocked = configs[blocking].blocked.clone();
        let [client, server] = configs;
        let (client, server) = pair_with(client, server, held.handler()).await;
        blocked.set([client.id, server.id].into());
        let call = client.transport.call(server.id, Channel::Control, number(1), deadline());
        tokio::time::sleep(Duration::from_millis(300)).await;
        assert_eq!(held.len(), 0);
        blocked.set([].into());
        held.wait_for(1).await;
        held.respond();
        assert_eq!(call.await, Ok(number(1)));
    }
}
