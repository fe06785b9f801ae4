//! Keeps a call that repeats another author's change independent of that change.
//!
//! `crdt::Past` takes an unchanged value for a copy, and doubts it with the original. Rejecting the
//! original would then undo the repetition too, although its caller sent the value itself.
//!
//! **Invariants.** A call restates only values that it would write without the original too.

use crdt::Write;
use model::{Key, KeyRef, UniqueId, UniqueIdKind};

use crate::merge::{fact::Fact, record::FEATURE_LEVEL, reliance::fact_key};
use crate::{Caller, Command, Identity, iam::timed::is_grant_write, state::field};

/// Adds [`Fact::Restates`] to a command's sorted writes if one of them repeats another author's.
pub(crate) fn declare(
    identity: &Identity,
    caller: &Caller,
    command: &Command,
    writes: &mut Vec<Write>,
) {
    let own = || writes.iter().filter(|write| is_restatable(write));
    let is_repeated = |it: &Write| is_others_write(identity, caller, &it.key, it.value.as_deref());
    // If the grant turns out not to have been replaced, an addition would have kept its end.
    let may_end =
        |it: &Write| it.value.is_some() && identity.doubts().had_grant(identity.state(), &it.key);
    if own().any(is_repeated) && command.sends_its_values() && !own().any(may_end) {
        let account = writes.first().and_then(|write| Key::account_of(&write.key));
        let Some(account) = account else { return };
        let key = fact_key(account, UniqueId::root(account), Fact::Restates);
        let at = writes.partition_point(|write| write.key < key);
        writes.insert(at, Write { key, value: None });
    }
}

/// Returns true if another author wrote this value to a slot, and may yet be doubted. Below
/// feature level 4 it returns false.
pub(crate) fn is_others_write(
    identity: &Identity,
    caller: &Caller,
    key: &[u8],
    value: Option<&[u8]>,
) -> bool {
    identity.feature_level() >= FEATURE_LEVEL
        && identity.state().get(key).iter().any(|side| {
            side.value.as_deref() == value
                && !identity.doubts().is_stable(&side.dot)
                && side.meta.call.author != caller.author()
        })
}

/// Returns true for a write that [`Fact::Restates`] covers. A change here is a new merge rule.
pub(in crate::merge) fn is_restatable(Write { key, value }: &Write) -> bool {
    let Ok(KeyRef { id, tag, .. }) = KeyRef::from_bytes(key) else { return false };
    let value = value.as_deref();
    // An addition copies the end of a grant.
    field::rules(tag).can_restate(value) && !is_grant_write(key, value)
        || value.is_none() && id.kind() == Some(UniqueIdKind::AccessKey)
}
