//! Users. AWS: `CreateUser`, `GetUser`, `ListUsers`, `UpdateUser`, `DeleteUser`.
//!
//! **Invariants.** A user is known by its unique id; a rename changes its ARN, and nothing else. A
//! user that is deleted anywhere is dead, whatever was concurrent.
//!
//! **Must not know:** keys' and policies' contents.

use model::{Arn, Path, Timestamp, UniqueId, UniqueIdKind, UserName};
use wire::v1;

use super::{
    boundary,
    policy::PolicyArn,
    tag::{self, Tag},
    timed::has_ended,
};
use crate::{
    Ctx, EntityType, Error, ListByPath, Listing, Obstacle, Outcome, Principal, Quota, Reader,
    Rename, Reply,
    authz::authorize::{Extra, demand, demand_entity, demand_named, request_tags, resource_tags},
    call::writes::Writes,
    console::login::last_sign_in,
    credentials::mfa_device,
    facts::fact::Fact,
    reader::entities,
    state::{
        entity::{Entity, arn},
        field::{
            ATTACHMENT, INLINE_POLICY, LOGIN_PROFILE, MEMBERSHIP, NAME, PATH, SERVICE_CREDENTIAL,
            SIGNING_CERTIFICATE, SSH_PUBLIC_KEY,
        },
    },
};

/// The longest name that a user can be given. [`UserName`] admits longer ones, for lookups.
pub(crate) const NEW_NAME_CHARS_MAX: usize = 64;

/// A user as it is shown.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct User {
    /// Its unique id.
    pub id: UniqueId,
    /// Its name.
    pub name: UserName,
    /// Its path.
    pub path: Path,
    /// Its ARN.
    pub arn: Arn,
    /// When it was created.
    pub created: Timestamp,
    /// Its last console sign-in with a password.
    pub password_last_used: Option<Timestamp>,
    /// The ARN of its permissions boundary; of contested ones that to show.
    /// `ListUsers` leaves it out.
    pub boundary: Option<String>,
    /// Its tags. `ListUsers` leaves them out of its answer.
    pub tags: Vec<Tag>,
}

/// AWS: `CreateUser`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CreateUser {
    /// Its name.
    pub name: UserName,
    /// Its path.
    pub path: Path,
    /// Which policy shall be its permissions boundary.
    pub boundary: Option<PolicyArn>,
    /// Its tags.
    pub tags: Vec<Tag>,
}

/// AWS: `GetUser`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GetUser {
    /// Its name; `None` for the caller itself.
    pub name: Option<UserName>,
}

/// What `GetUser` answers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum GotUser {
    /// A user.
    User(User),
    /// The root user, which asked for itself. AWS shows the account as its id, and no name.
    Root {
        /// The account's ARN.
        arn: Arn,
        /// When the account was created.
        created: Timestamp,
        /// Its last console sign-in with a password.
        password_last_used: Option<Timestamp>,
    },
}

/// AWS: `DeleteUser`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeleteUser {
    /// Its name.
    pub name: UserName,
}

/// A user as it is shown.
pub(crate) fn show(identity: &dyn Reader, entity: Entity) -> User {
    let face = identity.face(entity);
    User {
        id: face.id,
        name: face.typed_name(),
        path: face.typed_path(),
        boundary: boundary::shown(identity, entity),
        tags: tag::of(identity, entity),
        arn: face.arn,
        created: face.created,
        password_last_used: last_sign_in(identity, entity),
    }
}

/// Authorizes the caller for an action on a user, itself if none is named, then finds it.
pub(crate) fn named_or_own(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    action: &str,
    user: Option<&UserName>,
) -> Result<Entity, Error> {
    named_or_own_with(identity, ctx, action, user, Extra::new())
}

/// [`named_or_own`], with the call's own condition keys.
pub(crate) fn named_or_own_with(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    action: &str,
    user: Option<&UserName>,
    extra: Extra,
) -> Result<Entity, Error> {
    match (user, ctx.caller.principal) {
        (Some(name), _) => {
            demand_named(identity, ctx, action, name, extra)?;
            identity.may_find(ctx.caller.account, name)
        }
        (None, Principal::User(id)) => {
            let entity = Entity { account: ctx.caller.account, id };
            demand_entity(identity, ctx, action, entity, extra)?;
            Ok(entity)
        }
        (None, Principal::Root | Principal::Role(_)) => Err(Error::MustSpecifyUserName),
    }
}

