//! Asks whether a principal can make one call, under any conditions.
//!
//! **Invariants.** A question that is undecided, or that comes after the limit of steps, has the
//! answer "no step", and [`Gaps`] records it.

use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use model::{Arn, UniqueId, fold};
use policy::{
    Document, MatchedStatement,
    analysis::{
        ANALYSIS_STEPS_MAX, Analyzer, Answer, Callers, Difference, Policies, Requests, Rest,
        TOKEN_ACTIONS, Texts, matcher, may_allow,
    },
};

use super::subject::Subject;
use crate::authz::authorize::Extra;

/// The most steps of all questions together.
const STEPS_MAX: u64 = 24 * ANALYSIS_STEPS_MAX;
pub(super) const ASSUME: &str = "sts:AssumeRole";
/// The most outside callers that the search lists for one role.
const CALLERS_MAX: usize = 20;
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

/// Roles, indexed by the principals that their trust policies name.
#[derive(Default)]
pub(super) struct Roles<'a> {
    named: BTreeMap<UniqueId, Vec<&'a Subject>>,
    /// Those that trust an account, or any principal.
    open: Vec<&'a Subject>,
}

pub(super) struct Probe<'a> {
    pub(super) analyzer: &'a Analyzer,
    pub(super) calls: &'a Requests,
    /// A cache of [`may_allow`] for [`ASSUME`].
    allowing: RefCell<BTreeMap<*const Document, bool>>,
    gaps: RefCell<Gaps>,
}

impl<'a> Roles<'a> {
    pub(super) fn of(principals: impl IntoIterator<Item = &'a Subject>) -> Self {
        let mut roles = Self::default();
        for role in principals {
            let Some(trust) = &role.trust else { continue };
            for id in BTreeSet::from_iter(trust.named()) {
                roles.named.entry(id).or_default().push(role);
            }
            roles.open.extend(trust.is_open_to(role.entity.account).then_some(role));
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

    pub(super) fn note_cut_short(&self) {
        self.gaps.borrow_mut().is_cut_short = true;
    }

    /// Returns each role that the principal can assume, with the call.
    pub(super) fn assumable<'r>(
        &self,
        subject: &'r Subject,
        roles: &'r Roles<'r>,
    ) -> impl Iterator<Item = (&'r Subject, Step)> {
        let named = roles.named.get(&subject.entity.id).into_iter().flatten().copied();
        let all = named.chain(self.likely(subject, &roles.open));
        let others = all.filter(|role| role.entity != subject.entity);
        others.filter_map(|role| Some((role, self.assume(subject, role, self.calls)?)))
    }

    pub(super) fn assume(
        &self,
        subject: &Subject,
        role: &Subject,
        scope: &Requests,
    ) -> Option<Step> {
        let mut requests = subject.requests(self.analyzer, scope);
        requests.actions = Texts::only(ASSUME);
        role.limit(&mut requests);
        let trust = role.trust.as_ref()?;
        subject.over_time(|it| self.ask(it, &Policies::Assumption(it.assumption(trust)), &requests))
    }

    /// Returns a visitor's request within `scope`. `actions` is a pattern.
    pub(super) fn visit(
        &self,
        (visitor, services): &(Subject, Vec<String>),
        scope: &Requests,
        actions: &str,
    ) -> Option<Step> {
        let (service, name) = actions.split_once(':').unwrap_or((actions, "*"));
        let own = services.iter().filter(|it| matcher(&fold(service))(&fold(it)));
        let actions = Texts::Matching(own.map(|it| format!("{it}:{name}")).collect());
        let requests = Requests { actions, ..visitor.requests(self.analyzer, scope) };
        let step = self.ask(visitor, &Policies::Principal(visitor.layers.clone()), &requests)?;
        Some(Step { principal: "anyone, as a visitor without a credential".to_owned(), ..step })
    }

    /// Returns a call for each of these callers that a role's trust policy admits.
    pub(super) fn entries(&self, role: &Subject, callers: Callers, actions: &[&str]) -> Vec<Step> {
        let Some(trust) = role.trust.as_ref().filter(|_| !self.is_spent()) else {
            return Vec::new();
        };
        let is_token = actions == &TOKEN_ACTIONS[..1];
        let policy = if is_token { trust.policy.for_tokens() } else { trust.policy.clone() };
        let actions = Texts::Exactly(actions.iter().map(ToString::to_string).collect());
        let mut requests = Requests { actions, callers, ..self.calls.clone() };
        role.limit(&mut requests);
        let listed = self.analyzer.differences(
            &Policies::Resource(policy),
            &Policies::nothing(),
            &requests,
            CALLERS_MAX,
        );
        if let Rest::Undecided(cause) = listed.rest {
            self.note_undecided(&role.arn, cause);
        }
        listed.found.into_iter().map(|found| Step::of(&role.arn, found)).collect()
    }

    pub(super) fn ask(
        &self,
        subject: &Subject,
        policies: &Policies,
        requests: &Requests,
    ) -> Option<Step> {
        Some(Step::of(&subject.arn, self.example(subject, policies, requests)?))
    }

    pub(super) fn example(
        &self,
        subject: &Subject,
        policies: &Policies,
        requests: &Requests,
    ) -> Option<Difference> {
        match (!self.is_spent()).then(|| self.analyzer.allows_any(policies, requests))? {
            Answer::No => None,
            Answer::Yes(found) => Some(*found),
            Answer::Undecided(cause) => {
                self.note_undecided(&subject.arn, cause);
                None
            }
        }
    }

    /// Returns the roles that the principal's own policies may allow, the most likely first.
    fn likely<'t>(&self, subject: &Subject, roles: &[&'t Subject]) -> Vec<&'t Subject> {
        let allows = |document: &Arc<Document>| {
            let mut known = self.allowing.borrow_mut();
            *known.entry(Arc::as_ptr(document)).or_insert_with(|| may_allow(document, ASSUME))
        };
        let mut own = subject.layers.identity.iter().flat_map(|source| &source.alternatives);
        if roles.is_empty() || !own.any(allows) || self.is_spent() {
            return Vec::new();
        }
        let mut requests = subject.requests(self.analyzer, self.calls);
        requests.actions = Texts::only(ASSUME);
        requests.resources = Texts::Exactly(roles.iter().map(|one| one.arn.to_string()).collect());
        let mut likely = roles.to_vec();
        match self.analyzer.allows_any(&Policies::Principal(subject.layers.clone()), &requests) {
            Answer::No => likely.clear(),
            Answer::Yes(found) => {
                likely.sort_by_key(|it| it.arn.as_str() != found.example.resource)
            }
            Answer::Undecided(_) => {}
        }
        likely
    }
}

impl Step {
    /// `principal` makes the call, unless the example has a caller of its own.
    pub(super) fn of(principal: &Arn, Difference { example, grant, .. }: Difference) -> Self {
        let mut statements = grant.statements;
        // A question can add a session policy, which the principal does not have.
        statements.retain(|statement| statement.label != policy::SourceLabel::Session);
        Self {
            conditions: example.condition_phrases(),
            principal: example.caller.unwrap_or_else(|| principal.to_string()),
            action: example.action,
            resource: example.shown_resource,
            statements,
        }
    }
}

/// Limits requests to those on the entity with this ARN, these tags and this boundary.
pub(super) fn limit_to(requests: &mut Requests, arn: &str, keys: &Extra) {
    requests.resources = Texts::only(arn);
    requests.closed_prefixes.extend(ENTITY_KEYS.map(str::to_owned));
    keys.iter().for_each(|(key, value)| requests.fixed.insert_value(key, value.clone()));
}
