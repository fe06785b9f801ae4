//! Roles that are made from a template. AWS: `GetRoleTemplateVersion`, `AcquireRole`.
//!
//! **Invariants.** Who acquires a role needs the right to each call that would make it, on which
//! policies see `iam:RoleTemplateARN`. What a template makes of values is refused or made whole. A
//! role that is there already is given back only if it was made by the same template of the same
//! values, and is still as it was made; its description and session duration may have changed.
//!
//! **Must not know:** which templates there are.

mod catalogue;

use std::collections::BTreeSet;

use model::{Constraint, RoleName, UniqueIdKind};
use policy::{ContextValue, Document, DocumentKind};
use serde_json::Value;
use thiserror::Error as ThisError;
use wire::v1;

pub use self::catalogue::{RoleTemplate, TemplateParameter};
use super::{
    boundary, inline,
    policy::PolicyArn,
    role::{self, CreateRole, MaxSessionDuration},
    tag::Tag,
};
use crate::{
    Ctx, EntityType, Error, Outcome, Quota, Reader, Reply,
    authz::authorize::{Extra, demand, demand_entity, tags_of_new},
    call::writes::Writes,
    state::{
        entity::Entity,
        field::{ATTACHMENT, INLINE_POLICY, ROLE_SOURCE, TAG, TRUST_POLICY},
    },
    sts::delegation::{Parameter, ParameterKind, put_in},
};

/// AWS: `GetRoleTemplateVersion`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GetTemplate {
    /// The template's ARN.
    pub arn: String,
    /// Which version; `None`: the default.
    pub minor_version: Option<i64>,
}

/// AWS: `AcquireRole`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AcquireRole {
    /// From what.
    pub template: GetTemplate,
    /// What is put in the place of parameters.
    pub values: Vec<(String, Vec<String>)>,
}

/// What a role was made from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RoleSource {
    /// The template's ARN.
    pub template: String,
    /// The version.
    pub minor_version: u32,
}

/// Why a template gives no role.
#[derive(Clone, Debug, PartialEq, Eq, ThisError)]
pub enum TemplateRefusal {
    /// AWS: `ValidationError`: templates are no account's own.
    #[error("the template's ARN names an account")]
    Account,
    /// AWS: `InvalidInput`: the template has no such parameter, or it is given twice.
    #[error("the template does not take the parameter `{name}`")]
    Unknown {
        /// The parameter.
        name: String,
    },
    /// AWS: `InvalidInput`: the template needs the parameter.
    #[error("the parameter `{name}` is missing")]
    Missing {
        /// The parameter.
        name: String,
    },
    /// AWS: `ValidationError`: the parameter is no list.
    #[error("the parameter `{name}` has {count} values")]
    Count {
        /// The parameter.
        name: String,
        /// How many values it was given.
        count: usize,
    },
    /// AWS: `InvalidInput`: a value is empty, or could stand for others.
    #[error("a value of the parameter `{name}` is empty, or has a wildcard or a variable")]
    Value {
        /// The parameter.
        name: String,
    },
    /// AWS: `InvalidInput`: with its values the template makes no role.
    #[error("with its parameters the template's {part} is malformed")]
    Malformed {
        /// What of the role.
        part: &'static str,
    },
    /// AWS: `NameConflict`: a role has the name that the template did not make.
    #[error("role `{name}` was not made from the template")]
    OtherRole {
        /// The role.
        name: String,
    },
    /// AWS: `NameConflict`: the template made the role of other values.
    #[error("role `{name}` was made from the template and other values")]
    OtherValues {
        /// The role.
        name: String,
    },
    /// AWS: `RoleModified`: the role is not any more as the template makes it.
    #[error("role `{name}` was changed since it was made")]
    Modified {
        /// The role.
        name: String,
    },
}

fn refused(refusal: TemplateRefusal) -> Error {
    Error::RoleTemplate(refusal)
}

/// What a template makes of values.
struct Blueprint {
    role: CreateRole,
    inline: Vec<inline::Put<RoleName>>,
    attached: Vec<PolicyArn>,
    parameters: Vec<v1::DelegationParameter>,
}

pub(crate) fn get(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    GetTemplate { arn, minor_version }: &GetTemplate,
) -> Result<&'static RoleTemplate, Error> {
    demand(identity, ctx, "iam:GetRoleTemplateVersion", arn, &Vec::new())?;
    if !arn.starts_with("arn:aws:iam::aws:") {
        return Err(refused(TemplateRefusal::Account));
    }
    let asked = minor_version.unwrap_or(catalogue::MINOR_VERSION.into());
    let is_meant = |template: &&RoleTemplate| {
        template.arn() == *arn && asked == i64::from(catalogue::MINOR_VERSION)
    };
    let missing = || Error::NoSuchEntity { noun: EntityType::RoleTemplate, name: arn.clone() };
    catalogue::TEMPLATES.iter().find(is_meant).ok_or_else(missing)
}

