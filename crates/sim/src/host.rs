//! A machine: a real node, its disk, its clock.
//!
//! **Invariants.** What was not flushed when the host died is not there afterwards, unless all of
//! what was being flushed had reached the disk. The clock is the server's: it follows the wall
//! clock forwards only, and starts anew with the process.
//!
//! **Must not know:** the other hosts.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
};

use crdt::{NodeId, VersionVector};
use model::Timestamp;
use node::{
    Claim, ControlState, Duties, FreshnessLimits, Incarnation, Input, Node, ReplayError, Role,
};
use wire::v1;

use crate::{direction::RaftLink, disk::Disk, plan::DAY_MS, release::Release};

/// What a right wall clock says when the simulation begins, in milliseconds.
const EPOCH_MS: u64 = 20_000 * DAY_MS;

/// The cluster's id.
pub(crate) const CLUSTER: &str = "sim";

/// A machine.
pub struct Host {
    /// Its node's id.
    pub id: NodeId,
    /// Its node's role.
    pub role: Role,
    /// What it runs, or will once it starts.
    pub release: Release,
    /// What the control plane may believe that the node knows; a file on the disk.
    pub(crate) told_level: u32,
    /// Whether it joined and was not seen to serve yet; a file on the disk.
    pub(crate) is_newcomer: bool,
    /// The node; `None` while the machine is down.
    pub node: Option<Node>,
    pub(crate) incarnation: Incarnation,
    /// A second process with this node's identity. It reaches no node, and shares this clock.
    pub(crate) twin: Option<Node>,
    /// Everything that is flushed.
    pub disk: Disk,
    /// What that covers.
    pub on_disk: VersionVector,
    /// Everything that ever was in its memory.
    pub received: VersionVector,
    /// Whether it may never start again: its node said so.
    pub retired: bool,
    /// Whether its state was damaged once.
    pub damaged: bool,
    pub(crate) unsynced: VecDeque<Arc<[u8]>>,
    /// How many of the unsynced the flush under way is for.
    pub(crate) flushing: usize,
    /// Answers that wait for their lsn, and what they cover.
    pub(crate) held: Vec<(u64, VersionVector)>,
    /// The open streams' sessions, by peer.
    pub(crate) streams: BTreeMap<usize, u64>,
    /// The version of the control state that the node has.
    pub(crate) version: usize,
    /// A replica's last view of the control state; a file on the disk.
    pub(crate) view: Option<ControlState>,
    /// Counts starts: what was to happen to an earlier one does not.
    pub(crate) run: u64,
    pub(crate) wake_ms: Option<u64>,
    pub(crate) slow_until_ms: u64,
    pub(crate) duties: Duties,
    pub(crate) raft_link: RaftLink,
    /// The setting `checks.lease_ms`, if the plan has chosen it.
    pub(crate) lease_ms: Option<u64>,
    /// The terms that the node has proposed, from the oldest to the newest.
    pub(crate) proposed_leases: Vec<v1::Lease>,
    ahead_ms: u64,
    shown_ms: u64,
    shown_at_ms: u64,
}

impl Host {
    pub(crate) fn new(id: NodeId, role: Role, release: Release, ahead_ms: u64) -> Self {
        Self {
            id,
            role,
            release,
            told_level: release.features().level,
            is_newcomer: false,
            node: None,
            incarnation: Incarnation::default(),
            twin: None,
            disk: Disk::new(),
            on_disk: VersionVector::new(),
            received: VersionVector::new(),
            retired: false,
            damaged: false,
            unsynced: VecDeque::new(),
            flushing: 0,
            held: Vec::new(),
            streams: BTreeMap::new(),
            version: 0,
            view: None,
            run: 0,
            wake_ms: None,
            slow_until_ms: 0,
            duties: Duties::default(),
            raft_link: RaftLink::Network,
            lease_ms: None,
            proposed_leases: Vec::new(),
            ahead_ms,
            shown_ms: 0,
            shown_at_ms: 0,
        }
    }

    pub(crate) fn features(&self) -> identity::Features {
        self.release.features()
    }