/// Returns the unique id of the user that IAM's actions find by this name. It checks no permission.
pub fn id_of(
    identity: &dyn Reader,
    account: model::AccountId,
    name: &UserName,
) -> Option<UniqueId> {
    identity.may_find(account, name).ok().map(|user| user.id)
}

pub(crate) fn create(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    CreateUser { name, path, boundary, tags }: &CreateUser,
) -> Result<Outcome, Error> {
    let account = ctx.caller.account;
    let kind = UniqueIdKind::User;
    let arn = arn(account, kind, path.as_str(), name.as_str());
    let mut extra = request_tags(tags);
    extra.extend(boundary::of_new(boundary.as_ref()));
    demand(identity, ctx, "iam:CreateUser", arn.as_str(), &extra)?;
    if !tags.is_empty() {
        demand(identity, ctx, "iam:TagUser", arn.as_str(), &extra)?;
    }
    tag::check(tags)?;
    identity.name_is_free(account, (kind, EntityType::User), name.as_str(), None)?;
    identity.allow(Quota::UsersPerAccount, identity.count(account, kind) + 1)?;
    let id = UniqueId::generate(kind, ctx.entropy, "user-id");
    let mut writes = Writes::new(account);
    entities::create(&mut writes, id, ctx.now, name.as_str(), path.as_str());
    tag::put(&mut writes, id, tags);
    if let Some(policy) = boundary {
        boundary::write(&mut writes, identity, account, id, policy)?;
    }
    let user = User {
        id,
        name: name.clone(),
        path: path.clone(),
        arn,
        created: ctx.now,
        password_last_used: None,
        boundary: boundary.as_ref().map(ToString::to_string),
        tags: tags.clone(),
    };
    Ok(Outcome::written(writes, Reply::CreateUser(user)))
}

pub(crate) fn get(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    GetUser { name }: &GetUser,
) -> Result<GotUser, Error> {
    const ACTION: &str = "iam:GetUser";
    let entity = match (name, ctx.caller.principal) {
        (Some(name), _) => {
            demand_named(identity, ctx, ACTION, name, Vec::new())?;
            identity.may_find(ctx.caller.account, name)?
        }
        (None, Principal::Root) => {
            demand(identity, ctx, ACTION, ctx.caller.arn(identity).as_str(), &Vec::new())?;
            return Ok(got_root(identity, ctx));
        }
        (None, Principal::User(id)) => {
            let entity = Entity { account: ctx.caller.account, id };
            demand_entity(identity, ctx, ACTION, entity, Vec::new())?;
            entity
        }
        (None, Principal::Role(_)) => return Err(Error::MustSpecifyUserName),
    };
    Ok(GotUser::User(show(identity, entity)))
}

/// The root user of the caller's account, as it is shown.
pub(crate) fn got_root(identity: &dyn Reader, ctx: &Ctx<'_>) -> GotUser {
    let account = ctx.accounts.0.get(&ctx.caller.account);
    let created = account.map_or_else(Timestamp::default, |account| account.created);
    let root = Entity { account: ctx.caller.account, id: UniqueId::root(ctx.caller.account) };
    let password_last_used = last_sign_in(identity, root);
    GotUser::Root { arn: Arn::iam(root.account, "root"), created, password_last_used }
}

pub(crate) fn list(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    query: &ListByPath,
) -> Result<Listing<User>, Error> {
    let account = ctx.caller.account;
    let resource = arn(account, UniqueIdKind::User, query.path_prefix.as_str(), "");
    demand(identity, ctx, "iam:ListUsers", resource.as_str(), &Vec::new())?;
    Ok(query.of(identity, account, UniqueIdKind::User, show))
}

pub(crate) fn update(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    command: &Rename<UserName>,
) -> Result<Outcome, Error> {
    rename(identity, ctx, "iam:UpdateUser", command)
}

