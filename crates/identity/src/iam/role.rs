//! Roles and whom they trust. AWS: `CreateRole`, `UpdateAssumeRolePolicy` and their kin.
//!
//! **Invariants.** A trust policy binds the users and roles that it names by ARN to their unique
//! ids when it is saved, so that nobody inherits another's trust. A role that is deleted anywhere
//! is dead, and its sessions with it.
//!
//! **Must not know:** sessions.

pub(crate) mod shown_trust;

use std::{fmt, str::FromStr};

use model::{Arn, Constraint, Path, RoleName, Timestamp, UniqueId, UniqueIdKind};
use policy::{Document, DocumentKind, Problem};
use wire::v1;

use super::{
    boundary, instance_profile,
    policy::PolicyArn,
    role_template::{self, RoleSource},
    service_linked_role::{check_modifiable, check_path},
    tag::{self, Tag},
    user,
};
use crate::{
    Ctx, EntityType, Error, ListByPath, Listing, Obstacle, Outcome, Quota, Reader, Reply,
    authz::authorize::{Extra, demand, demand_named, find_arn, request_tags},
    call::writes::Writes,
    facts::fact::Fact,
    reader::entities,
    state::{
        entity::{Entity, arn},
        field::{DESCRIPTION, MAX_SESSION_DURATION, TRUST_POLICY, readings::Versions},
    },
    usage::service_access::{self, LastUse},
};

/// What a role or policy is for: at most 1000 characters, no control characters but tab and line
/// ends.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Description(String);

impl FromStr for Description {
    type Err = Constraint;

    fn from_str(text: &str) -> Result<Self, Constraint> {
        const PATTERN: &str = "[\\u0009\\u000A\\u000D\\u0020-\\u007E\\u00A1-\\u00FF]*";
        if text.chars().count() > 1000 {
            return Err(Constraint::MaxLength(1000));
        }
        let ok = |c: char| matches!(c, '\t' | '\n' | '\r' | ' '..='~' | '\u{a1}'..='\u{ff}');
        text.chars().all(ok).then(|| Self(text.to_owned())).ok_or(Constraint::Pattern(PATTERN))
    }
}

impl fmt::Display for Description {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// How long a role's sessions may last: 3600 to 43200 s.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MaxSessionDuration(u32);

impl MaxSessionDuration {
    /// One hour, if a role says nothing.
    pub const DEFAULT: Self = Self(3600);

    /// From seconds.
    ///
    /// # Errors
    /// When it is out of range.
    pub fn new(secs: i64) -> Result<Self, Constraint> {
        if secs < 3600 {
            return Err(Constraint::MinValue(3600));
        }
        let secs = u32::try_from(secs).ok().filter(|secs| *secs <= 43_200);
        secs.map(Self).ok_or(Constraint::MaxValue(43_200))
    }

    /// In seconds.
    pub fn secs(self) -> u32 {
        self.0
    }
}

/// A role as it is shown.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Role {
    /// Its unique id.
    pub id: UniqueId,
    /// Its name.
    pub name: RoleName,
    /// Its path.
    pub path: Path,
    /// Its ARN.
    pub arn: Arn,
    /// When it was created.
    pub created: Timestamp,
    /// The text of its trust policy; of a contested one the side to show. A deleted principal reads
    /// as its unique id, and a renamed one as its new ARN.
    pub trust_policy: String,
    /// What it is for.
    pub description: Option<String>,
    /// How long its sessions may last. `CreateRole` leaves it out of its answer.
    pub max_session_duration: MaxSessionDuration,
    /// The ARN of its permissions boundary; of contested ones that to show.
    /// `ListRoles` leaves it out.
    pub boundary: Option<String>,
    /// Its tags. `ListRoles` leaves them out of its answer.
    pub tags: Vec<Tag>,
    /// When and where it was last used, as far as it is known; looked up by `GetRole` and
    /// `GetAccountAuthorizationDetails` only.
    pub last_used: Option<Box<LastUse>>,
    /// The template that it was made from; looked up by `GetRole` only.
    pub source: Option<Box<RoleSource>>,
}

