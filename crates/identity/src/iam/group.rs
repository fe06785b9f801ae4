//! Groups and who is in them. AWS: `CreateGroup`, `GetGroup`, `AddUserToGroup` and their kin.
//!
//! **Invariants.** A membership is a field of the user. Adding relies on user and group, and
//! re-asserts both; a group that is deleted meanwhile gives its members only its denies. Adding and
//! removing are doubted if a directory concurrently replaces all of the group's members. A
//! replacement leaves grants, so it does not doubt them.
//!
//! **Must not know:** policies' contents.

use crdt::Sibling;
use model::{Arn, GroupName, Path, Timestamp, UniqueId, UniqueIdKind, UserName, fold};
use wire::transaction::Meta;

use super::{
    timed::{self, Link},
    user::{self, User},
};
use crate::{
    Ctx, EntityType, Error, ListByPath, Listing, Obstacle, Outcome, Page, Quota, Reader, Rename,
    Reply,
    authz::authorize::{Extra, demand, demand_named},
    call::writes::Writes,
    facts::fact::Fact,
    reader::entities,
    state::{
        entity::{Entity, arn, page_key},
        field::{MEMBERS_REPLACED, MEMBERSHIP},
    },
};

/// A group as it is shown.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Group {
    /// Its unique id.
    pub id: UniqueId,
    /// Its name.
    pub name: GroupName,
    /// Its path.
    pub path: Path,
    /// Its ARN.
    pub arn: Arn,
    /// When it was created.
    pub created: Timestamp,
}

/// AWS: `CreateGroup`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CreateGroup {
    /// Its name.
    pub name: GroupName,
    /// Its path.
    pub path: Path,
}

/// AWS: `GetGroup`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GetGroup {
    /// Its name.
    pub name: GroupName,
    /// Which part of its users.
    pub page: Page,
}

/// A group and a part of its users.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GotGroup {
    /// The group.
    pub group: Group,
    /// The users who may be in it.
    pub users: Listing<User>,
}

/// AWS: `DeleteGroup`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeleteGroup {
    /// Its name.
    pub name: GroupName,
}

/// AWS: `AddUserToGroup`, `RemoveUserFromGroup`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Membership {
    /// The group.
    pub group: GroupName,
    /// The user.
    pub user: UserName,
}

/// AWS: `ListGroupsForUser`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListGroupsForUser {
    /// The user.
    pub user: UserName,
    /// Which part.
    pub page: Page,
}

/// A group as it is shown.
pub(crate) fn show(identity: &dyn Reader, entity: Entity) -> Group {
    let face = identity.face(entity);
    Group {
        id: face.id,
        name: face.typed_name(),
        path: face.typed_path(),
        arn: face.arn,
        created: face.created,
    }
}

pub(crate) fn create(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    CreateGroup { name, path }: &CreateGroup,
) -> Result<Outcome, Error> {
    let account = ctx.caller.account;
    let kind = UniqueIdKind::Group;
    let arn = arn(account, kind, path.as_str(), name.as_str());
    demand(identity, ctx, "iam:CreateGroup", arn.as_str(), &Vec::new())?;
    identity.name_is_free(account, (kind, EntityType::Group), name.as_str(), None)?;
    identity.allow(Quota::GroupsPerAccount, identity.count(account, kind) + 1)?;
    let id = UniqueId::generate(kind, ctx.entropy, "group-id");
    let mut writes = Writes::new(account);
    entities::create(&mut writes, id, ctx.now, name.as_str(), path.as_str());
    let group = Group { id, name: name.clone(), path: path.clone(), arn, created: ctx.now };
    Ok(Outcome::written(writes, Reply::CreateGroup(group)))
}

/// The users who may be in a group.
pub(crate) fn members(identity: &dyn Reader, group: Entity) -> impl Iterator<Item = Entity> {
    identity
        .index()
        .sources(group.account, group.id)
        .map(move |id| Entity { account: group.account, id })
        .filter(|user| identity.may_exist(*user))
}

