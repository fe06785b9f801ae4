//! Decides whether a call's answers must wait for the disk.
//!
//! **Invariants.** An answer leaves at once only if the state on disk gives the same answer. Any
//! step that reads more than a profile and a validated credential calls [`Basis::is_unknown`].

use std::cell::Cell;

use identity::{ChangePosition, Identity, Profile, ValidCaller};
use node::Node;

/// The data that the decisions under one read lock depend on.
pub(super) struct Basis<'a> {
    identity: &'a Identity,
    on_disk: ChangePosition,
    is_durable: Cell<bool>,
}

impl<'a> Basis<'a> {
    pub(super) fn new(node: &'a Node) -> Self {
        let (identity, on_disk) = (node.identity(), node.durable_position());
        Self { identity, on_disk, is_durable: identity.only_principals_changed(on_disk).into() }
    }

    pub(super) fn has_profile(&self, profile: &Profile) {
        self.is_durable
            .update(|so_far| so_far && profile.is_unchanged(self.identity, self.on_disk));
    }

    pub(super) fn has_credential(&self, valid: &ValidCaller) {
        self.is_durable.update(|so_far| so_far && valid.is_unchanged(self.identity, self.on_disk));
    }

    /// Notes an answer that may depend on any data.
    pub(super) fn is_unknown(&self) {
        self.is_durable.set(false);
    }

    /// Returns true if no answer depends on a write that is not durable.
    pub(super) fn is_durable(&self) -> bool {
        self.is_durable.get()
    }
}
