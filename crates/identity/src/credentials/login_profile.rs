//! Passwords of users. AWS: `CreateLoginProfile`, `GetLoginProfile`, `UpdateLoginProfile`,
//! `DeleteLoginProfile`, `ChangePassword`.
//!
//! **Invariants.** A password that is set satisfies the account's password policy. A contested
//! login profile does not authenticate: an administrator sets the password anew, or deletes it.
//! Passwords that a user had outlive its login profile, so that deleting that does not let them
//! come again.
//!
//! **Must not know:** how a password is hashed, how a user signs in.

use std::sync::{Arc, LazyLock};

use model::{Timestamp, UniqueId, UniqueIdKind, UserName};
use policy::{Layer, Verdict};
use wire::v1;

use super::{
    password::{self, Hash, Password},
    password_policy::{PasswordRule, Rules, USED_PASSWORDS_MAX},
    user_credential,
};
use crate::{
    Ctx, EntityType, Error, OrganizationRefusal, Outcome, Principal, Reader, Reply,
    authz::authorize::{decide, decide_granted, demand_granted, denied, resource_tags},
    call::writes::Writes,
    facts::fact::Fact,
    iam::user,
    state::{
        entity::Entity,
        field::{LOGIN_PROFILE, USED_PASSWORD},
    },
};

/// Whether a user must change its password when it signs in.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Reset {
    /// It must.
    Required,
    /// It need not.
    #[default]
    NotRequired,
}

/// AWS: `CreateLoginProfile`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CreateLoginProfile {
    /// Whose; `None` for the caller's.
    pub user: Option<UserName>,
    /// The password. AWS's model lets it be missing, for root users of member accounts only.
    pub password: Option<Password>,
    /// Whether it must be changed.
    pub reset: Reset,
}

/// AWS: `UpdateLoginProfile`; what is `None` stays.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UpdateLoginProfile {
    /// Whose.
    pub user: UserName,
    /// The new password.
    pub password: Option<Password>,
    /// Whether it must be changed.
    pub reset: Option<Reset>,
}

/// AWS: `GetLoginProfile`, `DeleteLoginProfile`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OneLoginProfile {
    /// Whose; `None` for the caller's.
    pub user: Option<UserName>,
}

/// AWS: `ChangePassword`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChangePassword {
    /// The password that the caller has.
    pub old: Password,
    /// The one that it shall have.
    pub new: Password,
}

/// A login profile as it is shown.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LoginProfile {
    /// Whose.
    pub user: UserName,
    /// When it was created.
    pub created: Timestamp,
    /// Whether the password must be changed.
    pub reset: Reset,
}

fn missing(identity: &dyn Reader, user: Entity) -> Error {
    Error::NoSuchEntity { noun: EntityType::LoginProfile, name: name(identity, user).to_string() }
}

/// Authorizes the caller for an action on a user, then finds it. AWS: whoever has the credentials
/// of a root user "must use an AssumeRoot session to omit the user name", and means it then.
pub(crate) fn owner(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    action: &str,
    user: Option<&UserName>,
) -> Result<Entity, Error> {
    match (user, ctx.caller.task()) {
        (None, Some(_)) => user_credential::owner(identity, ctx, action, None),
        (Some(_), _) | (None, None) => user::named_or_own(identity, ctx, action, user),
    }
}

/// The name of a user. A root user is called by its account's id.
pub(crate) fn name(identity: &dyn Reader, user: Entity) -> UserName {
    let root = || user.account.to_string().parse().expect("digits are a user name");
    user_credential::owner_name(identity, user).unwrap_or_else(root)
}

/// Whether an owner has a login profile, or may have one.
pub(crate) fn is_possible(identity: &dyn Reader, owner: Entity) -> bool {
    identity.read(&LOGIN_PROFILE, owner).is_possible()
}

