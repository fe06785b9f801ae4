//! Which managed policies are attached to whom. AWS: `AttachUserPolicy` and its kin,
//! `ListEntitiesForPolicy`.
//!
//! **Invariants.** An attachment is a field of the principal. Attaching relies on principal and
//! policy, and re-asserts both. A contested attachment gives only the policy's denies; it is
//! listed, counts for the quota, and blocks the policy's deletion.
//!
//! **Must not know:** what a policy says.

use std::collections::BTreeSet;

use model::{AccountId, GroupName, RoleName, Timestamp, UniqueId, UniqueIdKind, UserName, fold};
use policy::ContextValue;
use wire::v1;

use super::{
    boundary,
    policy::{PolicyArn, demand_policy},
    service_linked_role::{check_attachable, check_modifiable},
    timed::{Link, has_ended, is_grant},
};
use crate::{
    Ctx, EntityType, Error, Listing, Outcome, Page, PathPrefix, PolicyOwner, Read, Reader, Reply,
    authz::{
        authorize::{Extra, demand_named},
        effective::PolicyRef,
    },
    call::writes::Writes,
    state::{
        entity::{Entity, page_key},
        field::ATTACHMENT,
    },
};

/// Attaches or detaches.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Edge<N> {
    /// To or from whom.
    pub owner: N,
    /// Which policy.
    pub policy: PolicyArn,
}

/// Lists what is attached.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListAttached<N> {
    /// To whom.
    pub owner: N,
    /// The beginning of the policies' path.
    pub path_prefix: PathPrefix,
    /// Which part.
    pub page: Page,
}

/// An attached policy as it is shown.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AttachedPolicy {
    /// Its ARN.
    pub arn: String,
    /// Its name.
    pub name: String,
}

/// AWS: `ListEntitiesForPolicy`, `EntityFilter`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EntityFilter {
    /// Every kind.
    All,
    /// Users only.
    Users,
    /// Groups only.
    Groups,
    /// Roles only.
    Roles,
    /// Nothing that a policy is attached to.
    None,
}

/// AWS: `PolicyUsageFilter`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum PolicyUsage {
    /// Either.
    #[default]
    Any,
    /// AWS: `PermissionsPolicy`: it is attached.
    Permissions,
    /// AWS: `PermissionsBoundary`.
    Boundary,
}

/// AWS: `ListEntitiesForPolicy`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListEntities {
    /// Which policy.
    pub policy: PolicyArn,
    /// Which kinds.
    pub filter: EntityFilter,
    /// What it is used for.
    pub usage: PolicyUsage,
    /// The beginning of the entities' path.
    pub path_prefix: PathPrefix,
    /// Which part of all three lists together.
    pub page: Page,
}

/// To whom a policy may be attached, or whose permissions boundary it may be.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Entities {
    /// Users.
    pub users: Vec<(UserName, UniqueId)>,
    /// Groups.
    pub groups: Vec<(GroupName, UniqueId)>,
    /// Roles.
    pub roles: Vec<(RoleName, UniqueId)>,
    /// The marker of the next page, if there is one.
    pub next: Option<String>,
}

/// The condition keys of attaching and detaching.
fn conditions<N: PolicyOwner>(
    identity: &dyn Reader,
    account: AccountId,
    owner: &N,
    policy: &PolicyArn,
) -> Extra {
    let arn = ContextValue::Known(vec![authorized_arn(identity, account, policy)]);
    let mut extra = boundary::of_owner(identity, account, owner);
    extra.push(("iam:PolicyARN".to_owned(), arn));
    extra
}

/// Returns the stored ARN, because a caller can name a policy that has a rival by its id.
fn authorized_arn(identity: &dyn Reader, account: AccountId, policy: &PolicyArn) -> String {
    let found = policy.may_find(identity, account);
    found.map_or_else(|| policy.to_string(), |found| found.arn(identity))
}

pub(crate) fn attach<N: PolicyOwner>(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    edge: &Edge<N>,
) -> Result<Outcome, Error> {
    let (link, mut writes) = permit_attaching(identity, ctx, edge, Extra::new())?;
    link.put(&mut writes, &link.repeated(identity, ctx.now));
    Ok(Outcome::written(writes, Reply::Done))
}

