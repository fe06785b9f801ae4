//! The transactions that became doubted by the last one, for the change feed and for caches.

use std::fmt;

use crdt::{Dot, Name};
use wire::transaction::Meta;

use super::Doubts;

#[derive(Clone, Default)]
pub(super) struct NewlyDoubted {
    pub(super) dots: Vec<Name>,
    pub(super) has_brief_issue: bool,
}

/// Blank, because the order of arrival is no part of a state.
impl fmt::Debug for NewlyDoubted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("NewlyDoubted")
    }
}

impl Doubts {
    /// Returns the transactions that got their first doubter in the last [`Self::learn`].
    pub(crate) fn newly_doubted(&self) -> impl Iterator<Item = (Dot, &Meta)> {
        let with_meta =
            |dot: &Name| Some((Dot::new(dot.0, dot.1), &*self.unsettled.get(dot)?.meta));
        self.newly.dots.iter().filter_map(with_meta)
    }
}
