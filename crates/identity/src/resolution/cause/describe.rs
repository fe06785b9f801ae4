//! Describes a group of conflicts by the calls behind them.

use std::collections::{BTreeMap, BTreeSet};

use crdt::{Dot, Name, Sibling};
use model::{AccountId, Key};
use wire::{transaction::Meta, v1};

use super::{Member, Race, Selection, count, doubted, name, selection::own_writes, slots, targets};
use crate::{
    Merged,
    merge::inbox::Subject,
    resolution::{caller, show, ways::Slot, withheld::withholds_access},
    state::field::HEAD,
};

/// The most lines of changes, and the most lines of doubted calls.
const CALLS_MAX: usize = 100;
/// The most targets that one line names.
const TARGETS_MAX: usize = 3;

/// Lists only the selected calls of a doubt. Returns `None` if there are no conflicts.
pub(super) fn describe(
    identity: &dyn Merged,
    group: &[Member<'_>],
    selection: &Selection,
) -> Option<v1::ConflictCause> {
    let first = group.first()?;
    let is_one = group.iter().all(|member| member.cause == first.cause);
    let keys = group.iter().flat_map(|member| slots(identity, member.subject));
    let keys = Vec::from_iter(BTreeSet::from_iter(keys));
    let changes = match first.race {
        Race::Doubt => changes(identity, first.account, &keys),
        Race::Calls(sides) if is_one => {
            (0..sides.len()).filter_map(|index| side(identity, group, index)).collect()
        }
        Race::Calls(_) | Race::Other => {
            let keys = keys
                .iter()
                .filter(|key| key.field.tag != HEAD.tag() || matches!(first.race, Race::Calls(_)));
            let sides = keys
                .flat_map(|key| identity.slot(&key.to_bytes()).iter().map(move |side| (key, side)));
            let selected = sides.filter(|(_, side)| selection.has(side));
            lines(identity, first.account, selected.map(|(key, side)| (Some(key), side))).0
        }
    };
    let doubted = keys.iter().flat_map(|key| {
        let own = BTreeSet::from_iter(own_writes(identity, key).iter().map(|it| name(&it.dot)));
        let sides = doubted(identity, key).map(|(side, _)| side);
        sides.map(move |side| (own.contains(&name(&side.dot)).then_some(key), side))
    });
    let (doubted_calls, doubted_call_count) =
        lines(identity, first.account, doubted.filter(|(_, side)| selection.has(side)));
    let kinds = group.iter().filter_map(|member| identity.inbox().kind_of(member.subject));
    Some(v1::ConflictCause {
        id: if is_one { first.cause.to_string() } else { String::new() },
        account_id: first.account.to_string(),
        kind: first.race.word().to_owned(),
        changes,
        doubted_calls,
        doubted_call_count,
        conflict_count: count(group.len()),
        withholding_count: count(kinds.filter(|kind| withholds_access(*kind)).count()),
    })
}

/// Lists the changes that doubt the writes to these slots.
fn changes(identity: &dyn Merged, account: AccountId, keys: &[Key]) -> Vec<v1::CauseCall> {
    let mut all = BTreeMap::new();
    for key in keys {
        for (side, _) in doubted(identity, key) {
            for change in identity.doubts().doubters(&key.to_bytes(), &side.dot) {
                let (_, writes) = all.entry(name(&change.dot)).or_insert((change, Vec::new()));
                writes.push((key, side));
            }
        }
    }
    let listed = all.values().take(CALLS_MAX).map(|(change, writes)| {
        let targets = targets::of_change(identity, change, writes);
        line(identity, account, (&change.dot, &change.meta), targets)
    });
    listed.collect()
}

/// Describes one side of a race, with the value that it gives each item.
fn side(identity: &dyn Merged, group: &[Member<'_>], index: usize) -> Option<v1::CauseCall> {
    let mut sides = BTreeMap::new();
    for member in group {
        if let (Subject::Slot(key), Race::Calls(all)) = (member.subject, member.race) {
            sides.insert(key.clone(), all.get(index)?);
        }
    }
    let keys = BTreeSet::from_iter(sides.keys().cloned());
    let with_value = |key: &Key| {
        let (side, slot) = (sides.get(key)?, Slot::of(key));
        // A call that changes an entity writes its existence again.
        let is_kept = key.field.tag == HEAD.tag() && side.value.is_some();
        let changes = is_kept.then(|| targets::changes_of(identity, &side.dot, slot.entity));
        let (value, _) = show::value(identity, &slot, side.value.as_deref());
        Some(match changes.unwrap_or_default().first() {
            Some(change) => format!("{}: changed", targets::words(identity, change)),
            None => format!("{}: {value}", targets::words(identity, key)),
        })
    };
    let (key, Sibling { dot, meta, value: _ }) = sides.first_key_value()?;
    let targets = targets::without_parts(&keys).filter_map(with_value).collect();
    Some(line(identity, key.account, (dot, meta), targets))
}

/// Returns one line for each caller, action and node, and the number of calls. A write without a
/// key only re-asserts its slot.
fn lines<'a>(
    identity: &dyn Merged,
    account: AccountId,
    writes: impl Iterator<Item = (Option<&'a Key>, &'a Sibling<Meta>)>,
) -> (Vec<v1::CauseCall>, u32) {
    let mut all = BTreeMap::new();
    for (key, side) in writes {
        let call = &side.meta.call;
        let like =
            (call.author.principal, caller::holder(&side.meta), &call.action, side.dot.actor);
        let (first, dots, keys) =
            all.entry(like).or_insert((side, BTreeSet::<Name>::new(), BTreeSet::new()));
        *first = std::cmp::min_by_key(*first, side, |it| it.meta.hlc);
        dots.insert(name(&side.dot));
        keys.extend(key.cloned());
    }
    let listed = all.values().take(CALLS_MAX).map(|(first, dots, keys)| v1::CauseCall {
        count: count(dots.len()),
        ..line(identity, account, (&first.dot, &first.meta), targets::of_slots(identity, keys))
    });
    (listed.collect(), count(all.values().map(|(_, dots, _)| dots.len()).sum()))
}

fn line(
    identity: &dyn Merged,
    account: AccountId,
    (dot, meta): (&Dot, &Meta),
    mut targets: Vec<String>,
) -> v1::CauseCall {
    let (holder, target_count) = (caller::holder(meta), count(targets.len()));
    let assumed_by = holder.and_then(|holder| holder.assumed_by);
    targets.sort();
    targets.truncate(TARGETS_MAX);
    v1::CauseCall {
        node: dot.actor.0,
        author: caller::author(identity, account, meta),
        action: show::cut(&meta.call.action),
        at_ms: meta.hlc.ms(),
        count: 1,
        call: caller::call(meta),
        person: caller::person(identity, account, meta),
        session_name: holder.map(|holder| show::cut(&holder.name)).unwrap_or_default(),
        assumed_by: assumed_by
            .map(|id| caller::principal(identity, account, id))
            .unwrap_or_default(),
        targets,
        target_count,
    }
}
