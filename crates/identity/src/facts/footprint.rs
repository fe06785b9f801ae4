//! Collects the facts that a command relies on, while the command runs.
//!
//! **Invariants.** A footprint depends only on the command that it was collected for.

use std::{
    cell::{Cell, RefCell},
    collections::BTreeSet,
};

use crdt::Name;
use model::{Key, UniqueId};
use twox_hash::XxHash3_128;
use wire::v1::{SessionClaims, authorization_record::Trust};

use super::record::Decision;
use crate::state::entity::Entity;

/// The footprint of a running command.
#[derive(Default)]
pub(crate) struct Trace {
    footprint: RefCell<Footprint>,
    /// True while the values that the command reads reach no write.
    is_only_looking: Cell<bool>,
}

/// The facts that one command relied on.
#[derive(Default)]
pub(crate) struct Footprint {
    /// The hashes of the keys that it read. An inverted one stands for all slots of a field.
    read: Vec<u128>,
    /// The transactions that it depends on, besides those that follow from `read`.
    pub(crate) sources: BTreeSet<Name>,
    /// The requests that policies allowed.
    pub(crate) decisions: Vec<Allowed>,
    /// The entities whose tags it made condition keys, the latest last.
    pub(crate) described: Vec<Entity>,
    /// The actions that it needed.
    pub(crate) actions: BTreeSet<String>,
    pub(crate) markers: BTreeSet<UniqueId>,
    /// The markers that it depends on with or without a record.
    pub(crate) preconditions: BTreeSet<UniqueId>,
    /// The slots that it read, but whose new values come from its caller.
    pub(crate) sent: BTreeSet<Box<[u8]>>,
    /// The principals that it found unprivileged.
    pub(crate) unprivileged: Vec<Decision>,
    /// The markers of their gains. With a record, it depends on them only for trust and names.
    pub(crate) gains: BTreeSet<UniqueId>,
    pub(crate) pinned: BTreeSet<Box<[u8]>>,
    /// The decisions of the pinned trust policies.
    pub(crate) trusts: Vec<Trust>,
    pub(crate) excluded: BTreeSet<UniqueId>,
    /// True if only a recheck can show that its record allows it.
    pub(crate) needs_recheck: bool,
    /// The claims of the last session token that it made. Its record needs them.
    pub(crate) minted: Option<Box<SessionClaims>>,
    /// True if it issued a credential.
    pub(crate) issues: bool,
    /// True if a trust policy allowed it, or the policies of a link's creator.
    pub(crate) is_trusted: bool,
    /// True if it relied on a brief issue whose request the node would not grant again.
    pub(crate) needs_no_change: bool,
    /// True if it relied on something that a record cannot express.
    pub(crate) is_incomplete: bool,
}

/// A decision whose target is not yet known.
#[derive(PartialEq, Eq)]
pub(crate) struct Allowed {
    pub(crate) decision: Decision,
    /// The entity that was described last before it.
    pub(crate) described: Option<Entity>,
    /// The keys that the caller's session policies read, if it has any such policies.
    pub(crate) session_keys: Option<Vec<String>>,
}

impl Footprint {
    /// Returns true if the command read the slot other than in [`Trace::without_copying`].
    pub(crate) fn has_read(&self, key: &[u8]) -> bool {
        let has = |hash| self.read.binary_search(&hash).is_ok();
        has(XxHash3_128::oneshot(key))
            || key.get(..Key::QUALIFIER_AT).is_some_and(|field| has(!XxHash3_128::oneshot(field)))
    }
}

impl Trace {
    /// Reads or changes the footprint. `change` must not read the state.
    pub(crate) fn with<T>(&self, change: impl FnOnce(&mut Footprint) -> T) -> T {
        change(&mut self.footprint.borrow_mut())
    }

    /// Notes that the command read a slot.
    pub(crate) fn note_read(&self, key: &[u8]) {
        self.note_read_by(|| XxHash3_128::oneshot(key));
    }

    /// Notes that the command read all slots of an entity's field.
    pub(crate) fn note_field_read(&self, prefix: &[u8; Key::QUALIFIER_AT]) {
        self.note_read_by(|| !XxHash3_128::oneshot(prefix));
    }

    fn note_read_by(&self, hash: impl FnOnce() -> u128) {
        if !self.is_only_looking.get() {
            self.with(|footprint| footprint.read.push(hash()));
        }
    }

    /// Runs reads whose values reach no write.
    pub(crate) fn without_copying<T>(&self, reads: impl FnOnce() -> T) -> T {
        let before = self.is_only_looking.replace(true);
        let result = reads();
        self.is_only_looking.set(before);
        result
    }

    pub(crate) fn finish(self) -> Footprint {
        let mut footprint = self.footprint.into_inner();
        footprint.read.sort_unstable();
        footprint
    }
}
