//! The roster: who belongs to the cluster, and how members come and go.
//!
//! **Invariants.** A writer's entry is never deleted, and no id is reused. A certificate belongs to
//! one present node. At least one writer is serving. The cluster's feature level is one that every
//! member had, and never falls: what is written by it no member can do without.
//!
//! **Must not know:** how a certificate is made or checked.

use std::sync::Arc;

use crdt::NodeId;
use replication::Incarnation;
use wire::v1::{self, ControlRefusal};

use super::{Applied, ControlState, done};

/// An address, at most, in bytes.
pub const ADDRESS_BYTES_MAX: usize = 255;
/// A region's name, at most, in bytes.
pub const REGION_BYTES_MAX: usize = 64;

/// What a node may do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// It accepts writes and may vote.
    Writer,
    /// It follows, and serves reads and checks.
    Replica,
}

/// Whether a node takes part.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodeState {
    /// Admitted, catching up.
    Joining,
    /// Serving.
    Active,
    /// Gone for ever.
    Removed,
}

/// A node as the cluster knows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RosterEntry {
    /// Its id, never reused.
    pub node: NodeId,
    /// The epoch in which the entry last changed.
    pub epoch: u64,
    /// What it may do.
    pub role: Role,
    /// Whether it takes part.
    pub state: NodeState,
    /// Where it stands.
    pub region: String,
    /// Where other nodes and gRPC clients reach it, `host:port`.
    pub grpc_address: String,
    /// Where AWS clients reach it, `host:port`; empty if nowhere.
    pub aws_address: String,
    /// Hex SHA-256 of its certificate's subject public key info; empty if it predates a restore.
    pub certificate: String,
    /// What its version knows ([`identity::FEATURE_LEVEL`]).
    pub feature_level: u32,
    /// The incarnation that may serve as this node.
    pub incarnation: Incarnation,
    /// The node of which this removed entry is an earlier incarnation.
    pub earlier_of: Option<NodeId>,
}

impl ControlState {
    /// The entry of a node, removed ones included.
    pub fn node(&self, node: NodeId) -> Option<&RosterEntry> {
        self.roster.get(&node)
    }

    /// The members that are not removed.
    pub fn present(&self) -> impl Iterator<Item = &RosterEntry> {
        self.roster.values().filter(|entry| entry.state != NodeState::Removed)
    }

