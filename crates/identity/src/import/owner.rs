//! Imports users, groups and roles.
//!
//! **Invariants.** A missing policy, boundary or group fails the whole entity, because the missing
//! part may restrict it.

use std::collections::BTreeMap;

use model::{GroupName, PolicyName, RoleName, UniqueId, UserName};
use policy::DocumentKind;
use wire::v1::{self, ImportOutcome};

use super::{
    Edit, Fault, Imported, Job,
    links::{Call, listed},
    parse,
    parts::{condition_key, same_document},
    result,
};
use crate::{
    EntityType, PolicyOwner, Quota,
    authz::{
        authorize::{Extra, demand_entity},
        effective::PolicyRef,
    },
    call::{reliance, writes::Writes},
    facts::fact::Fact,
    iam::{
        boundary, group, inline,
        policy::PolicyArn,
        role::{MaxSessionDuration, max_session_duration},
        service_linked_role::{check_modifiable, policy_of, service_in},
        user::NEW_NAME_CHARS_MAX,
        user_status::{self, UserStatus},
    },
    state::{
        field::{ATTACHMENT, BOUNDARY, INLINE_POLICY, MAX_SESSION_DURATION, MEMBERSHIP},
        index::deny_all,
    },
};

const LINKED: &str = crate::iam::service_linked_role::POLICIES;
/// Starts the name of every service-linked role.
const LINKED_NAME: &str = "AWSServiceRoleFor";
const ATTACHED: &str = "attached policies";

/// Denies everything to an existing user or role. Its update removes the policy, like any other
/// inline policy that the dump lacks.
pub(super) fn hold<N: PolicyOwner>(job: Job<'_>, name: &str) -> Result<Imported, Fault> {
    let Job { identity, ctx, wanted, .. } = job;
    let account = ctx.caller.account;
    let is_own = wanted.arn.starts_with(&format!("arn:aws:iam::{account}:"));
    // No caller can assume a service-linked role, and no IAM call could release its hold.
    let found = identity.find(account, N::KIND, name).filter(|_| is_own);
    let Some(entity) = found.filter(|one| check_modifiable(identity, *one).is_ok()) else {
        return Ok((Vec::new(), result(ImportOutcome::Unchanged)));
    };
    identity.must_be_meant(entity, N::NOUN, name)?;
    if ctx.caller.entity() == Some(entity) {
        return Err(Fault::Rejected(
            "it is the caller; use the root user or a principal that is not in the dump".to_owned(),
        ));
    }
    let keys = boundary::of_owner(identity, account, &parse::<N>("name", name)?);
    // A caller that could not release the hold must not place it.
    let [put, delete] = ["Put", "Delete"].map(|verb| format!("iam:{verb}{}Policy", N::WORD));
    demand_entity(identity, ctx, &put, entity, keys.clone())?;
    demand_entity(identity, ctx, &delete, entity, keys)?;
    let policy: PolicyName = parse("name", inline::IMPORT_HOLD)?;
    let document = inline::message(identity, &policy, deny_all(DocumentKind::Identity).text());
    let mut writes = Writes::new(account);
    writes.put_of(&INLINE_POLICY, entity.id, &policy.fold(), &document);
    writes.reassert_head(identity, entity.id);
    if document.is_hold {
        writes.declare(entity.id, Fact::Timed);
    }
    let mut writes = writes.finish();
    reliance::tell(identity, ctx, &[&put], &mut writes)?;
    Ok((writes, result(ImportOutcome::Updated)))
}

