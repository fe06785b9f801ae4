//! Adds a bin entry to each transaction that removes a part, renames an entity or disables a user.
//!
//! **Invariants.** An entry holds no credential. It never makes a transaction too large, and
//! the transaction does not depend on the values that it copies.

use std::collections::BTreeSet;

use crdt::{Sibling, Write};
use model::{Key, KeyRef, UniqueId, UniqueIdKind};
use policy::Effect;
use wire::{
    Message as _,
    transaction::{Meta, TRANSACTION_BYTES_MAX, WRITES_MAX, encode_dot},
    v1,
};

use super::entries::{self, Bin, Presence};
use crate::{
    Ctx, Merged,
    call::rules::{CommandRules, Values},
    iam::inline,
    merge::revocations::access::has,
    state::{
        entity::Entity,
        field,
        index::{bin_topics, differ},
    },
};

/// The kinds that can come back. Each has links only to earlier ones.
pub(crate) const KINDS: [UniqueIdKind; 5] = {
    use UniqueIdKind::{Group, InstanceProfile, Policy, Role, User};
    [Policy, Group, User, Role, InstanceProfile]
};
/// Room for a transaction's header, and for the framing of each write.
const HEADER_BYTES: usize = 16 << 10;
const FRAME_BYTES: usize = 12;

