//! Finds the results of a decision that undo a revocation.
//!
//! **Invariants.** The lists err towards a warning: a replaced document or password counts as a
//! revocation.

use std::{
    cell::LazyCell,
    collections::{BTreeMap, BTreeSet},
};

use crdt::{Dot, Value};
use model::{Key, UniqueIdKind};
use wire::{transaction::Meta, v1};

use super::{Decision, Member, Race, count, doubted, plan::Results, targets, wholes};
use crate::{
    ConflictKind, Merged,
    merge::{creation, inbox::Subject, revocations::access},
    recycle_bin::{entries::Bin, raced::bears_on_access},
    resolution::{caller, side::is_credential, ways::Slot},
    state::{
        field::{self, HEAD, NAME, USER_DISABLED},
        index::call_kind::NOT_FOUND,
    },
};

/// The most items that each list names.
const LISTED_MAX: usize = 20;

pub(super) fn of(
    identity: &dyn Merged,
    (members, decision): (&[Member<'_>], Decision),
    results: &Results,
) -> v1::PreviewWarnings {
    let mut undone = BTreeMap::new();
    for member in members {
        let Subject::Slot(key) = member.subject else { continue };
        let is_deleted = wholes(key).any(|whole| results.get(&whole) == Some(&None));
        let Some(value) = results.get(key).filter(|_| !is_deleted) else { continue };
        let call = revocation(identity, (member.race, decision), key, value.as_ref());
        undone.extend(call.map(|call| (key.clone(), call)));
        undone.extend(left_behind(identity, (member.race, decision), key, value.is_some()));
    }
    let keys = BTreeSet::from_iter(undone.keys().cloned());
    let returning = keys
        .iter()
        .filter(|key| lets_in(key) && !creation::comes_with_whole(identity, key, results));
    let returning = returning.map(|key| {
        let slot = Slot::of(key);
        match matches!(slot.kind, ConflictKind::UserDisabled | ConflictKind::AccessKeyStatus) {
            true => format!("{}, enabled again", targets::entity(identity, slot.entity)),
            false => targets::words(identity, key),
        }
    });
    let calls = targets::without_parts(&keys).filter_map(|key| {
        let (dot, meta) = undone.get(key)?;
        let (call, person) = (caller::call(meta), caller::person(identity, key.account, meta));
        Some(format!(
            "{}: {call} by {person}, at node {}",
            targets::words(identity, key),
            dot.actor
        ))
    });
    let ((returning_count, returning), (undone_count, undone)) = (first(returning), first(calls));
    v1::PreviewWarnings { returning_count, returning, undone_count, undone }
}

/// Returns a call that may give less access than the value which a decision puts in its place.
fn revocation<'a>(
    identity: &'a dyn Merged,
    (race, decision): (Race<'a>, Decision),
    key: &Key,
    value: Option<&Value>,
) -> Option<(&'a Dot, &'a Meta)> {
    use ConflictKind::{Description, GuardRailTag, Name, Path, Tag};
    // A condition can read these in either direction, so every change would count.
    if [Description, GuardRailTag, Name, Path, Tag].contains(&ConflictKind::of(key.field.tag)) {
        return None;
    }
    let value = value.map(|value| &**value);
    let widens = |from: Option<&[u8]>| {
        creation::is_whole(key.field.tag) && from.is_none() && value.is_some() && lets_in(key)
            || access::widens(identity, key, [from, value])
    };
    let own = doubted(identity, key).map(|(side, _)| side);
    let overruled = match (race, decision) {
        (Race::Calls(sides), _) => Vec::from_iter(sides),
        (_, Decision::Keep) => {
            let bytes = key.to_bytes();
            let mut all = own.flat_map(|side| identity.doubts().doubters(&bytes, &side.dot));
            let record = LazyCell::new(|| {
                let record = Bin::new(identity, key.account).revocations(key.id);
                let tag = if key.field.tag == HEAD.tag() { NAME.tag() } else { key.field.tag };
                record.of(tag, &key.field.qualifier)
            });
            let missed = all.find(|it| {
                it.meta.call.action.ends_with(NOT_FOUND)
                    || record.iter().any(|own| own.is_of_namesake && own.entry.dot == it.dot)
            });
            return missed.filter(|_| widens(None)).map(|it| (&it.dot, &*it.meta));
        }
        _ => own.collect(),
    };
    let last = overruled.into_iter().rfind(|side| widens(side.value.as_deref()))?;
    Some((&last.dot, &last.meta))
}

/// Returns the restrictions that stay with an entity while another gets its name.
fn left_behind<'a>(
    identity: &'a dyn Merged,
    (race, decision): (Race<'a>, Decision),
    key: &Key,
    has_value: bool,
) -> Vec<(Key, (&'a Dot, &'a Meta))> {
    let (bin, bytes, tag) = (Bin::new(identity, key.account), key.to_bytes(), key.field.tag);
    let (holders, calls) = match (race, decision) {
        (Race::Doubt, Decision::Keep) if tag == NAME.tag() && has_value => {
            let own = doubted(identity, key).map(|(side, _)| side.dot);
            let calls = own.flat_map(|dot| identity.doubts().doubters(&bytes, &dot));
            let holders = bin.former_holders(key.id).into_iter().map(|(id, _)| id);
            (Vec::from_iter(holders), Vec::from_iter(calls.map(|it| (&it.dot, &*it.meta))))
        }
        (Race::Calls(sides), _)
            if tag == HEAD.tag() && !has_value && bin.namesakes(key.id).len() > 1 =>
        {
            (vec![key.id], sides.iter().map(|it| (&it.dot, &*it.meta)).collect())
        }
        (Race::Doubt | Race::Calls(_) | Race::Other, _) => return Vec::new(),
    };
    let mut found = Vec::new();
    for (holder, call) in holders.iter().flat_map(|id| calls.iter().map(move |it| (*id, *it))) {
        let written = targets::written_by(identity, call.0, bin.entity(holder)).into_iter();
        found.extend(written.filter(|it| may_restrict(identity, it, call.0)).map(|it| (it, call)));
    }
    found
}

/// A kept user stays disabled, and a removal has a warning of its own.
fn may_restrict(identity: &dyn Merged, key: &Key, call: &Dot) -> bool {
    let (row, sides) = (field::rules(key.field.tag), identity.state().get(&key.to_bytes()));
    bears_on_access(key)
        && !row.identifies()
        && row.tag != USER_DISABLED.tag()
        && sides.iter().all(|side| side.dot != *call || side.value.is_some())
        && (!row.is_link() || access::limits(identity, key, Some(&[])))
}

/// Returns true if a slot decides whether a principal or a credential authenticates.
fn lets_in(key: &Key) -> bool {
    use ConflictKind::{AccessKeyStatus, CredentialStatus, Existence, MfaOwner, UserDisabled};
    use UniqueIdKind::{Instance, OidcProvider, Role, SamlProvider, User};
    let kind = ConflictKind::of(key.field.tag);
    let acts = matches!(key.id.kind(), Some(User | Role | Instance | OidcProvider | SamlProvider));
    kind == Existence && acts
        || matches!(kind, AccessKeyStatus | CredentialStatus | MfaOwner | UserDisabled)
        || is_credential(key)
}

/// Returns the number of lines, and the first of them.
fn first(lines: impl Iterator<Item = String>) -> (u32, Vec<String>) {
    let lines = BTreeSet::from_iter(lines);
    (count(lines.len()), lines.into_iter().take(LISTED_MAX).collect())
}
