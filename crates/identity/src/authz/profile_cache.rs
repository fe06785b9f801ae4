//! The node's cache of profiles, as the core sees it.
//!
//! **Invariants.** A cache serves one state, because a profile names a position in that state's
//! changes. The cache changes the cost of a call, and not its writes.

use std::{fmt, panic::AssertUnwindSafe, sync::Arc};

use crate::{Accounts, Profile, Reader};

/// Keeps profiles between calls.
pub trait ProfileCache: Send + Sync {
    /// Returns a profile that describes `identity`, for the principal with this ARN or unique id.
    fn profile(
        &self,
        identity: &dyn Reader,
        accounts: &Accounts,
        name: &str,
    ) -> Option<Arc<Profile>>;
}

/// A state's cache, if it has one.
#[derive(Default)]
pub(crate) struct Attached(AssertUnwindSafe<Option<Arc<dyn ProfileCache>>>);

impl Attached {
    pub(crate) fn new(cache: Arc<dyn ProfileCache>) -> Self {
        Self(AssertUnwindSafe(Some(cache)))
    }

    /// Returns the cache for a state that replaces its owner, and continues the owner's positions.
    pub(crate) fn handed_over(&self) -> Self {
        Self(AssertUnwindSafe(self.0.clone()))
    }

    pub(super) fn get(&self) -> Option<&dyn ProfileCache> {
        self.0.as_deref()
    }
}

/// A copy of a state has changes of its own, so it gets no cache.
impl Clone for Attached {
    fn clone(&self) -> Self {
        Self::default()
    }
}

/// Blank, because a cache is no part of a state.
impl fmt::Debug for Attached {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Attached")
    }
}
