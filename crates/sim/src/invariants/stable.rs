//! No write that races a stable one arrives after its collection. A transaction outside the
//! barrier's cut depends on all stable ones, and a node collects only once it has the cut.
//!
//! **Must not know:** who agreed, what is forgotten.

use crdt::{Barrier, covers, dominates};

use super::Invariant;
use crate::fact::{Fact, View};

pub(super) struct Stable;

impl Invariant for Stable {
    fn name(&self) -> &'static str {
        "nothing is concurrent with what is stable"
    }

    fn see(&mut self, view: View<'_>, fact: &Fact<'_>) -> Result<(), String> {
        if let Fact::Handled { at } = fact
            && let Some(node) = &view.hosts[*at].node
            && let Barrier { number, stable: _, cut } = node.control().barrier()
            && node.identity().state().collected() == *number
            && !dominates(node.vector(), cut)
        {
            return Err(format!("host {at} collected without all of the cut {cut}"));
        }
        let Fact::Applied { at, transaction } = fact else { return Ok(()) };
        // Who was removed and has not heard of it goes on for itself.
        if !view.is_present(*at) {
            return Ok(());
        }
        let barrier = view.control.barrier();
        let dot = transaction.dot;
        if covers(&barrier.cut, &dot) || dominates(&transaction.deps, &barrier.stable) {
            return Ok(());
        }
        let (deps, stable) = (&transaction.deps, &barrier.stable);
        Err(format!("host {at} applied {dot:?} made at {deps} when {stable} was stable"))
    }
}
