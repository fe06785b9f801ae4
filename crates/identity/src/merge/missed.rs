//! Missed removals: authorized removals that found nothing, perhaps because the item has not
//! arrived yet. `docs/design/missed-removals.md` explains the rules.
//!
//! A missed removal writes the item's tombstone if the node can name the slot. It also claims
//! *markers*, which stand for the item by the names in the call. A write that gives the item
//! follows the same markers (`follow`), so the removal doubts it if the two are concurrent.
//!
//! **Invariants.** A missed removal changes no value that its node has. Its markers reach only
//! entities on which its caller's policies allow the action (`doubt/missed.rs`).

pub(crate) mod binned;
mod follow;
pub(super) mod marker;
pub(crate) mod removal;
pub(crate) mod returning;

use crdt::Write;
use model::{Arn, Key, KeyRef, UniqueId, UniqueIdKind, fold};
use policy::{ContextValue, rests_on_resource};

pub(crate) use self::{
    follow::{follow, follow_request},
    returning::reach_namesakes,
};
use self::{
    marker::{Address, Item},
    removal::{Owner, Part, Removal, Target},
};
use crate::{
    Ctx, Error, Merged, Principal,
    authority::role_names,
    authz::{
        authorize::{Extra, context, demand, demand_granted, demand_on_any},
        effective::layers,
    },
    call::{
        rules::{CommandRules, Values},
        writes::Writes,
    },
    credentials::service_credential::unknown_service,
    facts::fact::Fact,
    organizations::scp,
    state::{
        entity::{Entity, arn},
        field::{
            FULL_ACCESS_DETACHED, GUARD_RAIL, GUARD_RAIL_EDGE, MEMBERSHIP, NAME,
            OUTBOUND_FEDERATION,
        },
    },
};

/// Refuses a new name for an entity that a removal missed under its present one. That would cancel
/// the removal, which only a decision on the conflict may do.
pub(crate) fn check_rename(
    identity: &dyn Merged,
    rules: &CommandRules,
    writes: &[Write],
) -> Result<(), Error> {
    if rules.values == Values::Resolves {
        return Ok(());
    }
    let mut names = writes.iter().filter(|write| Key::tag_of(&write.key) == Some(NAME.tag()));
    let missed = names.find(|write| identity.doubts().has_missed_removal(&write.key));
    match missed.and_then(|write| KeyRef::from_bytes(&write.key).ok()) {
        Some(KeyRef { account, id, .. }) => Err(identity.contested(Entity { account, id })),
        None => Ok(()),
    }
}

pub(crate) struct Missed<'a> {
    pub(super) identity: &'a dyn Merged,
    pub(super) ctx: &'a Ctx<'a>,
    rules: &'a CommandRules,
    pub(crate) action: String,
    pub(crate) writes: Writes,
}

/// The owner of the removed items, as far as the node can tell.
#[derive(Default)]
pub(crate) struct Found {
    /// The entity whose slots the caller may remove.
    pub(crate) entity: Option<Entity>,
    /// The addresses under which the caller may claim markers.
    addresses: Vec<Address>,
}

impl<'a> Missed<'a> {
    pub(crate) fn new(
        identity: &'a dyn Merged,
        ctx: &'a Ctx<'a>,
        rules: &'a CommandRules,
        removal: &Removal,
    ) -> Self {
        let action = removal.action.clone().unwrap_or_else(|| rules.policy_action());
        Self { identity, ctx, rules, action, writes: Writes::new(ctx.caller.account) }
    }

