//! Adds the writes and the facts with which a resolution leaves other calls' revocations in force.
//!
//! **Invariants.** Each added write completes a call of a valid caller, so it needs no permission.

use crdt::{Dot, Doubter, Name, Sibling, Value, Write};
use model::{Key, Timestamp, UniqueId, UniqueIdKind};
use wire::{transaction::Meta, v1::BinCause};

use crate::{
    COMMANDS, Merged,
    call::writes::Writes,
    facts::{keys, marker},
    iam::user_status::{self, BY_DIRECTORY},
    recycle_bin::{entries::Bin, former, raced::DoubtedStep, revocations, twins},
    state::{
        entity::Entity,
        field::{HEAD, NAME, USER_DISABLED},
        index::{call_kind::NOT_FOUND, differ},
    },
};

/// Completes the sorted writes of one resolution.
pub(super) fn add(identity: &dyn Merged, now: Timestamp, writes: &mut Vec<Write>) {
    let account = writes.first().and_then(|write| Key::account_of(&write.key));
    let Some(account) = account else { return };
    let mut added = Writes::new(account);
    for Write { key: bytes, value } in &*writes {
        let Ok(key) = Key::from_bytes(bytes) else { continue };
        let entity = Entity { account, id: key.id };
        for (slot, value) in identity.without_copying(|| of(identity, &key, value.as_ref())) {
            added.put_bytes(&slot, Some(value));
            if slot.field.tag == USER_DISABLED.tag() {
                user_status::end_sessions(
                    &mut added,
                    identity,
                    Entity { id: slot.id, account },
                    now,
                );
            }
        }
        // As after a directory's deletion, the leaver's tokens get no fallback role.
        let is_deleted = key.field.tag == HEAD.tag() && value.is_none() && is_user(key.id);
        if is_deleted && identity.doubts().has_missed_removal(bytes) {
            user_status::end_sessions(&mut added, identity, entity, now);
        }
        if let Some((node, seq)) = kept_call(identity, &key, value.as_ref()) {
            for fact in identity.doubts().facts_for_keeping(&Dot::new(node, seq)) {
                added.declare(marker::shard(seq), fact);
            }
        }
    }
    keys::add(writes, added.finish());
}

/// Returns the restrictions that come with one write of a resolution.
pub(super) fn of(identity: &dyn Merged, key: &Key, value: Option<&Value>) -> Vec<(Key, Value)> {
    let (&Key { account, id, .. }, tag) = (key, key.field.tag);
    match value {
        None if tag == HEAD.tag() => {
            let prefix = Key::entity_prefix(account, id);
            let slots =
                identity.state().range(&prefix).filter_map(|it| Key::from_bytes(&it.0).ok());
            slots.filter_map(|slot| twins::inherit(identity, &slot)).collect()
        }
        None => Vec::from_iter(twins::inherit(identity, key)),
        Some(_) if tag == NAME.tag() => {
            let bytes = key.to_bytes();
            let doubters = identity
                .slot(&bytes)
                .iter()
                .flat_map(|it| identity.doubts().doubters(&bytes, &it.dot));
            let missed =
                doubters.filter_map(|it| deactivation(identity, it, Entity { account, id }));
            let step = DoubtedStep::of(identity, key).filter(|_| is_user(id));
            let mut all = step.map(|it| it.deactivations()).unwrap_or_default();
            all.extend(missed.map(Box::from));
            let status = |by| (Key::new(account, id, USER_DISABLED.tag(), by), Vec::new().into());
            all.iter().map(|by| status(by)).collect()
        }
        Some(_) => Vec::new(),
    }
}

/// If a doubter disabled a namesake of this user or missed it, returns the qualifier of its status.
pub(super) fn deactivation(
    identity: &dyn Merged,
    doubter: &Doubter<Meta>,
    user: Entity,
) -> Option<&'static str> {
    let Some(action) = doubter.meta.call.action.strip_suffix(NOT_FOUND) else {
        return revocations::status_of(Bin::new(identity, user.account), &doubter.dot, user.id);
    };
    is_user(user.id).then_some(())?;
    let qualifier = match COMMANDS.iter().find(|row| row.name == action)?.bin {
        BinCause::DirectoryUpdate => BY_DIRECTORY,
        BinCause::Revocation => "",
        BinCause::Deletion
        | BinCause::DeletionWithParts
        | BinCause::IamCall
        | BinCause::Undelete => return None,
    };
    former::names_entity(identity, &doubter.dot, user).then_some(qualifier)
}

/// Returns the doubted call that gave a slot this value, unless the node has all of its causes.
pub(super) fn kept_call(identity: &dyn Merged, key: &Key, value: Option<&Value>) -> Option<Name> {
    let key = key.to_bytes();
    let view = identity.doubts().view(&key).filter(|it| differ(it))?;
    let has_value = |side: &&Sibling<Meta>| side.value.as_ref() == value;
    let (mut doubted, sound): (Vec<_>, Vec<_>) =
        view.iter().partition(|side| identity.doubts().doubter(&key, &side.dot).is_some());
    doubted.sort_by_key(|side| side.meta.hlc);
    // The later writes of the value only repeat the first.
    let first =
        doubted.into_iter().rev().skip_while(|it| !has_value(it)).take_while(has_value).last()?;
    let is_open = !sound.iter().any(has_value) && !identity.doubts().is_stable(&first.dot);
    is_open.then_some((first.dot.actor, first.dot.counter))
}

fn is_user(id: UniqueId) -> bool {
    id.kind() == Some(UniqueIdKind::User)
}
