//! Roles that belong to a service. AWS: `CreateServiceLinkedRole`, `DeleteServiceLinkedRole`,
//! `GetServiceLinkedRoleDeletionStatus`.
//!
//! **Invariants.** A role is linked to a service exactly if its path begins with `PREFIX`, which
//! `CreateRole` refuses. IAM calls change only its description and tags.
//! A deletion is done when it is answered;
//! what is on record of it says so at every node that has heard of it, and a node that has not says
//! that it has not begun. The id of a role's deletion is the role's: whoever deletes it, wherever.

mod catalog;

use model::{AccountId, Constraint, Path, RoleName, UniqueId, UniqueIdKind};
use policy::ContextValue;
use sha2::{Digest, Sha256};
use thiserror::Error as ThisError;
use wire::v1;

use super::{
    policy::aws::AwsPolicy,
    role::{Description, MaxSessionDuration, Role},
};
use crate::{
    Ctx, EntityType, Error, Outcome, Quota, Reader, Reply,
    authz::authorize::{demand, demand_named, resource_tags},
    call::writes::Writes,
    reader::entities,
    state::{
        entity::{Entity, arn},
        field::{ATTACHMENT, DESCRIPTION, PATH, ROLE_DELETION, TRUST_POLICY},
    },
    uuid::uuid,
};

/// What the paths of such roles begin with.
const PREFIX: &str = "/aws-service-role/";
/// Starts the ARNs of the policies for service-linked roles.
pub(crate) const POLICIES: &str = "arn:aws:iam::aws:policy/aws-service-role/";
/// How many deletions of an account are on record. The oldest makes room.
pub const DELETIONS_MAX: usize = 100;

/// What a role's name is given besides its service's: 1–64 characters `[\w+=,.@-]+`. AWS:
/// `customSuffixType`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Suffix(RoleName);

impl std::str::FromStr for Suffix {
    type Err = Constraint;

    fn from_str(text: &str) -> Result<Self, Constraint> {
        text.parse().map(Self)
    }
}

/// AWS: `CreateServiceLinkedRole`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CreateServiceLinkedRole {
    /// The service's principal, such as `rds.amazonaws.com`.
    pub service: String,
    /// What it is for.
    pub description: Option<Description>,
    /// What tells it from others of the service.
    pub suffix: Option<Suffix>,
}

/// AWS: `DeleteServiceLinkedRole`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeleteServiceLinkedRole {
    /// Its name.
    pub name: RoleName,
}

/// AWS: `GetServiceLinkedRoleDeletionStatus`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GetDeletionStatus {
    /// What `DeleteServiceLinkedRole` answered.
    pub task: String,
}

/// What became of a deletion.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DeletionStatus {
    /// This node has not heard of it: the role is there.
    NotStarted,
    /// The role is gone.
    Succeeded,
    /// The role was changed at another node while it was deleted, and is contested.
    Contested,
}

/// Why there cannot be such a role.
#[derive(Clone, Debug, PartialEq, Eq, ThisError)]
pub enum LinkedRoleFault {
    /// No service that has linked roles has this principal.
    #[error("no role is linked to `{service}`")]
    Service {
        /// The principal.
        service: String,
    },
    /// The service has one role in an account.
    #[error("roles of `{service}` have no suffix")]
    Suffix {
        /// Its principal.
        service: String,
    },
    /// A role has the name.
    #[error("the name `{name}` is taken")]
    NameTaken {
        /// The name.
        name: String,
    },
    /// The name is too long with its suffix.
    #[error("the name `{name}` is too long")]
    NameTooLong {
        /// The name.
        name: String,
    },
    /// A path is for such roles only.
    #[error("the path `{path}` is for service-linked roles")]
    Path {
        /// The path.
        path: String,
    },
    /// What is to be the id of a deletion is none.
    #[error("`{task}` is the id of no deletion")]
    Task {
        /// What was given.
        task: String,
    },
}

/// Refuses a path that only a service's role may have.
pub(crate) fn check_path(path: &Path) -> Result<(), Error> {
    if !is_linked(path.as_str()) {
        return Ok(());
    }
    Err(Error::LinkedRole(LinkedRoleFault::Path { path: path.to_string() }))
}

/// Whether a role with this path is a service's.
pub(crate) fn is_linked(path: &str) -> bool {
    path.starts_with(PREFIX)
}

/// Whether a principal is a service's role beyond doubt.
pub(crate) fn is_services(identity: &dyn Reader, principal: Entity) -> bool {
    let is_role = principal.id.kind() == Some(UniqueIdKind::Role);
    is_role && identity.narrow(&PATH, principal).only().is_some_and(|path| is_linked(&path.text))
}