pub(crate) fn acquire(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    AcquireRole { template, values }: &AcquireRole,
) -> Result<Outcome, Error> {
    let template = get(identity, ctx, template)?;
    let blueprint = Blueprint::new(template, values)?;
    let source = ("iam:RoleTemplateARN".to_owned(), ContextValue::Known(vec![template.arn()]));
    let name = blueprint.role.name.as_str();
    match identity.find(ctx.caller.account, UniqueIdKind::Role, name) {
        Some(role) => again(identity, ctx, template, &blueprint, role, source),
        None => make(identity, ctx, template, &blueprint, source),
    }
}

/// The role that is there.
fn again(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    template: &RoleTemplate,
    blueprint: &Blueprint,
    role: Entity,
    source: (String, ContextValue),
) -> Result<Outcome, Error> {
    let name = blueprint.role.name.to_string();
    let seen = demand_entity(identity, ctx, "iam:GetRole", role, vec![source.clone()]);
    if seen.is_err() {
        // Who may not make the role either is told the same if there is none.
        role::demand_new(identity, ctx, &blueprint.role, vec![source])?;
    }
    seen?;
    identity.must_be_meant(role, EntityType::Role, &name)?;
    let read = identity.read(&ROLE_SOURCE, role);
    let Some(made) = read.must().filter(|made| made.template == template.arn()) else {
        return Err(refused(TemplateRefusal::OtherRole { name }));
    };
    if made.parameters != blueprint.parameters {
        return Err(refused(TemplateRefusal::OtherValues { name }));
    }
    if !blueprint.describes(identity, role) {
        return Err(refused(TemplateRefusal::Modified { name }));
    }
    let writes = Writes::new(role.account);
    Ok(Outcome::written(writes, Reply::AcquireRole(role::show(identity, role))))
}

/// A new role.
fn make(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    template: &RoleTemplate,
    Blueprint { role, inline, attached, parameters }: &Blueprint,
    source: (String, ContextValue),
) -> Result<Outcome, Error> {
    let (mut writes, made) = role::make(identity, ctx, role, vec![source.clone()])?;
    let mut extra: Extra = vec![source];
    extra.extend(boundary::of_new(role.boundary.as_ref()));
    extra.extend(tags_of_new(&role.tags));
    let arn = made.arn.as_str();
    let mut chars = 0;
    for inline::Put { owner: _, name, document } in inline {
        demand(identity, ctx, "iam:PutRolePolicy", arn, &extra)?;
        chars += Document::parse(document, DocumentKind::Identity)?.chars();
        let message = inline::message(identity, name, document);
        writes.put_of(&INLINE_POLICY, made.id, &name.fold(), &message);
    }
    identity.allow(Quota::RoleInlineSize, chars)?;
    for policy in attached {
        let mut extra = extra.clone();
        let known = ContextValue::Known(vec![policy.to_string()]);
        extra.push(("iam:PolicyARN".to_owned(), known));
        demand(identity, ctx, "iam:AttachRolePolicy", arn, &extra)?;
        let id = policy.must_find(identity, ctx.caller.account, EntityType::AttachablePolicy)?.id();
        writes.put_of(&ATTACHMENT, made.id, id.as_str(), &v1::Tenure::default());
    }
    let source = v1::RoleSource {
        template: template.arn(),
        minor_version: catalogue::MINOR_VERSION,
        parameters: parameters.clone(),
    };
    writes.put(&ROLE_SOURCE, made.id, &source);
    Ok(Outcome::written(writes, Reply::AcquireRole(made)))
}

/// What a role was made from, if from a template.
pub(crate) fn source(identity: &dyn Reader, role: Entity) -> Option<Box<RoleSource>> {
    let v1::RoleSource { template, minor_version, .. } = identity.narrow(&ROLE_SOURCE, role)?;
    Some(Box::new(RoleSource { template, minor_version }))
}

impl Blueprint {
    fn new(template: &RoleTemplate, values: &[(String, Vec<String>)]) -> Result<Self, Error> {
        let parameters = parameters(template, values).map_err(refused)?;
        let document = |text: &str| fill(text, &parameters);
        let name: RoleName = parsed("name", fill_text(template.role_name, &parameters)?)?;
        let inline = |(policy, text): &(&str, &str)| {
            let document = document(text)?;
            Ok(inline::Put { owner: name.clone(), name: constant(policy), document })
        };
        let tag = |(key, value): &(&str, &str)| {
            let value = parsed("tag", fill_text(value, &parameters)?)?;
            Ok(Tag { key: constant(key), value })
        };
        let description =
            parsed("description", fill_text(template.role_description, &parameters)?)?;
        let inline = template.inline_policies.iter().map(inline).collect::<Result<_, Error>>()?;
        let role = CreateRole {
            path: constant(template.role_path),
            trust_policy: document(template.trust_policy)?,
            description: Some(description),
            max_session_duration: Some(
                MaxSessionDuration::new(template.max_session_secs).expect("a test makes a role"),
            ),
            boundary: template.boundary.map(policy_arn),
            tags: template.tags.iter().map(tag).collect::<Result<_, Error>>()?,
            name,
        };
        let attached = template.managed_policies.iter().copied().map(policy_arn).collect();
        let kept = |Parameter { name, values, kind: _ }: Parameter| v1::DelegationParameter {
            name,
            values,
            kind: String::new(),
        };
        let parameters = parameters.into_iter().map(kept).collect();
        Ok(Self { role, inline, attached, parameters })
    }

