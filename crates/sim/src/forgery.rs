//! Replicas that lie in their heartbeats until the faults end.
//!
//! **Must not know:** how a node defends itself.

use crdt::{Dot, NodeId, VersionVector};
use wire::{
    transaction::{decode_vector, encode_vector},
    v1,
};

use crate::plan::HOSTS_MAX;

/// Rewrites a heartbeat of `replica`. Other frames stay as they are.
pub(crate) fn forge(replica: NodeId, receiver: NodeId, frame: &mut v1::Frame) {
    let Some(v1::frame::Frame::Heartbeat(heartbeat)) = &mut frame.frame else { return };
    // Without the first writer's transactions, the stable vector is not causally closed.
    for durable in heartbeat.progress.iter_mut().filter_map(|own| own.durable.as_mut()) {
        let mut vector = decode_vector(durable);
        vector.dots.remove(&NodeId(1));
        *durable = encode_vector(&vector);
    }
    let others =
        || (1..).take(HOSTS_MAX).map(NodeId).filter(|node| ![replica, receiver].contains(node));
    let everything: VersionVector = others().map(|node| Dot::new(node, u64::MAX)).collect();
    let everything = Some(encode_vector(&everything));
    heartbeat.hlc = u64::MAX;
    heartbeat.progress.extend(others().map(|node| v1::NodeProgress {
        node: node.0,
        received: everything.clone(),
        durable: everything.clone(),
        visible: everything.clone(),
        epoch: 0,
        silent_ms: Some(0),
        age_ms: Some(0),
        incarnation: 0,
    }));
}
