//! Nodes on hosts of their own. These tests need root and network namespaces.

mod collections;
mod dns_discovery;
mod dns_server;
mod isolated_node;
