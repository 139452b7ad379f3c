//! Chooses between IPv4 and IPv6 for sockets that listen on all addresses, so that the same
//! settings work in both kinds of network.

use std::{
    io,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
};

use rustix::io::Errno;

/// Binds an address. On a kernel without IPv6, `0.0.0.0` takes the place of `[::]`.
pub fn bind_with_fallback<Socket>(
    address: SocketAddr,
    bind: impl Fn(SocketAddr) -> io::Result<Socket>,
) -> io::Result<Socket> {
    match bind(address) {
        Err(error)
            if address.ip() == Ipv6Addr::UNSPECIFIED
                && Errno::from_io_error(&error) == Some(Errno::AFNOSUPPORT) =>
        {
            tracing::info!("this machine has no IPv6, so {address} accepts only IPv4");
            bind((Ipv4Addr::UNSPECIFIED, address.port()).into())
        }
        result => result,
    }
}

/// Widens `0.0.0.0` to `[::]` if other nodes are told to connect to an IPv6 address.
pub fn covering(listen: SocketAddr, advertised: IpAddr) -> SocketAddr {
    if listen.ip() == Ipv4Addr::UNSPECIFIED && advertised.is_ipv6() {
        (Ipv6Addr::UNSPECIFIED, listen.port()).into()
    } else {
        listen
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_wildcard_without_ipv6_falls_back() {
        fn check(address: &str, ipv6_error: Errno, expected: Option<&str>) {
            let bind = |address: SocketAddr| match address {
                SocketAddr::V4(_) => Ok(address.to_string()),
                SocketAddr::V6(_) => Err(ipv6_error.into()),
            };
            let bound = bind_with_fallback(address.parse().expect("an address"), bind);
            assert_eq!(bound.ok().as_deref(), expected, "{address}, {ipv6_error}");
        }
        check("[::]:8080", Errno::AFNOSUPPORT, Some("0.0.0.0:8080"));
        check("[::]:8080", Errno::ADDRINUSE, None);
        check("[::1]:8080", Errno::AFNOSUPPORT, None);
    }

    #[test]
    fn only_a_wildcard_is_widened() {
        fn check(listen: &str, advertised: &str, expected: &str) {
            let listen = listen.parse().expect("an address");
            let covering = covering(listen, advertised.parse().expect("an address"));
            assert_eq!(covering.to_string(), expected);
        }
        check("0.0.0.0:8082", "fd00::1", "[::]:8082");
        check("0.0.0.0:8082", "10.0.0.1", "0.0.0.0:8082");
        check("127.0.0.1:8082", "fd00::1", "127.0.0.1:8082");
    }
}
