//! Applies a revocation to the items that return if an administrator rejects another call.
//!
//! A call that may yet be doubted has removed such an item, or deleted its owner. The revocation
//! finds nothing, or a new entity with the same name. It therefore repeats the item's tombstone.
//!
//! **Invariants.** These writes change no value that exists at their node, except that a disabling
//! reaches each user with its name. A call that found a namesake lifts no restriction from the
//! deleted entity.

use std::collections::BTreeSet;

use crdt::Write;
use model::{Arn, Key, KeyRef, UniqueId, UniqueIdKind, fold};
use policy::ContextValue;

use super::{
    Missed,
    marker::Item,
    name_in,
    removal::{Offboarding, Owner, Part, Removal, Target},
};
use crate::{
    Caller, Ctx, Merged, NameKey,
    authority::revocation,
    authz::authorize::{Extra, demand_entity},
    call::{decisions::has_optional, rules::CommandRules},
    credentials::{api_key, service_credential::unknown_service},
    directory,
    facts::{fact::Fact, marker::Marker},
    iam::{
        timed::duration_key,
        user_status::{self, UserStatus},
    },
    merge::revocations::{access, may_be_undone, shared_fate},
    recycle_bin::former::{all_ids, deletions_of_name},
    state::{
        entity::Entity,
        field::{
            self, ACCESS_KEY, ACCESS_KEY_STATUS, Addressed, CREDENTIAL_STATUS, GUARD_RAIL,
            GUARD_RAIL_EDGE, HEAD, MEMBERSHIP, MFA_OWNER, NAME, SESSIONS_REVOKED,
        },
    },
};

/// A call reaches at least so many deleted entities of one name.
pub(crate) const NAMESAKES_MAX: usize = 16;
/// The most members that a replacement adds again. They must fit into its transaction.
pub(crate) const MEMBERS_MAX: usize = 500;

#[derive(Clone, Copy)]
enum Among {
    Living,
    /// The entities whose deletion this call may have to repeat.
    Deleted,
}

/// Returns the writes that extend a successful removal to the other entities with its names.
pub(crate) fn reach_namesakes(
    identity: &dyn Merged,
    ctx: &Ctx<'_>,
    (rules, removal): (&CommandRules, Option<Removal>),
) -> Vec<Write> {
    let Some(removal) = removal else { return Vec::new() };
    let mut missed = Missed::new(identity, ctx, rules, &removal);
    let live = identity.without_copying(|| {
        if let Owner::Named(kind, name) = &removal.owner {
            // A quarantined entity has the name too, but the command did not find it.
            return identity.find(ctx.caller.account, *kind, name);
        }
        missed.named(&removal.owner, Among::Living).find(|it| identity.may_exist(*it))
    });
    if !identity.index().crowded().is_empty() {
        // A replacement that removes no member succeeds without the permission to remove one.
        let is_list = removal.parts.iter().any(|part| matches!(part, Part::MembersBut(_)));
        let live = live.filter(|it| !is_list || missed.may_reach(*it, Extra::new()));
        missed.remove_returning(&removal, live);
    }
    identity.without_copying(|| missed.disable_doubles(&removal, live));
    missed.repeat_renames(&removal);
    let lifts = |Write { key, value }: &Write| {
        let mut former = identity.state().get(key).iter().chain(identity.doubts().gone(key));
        let slot = Key::from_bytes(key).ok().filter(|_| value.is_none());
        slot.is_some_and(|it| former.any(|old| access::limits(identity, &it, old.value.as_deref())))
    };
    missed.writes.finish().into_iter().filter(|it| !lifts(it)).collect()
}

/// Returns true if a removal by name may skip this deleted entity, so that `reject` must not bring
/// it back. Otherwise, each call of a job that reuses one name would visit all earlier entities.
pub(crate) fn may_skip(identity: &dyn Merged, entity: Entity) -> bool {
    identity.without_copying(|| deletions_of_name(identity, entity).nth(NAMESAKES_MAX).is_some())
}

/// Returns true if a slot is empty through a write that may be undone without this call.
pub(crate) fn may_return(identity: &dyn Merged, call: (&Caller, &str), key: &[u8]) -> bool {
    let sides = identity.without_copying(|| identity.slot(key));
    sides.iter().all(|side| side.value.is_none())
        && sides.iter().any(|side| may_be_undone(identity, call, side))
}

/// The same for a call that names the item. Even its author's equal call may be undone alone.
fn is_unstable_removal(identity: &dyn Merged, key: &[u8]) -> bool {
    let sides = identity.without_copying(|| identity.slot(key));
    sides.iter().all(|side| side.value.is_none())
        && sides.iter().any(|side| !identity.doubts().is_stable(&side.dot))
}

