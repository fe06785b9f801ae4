//! The writes that a transaction of feature level 4 restates.

use crdt::Write;
use model::{KeyRef, UniqueIdKind};

use crate::{iam::timed::is_grant_write, state::field};

/// Returns true for a write that `Fact::Restates` covers. A change here is a new merge rule.
pub(crate) fn is_restatable(Write { key, value }: &Write) -> bool {
    let Ok(KeyRef { id, tag, .. }) = KeyRef::from_bytes(key) else { return false };
    let value = value.as_deref();
    // An addition copies the end of a grant.
    field::rules(tag).can_restate(value) && !is_grant_write(key, value)
        || value.is_none() && id.kind() == Some(UniqueIdKind::AccessKey)
}