    /// Whether a role is as this makes it, beyond doubt.
    fn describes(&self, identity: &dyn Reader, role: Entity) -> bool {
        let json = |text: &str| serde_json::from_str::<Value>(text).ok();
        let CreateRole { trust_policy, boundary, tags, .. } = &self.role;
        let trust = identity.read(&TRUST_POLICY, role);
        let limits = boundary::may_limit(identity, role);
        let limits = limits.iter().map(|limit| limit.map(|policy| policy.arn(identity)));
        let attached = identity.read_all(&ATTACHMENT, role);
        let wanted = self.attached.iter().filter_map(|arn| arn.may_find(identity, role.account));
        let policies = identity.read_all(&INLINE_POLICY, role);
        let has_policy = |put: &inline::Put<RoleName>| {
            let found = policies.iter().find(|(fold, _)| **fold == *put.name.fold());
            let text = found.and_then(|(_, read)| read.must()).map(|document| &document.text);
            text.is_some_and(|text| json(text) == json(&put.document))
        };
        let marked = identity.read_all(&TAG, role);
        let has_tag = |Tag { key, value }: &Tag| {
            let found = marked.iter().find(|(fold, _)| **fold == *key.fold());
            let tag = found.and_then(|(_, read)| read.must());
            tag.is_some_and(|tag| tag.key == key.as_str() && tag.value == value.as_str())
        };
        trust.must().is_some_and(|trust| json(&trust.text) == json(trust_policy))
            && limits.eq(boundary.iter().map(|policy| Some(policy.to_string())))
            && attached.iter().all(|(_, read)| read.must().is_some())
            && attached.iter().map(|(id, _)| id.to_string()).collect::<BTreeSet<_>>()
                == wanted.map(|policy| policy.id().to_string()).collect()
            && policies.len() == self.inline.len()
            && self.inline.iter().all(has_policy)
            && marked.len() == tags.len()
            && tags.iter().all(has_tag)
    }
}

/// The values of all parameters of a template, in its order.
fn parameters(
    template: &RoleTemplate,
    given: &[(String, Vec<String>)],
) -> Result<Vec<Parameter>, TemplateRefusal> {
    let is_known = |name: &str| template.parameters.iter().any(|known| known.name == name);
    let twice = |name: &str| given.iter().filter(|(other, _)| other == name).count() > 1;
    if let Some((name, _)) = given.iter().find(|(name, _)| !is_known(name) || twice(name)) {
        return Err(TemplateRefusal::Unknown { name: name.clone() });
    }
    let value = |TemplateParameter { name, kind, default, .. }: &TemplateParameter| {
        let found = given.iter().find(|(other, _)| other == name).map(|(_, values)| values.clone());
        let values = found.or_else(|| default.map(|value| vec![value.to_owned()]));
        let name = (*name).to_owned();
        let Some(values) = values else { return Err(TemplateRefusal::Missing { name }) };
        if *kind == ParameterKind::Text && values.len() != 1 {
            return Err(TemplateRefusal::Count { name, count: values.len() });
        }
        // Whoever may make roles from a template alone must not get more by a pattern or variable.
        let is_plain = |value: &String| !value.is_empty() && !value.contains(['*', '?', '$']);
        if !values.iter().all(is_plain) {
            return Err(TemplateRefusal::Value { name });
        }
        Ok(Parameter { name, values, kind: Some(*kind) })
    };
    template.parameters.iter().map(value).collect()
}

/// Puts the values that a JSON text names in their places.
fn fill(text: &str, parameters: &[Parameter]) -> Result<String, Error> {
    let is_named = |parameter: &&Parameter| text.contains(&format!("@{{{}}}", parameter.name));
    let named: Vec<Parameter> = parameters.iter().filter(is_named).cloned().collect();
    // Its parameters were checked: what is left is that it is too long.
    put_in(text, &named).map_err(|_| refused(TemplateRefusal::Malformed { part: "policy" }))
}

/// The same in a text that is no JSON.
fn fill_text(text: &str, parameters: &[Parameter]) -> Result<String, Error> {
    let json = fill(&format!("\"{text}\""), parameters)?;
    serde_json::from_str(&json).map_err(|_| refused(TemplateRefusal::Malformed { part: "text" }))
}

fn parsed<T: std::str::FromStr<Err = Constraint>>(
    part: &'static str,
    text: String,
) -> Result<T, Error> {
    text.parse().map_err(|_| refused(TemplateRefusal::Malformed { part }))
}

/// What stands in a template as it is.
fn constant<T: std::str::FromStr<Err = Constraint>>(text: &str) -> T {
    text.parse().expect("a test makes a role from each template")
}

fn policy_arn(text: &str) -> PolicyArn {
    text.parse().expect("a test makes a role from each template")
}