/// Returns the MFA devices that may return to a user.
pub(crate) fn devices(identity: &dyn Merged, call: (&Caller, &str), user: Entity) -> Vec<Entity> {
    let taken = identity.doubts().taken_from(user.id).filter(|key| may_return(identity, call, key));
    let slots = taken.filter_map(|key| KeyRef::from_bytes(key).ok());
    let slots = slots.filter(|it| it.tag == MFA_OWNER.tag());
    slots.map(|KeyRef { id, .. }| Entity { id, ..user }).collect()
}

/// Returns the permanent members that may return to a group, without the listed ones.
pub(crate) fn members(
    identity: &dyn Merged,
    call: (&Caller, &str),
    group: UniqueId,
    listed: &BTreeSet<UniqueId>,
) -> BTreeSet<UniqueId> {
    let doubts = identity.doubts();
    let member = |key: &[u8]| {
        let KeyRef { account, id, tag, qualifier } = KeyRef::from_bytes(key).ok()?;
        let counts = (tag, qualifier) == (MEMBERSHIP.tag(), group.as_str())
            && all_ids(identity, Entity { account, id }).iter().all(|id| !listed.contains(id))
            && may_return(identity, call, key)
            && doubts.was_permanent(key);
        counts.then_some(id)
    };
    doubts.keys_of_removals(group).filter_map(member).collect()
}

impl<'a> Missed<'a> {
    /// `live` is the owner that the node has, on which the command has authorized its caller.
    pub(crate) fn remove_returning(&mut self, removal: &Removal, live: Option<Entity>) {
        let mut others = self.deleted(&removal.owner);
        others.extend(self.by_name(&removal.owner).iter().flat_map(|it| self.deleted(it)));
        let mut keys = Extra::from_iter(unknown_service(&self.action));
        for part in &removal.parts {
            if let Part::Link(Target::Policy(arn)) | Part::Grant(Target::Policy(arn)) = part {
                keys.push(("iam:PolicyARN".to_owned(), ContextValue::Known(vec![arn.to_string()])));
            }
            keys.extend(duration_key(0).into_iter().filter(|_| matches!(part, Part::Grant(_))));
            if let (Owner::Unnamed(own), Part::Marked(item)) = (&removal.owner, part) {
                others.extend(self.former_owner(item));
                keys.clone_from(own);
            }
        }
        others.retain(|it| self.may_reach(*it, keys.clone()));
        for owner in others.into_iter().chain(live) {
            if removal.offboards != Some(Offboarding::Disables) {
                removal.parts.iter().for_each(|part| self.repeat_part(owner, part));
            } else if Some(owner) != live {
                // Only a directory names a user by id.
                let by_id = matches!(removal.owner, Owner::Id(_));
                let write =
                    if by_id { user_status::write_for_directory } else { user_status::write };
                write(&mut self.writes, self.identity, owner, UserStatus::Disabled, self.ctx.now);
            }
        }
    }

    /// Disables the other existing users with the user's name. A directory spares those that have
    /// another external id.
    fn disable_doubles(
        &mut self,
        Removal { owner, offboards, .. }: &Removal,
        live: Option<Entity>,
    ) {
        let (Self { identity, ctx, .. }, Some((user, offboards))) = (&*self, live.zip(*offboards))
        else {
            return;
        };
        let (identity, ctx) = (*identity, *ctx);
        // Only a directory names a user by id. An administrator may be deleting a duplicate.
        let by_directory = matches!(owner, Owner::Id(_)) && ctx.caller.console().is_none();
        if user.id.kind() != Some(UniqueIdKind::User)
            || offboards == Offboarding::Deletes && !by_directory
        {
            return;
        }
        let ids = if by_directory { directory::external_ids(identity, user) } else { Vec::new() };
        let name = Owner::Named(UniqueIdKind::User, identity.face(user).name);
        let may_be_same_person = |it: &Entity| {
            let own = directory::external_ids(identity, *it);
            ids.is_empty() || own.is_empty() || own.iter().any(|id| ids.contains(id))
        };
        let named = self.named(if by_directory { &name } else { owner }, Among::Living);
        let write =
            if by_directory { user_status::write_for_directory } else { user_status::write };
        for other in
            named.filter(may_be_same_person).filter(|it| *it != user && identity.may_exist(*it))
        {
            if self.may_reach(other, Extra::new()) {
                write(&mut self.writes, identity, other, UserStatus::Disabled, ctx.now);
            }
        }
    }

