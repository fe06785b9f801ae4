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
        let union = self.patterns(patterns, reading);
        self.some_inside(&Key::Free(RESOURCE), union)
    }

    pub(super) fn names_resource(&mut self, own: &Statement, view: View, bound: Bound) -> Literal {
        let (patterns, is_negated) = match &own.resources {
            Resources::All => return Literal::TRUE,
            Resources::Any(patterns) => (patterns, false),
            Resources::AllBut(patterns) => (patterns, true),
        };
        let union = self.patterns(patterns, Reading { view, is_arn: false, is_negated, bound });
        self.some_inside(&Key::Free(RESOURCE), union).xor(is_negated)
    }
}
