//! The rules for Kubernetes' sensitive objects, and for the members of a collection.
//!
//! **Invariants.** The formula is exact unless a request has no name or no namespace and the `Deny`
//! has a Kubernetes ARN with a variable or under `NotResource`. A free flag stands for those.

use super::{ACTION, Encoder, RESOURCE, key::View, pattern::step};
use crate::{
    Statement,
    analysis::solve::{Class, Glob, Literal, Step},
    budget::Scope,
    kubernetes::{self, ON_COLLECTIONS, PREFIX, RBAC, SENSITIVE_KINDS, SENSITIVE_SUBRESOURCES},
    pattern::{Body, Pattern, Token},
    statement::Resources,
    truth::Bound,
};

const SEGMENT: Step = Step::Many(Class::NO_SLASH);
const WORD: Step = Step::Many(Class::Except('/', ':'));
const SLASH: Step = Step::Char('/');

/// The parts of a collection's ARN that differ between its members.
#[derive(Clone, Copy, Debug)]
struct Open {
    namespace: bool,
    name: bool,
}

impl Encoder<'_> {
    pub(super) fn is_sensitive(&mut self) -> Literal {
        let text = |text: &str| Vec::from_iter(Step::chars(text));
        let mut sensitive = Vec::new();
        for group in [RBAC, "*"] {
            sensitive.push(object([&[SEGMENT], &text(group), &[SEGMENT], &[Step::ANYTHING]]));
        }
        let kinds = SENSITIVE_KINDS
            .into_iter()
            .flat_map(|kind| [text(kind), [text(kind), vec![Step::Char(':'), SEGMENT]].concat()]);
        let subresources = SENSITIVE_SUBRESOURCES
            .map(|subresource| [vec![WORD, Step::Char(':')], text(subresource)].concat());
        for resource in kinds.chain(subresources) {
            sensitive.push(object([&[SEGMENT], &[SEGMENT], &resource, &[Step::ANYTHING]]));
        }
        let path = Glob::new(Step::chars(PREFIX).chain([WORD, Step::Char(':'), Step::ANYTHING]));
        let is_readable = self.matches(RESOURCE, [path, any_object()]);
        let is_sensitive = self.matches(RESOURCE, sensitive);
        self.formula.any(&[!is_readable, is_sensitive])
    }

    /// Returns the formula for "the `Deny` refuses a collection because of one of its members".
    pub(super) fn protects_members(&mut self, statement: &Statement) -> Literal {
        let scope = Scope { context: &self.requests.fixed, budget: self.budget };
        let actions = ON_COLLECTIONS.into_iter().map(|(action, _)| action).filter(|action| {
            kubernetes::may_protect_members(statement)
                && kubernetes::denies_members(statement, action, scope)
        });
        let is_action = self.matches(ACTION, actions.map(Glob::literal));
        if is_action == Literal::FALSE {
            return is_action;
        }
        let all_names = self.matches(RESOURCE, [object([&[SEGMENT], &[SEGMENT], &[SEGMENT], &[]])]);
        let [with_name, without_name] = [false, true].map(|name| {
            let [one, all] = [false, true]
                .map(|namespace| self.may_deny_member(statement, Open { namespace, name }));
            if one == all {
                return one;
            }
            let all_namespaces = self.spans_namespaces();
            self.choose(all_namespaces, all, one)
        });
        let protects = self.choose(all_names, without_name, with_name);
        let is_object = self.matches(RESOURCE, [any_object()]);
        self.formula.all(&[is_action, is_object, protects])
    }

    fn spans_namespaces(&mut self) -> Literal {
        let text = |text: &str| Vec::from_iter(Step::chars(text));
        let without = kubernetes::kinds_without_namespace()
            .map(|(group, kind)| object([&[], &text(group), &text(kind), &[Step::ANYTHING]]));
        let has_none = self.matches(RESOURCE, without);
        let is_empty =
            self.matches(RESOURCE, [object([&[], &[SEGMENT], &[SEGMENT], &[Step::ANYTHING]])]);
        let creates = self.matches(ACTION, [Glob::literal(kubernetes::CREATE)]);
        self.formula.all(&[is_empty, !has_none, !creates])
    }

    fn may_deny_member(&mut self, statement: &Statement, open: Open) -> Literal {
        let unknown: &[&str] = match open {
            Open { namespace: false, name: false } => &[],
            Open { namespace: false, name: true } => &["kubernetes:name"],
            Open { namespace: true, name: false } => &["kubernetes:namespace"],
            Open { namespace: true, name: true } => &["kubernetes:namespace", "kubernetes:name"],
        };
        let view = View { unknown, ..View::default() };
        let is_near = |one: &&Pattern| kubernetes::may_begin_with(&one.split_literal().0);
        let named = match &statement.resources {
            Resources::All => Literal::TRUE,
            Resources::Any(_) | Resources::AllBut(_) if unknown.is_empty() => {
                self.names_resource(statement, view, Bound::Possibly)
            }
            Resources::Any(patterns) => {
                let near = patterns.iter().filter(is_near);
                let cases: Vec<_> = near.map(|one| self.may_match_member(one, open)).collect();
                self.formula.any(&cases)
            }
            Resources::AllBut(patterns) if patterns.iter().any(matches_all) => Literal::FALSE,
            Resources::AllBut(patterns) => match Vec::from_iter(patterns.iter().filter(is_near)) {
                near if near.is_empty() => Literal::TRUE,
                near => self.flag(format!("{open:?} outside {near:?}")),
            },
        };
        if named == Literal::FALSE {
            return named;
        }
        let conditions = self.conditions(&statement.conditions, view, Bound::Possibly);
        self.formula.all(&[named, conditions])
    }

    fn may_match_member(&mut self, pattern: &Pattern, open: Open) -> Literal {
        let Body::Plain(tokens) = pattern.body() else {
            return self.flag(format!("{open:?} inside {pattern:?}"));
        };
        let steps: Vec<Step> = tokens.iter().copied().map(step).collect();
        let is_affordable = |variant: &Vec<Step>| self.budget.spend(16 + 32 * variant.len());
        let mut variants = vec![steps.clone()];
        if open.namespace {
            variants = without_namespace(&steps).take_while(is_affordable).collect();
        }
        if open.name {
            let shortened = variants.iter().flat_map(|variant| without_name(variant));
            variants = shortened.take_while(is_affordable).collect();
        }
        self.matches(RESOURCE, variants.into_iter().map(Glob::new))
    }
}

