//! Names the items that a call changed.
//!
//! A node forgets the keys of a transaction once it is settled, and a conflict outlasts that. The
//! target of a settled change then comes from the traces that it left near the doubted calls.
//!
//! **Invariants.** No policy, group or SCP of another account is named.

use std::collections::BTreeSet;

use crdt::{Dot, Doubter, Sibling};
use model::{Credential, Key, UniqueId, UniqueIdKind};
use wire::{Message as _, transaction::Meta, v1};

use super::wholes;
use crate::{
    ConflictKind, Merged,
    authority::revocation,
    merge::creation,
    recycle_bin::entries::Bin,
    resolution::{caller, show, ways::Slot},
    state::{
        entity::Entity,
        field::{self, ACCESS_KEY, BOUNDARY, HEAD, SERVICE_CREDENTIAL},
        index::{bin_topics::Topic, call_kind::NOT_FOUND},
    },
};

/// The most entities in which the node looks for the traces of one change.
const SEARCHED_MAX: usize = 200;

/// A doubted write.
type Write<'a> = (&'a Key, &'a Sibling<Meta>);

/// Names the targets of a change that doubts these writes.
pub(super) fn of_change(
    identity: &dyn Merged,
    change: &Doubter<Meta>,
    writes: &[Write<'_>],
) -> Vec<String> {
    if change.meta.call.action.ends_with(NOT_FOUND) {
        return of_slots(identity, &writes.iter().map(|(key, _)| (*key).clone()).collect());
    }
    let written = match identity.doubts().keys(&change.dot) {
        Some(keys) => keys.filter_map(|key| Key::from_bytes(key).ok()).collect(),
        None => traces(identity, &change.dot, writes),
    };
    let found = changed(identity, written);
    match (found.first(), writes.first()) {
        (None, _) => Vec::from_iter(deleted_credential(identity, change, writes)),
        (Some(other), Some((own, _))) if other.account != own.account => {
            vec![format!("an item of account {}", other.account)]
        }
        (Some(_), _) => of_slots(identity, &found),
    }
}

pub(super) fn of_slots(identity: &dyn Merged, keys: &BTreeSet<Key>) -> Vec<String> {
    without_parts(keys).map(|key| words(identity, key)).collect()
}

/// Leaves out the parts of each entity or credential that is among the slots as a whole.
pub(super) fn without_parts(keys: &BTreeSet<Key>) -> impl Iterator<Item = &Key> {
    keys.iter().filter(|key| !wholes(key).any(|whole| keys.contains(&whole)))
}

/// Names a slot. The existence of an entity is that entity.
pub(super) fn words(identity: &dyn Merged, key: &Key) -> String {
    let slot = Slot::of(key);
    let owner = entity(identity, slot.entity);
    let is_whole = matches!(slot.kind, ConflictKind::Existence | ConflictKind::AccessKey);
    if is_whole { owner } else { format!("{owner}, {}", show::field(identity, &slot)) }
}

pub(super) fn entity(identity: &dyn Merged, own: Entity) -> String {
    let shown = show::entity(identity, own);
    if own.id.kind() == Some(UniqueIdKind::AccessKey) {
        let key = ACCESS_KEY.key(own.account, own.id);
        let values = identity.slot(&key).iter().filter_map(|side| side.value.as_ref());
        let owner = (values.chain(identity.doubts().gone_values(&key)))
            .find_map(|it| v1::AccessKey::decode(&**it).ok()?.owner.parse().ok());
        return access_key(identity, own, owner);
    }
    let last = caller::last_arn(identity, own);
    let name = last.as_deref().and_then(|arn| arn.rsplit('/').next()).unwrap_or(&shown.name);
    format!("{} {name}", shown.noun)
}

fn access_key(identity: &dyn Merged, key: Entity, owner: Option<UniqueId>) -> String {
    let owner = owner.filter(|id| id.kind() != Some(UniqueIdKind::AccessKey));
    let owner = owner.map(|id| format!(" of {}", entity(identity, Entity { id, ..key })));
    format!("access key {}{}", key.id, owner.unwrap_or_default())
}

/// Returns the items of one entity that a transaction changed, apart from its existence.
pub(super) fn changes_of(identity: &dyn Merged, dot: &Dot, entity: Entity) -> BTreeSet<Key> {
    let mut found = changed(identity, written_by(identity, dot, entity));
    found.retain(|key| key.field.tag != HEAD.tag());
    found
}

/// Drops the records of a transaction, and the slots that it only re-asserted.
fn changed(identity: &dyn Merged, written: Vec<Key>) -> BTreeSet<Key> {
    let head = |Entity { account, id }| Key::new(account, id, HEAD.tag(), "");
    let ended = written.iter().filter_map(|key| {
        let mut values = identity.slot(&key.to_bytes()).iter().map(|side| side.value.as_deref());
        values.find_map(|value| revocation::describe(key, value)).map(|(entity, _)| head(entity))
    });
    let ended = Vec::from_iter(ended);
    let items =
        written.into_iter().filter(|it| ConflictKind::of(it.field.tag) != ConflictKind::Unknown);
    let (own, others): (BTreeSet<_>, BTreeSet<_>) = items.partition(|key| {
        let is_whole =
            field::rules(key.field.tag).identifies() || creation::is_whole(key.field.tag);
        !is_whole || identity.state().get(&key.to_bytes()).iter().all(|side| side.value.is_none())
    });
    if own.is_empty() { others.into_iter().chain(ended).collect() } else { own }
}

/// Returns the slots near some writes that still hold a transaction's value, or whose removal by
/// that transaction is in the bin.
fn traces(identity: &dyn Merged, dot: &Dot, writes: &[Write<'_>]) -> Vec<Key> {
    let mut found = Vec::new();
    for Entity { account, id } in surroundings(identity, writes) {
        found.extend(written_by(identity, dot, Entity { account, id }));
        let bin = Bin::new(identity, account);
        let entries = [Topic::Holder, Topic::Life].map(|topic| bin.entries(topic, id.as_str()));
        for entry in entries.iter().flatten().filter(|entry| entry.dot == *dot) {
            let deleted = entry.stored.entity.parse().ok();
            found.extend(deleted.map(|id| Key::new(account, id, HEAD.tag(), "")));
            found.extend(entry.stored.parts.iter().filter_map(|part| {
                let tag = part.tag.try_into().ok()?;
                let is_link = field::rules(tag).is_link();
                let qualifier = if is_link { &part.target } else { &part.qualifier };
                Some(Key::new(account, part.holder.parse().ok()?, tag, qualifier))
            }));
        }
    }
    found
}

/// Returns an entity's slots that hold a transaction's write, or held it until their collection.
pub(super) fn written_by(identity: &dyn Merged, dot: &Dot, entity: Entity) -> Vec<Key> {
    let prefix = Key::entity_prefix(entity.account, entity.id);
    let slots = identity.state().range(&prefix);
    let own = slots.filter(|(_, sides)| sides.iter().any(|side| side.dot == *dot));
    let dropped = identity.doubts().binned_under(&prefix).filter(|(_, by)| by == dot);
    let dropped = dropped.filter_map(|(key, _)| Key::from_bytes(key).ok());
    own.filter_map(|(key, _)| Key::from_bytes(&key).ok()).chain(dropped).collect()
}

/// Returns the callers of some writes with their keys, groups and policies, then the organization's
/// places, and then the written entities with the former holders of their names.
fn surroundings(identity: &dyn Merged, writes: &[Write<'_>]) -> Vec<Entity> {
    let callers = writes
        .iter()
        .flat_map(|(key, side)| caller::principals(&side.meta).map(|id| (key.account, id)));
    let callers = BTreeSet::from_iter(callers).into_iter();
    let mut all =
        Vec::from_iter(callers.map(|(account, id)| caller::locate(identity, account, id)));
    let mut next = 0;
    while let Some(&own @ Entity { account, id }) = all.get(next).filter(|_| next < SEARCHED_MAX) {
        next += 1;
        let links = field::tenures().flat_map(|link| identity.qualifiers_ever(link, own));
        let mut near: Vec<UniqueId> = links.filter_map(|id| id.parse().ok()).collect();
        near.extend(
            identity.read(&BOUNDARY, own).may().filter_map(|it| it.text.parse::<UniqueId>().ok()),
        );
        if matches!(id.kind(), Some(UniqueIdKind::User | UniqueIdKind::Root)) {
            near.extend(identity.index().sources(account, id));
            near.extend(identity.index().devices(account, id));
        }
        near.retain(|id| !all.contains(&Entity { account, id: *id }));
        all.extend(near.into_iter().map(|id| Entity { account, id }));
    }
    if let Some((first, _)) = writes.first() {
        let root = UniqueId::root(first.account);
        all.push(Entity { account: first.account, id: root });
        let whole = identity.organization().map(|organization| organization.entity());
        all.extend(whole.into_iter().flat_map(|whole| [whole, Entity { id: root, ..whole }]));
    }
    let written = writes.iter().map(|(key, _)| Slot::of(key));
    let written = written.flat_map(|slot| [Some(slot.entity), slot.target()]).flatten();
    for own in BTreeSet::from_iter(written) {
        if all.len() >= SEARCHED_MAX {
            break;
        }
        let former = Bin::new(identity, own.account).former_holders(own.id);
        all.push(own);
        all.extend(former.into_iter().map(|(id, _)| Entity { id, ..own }));
    }
    all.truncate(SEARCHED_MAX);
    all
}

/// A deleted credential leaves no trace, but it signed the first call that its deletion doubts.
fn deleted_credential(
    identity: &dyn Merged,
    change: &Doubter<Meta>,
    writes: &[Write<'_>],
) -> Option<String> {
    let (key, first) = writes.iter().min_by_key(|(_, side)| (side.meta.hlc, side.dot.actor))?;
    let author = &first.meta.call.author;
    let owner @ Entity { account, id } = caller::locate(identity, key.account, author.principal);
    match (&*change.meta.call.action, &author.credential) {
        ("DeleteAccessKey", Credential::AccessKey(key)) => {
            let key = Entity { account, id: *key };
            let is_gone = !identity.read(&ACCESS_KEY, key).is_possible();
            is_gone.then(|| access_key(identity, key, Some(id)))
        }
        ("DeleteAccessKey", Credential::Session { .. }) => {
            let user = caller::holder(&first.meta).and_then(|it| it.assumed_by).unwrap_or(id);
            let user = Some(user).filter(|id| id.kind() == Some(UniqueIdKind::User))?;
            let user = caller::locate(identity, account, user);
            Some(format!("an access key of {}", entity(identity, user)))
        }
        ("DeleteServiceSpecificCredential" | "RevokeApiKey", Credential::ApiKey { key, .. }) => {
            let is_gone = !identity.read_of(&SERVICE_CREDENTIAL, owner, key.as_str()).is_possible();
            let slot = Key::new(account, id, SERVICE_CREDENTIAL.tag(), key.as_str());
            is_gone.then(|| words(identity, &slot))
        }
        _ => None,
    }
}
