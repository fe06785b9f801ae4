//! Reports the items that a call visits in collections without a bound on their size.
//!
//! Tests count them, to show that a call's work does not grow during an outage.
//!
//! **Invariants.** The product has no observer, and no result depends on one.

use std::sync::OnceLock;

static OBSERVER: OnceLock<fn(usize)> = OnceLock::new();

/// Sets the function that gets each report. Only a process's first call counts.
pub fn observe(observer: fn(usize)) {
    OBSERVER.get_or_init(|| observer);
}

/// Reports so many visited or moved items.
#[inline]
pub fn add(steps: usize) {
    if let Some(observer) = OBSERVER.get() {
        observer(steps);
    }
}

/// Reports one item. It fits `Iterator::inspect`.
#[inline]
pub fn visit<T>(_: &T) {
    add(1);
}
