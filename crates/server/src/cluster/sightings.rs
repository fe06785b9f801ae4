//! Keeps the signs that a second cluster exists or could be founded, for the log, the metrics and
//! `writ doctor`.
//!
//! **Invariants.** A sighting is not authenticated, so it never stops a node from serving. A node
//! logs a sighting once, and again only if it ended or changed its kind meanwhile.

use std::{
    collections::BTreeMap,
    sync::{Mutex, MutexGuard, PoisonError},
};

use wire::v1::NodeFault;

use super::Cluster;
use crate::observability::metrics::Metrics;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Source {
    /// A folder in the archive.
    Archive,
    /// The node that answers at a seed's or a writer's address.
    Address,
    /// This node's list of seeds.
    Seeds,
}

pub(crate) struct Sighting {
    /// The folder or the address. It identifies the sighting while the text changes.
    pub(crate) place: String,
    pub(crate) text: String,
    pub(crate) remedy: &'static str,
    /// True if another cluster has run at the same time as this one.
    pub(crate) is_other_cluster: bool,
    pub(crate) is_warning: bool,
}

#[derive(Default)]
pub(crate) struct Sightings(Mutex<BTreeMap<Source, Vec<Sighting>>>);

impl Sightings {
    /// Replaces the sightings of one source, and logs the new ones.
    pub(crate) fn set(&self, source: Source, found: Vec<Sighting>, metrics: &Metrics) {
        let mut all = self.all();
        let before = all.remove(&source).unwrap_or_default();
        for Sighting { place, text, remedy, is_other_cluster, .. } in &found {
            if before
                .iter()
                .any(|it| it.place == *place && it.is_other_cluster == *is_other_cluster)
            {
                continue;
            }
            if !is_other_cluster {
                tracing::warn!(remedy, "{text}");
            } else if source == Source::Archive {
                tracing::error!(what = text, remedy, "alarm");
            } else {
                tracing::error!(remedy, "{text}");
            }
        }
        all.insert(source, found);
        let count = all.values().flatten().filter(|it| it.is_other_cluster).count();
        metrics.signals.other_clusters.set(count as u64);
    }

    /// Describes another cluster at an address at which this node looks for its writers.
    pub(crate) fn in_place_of_writers(&self) -> Option<String> {
        let all = self.all();
        let other = all.get(&Source::Address)?.iter().find(|it| it.is_other_cluster)?;
        Some(format!("{}: {}", other.text, other.remedy))
    }

    fn all(&self) -> MutexGuard<'_, BTreeMap<Source, Vec<Sighting>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

pub(crate) fn faults(cluster: &Cluster) -> Vec<NodeFault> {
    let mut faults = Vec::new();
    for (source, found) in cluster.sightings.all().iter() {
        let check = if *source == Source::Seeds { "seeds" } else { "clusters" };
        faults.extend(found.iter().map(|it| NodeFault {
            check: check.to_owned(),
            text: it.text.clone(),
            remedy: it.remedy.to_owned(),
            is_warning: it.is_warning,
        }));
    }
    faults
}