pub(crate) fn detach<N: PolicyOwner>(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    edge: &Edge<N>,
) -> Result<Outcome, Error> {
    let (link, mut writes) = permit_detaching(identity, ctx, edge, Extra::new())?;
    if !link.read(identity).is_possible() {
        return Err(not_attached(&edge.policy));
    }
    link.remove(&mut writes);
    Ok(Outcome::written(writes, Reply::Done))
}

/// Authorizes the attachment, and returns all its writes except its own slot.
pub(super) fn permit_attaching<N: PolicyOwner>(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    Edge { owner, policy }: &Edge<N>,
    mut keys: Extra,
) -> Result<(Link, Writes), Error> {
    let account = ctx.caller.account;
    keys.extend(conditions(identity, account, owner, policy));
    demand_named(identity, ctx, &format!("iam:Attach{}Policy", N::WORD), owner, keys)?;
    let entity = identity.must_find(account, owner)?;
    check_modifiable(identity, entity)?;
    let mut writes = Writes::new(account);
    // A policy of AWS has no head to re-assert.
    let id = policy.must_find(identity, account, EntityType::AttachablePolicy)?.id();
    check_attachable(policy)?;
    writes.reassert_head(identity, id);
    let attached = identity.read_all(&ATTACHMENT, entity);
    let others = attached.iter().filter(|(other, _)| **other != *id.as_str()).count();
    identity.allow(N::ATTACHED_QUOTA, others + 1)?;
    writes.reassert_head(identity, entity.id);
    Ok((Link { holder: entity, target: id }, writes))
}

/// Authorizes the detachment, whether or not the policy is attached.
pub(super) fn permit_detaching<N: PolicyOwner>(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    Edge { owner, policy }: &Edge<N>,
    mut keys: Extra,
) -> Result<(Link, Writes), Error> {
    let account = ctx.caller.account;
    keys.extend(conditions(identity, account, owner, policy));
    demand_named(identity, ctx, &format!("iam:Detach{}Policy", N::WORD), owner, keys)?;
    let holder = identity.may_find(account, owner)?;
    check_modifiable(identity, holder)?;
    let current = policy.may_find(identity, account).map(|it| Link { holder, target: it.id() });
    let mut writes = Writes::new(account);
    if current.is_none_or(|link| !link.read(identity).is_possible())
        && let Some(link) = grant_of_deleted_policy(identity, holder, policy)
    {
        // Another node may have attached the policy that has this ARN now.
        current.into_iter().for_each(|link| link.remove(&mut writes));
        return Ok((link, writes));
    }
    Ok((current.ok_or_else(|| not_attached(policy))?, writes))
}

/// An ended grant does not block its policy's deletion, and its denies apply until its removal.
fn grant_of_deleted_policy(identity: &dyn Reader, holder: Entity, arn: &PolicyArn) -> Option<Link> {
    let arn = authorized_arn(identity, holder.account, arn);
    let stored = identity.read_all(&ATTACHMENT, holder).into_iter();
    stored
        .filter(|(_, edge)| is_grant(edge))
        .filter_map(|(id, _)| PolicyRef::of(Entity { id: id.parse().ok()?, ..holder }).customer())
        .find(|policy| !identity.may_exist(*policy) && identity.face(*policy).arn.as_str() == arn)
        .map(|policy| Link { holder, target: policy.id })
}

fn not_attached(policy: &PolicyArn) -> Error {
    Error::NoSuchEntity { noun: EntityType::Attachment, name: policy.to_string() }
}

/// Returns the entities that may have the policy attached, except by a grant that has ended.
pub(super) fn holders(
    identity: &dyn Reader,
    Entity { account, id: target }: Entity,
    now: Timestamp,
) -> impl Iterator<Item = UniqueId> {
    let link = move |id| Link { holder: Entity { account, id }, target };
    identity.index().sources(account, target).filter(move |id| !link(*id).has_ended(identity, now))
}