/// The groups that a user may be in.
pub(crate) fn groups(identity: &dyn Reader, user: Entity) -> Vec<Entity> {
    identity
        .read_all(&MEMBERSHIP, user)
        .into_iter()
        .filter_map(|(id, _)| id.parse().ok())
        .map(|id| Entity { account: user.account, id })
        .filter(|group| identity.may_exist(*group))
        .collect()
}

/// Returns the [`members`] that may be permanent.
pub(crate) fn permanent_members(
    identity: &dyn Reader,
    group: Entity,
) -> impl Iterator<Item = Entity> {
    let has_grants = identity.index().has_grants();
    members(identity, group)
        .filter(move |user| !has_grants || link(*user, group).may_be_permanent(identity))
}

/// Returns the [`groups`] that the user may have permanently.
pub(crate) fn permanent_groups(
    identity: &dyn Reader,
    user: Entity,
) -> impl Iterator<Item = Entity> {
    groups(identity, user)
        .into_iter()
        .filter(move |group| link(user, *group).may_be_permanent(identity))
}

pub(crate) fn get(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    GetGroup { name, page }: &GetGroup,
) -> Result<GotGroup, Error> {
    demand_named(identity, ctx, "iam:GetGroup", name, Vec::new())?;
    let group = identity.may_find(ctx.caller.account, name)?;
    let keyed = |user| (page_key(&fold(&identity.face(user).name), user.id), user);
    let is_in = |user: &Entity| {
        let membership = link(*user, group).read(identity);
        membership.is_possible() && !timed::has_ended(&membership, ctx.now)
    };
    // Few members are soon sorted; of many, the next ones are soon found among all users.
    let users = identity.count(group.account, UniqueIdKind::User);
    let count = identity.index().sources(group.account, group.id).count();
    let Listing { items, next } = if count * count <= users * page.max_items {
        page.cut(members(identity, group).filter(is_in).map(keyed))
    } else {
        let all = identity.all_from(group.account, UniqueIdKind::User, page.first_word());
        page.walk(all, |user| Some(user).filter(is_in))
    };
    let users = items.into_iter().map(|user| user::show(identity, user)).collect();
    Ok(GotGroup { group: show(identity, group), users: Listing { items: users, next } })
}

pub(crate) fn list(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    query: &ListByPath,
) -> Result<Listing<Group>, Error> {
    let account = ctx.caller.account;
    let resource = arn(account, UniqueIdKind::Group, query.path_prefix.as_str(), "");
    demand(identity, ctx, "iam:ListGroups", resource.as_str(), &Vec::new())?;
    Ok(query.of(identity, account, UniqueIdKind::Group, show))
}

pub(crate) fn list_for_user(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    ListGroupsForUser { user, page }: &ListGroupsForUser,
) -> Result<Listing<Group>, Error> {
    demand_named(identity, ctx, "iam:ListGroupsForUser", user, Vec::new())?;
    let user = identity.may_find(ctx.caller.account, user)?;
    let is_in = |group: &Entity| !link(user, *group).has_ended(identity, ctx.now);
    Ok(page.cut(groups(identity, user).into_iter().filter(is_in).map(|entity| {
        let group = show(identity, entity);
        (page_key(&group.name.fold(), group.id), group)
    })))
}

pub(crate) fn update(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    command: &Rename<GroupName>,
) -> Result<Outcome, Error> {
    user::rename(identity, ctx, "iam:UpdateGroup", command)
}

pub(crate) fn delete(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    DeleteGroup { name }: &DeleteGroup,
) -> Result<Outcome, Error> {
    let account = ctx.caller.account;
    demand_named(identity, ctx, "iam:DeleteGroup", name, Vec::new())?;
    let group = identity.may_find(account, name)?;
    user::check_policies(identity, group, ctx.now)?;
    if members(identity, group).any(|user| !link(user, group).has_ended(identity, ctx.now)) {
        return Err(Error::DeleteConflict { obstacle: Obstacle::Memberships });
    }
    let mut writes = Writes::new(account);
    writes.remove_entity(identity, group.id);
    writes.declare(group.id, Fact::Cleared);
    Ok(Outcome::written(writes, Reply::Done))
}

