//! Keeps an update in force where it finds no difference at its node.
//!
//! **Invariants.** The update repeats a write only if its caller could make that write itself.

use crdt::Write;
use model::{Key, UniqueIdKind};
use policy::ContextValue;

use super::Job;
use crate::{
    authz::authorize::demand_entity,
    call::writes::Writes,
    resolution,
    state::{
        entity::Entity,
        field::{self, HEAD, MEMBERSHIP},
        index::differ,
    },
};

/// The condition keys that only the IAM calls for these writes supply.
const UNKNOWN_KEYS: [&str; 3] = ["iam:PolicyARN", "iam:PermissionsBoundary", "aws:TagKeys"];

/// Returns the unstable writes of other callers with which the dump agrees.
pub(super) fn repeated(
    job @ Job { identity, ctx, .. }: Job<'_>,
    entity: Entity,
    writes: &Writes,
) -> Vec<Write> {
    let doubts = identity.doubts();
    let repeat = |key: Box<[u8]>| {
        let (sides, slot) = (identity.slot(&key), Key::from_bytes(&key).ok()?);
        let mut unstable = sides.iter().filter(|side| !doubts.is_stable(&side.dot));
        let value = unstable.find(|it| it.meta.call.author != ctx.caller.author())?.value.clone();
        // An update leaves unlisted grants, and a dump has only the tags of users and roles.
        let has_all = field::of(&key).is_bin_part()
            && !doubts.had_grant(identity.state(), &key)
            && (slot.field.tag != field::TAG.tag()
                || matches!(slot.id.kind(), Some(UniqueIdKind::User | UniqueIdKind::Role)));
        let agrees = writes.get(&key).map_or(has_all && value.is_none(), |own| *own == value);
        (agrees && !differ(sides) && slot.field.tag != HEAD.tag()).then_some(())?;
        let group =
            slot.field.qualifier.parse().ok().filter(|_| slot.field.tag == MEMBERSHIP.tag());
        let on = Entity { id: group.unwrap_or(entity.id), ..entity };
        let actions = resolution::actions(identity, &slot, value.as_deref())?;
        actions.iter().all(|action| is_permitted(job, action, on)).then_some(())?;
        // The update stays doubted with that write, but a rejection upholds its revocations.
        let sources = sides.iter().map(|side| (side.dot.actor, side.dot.counter));
        identity.with_footprint(|footprint| footprint.sources.extend(sources));
        Some(Write { key, value })
    };
    let prefix = Key::entity_prefix(entity.account, entity.id);
    identity.state().range(&prefix).filter_map(|(key, _)| repeat(key)).collect()
}

/// Returns the action with which the caller could take access from the entity. An update by such a
/// caller races with concurrent changes, even if the entity matches. Any other caller only reads.
pub(super) fn permitted_removal(job: Job<'_>, entity: Entity, word: &str) -> Option<String> {
    let action = match entity.id.kind() {
        Some(UniqueIdKind::Policy) => "iam:SetDefaultPolicyVersion".to_owned(),
        Some(UniqueIdKind::InstanceProfile) => "iam:RemoveRoleFromInstanceProfile".to_owned(),
        Some(_) | None => format!("iam:Detach{word}Policy"),
    };
    is_permitted(job, &action, entity).then_some(action)
}

fn is_permitted(Job { identity, ctx, .. }: Job<'_>, action: &str, on: Entity) -> bool {
    let keys = UNKNOWN_KEYS.map(|key| (key.to_owned(), ContextValue::Unknown));
    demand_entity(identity, ctx, action, on, keys.into()).is_ok()
}