    /// Returns `None` if the caller's permission may not cover the owner.
    pub(crate) fn find(&self, owner: &Owner) -> Option<Found> {
        let Self { identity, ctx, .. } = *self;
        let account = ctx.caller.account;
        let known =
            |id| Found { entity: Some(Entity { account, id }), addresses: vec![Address::Id(id)] };
        match owner {
            Owner::Account => Some(known(UniqueId::root(account))),
            Owner::Caller => Some(known(ctx.caller.unique_id())),
            Owner::Named(kind, name) => self.find_named(*kind, name),
            Owner::Arn(kind, text) => Some(self.find_arn(*kind, &text.parse().ok()?)),
            Owner::Id(id) if id.kind()? == UniqueIdKind::DelegationRequest => {
                let key = "iam:DelegationRequestOwner";
                self.allows_unknown(id.kind()?, id.as_str(), key).then(|| known(*id))
            }
            // The command has authorized its caller on an entity that exists.
            Owner::Id(id) => (!identity.may_exist(Entity { account, id: *id }))
                .then(|| Found { entity: None, ..known(*id) }),
            Owner::Unnamed(keys) => {
                demand_on_any(identity, ctx, &self.action, keys).ok()?;
                Some(Found { entity: None, ..known(UniqueId::root(account)) })
            }
            Owner::Requester => {
                demand_granted(identity, ctx, &self.action, "*", &Extra::new()).ok()?;
                let addresses = ctx.caller.users().map(|user| Address::Id(user.id)).collect();
                Some(Found { entity: None, addresses })
            }
            Owner::Scp(id) => {
                let whole = identity.organization()?.entity();
                let has_tags = identity.read_of(&GUARD_RAIL, whole, id).is_possible();
                let is_allowed = has_tags || id == scp::FULL_ACCESS || !self.reads_resource(None);
                is_allowed.then(|| known(whole.id))
            }
        }
    }

    fn find_named(&self, kind: UniqueIdKind, name: &str) -> Option<Found> {
        let (account, mut found) = (self.ctx.caller.account, Found::default());
        found.entity = self.identity.find(account, kind, name);
        let is_unknown = found.entity.is_none();
        if is_unknown
            && let Some((key, _)) = unknown_service(&self.action)
            && !self.allows_unknown(kind, name, &key)
        {
            return None;
        }
        found.addresses.extend(found.entity.map(|entity| Address::Id(entity.id)));
        found.addresses.push(Address::Name(kind, fold(name)));
        // `RevokeInstance` also takes an id, and the root user's MFA calls its account's.
        let id = name.parse().ok().filter(|id: &UniqueId| id.kind() == Some(kind));
        let is_root = self.ctx.caller.principal == Principal::Root
            && kind == UniqueIdKind::User
            && name == account.to_string();
        let ids = id.into_iter().chain(is_root.then(|| UniqueId::root(account)));
        found.addresses.extend(ids.filter(|_| is_unknown).map(Address::Id));
        Some(found)
    }

    fn find_arn(&self, kind: UniqueIdKind, arn: &Arn) -> Found {
        let account = self.ctx.caller.account;
        let entity =
            name_in(kind, arn).and_then(|name| self.identity.find_by_arn(account, kind, name, arn));
        let named = Address::Name(kind, arn.to_string());
        Found {
            entity,
            addresses: entity.map(|it| Address::Id(it.id)).into_iter().chain([named]).collect(),
        }
    }

    /// Returns true if the caller may act on the entity for any value of a condition key.
    fn allows_unknown(&self, kind: UniqueIdKind, name: &str, key: &str) -> bool {
        let resource = arn(self.ctx.caller.account, kind, "/", name);
        let unknown = vec![(key.to_owned(), ContextValue::Unknown)];
        demand(self.identity, self.ctx, &self.action, resource.as_str(), &unknown).is_ok()
    }

    /// Returns true if the permission may depend on the resource's tags, or on the part of its ARN
    /// after `named`.
    fn reads_resource(&self, named: Option<&str>) -> bool {
        let &Self { identity, ctx, ref action, .. } = self;
        layers(identity, ctx.caller, ctx.now).is_some_and(|layers| {
            let context = context(identity, ctx, (action, "*"), &Extra::new());
            rests_on_resource(&layers, action, named, &context)
        })
    }

