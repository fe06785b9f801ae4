//! The solver's patterns: literal characters, wildcards over a class of characters, and variables.
//!
//! A glob is also an automaton. Its states are the positions between its steps.

use model::fold;

use super::{Dimension, dimension::Bindings};
use crate::{budget::Budget, pattern::ARN_COLONS};

/// The account of an example's ARN where a pattern has a wildcard.
pub(crate) const EXAMPLE_ACCOUNT: &str = "123456789012";

/// A set of characters.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Class {
    Any,
    /// All but these two, which may be equal.
    Except(char, char),
    /// Only for globs that a text must match: `automata` tries no digit to avoid a glob.
    Digit,
}

/// One part of a glob.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Step {
    Char(char),
    One(Class),
    Many(Class),
    /// The value of a dimension. The glob matches nothing unless that has exactly one value.
    Variable(Dimension),
}

/// The way in which a glob is compared with a text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Mode {
    Exact,
    /// The glob is in lower case, and is compared with the text in lower case.
    Folded,
    /// Field by field. Only a glob with variables keeps this mode, because a colon in a variable's
    /// value moves the fields.
    Arn,
}

/// A pattern. Globs sort by their literal prefix.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Glob {
    pub(super) prefix: String,
    /// Empty, or begins with a wildcard or a variable.
    pub(super) rest: Vec<Step>,
    pub(super) mode: Mode,
}

impl Class {
    pub(crate) const NO_COLON: Self = Self::Except(':', ':');
    pub(crate) const NO_SLASH: Self = Self::Except('/', '/');

    pub(super) fn has(self, c: char) -> bool {
        match self {
            Self::Any => true,
            Self::Except(one, other) => c != one && c != other,
            Self::Digit => c.is_ascii_digit(),
        }
    }

    fn includes(self, other: Self) -> bool {
        match self {
            Self::Any => true,
            Self::Except(one, second) => !other.has(one) && !other.has(second),
            Self::Digit => other == Self::Digit,
        }
    }
}

impl Step {
    pub(crate) const ANYTHING: Self = Self::Many(Class::Any);

    pub(crate) fn chars(text: &str) -> impl Iterator<Item = Self> + Clone {
        text.chars().map(Self::Char)
    }

    /// Returns true if this step matches every text that `input` stands for.
    fn consumes(self, input: Self) -> bool {
        match (self, input) {
            (Self::Char(_) | Self::Variable(_), _) => self == input,
            (Self::One(class) | Self::Many(class), Self::Char(c)) => class.has(c),
            (Self::One(class) | Self::Many(class), Self::One(other))
            | (Self::Many(class), Self::Many(other)) => class.includes(other),
            (Self::Many(class), Self::Variable(_)) => class == Class::Any,
            (Self::One(_), Self::Many(_) | Self::Variable(_)) => false,
        }
    }
}

impl Glob {
    /// Returns a glob that is compared in `mode`, or `None` if it can match no text.
    pub(crate) fn with_mode(steps: Vec<Step>, mode: Mode) -> Option<Self> {
        if mode != Mode::Arn || steps.iter().any(|step| matches!(step, Step::Variable(_))) {
            return Some(Self { mode, ..Self::new(steps) });
        }
        if steps == [Step::ANYTHING] {
            let field = [Step::Many(Class::NO_COLON), Step::Char(':')];
            return Some(Self::new(field.repeat(ARN_COLONS).into_iter().chain([Step::ANYTHING])));
        }
        by_fields(steps.into_iter())
    }

    pub(crate) fn new(steps: impl IntoIterator<Item = Step>) -> Self {
        let (mut prefix, mut rest) = (String::new(), Vec::new());
        for step in steps {
            match step {
                Step::Char(c) if rest.is_empty() => prefix.push(c),
                Step::Char(_) | Step::One(_) | Step::Many(_) | Step::Variable(_) => rest.push(step),
            }
        }
        Self { prefix, rest, mode: Mode::Exact }
    }

    pub(crate) fn literal(text: &str) -> Self {
        Self { prefix: text.to_owned(), rest: Vec::new(), mode: Mode::Exact }
    }

    pub(crate) fn starting_with(text: &str) -> Self {
        Self { rest: vec![Step::ANYTHING], ..Self::literal(text) }
    }

    /// Reads `*` and `?` as wildcards.
    pub(crate) fn wildcards(text: &str) -> Self {
        Self::new(text.chars().map(|c| match c {
            '*' => Step::ANYTHING,
            '?' => Step::One(Class::Any),
            c => Step::Char(c),
        }))
    }

    pub(crate) fn folded(self) -> Self {
        Self { mode: Mode::Folded, ..self }
    }

    pub(crate) fn steps(&self) -> impl Iterator<Item = Step> + Clone {
        Step::chars(&self.prefix).chain(self.rest.iter().copied())
    }

    pub(super) fn variables(&self) -> impl Iterator<Item = Dimension> {
        self.rest.iter().filter_map(|step| match step {
            Step::Variable(variable) => Some(*variable),
            Step::Char(_) | Step::One(_) | Step::Many(_) => None,
        })
    }

    pub(super) fn has_variables(&self) -> bool {
        self.variables().next().is_some()
    }

    /// Returns the only text that it matches, if there is only one.
    pub(super) fn as_literal(&self) -> Option<&str> {
        (self.rest.is_empty() && self.mode == Mode::Exact).then_some(&self.prefix)
    }

    /// Replaces the variables that have a binding. Returns `None` if the glob then matches nothing.
    pub(super) fn bind(&self, bindings: Bindings<'_>) -> Option<Self> {
        let mut steps = Vec::new();
        for step in self.steps() {
            let value = if let Step::Variable(variable) = step { bindings(variable) } else { None };
            match value {
                None => steps.push(step),
                Some(value) if self.mode == Mode::Folded => {
                    steps.extend(Step::chars(&fold(value.single()?)));
                }
                Some(value) => steps.extend(Step::chars(value.single()?)),
            }
        }
        Self::with_mode(steps, self.mode)
    }

