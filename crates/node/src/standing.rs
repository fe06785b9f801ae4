//! Whether this node may write, and whether it may answer.
//!
//! **Invariants.** A fence is for ever. Who may not answer may not write either.
//!
//! **Must not know:** what is written or asked.

use crdt::NodeId;

use crate::{
    Effect, Fence, Node, Refusal, WriterAddress,
    control::{NodeState, Role},
};

impl Node {
    /// Whether this node must never write or answer again, and why.
    pub fn fenced(&self) -> Option<Fence> {
        self.fence
    }

    /// Whether the cluster uses what this version does not know: it could allow what others deny.
    /// Once this node has told that it knows more, which a later version did in its place, the
    /// cluster may use that any time, until it has heard otherwise.
    pub fn is_outdated(&self) -> bool {
        let told = self.control.node(self.me).map_or(0, |own| own.feature_level);
        told.max(self.told_level).max(self.control.feature_level()) > self.features.level
    }

    /// Whether this node may answer: it has joined, caught up, is no copy and not fenced, its state
    /// is not being mended, and the cluster's feature level is one that this version serves.
    pub fn serves(&self) -> bool {
        let own = self.control.node(self.me);
        self.fence.is_none()
            && !self.is_mending()
            && !self.is_stranded()
            && !self.is_outdated()
            && self.control.check_floor().is_ok()
            && !self.is_newcomer()
            && self.acts_as_node()
            && own.is_some_and(|own| own.state == NodeState::Active)
    }

    /// Whether this replica holds a removed writer's transactions that no remaining writer has.
    pub fn is_stranded(&self) -> bool {
        self.replication.is_stranded()
    }

    /// Whether `node` is a writer that was not removed.
    pub(crate) fn is_writer(&self, node: NodeId) -> bool {
        self.control
            .node(node)
            .is_some_and(|entry| entry.role == Role::Writer && entry.state != NodeState::Removed)
    }

    /// Whether a writer has reported a newer roster than this node's.
    pub fn has_heard_of_newer_roster(&self) -> bool {
        self.replication.newer_roster().is_some()
    }

    /// Whether this node takes no writes because it is about to be removed.
    pub fn is_leaving(&self) -> bool {
        self.leaving.is_some()
    }

    /// Whether this node takes no writes before there is a newer roster than this.
    pub fn is_leaving_under(&self, epoch: u64) -> bool {
        self.leaving >= Some(epoch)
    }

    /// At start-up: the roster under which this node was to be removed last.
    pub fn set_leaving(&mut self, epoch: u64) {
        self.leaving = Some(epoch);
    }

    pub(crate) fn level_told(&mut self) -> Vec<Effect> {
        self.told_level = self.features.level;
        Vec::new()
    }

    pub(crate) fn leave(&mut self, epoch: u64) -> Vec<Effect> {
        if epoch >= self.control.shared_epoch() {
            self.leaving = self.leaving.max(Some(epoch));
        }
        Vec::new()
    }

    pub(crate) fn removed(&mut self, by: NodeId) -> Vec<Effect> {
        if self.is_writer(by) { self.fence(Fence::Removed) } else { Vec::new() }
    }

    /// Fences a writer that was rolled back, or a replica whose writers were.
    pub(crate) fn fence_after_rollback(&mut self) -> Vec<Effect> {
        if self.replication.is_cut_off() {
            self.fence(Fence::CutOff)
        } else if self.replication.is_forked() {
            self.fence(Fence::Forked)
        } else {
            Vec::new()
        }
    }

    /// Nothing takes a fence away again; the first reason counts.
    pub(crate) fn fence(&mut self, fence: Fence) -> Vec<Effect> {
        if self.fence.is_some() {
            return Vec::new();
        }
        self.fence = Some(fence);
        vec![Effect::Fence { fence }]
    }

    /// Whether this node may make transactions.
    pub(crate) fn may_write(&self) -> Result<(), Refusal> {
        self.may_take_over()?;
        Ok(self.control.check_floor()?)
    }

    /// Whether this node may take over a lost writer's transactions. That works below the floor,
    /// because it precedes the writer's removal.
    pub(crate) fn may_take_over(&self) -> Result<(), Refusal> {
        if self.role == Role::Replica {
            return Err(Refusal::NotAWriter { writer: self.some_writer() });
        }
        if let Some(fence) = self.fence {
            return Err(fence.into());
        }
        let entry = self.control.node(self.me).ok_or(Refusal::NotReady)?;
        // INVARIANT: what it makes depends on all that is stable (crdt::Barrier). Who was admitted
        // after that was agreed on may not have it yet.
        let behind = !crdt::dominates(self.vector(), &self.control.barrier().stable);
        let is_unsettled = self.is_newcomer() || !self.acts_as_node();
        if behind || self.is_mending() || self.is_outdated() || is_unsettled {
            return Err(Refusal::NotReady);
        }
        if self.is_leaving() {
            return Err(Refusal::Leaving);
        }
        // Two processes would give their transactions the same sequence numbers.
        if let Some(it) = self.control.may_still_serve().find(|it| it.earlier_of == Some(self.me)) {
            return Err(Refusal::EarlierProcess(it.node));
        }
        match (entry.state, entry.role) {
            (NodeState::Active, Role::Writer) => Ok(()),
            (NodeState::Active, Role::Replica) => {
                Err(Refusal::NotAWriter { writer: self.some_writer() })
            }
            (NodeState::Joining, _) => Err(Refusal::NotReady),
            (NodeState::Removed, _) => Err(Refusal::Removed),
        }
    }

    /// A writer to send clients to.
    fn some_writer(&self) -> Option<WriterAddress> {
        let mut writers = self.other_writers().into_iter();
        let best = writers.find(|entry| entry.state == NodeState::Active)?;
        Some(WriterAddress {
            node: best.node,
            grpc_address: best.grpc_address.clone(),
            aws_address: best.aws_address.clone(),
        })
    }
}