    /// Whether both states share their members, leases and profile. It takes no scan, so it can
    /// be false for two equal states.
    pub(crate) fn shares_members_with(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.roster, &other.roster)
            && Arc::ptr_eq(&self.leases, &other.leases)
            && (self.epoch, self.feature_level) == (other.epoch, other.feature_level)
            && (&self.departing, &self.profile) == (&other.departing, &other.profile)
            && (&self.stopped_writers, self.viewer) == (&other.stopped_writers, other.viewer)
    }

    /// The writers that are serving.
    pub fn writers(&self) -> impl Iterator<Item = &RosterEntry> {
        self.roster
            .values()
            .filter(|entry| entry.role == Role::Writer && entry.state == NodeState::Active)
    }

    /// The present node with this certificate (hex SHA-256 of its subject public key info).
    pub fn by_certificate(&self, certificate: &str) -> Option<&RosterEntry> {
        self.present().find(|entry| entry.certificate == certificate)
    }

    /// The node with this certificate that was removed. No two nodes ever have the same.
    pub fn removed(&self, certificate: &str) -> Option<&RosterEntry> {
        let is_it = |entry: &&RosterEntry| {
            entry.certificate == certificate && entry.state == NodeState::Removed
        };
        self.roster.values().find(is_it)
    }

    /// The next node's entry from what a proposer said of it; nothing is changed.
    pub(super) fn new_entry(
        &self,
        message: &v1::RosterEntry,
        state: NodeState,
    ) -> Result<RosterEntry, ControlRefusal> {
        let v1::RosterEntry {
            node: _,
            epoch: _,
            role: _,
            state: _,
            region,
            grpc_address,
            aws_address,
            certificate,
            feature_level,
            incarnation: _,
            earlier_of: _,
        } = message;
        let hex = certificate.len() == 64
            && certificate.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
        if !hex
            || region.len() > REGION_BYTES_MAX
            || !are_addresses(grpc_address, aws_address)
            || self.by_certificate(certificate).is_some()
        {
            return Err(ControlRefusal::Malformed);
        }
        let feature_level = self.checked_level(*feature_level)?;
        Ok(RosterEntry {
            node: NodeId(self.next_node.max(1)),
            epoch: self.epoch.checked_add(1).ok_or(ControlRefusal::Malformed)?,
            role: Role::from_message(message.role()).ok_or(ControlRefusal::Malformed)?,
            state,
            region: region.clone(),
            grpc_address: grpc_address.clone(),
            aws_address: aws_address.clone(),
            certificate: certificate.clone(),
            feature_level,
            incarnation: Incarnation::default(),
            earlier_of: None,
        })
    }

    /// What every member knows, so that it can be used.
    pub fn feature_level(&self) -> u32 {
        self.feature_level.max(1)
    }

    /// A node's level, unless it does not know what the cluster uses.
    fn checked_level(&self, told: u32) -> Result<u32, ControlRefusal> {
        let level = told.max(1);
        if level < self.feature_level() { Err(ControlRefusal::FeatureLevel) } else { Ok(level) }
    }

    fn raise_feature_level(&mut self) {
        let least = self.present().map(|entry| entry.feature_level).min().unwrap_or_default();
        self.list_removed_in_upgrade(least);
        self.feature_level = self.feature_level().max(least);
    }

    /// Adds an entry that [`Self::new_entry`] made of the state as it is.
    pub(super) fn admit(&mut self, entry: RosterEntry) -> v1::control_reply::Reply {
        let reply = v1::control_reply::Reply::Added(entry.to_message());
        self.epoch = entry.epoch;
        // INVARIANT: `add_node` refuses when the next id is the greatest, so that none is repeated.
        self.next_node = entry.node.0.saturating_add(1);
        self.start_lease(&entry);
        Arc::make_mut(&mut self.roster).insert(entry.node, entry);
        self.raise_feature_level();
        reply
    }

    pub(super) fn activate_node(&mut self, node: NodeId) -> Applied {
        let was_joining = self.node(node).is_some_and(|entry| entry.state == NodeState::Joining);
        self.set_state(node, NodeState::Active)?;
        if was_joining {
            self.start_majority_lease(node);
        }
        done()
    }

    fn set_state(&mut self, node: NodeId, state: NodeState) -> Applied {
        let changes_writers = self.node(node).is_some_and(|entry| {
            entry.role == Role::Writer
                && (entry.state == NodeState::Active) != (state == NodeState::Active)
        });
        if changes_writers && !self.can_change_writers() {
            return Err(ControlRefusal::RosterChanged);
        }
        self.change(node, |entry| entry.state = state)?;
        if changes_writers && self.has_writers_epoch() {
            self.writers_epoch = self.epoch;
        }
        done()
    }

    pub(super) fn update_node(&mut self, update: &v1::UpdateNode) -> Applied {
        let v1::UpdateNode { node, grpc_address, aws_address, feature_level } = update;
        if !are_addresses(grpc_address, aws_address) {
            return Err(ControlRefusal::Malformed);
        }
        let level = self.checked_level(*feature_level)?;
        self.change(NodeId(*node), |entry| {
            entry.feature_level = level;
            entry.grpc_address.clone_from(grpc_address);
            entry.aws_address.clone_from(aws_address);
        })
    }

    pub(super) fn remove_node(&mut self, remove: &v1::RemoveNode) -> Applied {
        let v1::RemoveNode { node, epoch } = *remove;
        let node = NodeId(node);
        if self.is_removed(node) {
            return done();
        }
        // Of two writers that each have what the other has, one stays.
        if epoch != 0 && !self.has_writers_of(epoch) {
            return Err(ControlRefusal::RosterChanged);
        }
        // A writer that is joining does not count: it may lack what only the last one has.
        let last_writer = !self.writers().any(|entry| entry.node != node);
        if self.roster.contains_key(&node) && last_writer {
            return Err(ControlRefusal::LastWriter);
        }
        let may_serve = self.node(node).is_some_and(|entry| entry.state == NodeState::Active);
        self.set_state(node, NodeState::Removed)?;
        if may_serve && self.tracks_departure_of(node) {
            self.departing.insert(node);
        } else {
            Arc::make_mut(&mut self.leases).remove(&node);
        }
        done()
    }

    /// Changes nothing but how new the roster is.
    pub(super) fn keep_node(&mut self, node: NodeId) -> Applied {
        let newest = self.epoch;
        self.change(node, |entry| entry.epoch = newest.wrapping_add(1))
    }

    /// Edits the entry of a present node; what changes nothing leaves the epoch.
    pub(super) fn change(&mut self, node: NodeId, edit: impl FnOnce(&mut RosterEntry)) -> Applied {
        let epoch = self.epoch.checked_add(1).ok_or(ControlRefusal::Malformed)?;
        let entry = Arc::make_mut(&mut self.roster)
            .get_mut(&node)
            .filter(|entry| entry.state != NodeState::Removed)
            .ok_or(ControlRefusal::NodeUnknown)?;
        let before = entry.clone();
        edit(entry);
        if *entry != before {
            entry.epoch = epoch;
            self.epoch = epoch;
            self.raise_feature_level();
        }
        done()
    }
}

