//! Keeps an update in force where it finds no difference at its node.
//!
//! **Invariants.** The update repeats a write only if its caller could make that write itself.

use std::collections::BTreeMap;

use crdt::Write;
use model::{Key, UniqueId, UniqueIdKind};
use policy::ContextValue;
use wire::v1::BinCause;

use super::Job;
use crate::{
    Error,
    authz::authorize::demand_entity,
    call::{decisions::has_optional, writes::Writes},
    iam::timed::is_grant_write,
    merge::revocations::access,
    recycle_bin::{entries::Bin, parts::slot, revocations::Removal},
    resolution,
    state::{
        entity::Entity,
        field::{self, HEAD, MEMBERSHIP},
        index::{bin_topics::name_in, differ},
    },
};

/// The most earlier removals that one update repeats. The next one continues.
const OMITTED_MAX: usize = 500;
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
        // An update leaves unlisted grants.
        let has_all = field::of(&key).is_bin_part()
            && (!doubts.had_grant(identity.state(), &key) || doubts.was_permanent(&key))
            && is_in_dump(&slot);
        let agrees = writes.get(&key).map_or(has_all && value.is_none(), |own| *own == value);
        (agrees && !differ(sides) && slot.field.tag != HEAD.tag()).then_some(())?;
        let group =
            slot.field.qualifier.parse().ok().filter(|_| slot.field.tag == MEMBERSHIP.tag());
        let on = Entity { id: group.unwrap_or(entity.id), ..entity };
        let actions = resolution::actions(identity, &slot, value.as_deref())?;
        actions
            .iter()
            .all(|action| has_optional(identity, || demand(job, action, on)))
            .then_some(())?;
        // The update stays doubted with that write, but a rejection upholds its revocations.
        let sources = sides.iter().map(|side| (side.dot.actor, side.dot.counter));
        identity.with_footprint(|footprint| footprint.sources.extend(sources));
        Some(Write { key, value })
    };
    let prefix = Key::entity_prefix(entity.account, entity.id);
    identity.state().range(&prefix).filter_map(|(key, _)| repeat(key)).collect()
}

/// Repeats the removal of each omitted permission that an undelete or an undo could give back.
pub(super) fn revoke_omitted(
    Job { identity, ctx, .. }: Job<'_>,
    entity: Entity,
    writes: &mut Writes,
) {
    let (bin, author) = (Bin::new(identity, entity.account), ctx.caller.unique_id());
    let is_omitted = |key: &Key, value: &[u8]| {
        let (row, name) = (field::rules(key.field.tag), &*key.field.qualifier);
        let has = |name: &str| {
            let key = Key::new(key.account, key.id, row.tag, name).to_bytes();
            writes.get(&key).is_some() || identity.slot(&key).iter().any(|it| it.value.is_some())
        };
        // The dump may list the present holder of a deleted target's name.
        let target = name.parse().ok().filter(|_| row.is_link());
        let namesake = target.and_then(|id: UniqueId| {
            identity.find(entity.account, id.kind()?, name_in(&bin.arn(id)))
        });
        row.is_bin_part()
            && is_in_dump(key)
            && !is_grant_write(&key.to_bytes(), Some(value))
            && !has(name)
            && !namesake.is_some_and(|it| has(it.id.as_str()))
            && access::may_grant(identity, key, Some(value))
    };
    let omitted = identity.without_copying(|| {
        let record = bin.revocations(entity.id);
        let mut last = BTreeMap::new();
        let mut all = Vec::from_iter(record.all().filter(|it| !it.is_of_namesake));
        all.sort_by_key(|it| it.entry.rank());
        for it in all.into_iter().filter(|it| it.part.value.is_some() || it.entry.author == author)
        {
            last.insert(slot(&it.part), it);
        }
        let key = |((tag, name), it): ((u32, &str), &Removal)| {
            let key = Key::new(entity.account, entity.id, tag.try_into().ok()?, name);
            // The author's own import is already on record as a revocation.
            let is_final =
                it.entry.author == author && it.entry.stored.cause() == BinCause::Revocation;
            (!is_final && is_omitted(&key, it.part.value.as_deref()?)).then_some(key)
        };
        Vec::from_iter(last.into_iter().filter_map(key).take(OMITTED_MAX))
    });
    omitted.iter().for_each(|key| writes.put_bytes(key, None));
}

/// A dump has only the tags of users and roles.
fn is_in_dump(slot: &Key) -> bool {
    slot.field.tag != field::TAG.tag()
        || matches!(slot.id.kind(), Some(UniqueIdKind::User | UniqueIdKind::Role))
}

/// Returns the action with which the caller could take access from the entity. An update by such a
/// caller races with concurrent changes, even if the entity matches. Any other caller only reads.
pub(super) fn permitted_removal(job: Job<'_>, entity: Entity, word: &str) -> Option<String> {
    let action = match entity.id.kind() {
        Some(UniqueIdKind::Policy) => "iam:SetDefaultPolicyVersion".to_owned(),
        Some(UniqueIdKind::InstanceProfile) => "iam:RemoveRoleFromInstanceProfile".to_owned(),
        Some(_) | None => format!("iam:Detach{word}Policy"),
    };
    demand(job, &action, entity).is_ok().then_some(action)
}

fn demand(Job { identity, ctx, .. }: Job<'_>, action: &str, on: Entity) -> Result<(), Error> {
    let keys = UNKNOWN_KEYS.map(|key| (key.to_owned(), ContextValue::Unknown));
    demand_entity(identity, ctx, action, on, keys.into())
}