/// `UpdateUser`, `UpdateGroup`: AWS asks for permission on the entity as it is and as it will be.
/// The tags go with it; what is contested of its name and path and stays will be any of it.
pub(crate) fn rename<N: crate::EntityName>(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    action: &str,
    Rename { name, new_name, new_path }: &Rename<N>,
) -> Result<Outcome, Error> {
    let account = ctx.caller.account;
    demand_named(identity, ctx, action, name, Vec::new())?;
    let found = identity.find(account, N::KIND, &name.to_string());
    let mut paths: Vec<String> = match (new_path, found) {
        (Some(path), _) => vec![path.to_string()],
        (None, Some(entity)) => {
            identity.read(&PATH, entity).may().map(|t| t.text.clone()).collect()
        }
        (None, None) => Vec::new(),
    };
    if paths.is_empty() {
        paths.push("/".to_owned());
    }
    let mut names: Vec<String> = match (new_name, found) {
        (None, Some(entity)) => {
            identity.read(&NAME, entity).may().map(|t| t.text.clone()).collect()
        }
        (Some(_), _) | (None, None) => Vec::new(),
    };
    if names.is_empty() {
        names.push(new_name.as_ref().unwrap_or(name).to_string());
    }
    let tags = found.map_or_else(Vec::new, |entity| resource_tags(identity, entity));
    for (path, name) in paths.iter().flat_map(|path| names.iter().map(move |name| (path, name))) {
        let target = arn(account, N::KIND, path, name);
        demand(identity, ctx, action, target.as_str(), &tags)?;
    }
    // A rename is a way out for rivals.
    let entity = identity.may_find(account, name)?;
    identity.must_exist(entity, N::NOUN, &name.to_string())?;
    let mut writes = Writes::new(account);
    if let Some(new_name) = new_name {
        let text = new_name.to_string();
        identity.name_is_free(account, (N::KIND, N::NOUN), &text, Some(entity))?;
        if new_path.is_some() {
            writes.declare(entity.id, Fact::NameFree(&text));
        }
        writes.put(&NAME, entity.id, &v1::Text { text });
    }
    if let Some(path) = new_path {
        writes.put(&PATH, entity.id, &v1::Text { text: path.to_string() });
    }
    writes.reassert_head(identity, entity.id);
    Ok(Outcome::written(writes, Reply::Done))
}

pub(crate) fn delete(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    DeleteUser { name }: &DeleteUser,
) -> Result<Outcome, Error> {
    let account = ctx.caller.account;
    demand_named(identity, ctx, "iam:DeleteUser", name, Vec::new())?;
    let entity = identity.may_find(account, name)?;
    check_policies(identity, entity, ctx.now)?;
    if identity.index().sources(account, entity.id).next().is_some() {
        return Err(Error::DeleteConflict { obstacle: Obstacle::AccessKeys });
    }
    if identity.read(&LOGIN_PROFILE, entity).is_possible() {
        return Err(Error::DeleteConflict { obstacle: Obstacle::LoginProfile });
    }
    if mfa_device::of(identity, entity).next().is_some() {
        return Err(Error::DeleteConflict { obstacle: Obstacle::MfaDevices });
    }
    if !identity.read_all(&SIGNING_CERTIFICATE, entity).is_empty() {
        return Err(Error::DeleteConflict { obstacle: Obstacle::SigningCertificates });
    }
    if !identity.read_all(&SSH_PUBLIC_KEY, entity).is_empty()
        || !identity.read_all(&SERVICE_CREDENTIAL, entity).is_empty()
    {
        return Err(Error::DeleteConflict { obstacle: Obstacle::ReferencedObjects });
    }
    if identity.read_all(&MEMBERSHIP, entity).iter().any(|(_, edge)| !has_ended(edge, ctx.now)) {
        return Err(Error::DeleteConflict { obstacle: Obstacle::Memberships });
    }
    let mut writes = Writes::new(account);
    writes.remove_entity(identity, entity.id);
    writes.declare(entity.id, Fact::Cleared);
    Ok(Outcome::written(writes, Reply::Done))
}

/// Refuses to delete a user, group or role that may have policies, attached ones first as AWS does.
pub(crate) fn check_policies(
    identity: &dyn Reader,
    entity: Entity,
    now: Timestamp,
) -> Result<(), Error> {
    if identity.read_all(&ATTACHMENT, entity).iter().any(|(_, edge)| !has_ended(edge, now)) {
        return Err(Error::DeleteConflict { obstacle: Obstacle::AttachedPolicies });
    }
    if !identity.read_all(&INLINE_POLICY, entity).is_empty() {
        return Err(Error::DeleteConflict { obstacle: Obstacle::InlinePolicies });
    }
    Ok(())
}
