//! Lists the lasting faults that a node has found itself, for `writ doctor`.

use wire::v1::NodeFault;

use crate::cluster::Cluster;

/// Takes no lock for long and reads no file, so a stalled node can answer too.
pub(super) fn list(cluster: &Cluster) -> Vec<NodeFault> {
    let sources: &[fn(&Cluster) -> Vec<NodeFault>] = &[crate::cluster::sightings::faults];
    sources.iter().flat_map(|source| source(cluster)).collect()
}
