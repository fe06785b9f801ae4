//! Lists the lasting faults that a node has found itself, for `writ doctor`.

use wire::v1::NodeFault;

use crate::cluster::{
    Cluster,
    freshness::obstacles,
    membership::{claim, fence},
    rotation, sightings,
};

/// Takes no lock for long and reads no file.
pub(super) fn list(cluster: &Cluster) -> Vec<NodeFault> {
    let sources: &[fn(&Cluster) -> Vec<NodeFault>] =
        &[fence::faults, claim::faults, obstacles::faults, rotation::faults, sightings::faults];
    sources.iter().flat_map(|source| source(cluster)).collect()
}