/// AWS: `CreateRole`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CreateRole {
    /// Its name.
    pub name: RoleName,
    /// Its path.
    pub path: Path,
    /// The text of its trust policy.
    pub trust_policy: String,
    /// What it is for.
    pub description: Option<Description>,
    /// How long its sessions may last.
    pub max_session_duration: Option<MaxSessionDuration>,
    /// Which policy shall be its permissions boundary.
    pub boundary: Option<PolicyArn>,
    /// Its tags.
    pub tags: Vec<Tag>,
}

/// AWS: `GetRole`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GetRole {
    /// Its name.
    pub name: RoleName,
}

/// AWS: `UpdateRole`; what is `None` stays.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UpdateRole {
    /// Its name.
    pub name: RoleName,
    /// What it is for.
    pub description: Option<Description>,
    /// How long its sessions may last.
    pub max_session_duration: Option<MaxSessionDuration>,
}

/// AWS: `UpdateRoleDescription`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UpdateRoleDescription {
    /// Its name.
    pub name: RoleName,
    /// What it is for.
    pub description: Description,
}

/// AWS: `UpdateAssumeRolePolicy`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UpdateAssumeRolePolicy {
    /// Its name.
    pub name: RoleName,
    /// The text of its trust policy.
    pub trust_policy: String,
}

/// AWS: `DeleteRole`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeleteRole {
    /// Its name.
    pub name: RoleName,
}

/// A role as it is shown.
pub(crate) fn show(identity: &dyn Reader, entity: Entity) -> Role {
    let face = identity.face(entity);
    let trust = identity.read(&TRUST_POLICY, entity);
    Role {
        id: face.id,
        name: face.typed_name(),
        path: face.typed_path(),
        arn: face.arn,
        created: face.created,
        trust_policy: trust.shown().map_or_else(String::new, |it| shown_trust::text(identity, it)),
        description: identity.narrow(&DESCRIPTION, entity).map(|text| text.text.clone()),
        max_session_duration: max_session_duration(identity, entity),
        boundary: boundary::shown(identity, entity),
        tags: tag::of(identity, entity),
        last_used: None,
        source: None,
    }
}

/// A role as it is shown, with its last use.
pub(crate) fn show_used(identity: &dyn Reader, now: Timestamp, entity: Entity) -> Role {
    let last_used = service_access::last_of(identity, entity, now);
    Role { last_used: last_used.map(Box::new), ..show(identity, entity) }
}

/// Of a contested duration the least, the default for a side that has none.
pub(crate) fn max_session_duration(identity: &dyn Reader, role: Entity) -> MaxSessionDuration {
    let read = |number: &v1::Number| {
        i64::try_from(number.number).ok().and_then(|secs| MaxSessionDuration::new(secs).ok())
    };
    let Versions { values, is_certain } = identity.narrow(&MAX_SESSION_DURATION, role);
    let default = MaxSessionDuration::DEFAULT;
    let all = values.iter().map(|it| read(it).unwrap_or(default));
    all.chain((!is_certain).then_some(default)).min_by_key(|it| it.0).unwrap_or(default)
}

/// Reads a trust policy and binds its principals, which must exist.
fn trust(identity: &dyn Reader, text: &str) -> Result<v1::Document, Error> {
    let document = Document::parse(text, DocumentKind::Trust)?;
    identity.allow(Quota::TrustPolicySize, document.chars())?;
    crate::sts::web_identity::built_in::check_supported(&document)?;
    let resolve = |arn: &str| {
        let (entity, _) = find_arn(identity, &arn.parse().ok()?)?;
        identity.can_act(entity).then_some(entity.id)
    };
    let bound = document.bind_principals(resolve);
    let unbound = document
        .principals()
        .filter_map(policy::Principal::bindable_arn)
        .find(|arn| !bound.iter().any(|(other, _)| other == arn));
    if let Some(arn) = unbound {
        let problem = Problem::InvalidPrincipal { kind: "AWS".to_owned(), value: arn.to_owned() };
        let detail = "the ARN must name an existing user or role".to_owned();
        return Err(Error::MalformedPolicyDocument { problem, position: None, detail });
    }
    let binding = |(arn, id): (String, UniqueId)| v1::Binding { arn, unique_id: id.to_string() };
    let bindings = bound.into_iter().map(binding).collect();
    Ok(v1::Document { text: text.to_owned(), bindings, ..Default::default() })
}