/// Refuses a role that is a service's: what it may do, and who may be it, is not for people to say.
pub(crate) fn check_modifiable(identity: &dyn Reader, entity: Entity) -> Result<(), Error> {
    if service(identity, entity).is_none() {
        return Ok(());
    }
    Err(Error::UnmodifiableEntity { name: identity.face(entity).name })
}

/// Refuses a policy that is reserved for a service-linked role.
pub(crate) fn check_attachable(policy: &super::policy::PolicyArn) -> Result<(), Error> {
    let arn = policy.to_string();
    if arn.starts_with(POLICIES) { Err(Error::PolicyNotAttachable { arn }) } else { Ok(()) }
}

/// The principal of the service that a role is linked to.
fn service(identity: &dyn Reader, entity: Entity) -> Option<String> {
    if entity.id.kind() != Some(UniqueIdKind::Role) {
        return None;
    }
    service_in(&identity.face(entity).path).map(str::to_owned)
}

/// Returns the service principal in the path of a service-linked role.
pub(crate) fn service_in(path: &str) -> Option<&str> {
    path.strip_prefix(PREFIX).map(|rest| rest.trim_end_matches('/'))
}

/// Returns the name of the AWS managed policy that `CreateServiceLinkedRole` attaches.
pub(crate) fn policy_of(service: &str) -> Option<&'static str> {
    catalog::find(service)?.policy
}

pub(crate) fn create(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    CreateServiceLinkedRole { service, description, suffix }: &CreateServiceLinkedRole,
) -> Result<Outcome, Error> {
    let (account, kind) = (ctx.caller.account, UniqueIdKind::Role);
    let linked = catalog::find(service);
    let name = match (linked, suffix) {
        (None, _) => "*".to_owned(),
        (Some(linked), None) => linked.role.to_owned(),
        (Some(linked), Some(Suffix(suffix))) => format!("{}_{suffix}", linked.role),
    };
    let path = format!("{PREFIX}{service}/");
    let resource = arn(account, kind, &path, &name);
    let condition = ContextValue::Known(vec![service.clone()]);
    let extra = vec![("iam:AWSServiceName".to_owned(), condition)];
    demand(identity, ctx, "iam:CreateServiceLinkedRole", resource.as_str(), &extra)?;
    let fault = |fault| Err(Error::LinkedRole(fault));
    let Some(linked) = linked else {
        return fault(LinkedRoleFault::Service { service: service.clone() });
    };
    if suffix.is_some() && !linked.suffix {
        return fault(LinkedRoleFault::Suffix { service: service.clone() });
    }
    let Ok(role_name) = name.parse::<RoleName>() else {
        return fault(LinkedRoleFault::NameTooLong { name });
    };
    if identity.name_is_free(account, (kind, EntityType::Role), &name, None).is_err() {
        return fault(LinkedRoleFault::NameTaken { name });
    }
    identity.allow(Quota::RolesPerAccount, identity.count(account, kind) + 1)?;
    // AWS: this call's reply has lists, and later reads have single values.
    let stored = format!(
        "{{\"Version\":\"2012-10-17\",\"Statement\":[{{\"Effect\":\"Allow\",\
         \"Principal\":{{\"Service\":\"{service}\"}},\"Action\":\"sts:AssumeRole\"}}]}}"
    );
    let trust_policy = format!(
        "{{\"Version\":\"2012-10-17\",\"Statement\":[{{\"Action\":[\"sts:AssumeRole\"],\
         \"Principal\":{{\"Service\":[\"{service}\"]}},\"Effect\":\"Allow\"}}]}}"
    );
    let id = UniqueId::generate(kind, ctx.entropy, "role-id");
    let mut writes = Writes::new(account);
    entities::create(&mut writes, id, ctx.now, &name, &path);
    let trust = v1::Document { text: stored, ..Default::default() };
    writes.put(&TRUST_POLICY, id, &trust);
    if let Some(policy) = linked.policy.map(AwsPolicy::named).filter(|one| one.exists(identity)) {
        writes.put_of(&ATTACHMENT, id, policy.id().as_str(), &v1::Tenure::default());
    }
    if let Some(description) = description {
        writes.put(&DESCRIPTION, id, &v1::Text { text: description.to_string() });
    }
    let role = Role {
        id,
        name: role_name,
        path: path.parse().expect("a service's principal has characters of paths only"),
        arn: resource,
        created: ctx.now,
        trust_policy,
        description: description.as_ref().map(ToString::to_string),
        max_session_duration: MaxSessionDuration::DEFAULT,
        boundary: None,
        tags: Vec::new(),
        last_used: None,
        source: None,
    };
    Ok(Outcome::written(writes, Reply::CreateServiceLinkedRole(role)))
}

