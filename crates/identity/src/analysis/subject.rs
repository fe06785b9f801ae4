//! A copy of one user or role, with all that a search needs.
//!
//! **Invariants.** A principal's own keys are fixed. A role's session name is free, and so are its
//! tags if its trust policy allows session tags.

use std::{cell::OnceCell, sync::Arc};

use model::{AccountId, Arn, Timestamp, UniqueId, UniqueIdKind, fold};
use policy::{
    Context, Document, Layers, Source, SourceLabel, TrustCaller,
    analysis::{Analyzer, Answer, Assumption, Policies, Requests, ResourcePolicy, Texts},
};

use crate::{
    Caller, Identity,
    authz::{
        access::caller_of,
        authorize::{Extra, find_arn, resource_tags},
        check::{is_derived, principal_of},
        effective::layers,
        node_keys::{NodeKeys, RESOURCE_KEYS},
        principal::insert_principal,
        profile::KeyGroups,
        question::named_sessions,
    },
    iam::{boundary, group, instance_profile},
    state::{entity::Entity, field::LOGIN_PROFILE},
    sts::trust_policy::TrustPolicy,
};

pub(super) const TAGS: &str = "aws:principaltag/";
pub(super) const USER_ID: &str = "aws:userid";
/// The keys of a principal that are absent unless it has them, apart from its tags.
const OWN_KEYS: [&str; 3] = ["aws:principalorg", "aws:principalservice", "aws:username"];

/// A user or role.
#[derive(Clone, Debug)]
pub(super) struct Subject {
    pub(super) entity: Entity,
    pub(super) arn: Arn,
    pub(super) layers: Layers,
    /// `None` for a user, and for a role whose trust policy may have been removed.
    pub(super) trust: Option<Trust>,
    /// Its condition keys as the resource of an IAM call.
    pub(super) resource_keys: Extra,
    pub(super) groups: Vec<UniqueId>,
    pub(super) has_password: bool,
    pub(super) has_instance_profile: bool,
    keys: Context,
    takes_session_tags: OnceCell<bool>,
}

/// A trust policy.
#[derive(Clone, Debug)]
pub(super) struct Trust {
    pub(super) policy: ResourcePolicy,
    pub(super) bindings: Vec<(String, UniqueId)>,
}

impl Subject {
    /// Returns `None` for a principal that cannot act, such as a disabled user.
    pub(super) fn read(identity: &Identity, entity: Entity, now: Timestamp) -> Option<Self> {
        caller(entity)?.check_can_act(identity).ok()?;
        Self::copy(identity, entity, now)
    }

    /// Copies a user or role, whether or not it can act.
    pub(super) fn copy(identity: &Identity, entity: Entity, now: Timestamp) -> Option<Self> {
        let caller = caller(entity)?;
        let mut keys = Context::new();
        insert_principal(&mut keys, identity, &caller, now);
        let mut resource_keys = resource_tags(identity, entity);
        resource_keys.extend(boundary::of_entity(identity, entity));
        Some(Self {
            entity,
            arn: caller.arn(identity),
            layers: layers(identity, &caller, now)?,
            trust: TrustPolicy::of(identity, entity).map(|stored| Trust::new(identity, stored)),
            resource_keys,
            groups: group::groups(identity, entity).into_iter().map(|group| group.id).collect(),
            has_password: identity.read(&LOGIN_PROFILE, entity).is_possible(),
            has_instance_profile: entity.id.kind() == Some(UniqueIdKind::Role)
                && instance_profile::of_role(identity, entity).next().is_some(),
            keys,
            takes_session_tags: OnceCell::new(),
        })
    }

    pub(super) fn is_role(&self) -> bool {
        self.entity.id.kind() == Some(UniqueIdKind::Role)
    }

    /// Returns the policies that decide whether it can assume a role of its own account.
    pub(super) fn assumption(&self, trust: &Trust) -> Assumption {
        let (Entity { account, id }, source) = (self.entity, trust.policy.source.clone());
        let mut arns = vec![self.arn.to_string()];
        for document in source.alternatives.iter().filter(|_| self.is_role()) {
            arns.extend(named_sessions(document, std::slice::from_ref(&self.arn), None));
        }
        let (caller, bindings) =
            (TrustCaller { account, arns, unique_id: id }, trust.bindings.clone());
        Assumption { layers: self.layers.clone(), caller, owner: account, trust: source, bindings }
    }

