//! Lets the address `[::]` work on every machine, so that the same settings fit IPv4 and IPv6 networks.

use std::{
    io,
    net::{Ipv4Addr, Ipv6Addr, SocketAddr},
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
}