/// The last part of the id of a role's deletion.
fn deletion_id(Entity { account, id }: Entity) -> String {
    let hash = Sha256::digest(format!("deletion of {account} {id}"));
    let mut bytes = [0; 16];
    bytes.iter_mut().zip(hash).for_each(|(to, from)| *to = from);
    // RFC 9562: version 8 is for ids that are made in a way of one's own.
    bytes[6] = bytes[6] & 0x0f | 0x80;
    bytes[8] = bytes[8] & 0x3f | 0x80;
    uuid(u128::from_be_bytes(bytes))
}

/// The deletions of an account are on record with its root user.
fn records(account: AccountId) -> Entity {
    Entity { account, id: UniqueId::root(account) }
}

pub(crate) fn delete(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    DeleteServiceLinkedRole { name }: &DeleteServiceLinkedRole,
) -> Result<Outcome, Error> {
    demand_named(identity, ctx, "iam:DeleteServiceLinkedRole", name, Vec::new())?;
    let account = ctx.caller.account;
    let role = identity.may_find(account, name)?;
    let missing = || Error::NoSuchEntity { noun: EntityType::Role, name: name.to_string() };
    let service = service(identity, role).ok_or_else(missing)?;
    let name = identity.face(role).name;
    let (root, id) = (records(account), deletion_id(role));
    let mut writes = Writes::new(account);
    writes.remove_entity(identity, role.id);
    let mut known: Vec<(u64, Box<str>)> = identity
        .read_all(&ROLE_DELETION, root)
        .into_iter()
        .map(|(id, record)| (record.shown().map_or(0, |record| record.deleted_ms), id))
        .filter(|(_, other)| **other != *id)
        .collect();
    known.sort();
    let over = (known.len() + 1).saturating_sub(DELETIONS_MAX);
    for (_, oldest) in known.iter().take(over) {
        writes.remove_of(&ROLE_DELETION, root.id, oldest);
    }
    let task = format!("task{PREFIX}{service}/{name}/{id}");
    let record = v1::RoleDeletion {
        role: role.id.to_string(),
        task: task.clone(),
        deleted_ms: ctx.now.ms(),
    };
    writes.put_of(&ROLE_DELETION, root.id, &id, &record);
    Ok(Outcome::written(writes, Reply::DeleteServiceLinkedRole(task)))
}

pub(crate) fn status(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    GetDeletionStatus { task }: &GetDeletionStatus,
) -> Result<DeletionStatus, Error> {
    const ACTION: &str = "iam:GetServiceLinkedRoleDeletionStatus";
    let account = ctx.caller.account;
    let parts = task.strip_prefix("task").and_then(|path| {
        let (path, id) = path.rsplit_once('/')?;
        let (path, name) = path.rsplit_once('/')?;
        path.starts_with(PREFIX).then_some((path, name.parse::<RoleName>().ok()?, id))
    });
    let Some((path, name, id)) = parts else {
        demand(identity, ctx, ACTION, "*", &Vec::new())?;
        return Err(Error::LinkedRole(LinkedRoleFault::Task { task: task.clone() }));
    };
    let resource = arn(account, UniqueIdKind::Role, &format!("{path}/"), name.as_str());
    let role = identity.find(account, UniqueIdKind::Role, name.as_str());
    let tags = role.map(|role| resource_tags(identity, role)).unwrap_or_default();
    demand(identity, ctx, ACTION, resource.as_str(), &tags)?;
    let record = identity.narrow_of(&ROLE_DELETION, records(account), id);
    // Whoever may ask about one role shall not hear of another.
    if let Some(record) = record.iter().find(|record| record.task == *task) {
        let role = record.role.parse().map(|id| Entity { account, id });
        let is_there = role.is_ok_and(|role| identity.may_exist(role));
        return Ok(if is_there { DeletionStatus::Contested } else { DeletionStatus::Succeeded });
    }
    let meant = role.filter(|role| service(identity, *role).is_some() && deletion_id(*role) == id);
    let missing = || Error::NoSuchEntity { noun: EntityType::RoleDeletion, name: task.clone() };
    meant.map(|_| DeletionStatus::NotStarted).ok_or_else(missing)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_of_deletions_are_uuids() {
        let account = AccountId::from_number(123_456_789_012).unwrap();
        let id = "AROAQ3EGRIM6LD2W5YX7A".parse().unwrap();
        let expected = expect_test::expect!["38b42844-e7ee-8f4d-9157-9d25c5342af9"];
        expected.assert_eq(&deletion_id(Entity { account, id }));
    }
}
