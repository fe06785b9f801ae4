//! Exact answers about policies: is there a request that one set allows and another does not?
//!
//! ```
//! use policy::{DocumentKind, analysis::{Analyzer, Answer, Policies, Requests}};
//!
//! let policy = |network: &str| {
//!     let text = format!(r#"{{"Version": "2012-10-17", "Statement": {{
//!         "Effect": "Allow", "Action": "s3:GetObject", "Resource": "*",
//!         "Condition": {{"IpAddress": {{"aws:SourceIp": "{network}"}}}}}}}}"#);
//!     Policies::parse(&text, DocumentKind::Identity)
//! };
//! let (narrow, wide) = (policy("192.0.2.0/24")?, policy("0.0.0.0/0")?);
//! let (analyzer, all) = (Analyzer::new(), Requests::default());
//! assert_eq!(analyzer.allows_more(&narrow, &wide, &all), Answer::No);
//! let Answer::Yes(found) = analyzer.allows_more(&wide, &narrow, &all) else { panic!() };
//! assert_eq!(found.example.to_string(), "s3:GetObject on * when aws:SourceIp is 203.0.113.7");
//! # Ok::<(), policy::ParseError>(())
//! ```
//!
//! `encode` turns the policies into a Boolean formula, `solve` searches for values that satisfy it,
//! and `example` checks those values with the evaluator.
//!
//! **Invariants.** [`Answer::No`] is a proof for all requests in scope whose action has the form
//! `service:Name`, and that the evaluator decides within its own steps. The evaluator confirmed
//! every example on both sides. One question takes at most [`ANALYSIS_STEPS_MAX`] steps.

mod answer;
mod encode;
mod example;
mod hints;
mod question;
mod solve;
mod tokens;
mod wording;

use std::{
    cell::{Cell, RefCell},
    collections::BTreeMap,
    sync::Arc,
};

use model::fold;

pub use self::{
    answer::{Answer, Difference, Differences, Example, Rest, Undecided},
    hints::matcher,
    question::{Assumption, Callers, Naming, Policies, Requests, ResourcePolicy, Texts},
    tokens::TOKEN_ACTIONS,
};
use self::{
    encode::{ACTION, Encoder},
    example::{Found, Interpreter},
    solve::{Glob, Literal, Set, Solution, search},
    wording::Wording,
};
use crate::{
    Context, Document, DocumentKind, Effect, Layers,
    budget::{Budget, Scope},
    issuers::SharedIssuers,
    truth::Truth,
};

/// The most steps that one question takes.
pub const ANALYSIS_STEPS_MAX: u64 = 1 << 26;

/// The cost of the work that every question needs.
const STEPS_PER_QUESTION: usize = 1_000;

/// Returns false if no `Allow` of a document is about an action. This needs no search.
pub fn may_allow(document: &Document, action: &str) -> bool {
    let (action, budget) = (fold(action), &Budget::new(ANALYSIS_STEPS_MAX));
    let scope = Scope { context: &Context::new(), budget };
    let mut allows = document.statements().iter().filter(|one| one.effect == Effect::Allow);
    allows.any(|statement| statement.names_action(&action, scope) != Truth::False)
}

/// Answers questions, and counts the steps of all of them.
#[derive(Debug, Default)]
pub struct Analyzer {
    steps: Cell<u64>,
    wording: RefCell<Wording>,
    issuers: SharedIssuers,
    steps_max: Option<u64>,
}

impl Analyzer {
    /// Returns an analyzer that has taken no steps.
    pub fn new() -> Self {
        Self::default()
    }

    /// Sets the issuers whose other tenants count as [`Callers::Strangers`].
    #[must_use]
    pub fn with_shared_issuers(self, issuers: SharedIssuers) -> Self {
        Self { issuers, ..self }
    }

    /// Lowers the most steps that one question takes.
    #[doc(hidden)]
    #[must_use]
    pub fn with_steps_max(self, steps: u64) -> Self {
        Self { steps_max: Some(steps.min(ANALYSIS_STEPS_MAX)), ..self }
    }

    /// Returns the steps that all questions have taken so far.
    pub fn steps(&self) -> u64 {
        self.steps.get()
    }

    /// Is there a request that `policies` allow?
    pub fn allows_any(&self, policies: &Policies, requests: &Requests) -> Answer {
        self.allows_more(policies, &Policies::nothing(), requests)
    }

