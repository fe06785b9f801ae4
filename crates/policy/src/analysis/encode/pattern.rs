//! The texts that a list of patterns matches. With variables, they depend on other keys.

use std::collections::BTreeMap;

use model::fold;

use super::{
    Encoder,
    key::{Key, View},
};
use crate::{
    analysis::solve::{Class, Glob, Literal, Mode, Set, Step, Test, Typed, Value},
    pattern::{ARN_COLONS, Body, Pattern, Piece, Token},
    truth::Bound,
};

/// The most cases that the variables of one pattern, or of one condition, can split into.
const CASES_MAX: usize = 256;

/// A union of sets, each of which counts only while its guard is true.
#[derive(Default)]
pub(super) struct Guarded {
    globs: BTreeMap<Literal, Vec<Glob>>,
    pub(super) typed: Vec<Typed>,
}

/// The way in which an element reads its patterns.
#[derive(Clone, Copy)]
pub(super) struct Reading {
    pub(super) view: View,
    pub(super) is_arn: bool,
    pub(super) is_negated: bool,
    /// The bound on the element's truth, after its negation.
    pub(super) bound: Bound,
}

/// A variable of one pattern.
struct Variable<'p> {
    name: &'p str,
    default: Option<&'p str>,
    key: Key,
    is_absent: Literal,
    is_unreadable: Literal,
}

impl Guarded {
    pub(super) fn add(&mut self, guard: Literal, globs: impl IntoIterator<Item = Glob>) {
        if guard != Literal::FALSE {
            self.globs.entry(guard).or_default().extend(globs);
        }
    }

    fn unguarded(&mut self) -> Set {
        let globs = self.globs.remove(&Literal::TRUE).unwrap_or_default();
        Set::of(globs).with_typed(self.typed.drain(..))
    }
}

impl Reading {
    /// Returns the bound on the patterns' match, before any negation.
    pub(super) fn match_bound(self) -> Bound {
        if self.is_negated { self.bound.opposite() } else { self.bound }
    }
}

