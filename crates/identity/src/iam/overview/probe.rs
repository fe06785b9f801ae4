//! Tells whether the caller could make a call, so that the console offers only such calls.
//!
//! **Invariants.** The authorizer of real calls decides. If a form has yet to ask for a parameter,
//! the probe tries the values that the caller's policies name. A probe authorizes nothing, so a
//! search that reaches its limit counts as allowed.

use std::collections::{BTreeMap, BTreeSet};

use model::{Arn, UniqueIdKind, fold};
use policy::{ContextValue, Effect, Layers, Statement};

use crate::{
    Ctx, Error, Principal, Reader,
    authz::{
        authorize::{Extra, context, decide, demand, demand_granted, entity_keys},
        effective::layers,
        privileged::{role_patterns, trusted},
    },
    credentials::password_policy::Rules,
    iam::boundary,
    organizations::scp,
    state::{
        entity::{Entity, arn, arn_word},
        field::TRUST_POLICY,
    },
};

/// The most decisions of one probe.
const TRIES_MAX: usize = 2_000;
/// An action, which may end in `*`, and the start of each folded key that its parameters set.
const PARAMETER_KEYS: [(&str, &str); 14] = [
    ("iam:AddUserToGroup", "writ:grantdurationseconds"),
    ("iam:Attach*", "writ:grantdurationseconds"),
    ("iam:Attach*", "iam:policyarn"),
    ("iam:CreateServiceSpecificCredential", "iam:servicespecificcredential"),
    ("iam:DeleteServiceSpecificCredential", "iam:servicespecificcredential"),
    ("iam:EnableMFADevice", "iam:registersecuritykey"),
    ("iam:PassRole", "iam:passedtoservice"),
    ("iam:PutRolePermissionsBoundary", "iam:permissionsboundary"),
    ("iam:PutUserPermissionsBoundary", "iam:permissionsboundary"),
    ("iam:Tag*", "aws:requesttag/"),
    ("iam:Tag*", "aws:tagkeys"),
    ("organizations:*", "aws:resourcetag/"),
    ("organizations:*", "organizations:policytype"),
    ("writ:RequestAccess", "writ:grantdurationseconds"),
];