    /// Copies the name of each entity that an unstable rename took away from a name in the call.
    /// The copy is doubted with the rename, and the entity then counts as missed.
    pub(crate) fn repeat_renames(&mut self, Removal { owner, parts, .. }: &Removal) {
        let (identity, account) = (self.identity, self.ctx.caller.account);
        let targets = parts.iter().filter_map(|part| {
            let (Part::Link(Target::Member(name)) | Part::Grant(Target::Member(name))) = part
            else {
                return None;
            };
            Some((UniqueIdKind::User, name.as_str(), false))
        });
        let by_name = self.by_name(owner);
        let own = match by_name.as_ref().unwrap_or(owner) {
            Owner::Named(kind, name) => Some((*kind, &**name, true)),
            Owner::Account
            | Owner::Caller
            | Owner::Arn(..)
            | Owner::Id(_)
            | Owner::Scp(_)
            | Owner::Unnamed(_)
            | Owner::Requester => None,
        };
        for (kind, name, is_owner) in
            own.into_iter().chain(targets).filter(|_| identity.merges_by_name())
        {
            // Only the kind of this id matters.
            let any = UniqueId::generate(kind, self.ctx.entropy, "any");
            let Some(marker) = Marker::FreedName(account, any, name).id() else { continue };
            for key in identity.doubts().renamed_from(marker, NAMESAKES_MAX) {
                let Ok(KeyRef { id, .. }) = KeyRef::from_bytes(key) else { continue };
                let entity = Entity { account, id };
                let has_left = identity.without_copying(|| {
                    let names = identity.read(&NAME, entity);
                    identity.may_exist(entity)
                        && names.must().is_some_and(|it| fold(&it.text) != fold(name))
                        && identity.slot(key).iter().any(|it| !identity.doubts().is_stable(&it.dot))
                });
                let is_allowed = || !is_owner || self.may_reach(entity, Extra::new());
                if has_left && is_allowed() {
                    self.writes.reassert_of(identity, &NAME, id, "");
                }
            }
        }
    }

    fn may_reach(&self, entity: Entity, keys: Extra) -> bool {
        let Self { identity, ctx, action, .. } = self;
        has_optional(*identity, || demand_entity(*identity, ctx, action, entity, keys))
    }

    fn repeat_part(&mut self, owner: Entity, part: &Part) {
        let Self { identity, ctx, .. } = *self;
        match part {
            Part::Slot(item) | Part::Marked(item) => self.repeat_item(owner, item),
            Part::Link(target) | Part::Grant(target) => {
                let deleted = self.deleted(&target.entity()).into_iter().map(|it| it.id);
                for other in deleted.chain(self.live(target)) {
                    let key = target.slot(owner, other);
                    if matches!(part, Part::Link(_))
                        || !identity.doubts().was_permanent(&key.to_bytes())
                    {
                        self.repeat(key.id, key.field.tag, &key.field.qualifier);
                    }
                }
            }
            Part::MemberById(user) => {
                let namesakes = self.by_name(&Owner::Id(*user)).map(|it| self.deleted(&it));
                let namesakes = namesakes.into_iter().flatten().map(|it| it.id);
                for id in namesakes.chain(all_ids(identity, Entity { id: *user, ..owner })) {
                    self.repeat(id, MEMBERSHIP.tag(), owner.id.as_str());
                }
            }
            Part::MembersBut(listed) => {
                for user in
                    members(identity, self.call(), owner.id, &listed.iter().copied().collect())
                {
                    self.writes.remove_of(&MEMBERSHIP, user, owner.id.as_str());
                }
            }
            Part::Sessions { subject, .. } => {
                let qualifier = revocation::qualifier(owner.id.as_str(), subject.as_deref());
                revocation::mark(
                    &mut self.writes,
                    identity,
                    (&SESSIONS_REVOKED, &qualifier),
                    ctx.now,
                );
            }
            Part::ScpLimit(edge) => {
                let Some(Entity { account, id }) = self.scp_place(&edge.target) else { return };
                let sides = identity.slot(&GUARD_RAIL_EDGE.key_of(account, id, &edge.id));
                if sides.iter().any(|side| may_be_undone(identity, self.call(), side)) {
                    self.writes.reassert_of(identity, &GUARD_RAIL_EDGE, id, &edge.id);
                    self.writes.declare(owner.id, Fact::ScpExists(&edge.id));
                }
            }
            // The missed removal writes their slots in any case.
            Part::ScpEdge { .. } | Part::OutboundFederation => {}
        }
    }

