//! The formula of one statement's actions, resources and conditions.

use super::{
    ACTION, Encoder, RESOURCE,
    key::{Key, View},
    pattern::{Reading, step},
};
use crate::{
    Statement,
    analysis::solve::{Glob, Literal},
    budget::Scope,
    facts,
    pattern::{Body, Pattern},
    statement::{Actions, Resources},
    truth::{Bound, Truth},
};

impl Encoder<'_> {
    /// Returns the formulas for "the statement applies" and for "its actions and resources match".
    pub(super) fn applies(&mut self, statement: &Statement, bound: Bound) -> (Literal, Literal) {
        let action = match &statement.actions {
            Actions::Any(patterns) => self.is_action(patterns),
            Actions::AllBut(patterns) => !self.is_action(patterns),
        };
        if action == Literal::FALSE {
            return (action, action);
        }
        let resource = self.names_resource(statement, View::default(), bound);
        let fits = self.formula.all(&[action, resource]);
        if fits == Literal::FALSE {
            return (fits, fits);
        }
        let conditions = self.conditions(&statement.conditions, View::default(), bound);
        (self.formula.all(&[fits, conditions]), fits)
    }

    /// Returns the formula for "one of the patterns matches the action".
    pub(super) fn is_action<'p>(
        &mut self,
        patterns: impl IntoIterator<Item = &'p Pattern>,
    ) -> Literal {
        let mut patterns = patterns.into_iter();
        if let Some(action) = self.constant(ACTION) {
            let scope = Scope { context: &self.requests.fixed, budget: self.budget };
            return patterns.any(|one| one.matches_folded(action, scope) == Truth::True).into();
        }
        let budget = self.budget;
        let glob = |pattern: &Pattern| match pattern.body() {
            Body::Plain(tokens) if budget.spend(tokens.len()) => {
                Some(Glob::new(tokens.iter().copied().map(step)))
            }
            Body::Plain(_) | Body::Template(_) => None,
        };
        self.matches(ACTION, patterns.filter_map(glob))
    }

    /// Returns the formula for "one of the patterns matches the resource, to this bound".
    pub(crate) fn is_resource<'p>(
        &mut self,
        patterns: impl IntoIterator<Item = &'p Pattern>,
        bound: Bound,
    ) -> Literal {
        let reading = Reading { view: View::default(), is_arn: false, is_negated: false, bound };
        self.resource_matches(&Vec::from_iter(patterns), reading)
    }

    pub(super) fn names_resource(&mut self, own: &Statement, view: View, bound: Bound) -> Literal {
        let (patterns, is_negated) = match &own.resources {
            Resources::All => return Literal::TRUE,
            Resources::Any(patterns) => (patterns, false),
            Resources::AllBut(patterns) => (patterns, true),
        };
        let reading = Reading { view, is_arn: false, is_negated, bound };
        self.resource_matches(&Vec::from_iter(patterns), reading)
    }

    fn resource_matches(&mut self, patterns: &[&Pattern], reading: Reading) -> Literal {
        let Reading { view, is_negated, bound, .. } = reading;
        let union = self.patterns(patterns.iter().copied(), reading);
        let mut matches = self.some_inside(&Key::Free(RESOURCE), union);
        for pattern in patterns.iter().filter(|it| it.variables().any(facts::is_list)) {
            // No value of the list changes the pattern's beginning.
            let begins = self.matches(RESOURCE, [Glob::starting_with(&pattern.split_literal().0)]);
            let lists = pattern.variables().filter(|key| facts::is_list(key));
            let test = (&(patterns, is_negated) as _, view, bound);
            let free = self.unless_several(lists, test, matches.xor(is_negated)).xor(is_negated);
            matches = self.choose(begins, free, matches);
        }
        matches.xor(is_negated)
    }
}
