//! Writ's only replicated data type: a map from keys to concurrent values (siblings), changed by
//! transactions.
//!
//! Dots, version vectors and the `CmRDT`/`CvRDT` traits come from the `crdts` crate. Its containers
//! do not fit: they are add-wins, their removals have no dots, and their encodings are unordered.
//!
//! **Invariants.**
//! - A transaction is applied atomically, once, and only after everything in its `deps`.
//! - A write overwrites the siblings that its causal context `deps` covers; it lists no dots.
//! - Applying two logs gives the same bytes as joining the two states.
//! - A tombstone is collected only when no concurrent transaction can still arrive.
//! - The digest is the sum over all slots and does not depend on the order of writes.
//!
//! **Must not know:** the meaning of keys and values, the network, storage.
//!
//! Start reading at [`State::apply`].

mod barrier;
mod by_key;
mod cause;
mod digest;
mod frozen;
mod gone;
mod hlc;
mod past;
mod removed;
mod repair;
mod restore;
mod rewind;
mod slots;
mod state;
#[doc(hidden)]
pub mod steps;
mod transaction;
mod value;
mod vector;

pub use barrier::{Barrier, Fate};
pub use cause::{Cause, Doubter};
pub use digest::{BUCKETS, Digest};
pub use frozen::{FROZEN_SLOTS_MAX, Slot};
pub use gone::{Gone, Overwriter, Overwritten};
pub use hlc::Hlc;
pub use past::{Found, Name, Past, PastSlot, PastSlotWith, PastWith};
pub use repair::{Buckets, Differences, Part, PartError, PartLimits, sums_from_bytes};
pub use restore::{Restore, RestoreError};
pub use rewind::{Rewind, Undo};
pub use state::{Admitted, ApplyError, Moment, Sibling, Siblings, State, Summary};
pub use transaction::{Transaction, Write};
pub use value::Value;
pub use vector::{NodeId, advance, covers, dominates, each_node, lag, meet};

/// `(node, seq)`; a node's seqs are dense from 1.
pub type Dot = crdts::Dot<NodeId>;
/// The greatest seq per node that is covered.
pub type VersionVector = crdts::VClock<NodeId>;
