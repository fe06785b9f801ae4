//! Keeps a call that repeats another call's change independent of that change.
//!
//! `crdt::Past` takes an unchanged value for a copy, and doubts it with the original. A value is no
//! copy if the command did not read its slot, or if the command's row says that callers send it.
//!
//! **Invariants.** A call sends only values that it would write without the original too.

use std::collections::BTreeSet;

use crdt::Write;
use model::{Key, UniqueId};

use super::may_be_undone;
use crate::{
    Caller, ConflictKind, Merged,
    call::rules::{CommandRules, Values},
    facts::{fact::Fact, footprint::Footprint, keys::fact_key},
    state::field,
};

/// Adds [`Fact::Sends`] to a command's sorted writes for each field in which they repeat a value.
pub(in crate::merge) fn declare(
    identity: &dyn Merged,
    (caller, rules, is_removal): (&Caller, &CommandRules, impl Fn() -> bool),
    footprint: &Footprint,
    writes: &mut Vec<Write>,
) {
    // Any other command may write a stored value again without the permission to set it.
    let sends_its_values = || rules.values == Values::SendsValues || is_removal();
    let is_sent = |Write { key, value }: &Write| {
        let (row, value) = (field::of(key), value.as_deref());
        // An addition copies the end of a grant, also of one whose replacement may be undone.
        let may_end =
            value.is_some() && row.can_end() && identity.doubts().had_grant(identity.state(), key);
        !may_end
            && (!footprint.has_read(key)
                || footprint.sent.contains(key)
                || (value.is_none() || row.can_restate(value)) && sends_its_values())
    };
    let equal = |Write { key, value }: &Write| {
        let value = value.clone();
        identity.state().get(key).iter().filter(move |side| side.value == value)
    };
    let is_item = |it: &&Write| ConflictKind::of(field::of(&it.key).tag) != ConflictKind::Unknown;
    let repeats = |write: &&Write| {
        equal(write).any(|side| match write.value {
            None => !identity.doubts().is_stable(&side.dot),
            Some(_) => may_be_undone(identity, (caller, rules.name), side),
        })
    };
    let repeated = writes.iter().filter(is_item).filter(repeats).filter(|write| is_sent(write));
    let fields = repeated.filter_map(|it| Key::account_of(&it.key).zip(Key::tag_of(&it.key)));
    for (account, tag) in BTreeSet::from_iter(fields) {
        let may_copy = |write: &Write| {
            Key::tag_of(&write.key) == Some(tag)
                && equal(write).any(|side| !identity.doubts().is_stable(&side.dot))
                && !is_sent(write)
        };
        if !writes.iter().any(may_copy) {
            let key = fact_key(account, UniqueId::root(account), Fact::Sends(tag));
            let at = writes.partition_point(|write| write.key < key);
            writes.insert(at, Write { key, value: None });
        }
    }
}
