//! The summary of a large fleet of read replicas, for `writ status` and the console.
//!
//! **Invariants.** A listing omits only replicas that are up to date or removed, or it counts them.

use std::collections::BTreeMap;

use wire::v1::{GetStatusReply, NodeState, NodeStatus, Role, RosterEntry};

/// A cluster with more read replicas than this lists only those that lag, and at most this many.
pub const LISTED_MAX: usize = 32;

/// The read replicas of one region.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Region {
    /// All that are members.
    pub replicas: usize,
    /// Those that are joining, silent, behind or different.
    pub lagging: usize,
    /// The most transactions that one of them lacks.
    pub lag_max: u64,
}

/// The parts of a status that a person reads.
#[derive(Debug)]
#[non_exhaustive]
pub struct Summary<'a> {
    /// The writers, the called node, and the replicas that lag the most.
    pub listed: Vec<&'a NodeStatus>,
    /// The replicas, by region.
    pub regions: BTreeMap<&'a str, Region>,
    /// The replicas that lag and are not listed.
    pub unlisted: usize,
}

/// Returns `None` for a fleet that is small enough to list.
pub fn summarize(reply: &GetStatusReply) -> Option<Summary<'_>> {
    let members = reply.nodes.iter().filter_map(|it| Some((it, it.entry.as_ref()?)));
    let is_replica =
        |it: &RosterEntry| it.role() == Role::Replica && it.state() != NodeState::Removed;
    let (mut regions, mut lagging) = (BTreeMap::<_, Region>::new(), Vec::new());
    for (status, entry) in members.clone().filter(|(_, entry)| is_replica(entry)) {
        let (region, lags) =
            (regions.entry(&*entry.region).or_default(), reply.lagging.contains(&entry.node));
        region.replicas += 1;
        region.lagging += usize::from(lags);
        region.lag_max = region.lag_max.max(status.lag);
        lagging.extend(lags.then_some((status.lag, status.heard_ms, entry.node)));
    }
    lagging.sort_unstable_by(|one, other| other.cmp(one));
    let unlisted = lagging.split_off(lagging.len().min(LISTED_MAX)).len();
    let is_listed = |it: &RosterEntry| {
        it.role() != Role::Replica
            || it.node == reply.node
            || lagging.iter().any(|one| one.2 == it.node)
    };
    let listed = members.filter(|(_, entry)| is_listed(entry)).map(|(status, _)| status).collect();
    let is_large = regions.values().map(|it| it.replicas).sum::<usize>() > LISTED_MAX;
    is_large.then_some(Summary { listed, regions, unlisted })
}