/// The login profile of a user, if it must exist.
fn profile(identity: &dyn Reader, user: Entity) -> Result<v1::LoginProfile, Error> {
    let read = identity.read(&LOGIN_PROFILE, user);
    if !read.is_possible() {
        return Err(missing(identity, user));
    }
    let (noun, name) = (EntityType::LoginProfile, identity.face(user).name);
    read.must().cloned().ok_or(Error::ConcurrentModification { noun, name })
}

/// Tests the password of a user that does not exist yet, so that a form can refuse it early.
///
/// # Errors
/// When the password policy refuses it. A caller that may not set this password learns nothing.
pub fn check_for_new_user(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    user: &str,
    password: &str,
) -> Result<(), Error> {
    let account = ctx.caller.account;
    let arn = format!("arn:aws:iam::{account}:user/{user}");
    if crate::authorize(identity, ctx, "iam:CreateLoginProfile", &arn, &[]).is_err() {
        return Ok(());
    }
    Rules::of(identity, account).check(password, &account_names(ctx, account))
}

/// Returns the account's id and alias, which the default rules refuse as passwords.
fn account_names(ctx: &Ctx<'_>, account: model::AccountId) -> Vec<String> {
    let alias = ctx.accounts.0.get(&account).and_then(|info| info.alias.as_ref());
    let mut names = vec![account.to_string()];
    names.extend(alias.map(ToString::to_string));
    names
}

/// Writes the password of a user, once it satisfies the account's policy.
pub(crate) fn set_password(
    writes: &mut Writes,
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    user: Entity,
    password: &Password,
) -> Result<v1::LoginProfile, Error> {
    let rules = Rules::of(identity, user.account);
    rules.check(password.text(), &account_names(ctx, user.account))?;
    // Had others been in force before, or had users been forbidden to set their own, it is refused.
    writes.declare(UniqueId::root(user.account), Fact::PasswordPolicy);
    let hash = password.hash(user.id);
    let mut used = identity.narrow_all(&USED_PASSWORD, user);
    // The qualifier orders as the time does.
    used.sort_by(|(left, _), (right, _)| right.cmp(left));
    let again = |(_, all): &(Box<str>, Vec<v1::UsedPassword>)| {
        all.iter().any(|used| is_hash(ctx, user, used.hash.as_ref(), &hash))
    };
    if used.iter().take(rules.reuse_prevention()).any(again) {
        return Err(Error::PasswordPolicyViolation { rule: PasswordRule::Unused });
    }
    let owner = (user.account, user.id);
    let seal =
        |label| password::seal(ctx.keys, owner, &hash, ctx.entropy, label).ok_or(Error::NoDataKey);
    let kept = seal("used-password-nonce")?;
    let changed_ms = ctx.now.ms();
    let value = v1::UsedPassword { hash: Some(kept) };
    writes.put_of(&USED_PASSWORD, user.id, &format!("{changed_ms:020}"), &value);
    for (qualifier, _) in used.iter().skip(USED_PASSWORDS_MAX - 1) {
        writes.remove_of(&USED_PASSWORD, user.id, qualifier);
    }
    Ok(v1::LoginProfile {
        created_ms: changed_ms,
        changed_ms,
        hash: Some(seal("password-nonce")?),
        ..Default::default()
    })
}

/// Writes a login profile that takes the place of what was found. Had that been another, or none,
/// the call is refused, or the password that it leaves is another.
pub(crate) fn put(
    writes: &mut Writes,
    identity: &dyn Reader,
    user: Entity,
    profile: &v1::LoginProfile,
) {
    writes.put(&LOGIN_PROFILE, user.id, profile);
    writes.reassert_head(identity, user.id);
    writes.declare(user.id, Fact::Password);
}

fn is_hash(ctx: &Ctx<'_>, user: Entity, sealed: Option<&v1::Sealed>, hash: &Hash) -> bool {
    password::is(ctx.keys, (user.account, user.id), sealed, hash)
}

