//! Creates and changes users and groups for a directory.

use std::collections::BTreeSet;

use model::{AccountId, GroupName, Path, UniqueId, UserName};
use twox_hash::XxHash3_128;
use wire::v1;

use super::{ProfileChange, batch::Batch};
use crate::{
    Ctx, EntityName, EntityType, Error, Merged, Outcome, Quota, Rename, Reply,
    authz::authorize::demand,
    call::decisions::has_optional,
    directory::{Kind, Subject, names::directory_name},
    facts::fact::Fact,
    iam::{
        group::{self, CreateGroup},
        user::{self, CreateUser},
        user_status::{self, UserStatus},
    },
    merge::{missed::returning, revocations::may_be_undone},
    recycle_bin::former::former_members,
    state::{entity::Entity, field::MEMBERSHIP, index::differ},
};

/// The most deleted members that one replacement revokes. The next one continues.
const DELETED_MEMBERS_MAX: usize = 2_000;

/// A creation or a change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Provision {
    /// Creates a user at the path `/`.
    CreateUser(UserName, UserChange),
    /// Changes a user, and renames it if a name is given.
    UpdateUser(UniqueId, Option<UserName>, UserChange),
    /// Creates a group at the path `/`.
    CreateGroup(GroupName, GroupChange),
    /// Changes a group, and renames it if a name is given.
    UpdateGroup(UniqueId, Option<GroupName>, GroupChange),
    /// [`Self::UpdateUser`] with some parts of a profile in place of [`UserChange::profile`].
    PatchUser(UniqueId, Option<UserName>, UserChange, ProfileChange),
    /// [`Self::UpdateGroup`] with some parts of a profile in place of [`GroupChange::profile`].
    PatchGroup(UniqueId, Option<GroupName>, GroupChange, ProfileChange),
}

/// The parts of a user to set.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UserChange {
    /// The new profile.
    pub profile: Option<v1::DirectoryProfile>,
    /// The new status.
    pub status: Option<UserStatus>,
}

/// The parts of a group to set.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GroupChange {
    /// The new profile.
    pub profile: Option<v1::DirectoryProfile>,
    /// The users that join.
    pub add: BTreeSet<UniqueId>,
    /// The users that leave.
    pub remove: BTreeSet<UniqueId>,
    /// All members afterwards, if an update replaces them. The command completes `add` and `remove`
    /// from the state that it runs in, and casts doubt on concurrent changes of the members.
    pub replace_with: Option<BTreeSet<UniqueId>>,
}

/// Returns the id and the directory name of the first of these users that the quota
/// `GroupsPerUser` keeps out of the group, or out of a new group.
pub fn member_over_quota(
    identity: &dyn Merged,
    account: AccountId,
    group: Option<UniqueId>,
    users: &BTreeSet<UniqueId>,
) -> Option<(UniqueId, String)> {
    let mut users = users.iter().map(|&id| Entity { account, id });
    let user = users.find(|user| check_quota(identity, *user, group).is_err())?;
    Some((user.id, directory_name(identity, user)))
}

pub(crate) fn provision(
    identity: &dyn Merged,
    ctx: &Ctx<'_>,
    provision: &Provision,
) -> Result<Outcome, Error> {
    let mut batch = Batch::new(identity, ctx);
    let reply = match provision {
        Provision::CreateUser(name, change) => batch.create_user(name, change)?,
        Provision::UpdateUser(id, name, change) => {
            batch.update_user(*id, name.as_ref(), change.status, &whole(change.profile.as_ref()))?
        }
        Provision::PatchUser(id, name, change, profile) => {
            batch.update_user(*id, name.as_ref(), change.status, profile)?
        }
        Provision::CreateGroup(name, change) => batch.create_group(name, change)?,
        Provision::UpdateGroup(id, name, change) => {
            batch.update_group(*id, name.as_ref(), change, &whole(change.profile.as_ref()))?
        }
        Provision::PatchGroup(id, name, change, profile) => {
            batch.update_group(*id, name.as_ref(), change, profile)?
        }
    };
    batch.finish(reply)
}