/// Refuses a new trust policy that admits every tenant of a shared issuer, as AWS does.
fn check_tenant(text: &str) -> Result<(), Error> {
    let document = Document::parse(text, DocumentKind::Trust)?;
    let Some(missing) = policy::issuers::missing_tenant(&document) else { return Ok(()) };
    let problem =
        Problem::InvalidPrincipal { kind: "Federated".to_owned(), value: missing.provider };
    Err(Error::MalformedPolicyDocument { problem, position: None, detail: missing.detail })
}

/// Writes whom a role trusts: had one of them been deleted before, the call is refused as a whole.
pub(crate) fn put_trust(writes: &mut Writes, role: UniqueId, trust: &v1::Document) {
    writes.put(&TRUST_POLICY, role, trust);
    for id in trust.bindings.iter().filter_map(|binding| binding.unique_id.parse().ok()) {
        writes.declare(id, Fact::Exists);
    }
}

pub(crate) fn create(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    command: &CreateRole,
) -> Result<Outcome, Error> {
    let (writes, role) = make(identity, ctx, command, Extra::new())?;
    Ok(Outcome::written(writes, Reply::CreateRole(role)))
}

/// Authorizes the making of a role, and gives its ARN. `extra` is what policies see besides.
pub(crate) fn demand_new(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    CreateRole { name, path, boundary, tags, .. }: &CreateRole,
    mut extra: Extra,
) -> Result<Arn, Error> {
    let arn = arn(ctx.caller.account, UniqueIdKind::Role, path.as_str(), name.as_str());
    extra.extend(request_tags(tags));
    extra.extend(boundary::of_new(boundary.as_ref()));
    demand(identity, ctx, "iam:CreateRole", arn.as_str(), &extra)?;
    if !tags.is_empty() {
        demand(identity, ctx, "iam:TagRole", arn.as_str(), &extra)?;
    }
    Ok(arn)
}

/// A new role, and what makes it. `extra` is as [`demand_new`] has it.
pub(crate) fn make(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    command: &CreateRole,
    extra: Extra,
) -> Result<(Writes, Role), Error> {
    let CreateRole { name, path, trust_policy, description, max_session_duration, boundary, tags } =
        command;
    let account = ctx.caller.account;
    let kind = UniqueIdKind::Role;
    let arn = demand_new(identity, ctx, command, extra)?;
    check_path(path)?;
    tag::check(tags)?;
    let trust = trust(identity, trust_policy)?;
    check_tenant(trust_policy)?;
    identity.name_is_free(account, (kind, EntityType::Role), name.as_str(), None)?;
    identity.allow(Quota::RolesPerAccount, identity.count(account, kind) + 1)?;
    let id = UniqueId::generate(kind, ctx.entropy, "role-id");
    let mut writes = Writes::new(account);
    entities::create(&mut writes, id, ctx.now, name.as_str(), path.as_str());
    put_trust(&mut writes, id, &trust);
    put_settings(&mut writes, id, description.as_ref(), *max_session_duration);
    tag::put(&mut writes, id, tags);
    if let Some(policy) = boundary {
        boundary::write(&mut writes, identity, account, id, policy)?;
    }
    let role = Role {
        id,
        name: name.clone(),
        path: path.clone(),
        arn,
        created: ctx.now,
        trust_policy: trust_policy.clone(),
        description: description.as_ref().map(ToString::to_string),
        max_session_duration: max_session_duration.unwrap_or(MaxSessionDuration::DEFAULT),
        boundary: boundary.as_ref().map(ToString::to_string),
        tags: tags.clone(),
        last_used: None,
        source: None,
    };
    Ok((writes, role))
}

