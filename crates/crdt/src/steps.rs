//! Counts the items that this thread visits in collections without a bound on their size.
//!
//! Tests compare two readings, to show that a call's work does not grow during an outage.
//!
//! **Invariants.** No result of the product depends on the count.

use std::cell::Cell;

thread_local! {
    static STEPS: Cell<usize> = const { Cell::new(0) };
}

/// Counts so many visited or moved items.
#[inline]
pub fn add(steps: usize) {
    STEPS.set(STEPS.get().wrapping_add(steps));
}

/// Counts one item. It fits `Iterator::inspect`.
#[inline]
pub fn visit<T>(_: &T) {
    add(1);
}

/// Returns this thread's count.
pub fn total() -> usize {
    STEPS.get()
}