impl Edit<'_> {
    pub(super) fn group(mut self) -> Result<Imported, Fault> {
        // A group has no tags, so none may satisfy a condition.
        self.tags.clear();
        self.admit("iam:CreateGroup", Quota::GroupsPerAccount, Extra::new())?;
        self.policies::<GroupName>(&Extra::new())?;
        self.finish()
    }

    pub(super) fn user(mut self) -> Result<Imported, Fault> {
        if self.is_new && self.name().len() > NEW_NAME_CHARS_MAX {
            let limit = format!("its name is over the limit of {NEW_NAME_CHARS_MAX} characters");
            return Err(Fault::Rejected(limit));
        }
        let keys = self.boundary::<UserName>()?;
        self.admit("iam:CreateUser", Quota::UsersPerAccount, keys.clone())?;
        self.policies::<UserName>(&keys)?;
        self.memberships()?;
        let Job { identity, ctx, wanted, .. } = self.job;
        if wanted.disabled && !user_status::keep_disabled(&mut self.writes, identity, self.entity) {
            self.demand("iam:UpdateUser", Extra::new())?;
            self.differences.insert("status");
            user_status::write(
                &mut self.writes,
                identity,
                self.entity,
                UserStatus::Disabled,
                ctx.now,
            );
        }
        self.replace_tags()?;
        self.finish()
    }

    pub(super) fn role(mut self, path: &str) -> Result<Imported, Fault> {
        let keys = self.boundary::<RoleName>()?;
        if let Some(service) = service_in(path) {
            let service = vec![condition_key("iam:AWSServiceName", service)];
            self.admit("iam:CreateServiceLinkedRole", Quota::RolesPerAccount, service)?;
        } else {
            self.admit("iam:CreateRole", Quota::RolesPerAccount, keys.clone())?;
        }
        self.trust(path)?;
        self.policies::<RoleName>(&keys)?;
        // AWS itself changes the AWS managed policies of a service-linked role.
        let of_aws = self.job.wanted.attached_policy_arns.iter().all(|arn| arn.starts_with(LINKED));
        if !self.is_new && self.differences.iter().any(|part| *part != ATTACHED || !of_aws) {
            check_modifiable(self.job.identity, self.entity)?;
        }
        if let Some(service) = service_in(path) {
            self.check_linked(service)?;
        }
        let changes = [self.describe()?, self.limit_sessions()?];
        if changes.contains(&true) && !self.is_new {
            self.demand("iam:UpdateRole", Extra::new())?;
        }
        self.replace_tags()?;
        self.finish()
    }

    /// Service control policies do not bind a service-linked role. So it gets only the name and
    /// the policies that AWS gives such roles, and nothing that an IAM call would be refused.
    fn check_linked(&self, service: &str) -> Result<(), Fault> {
        let wanted = self.job.wanted;
        let own = policy_of(service);
        let is_of_aws = |arn: &String| {
            let name =
                arn.strip_prefix("arn:aws:iam::aws:policy/").and_then(|it| it.rsplit('/').next());
            arn.starts_with(LINKED) || (name.is_some() && name == own)
        };
        let usual = i64::from(MaxSessionDuration::DEFAULT.secs());
        let fault = if !wanted.documents.is_empty() {
            "cannot have inline policies".to_owned()
        } else if let Some(arn) = wanted.attached_policy_arns.iter().find(|arn| !is_of_aws(arn)) {
            format!("cannot have the policy {arn:.200}, only those under {LINKED}")
        } else if !wanted.granted_policies.is_empty() {
            "cannot have a grant".to_owned()
        } else if wanted.boundary_arn.is_some() {
            "cannot have a permissions boundary".to_owned()
        } else if wanted.max_session_seconds.is_some_and(|seconds| seconds != usual) {
            "cannot have its own maximum session duration".to_owned()
        } else if !self.name().starts_with(LINKED_NAME) {
            format!("needs a name that starts with {LINKED_NAME}")
        } else {
            return Ok(());
        };
        Err(Fault::Rejected(format!("a service-linked role {fault}")))
    }

    fn name(&self) -> &str {
        self.job.wanted.arn.rsplit('/').next().unwrap_or_default()
    }

    /// Sets the maximum session duration if the dump has one. Returns true if that changes it.
    fn limit_sessions(&mut self) -> Result<bool, Fault> {
        let Some(seconds) = self.job.wanted.max_session_seconds else { return Ok(false) };
        let duration = MaxSessionDuration::new(seconds)
            .map_err(|cause| Fault::Rejected(format!("invalid MaxSessionDuration: {cause}")))?;
        let number = v1::Number { number: duration.secs().into() };
        Ok(duration != max_session_duration(self.job.identity, self.entity)
            && self.set("session duration", &MAX_SESSION_DURATION, Some(number)))
    }

    /// Sets the permissions boundary, and returns it as a condition key for the other changes.
    fn boundary<N: PolicyOwner>(&mut self) -> Result<Extra, Fault> {
        const PART: &str = "permissions boundary";
        let Job { identity, wanted, .. } = self.job;
        let Some(arn) = &wanted.boundary_arn else {
            if self.set(PART, &BOUNDARY, None) {
                let name: N = identity.face(self.entity).typed_name();
                let keys = boundary::of_owner(identity, self.entity.account, &name);
                self.demand(&format!("iam:Delete{}PermissionsBoundary", N::WORD), keys)?;
            }
            return Ok(Extra::new());
        };
        let keys = boundary::of_new(Some(&parse("boundary ARN", arn)?));
        if let Some(id) = self.find_policy(PART, arn)? {
            self.writes.declare(id, Fact::Exists);
            if self.set(PART, &BOUNDARY, Some(v1::Text { text: id.to_string() })) && !self.is_new {
                self.demand(&format!("iam:Put{}PermissionsBoundary", N::WORD), keys.clone())?;
            }
        }
        Ok(keys)
    }

    /// Returns `None` for a policy that a dry run only plans.
    fn find_policy(&mut self, part: &'static str, arn: &str) -> Result<Option<UniqueId>, Fault> {
        let (identity, parsed) = (self.job.identity, parse::<PolicyArn>("policy ARN", arn)?);
        match parsed.must_find(identity, self.entity.account, EntityType::Policy) {
            Ok(policy) => {
                self.require(policy.id());
                Ok(Some(policy.id()))
            }
            Err(error) => Ok(self.missing(part, arn, error).map(|()| None)?),
        }
    }

    fn policies<N: PolicyOwner>(&mut self, keys: &Extra) -> Result<(), Fault> {
        let Job { identity, wanted, .. } = self.job;
        let all = || listed(&wanted.attached_policy_arns, &wanted.granted_policies);
        let count = all().filter(|(_, end)| !self.job.has_passed(*end)).count();
        self.limit(N::ATTACHED_QUOTA, count)?;
        let mut attached = Vec::new();
        for (arn, end) in all() {
            let id = if self.job.has_passed(end) {
                let arn = parse::<PolicyArn>("policy ARN", arn)?;
                arn.may_find(identity, self.entity.account).map(|policy| policy.id())
            } else {
                self.find_policy(ATTACHED, arn)?
            };
            attached.extend(id.map(|id| (id, end)));
        }
        for (call, policy, mut own) in self.replace_links(ATTACHED, &ATTACHMENT, &attached)? {
            let verb = match call {
                Call::Add => "Attach",
                Call::Remove => "Detach",
            };
            own.extend(keys.iter().cloned());
            own.push(condition_key("iam:PolicyARN", &PolicyRef::of(policy).arn(identity)));
            self.demand(&format!("iam:{verb}{}Policy", N::WORD), own)?;
        }
        self.inline_policies::<N>(keys)
    }

    fn inline_policies<N: PolicyOwner>(&mut self, keys: &Extra) -> Result<(), Fault> {
        let (mut documents, mut size) = (BTreeMap::new(), 0);
        for v1::NamedText { name, text } in &self.job.wanted.documents {
            let parsed = parse::<PolicyName>("policy name", name)?;
            let (_, chars) = self.job.document(&format!("inline policy `{name}`"), text)?;
            size += chars;
            self.job.identity.allow(N::INLINE_QUOTA, size)?;
            if documents
                .insert(parsed.fold(), inline::message(self.job.identity, &parsed, text))
                .is_some()
            {
                return Err(Fault::Rejected(format!("it has two inline policies `{name}`")));
            }
        }
        let diff = self.replace("inline policies", &INLINE_POLICY, &documents, same_document);
        for (verb, names) in [("Put", diff.put), ("Delete", diff.removed)] {
            if !names.is_empty() {
                self.demand(&format!("iam:{verb}{}Policy", N::WORD), keys.clone())?;
            }
        }
        Ok(())
    }

    fn memberships(&mut self) -> Result<(), Fault> {
        let Job { identity, wanted, .. } = self.job;
        let all = || listed(&wanted.group_names, &wanted.granted_groups);
        let count = all().filter(|(_, end)| !self.job.has_passed(*end)).count();
        self.limit(Quota::GroupsPerUser, count)?;
        let mut groups = Vec::new();
        for (name, end) in all() {
            match identity.must_find(self.entity.account, &parse::<GroupName>("group", name)?) {
                found if self.job.has_passed(end) => groups.extend(found.map(|it| (it.id, end))),
                Ok(group) => {
                    self.require(group.id);
                    groups.push((group.id, end));
                }
                Err(error) => self.missing("groups", name, error)?,
            }
        }
        for (call, group, keys) in self.replace_links("groups", &MEMBERSHIP, &groups)? {
            let action = match call {
                Call::Add => "iam:AddUserToGroup",
                Call::Remove => "iam:RemoveUserFromGroup",
            };
            self.demand_on(group, action, keys)?;
            group::mark_member_change(&mut self.writes, group.id);
        }
        Ok(())
    }
}
