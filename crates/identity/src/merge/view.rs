//! The state with the merge's bookkeeping, as the merge and the commands above it read it.

use std::ops::Deref;

use super::{doubt::Doubts, inbox::Inbox};
use crate::{Reader, reader::Parts};

/// A [`Reader`] that also has the doubts and the conflicts. It has all of a reader's methods, and
/// each function that takes one accepts a [`crate::Identity`].
pub trait Merged: Reader {
    #[doc(hidden)]
    fn bookkeeping(&self) -> &Bookkeeping;
}

/// The data that [`Merged`] adds.
#[derive(Clone, Debug, Default)]
pub struct Bookkeeping {
    pub(crate) doubts: Doubts,
    pub(crate) inbox: Inbox,
}

/// A [`Merged`] that borrows its parts. A running command gets one that has its footprint.
pub(super) struct Borrowed<'a>(pub(super) Parts<'a>, pub(super) &'a Bookkeeping);

impl Reader for Borrowed<'_> {
    fn parts(&self) -> Parts<'_> {
        self.0
    }
}

impl Merged for Borrowed<'_> {
    fn bookkeeping(&self) -> &Bookkeeping {
        self.1
    }
}

impl dyn Merged + '_ {
    pub(crate) fn doubts(&self) -> &Doubts {
        &self.bookkeeping().doubts
    }

    /// The open conflicts.
    pub(crate) fn inbox(&self) -> &Inbox {
        &self.bookkeeping().inbox
    }
}

impl<'a> Deref for dyn Merged + 'a {
    type Target = dyn Reader + 'a;

    #[inline]
    fn deref(&self) -> &Self::Target {
        self
    }
}