/// Adds the entry to a command's sorted writes. `missed` has the parts that it did not find.
/// `repeated` has its writes to deleted namesakes, which the entry's names already cover.
pub(crate) fn add(
    (identity, ctx): (&dyn Merged, &Ctx<'_>),
    rules: &CommandRules,
    (missed, repeated): (Vec<v1::BinPart>, &[Write]),
    writes: &mut Vec<Write>,
) {
    let (cause, account) = (rules.bin, ctx.caller.account);
    let mut entry = v1::BinEntry { cause: cause.into(), parts: missed, ..Default::default() };
    let mut slots = BTreeSet::new();
    let is_decision = rules.values == Values::Resolves;
    let is_own = |it: &&Write| repeated.binary_search_by(|other| other.key.cmp(&it.key)).is_err();
    for Write { key, .. } in writes.iter().filter(|write| write.value.is_none()).filter(is_own) {
        let Ok(KeyRef { account: own, id, tag, .. }) = KeyRef::from_bytes(key) else { continue };
        if own != account || !id.kind().is_some_and(|kind| KINDS.contains(&kind)) {
            continue;
        }
        if is_decision && is_on_record(identity, key) || is_own_hold(identity, ctx, cause, key) {
            continue;
        }
        if field::rules(tag).is_bin_part() {
            slots.insert(key.clone());
        } else if tag != field::HEAD.tag() || !identity.may_exist(Entity { account, id }) {
            // A repeated deletion is among the missed parts.
        } else if bin_topics::is_deletion(cause) {
            let entity = Entity { account, id };
            (entry.entity, entry.arn) = (id.to_string(), identity.face(entity).arn.to_string());
            slots.extend(recorded(identity, entity, |row| !row.is_link()));
        } else {
            // A decision also removes the values that raced the deletion, such as a trust policy.
            let definition = recorded(identity, Entity { account, id }, |row| !row.is_bin_part());
            let is_stored =
                |key: &[u8]| identity.state().get(key).iter().any(|it| it.value.is_some());
            slots.extend(definition.into_iter().filter(|key| is_stored(key)));
            slots.insert(field::NAME.key(account, id));
        }
    }
    let found = Vec::from_iter(slots.iter().filter_map(|key| part(identity, key)));
    let disables = if is_decision { Vec::new() } else { disables(identity, writes) };
    let is_harmless = !(found.is_empty() && disables.is_empty())
        && entry.parts.iter().all(|missed| {
            found.iter().any(|it| it.tag == missed.tag) && !missed.holder.starts_with('*')
        })
        && only_allow(Bin::new(identity, account), &found);
    entry.parts.extend(found.into_iter().chain(disables));
    if entry.entity.is_empty() && !is_decision && identity.merges_by_name() {
        let renamed = writes.iter().find_map(|write| renamed(identity, write));
        entry.entity.extend(renamed.as_ref().map(UniqueId::as_str));
    }
    if entry.parts.is_empty() && entry.entity.is_empty() {
        return;
    }
    // A decision means the entity that it shows, and no namesake.
    if !is_decision {
        entry.names = names(Bin::new(identity, account), &entry);
    }
    // The first piece of a deletion shows whether it removed a membership.
    entry.parts.sort_by_key(|part| part.tag != u32::from(field::MEMBERSHIP.tag()));
    let reductions: [fn(&mut v1::BinEntry); 4] =
        [|_| (), drop_user_names, drop_members, drop_values];
    for reduce in reductions {
        reduce(&mut entry);
        let added = entries::store(
            identity,
            ctx,
            &entry,
            if is_harmless { entries::ONLY_ALLOWS } else { "" },
        );
        if fits(writes, &added) {
            writes.extend(added);
            return writes.sort_by(|one, other| one.key.cmp(&other.key));
        }
    }
}

/// Returns the names of the entities that an entry names by id. A deletion has only its own.
fn names(bin: Bin<'_>, entry: &v1::BinEntry) -> Vec<v1::BinName> {
    let ends = entry.parts.iter().flat_map(|it| [&it.holder, &it.target]);
    let ids = BTreeSet::from_iter(ends.filter(|_| entry.arn.is_empty()).chain([&entry.entity]));
    let of = |id: &String| {
        let names = id.parse().map(|id| bin.present_names(id)).unwrap_or_default();
        Vec::from_iter(names.into_iter().map(|name| v1::BinName { id: id.clone(), name }))
    };
    ids.into_iter().flat_map(of).collect()
}

/// Returns the entity whose name or external id a write replaces.
fn renamed(identity: &dyn Merged, Write { key, value }: &Write) -> Option<UniqueId> {
    let tag = Key::tag_of(key)?;
    (tag == field::NAME.tag() || tag == field::EXTERNAL_ID.tag()).then_some(())?;
    let KeyRef { account, id, .. } = KeyRef::from_bytes(key).ok()?;
    let mut sides = identity.state().get(key).iter();
    let is_replaced = sides.any(|side| side.value.is_some() && side.value != *value);
    let counts = id.kind().is_some_and(|kind| KINDS.contains(&kind));
    (is_replaced && counts && identity.may_exist(Entity { account, id })).then_some(id)
}

/// Returns a part for each existing user that the writes disable.
fn disables(identity: &dyn Merged, writes: &[Write]) -> Vec<v1::BinPart> {
    let part = |Write { key, value }: &Write| {
        value.as_ref().filter(|_| Key::tag_of(key) == Some(field::USER_DISABLED.tag()))?;
        let (KeyRef { account, id, tag, qualifier }, sides) =
            (KeyRef::from_bytes(key).ok()?, identity.slot(key));
        // A directory repeats a deactivation for as long as it knows the user.
        let is_stable =
            |it: &Sibling<Meta>| it.value.is_some() && identity.doubts().is_stable(&it.dot);
        (identity.may_exist(Entity { account, id }) && !sides.iter().any(is_stable)).then(|| {
            let (holder, qualifier) = (id.to_string(), qualifier.to_owned());
            v1::BinPart { holder, tag: tag.into(), qualifier, ..Default::default() }
        })
    };
    writes.iter().filter_map(part).collect()
}

/// Returns true if a command releases its own hold, which was never a part of the entity.
fn is_own_hold(identity: &dyn Merged, ctx: &Ctx<'_>, cause: v1::BinCause, key: &[u8]) -> bool {
    let sides = identity.slot(key);
    let is_own = |it: &Sibling<Meta>| {
        inline::is_hold(key, it.value.as_deref())
            && it.meta.call.author.principal == ctx.caller.unique_id()
    };
    !bin_topics::is_deletion(cause) && !sides.is_empty() && sides.iter().all(is_own)
}

/// Returns true if earlier calls removed a slot's sound value. A decision only confirms that.
fn is_on_record(identity: &dyn Merged, key: &[u8]) -> bool {
    let mut values = identity.slot(key).iter().filter(|side| side.value.is_some());
    identity.state().get(key).iter().all(|side| side.value.is_none())
        && values.all(|side| identity.doubts().doubter(key, &side.dot).is_none())
}

/// Returns true if each part is a policy or links to an existing group or policy, with no `Deny`.
fn only_allow(bin: Bin<'_>, parts: &[v1::BinPart]) -> bool {
    let mut checked = BTreeSet::new();
    parts.iter().all(|part| {
        let row = field::rules(part.tag.try_into().unwrap_or_default());
        if let Some(id) = part.target.parse().ok().filter(|_| row.can_end()) {
            return !checked.insert(id)
                || bin.presence(id) == Presence::Live(bin.entity(id))
                    && !bin.target_may_have(id, Effect::Deny);
        }
        let holder = part.holder.parse().ok().filter(|_| row.tag == field::INLINE_POLICY.tag());
        let sides = holder.map(|id| {
            bin.identity.document(&field::INLINE_POLICY, bin.entity(id), &part.qualifier)
        });
        matches!(sides, Some([Some(only)]) if !has(&only.document, Effect::Deny))
    })
}

/// Returns the parts that a deletion of an existing entity would record.
pub(super) fn present_parts(identity: &dyn Merged, entity: Entity) -> Vec<v1::BinPart> {
    recorded(identity, entity, |_| true).iter().filter_map(|key| part(identity, key)).collect()
}

/// Returns the keys of some of an entity's recorded fields, if they may have a value.
fn recorded(
    identity: &dyn Merged,
    Entity { account, id }: Entity,
    counts: fn(&field::Rules) -> bool,
) -> Vec<Box<[u8]>> {
    let mut keys = Vec::new();
    for tag in field::tags(|row| row.undelete != field::Undelete::Lost && counts(row)) {
        let prefix = Key::field_prefix(account, id, tag);
        let set = identity.slots(&prefix).filter(|it| it.1.iter().any(|it| it.value.is_some()));
        keys.extend(set.map(|(key, _)| key));
    }
    keys
}

fn part(identity: &dyn Merged, key: &[u8]) -> Option<v1::BinPart> {
    let KeyRef { account, id, tag, qualifier } = KeyRef::from_bytes(key).ok()?;
    let (entity, sides) = (Entity { account, id }, identity.slot(key));
    let value = sides.iter().find_map(|side| side.value.as_deref());
    let is_sound = || identity.can_act(entity) && identity.arns(entity).len() == 1;
    let is_certain = value.is_some() && !differ(sides) && (tag != field::NAME.tag() || is_sound());
    let source =
        sides.iter().find(|side| is_certain && identity.doubts().doubter(key, &side.dot).is_none());
    let (qualifier, target) = if field::rules(tag).is_link() {
        (String::new(), qualifier.to_owned())
    } else {
        let boundary = value.filter(|_| tag == field::BOUNDARY.tag());
        let policy = boundary.and_then(|value| v1::Text::decode(value).ok());
        (qualifier.to_owned(), policy.unwrap_or_default().text)
    };
    let (value, source) = (value.map(<[u8]>::to_vec), source.map(|side| encode_dot(side.dot)));
    Some(v1::BinPart { holder: id.to_string(), tag: tag.into(), qualifier, target, value, source })
}

fn drop_user_names(v1::BinEntry { names, entity, .. }: &mut v1::BinEntry) {
    names.retain(|it| it.id == *entity || !it.id.starts_with(UniqueIdKind::User.prefix()));
}

/// Replaces the removed members of each group by one part, which revokes all of its members.
fn drop_members(v1::BinEntry { parts, entity, .. }: &mut v1::BinEntry) {
    let tag = field::MEMBERSHIP.tag().into();
    let members = parts.extract_if(.., |part| part.tag == tag && part.holder != *entity);
    for target in members.map(|part| part.target).collect::<BTreeSet<_>>() {
        let holder = entries::any_member(&target);
        parts.insert(0, v1::BinPart { holder, tag, target, ..Default::default() });
    }
}

fn drop_values(entry: &mut v1::BinEntry) {
    for part in &mut entry.parts {
        part.value.iter_mut().for_each(Vec::clear);
        part.source = None;
    }
}

fn fits(writes: &[Write], added: &[Write]) -> bool {
    let size = |it: &Write| it.key.len() + it.value.as_deref().map_or(0, <[u8]>::len) + FRAME_BYTES;
    writes.len() + added.len() <= WRITES_MAX
        && writes.iter().chain(added).map(size).sum::<usize>() + HEADER_BYTES
            <= TRANSACTION_BYTES_MAX
}
