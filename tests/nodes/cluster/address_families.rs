//! Nodes that listen on all addresses form a cluster in the family of their advertised addresses.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};

use stead_tests::cluster::Cluster;

#[tokio::test(flavor = "multi_thread")]
async fn ipv6_wildcard_serves_ipv4_nodes() {
    check(Ipv6Addr::UNSPECIFIED.into(), Ipv4Addr::LOCALHOST.into()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn ipv4_wildcard_serves_ipv6_nodes() {
    if UdpSocket::bind((Ipv6Addr::LOCALHOST, 0)).is_err() {
        eprintln!("skipped: this machine has no IPv6");
        return;
    }
    check(Ipv4Addr::UNSPECIFIED.into(), Ipv6Addr::LOCALHOST.into()).await;
}

async fn check(listen: IpAddr, advertise: IpAddr) {
    let directory = tempfile::tempdir().expect("a directory");
    let mut cluster =
        Cluster::stopped(None, directory.path(), 2, &[("STEAD_NODE_PARTITIONS", "1")]);
    let advertised = [0, 1].map(|index| SocketAddr::new(advertise, cluster.peer(index).port()));
    for (index, address) in advertised.iter().enumerate() {
        let listen = SocketAddr::new(listen, address.port());
        cluster.set(index, "STEAD_CLUSTER_LISTEN", &listen.to_string());
        cluster.set(index, "STEAD_CLUSTER_ADVERTISE", &advertise.to_string());
        cluster.set(index, "STEAD_CLUSTER_SEEDS", &format!("{},{}", advertised[0], advertised[1]));
    }
    cluster.start_together(&[0, 1]).await;
    cluster.wait_stable().await;
    let status = cluster.status(0).await;
    for address in advertised.map(|address| Some(address.to_string())) {
        assert!(status.nodes.iter().any(|node| node.peer_address == address), "{status:?}");
    }
}
