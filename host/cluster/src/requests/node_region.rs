//! Return the receiver's region, and its round trips to other nodes.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use serde::{Deserialize, Serialize};
use stead_model::{NodeId, Region};

use crate::{
    membership::liveness::LivenessTable,
    rpc::{
        client::RpcClient,
        request::{Call, Handler, define_request},
    },
    wire::own_form,
};

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct NodeRegion;

define_request!(NodeRegion, tag 52, since REGIONS, reply 48 => Reply);
type Reply = RegionReport;

impl Handler<NodeRegion> for (LivenessTable, RpcClient) {
    async fn handle(self: Arc<Self>, _: NodeRegion, _: Call) -> Reply {
        let (liveness, rpc) = &*self;
        let as_us = |time: Duration| u64::try_from(time.as_micros()).unwrap_or(u64::MAX);
        let peers = rpc.links().peers.into_iter();
        RegionReport {
            region: liveness.own_region(),
            configured_us: as_us(rpc.round_trip().0),
            measured_us: peers
                .filter_map(|peer| Some((peer.node, as_us(peer.round_trip?))))
                .collect(),
        }
    }
}

/// Where a node is, and how far it is from the others.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct RegionReport {
    pub region: Option<Region>,
    /// The node's `cluster.round-trip`.
    pub configured_us: u64,
    /// The round trip to each connected node.
    pub measured_us: BTreeMap<NodeId, u64>,
}

own_form!(RegionReport);