/// The resource of a call.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum Target<'a> {
    /// An ARN that names no entity of the account, or `*`.
    Resource(&'a str),
    /// The entity with this name. An empty name gives the resource of a listing.
    Named(UniqueIdKind, &'a str),
    /// The caller itself.
    Own,
    /// The SCP with this id.
    ServiceControlPolicy(&'a str),
    /// Any present or future entity of this kind.
    AnyOf(UniqueIdKind),
    /// Any resource.
    Any,
}

/// The ARNs of a resource, and its condition keys.
type Described = (Vec<String>, Extra);

/// Succeeds if the caller may make some call with this action, target and keys. An empty value
/// stands for an absent key.
///
/// # Errors
/// The refusal of the plainest such call.
pub fn check(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    (action, target): (&str, Target<'_>),
    keys: &[(&str, &str)],
) -> Result<(), Error> {
    let is_for_users = match ctx.caller.principal {
        Principal::User(_) => false,
        Principal::Root => action == "writ:RequestAccess",
        Principal::Role(_) => ["writ:RequestAccess", "iam:ChangePassword"].contains(&action),
    };
    if is_for_users {
        return Err(Error::OnlyUsers);
    }
    ctx.caller.check_may_call(identity, action)?;
    let probe = Probe { identity, ctx, action, keys };
    let is_granted = action == "iam:ChangePassword"
        && Rules::of(identity, ctx.caller.account).let_users_change();
    let (demand, (arns, extra)) =
        (if is_granted { demand_granted } else { demand }, probe.describe(target));
    arns.iter().try_for_each(|arn| demand(identity, ctx, action, arn, &extra)).or_else(|refusal| {
        let layers = layers(identity, ctx.caller, ctx.now);
        layers.filter(|it| probe.search(it, target, (arns.clone(), extra))).map(drop).ok_or(refusal)
    })
}

struct Probe<'a> {
    identity: &'a dyn Reader,
    ctx: &'a Ctx<'a>,
    action: &'a str,
    keys: &'a [(&'a str, &'a str)],
}

impl Probe<'_> {
    fn describe(&self, target: Target<'_>) -> Described {
        let (identity, caller) = (self.identity, self.ctx.caller);
        let (entity, resource) = match target {
            Target::Resource(resource) => (None, resource.to_owned()),
            Target::Named(kind, name) => (
                identity.find(caller.account, kind, name),
                arn(caller.account, kind, "/", name).to_string(),
            ),
            Target::Own => (caller.entity(), caller.arn(identity).to_string()),
            Target::ServiceControlPolicy(id) => {
                (None, identity.organization().map_or("*".to_owned(), |it| scp::arn_of(it, id)))
            }
            Target::AnyOf(kind) => (None, arn(caller.account, kind, "/", "*").to_string()),
            Target::Any => (None, "*".to_owned()),
        };
        entity.map_or_else(|| (vec![resource], self.given().collect()), |it| self.entity(it))
    }

    fn entity(&self, entity: Entity) -> Described {
        let Self { identity, ctx, action, .. } = *self;
        let mut extra = entity_keys(identity, ctx, action, entity, Extra::new());
        if boundary::actions(entity).iter().any(|it| it == action) {
            extra.extend(boundary::of_entity(identity, entity));
        }
        extra.extend(self.given());
        (identity.arns(entity).iter().map(Arn::to_string).collect(), extra)
    }

    fn given(&self) -> impl Iterator<Item = (String, ContextValue)> {
        self.keys.iter().filter(|(_, value)| !value.is_empty()).map(|(key, it)| known(key, it))
    }

    /// Returns true if another choice of the open parameters is allowed.
    fn search(&self, layers: &Layers, target: Target<'_>, plainest: Described) -> bool {
        let Self { identity, ctx, action, .. } = *self;
        if action == "sts:AssumeRole" {
            return !role_patterns(layers).is_empty() || self.is_named_by_a_role();
        }
        let (documents, folded) = (layers.sources().flat_map(|it| &it.alternatives), fold(action));
        let statements = documents.flat_map(|document| document.statements());
        let statements = Vec::from_iter(statements.filter(|it| it.is_about(&folded)));
        if statements.iter().all(|statement| statement.effect() == Effect::Deny) {
            return false;
        }
        let choices = self.choices(&statements);
        let mut resources = [plainest].into_iter().chain(self.others(&statements, target));
        let mut tries = 0;
        resources.any(|(arns, extra)| {
            choices.iter().any(|choice| {
                let extra = [extra.as_slice(), choice].concat();
                let allows = |arn: &String| decide(identity, ctx, action, arn, &extra).is_allowed();
                tries += 1;
                tries >= TRIES_MAX || arns.iter().all(allows)
            })
        })
    }

    /// A trust policy that names the caller needs no `Allow` of the caller's.
    fn is_named_by_a_role(&self) -> bool {
        let (account, own) = (self.ctx.caller.account, self.ctx.caller.unique_id());
        self.identity.index().heads(account, UniqueIdKind::Role).any(|id| {
            let sides = self.identity.document(&TRUST_POLICY, Entity { account, id }, "");
            let mut sides = sides.iter().flatten();
            sides.any(|it| trusted(account, &it.document, &it.message).contains(&own))
        })
    }

    /// Returns the combinations of the values that the statements test for the open keys.
    fn choices(&self, statements: &[&Statement]) -> Vec<Extra> {
        let own = context(self.identity, self.ctx, (self.action, "*"), &Extra::new());
        let is_action = |pattern: &str| self.action.starts_with(pattern.trim_end_matches('*'));
        let is_open = |key: &str| {
            PARAMETER_KEYS.iter().any(|it| is_action(it.0) && key.starts_with(it.1))
                && !self.keys.iter().any(|(given, _)| given.eq_ignore_ascii_case(key))
        };
        let mut open = BTreeMap::<&str, BTreeSet<String>>::new();
        for (key, value) in statements.iter().flat_map(|it| it.tested_values(&own)) {
            if is_open(key) {
                // The extra value satisfies a negated test.
                open.entry(key).or_default().extend([value, "1".to_owned()]);
            }
        }
        open.into_iter().fold(vec![Extra::new()], |before, (key, values)| {
            let with =
                |value| before.iter().map(move |it| [it.as_slice(), &[known(key, value)]].concat());
            let longer = values.iter().map(String::as_str).flat_map(with);
            before.iter().cloned().chain(longer).take(TRIES_MAX).collect()
        })
    }

    /// Returns the further resources that an open target stands for.
    fn others(
        &self,
        statements: &[&Statement],
        target: Target<'_>,
    ) -> impl Iterator<Item = Described> {
        let (account, mut patterns) = (self.ctx.caller.account, BTreeSet::new());
        let kind = if let Target::AnyOf(kind) = target { Some(kind) } else { None };
        if matches!(target, Target::Any | Target::AnyOf(_)) {
            let own = context(self.identity, self.ctx, (self.action, "*"), &Extra::new());
            patterns.extend(statements.iter().flat_map(|it| it.resource_patterns(&own)));
        }
        let named = patterns.into_iter().filter_map(move |pattern| {
            let Some(kind) = kind else { return Some(pattern) };
            let name = pattern.splitn(6, ':').last()?.trim_start_matches(arn_word(kind));
            Some(arn(account, kind, "/", name.trim_start_matches('/')).to_string())
        });
        let of_entity = ["resourcetag/", "iam:permissionsboundary", "writ:userisprivileged"];
        let mut read = statements.iter().flat_map(|statement| statement.read_keys());
        let kind = kind.filter(|kind| {
            fold(self.action) != format!("iam:create{}", arn_word(*kind))
                && read.any(|key| of_entity.iter().any(|part| key.contains(part)))
        });
        let present = kind.into_iter().flat_map(move |it| self.identity.index().heads(account, it));
        let named = named.map(|arn| (vec![arn], self.given().collect()));
        named.chain(present.map(move |id| self.entity(Entity { account, id })))
    }
}

fn known(key: &str, value: &str) -> (String, ContextValue) {
    (key.to_owned(), ContextValue::Known(vec![value.to_owned()]))
}
