//! Once every fault is over, every member reaches the newest barrier, though nobody writes any
//! more: it forgets what is stable, and waits for that end.
//!
//! **Must not know:** what is forgotten.

use crdt::Barrier;

use super::Invariant;
use crate::fact::{Fact, View};

pub(super) struct Collected;

impl Invariant for Collected {
    fn name(&self) -> &'static str {
        "the last barrier is reached"
    }

    fn see(&mut self, view: View<'_>, fact: &Fact<'_>) -> Result<(), String> {
        let Fact::Healed { .. } = fact else { return Ok(()) };
        let Barrier { number, stable: _, cut } = view.control.barrier();
        for (at, host) in view.present() {
            if let Some(node) = &host.node
                && node.identity().state().collected() != *number
            {
                return Err(format!("host {at} stays at {}, the cut is {cut}", node.vector()));
            }
        }
        Ok(())
    }
}
