//! Deletes an entity together with the parts that make IAM refuse its deletion.
//!
//! **Invariants.** Each part needs the permission of the call that removes it. A permissions
//! boundary is never removed this way, because its owner would then have no limit.

use crdt::Write;
use model::{Key, UniqueIdKind};

use super::{Slot, way};
use crate::{
    Ctx, Error, Merged, Obstacle,
    call::{reliance, writes::Writes},
    credentials::mfa_device,
    facts::fact::Fact,
    resolution::removal,
    state::{
        entity::Entity,
        field::{self, ACCESS_KEY, MFA_OWNER, POLICY_VERSION},
    },
};

/// Returns the slots that must be empty before IAM deletes an entity.
pub(crate) fn parts(identity: &dyn Merged, entity: Entity) -> Vec<Key> {
    let Entity { account, id } = entity;
    let set = |tag: u16| {
        let prefix = Key::field_prefix(account, id, tag);
        let slots = identity.slots(&prefix);
        let set = slots.filter(|(_, sides)| sides.iter().any(|side| side.value.is_some()));
        set.filter_map(|(key, _)| Key::from_bytes(&key).ok()).collect::<Vec<_>>()
    };
    let mut own = Vec::from_iter(field::rows().filter(|row| row.blocks_deletion()));
    own.sort_by_key(|row| row.name);
    let mut parts: Vec<Key> = own.into_iter().flat_map(|row| set(row.tag)).collect();
    // A policy's last version goes with the policy.
    parts.extend(Some(set(POLICY_VERSION.tag())).filter(|all| all.len() > 1).into_iter().flatten());
    let edge = field::tags(|row| row.is_link() && row.target() == id.kind()).next();
    for source in identity.index().sources(account, id) {
        if source.kind() == Some(UniqueIdKind::AccessKey) {
            parts.push(Key::new(account, source, ACCESS_KEY.tag(), ""));
        } else if identity.may_exist(Entity { account, id: source }) {
            parts.extend(edge.map(|tag| Key::new(account, source, tag, id.as_str())));
        }
    }
    let devices = mfa_device::of(identity, entity);
    parts.extend(devices.map(|device| Key::new(account, device.id, MFA_OWNER.tag(), "")));
    parts
}

/// Returns the writes that delete the entity of `head` with its parts. The deleting call must have
/// authorized the caller, and have been refused only for those parts.
pub(crate) fn dismantle(
    identity: &dyn Merged,
    ctx: &Ctx<'_>,
    head: &Key,
) -> Result<Vec<Write>, Error> {
    let slot = Slot::of(head);
    let Entity { account, id } = slot.entity;
    if identity.index().bounded(account, id).next().is_some() {
        return Err(Error::DeleteConflict { obstacle: Obstacle::Attachments });
    }
    // Such a device may yet return to its other owner.
    if mfa_device::of(identity, slot.entity).any(|it| mfa_device::owners(identity, it).len() > 1) {
        return Err(Error::DeleteConflict { obstacle: Obstacle::MfaDevices });
    }
    let mut writes = Writes::new(account);
    for part in parts(identity, slot.entity) {
        let removed = match removal(identity, ctx, &part) {
            Err(Error::DeleteConflict { obstacle: Obstacle::DefaultVersion }) => continue,
            removed => removed?,
        };
        for Write { key, value } in removed {
            writes.put_bytes(&Key::from_bytes(&key).expect("a command encoded it"), value);
        }
    }
    writes.remove_entity(identity, id);
    writes.declare(id, Fact::Cleared);
    let actions = way(identity, &slot, None).map(|way| way.actions()).unwrap_or_default();
    let actions: Vec<&str> = actions.iter().map(String::as_str).collect();
    let mut writes = writes.finish();
    reliance::tell(identity, ctx, &actions, &mut writes)?;
    Ok(writes)
}