    /// Returns the principal's requests within `scope`. It sets only the keys that are `wanted`.
    pub(super) fn requests(
        &self,
        analyzer: &Analyzer,
        scope: &Requests,
        wanted: &dyn Fn(&str) -> bool,
    ) -> Requests {
        let mut requests = scope.clone();
        let has_free_tags = *self.takes_session_tags.get_or_init(|| {
            let tagging =
                Requests { actions: Texts::only("sts:TagSession"), ..Requests::default() };
            let allows = |trust: &Trust| analyzer.allows_any(&trust.policies(), &tagging);
            self.trust.as_ref().is_some_and(|trust| allows(trust) != Answer::No)
        });
        let closed = OWN_KEYS.into_iter().chain((!has_free_tags).then_some(TAGS));
        requests.closed_prefixes.extend(closed.map(str::to_owned));
        for (key, value) in self.keys.iter().filter(|(key, _)| wanted(key)) {
            if key == USER_ID && self.is_role() {
                requests.usual.insert(key, format!("{}:session", self.entity.id));
                requests.matching.push((key.to_owned(), format!("{}:?*", self.entity.id)));
            } else if has_free_tags && key.starts_with(TAGS) {
                requests.usual.insert_value(key, value.clone());
            } else {
                requests.fixed.insert_value(key, value.clone());
            }
        }
        requests
    }
}

impl Trust {
    pub(super) fn new(identity: &Identity, stored: TrustPolicy) -> Self {
        let TrustPolicy { alternatives, bindings } = stored;
        let named = alternatives.iter().flat_map(|document| document.principals());
        let is_stale = |arn: &&str| {
            let mut bound = bindings.iter().filter(|(own, _)| own == arn).peekable();
            let current = resolve(identity, arn);
            bound.peek().is_none() || bound.any(|(_, id)| Some(*id) != current)
        };
        let stale = named.filter_map(policy::Principal::bindable_arn).filter(is_stale);
        let stale_arns = stale.map(str::to_owned).collect();
        let source = Source { label: SourceLabel::Trust, certain: true, alternatives };
        Self { policy: ResourcePolicy { stale_arns, ..ResourcePolicy::new(source) }, bindings }
    }

    /// Returns a trust policy in which each ARN stands for the principal that has it.
    pub(super) fn unsaved(document: Arc<Document>) -> Self {
        let (label, alternatives) = (SourceLabel::Trust, vec![document]);
        let policy = ResourcePolicy::new(Source { label, certain: true, alternatives });
        Self { policy, bindings: Vec::new() }
    }

    pub(super) fn policies(&self) -> Policies {
        Policies::Resource(self.policy.clone())
    }
}

pub(super) fn caller(Entity { account, id }: Entity) -> Option<Caller> {
    principal_of(id).map(|principal| caller_of(account, principal))
}

/// Returns an account's requests from `now` on, with the keys that a question gives. With a
/// resource, the keys of that resource's account are fixed.
pub(super) fn scope(
    identity: &Identity,
    (account, now): (AccountId, Timestamp),
    given: &[(String, Vec<String>)],
    resource: Option<&str>,
) -> Requests {
    let mut requests = Requests { not_before: Some(now), ..Requests::default() };
    let node = NodeKeys { now, resource: resource.unwrap_or("*"), owner: account };
    node.insert(&mut requests.usual, identity, KeyGroups::ALL);
    let is_time = |key: &str| matches!(fold(key).as_str(), "aws:currenttime" | "aws:epochtime");
    for (key, values) in given.iter().filter(|(key, _)| !is_derived(key) && !is_time(key)) {
        requests.fixed.insert_many(key, values);
    }
    if let Some(resource) = resource {
        requests.resources = Texts::only(resource);
        fix_resource_keys(&mut requests);
    }
    requests
}

/// Fixes the keys of the resource's account at their usual values.
pub(super) fn fix_resource_keys(requests: &mut Requests) {
    for key in RESOURCE_KEYS {
        match requests.usual.get(key) {
            Some(value) => requests.fixed.insert_value(key, value.clone()),
            None => requests.closed_prefixes.push(key.to_owned()),
        }
    }
}

fn resolve(identity: &Identity, arn: &str) -> Option<UniqueId> {
    find_arn(identity, &arn.parse().ok()?).map(|(entity, _)| entity.id)
}