    pub(crate) fn remove(&mut self, Found { entity, addresses }: &Found, part: &Part) {
        let (identity, account) = (self.identity, self.ctx.caller.account);
        let own = entity.map(|entity| entity.id);
        match part {
            Part::Marked(item) => self.claim(addresses, item),
            Part::Grant(target) => {
                self.claim(addresses, &target.item().grant());
                if let (Target::Member(_), Some(user)) = (target, self.live(target)) {
                    self.claim(addresses, &Item::grant_to(user));
                }
            }
            Part::Sessions { role, subject } => {
                self.end_sessions(addresses, role.as_str(), subject.as_deref())
            }
            Part::Slot(item) => {
                self.claim(addresses, item);
                own.into_iter().for_each(|id| self.bury(id, item.tag, &item.name));
            }
            Part::Link(target) => {
                self.claim(addresses, &target.item());
                if matches!(target, Target::Member(_)) {
                    self.claim(addresses, &Item::many_members());
                }
                let Some((own, other)) = entity.zip(self.live(target)) else { return };
                let Key { id, field, .. } = target.slot(own, other);
                self.bury(id, field.tag, &field.qualifier);
            }
            Part::MemberById(user) => {
                self.claim(addresses, &Item::new(&MEMBERSHIP, user));
                self.claim(addresses, &Item::many_members());
            }
            Part::MembersBut(listed) => {
                self.claim(addresses, &Item::any_member());
                self.claim(addresses, &Item::many_members());
                for &user in listed {
                    let root = UniqueId::root(account);
                    self.writes.declare(root, Fact::Spares(user));
                }
            }
            Part::ScpLimit(_) => {}
            Part::ScpEdge { id, target } => {
                let Some(place) = self.scp_place(target) else { return };
                if id == scp::FULL_ACCESS {
                    self.writes.reassert_of(identity, &FULL_ACCESS_DETACHED, place.id, "");
                } else {
                    self.bury(place.id, GUARD_RAIL_EDGE.tag(), id);
                }
            }
            Part::OutboundFederation => {
                let root = UniqueId::root(account);
                self.bury(root, OUTBOUND_FEDERATION.tag(), "");
                self.writes.reassert_of(identity, &OUTBOUND_FEDERATION, root, "");
            }
        }
    }

    /// A mark by name reaches every role. A more limited caller doubts the role's creation.
    fn end_sessions(&mut self, addresses: &[Address], role: &str, subject: Option<&str>) {
        let roles = Arn::iam(self.ctx.caller.account, "role/");
        if !self.reads_resource(Some(roles.as_str())) {
            role_names::revoke(&mut self.writes, self.identity, (role, subject), self.ctx.now);
        } else {
            [Item::entity(), Item::linked_role()].iter().for_each(|it| self.claim(addresses, it));
        }
    }

    /// Returns the entity that has a link's name or ARN now.
    fn live(&self, target: &Target) -> Option<UniqueId> {
        let (identity, account) = (self.identity, self.ctx.caller.account);
        match target {
            Target::Policy(arn) => arn.may_find(identity, account).map(|it| it.id()),
            Target::Member(name) => identity.may_find(account, name).ok().map(|it| it.id),
            Target::Role(name) => identity.may_find(account, name).ok().map(|it| it.id),
        }
    }

    fn scp_place(&self, target: &str) -> Option<Entity> {
        let all = self.identity.organization()?;
        Some(scp::Target::parse(all, target).ok()?.place(all))
    }

    /// Writes a tombstone, unless the slot has a value.
    pub(super) fn bury(&mut self, id: UniqueId, tag: u16, qualifier: &str) {
        let key = Key::new(self.ctx.caller.account, id, tag, qualifier);
        if self.identity.slot(&key.to_bytes()).iter().all(|side| side.value.is_none()) {
            self.writes.put_bytes(&key, None);
        }
    }

    fn claim(&mut self, addresses: &[Address], item: &Item) {
        for address in addresses {
            let account = self.ctx.caller.account;
            let hash = marker::hash(account, address, item);
            self.writes.declare(UniqueId::root(account), Fact::Misses(&hash));
            self.writes.declare(UniqueId::root(account), Fact::WhileValid);
        }
    }
}

/// Returns true if an unsettled call tried to end a user's grant of a group, and found none.
pub(crate) fn missed_grant(identity: &dyn Merged, group: Entity, user: Entity) -> bool {
    let by_name = Target::Member(identity.face(user).typed_name()).item().grant();
    let hash = |item| marker::hash(group.account, &Address::Id(group.id), &item);
    [by_name, Item::grant_to(user.id)].map(hash).iter().any(|it| identity.doubts().was_missed(it))
}

/// A provider's name can have a slash, and the other kinds can have a path.
fn name_in(kind: UniqueIdKind, arn: &Arn) -> Option<&str> {
    let parts = match kind == UniqueIdKind::Policy || kind == UniqueIdKind::MfaDevice {
        true => arn.resource().rsplit_once('/'),
        false => arn.resource().split_once('/'),
    };
    Some(parts?.1)
}
