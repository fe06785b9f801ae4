//! How a way out is taken: the writes that leave one side of a contested slot.
//!
//! **Must not know:** which ways there are.

use crdt::Value;
use model::{Key, UniqueIdKind};
use wire::v1;

use super::{CREATE_KEY, ConflictKind, Slot, Way, decode, key_of};
use crate::{
    Ctx, Error, Merged, Outcome,
    authz::authorize::{demand, demand_entity},
    call::{reliance, writes::Writes},
    credentials::{access_key, instance, signing_certificate, ssh_public_key, user_credential},
    directory::profile,
    execute,
    merge::creation,
    organizations::scp,
    state::entity::Entity,
};

/// The writes that leave a slot with the chosen bytes alone.
pub(crate) fn writes(
    identity: &dyn Merged,
    ctx: &Ctx<'_>,
    key: &Key,
    way: Way,
    value: Option<Value>,
) -> Result<Vec<crdt::Write>, Error> {
    let slot = Slot::of(key);
    let command = match way {
        Way::Call(command) => command,
        Way::Rights(actions) => return by_rights(identity, ctx, &slot, actions, value),
    };
    let Outcome::Write { mut writes, reply: _ } = execute(identity, ctx, &command)? else {
        return Err(identity.contested(slot.entity));
    };
    // The call finds its entity by name.
    let bytes = key.to_bytes();
    let write = writes.iter_mut().find(|write| write.key == bytes);
    let write = write.ok_or_else(|| identity.contested(slot.entity))?;
    write.value = value;
    Ok(writes)
}

/// Writes a side that no call writes: an existence needs its name to be free, all else an entity
/// that is beyond doubt, which is re-asserted.
fn by_rights(
    identity: &dyn Merged,
    ctx: &Ctx<'_>,
    slot: &Slot<'_>,
    actions: &[&str],
    value: Option<Value>,
) -> Result<Vec<crdt::Write>, Error> {
    let entity = slot.entity;
    let is_accounts = entity.id.kind() == Some(UniqueIdKind::Root);
    // These kinds are authorized below, as the call that created the entity.
    let is_instance = entity.id.kind() == Some(UniqueIdKind::Instance);
    let holder = holder(slot, value.as_deref());
    let has_own_check = is_instance
        || holder.is_some()
        || matches!(slot.kind, ConflictKind::GuardRail | ConflictKind::AccessKey);
    let asked = if has_own_check { &[] } else { actions };
    for action in asked {
        if is_accounts {
            demand(identity, ctx, action, "*", &Vec::new())?;
        } else {
            demand_entity(identity, ctx, action, entity, Vec::new())?;
        }
    }
    let (noun, name) = identity.noun_and_name(entity);
    let mut writes = Writes::new(entity.account);
    if let Some(holder) = holder {
        authorize_holder(identity, ctx, actions, holder)?;
        writes.reassert_head(identity, holder.id);
    } else if slot.kind == ConflictKind::MfaOwner {
        return Err(identity.contested(entity));
    }
    if let (ConflictKind::SshPublicKey, Some(key)) = (slot.kind, decode(value.as_deref())) {
        ssh_public_key::claim(identity, &mut writes, (entity, slot.qualifier()), &key)?;
    }
    if let (ConflictKind::SigningCertificate, Some(it)) = (slot.kind, decode(value.as_deref())) {
        signing_certificate::claim(identity, &mut writes, (entity, slot.qualifier()), &it)?;
    }
    // An account has no head.
    if is_accounts {
        if let (ConflictKind::GuardRail, Some(document)) = (slot.kind, &value) {
            scp::bring_back(identity, ctx, &mut writes, slot.qualifier(), document)?;
        }
        creation::confirm(identity, &mut writes, slot.key);
        writes.put_bytes(slot.key, value);
        return Ok(writes.finish());
    }
    if is_instance {
        instance::authorize_key_choice(identity, ctx, entity, &mut writes)?;
    }
    if slot.kind == ConflictKind::Existence {
        let kind = entity.id.kind().ok_or_else(|| identity.contested(entity))?;
        let bare = identity.face(entity).name;
        identity.name_is_free(entity.account, (kind, noun), &bare, Some(entity))?;
    } else if slot.kind == ConflictKind::AccessKey {
        writes.reassert_head(identity, authorize_key(identity, ctx, entity)?.id);
    } else {
        identity.must_be_meant(entity, noun, &name)?;
        writes.reassert_head(identity, entity.id);
    }
    creation::confirm(identity, &mut writes, slot.key);
    writes.put_bytes(slot.key, value.clone());
    profile::complete_choice(identity, &mut writes, slot.key, value.as_deref());
    let mut writes = writes.finish();
    reliance::tell(identity, ctx, actions, &mut writes)?;
    Ok(writes)
}

/// Returns the user or root user that gets an MFA device, or the root user that gets a credential.
fn holder(slot: &Slot<'_>, value: Option<&[u8]>) -> Option<Entity> {
    if slot.kind == ConflictKind::MfaOwner {
        return Some(Entity { id: decode::<v1::Text>(value)?.text.parse().ok()?, ..slot.entity });
    }
    let is_credential =
        matches!(slot.kind, ConflictKind::LoginProfile | ConflictKind::SigningCertificate);
    (is_credential && slot.entity.id.kind() == Some(UniqueIdKind::Root)).then_some(slot.entity)
}

/// Authorizes actions on a credential's holder. Only the root user gives itself a credential.
fn authorize_holder(
    identity: &dyn Merged,
    ctx: &Ctx<'_>,
    actions: &[&str],
    holder: Entity,
) -> Result<(), Error> {
    let name = user_credential::owner_name(identity, holder);
    for action in actions {
        if user_credential::owner(identity, ctx, action, name.as_ref())? != holder {
            return Err(identity.contested(holder));
        }
    }
    user_credential::check_owner(identity, holder)
}

/// Authorizes the creation of an access key for its owner, and returns the owner.
fn authorize_key(identity: &dyn Merged, ctx: &Ctx<'_>, key: Entity) -> Result<Entity, Error> {
    let (user, _) = key_of(identity, key).ok_or_else(|| identity.contested(key))?;
    let owner = user_credential::owner(identity, ctx, CREATE_KEY, user.as_ref())?;
    user_credential::check_owner(identity, owner)?;
    // The name may lead to another user, and no name leads to the caller instead of the root user.
    access_key::key_of(identity, owner, key.id.as_str()).map(|_| owner)
}