impl Batch<'_> {
    fn create_user(&mut self, name: &UserName, change: &UserChange) -> Result<Reply, Error> {
        let create =
            CreateUser { name: name.clone(), path: root_path(), boundary: None, tags: Vec::new() };
        let reply = self.add(user::create(self.identity, self.ctx, &create)?);
        if let Reply::CreateUser(user) = &reply {
            self.set_profile(user.id, &whole(change.profile.as_ref()));
            self.set_status(user.id, change.status.filter(|it| *it == UserStatus::Disabled));
        }
        Ok(reply)
    }

    fn update_user(
        &mut self,
        id: UniqueId,
        name: Option<&UserName>,
        status: Option<UserStatus>,
        profile: &ProfileChange,
    ) -> Result<Reply, Error> {
        self.update("iam:UpdateUser", Subject { kind: Kind::User, id }, name)?;
        self.set_profile(id, profile);
        self.set_status(id, status);
        if status == Some(UserStatus::Enabled) || profile.external_id.is_some() {
            self.rely_on_name(id, name);
        }
        Ok(Reply::Done)
    }

    fn create_group(&mut self, name: &GroupName, change: &GroupChange) -> Result<Reply, Error> {
        let create = CreateGroup { name: name.clone(), path: root_path() };
        let reply = self.add(group::create(self.identity, self.ctx, &create)?);
        if let Reply::CreateGroup(group) = &reply {
            self.set_profile(group.id, &whole(change.profile.as_ref()));
            if !change.add.is_empty() {
                demand(
                    self.identity,
                    self.ctx,
                    "iam:AddUserToGroup",
                    group.arn.as_str(),
                    &Vec::new(),
                )?;
                self.add_members(group.id, &change.add)?;
            }
        }
        Ok(reply)
    }

    fn update_group(
        &mut self,
        id: UniqueId,
        name: Option<&GroupName>,
        GroupChange { profile: _, add, remove, replace_with }: &GroupChange,
        profile: &ProfileChange,
    ) -> Result<Reply, Error> {
        let (identity, subject) = (self.identity, Subject { kind: Kind::Group, id });
        if name.is_some() || !profile.is_empty() {
            self.update("iam:UpdateGroup", subject, name)?;
            self.set_profile(id, profile);
        }
        let (mut add, mut remove) = (add.clone(), remove.clone());
        if let Some(members) = replace_with {
            self.replace_members(subject, members, &mut add, &mut remove)?;
        }
        if !add.is_empty() || !remove.is_empty() {
            self.rely_on_name(id, name);
        }
        if !add.is_empty() {
            let group = self.demand("iam:AddUserToGroup", subject)?;
            identity.must_be_meant(group, EntityType::Group, &identity.face(group).name)?;
            self.add_members(id, &add)?;
            group::mark_member_change(&mut self.writes, id);
            self.writes.reassert_head(identity, id);
        }
        if !remove.is_empty() {
            self.demand("iam:RemoveUserFromGroup", subject)?;
            // A removal also counts against a user or membership that this node has not received.
            remove.iter().for_each(|user| self.writes.remove_of(&MEMBERSHIP, *user, id.as_str()));
            group::mark_member_change(&mut self.writes, id);
            self.writes.reassert_head(identity, id);
        }
        Ok(Reply::Done)
    }

    /// Adds the changes that leave the group with exactly these permanent members. A directory does
    /// not see grants, so those of other users stay.
    fn replace_members(
        &mut self,
        subject: Subject,
        members: &BTreeSet<UniqueId>,
        add: &mut BTreeSet<UniqueId>,
        remove: &mut BTreeSet<UniqueId>,
    ) -> Result<(), Error> {
        let (identity, found) = (self.identity, subject.find(self.identity, self.ctx));
        let group = found.or_else(|_| self.demand("iam:RemoveUserFromGroup", subject))?;
        let others = group::members(identity, group).filter(|user| !members.contains(&user.id));
        let leaving = others.filter(|user| group::link(*user, group).may_be_permanent(identity));
        remove.extend(leaving.map(|user| user.id));
        let (call, mut repeated) = ((self.ctx.caller, "Provision"), Vec::new());
        add.extend(members.iter().filter(|&&id| {
            // The new value is the same whatever the old one is, so the call must not depend on it.
            let key = MEMBERSHIP.key_of(group.account, id, group.id.as_str());
            let sides = identity.without_copying(|| identity.slot(&key));
            let can_add = || identity.can_act(Entity { id, ..group }) && identity.can_act(group);
            if differ(sides) {
                // Adding the user again resolves the conflict, unless the call would be refused.
                return can_add();
            }
            let is_member = sides.iter().any(group::is_permanent);
            let may_leave =
                is_member && sides.iter().all(|side| may_be_undone(identity, call, side));
            repeated.extend((may_leave && can_add()).then_some(id));
            !is_member
        }));
        // A listed member stays if an administrator rejects the call that added it.
        let mut may = |action| has_optional(identity, || self.demand(action, subject));
        if !repeated.is_empty() && may("iam:AddUserToGroup") {
            add.extend(repeated.into_iter().take(returning::MEMBERS_MAX));
        }
        let may_remove = may("iam:RemoveUserFromGroup");
        let may_change = may_remove || may("iam:AddUserToGroup");
        if may_remove {
            // Neither a rejection nor an undelete may bring an omitted member back.
            remove.extend(returning::members(identity, call, group.id, members));
            let deleted = former_members(identity, (group, self.ctx.caller.unique_id()), members)
                .into_iter()
                .flatten();
            remove.extend(deleted.take(DELETED_MEMBERS_MAX));
        }
        // A caller that may change no member could not have undone a concurrent change either.
        if may_change {
            group::mark_replacement(&mut self.writes, group.id);
            let is_exact = add.is_subset(members) && remove.is_disjoint(members);
            if is_exact {
                let ids: String = members.iter().map(UniqueId::as_str).collect();
                let list = format!("{:032x}", XxHash3_128::oneshot(ids.as_bytes()));
                self.writes.declare(group.id, Fact::Lists(&list));
            }
        }
        Ok(())
    }

    /// Authorizes an update, and renames the entity if `new_name` is given.
    fn update<N: EntityName>(
        &mut self,
        action: &'static str,
        subject: Subject,
        new_name: Option<&N>,
    ) -> Result<(), Error> {
        let (identity, entity) = (self.identity, self.demand(action, subject)?);
        self.writes.reassert_head(identity, entity.id);
        if new_name.is_none() {
            return Ok(());
        }
        // IAM addresses an entity whose name is in conflict by its unique id.
        let names = [identity.face(entity).name, entity.id.to_string()];
        let name =
            names.iter().find(|it| identity.find(entity.account, N::KIND, it) == Some(entity));
        let name = name.and_then(|it| it.parse().ok()).ok_or_else(|| identity.contested(entity))?;
        let rename = Rename { name, new_name: new_name.cloned(), new_path: None };
        self.add(user::rename(identity, self.ctx, action, &rename)?);
        Ok(())
    }

    /// Records that a taken name would have refused the call's other changes too.
    fn rely_on_name(&mut self, id: UniqueId, new_name: Option<&impl EntityName>) {
        if let Some(name) = new_name {
            self.writes.declare(id, Fact::NameFree(&name.to_string()));
        }
    }

    fn add_members(&mut self, group: UniqueId, users: &BTreeSet<UniqueId>) -> Result<(), Error> {
        let identity = self.identity;
        for &id in users {
            let user = Subject { kind: Kind::User, id }.find(identity, self.ctx)?;
            identity.must_be_meant(user, EntityType::User, id.as_str())?;
            check_quota(identity, user, Some(group))?;
            // The directory believes that the user stays, so this replaces a grant.
            let link = group::link(user, Entity { id: group, ..user });
            link.put(&mut self.writes, &v1::Tenure::default());
            self.writes.reassert_head(identity, id);
        }
        Ok(())
    }

    fn set_status(&mut self, id: UniqueId, status: Option<UserStatus>) {
        if let Some(status) = status {
            let user = Entity { account: self.ctx.caller.account, id };
            let (identity, now) = (self.identity, self.ctx.now);
            user_status::write_for_directory(&mut self.writes, identity, user, status, now);
        }
    }
}

/// Directories add their members again and again, so a present member always passes.
fn check_quota(identity: &dyn Merged, user: Entity, group: Option<UniqueId>) -> Result<(), Error> {
    let groups = group::groups(identity, user);
    if groups.iter().any(|it| Some(it.id) == group) {
        return Ok(());
    }
    identity.allow(Quota::GroupsPerUser, groups.len() + 1)
}

fn whole(profile: Option<&v1::DirectoryProfile>) -> ProfileChange {
    profile.map(ProfileChange::from).unwrap_or_default()
}

fn root_path() -> Path {
    "/".parse().expect("`/` is a path")
}