    /// Returns a glob without variables that matches all that this one can match.
    pub(super) fn widened(&self) -> Self {
        let widen = |step| if matches!(step, Step::Variable(_)) { Step::ANYTHING } else { step };
        let mode = if self.mode == Mode::Arn { Mode::Exact } else { self.mode };
        Self { mode, ..Self::new(self.steps().map(widen)) }
    }

    /// Returns the glob for a proof in which each variable is an opaque symbol.
    ///
    /// A colon in a variable moves the later fields of an ARN. A wildcard within a field does not
    /// consume a symbol, so it moves the fields of all globs that still match equally.
    pub(super) fn symbolic(&self) -> Option<Self> {
        if self.mode == Mode::Arn { by_fields(self.steps()) } else { Some(self.clone()) }
    }

    /// Returns true if the whole of `text` matches. A variable matches nothing.
    pub(crate) fn matches(&self, text: &str, budget: &Budget) -> bool {
        let folded = (self.mode == Mode::Folded && budget.spend(text.len())).then(|| fold(text));
        let text = folded.as_deref().unwrap_or(text);
        budget.spend(1 + self.prefix.len().min(text.len()) / 16)
            && text.strip_prefix(&self.prefix).is_some_and(|rest| match self.rest.as_slice() {
                [] => rest.is_empty(),
                [Step::ANYTHING] => true,
                steps => accepts(steps, Step::chars(rest), budget),
            })
    }

    /// Returns true only if this glob matches every text that `other` matches.
    pub(super) fn covers(&self, other: &Self, budget: &Budget) -> bool {
        if !budget.spend(1 + self.prefix.len() / 16) {
            return false;
        }
        let is_comparable = self.mode == other.mode && self.mode != Mode::Arn;
        let rest = other.prefix.strip_prefix(&self.prefix).filter(|_| is_comparable);
        self == other
            || rest.is_some_and(|rest| {
                accepts(&self.rest, Step::chars(rest).chain(other.rest.iter().copied()), budget)
            })
    }

    /// Returns a text that the glob matches, with `word` for each `*`. It fills the fields of an
    /// ARN with likely values.
    pub(super) fn filled(&self, word: &str) -> String {
        let mut text = self.prefix.clone();
        let is_arn = self.steps().filter(|step| *step == Step::Char(':')).count() >= ARN_COLONS;
        let (mut colons, mut digits) = (text.matches(':').count(), ('1'..='9').cycle());
        for step in &self.rest {
            let is_field = is_arn && !word.is_empty() && (text.is_empty() || text.ends_with(':'));
            match step {
                Step::Char(c) => text.push(*c),
                Step::One(Class::Digit) => text.extend(digits.next()),
                Step::One(_) => text.push('x'),
                Step::Many(_) | Step::Variable(_) => {
                    let likely = ["arn", "aws", word, "us-east-1", EXAMPLE_ACCOUNT];
                    text += likely.get(colons).filter(|_| is_field).unwrap_or(&word);
                }
            }
            colons += usize::from(*step == Step::Char(':'));
        }
        text
    }
}

/// Keeps the wildcards of an ARN pattern within their fields. `None` if it has too few fields.
fn by_fields(steps: impl Iterator<Item = Step>) -> Option<Glob> {
    let mut colons = 0;
    let glob = Glob::new(steps.map(|step| match step {
        Step::One(_) if colons < ARN_COLONS => Step::One(Class::NO_COLON),
        Step::Many(_) if colons < ARN_COLONS => Step::Many(Class::NO_COLON),
        Step::Char(_) | Step::One(_) | Step::Many(_) | Step::Variable(_) => {
            colons += usize::from(step == Step::Char(':'));
            step
        }
    }));
    (colons >= ARN_COLONS).then_some(glob)
}

fn accepts(steps: &[Step], inputs: impl Iterator<Item = Step>, budget: &Budget) -> bool {
    budget.spend(16);
    let (mut states, mut next) = (Vec::new(), Vec::new());
    enter(steps, 0, &mut states);
    for input in inputs {
        if is_final_for_good(steps, &states) {
            return true;
        }
        if states.is_empty() || !budget.spend(1 + states.len()) {
            return false;
        }
        advance(steps, &states, input, &mut next);
        std::mem::swap(&mut states, &mut next);
    }
    states.last() == Some(&steps.len())
}

/// Returns true if the automaton accepts, however the text continues.
pub(super) fn is_final_for_good(steps: &[Step], states: &[usize]) -> bool {
    states.first().is_some_and(|first| steps.get(*first..) == Some(&[Step::ANYTHING]))
}

/// Sets `next` to the states that follow `states` on `input`. Both lists are in ascending order.
pub(super) fn advance(steps: &[Step], states: &[usize], input: Step, next: &mut Vec<usize>) {
    next.clear();
    for &state in states {
        if let Some(step) = steps.get(state).filter(|step| step.consumes(input)) {
            enter(steps, state + usize::from(!matches!(step, Step::Many(_))), next);
        }
    }
}

/// Adds a state, and those that follow it after wildcards that match no character.
pub(super) fn enter(steps: &[Step], mut state: usize, states: &mut Vec<usize>) {
    while states.last().is_none_or(|last| *last < state) {
        let step = steps.get(state);
        // A `*` can consume all that an earlier state could.
        if step == Some(&Step::ANYTHING) {
            states.clear();
        }
        states.push(state);
        if !matches!(step, Some(Step::Many(_))) {
            return;
        }
        state += 1;
    }
}
