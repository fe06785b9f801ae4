//! A copy of one user or role, with all that a search needs.
//!
//! **Invariants.** A principal's own keys are fixed. A role's session name is free, and so are its
//! tags if its trust policy allows session tags.

use std::cell::OnceCell;

use model::{AccountId, Arn, Timestamp, UniqueId, UniqueIdKind, fold};
use policy::{
    Context, Document, Layers, Source, SourceLabel, TrustCaller,
    analysis::{Analyzer, Answer, Assumption, Policies, Requests, ResourcePolicy, Texts},
};

use super::{Step, phases::GRANT_ENDED};
use crate::{
    Caller, Reader,
    authz::{
        access::caller_of,
        authorize::{Extra, resource_tags},
        check::{is_derived, principal_of},
        effective::{Applies, layers_with, over_grant_ends},
        node_keys::{NodeKeys, RESOURCE_KEYS},
        principal::insert_principal,
        profile::KeyGroups,
        question::named_sessions,
    },
    iam::boundary,
    state::entity::Entity,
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
    pub(super) keys: Context,
    /// It stands for one session, whose name and tags are fixed.
    pub(super) is_session: bool,
    /// Its layers after the end of each of its grants. Only [`Self::read`] sets them.
    pub(super) later: Vec<(Timestamp, Layers)>,
    has_grants: bool,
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
    pub(super) fn read(identity: &dyn Reader, entity: Entity, now: Timestamp) -> Option<Self> {
        let caller = caller(entity).filter(|it| it.check_can_act(identity).is_ok())?;
        let mut subject = Self::of_caller(identity, &caller, now)?;
        if subject.has_grants {
            let phases = over_grant_ends(|grants| layers_with(identity, &caller, grants));
            let later = phases.into_iter().skip(1).filter_map(|(at, it)| Some((at.max(now), it?)));
            subject.later.extend(later);
        }
        Some(subject)
    }

    /// Copies a user or role, whether or not it can act.
    pub(super) fn copy(identity: &dyn Reader, entity: Entity, now: Timestamp) -> Option<Self> {
        Self::of_caller(identity, &caller(entity)?, now)
    }

    pub(super) fn of_caller(
        identity: &dyn Reader,
        caller: &Caller,
        now: Timestamp,
    ) -> Option<Self> {
        let (entity, mut keys) = (caller.entity()?, Context::new());
        insert_principal(&mut keys, identity, caller, now);
        let mut has_grants = false;
        let layers = layers_with(identity, caller, &mut |_, tenure| {
            has_grants = true;
            Applies::at(now, tenure)
        })?;
        Some(Self {
            entity,
            arn: identity.face(entity).arn,
            layers,
            later: Vec::new(),
            has_grants,
            trust: TrustPolicy::of(identity, entity).map(|stored| Trust::new(identity, stored)),
            resource_keys: resource_keys(identity, entity),
            is_session: caller.session.is_some(),
            keys,
            takes_session_tags: OnceCell::new(),
        })
    }

    /// Returns the first step that `ask` finds, now or after a grant's end. The step names the
    /// grants' ends that it depends on.
    pub(super) fn over_time(&self, ask: impl Fn(&Self) -> Option<Step>) -> Option<Step> {
        let mut later = self.later.iter().map(|(at, layers)| {
            (at, ask(&Self { layers: layers.clone(), later: Vec::new(), ..self.clone() }))
        });
        let mut step = ask(self).or_else(|| {
            let mut step = later.find_map(|(_, step)| step)?;
            step.conditions.push(GRANT_ENDED.to_owned());
            Some(step)
        })?;
        let end = later.find(|(_, step)| step.is_none());
        step.conditions.extend(end.map(|(at, _)| format!("a grant lasts, until {at}")));
        Some(step)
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

    /// Returns the names of this role's sessions that a trust policy names.
    pub(super) fn sessions_in(&self, trust: &Trust) -> impl Iterator<Item = String> {
        let documents = trust.policy.source.alternatives.iter().filter(|_| self.is_role());
        let arns =
            documents.flat_map(|it| named_sessions(it, std::slice::from_ref(&self.arn), None));
        arns.filter_map(|arn| Some(arn.rsplit_once('/')?.1.to_owned()))
    }

    /// Limits requests to those on this user or role.
    pub(super) fn limit(&self, requests: &mut Requests) {
        super::probe::limit_to(requests, self.arn.as_str(), &self.resource_keys);
    }

    pub(super) fn has_free_tags(&self, analyzer: &Analyzer) -> bool {
        *self.takes_session_tags.get_or_init(|| {
            let tagging =
                Requests { actions: Texts::only("sts:TagSession"), ..Requests::default() };
            let allows = |trust: &Trust| analyzer.allows_any(&trust.policies(), &tagging);
            !self.is_session && self.trust.as_ref().is_some_and(|trust| allows(trust) != Answer::No)
        })
    }

    /// Returns the principal's requests within `scope`.
    pub(super) fn requests(&self, analyzer: &Analyzer, scope: &Requests) -> Requests {
        self.requests_with(scope, &|_| true, self.has_free_tags(analyzer))
    }

    /// [`Self::requests`] with only the keys that are `wanted`.
    pub(super) fn requests_with(
        &self,
        scope: &Requests,
        wanted: &dyn Fn(&str) -> bool,
        has_free_tags: bool,
    ) -> Requests {
        let mut requests = scope.clone();
        let closed = OWN_KEYS.into_iter().chain((!has_free_tags).then_some(TAGS));
        requests.closed_prefixes.extend(closed.map(str::to_owned));
        for (key, value) in self.keys.iter().filter(|(key, _)| wanted(key)) {
            if key == USER_ID && self.is_role() && !self.is_session {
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
    pub(super) fn new(identity: &dyn Reader, stored: TrustPolicy) -> Self {
        let TrustPolicy { alternatives, bindings } = stored;
        let named = alternatives.iter().flat_map(|document| document.principals());
        // An ARN still stands for its principal after a rename.
        let exists = |id| {
            identity
                .index()
                .account_of(id)
                .is_some_and(|account| identity.may_exist(Entity { account, id }))
        };
        let is_stale = |arn: &&str| {
            let mut bound = bindings.iter().filter(|(own, _)| own == arn).map(|(_, id)| *id);
            bound.next().is_none_or(|first| !exists(first) || bound.any(|id| id != first))
        };
        let stale = named.filter_map(policy::Principal::bindable_arn).filter(is_stale);
        let stale_arns = stale.map(str::to_owned).collect();
        let source = Source { label: SourceLabel::Trust, certain: true, alternatives };
        Self { policy: ResourcePolicy { stale_arns, ..ResourcePolicy::new(source) }, bindings }
    }

    /// Makes each ARN stale that `new` binds to another principal. Returns false if a `Deny` so
    /// passes from one principal to another, which a comparison of ARNs cannot show.
    pub(super) fn note_rebound(&mut self, new: &Self) -> bool {
        let ResourcePolicy { source, stale_arns, .. } = &mut self.policy;
        let is_rebound = |old: &&(String, UniqueId)| {
            !stale_arns.contains(&old.0)
                && new.bindings.iter().any(|it| it.0 == old.0 && it.1 != old.1)
        };
        let rebound = Vec::from_iter(self.bindings.iter().filter(is_rebound).map(|it| &*it.0));
        stale_arns.extend(rebound.iter().map(ToString::to_string));
        let statements = source.alternatives.iter().flat_map(|document| document.statements());
        let mut denied = statements
            .filter(|it| it.effect() == policy::Effect::Deny)
            .flat_map(|it| it.principals());
        denied.all(|it| it.bindable_arn().is_none_or(|arn| !rebound.contains(&arn)))
    }

    pub(super) fn principals(&self) -> impl Iterator<Item = &policy::Principal> {
        self.policy.source.alternatives.iter().flat_map(|document| document.principals())
    }

    /// Returns the unique ids of the principals that it names.
    pub(super) fn named(&self) -> impl Iterator<Item = UniqueId> {
        let by_id = |it: &policy::Principal| {
            if let policy::Principal::UniqueId(id) = it { Some(*id) } else { None }
        };
        self.bindings.iter().map(|(_, id)| *id).chain(self.principals().filter_map(by_id))
    }

    /// Returns true if it names a whole account, or any principal.
    pub(super) fn is_open_to(&self, account: AccountId) -> bool {
        let open = [policy::Principal::Anyone, policy::Principal::Account(account)];
        self.principals().any(|principal| open.contains(principal))
    }

    pub(super) fn policies(&self) -> Policies {
        Policies::Resource(self.policy.clone())
    }
}

pub(super) fn documents(layers: &Layers) -> impl Iterator<Item = &Document> {
    layers.sources().flat_map(|source| &source.alternatives).map(|document| &**document)
}

/// Returns an entity's condition keys as the resource of an IAM call.
pub(super) fn resource_keys(identity: &dyn Reader, entity: Entity) -> Extra {
    [resource_tags(identity, entity), boundary::of_entity(identity, entity)].concat()
}

pub(super) fn caller(Entity { account, id }: Entity) -> Option<Caller> {
    principal_of(id).map(|principal| caller_of(account, principal))
}

/// Returns an account's requests from `now` on, with the keys that a question gives. With a
/// resource, the keys of that resource's account are fixed.
pub(super) fn scope(
    identity: &dyn Reader,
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