impl Encoder<'_> {
    /// Returns the texts for which the element's truth reaches its bound. For a negated element, it
    /// returns the other texts.
    pub(super) fn patterns<'p>(
        &mut self,
        patterns: impl IntoIterator<Item = &'p Pattern>,
        reading: Reading,
    ) -> Guarded {
        let mut union = Guarded::default();
        for pattern in patterns {
            let mode = match (reading.is_arn, pattern.folds()) {
                (true, _) => Mode::Arn,
                (false, true) => Mode::Folded,
                (false, false) => Mode::Exact,
            };
            let is_resolved = match pattern.body() {
                Body::Plain(tokens) => {
                    self.budget.spend(16 + tokens.len());
                    let steps = tokens.iter().copied().map(step).collect();
                    union.add(Literal::TRUE, Glob::with_mode(steps, mode));
                    Literal::TRUE
                }
                Body::Template(pieces) => {
                    self.template(pattern, pieces, (mode, reading), &mut union)
                }
            };
            if reading.is_arn && reading.match_bound() == Bound::Possibly {
                union.add(is_resolved, no_arns());
            }
        }
        union
    }

    /// Returns the formula for "one of the key's values is in the union".
    pub(super) fn some_inside(&mut self, key: &Key, mut union: Guarded) -> Literal {
        let mut cases = vec![self.has_value(key, union.unguarded(), true)];
        for (guard, globs) in union.globs {
            let inside = self.has_value(key, Set::of(globs), true);
            cases.push(self.formula.all(&[guard, inside]));
        }
        self.formula.any(&cases)
    }

    /// Returns the formula for "one of the key's values is not in the union".
    pub(super) fn some_outside(&mut self, key: &Key, mut union: Guarded) -> Literal {
        let always = union.globs.remove(&Literal::TRUE).unwrap_or_default();
        let mut cases = Vec::new();
        for case in self.cases(union.globs.len()) {
            let (mut parts, mut globs) = (Vec::new(), always.clone());
            for (index, (guard, own)) in union.globs.iter().enumerate() {
                parts.push(guard.xor(!case(index)));
                globs.extend(own.iter().filter(|_| case(index)).cloned());
            }
            let set = Set::of(globs).with_typed(union.typed.iter().cloned());
            parts.push(self.has_value(key, set, false));
            cases.push(self.formula.all(&parts));
        }
        self.formula.any(&cases)
    }

    /// Adds a pattern with variables. Returns the formula for "each has a value or a default".
    fn template(
        &mut self,
        pattern: &Pattern,
        pieces: &[Piece],
        (mode, reading): (Mode, Reading),
        union: &mut Guarded,
    ) -> Literal {
        let variables = self.variables(pieces, reading.view);
        let (optional, required): (Vec<_>, Vec<_>) =
            variables.iter().partition(|variable| variable.default.is_some());
        let present: Vec<Literal> = required.iter().map(|variable| !variable.is_absent).collect();
        let is_resolved = self.formula.all(&present);
        let readable: Vec<Literal> = variables.iter().map(|one| !one.is_unreadable).collect();
        let is_readable = self.formula.all(&readable);
        for case in self.cases(optional.len()) {
            let chosen = optional.iter().enumerate();
            let defaults = chosen.clone().filter(|(index, _)| case(*index));
            let defaults: Vec<&str> = defaults.map(|(_, variable)| variable.name).collect();
            let mut guard: Vec<Literal> =
                chosen.map(|(index, variable)| variable.is_absent.xor(!case(index))).collect();
            guard.extend([is_resolved, is_readable]);
            let guard = self.formula.all(&guard);
            let steps = self.steps(pieces, &variables, &defaults, mode);
            union.add(guard, Glob::with_mode(steps, mode));
        }
        let beginning = Glob::starting_with(&pattern.split_literal().0);
        let beginning = if mode == Mode::Folded { beginning.folded() } else { beginning };
        if reading.match_bound() == Bound::Possibly {
            let is_unknown = self.formula.all(&[is_resolved, !is_readable]);
            let texts = if reading.is_arn { Glob::starting_with("") } else { beginning.clone() };
            union.add(is_unknown, [texts]);
        }
        // See `Pattern::leaves_open`.
        if reading.is_negated && reading.bound == Bound::Certainly {
            union.add(!is_resolved, [beginning]);
        }
        is_resolved
    }

    fn variables<'p>(&mut self, pieces: &'p [Piece], view: View) -> Vec<Variable<'p>> {
        let mut variables: Vec<Variable<'p>> = Vec::new();
        for piece in pieces {
            let Piece::Variable { key: name, default } = piece else { continue };
            let default = default.as_deref();
            self.budget.spend(variables.len());
            if !variables.iter().any(|known| (known.name, known.default) == (name, default)) {
                let key = self.key(name, view);
                let (is_absent, is_unreadable) =
                    (self.is(&key, Test::Absent), self.is_unreadable(&key));
                variables.push(Variable { name, default, key, is_absent, is_unreadable });
            }
        }
        variables
    }

    /// Returns a pattern's steps. The variables named in `defaults` are absent.
    fn steps(
        &self,
        pieces: &[Piece],
        variables: &[Variable<'_>],
        defaults: &[&str],
        mode: Mode,
    ) -> Vec<Step> {
        let mut steps = Vec::new();
        for piece in pieces {
            let (name, default) = match piece {
                Piece::Token(token) => {
                    steps.push(step(*token));
                    continue;
                }
                Piece::Variable { key, default } => (key.as_str(), default.as_deref()),
            };
            let key = variables.iter().find(|variable| variable.name == name).map(|one| &one.key);
            let text = match (default.filter(|_| defaults.contains(&name)), key) {
                (Some(default), _) => default,
                (None, Some(Key::Free(dimension))) => {
                    steps.push(Step::Variable(*dimension));
                    continue;
                }
                (None, Some(Key::Fixed(value))) => Value::single(value).unwrap_or_default(),
                (None, None) => "",
            };
            if self.budget.spend(variables.len() + 16 * text.len()) {
                let text = if mode == Mode::Folded { fold(text) } else { text.to_owned() };
                steps.extend(Step::chars(&text));
            }
        }
        self.budget.spend(64 + 8 * pieces.len());
        steps
    }

    /// Returns every way to answer `count` questions with yes or no.
    fn cases(&self, count: usize) -> Vec<impl Fn(usize) -> bool + use<>> {
        let is_few = count <= CASES_MAX.ilog2() as usize;
        if !is_few {
            self.budget.exhaust();
        }
        let cases = if self.budget.is_exhausted() { 0 } else { 1_usize << count };
        (0..cases).map(|case| move |index: usize| case >> index & 1 == 1).collect()
    }
}

pub(super) fn step(token: Token) -> Step {
    match token {
        Token::Char(c) => Step::Char(c),
        Token::One => Step::One(Class::Any),
        Token::Many => Step::ANYTHING,
    }
}

/// Returns the globs for the texts that have too few colons to be an ARN.
pub(super) fn no_arns() -> impl Iterator<Item = Glob> {
    let field = [Step::Many(Class::NO_COLON), Step::Char(':')];
    let last = Step::Many(Class::NO_COLON);
    (0..ARN_COLONS).map(move |colons| Glob::new(field.repeat(colons).into_iter().chain([last])))
}
