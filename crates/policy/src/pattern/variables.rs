//! Fills in the variables of a pattern.
//!
//! **Invariants.** A pattern's first list with several values makes one pattern for each value.
//! Any other variable with several values is unknown.

use std::borrow::Cow;

use super::{Body, Pattern, Piece, Resolved, Token};
use crate::{Context, ContextValue, budget::Scope, truth::Truth};

/// The bytes that a search for a substring covers in one step.
const BYTES_PER_STEP: usize = 32;

impl Pattern {
    /// Returns the keys of its variables.
    pub(crate) fn variables(&self) -> impl Iterator<Item = &str> {
        let pieces = if let Body::Template(pieces) = &self.body { pieces.as_slice() } else { &[] };
        pieces.iter().filter_map(|piece| match piece {
            Piece::Variable { key, .. } => Some(key.as_str()),
            Piece::Token(_) => None,
        })
    }

    /// Returns the first variable that is a list of several values, with each value and whether
    /// the list has it.
    pub(crate) fn list<'a>(
        &'a self,
        context: &'a Context,
    ) -> Option<(&'a str, impl Iterator<Item = (&'a str, Truth)>)> {
        let (key, (certain, possible)) =
            self.variables().find_map(|key| Some((key, context.list(key)?)))?;
        let each = |values: &'a [String], truth| values.iter().map(move |it| (it.as_str(), truth));
        Some((key, each(certain, Truth::True).chain(each(possible, Truth::Unknown))))
    }

    /// Applies `test` to each pattern that the variables make. It may skip a value that `text`
    /// does not contain, so `test` must be false for it.
    pub(super) fn any_filled(
        &self,
        text: Option<&str>,
        scope: Scope<'_>,
        test: impl Fn(&[Token]) -> Truth,
    ) -> Truth {
        let apply = |resolved| match resolved {
            Resolved::Nothing => Truth::False,
            Resolved::Unknown => Truth::Unknown,
            Resolved::Tokens(tokens) => test(&tokens),
        };
        let resolved = self.resolve(scope);
        let is_open = matches!(resolved, Resolved::Unknown) && !scope.budget.is_exhausted();
        let Some((key, values)) = is_open.then(|| self.list(scope.context)).flatten() else {
            return apply(resolved);
        };
        let text = text.filter(|_| !self.fold && self.variables().all(|own| own == key));
        Truth::any(values.map(|(value, is_listed)| {
            if !scope.budget.spend(1 + text.map_or(0, str::len) / BYTES_PER_STEP) {
                Truth::Unknown
            } else if text.is_some_and(|text| !text.contains(value)) {
                Truth::False
            } else {
                is_listed.and(apply(self.resolve_with(scope, Some((key, value)))))
            }
        }))
    }

    /// Fills in the variables. One with several values is unknown.
    pub(super) fn resolve(&self, scope: Scope<'_>) -> Resolved<'_> {
        self.resolve_with(scope, None)
    }

    /// `chosen` is a key, and one of its several values.
    fn resolve_with(&self, scope: Scope<'_>, chosen: Option<(&str, &str)>) -> Resolved<'_> {
        let pieces = match &self.body {
            Body::Plain(tokens) => return Resolved::Tokens(Cow::Borrowed(tokens)),
            Body::Template(pieces) => pieces,
        };
        if !scope.budget.spend(pieces.len()) {
            return Resolved::Unknown;
        }
        let mut tokens = Vec::new();
        let mut unknown = false;
        for piece in pieces {
            let (key, default) = match piece {
                Piece::Token(token) => {
                    tokens.push(*token);
                    continue;
                }
                Piece::Variable { key, default } => (key, default),
            };
            let chosen = chosen.filter(|(list, _)| list == key);
            let value = match (chosen, scope.context.get_folded(key), default) {
                (Some((_, value)), _, _) => value,
                (None, None, None) => return Resolved::Nothing,
                (None, None, Some(default)) => default.as_str(),
                (None, Some(ContextValue::Known(values)), _) if values.len() == 1 => {
                    values.first().map_or("", String::as_str)
                }
                (None, Some(_), _) => {
                    unknown = true;
                    continue;
                }
            };
            if !scope.budget.spend(value.len()) {
                return Resolved::Unknown;
            }
            if self.fold {
                tokens.extend(value.chars().flat_map(char::to_lowercase).map(Token::Char));
            } else {
                tokens.extend(value.chars().map(Token::Char));
            }
        }
        if unknown { Resolved::Unknown } else { Resolved::Tokens(Cow::Owned(tokens)) }
    }
}