    /// A repeated deletion has the preconditions of the first, so it lifts no `Deny` by itself.
    fn repeat_item(
        &mut self,
        owner @ Entity { account, id }: Entity,
        &Item { tag, ref name }: &Item,
    ) {
        let identity = self.identity;
        let addressed = field::rules(tag).addressed();
        if addressed == Some(Addressed::AsDevice) {
            let all = devices(identity, self.call(), owner).into_iter();
            for device in all.filter(|it| identity.face(*it).arn.as_str() == name) {
                self.writes.remove_of(&MFA_OWNER, device.id, "");
            }
        } else if addressed == Some(Addressed::AsAccessKey) {
            let is_own = |key: &UniqueId| {
                identity.doubts().taken_from(id).any(|it| *it == *ACCESS_KEY.key(account, *key))
            };
            if let Some(key) = name.parse().ok().filter(is_own)
                && self.repeat(key, tag, "")
            {
                self.repeat(key, ACCESS_KEY_STATUS.tag(), "");
            }
        } else if field::rules(tag).kind == field::Kind::Tag && !identity.may_exist(owner) {
            // A deletion leaves the tags to garbage collection.
            self.writes.put_bytes(&Key::new(account, id, tag, name), None);
        } else if self.repeat(
            id,
            tag,
            if addressed == Some(Addressed::AsEntity) { "" } else { name },
        ) {
            if field::rules(tag).is_user_credential() {
                self.repeat(id, CREDENTIAL_STATUS.tag(), name);
            } else if tag == GUARD_RAIL.tag() {
                self.writes.declare(id, Fact::ScpUnused(name));
            } else if matches!(addressed, Some(Addressed::AsEntity | Addressed::AsVersion)) {
                self.writes.declare(id, Fact::Cleared);
            }
        }
    }

    /// Writes a slot's tombstone again if its value may return, and then returns true.
    fn repeat(&mut self, id: UniqueId, tag: u16, qualifier: &str) -> bool {
        let key = Key::new(self.ctx.caller.account, id, tag, qualifier);
        let may_return = is_unstable_removal(self.identity, &key.to_bytes());
        if may_return {
            self.writes.put_bytes(&key, None);
        }
        may_return
    }

    /// Returns the name of an existing entity that a directory named by id.
    fn by_name(&self, owner: &Owner) -> Option<Owner> {
        let (&Owner::Id(id), identity) = (owner, self.identity) else { return None };
        let (entity, kind) = (Entity { account: self.ctx.caller.account, id }, id.kind()?);
        identity.without_copying(|| {
            let counts = matches!(kind, UniqueIdKind::User | UniqueIdKind::Group);
            (counts && identity.may_exist(entity))
                .then(|| Owner::Named(kind, identity.face(entity).name))
        })
    }

    /// Returns the entities that a call can mean, and whose deletion may be undone.
    fn deleted(&self, owner: &Owner) -> Vec<Entity> {
        let may_return = |it: &Entity| is_unstable_removal(self.identity, &HEAD.key_array(*it));
        let mut seen = BTreeSet::new();
        let all = self.named(owner, Among::Deleted).filter(|it| seen.insert(it.id));
        let is_due = |(at, it): &(usize, Entity)| {
            *at < NAMESAKES_MAX || matches!(owner, Owner::Id(_)) || !may_skip(self.identity, *it)
        };
        all.filter(may_return).enumerate().take_while(is_due).map(|(_, it)| it).collect()
    }

    /// Returns the entities with the name in a call.
    fn named(&self, owner: &Owner, among: Among) -> impl Iterator<Item = Entity> + use<'a> {
        let (identity, account) = (self.identity, self.ctx.caller.account);
        let call = self.call();
        let named = |kind: UniqueIdKind, name: &str| -> Box<dyn Iterator<Item = UniqueId>> {
            let name = NameKey::new(account, kind, name);
            match among {
                Among::Living => Box::new(identity.index().living(&name)),
                Among::Deleted => {
                    Box::new(identity.index().deleted_by_others(&name, shared_fate(identity, call)))
                }
            }
        };
        let ids = match owner {
            Owner::Named(kind, name) => Some(named(*kind, name)),
            Owner::Arn(kind, text) => text.parse().ok().map(|arn: Arn| {
                let all = named(*kind, name_in(*kind, &arn).unwrap_or_default());
                Box::new(
                    all.filter(move |&id| identity.arns(Entity { account, id }).contains(&arn)),
                ) as _
            }),
            Owner::Id(id) => {
                Some(Box::new(all_ids(identity, Entity { account, id: *id }).into_iter()) as _)
            }
            Owner::Account
            | Owner::Caller
            | Owner::Scp(_)
            | Owner::Unnamed(_)
            | Owner::Requester => None,
        };
        ids.into_iter().flatten().map(move |id| Entity { account, id })
    }

    /// Returns the user that had an API key until an unsettled call.
    fn former_owner(&self, item: &Item) -> Option<Entity> {
        let key = item.name.parse().ok()?;
        let mut slots = self.identity.doubts().keys_of_changes(key);
        let slot = slots.find(|slot| api_key::id_in_slot(slot) == Some(key))?;
        let KeyRef { account, id, .. } = KeyRef::from_bytes(slot).ok()?;
        (account == self.ctx.caller.account).then_some(Entity { account, id })
    }

    fn call(&self) -> (&'a Caller, &'static str) {
        (self.ctx.caller, self.rules.name)
    }
}
