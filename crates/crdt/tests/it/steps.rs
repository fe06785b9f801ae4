//! Counts the reports of `crdt::steps` for each thread. The tests of `identity` use this file too.

use std::cell::Cell;

thread_local! {
    static STEPS: Cell<usize> = const { Cell::new(0) };
}

/// Returns this thread's count. Only the difference between two readings has a meaning.
pub(crate) fn total() -> usize {
    crdt::steps::observe(|steps| STEPS.set(STEPS.get().wrapping_add(steps)));
    STEPS.get()
}