fn are_addresses(grpc_address: &str, aws_address: &str) -> bool {
    !grpc_address.is_empty()
        && grpc_address.len() <= ADDRESS_BYTES_MAX
        && aws_address.len() <= ADDRESS_BYTES_MAX
}

impl Role {
    /// From its wire form, unless that is unspecified.
    pub fn from_message(role: v1::Role) -> Option<Self> {
        match role {
            v1::Role::Unspecified => None,
            v1::Role::Writer => Some(Self::Writer),
            v1::Role::Replica => Some(Self::Replica),
        }
    }

    /// The wire form.
    pub fn to_message(self) -> v1::Role {
        match self {
            Self::Writer => v1::Role::Writer,
            Self::Replica => v1::Role::Replica,
        }
    }
}

impl NodeState {
    fn from_message(state: v1::NodeState) -> Option<Self> {
        match state {
            v1::NodeState::Unspecified => None,
            v1::NodeState::Joining => Some(Self::Joining),
            v1::NodeState::Active => Some(Self::Active),
            v1::NodeState::Removed => Some(Self::Removed),
        }
    }

    fn to_message(self) -> v1::NodeState {
        match self {
            Self::Joining => v1::NodeState::Joining,
            Self::Active => v1::NodeState::Active,
            Self::Removed => v1::NodeState::Removed,
        }
    }
}

impl RosterEntry {
    /// Whether the node has an address at which others may reach it. A read replica needs none, and
    /// then lists the wildcard address of its listener.
    pub fn has_address(&self) -> bool {
        !["0.0.0.0:", "[::]:"].iter().any(|wildcard| self.grpc_address.starts_with(wildcard))
    }

    /// From its wire form; `None` if role or state are unspecified.
    pub fn from_message(message: &v1::RosterEntry) -> Option<Self> {
        let v1::RosterEntry {
            node,
            epoch,
            role: _,
            state: _,
            region,
            grpc_address,
            aws_address,
            certificate,
            feature_level,
            incarnation,
            earlier_of,
        } = message.clone();
        Some(Self {
            node: NodeId(node),
            epoch,
            role: Role::from_message(message.role())?,
            state: NodeState::from_message(message.state())?,
            region,
            grpc_address,
            aws_address,
            certificate,
            feature_level: feature_level.max(1),
            incarnation: Incarnation(incarnation),
            earlier_of: earlier_of.map(NodeId),
        })
    }

    /// The wire form.
    pub fn to_message(&self) -> v1::RosterEntry {
        let Self {
            node,
            epoch,
            role,
            state,
            region,
            grpc_address,
            aws_address,
            certificate,
            feature_level,
            incarnation,
            earlier_of,
        } = self.clone();
        v1::RosterEntry {
            node: node.0,
            epoch,
            role: role.to_message().into(),
            state: state.to_message().into(),
            region,
            grpc_address,
            aws_address,
            certificate,
            feature_level,
            incarnation: incarnation.0,
            earlier_of: earlier_of.map(|node| node.0),
        }
    }
}
