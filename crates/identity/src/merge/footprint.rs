//! Collects the facts that a command relies on, while the command runs.
//!
//! Commands share the state and their context by reference, through exported types that have no
//! room for a collector. So the footprint belongs to the thread, for the length of one [`collect`].
//! No command can read the state or get a decision without leaving its trace here.
//!
//! **Invariants.** A footprint depends only on the command that it was collected for, and no
//! result of a command depends on it. Outside [`collect`], every function here does nothing.

use std::{
    cell::{Cell, RefCell},
    collections::BTreeSet,
};

use crdt::Name;
use model::{Key, UniqueId};
use twox_hash::XxHash3_128;
use wire::v1::SessionClaims;

use super::record::Decision;
use crate::state::entity::Entity;

thread_local! {
    static CURRENT: RefCell<Option<Footprint>> = const { RefCell::new(None) };
    /// True while a value that the thread reads may end up in a write.
    static MAY_COPY: Cell<bool> = const { Cell::new(false) };
}

/// The facts that one command relied on.
#[derive(Default)]
pub(crate) struct Footprint {
    /// The hashes of the keys that it read. An inverted one stands for all slots of a field.
    read: Vec<u128>,
    /// The transactions that it depends on, besides those that follow from `read`.
    pub(crate) sources: BTreeSet<Name>,
    /// The requests that policies allowed.
    pub(super) decisions: Vec<Allowed>,
    /// The entities whose tags it made condition keys, the latest last.
    pub(super) described: Vec<Entity>,
    /// The actions that it needed.
    pub(super) actions: BTreeSet<String>,
    pub(crate) markers: BTreeSet<UniqueId>,
    /// The markers that it depends on with or without a record.
    pub(super) preconditions: BTreeSet<UniqueId>,
    /// The slots that it read, but whose new values come from its caller.
    pub(crate) sent: BTreeSet<Box<[u8]>>,
    /// The principals that it found [unprivileged](crate::authz::privileged).
    pub(super) unprivileged: Vec<Decision>,
    /// The markers of their gains. With a record, it depends on them only for trust and names.
    pub(super) gains: BTreeSet<UniqueId>,
    pub(super) pinned: BTreeSet<Box<[u8]>>,
    pub(super) excluded: BTreeSet<UniqueId>,
    /// True if only a recheck can show that its record allows it.
    pub(super) needs_recheck: bool,
    /// The claims of the last session token that it made. Its record needs them.
    pub(crate) minted: Option<Box<SessionClaims>>,
    /// True if it issued a credential.
    pub(super) issues: bool,
    /// True if a trust policy allowed it, or the policies of a link's creator.
    pub(crate) is_trusted: bool,
    /// True if it relied on a brief issue whose request the node would not grant again.
    pub(crate) needs_no_change: bool,
    /// True if it relied on something that a record cannot express.
    pub(crate) is_incomplete: bool,
}

/// A decision whose target is not yet known.
#[derive(PartialEq, Eq)]
pub(super) struct Allowed {
    pub(super) decision: Decision,
    /// The entity that was described last before it.
    pub(super) described: Option<Entity>,
    /// The keys that the caller's session policies read, if it has any such policies.
    pub(super) session_keys: Option<Vec<String>>,
}

impl Footprint {
    /// Returns true if the command read the slot other than in [`without_copying`].
    pub(super) fn has_read(&self, key: &[u8]) -> bool {
        let has = |hash| self.read.binary_search(&hash).is_ok();
        has(XxHash3_128::oneshot(key))
            || key.get(..Key::QUALIFIER_AT).is_some_and(|field| has(!XxHash3_128::oneshot(field)))
    }
}

/// Restores [`MAY_COPY`], also after a panic.
struct Restore(bool);

impl Drop for Restore {
    fn drop(&mut self) {
        MAY_COPY.set(self.0);
    }
}

/// Ends a collection, also after a panic.
struct End;

impl Drop for End {
    fn drop(&mut self) {
        CURRENT.set(None);
    }
}

/// Runs a command, and returns its result with its footprint.
pub(super) fn collect<T>(command: impl FnOnce() -> T) -> (T, Footprint) {
    CURRENT.set(Some(Footprint::default()));
    let _guards = (End, Restore(MAY_COPY.replace(true)));
    let result = command();
    let mut footprint = CURRENT.take().unwrap_or_default();
    footprint.read.sort_unstable();
    (result, footprint)
}

pub(crate) fn is_collecting() -> bool {
    CURRENT.with_borrow(Option::is_some)
}

/// Adds to the footprint. `change` must not read the state.
pub(crate) fn note(change: impl FnOnce(&mut Footprint)) {
    CURRENT.with_borrow_mut(|current| current.as_mut().map(change));
}

/// Takes the claims of the session with this key, if the running command has just made it.
pub(crate) fn take_minted(key_id: &str) -> Option<SessionClaims> {
    let minted = CURRENT.with_borrow_mut(|current| current.as_mut()?.minted.take());
    minted.filter(|claims| claims.access_key_id == key_id).map(|claims| *claims)
}

/// Makes a concurrent change of any of these markers doubt the command.
pub(crate) fn depend_on(markers: impl IntoIterator<Item = UniqueId>) {
    note(|footprint| footprint.preconditions.extend(markers));
}

/// Notes that the command read a slot.
pub(crate) fn note_read(key: &[u8]) {
    note_read_by(|| XxHash3_128::oneshot(key));
}

/// Notes that the command read all slots of an entity's field.
pub(crate) fn note_field_read(prefix: &[u8; Key::QUALIFIER_AT]) {
    note_read_by(|| !XxHash3_128::oneshot(prefix));
}

fn note_read_by(hash: impl FnOnce() -> u128) {
    if MAY_COPY.get() {
        note(|footprint| footprint.read.push(hash()));
    }
}

/// Runs reads whose values reach no write: they authorize a call, count items or fill a reply.
pub(crate) fn without_copying<T>(reads: impl FnOnce() -> T) -> T {
    let _guard = Restore(MAY_COPY.replace(false));
    reads()
}