pub(crate) fn add_user(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    membership: &Membership,
) -> Result<Outcome, Error> {
    let (link, mut writes) = permit_addition(identity, ctx, membership, Extra::new())?;
    mark_member_change(&mut writes, link.target);
    link.put(&mut writes, &link.repeated(identity, ctx.now));
    Ok(Outcome::written(writes, Reply::Done))
}

/// AWS answers alike whether or not the user was a member; either way it is a removal others can
/// see.
pub(crate) fn remove_user(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    membership: &Membership,
) -> Result<Outcome, Error> {
    let (link, mut writes) = permit_removal(identity, ctx, membership, Extra::new())?;
    mark_member_change(&mut writes, link.target);
    link.remove(&mut writes);
    Ok(Outcome::written(writes, Reply::Done))
}

/// Authorizes `AddUserToGroup`, and returns the writes that it shares with a grant.
pub(super) fn permit_addition(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    Membership { group, user }: &Membership,
    keys: Extra,
) -> Result<(Link, Writes), Error> {
    let account = ctx.caller.account;
    demand_named(identity, ctx, "iam:AddUserToGroup", group, keys)?;
    let group = identity.must_find(account, group)?;
    let user = identity.must_find(account, user)?;
    let others = groups(identity, user).into_iter().filter(|other| *other != group).count();
    identity.allow(Quota::GroupsPerUser, others + 1)?;
    let mut writes = Writes::new(account);
    mark_grant_change(&mut writes, identity, link(user, group));
    writes.reassert_head(identity, user.id);
    writes.reassert_head(identity, group.id);
    Ok((link(user, group), writes))
}

/// Authorizes `RemoveUserFromGroup`, and returns the writes that it shares with ending a grant.
pub(super) fn permit_removal(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    Membership { group, user }: &Membership,
    keys: Extra,
) -> Result<(Link, Writes), Error> {
    let account = ctx.caller.account;
    demand_named(identity, ctx, "iam:RemoveUserFromGroup", group, keys)?;
    let group = identity.may_find(account, group)?;
    Ok(removal(identity, identity.may_find(account, user)?, group))
}

/// Returns the slot of a membership, and the other writes of its removal.
pub(super) fn removal(identity: &dyn Reader, user: Entity, group: Entity) -> (Link, Writes) {
    let mut writes = Writes::new(user.account);
    mark_grant_change(&mut writes, identity, link(user, group));
    (link(user, group), writes)
}

/// Returns the slot of a membership.
pub(crate) fn link(user: Entity, group: Entity) -> Link {
    Link { holder: user, target: group.id }
}

/// Records that a transaction adds or removes members of the group.
pub(crate) fn mark_member_change(writes: &mut Writes, group: UniqueId) {
    writes.declare(group, Fact::MembersKept);
}

/// Records a change of a grant, if a concurrent replacement could have refused it. A replacement
/// that lists a permanent member writes nothing, and may not have seen that member's removal.
fn mark_grant_change(writes: &mut Writes, identity: &dyn Reader, Link { holder, target }: Link) {
    let key = MEMBERSHIP.key_of(holder.account, holder.id, target.as_str());
    if identity.doubts().was_permanent(&key) {
        mark_member_change(writes, target);
    }
}

/// Returns true for a membership without an end, whose value is empty.
pub(crate) fn is_permanent(side: &Sibling<Meta>) -> bool {
    side.value.as_deref().is_some_and(<[u8]>::is_empty)
}

/// Records that a transaction replaces all members. It cannot overwrite the memberships that its
/// node has not received, so it casts doubt on the transactions that wrote them.
pub(crate) fn mark_replacement(writes: &mut Writes, group: UniqueId) {
    writes.remove_of(&MEMBERS_REPLACED, group, "");
}