/// Returns the policies that may be attached to an entity, with their page keys and paths.
pub(crate) fn all(
    identity: &dyn Reader,
    owner: Entity,
    is_wanted: impl Fn(&Read<v1::Tenure>) -> bool,
) -> Vec<(String, (String, AttachedPolicy))> {
    identity
        .read_all(&ATTACHMENT, owner)
        .into_iter()
        .filter(|(_, edge)| is_wanted(edge))
        .filter_map(|(id, _)| id.parse::<UniqueId>().ok())
        .map(|id| {
            let policy = PolicyRef::of(Entity { account: owner.account, id });
            let attached =
                AttachedPolicy { arn: policy.arn(identity), name: policy.name(identity) };
            let key = page_key(&fold(&attached.name), id);
            (key, (policy.path(identity), attached))
        })
        .collect()
}

pub(crate) fn list<N: PolicyOwner>(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    ListAttached { owner, path_prefix, page }: &ListAttached<N>,
) -> Result<Listing<AttachedPolicy>, Error> {
    let action = format!("iam:ListAttached{}Policies", N::WORD);
    demand_named(identity, ctx, &action, owner, Vec::new())?;
    let entity = identity.may_find(ctx.caller.account, owner)?;
    Ok(page.cut(
        all(identity, entity, |edge| !has_ended(edge, ctx.now))
            .into_iter()
            .filter(|(_, (path, _))| path_prefix.covers(path))
            .map(|(key, (_, attached))| (key, attached)),
    ))
}

pub(crate) fn list_entities(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    ListEntities { policy, filter, usage, path_prefix, page }: &ListEntities,
) -> Result<Entities, Error> {
    let account = ctx.caller.account;
    demand_policy(identity, ctx, "iam:ListEntitiesForPolicy", policy, Vec::new())?;
    let missing = || Error::NoSuchEntity { noun: EntityType::Policy, name: policy.to_string() };
    let id = policy.may_find(identity, account).ok_or_else(missing)?.id();
    let wanted = |kind: UniqueIdKind| match filter {
        EntityFilter::All => true,
        EntityFilter::None => false,
        EntityFilter::Users => kind == UniqueIdKind::User,
        EntityFilter::Groups => kind == UniqueIdKind::Group,
        EntityFilter::Roles => kind == UniqueIdKind::Role,
    };
    let attached = || holders(identity, Entity { account, id }, ctx.now);
    let bounded = || identity.index().bounded(account, id);
    let users: BTreeSet<UniqueId> = match usage {
        PolicyUsage::Any => attached().chain(bounded()).collect(),
        PolicyUsage::Permissions => attached().collect(),
        PolicyUsage::Boundary => bounded().collect(),
    };
    let listing = page.cut(
        users
            .into_iter()
            .map(|id| Entity { account, id })
            .filter(|entity| identity.may_exist(*entity))
            .filter_map(|entity| Some((entity.id.kind()?, identity.face(entity))))
            .filter(|(kind, face)| wanted(*kind) && path_prefix.covers(&face.path))
            .map(|(kind, face)| {
                let key = page_key(&fold(&face.name), face.id);
                (format!("{} {key}", kind.prefix()), (kind, face))
            }),
    );
    let mut entities = Entities { next: listing.next, ..Entities::default() };
    for (kind, face) in listing.items {
        match kind {
            UniqueIdKind::User => entities.users.push((face.typed_name(), face.id)),
            UniqueIdKind::Group => entities.groups.push((face.typed_name(), face.id)),
            UniqueIdKind::Role => entities.roles.push((face.typed_name(), face.id)),
            UniqueIdKind::Root
            | UniqueIdKind::Policy
            | UniqueIdKind::InstanceProfile
            | UniqueIdKind::Instance
            | UniqueIdKind::ServerCertificate
            | UniqueIdKind::OidcProvider
            | UniqueIdKind::SamlProvider
            | UniqueIdKind::MfaDevice
            | UniqueIdKind::DelegationRequest
            | UniqueIdKind::AccessKey
            | UniqueIdKind::SessionKey => {}
        }
    }
    Ok(entities)
}