    /// What the node would be if it started from its disk.
    ///
    /// # Errors
    /// When its disk is not a log.
    pub fn replayed(&self) -> Result<Node, ReplayError> {
        let mut node = Node::new(self.id, CLUSTER.to_owned(), self.role);
        node.set_features(self.features());
        node.set_told_level(self.told_level);
        node.set_incarnation(self.incarnation, Claim::Accepted);
        node.set_position_key(&self.id.0.to_le_bytes());
        if self.is_newcomer {
            node.set_newcomer();
        }
        self.disk.replay(&mut node)?;
        Ok(node)
    }

    /// As [`Self::replayed`], once it has heard of a control state.
    ///
    /// # Errors
    /// When its disk is not a log.
    pub fn restarted(&self, control: &ControlState) -> Result<Node, ReplayError> {
        let mut node = self.replayed()?;
        let state = Box::new(control.to_message());
        // What it would do then concerns nobody.
        let _effects =
            node.handle(Timestamp::default(), Input::Control { state, data_keys: Vec::new() });
        Ok(node)
    }

    pub(crate) fn start(&mut self, now_ms: u64, limits: FreshnessLimits) -> Result<(), String> {
        self.disk.verify().map_err(|error| error.to_string())?;
        let node = self.replayed().map_err(|error| error.to_string())?;
        self.node.insert(node).set_freshness_limits(limits);
        self.run += 1;
        self.shown_ms = self.wall(now_ms).ms();
        self.shown_at_ms = now_ms;
        Ok(())
    }

    /// The machine dies; `keep` says what of a flush under way is on the disk. Whether that tore.
    pub(crate) fn crash(&mut self, keep: u64) -> bool {
        let before = self.disk.last_lsn();
        let tore = self.disk.crash(keep);
        let kept = self.disk.last_lsn() - before;
        self.settle(usize::try_from(kept).unwrap_or_default());
        self.node = None;
        self.unsynced.clear();
        self.held.clear();
        self.streams.clear();
        self.duties = Duties::default();
        self.flushing = 0;
        self.wake_ms = None;
        tore
    }

    /// Writes all that waits.
    pub(crate) fn begin_flush(&mut self) {
        self.flushing = self.unsynced.len();
        self.disk.append(&self.unsynced);
    }

    /// What was being written is on the disk from here on.
    pub(crate) fn flushed(&mut self) {
        self.disk.sync();
        self.settle(self.flushing);
        self.flushing = 0;
    }

    /// The first so many that waited are on the disk.
    fn settle(&mut self, count: usize) {
        for bytes in self.unsynced.drain(..count.min(self.unsynced.len())) {
            self.disk.cover(&bytes, &mut self.on_disk);
        }
    }

    /// What this host's process takes for the time.
    pub(crate) fn clock(&mut self, now_ms: u64) -> Timestamp {
        self.shown_ms = self.peek_clock(now_ms).ms();
        self.shown_at_ms = now_ms;
        Timestamp::from_ms(self.shown_ms)
    }

    fn peek_clock(&self, now_ms: u64) -> Timestamp {
        Timestamp::from_ms(self.shown_ms + (now_ms - self.shown_at_ms)).max(self.wall(now_ms))
    }

    /// Whether the node would answer a check at this moment.
    pub(crate) fn answers_checks(&self, now_ms: u64) -> bool {
        self.node.as_ref().is_some_and(|node| self.lets_answer(node, now_ms))
    }

    /// The same for either of this host's processes.
    pub(crate) fn lets_answer(&self, node: &Node, now_ms: u64) -> bool {
        node.serves() && node.check_freshness(self.peek_clock(now_ms)).is_ok()
    }

    pub(crate) fn set_clock(&mut self, ahead_ms: u64) {
        self.ahead_ms = ahead_ms;
    }

    /// What its wall clock says.
    pub(crate) fn wall(&self, now_ms: u64) -> Timestamp {
        Timestamp::from_ms(EPOCH_MS + now_ms + self.ahead_ms)
    }
}