pub(crate) fn create(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    CreateLoginProfile { user, password, reset }: &CreateLoginProfile,
) -> Result<Outcome, Error> {
    let user = owner(identity, ctx, "iam:CreateLoginProfile", user.as_ref())?;
    user_credential::check_owner(identity, user)?;
    // AWS: a root user gets leave to set a password itself.
    let is_root = user.id.kind() == Some(UniqueIdKind::Root);
    match password {
        None if !is_root => return Err(Error::MustSpecifyPassword),
        Some(_) if is_root => return Err(Error::Organization(OrganizationRefusal::RootPassword)),
        None | Some(_) => {}
    }
    if is_possible(identity, user) {
        let name = name(identity, user).to_string();
        return Err(Error::EntityAlreadyExists { noun: EntityType::LoginProfile, name });
    }
    let mut writes = Writes::new(user.account);
    let now_ms = ctx.now.ms();
    let profile = match password {
        Some(password) => set_password(&mut writes, identity, ctx, user, password)?,
        None => v1::LoginProfile { created_ms: now_ms, changed_ms: now_ms, ..Default::default() },
    };
    let profile = with_reset(profile, *reset == Reset::Required);
    put(&mut writes, identity, user, &profile);
    Ok(Outcome::written(writes, Reply::CreateLoginProfile(show(identity, user, &profile))))
}

/// A required reset also permits itself, or the user could never sign in.
fn with_reset(profile: v1::LoginProfile, reset_required: bool) -> v1::LoginProfile {
    v1::LoginProfile { reset_required, allows_reset: reset_required, ..profile }
}

fn show(identity: &dyn Reader, user: Entity, profile: &v1::LoginProfile) -> LoginProfile {
    LoginProfile {
        user: name(identity, user),
        created: Timestamp::from_ms(profile.created_ms),
        reset: if profile.reset_required { Reset::Required } else { Reset::NotRequired },
    }
}

pub(crate) fn get(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    OneLoginProfile { user }: &OneLoginProfile,
) -> Result<LoginProfile, Error> {
    let user = owner(identity, ctx, "iam:GetLoginProfile", user.as_ref())?;
    let read = identity.read(&LOGIN_PROFILE, user);
    let shown = read.shown().ok_or_else(|| missing(identity, user))?;
    Ok(show(identity, user, shown))
}

pub(crate) fn update(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    UpdateLoginProfile { user, password, reset }: &UpdateLoginProfile,
) -> Result<Outcome, Error> {
    let user = user::named_or_own(identity, ctx, "iam:UpdateLoginProfile", Some(user))?;
    identity.must_be_meant(user, EntityType::User, &identity.face(user).name)?;
    let read = identity.read(&LOGIN_PROFILE, user);
    let shown = read.shown().ok_or_else(|| missing(identity, user))?;
    let mut writes = Writes::new(user.account);
    let mut changed = match password {
        // A new password settles which of two is right, but not whether there is one.
        Some(password) if !read.may_be_absent() => v1::LoginProfile {
            created_ms: shown.created_ms,
            reset_required: read.may().any(|side| side.reset_required),
            ..set_password(&mut writes, identity, ctx, user, password)?
        },
        Some(_) | None => profile(identity, user)?,
    };
    if let Some(reset) = reset {
        // Restoring the earlier bytes would revive the console sessions that the reset ended.
        if changed.reset_required
            && *reset == Reset::NotRequired
            && let Some(sealed) = &mut changed.hash
        {
            *sealed = password::reseal(ctx.keys, (user.account, user.id), sealed)
                .ok_or(Error::NoDataKey)?;
        }
        changed.reset_required = *reset == Reset::Required;
    }
    let is_required = changed.reset_required;
    let changed = with_reset(changed, is_required);
    put(&mut writes, identity, user, &changed);
    Ok(Outcome::written(writes, Reply::Done))
}

