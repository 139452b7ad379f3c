//! Finds the process that holds a port, for the message about a busy port.

use std::{fs, net::SocketAddr, process::Command};

use crate::escape_controls;

/// The state of a listening TCP socket in `/proc/net/tcp`.
const LISTENING: &str = "0A";

/// Says which process holds the port of an address: `port 8080 is in use by nginx (pid 71)`.
pub fn describe_busy_port(address: SocketAddr) -> String {
    let port = address.port();
    let holder =
        if cfg!(target_os = "linux") { holder_from_proc(address) } else { holder_from_lsof(port) };
    match holder {
        Some((pid, _)) if pid == std::process::id() => {
            format!("port {port} is set for two listeners of this node; give each its own port")
        }
        Some((pid, name)) => {
            format!("port {port} is in use by {} (pid {pid})", escape_controls(name.trim()))
        }
        None => format!(
            "port {port} is in use, perhaps by another user; `sudo lsof -i :{port}` shows the process"
        ),
    }
}

/// The pid and name of a process with a socket at this address. Only the user's own processes can be seen.
fn holder_from_proc(address: SocketAddr) -> Option<(u32, String)> {
    let mut sockets = Vec::new();
    for table in ["tcp", "tcp6", "udp", "udp6"] {
        let text = fs::read_to_string(format!("/proc/net/{table}")).unwrap_or_default();
        let inodes =
            text.lines().filter_map(|line| inode_at(address, line, table.starts_with("tcp")));
        sockets.extend(inodes.map(|inode| format!("socket:[{inode}]")));
    }
    let holder = |socket: &String| {
        fs::read_dir("/proc").ok()?.flatten().find_map(|process| {
            let pid = process.file_name().to_str()?.parse().ok()?;
            let descriptors = fs::read_dir(process.path().join("fd")).ok()?.flatten();
            let mut targets =
                descriptors.filter_map(|descriptor| fs::read_link(descriptor.path()).ok());
            targets.find(|target| target.as_os_str() == socket.as_str())?;
            Some((pid, fs::read_to_string(process.path().join("comm")).ok()?))
        })
    };
    sockets.iter().find_map(holder)
}

/// The inode in a line of a socket table, if the socket prevents binding this address.
fn inode_at(address: SocketAddr, line: &str, is_tcp: bool) -> Option<&str> {
    let mut fields = line.split_whitespace();
    let (local, state, inode) = (fields.nth(1)?, fields.nth(1)?, fields.nth(5)?);
    let (ip, port) = local.split_once(':')?;
    let is_same_ip = match address {
        // IPv6 sockets may have an IPv4 address at their end.
        SocketAddr::V4(v4) => {
            ip.ends_with(&format!("{:08X}", u32::from_ne_bytes(v4.ip().octets())))
        }
        SocketAddr::V6(_) => true,
    };
    let overlaps =
        is_same_ip || address.ip().is_unspecified() || ip.bytes().all(|digit| digit == b'0');
    let is_same_port = u16::from_str_radix(port, 16) == Ok(address.port());
    (overlaps && is_same_port && (!is_tcp || state == LISTENING)).then_some(inode)
}

fn holder_from_lsof(port: u16) -> Option<(u32, String)> {
    let sockets = [format!("-iTCP:{port}"), "-sTCP:LISTEN".into(), format!("-iUDP:{port}")];
    let output = Command::new("lsof").args(["-nP", "-Fpc"]).args(sockets).output().ok()?;
    let text = String::from_utf8_lossy(&output.stdout);
    let field = |tag| text.lines().find_map(|line| line.strip_prefix(tag));
    Some((field('p')?.parse().ok()?, field('c')?.to_owned()))
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, UdpSocket};

    use super::*;

    #[test]
    fn holder_of_a_tcp_or_udp_port_is_named() {
        let tcp = TcpListener::bind("127.0.0.1:0").expect("a port");
        let udp = UdpSocket::bind("127.0.0.1:0").expect("a port");
        for address in [tcp.local_addr(), udp.local_addr()] {
            let (_, name) = holder_from_proc(address.expect("an address")).expect("a holder");
            assert!(name.starts_with("stead"), "{name}");
        }
    }
}