fn put_settings(
    writes: &mut Writes,
    id: UniqueId,
    description: Option<&Description>,
    duration: Option<MaxSessionDuration>,
) {
    if let Some(description) = description {
        writes.put(&DESCRIPTION, id, &v1::Text { text: description.to_string() });
    }
    if let Some(MaxSessionDuration(secs)) = duration {
        writes.put(&MAX_SESSION_DURATION, id, &v1::Number { number: secs.into() });
    }
}

pub(crate) fn get(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    GetRole { name }: &GetRole,
) -> Result<Role, Error> {
    demand_named(identity, ctx, "iam:GetRole", name, Vec::new())?;
    let role = identity.may_find(ctx.caller.account, name)?;
    Ok(Role { source: role_template::source(identity, role), ..show_used(identity, ctx.now, role) })
}

pub(crate) fn list(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    query: &ListByPath,
) -> Result<Listing<Role>, Error> {
    let account = ctx.caller.account;
    let resource = arn(account, UniqueIdKind::Role, query.path_prefix.as_str(), "");
    demand(identity, ctx, "iam:ListRoles", resource.as_str(), &Vec::new())?;
    Ok(query.of(identity, account, UniqueIdKind::Role, show))
}

pub(crate) fn update(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    UpdateRole { name, description, max_session_duration }: &UpdateRole,
) -> Result<Outcome, Error> {
    demand_named(identity, ctx, "iam:UpdateRole", name, Vec::new())?;
    let role = identity.must_find(ctx.caller.account, name)?;
    if max_session_duration.is_some() {
        check_modifiable(identity, role)?;
    }
    let mut writes = Writes::new(ctx.caller.account);
    put_settings(&mut writes, role.id, description.as_ref(), *max_session_duration);
    writes.reassert_head(identity, role.id);
    Ok(Outcome::written(writes, Reply::Done))
}

pub(crate) fn update_description(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    UpdateRoleDescription { name, description }: &UpdateRoleDescription,
) -> Result<Outcome, Error> {
    demand_named(identity, ctx, "iam:UpdateRoleDescription", name, Vec::new())?;
    let entity = identity.must_find(ctx.caller.account, name)?;
    let mut writes = Writes::new(ctx.caller.account);
    put_settings(&mut writes, entity.id, Some(description), None);
    writes.reassert_head(identity, entity.id);
    let mut role = show(identity, entity);
    role.description = Some(description.to_string());
    Ok(Outcome::written(writes, Reply::UpdateRoleDescription(role)))
}

pub(crate) fn update_trust_policy(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    UpdateAssumeRolePolicy { name, trust_policy }: &UpdateAssumeRolePolicy,
) -> Result<Outcome, Error> {
    demand_named(identity, ctx, "iam:UpdateAssumeRolePolicy", name, Vec::new())?;
    let trust = trust(identity, trust_policy)?;
    let role = identity.must_find(ctx.caller.account, name)?;
    check_modifiable(identity, role)?;
    // The resolution of a conflict saves a stored text again.
    let stored = identity.without_copying(|| identity.document(&TRUST_POLICY, role, ""));
    if !stored.iter().flatten().any(|side| side.document.text() == trust_policy) {
        check_tenant(trust_policy)?;
    }
    let mut writes = Writes::new(ctx.caller.account);
    put_trust(&mut writes, role.id, &trust);
    writes.reassert_head(identity, role.id);
    Ok(Outcome::written(writes, Reply::Done))
}

pub(crate) fn delete(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    DeleteRole { name }: &DeleteRole,
) -> Result<Outcome, Error> {
    demand_named(identity, ctx, "iam:DeleteRole", name, Vec::new())?;
    let role = identity.may_find(ctx.caller.account, name)?;
    check_modifiable(identity, role)?;
    user::check_policies(identity, role, ctx.now)?;
    if instance_profile::of_role(identity, role).next().is_some() {
        return Err(Error::DeleteConflict { obstacle: Obstacle::InstanceProfiles });
    }
    let mut writes = Writes::new(ctx.caller.account);
    writes.remove_entity(identity, role.id);
    writes.declare(role.id, Fact::Cleared);
    Ok(Outcome::written(writes, Reply::Done))
}