/// Returns the glob of an object from those of its namespace, group, resource and name.
fn object(parts: [&[Step]; 4]) -> Glob {
    let parts = parts.into_iter().flat_map(|part| [SLASH].into_iter().chain(part.iter().copied()));
    Glob::new(Step::chars(PREFIX).chain([WORD]).chain(parts))
}

fn matches_all(pattern: &Pattern) -> bool {
    matches!(pattern.body(), Body::Plain(tokens) if matches!(tokens[..], [Token::Many]))
}

fn any_object() -> Glob {
    object([&[SEGMENT], &[SEGMENT], &[SEGMENT], &[Step::ANYTHING]])
}

/// Returns patterns that match an ARN with an empty namespace exactly if `steps` match it with some
/// namespace. The namespace follows the first slash.
fn without_namespace(steps: &[Step]) -> impl Iterator<Item = Vec<Step>> {
    let before_slash = |step: &Step| match step {
        Step::One(_) => Step::One(Class::NO_SLASH),
        Step::Many(_) => SEGMENT,
        Step::Char(_) | Step::Variable(_) => *step,
    };
    let reach = move |from: usize, stops: &'static [Step]| {
        let length = steps.iter().skip(from).take_while(|step| !stops.contains(step)).count();
        (from..=from + length).filter(move |at| steps.get(*at).is_some_and(can_match_slash))
    };
    reach(0, &[SLASH]).flat_map(move |slash| {
        // A `*` that matches the slash can also match text on both sides of it.
        let is_many = steps.get(slash) == Some(&Step::ANYTHING);
        let head = steps.iter().take(slash + usize::from(is_many)).map(before_slash).chain([SLASH]);
        let ends = reach(slash + usize::from(!is_many), &[SLASH, Step::Char(':')]);
        ends.map(move |end| head.clone().chain(steps.iter().skip(end).copied()).collect())
    })
}

/// Returns patterns that match an ARN with an empty name exactly if `steps` match it with a name.
fn without_name(steps: &[Step]) -> impl Iterator<Item = Vec<Step>> {
    let last_slash = steps.iter().rposition(|step| *step == SLASH).unwrap_or_default();
    let ends = steps.iter().enumerate().skip(last_slash).filter(|(_, step)| can_match_slash(step));
    ends.map(|(end, _)| steps.iter().take(end + 1).copied().collect())
}

fn can_match_slash(step: &Step) -> bool {
    matches!(step, Step::Char('/') | Step::One(_) | Step::Many(_))
}
