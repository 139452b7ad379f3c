//! Decides which IP addresses entities can reach.

use std::{
    io::ErrorKind,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, UdpSocket},
    sync::Arc,
};

use socket2::SockRef;

/// The first 96 bits of the IPv6 addresses that lead to IPv4 addresses (RFC 6052).
const NAT64_PREFIX: u128 = 0x0064_ff9b << 96;
/// Where machines at AWS get their credentials. Other clouds use a link-local address.
const AWS_METADATA: Ipv6Addr = Ipv6Addr::new(0xfd00, 0xec2, 0, 0, 0, 0, 0, 0x254);

/// Returns whether an address belongs to a node of the cluster.
pub type NodeAddresses = Arc<dyn Fn(IpAddr) -> bool + Send + Sync>;

/// Forbids this machine, its network link and the cluster's nodes.
#[derive(Clone)]
pub struct AddressFilter {
    allows_loopback: bool,
    nodes: NodeAddresses,
}

impl AddressFilter {
    pub fn new(allows_loopback: bool, nodes: NodeAddresses) -> Self {
        Self { allows_loopback, nodes }
    }

    /// Whether entities can reach an address.
    pub fn allows(&self, address: IpAddr) -> bool {
        let address = ipv4_if_possible(address);
        self.allows_loopback && address.is_loopback()
            || !(is_local(address) || (self.nodes)(address))
    }
}

/// An IPv4 address can also be written as an IPv6 address.
fn ipv4_if_possible(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(v6) if v6.to_bits() >> 32 == NAT64_PREFIX >> 32 => {
            let [.., a, b, c, d] = v6.octets();
            Ipv4Addr::new(a, b, c, d).into()
        }
        address => address,
    }
}

/// Whether an address is that of this machine or its network link.
fn is_local(address: IpAddr) -> bool {
    let is_on_link = match address {
        IpAddr::V4(v4) => v4.is_link_local() || v4.is_broadcast(),
        IpAddr::V6(v6) => v6.is_unicast_link_local() || v6 == AWS_METADATA,
    };
    is_on_link
        || address.is_loopback()
        || address.is_unspecified()
        || address.is_multicast()
        || is_own(address)
}

/// Whether an address belongs to this machine. A list of the interfaces would need netlink, which the systemd unit forbids.
fn is_own(address: IpAddr) -> bool {
    let Ok(socket) = UdpSocket::bind((address, 0)) else { return false };
    // Only Linux can bind the addresses of other machines, with `ip_nonlocal_bind`.
    if !cfg!(target_os = "linux") {
        return true;
    }
    match address {
        // This option needs an address of an interface, whatever can be bound.
        IpAddr::V4(v4) => !SockRef::from(&socket)
            .set_multicast_if_v4(&v4)
            .is_err_and(|error| error.kind() == ErrorKind::AddrNotAvailable),
        // An own address is its own source (RFC 6724, rule 1). Choosing the source of a UDP socket sends nothing.
        IpAddr::V6(_) => UdpSocket::bind((Ipv6Addr::UNSPECIFIED, 0)).map_or(true, |probe| {
            let source = probe.connect((address, 9)).and_then(|()| probe.local_addr());
            source.is_ok_and(|source| source.ip() == address)
        }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn local_addresses_and_nodes_are_forbidden() {
        let node: IpAddr = [10, 0, 0, 7].into();
        let filter = |allows_loopback| {
            AddressFilter::new(allows_loopback, Arc::new(move |address| address == node))
        };
        let allows = |text: &str| filter(false).allows(text.parse().expect("an address"));
        for forbidden in [
            "127.0.0.1",
            "127.8.8.8",
            "0.0.0.0",
            "169.254.169.254",
            "255.255.255.255",
            "10.0.0.7",
            "::1",
            "::",
            "fe80::1",
            "ff02::1",
            "::ffff:127.0.0.1",
            "::ffff:10.0.0.7",
            "64:ff9b::7f00:1",
            "fd00:ec2::254",
        ] {
            assert!(!allows(forbidden), "{forbidden}");
        }
        assert!(allows("10.0.0.8") && allows("93.184.215.14") && allows("2606:2800::1"));
        assert!(filter(true).allows([127, 0, 0, 1].into()));
        assert!(!filter(true).allows([169, 254, 0, 1].into()) && !filter(true).allows(node));
    }

    /// Runs itself again in a network namespace of its own, where any address can be bound.
    #[cfg(target_os = "linux")]
    #[test]
    fn own_addresses_are_known_with_nonlocal_bind() {
        const IN_NAMESPACE: &str = "STEAD_TEST_IN_NAMESPACE";
        if std::env::var_os(IN_NAMESPACE).is_some() {
            for (text, is_expected) in [
                ("192.0.2.1", true),
                ("192.0.2.2", true),
                ("192.0.2.3", false),
                ("2001:db8::1", true),
                ("2001:db8::2", true),
                ("2001:db8::3", false),
            ] {
                let address: IpAddr = text.parse().expect("an address");
                UdpSocket::bind((address, 0)).expect("any address can be bound");
                assert_eq!(is_own(address), is_expected, "{text}");
            }
            return;
        }
        if std::env::var_os("STEAD_NO_NAMESPACES").is_some() {
            return;
        }
        let script = "set -e
            ip link set lo up; ip link add name v0 type veth peer name v1; ip link set v0 up; ip link set v1 up
            for last in 1 2; do ip address add 192.0.2.$last/24 dev v0; ip address add 2001:db8::$last/64 dev v0 nodad; done
            for version in 4 6; do echo 1 > /proc/sys/net/ipv$version/ip_nonlocal_bind; done
            exec \"$0\" own_addresses_are_known_with_nonlocal_bind";
        let output = std::process::Command::new("unshare")
            .args(["--map-root-user", "--net", "sh", "-c", script])
            .arg(std::env::current_exe().expect("a path"))
            .env(IN_NAMESPACE, "1")
            .output()
            .expect("unshare runs");
        assert!(String::from_utf8_lossy(&output.stdout).contains("ok. 1 passed"), "{output:?}");
    }
}
