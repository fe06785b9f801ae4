//! Finds the resolutions of a plan that IAM would refuse because of another item.
//!
//! **Invariants.** An item that waits for its entity has that entity's obstacle, so one remedy
//! covers both.

use std::collections::BTreeMap;

use crdt::Value;
use model::{Key, UniqueId};
use wire::{Message as _, v1};

use super::{
    Member,
    plan::{NO_WAY, Results, is_deletion, sound},
    selection::Outcome,
    wholes,
};
use crate::{
    ConflictKind, Merged,
    merge::{creation, inbox::Subject},
    resolution::{
        owners,
        ways::{self, Slot},
    },
    state::field::{BOUNDARY, DEFAULT_VERSION, GUARD_RAIL, GUARD_RAIL_EDGE, HEAD},
};

const FINAL: &str = "a deletion that is not doubted is final: keep the side of that deletion, and \
    then undelete the entity or create it again";
const IS_BOUNDARY: &str = "the policy to delete is a permissions boundary by another call: replace \
    or remove that boundary, and repeat the decision";
const IS_ATTACHED: &str =
    "the SCP to delete is attached by another call: detach it, and repeat the decision";
const OWNER_OPEN: &str = "it needs an entity or a credential whose existence is in a conflict \
    outside this decision: decide on that one first";

/// Replaces each outcome that cannot be applied with its obstacle. Each member has one outcome.
pub(super) fn add(identity: &dyn Merged, members: &[Member<'_>], outcomes: &mut [Outcome]) {
    block(outcomes, |key, value| lacks_way(identity, key, value));
    let results: Results = outcomes.iter().flatten().flatten().cloned().collect();
    block(outcomes, |key, value| in_use(identity, key, &results).filter(|_| value.is_none()));
    // A status waits for its key, which waits for its user.
    for _ in 0..2 {
        let by_slot = members.iter().zip(&*outcomes).filter_map(|(member, outcome)| {
            let Subject::Slot(key) = member.subject else { return None };
            Some((key, outcome.as_ref().err().copied()))
        });
        let obstacles = BTreeMap::from_iter(by_slot);
        block(outcomes, |key, value| {
            let mut open = needs(identity, key, value).into_iter();
            open.find_map(|whole| match obstacles.get(&whole) {
                _ if !may_be_absent(identity, &whole) => None,
                Some(obstacle) => *obstacle,
                None => Some(OWNER_OPEN),
            })
        });
    }
}

fn block(
    outcomes: &mut [Outcome],
    obstacle: impl Fn(&Key, Option<&Value>) -> Option<&'static str>,
) {
    for outcome in outcomes {
        let found = outcome.iter().flatten().find_map(|(key, it)| obstacle(key, it.as_ref()));
        if let Some(found) = found {
            *outcome = Err(found);
        }
    }
}

/// A part without a way can still be written together with its entity or credential.
fn lacks_way(identity: &dyn Merged, key: &Key, value: Option<&Value>) -> Option<&'static str> {
    if !creation::is_whole(key.field.tag) || has_way(identity, key, value) {
        return None;
    }
    let stored = identity.state().get(&key.to_bytes());
    let mut removals = sound(identity, key).filter(|side| side.value.is_none());
    let is_final = value.is_some() && removals.any(|it| stored.iter().any(|own| own.dot == it.dot));
    Some(if is_final { FINAL } else { NO_WAY })
}

fn has_way(identity: &dyn Merged, key: &Key, value: Option<&Value>) -> bool {
    ways::way(identity, &Slot::of(key), value.map(|value| &**value)).is_some()
}

/// Returns an obstacle if this slot makes a policy or an SCP exist that still limits a principal.
fn in_use(identity: &dyn Merged, key: &Key, results: &Results) -> Option<&'static str> {
    let own = |id, tag, qualifier| Key::new(key.account, id, tag, qualifier);
    let is_removed = |key: &Key| results.get(key) == Some(&None);
    if is_deletion(key, None) {
        let mut holders = identity.index().bounded(key.account, key.id);
        let keeps_it = |id| {
            let boundary = results.get(&own(id, BOUNDARY.tag(), ""));
            !is_removed(&own(id, HEAD.tag(), ""))
                && boundary.is_none_or(|value| named(value.as_ref()) == Some(key.id))
        };
        return holders.any(keeps_it).then_some(IS_BOUNDARY);
    }
    let organization = identity.organization().filter(|_| key.field.tag == GUARD_RAIL.tag())?;
    let places = organization.accounts().iter().map(|id| UniqueId::root(*id)).chain([key.id]);
    let mut edges = places.map(|id| own(id, GUARD_RAIL_EDGE.tag(), &key.field.qualifier));
    let is_set = |edge: &Key| identity.slot(&edge.to_bytes()).iter().any(|it| it.value.is_some());
    edges.any(|edge| is_set(&edge) && !is_removed(&edge)).then_some(IS_ATTACHED)
}

/// Returns the slots whose existence must be decided before a slot can get a value.
fn needs(identity: &dyn Merged, key: &Key, value: Option<&Value>) -> Vec<Key> {
    let slot = Slot::of(key);
    let mut all = Vec::from_iter(wholes(key));
    if value.is_some() {
        let limit = named(value).filter(|_| slot.kind == ConflictKind::Boundary);
        all.extend(limit.map(|id| Key::new(key.account, id, HEAD.tag(), "")));
        all.extend(owners(identity, key));
        let scps = identity.organization().filter(|_| slot.kind == ConflictKind::GuardRailEdge);
        let scps = scps.map(|organization| organization.entity());
        all.extend(scps.map(|it| Key::new(it.account, it.id, GUARD_RAIL.tag(), slot.qualifier())));
    } else if has_way(identity, key, None) && !is_default_version(identity, &slot) {
        all.clear();
    }
    all
}

fn is_default_version(identity: &dyn Merged, slot: &Slot<'_>) -> bool {
    slot.kind == ConflictKind::PolicyVersion
        && identity.read(&DEFAULT_VERSION, slot.entity).may().any(|it| it.text == slot.qualifier())
}

/// Returns true if a slot is in conflict, and one of its sides is a removal.
fn may_be_absent(identity: &dyn Merged, key: &Key) -> bool {
    identity.slot(&key.to_bytes()).iter().any(|side| side.value.is_none())
        && identity.inbox().id_of(&Subject::Slot(key.clone())).is_some()
}

/// Returns the policy that a boundary's value names.
fn named(value: Option<&Value>) -> Option<UniqueId> {
    v1::Text::decode(&**value?).ok()?.text.parse().ok()
}
