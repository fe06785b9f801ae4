//! Reads and creates Raft's state in the store of a node that is not running.
//!
//! **Must not know:** what the state means.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
};

use openraft::storage::RaftStateMachine as _;
use store::StoreHandle;

use super::{
    disk::{Disk, set},
    log::{COMMITTED, PURGED, VOTE},
    machine::{Machine, SNAPSHOT, Stored},
    types::{
        ControlMachine, Entry, LogId, Member, Membership, RaftId, RaftNode, SnapshotMeta, Vote,
        log_id,
    },
};

/// The end of a log. The greater of two would win an election.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct LogEnd(Option<LogId>);

impl LogEnd {
    /// Returns the index of the last entry, or 0.
    pub(crate) fn index(self) -> u64 {
        self.0.map_or(0, |log_id| log_id.index)
    }
}

/// Returns the state that a node would reach if it became the leader.
///
/// This applies the whole log. The lost leader may have committed and acknowledged entries that
/// this node does not know to be committed.
pub(crate) async fn read<M: ControlMachine>(
    store: StoreHandle,
    empty: M,
) -> io::Result<(LogEnd, M)> {
    let (mut machine, state) = Machine::open(store.clone(), empty).await?;
    let (in_snapshot, _) = machine.applied_state().await?;
    let next = in_snapshot.map_or(0, |log_id| log_id.index.saturating_add(1));
    let mut entries: Vec<Entry> = Disk::new(store).entries(next..u64::MAX).await?;
    // A crash during the installation of a snapshot can leave entries of an older term behind it.
    entries.retain(|entry| Some(entry.log_id) > in_snapshot);
    if entries.first().is_some_and(|entry| entry.log_id.index != next) {
        return Err(io::Error::other("the Raft log does not continue from its snapshot"));
    }
    let end = entries.last().map(|entry| entry.log_id).or(in_snapshot);
    for entry in entries {
        machine.step(entry);
    }
    machine.publish();
    let state = M::clone(&state.borrow());
    Ok((LogEnd(end), state))
}

/// Makes `node` the only voter of a new Raft group that starts from `machine`. The store must be
/// new. The log counts as purged, so nodes that join receive the state as a snapshot.
pub(crate) async fn create(
    store: StoreHandle,
    node: u32,
    machine: &impl ControlMachine,
) -> io::Result<()> {
    const TERM: u64 = 1;
    let me = RaftId::from(node);
    let log_id = log_id(TERM, me, 1);
    let entry = |Member { node, address }| (RaftId::from(node), RaftNode { address });
    let nodes: BTreeMap<_, _> = machine.members().into_iter().map(entry).collect();
    let membership = openraft::Membership::new(vec![BTreeSet::from([me])], nodes);
    let membership = membership.map_err(io::Error::other)?;
    let meta = SnapshotMeta {
        last_log_id: Some(log_id),
        last_membership: Membership::new(Some(log_id), membership),
    };
    let values = vec![
        set(SNAPSHOT, &Stored { meta, state: machine.snapshot() })?,
        set(PURGED, &log_id)?,
        set(COMMITTED, &Some(log_id))?,
        set(VOTE, &Vote::new(TERM, me))?,
    ];
    Disk::new(store).commit(values).await
}
