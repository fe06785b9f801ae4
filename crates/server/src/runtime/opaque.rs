//! Hides a large type from the compiler's proofs of `Send` and `Sync`.
//!
//! In each method of a gRPC service, the compiler repeats those proofs for every `await`, through
//! all nested fields. They stop at a trait object. So a handle that many futures hold keeps its
//! large parts behind one, which takes two fifths off the time to check this crate.

use std::{borrow::Borrow, ops::Deref, sync::Arc};

/// A shared `T`, like an `Arc<T>`.
pub(crate) struct Opaque<T>(Arc<dyn Borrow<T> + Send + Sync>);

impl<T: Send + Sync + 'static> Opaque<T> {
    pub(crate) fn new(value: T) -> Self {
        Self(Arc::new(value))
    }
}

impl<T> Clone for Opaque<T> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

impl<T> Deref for Opaque<T> {
    type Target = T;

    fn deref(&self) -> &T {
        (*self.0).borrow()
    }
}