pub(crate) fn delete(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    OneLoginProfile { user }: &OneLoginProfile,
) -> Result<Outcome, Error> {
    let user = owner(identity, ctx, "iam:DeleteLoginProfile", user.as_ref())?;
    if !is_possible(identity, user) {
        return Err(missing(identity, user));
    }
    let mut writes = Writes::new(user.account);
    writes.remove_of(&LOGIN_PROFILE, user.id, "");
    Ok(Outcome::written(writes, Reply::Done))
}

pub(crate) fn change_password(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    ChangePassword { old, new }: &ChangePassword,
) -> Result<Outcome, Error> {
    let user = permit_change(identity, ctx)?;
    let before = profile(identity, user)?;
    if !is_hash(ctx, user, before.hash.as_ref(), &old.hash(user.id)) {
        return Err(Error::WrongPassword);
    }
    let mut writes = Writes::new(user.account);
    let after = v1::LoginProfile {
        created_ms: before.created_ms,
        email: before.email,
        ..set_password(&mut writes, identity, ctx, user, new)?
    };
    put(&mut writes, identity, user, &after);
    Ok(Outcome::written(writes, Reply::Done))
}

/// Returns a policy that stands for a user's right to change its password without an `Allow`.
pub(crate) fn implied_permission(identity: &dyn Reader, user: Entity) -> Option<policy::Source> {
    static OWN: LazyLock<Arc<policy::Document>> = LazyLock::new(|| {
        let text = r#"{"Version": "2012-10-17", "Statement": {"Effect": "Allow",
            "Action": "iam:ChangePassword", "Resource": ["arn:aws:iam::*:user/${aws:username}",
            "arn:aws:iam::*:user/*/${aws:username}"]}}"#;
        policy::Document::parse_aws_managed(text).expect("the text is valid").into()
    });
    let is_due = identity.narrow(&LOGIN_PROFILE, user)?.allows_reset;
    let name = if is_due { "the required reset" } else { "the password policy" }.to_owned();
    let (label, alternatives) = (policy::SourceLabel::Input { name }, vec![OWN.clone()]);
    (is_due || Rules::of(identity, user.account).let_users_change()).then_some(policy::Source {
        label,
        certain: true,
        alternatives,
    })
}

/// Lets a user change its own password: if its policies allow that, or if they do not deny it and
/// the account's password policy lets users do so. AWS: "Permitting IAM users to change their own
/// passwords". A required reset lets a console session do so too.
fn permit_change(identity: &dyn Reader, ctx: &Ctx<'_>) -> Result<Entity, Error> {
    const ACTION: &str = "iam:ChangePassword";
    if ctx.caller.principal == Principal::Root && ctx.caller.console().is_some() {
        return user_credential::owner(identity, ctx, ACTION, None);
    }
    let Principal::User(id) = ctx.caller.principal else { return Err(Error::OnlyUsers) };
    ctx.caller.check_can_act(identity)?;
    ctx.caller.check_may_call(identity, ACTION)?;
    let user = Entity { account: ctx.caller.account, id };
    let is_due = identity.narrow(&LOGIN_PROFILE, user).is_some_and(|it| it.allows_reset);
    let is_due = is_due && ctx.caller.console().is_some();
    let let_users = is_due || Rules::of(identity, user.account).let_users_change();
    let extra = resource_tags(identity, user);
    for arn in identity.arns(user) {
        let decision = decide(identity, ctx, ACTION, arn.as_str(), &extra);
        let granted =
            || let_users && demand_granted(identity, ctx, ACTION, arn.as_str(), &extra).is_ok();
        if decision.is_allowed() || granted() {
            continue;
        }
        // A boundary that omits the action must not make the required reset impossible.
        let verdict = || decide_granted(identity, ctx, ACTION, arn.as_str(), &extra).verdict;
        if is_due && verdict() == (Verdict::ImplicitDeny { layer: Layer::Boundary }) {
            identity.with_footprint(|footprint| footprint.is_incomplete = true);
        } else {
            return Err(denied(identity, ctx, &decision, (ACTION, arn.as_str()), &extra));
        }
    }
    Ok(user)
}