    /// Is there a request that `new` allows and `old` does not?
    pub fn allows_more(&self, new: &Policies, old: &Policies, requests: &Requests) -> Answer {
        let first = |comparison: &mut Comparison<'_>| match comparison.next(Literal::TRUE) {
            Ok(Some(found)) => Answer::Yes(Box::new(found.difference)),
            Ok(None) => Answer::No,
            Err(cause) => Answer::Undecided(cause),
        };
        let answer = self.ask(new, old, [requests; 2], first);
        match tokens::question([new, old], [requests; 2]).filter(|_| answer == Answer::No) {
            Some(([new, old], requests)) => self.ask(&new, &old, requests.each_ref(), first),
            None => answer,
        }
    }

    /// Lists up to `max` kinds of request that `new` allows and `old` does not. Each statement that
    /// causes a difference gets one entry before any statement gets a second.
    pub fn differences(
        &self,
        new: &Policies,
        old: &Policies,
        requests: &Requests,
        max: usize,
    ) -> Differences {
        self.differences_across([new, old], [requests, requests], max)
    }

    /// [`Self::differences`] for a change of tags or names. Each side has its own fixed keys, and
    /// its own resource if both have exactly one. All else comes from the first `Requests`.
    pub fn differences_across(
        &self,
        [new, old]: [&Policies; 2],
        requests: [&Requests; 2],
        max: usize,
    ) -> Differences {
        let list = |comparison: &mut Comparison<'_>| comparison.list(max);
        let mut all = self.ask(new, old, requests, list);
        if let Some(([new, old], requests)) = tokens::question([new, old], requests)
            && !all.found.iter().any(tokens::is_of_token)
        {
            all.append(self.ask(&new, &old, requests.each_ref(), list), max);
        }
        all
    }

    /// Lists the ways in which a principal can gain access when one of its policies changes: the
    /// requests that `new` allows and `old` does not, and those that only `old` denies. Another
    /// policy may allow the latter, even if neither document does. It also lists the privileged
    /// actions that `new` names and `old` covers by a wildcard, which a `Deny` on IAM withholds.
    pub fn widenings(
        &self,
        new: &Arc<Document>,
        old: &Arc<Document>,
        requests: &Requests,
        max: usize,
    ) -> Differences {
        let [alone_new, alone_old] = [new, old].map(|own| Policies::of(Arc::clone(own)));
        let mut all = self.differences(&alone_new, &alone_old, requests, max);
        if new.kind().allows_its_owner() {
            let [new, old] = [new, old].map(|own| Policies::beside(own, &question::NO_IAM));
            let named = self.ask(&new, &old, [requests; 2], |comparison| {
                comparison.only(Encoder::is_privileged);
                comparison.list(max)
            });
            all.append_unlisted(named, max, |one| {
                one.example.assumptions.push("another policy denies IAM actions");
            });
        }
        // Only its own statements can allow a caller of a trust policy.
        let is_trust = old.kind() == DocumentKind::Trust && new.kind() == DocumentKind::Trust;
        let denies = old.statements().iter().any(|statement| statement.effect() == Effect::Deny);
        if is_trust || !denies {
            return all;
        }
        for others in question::other_policies(new.kind()) {
            let [new, old] = [new, old].map(|own| Policies::beside(own, &others));
            let lifted = self.ask(&new, &old, [requests; 2], |comparison| {
                comparison.only(Encoder::old_denies);
                comparison.list(max)
            });
            all.append_unlisted(lifted, max, |one| one.needs_another_policy = true);
        }
        all
    }

    /// Lists the ways in which a principal can gain access when its layers change: the requests
    /// that `new` allows and `old` does not, and those that only `old` refuses when a trust or
    /// resource policy names the principal. `requests` are as in [`Self::differences_across`].
    pub fn principal_widenings(
        &self,
        [new, old]: [&Layers; 2],
        requests: [&Requests; 2],
        max: usize,
    ) -> Differences {
        let list = |with: fn(&Layers) -> Layers| {
            let sides = [new, old].map(|own| Policies::Principal(with(own)));
            self.differences_across(sides.each_ref(), requests, max)
        };
        let mut all = list(Layers::clone);
        let documents = old.identity.iter().flat_map(|source| &source.alternatives);
        let mut statements = documents.flat_map(|document| document.statements());
        let has_same_limits = (&new.boundary, &new.session, &new.guard_rails, requests[0])
            == (&old.boundary, &old.session, &old.guard_rails, requests[1]);
        if !has_same_limits || statements.any(|statement| statement.effect() == Effect::Deny) {
            let mark = |one: &mut Difference| one.needs_another_policy = true;
            all.append_unlisted(list(question::with_any_grant), max, mark);
            if new.boundary.is_some() {
                all.append_unlisted(list(question::with_unbounded_grant), max, mark);
            }
        }
        all
    }

    fn ask<T>(
        &self,
        new: &Policies,
        old: &Policies,
        [requests, old_requests]: [&Requests; 2],
        answer: impl FnOnce(&mut Comparison<'_>) -> T,
    ) -> T {
        let steps_max = self.steps_max.unwrap_or(ANALYSIS_STEPS_MAX);
        let budget = Budget::new(steps_max);
        budget.spend(STEPS_PER_QUESTION);
        let mut encoder = Encoder::new(requests, &budget);
        encoder.old_requests = old_requests;
        encoder.issuers = self.issuers.clone();
        let (goal, oddity) = encoder.difference(new, old);
        let wording = &mut self.wording.borrow_mut();
        let answer = answer(&mut Comparison { encoder, goal, oddity, new, old, wording });
        let taken = if budget.is_exhausted() { steps_max } else { steps_max - budget.left() };
        self.steps.set(self.steps.get().saturating_add(taken));
        answer
    }
}

