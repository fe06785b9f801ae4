//! Asks whether a principal can make one call, under any conditions.
//!
//! **Invariants.** A question that is undecided, or that comes after the limit of steps, has the
//! answer "no step", and [`Gaps`] records it.

use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use model::{Arn, UniqueId};
use policy::{
    Document, Layers, MatchedStatement, Principal, Privilege,
    analysis::{ANALYSIS_STEPS_MAX, Analyzer, Answer, Policies, Requests, Texts, may_allow},
};

use super::subject::{Subject, Trust};
use crate::authz::authorize::Extra;

/// The most steps of all questions together.
const STEPS_MAX: u64 = 24 * ANALYSIS_STEPS_MAX;
pub(super) const ASSUME: &str = "sts:AssumeRole";
pub(super) const BOUNDARY_KEY: &str = "iam:permissionsboundary";
/// The keys that describe the entity of an IAM call.
const ENTITY_KEYS: [&str; 3] = ["aws:resourcetag/", "iam:resourcetag/", BOUNDARY_KEY];

/// One call on a path.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Step {
    /// The ARN of the user or role that makes the call.
    pub principal: String,
    /// `service:Action`.
    pub action: String,
    /// The resource's ARN.
    pub resource: String,
    /// One way to meet the policies' conditions, as phrases. Empty if the call needs none.
    pub conditions: Vec<String>,
    /// The statements that allow the call.
    pub statements: Vec<MatchedStatement>,
}

/// The parts of an answer that are missing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Gaps {
    /// Each principal with an undecided question, and the cause.
    pub undecided: BTreeMap<String, String>,
    /// True if the search stopped at its limit of steps.
    pub is_cut_short: bool,
    /// True if a path may be longer than the search follows.
    pub has_longer_paths: bool,
}

/// A principal, with the policies that it has or would have.
#[derive(Clone, Copy)]
pub(super) struct Actor<'a> {
    pub(super) subject: &'a Subject,
    pub(super) layers: &'a Layers,
}

/// The resource of a call.
#[derive(Clone, Copy)]
pub(super) enum Target<'a> {
    Any,
    /// An ARN whose tags are not known.
    Arn(&'a str),
    /// An entity with its tags and boundary.
    Entity(&'a str, &'a Extra),
    /// Any new entity whose ARN matches the pattern.
    New(&'a str),
}

/// Roles, indexed by the principals that their trust policies name.
#[derive(Default)]
pub(super) struct Roles<'a> {
    named: BTreeMap<UniqueId, Vec<&'a Subject>>,
    /// Those that trust an account, or any principal.
    open: Vec<&'a Subject>,
}

type ByAction = Vec<(&'static str, bool)>;

pub(super) struct Probe<'a> {
    pub(super) analyzer: &'a Analyzer,
    calls: &'a Requests,
    /// A cache of [`may_allow`].
    allowing: RefCell<BTreeMap<*const Document, ByAction>>,
    gaps: RefCell<Gaps>,
}

impl Subject {
    pub(super) fn actor(&self) -> Actor<'_> {
        Actor { subject: self, layers: &self.layers }
    }

    pub(super) fn target(&self) -> Target<'_> {
        Target::Entity(self.arn.as_str(), &self.resource_keys)
    }
}

impl<'a> Roles<'a> {
    pub(super) fn of(principals: impl IntoIterator<Item = &'a Subject>) -> Self {
        let mut roles = Self::default();
        for role in principals {
            let Some(Trust { policy, bindings }) = &role.trust else { continue };
            let mut ids: BTreeSet<UniqueId> = bindings.iter().map(|(_, id)| *id).collect();
            let mut is_open = false;
            for principal in policy.source.alternatives.iter().flat_map(|one| one.principals()) {
                ids.extend(if let Principal::UniqueId(id) = principal { Some(*id) } else { None });
                is_open |= [Principal::Anyone, Principal::Account(role.entity.account)]
                    .contains(principal);
            }
            ids.into_iter().for_each(|id| roles.named.entry(id).or_default().push(role));
            roles.open.extend(is_open.then_some(role));
        }
        roles
    }
}

impl<'a> Probe<'a> {
    /// `calls` is the scope of the IAM and STS calls.
    pub(super) fn new(analyzer: &'a Analyzer, calls: &'a Requests) -> Self {
        Self { analyzer, calls, allowing: RefCell::default(), gaps: RefCell::default() }
    }

    pub(super) fn into_gaps(self) -> Gaps {
        self.gaps.into_inner()
    }

    pub(super) fn note_longer_paths(&self) {
        self.gaps.borrow_mut().has_longer_paths = true;
    }

    pub(super) fn note_undecided(&self, principal: &Arn, cause: impl ToString) {
        self.gaps.borrow_mut().undecided.insert(principal.to_string(), cause.to_string());
    }

    pub(super) fn is_spent(&self) -> bool {
        let is_spent = self.analyzer.steps() >= STEPS_MAX;
        self.gaps.borrow_mut().is_cut_short |= is_spent;
        is_spent
    }

