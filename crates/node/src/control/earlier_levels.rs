//! The control plane's rules at the feature levels below the floor.
//!
//! No cluster serves at these levels. But a node replays the Raft log of every release, and applies
//! the entries by which such a cluster rises.
//!
//! **Invariants.** This file never changes its results: an entry keeps the answer and the state
//! that its release gave it.

use crdt::NodeId;
use wire::v1::{ControlRefusal, control_command::Command};

use super::{ControlState, NodeState, Role, RosterEntry};

/// The level from which Raft records leases, and rotates keys and the CA.
const ROTATION_LEVEL: u32 = 2;
/// The level from which Raft holds a profile, revokes join tokens and tracks removed replicas.
pub(super) const DEPARTURE_LEVEL: u32 = 3;
/// The level from which removed writers are tracked, and the profile can choose a deadline for all
/// nodes or static replicas.
pub(super) const OUTAGE_LEVEL: u32 = 4;
/// The level from which the state has a shared epoch.
const FLEET_LEVEL: u32 = 5;

impl ControlState {
    /// Refuses a command that the releases of the cluster's level did not know.
    #[expect(clippy::wildcard_enum_match_arm, reason = "the list is frozen")]
    pub(super) fn check_level_of(&self, command: &Command) -> Result<(), ControlRefusal> {
        use ControlRefusal::{FeatureLevel, Malformed};
        let (since, refusal) = match command {
            Command::ChangeKeys(_) => (ROTATION_LEVEL, FeatureLevel),
            Command::RotateCa(_) => (ROTATION_LEVEL, Malformed),
            Command::RevokeJoinToken(_) | Command::ForgetAdmission(_) | Command::Prune(_) => {
                (DEPARTURE_LEVEL, Malformed)
            }
            Command::NoteStopped(note) => (self.departure_level(NodeId(note.node)), Malformed),
            Command::SetProfile(set) => {
                let is_new = set.profile.iter().any(|it| it.deadline_for_all || it.static_ms > 0);
                (if is_new { OUTAGE_LEVEL } else { DEPARTURE_LEVEL }, Malformed)
            }
            Command::SetLease(lease) => {
                // An unknown node has a refusal of its own.
                let Some(entry) = self.node(NodeId(lease.node)) else { return Ok(()) };
                let is_new = entry.role == Role::Writer
                    || lease.enforced_majority
                    || lease.is_static
                    || lease.synced_epoch > 0;
                (if is_new { OUTAGE_LEVEL } else { ROTATION_LEVEL }, Malformed)
            }
            _ => return Ok(()),
        };
        if self.feature_level() < since { Err(refusal) } else { Ok(()) }
    }

    /// Whether a revocation of all sessions takes effect before every writer has the new key.
    pub(super) fn revokes_promptly(&self) -> bool {
        self.feature_level() >= DEPARTURE_LEVEL
    }

    /// Whether the state tells which removed replicas have stopped.
    pub(super) fn tracks_stopped_replicas(&self) -> bool {
        self.feature_level() >= DEPARTURE_LEVEL
    }

    pub(super) fn tracks_departure_of(&self, node: NodeId) -> bool {
        self.feature_level() >= self.departure_level(node)
    }

    pub(super) fn has_writers_epoch(&self) -> bool {
        self.feature_level() >= OUTAGE_LEVEL
    }

    pub(super) fn has_shared_epoch(&self) -> bool {
        self.feature_level() >= FLEET_LEVEL
    }

    /// Returns the writers that were removed since the upgrade to [`OUTAGE_LEVEL`] began, until it
    /// ends. The state cannot list these writers before.
    pub(super) fn removed_in_upgrade(&self) -> impl Iterator<Item = &RosterEntry> {
        let entries = || self.roster.values().take_while(|_| self.feature_level() < OUTAGE_LEVEL);
        let upgraded = entries().filter(|entry| entry.feature_level >= OUTAGE_LEVEL);
        let since = upgraded.map(|entry| entry.epoch).min().unwrap_or(u64::MAX);
        entries().filter(move |entry| {
            (entry.role, entry.state) == (Role::Writer, NodeState::Removed) && entry.epoch >= since
        })
    }

    /// Lists the writers of [`Self::removed_in_upgrade`], if the cluster is about to reach `level`.
    pub(super) fn list_removed_in_upgrade(&mut self, level: u32) {
        if level >= OUTAGE_LEVEL {
            let removed: Vec<_> = self.removed_in_upgrade().map(|entry| entry.node).collect();
            self.departing.extend(removed);
        }
    }

    fn departure_level(&self, node: NodeId) -> u32 {
        if self.was_writer(node) { OUTAGE_LEVEL } else { DEPARTURE_LEVEL }
    }
}