/// One question, as a formula.
struct Comparison<'a> {
    encoder: Encoder<'a>,
    goal: Literal,
    /// True for a request with an unknown key, or with a value that its operator cannot read.
    oddity: Literal,
    new: &'a Policies,
    old: &'a Policies,
    wording: &'a mut Wording,
}

impl<'a> Comparison<'a> {
    fn list(&mut self, max: usize) -> Differences {
        let (mut found, mut rest) = (Vec::<Found>::new(), Rest::Nothing);
        for listed in [Self::same_causes, Self::same_patterns] {
            while rest == Rest::Nothing {
                let listed = listed(self, &found);
                match self.next(!listed) {
                    Ok(None) => break,
                    Ok(Some(_)) if found.len() == max => rest = Rest::More,
                    Ok(Some(one)) => found.push(one),
                    Err(cause) => rest = Rest::Undecided(cause),
                }
            }
            if found.is_empty() {
                break;
            }
        }
        found.sort_by_key(|one| one.position);
        Differences { found: found.into_iter().map(|one| one.difference).collect(), rest }
    }

    fn same_causes(&mut self, found: &[Found]) -> Literal {
        self.encoder.formula.any(&Vec::from_iter(found.iter().map(|one| one.same_cause)))
    }

    /// Entries that differ only in their actions share one test, so that the search avoids them all
    /// in one step.
    fn same_patterns(&mut self, found: &[Found]) -> Literal {
        let mut actions = BTreeMap::<Literal, Vec<Glob>>::new();
        for one in found {
            actions.entry(one.same_target).or_default().push(one.actions.clone());
        }
        let mut cases = Vec::new();
        for (same_target, globs) in actions {
            let is_action = self.encoder.inside(ACTION, Set::of(globs));
            cases.push(self.encoder.formula.all(&[same_target, is_action]));
        }
        self.encoder.formula.any(&cases)
    }

    fn only(&mut self, formula: fn(&mut Encoder<'a>) -> Literal) {
        let wanted = formula(&mut self.encoder);
        self.goal = self.encoder.formula.all(&[self.goal, wanted]);
    }

    /// Finds a difference for which `also` holds. It prefers an ordinary request.
    fn next(&mut self, also: Literal) -> Result<Option<Found>, Undecided> {
        let budget = self.encoder.budget;
        let goal = self.encoder.formula.all(&[also, self.goal]);
        let ordinary = self.encoder.formula.all(&[goal, !self.oddity]);
        let interpreter = Interpreter::new(&self.encoder, self.new, self.old);
        let initial = self.encoder.initial_values();
        let find = |goal| {
            let confirm = |values: &[_]| interpreter.confirm(goal, values);
            search(&self.encoder.formula, goal, &initial, &confirm)
        };
        let (mut goal, mut confirmed) = match find(goal) {
            Solution::Found(confirmed) => (goal, confirmed),
            _ if budget.is_exhausted() => return Err(Undecided::TooManySteps),
            Solution::Impossible => return Ok(None),
            Solution::Open => return Err(Undecided::Unsupported),
        };
        if !self.encoder.formula.holds(self.oddity, &confirmed.values) {
            goal = ordinary;
        } else if let Solution::Found(better) = find(ordinary) {
            (goal, confirmed) = (ordinary, better);
        }
        // The example is certain, so its description does not depend on the remaining steps.
        let confirmed = budget
            .aside(ANALYSIS_STEPS_MAX / 4, || interpreter.simplify(goal, confirmed, self.wording));
        let describe = || example::describe(&mut self.encoder, confirmed, self.wording);
        budget.aside(ANALYSIS_STEPS_MAX / 4, describe).map(Some).ok_or(Undecided::TooManySteps)
    }
}