    /// Returns false if no identity policy has an `Allow` about the action.
    pub(super) fn may(&self, layers: &Layers, action: &'static str) -> bool {
        let allows = |document: &Arc<Document>| {
            let mut allowing = self.allowing.borrow_mut();
            let known = allowing.entry(Arc::as_ptr(document)).or_default();
            known.iter().find(|(own, _)| *own == action).map(|(_, may)| *may).unwrap_or_else(|| {
                let may = may_allow(document, action);
                known.push((action, may));
                may
            })
        };
        layers
            .identity
            .iter()
            .any(|source| source.certain && source.alternatives.iter().all(allows))
    }

    /// Returns a way for the actor to make an IAM call.
    pub(super) fn call(
        &self,
        actor: Actor<'_>,
        action: &'static str,
        target: Target<'_>,
    ) -> Option<Step> {
        self.call_with(actor, action, target, &[])
    }

    /// [`Self::call`], with a pattern for the value of each of some keys.
    pub(super) fn call_with(
        &self,
        actor: Actor<'_>,
        action: &'static str,
        target: Target<'_>,
        keys: &[(&str, &str)],
    ) -> Option<Step> {
        self.may(actor.layers, action).then_some(())?;
        let mut requests = self.requests(actor.subject, action, target);
        for (key, pattern) in keys {
            if pattern.contains('*') {
                requests.matching.push(((*key).to_owned(), (*pattern).to_owned()));
            } else {
                requests.fixed.insert(key, *pattern);
            }
        }
        self.ask(actor.subject, &Policies::Principal(actor.layers.clone()), &requests)
    }

    /// Returns the entities on which the actor may be able to make a call, the most likely first.
    pub(super) fn likely<'t>(
        &self,
        actor: Actor<'_>,
        action: &'static str,
        targets: &[&'t Subject],
    ) -> Vec<&'t Subject> {
        if targets.is_empty() || !self.may(actor.layers, action) || self.is_spent() {
            return Vec::new();
        }
        let mut requests = self.requests(actor.subject, action, Target::Any);
        requests.resources =
            Texts::Exactly(targets.iter().map(|one| one.arn.to_string()).collect());
        let mut likely = targets.to_vec();
        match self.analyzer.allows_any(&Policies::Principal(actor.layers.clone()), &requests) {
            Answer::No => likely.clear(),
            Answer::Yes(found) => {
                likely.sort_by_key(|one| one.arn.as_str() != found.example.resource)
            }
            Answer::Undecided(_) => {}
        }
        likely
    }

    /// Returns each role that the principal can assume, with the call.
    pub(super) fn assumable<'r>(
        &self,
        subject: &'r Subject,
        roles: &'r Roles<'r>,
    ) -> impl Iterator<Item = (&'r Subject, Step)> {
        let named = roles.named.get(&subject.entity.id).into_iter().flatten().copied();
        let all = named.chain(self.likely(subject.actor(), ASSUME, &roles.open));
        let others = all.filter(|role| role.entity != subject.entity);
        others.filter_map(|role| {
            Some((role, self.assume(subject, role.trust.as_ref()?, role.target())?))
        })
    }

    pub(super) fn assume(
        &self,
        subject: &Subject,
        trust: &Trust,
        role: Target<'_>,
    ) -> Option<Step> {
        self.assume_within(subject, trust, &self.requests(subject, ASSUME, role))
    }

    pub(super) fn assume_within(
        &self,
        subject: &Subject,
        trust: &Trust,
        requests: &Requests,
    ) -> Option<Step> {
        self.ask(subject, &Policies::Assumption(subject.assumption(trust)), requests)
    }

    pub(super) fn ask(
        &self,
        subject: &Subject,
        policies: &Policies,
        requests: &Requests,
    ) -> Option<Step> {
        if self.is_spent() {
            return None;
        }
        match self.analyzer.allows_any(policies, requests) {
            Answer::No => None,
            Answer::Yes(found) => Some(Step {
                principal: subject.arn.to_string(),
                conditions: found.example.condition_phrases(),
                action: found.example.action,
                resource: found.example.shown_resource,
                statements: found.grant.statements,
            }),
            Answer::Undecided(cause) => {
                self.note_undecided(&subject.arn, cause);
                None
            }
        }
    }

    fn requests(&self, subject: &Subject, action: &str, target: Target<'_>) -> Requests {
        let mut requests = subject.requests(self.analyzer, self.calls, &|_| true);
        requests.actions = Texts::only(action);
        if action.starts_with("iam:") {
            requests.fixed.insert("aws:RequestedRegion", Privilege::IAM_REGION);
        }
        target.limit(&mut requests);
        requests
    }
}

impl Target<'_> {
    pub(super) fn limit(self, requests: &mut Requests) {
        match self {
            Self::Any => {}
            Self::Arn(arn) => requests.resources = Texts::only(arn),
            Self::Entity(arn, keys) => {
                requests.resources = Texts::only(arn);
                requests.closed_prefixes.extend(ENTITY_KEYS.map(str::to_owned));
                keys.iter()
                    .for_each(|(key, value)| requests.fixed.insert_value(key, value.clone()));
            }
            Self::New(pattern) => {
                requests.resources = Texts::Matching(vec![pattern.to_owned()]);
                requests.closed_prefixes.push(BOUNDARY_KEY.to_owned());
            }
        }
    }
}
