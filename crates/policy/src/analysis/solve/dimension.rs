//! Finds the value of one dimension: absent, one text, several texts, or unknown.

use std::{borrow::Cow, rc::Rc};

use super::{Dimension, Set, Solution, text::Wanted};
use crate::budget::Budget;

/// The value of a dimension.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Value {
    Absent,
    Unknown,
    /// At least one text.
    Known(Vec<String>),
}

/// A test of a [`Value`].
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Test {
    Absent,
    Unknown,
    Several,
    /// At least one text is in the set.
    Inside(Rc<Set>),
    /// At least one text is not in the set.
    Outside(Rc<Set>),
}

/// A test with the result that it must have.
#[derive(Clone, Debug)]
pub(super) struct Constraint {
    pub(super) test: Test,
    pub(super) holds: bool,
}

/// Returns the value of a variable, or `None` if it has not been chosen.
pub(super) type Bindings<'a> = &'a dyn Fn(Dimension) -> Option<&'a Value>;

impl Value {
    pub(crate) fn text(text: impl Into<String>) -> Self {
        Self::Known(vec![text.into()])
    }

    pub(crate) fn texts(&self) -> &[String] {
        match self {
            Self::Absent | Self::Unknown => &[],
            Self::Known(texts) => texts,
        }
    }

    pub(crate) fn single(&self) -> Option<&str> {
        match self.texts() {
            [text] => Some(text),
            _ => None,
        }
    }
}

impl Test {
    pub(super) fn set(&self) -> Option<&Set> {
        match self {
            Self::Absent | Self::Unknown | Self::Several => None,
            Self::Inside(set) | Self::Outside(set) => Some(set),
        }
    }

    pub(super) fn variables(&self) -> &[Dimension] {
        self.set().map_or(&[], |set| &set.variables)
    }

    /// `bindings` must have all of the test's variables.
    pub(crate) fn holds(&self, value: &Value, bindings: Bindings<'_>, budget: &Budget) -> bool {
        match self {
            Self::Absent => *value == Value::Absent,
            Self::Unknown => *value == Value::Unknown,
            Self::Several => value.texts().len() > 1,
            Self::Inside(_) | Self::Outside(_) if value.texts().is_empty() => false,
            Self::Inside(set) | Self::Outside(set) => {
                let (set, is_inside) =
                    (set.bind(bindings, budget), matches!(self, Self::Inside(_)));
                value.texts().iter().any(|text| set.contains(text, budget) == is_inside)
            }
        }
    }
}

/// Returns true if the value breaks one of the constraints whose variables are all bound.
pub(super) fn breaks(
    value: &Value,
    constraints: &[Constraint],
    bindings: Bindings<'_>,
    budget: &Budget,
) -> bool {
    budget.spend(constraints.len());
    constraints.iter().any(|Constraint { test, holds }| {
        test.variables().iter().all(|variable| bindings(*variable).is_some())
            && test.holds(value, bindings, budget) != *holds
    })
}

/// The constraints on one dimension, with the bound variables replaced.
pub(super) struct Problem<'a> {
    constraints: &'a [Constraint],
    requirements: Vec<Requirement<'a>>,
    budget: &'a Budget,
}

struct Requirement<'a> {
    set: Cow<'a, Set>,
    is_inside: bool,
    /// True if one text must meet it, and false if all must.
    is_for_some: bool,
}

impl<'a> Problem<'a> {
    pub(super) fn new(
        constraints: &'a [Constraint],
        bindings: Bindings<'_>,
        budget: &'a Budget,
    ) -> Self {
        budget.spend(32 + 8 * constraints.len());
        let requirement = |Constraint { test, holds }: &'a Constraint| {
            let set = test.set()?.bind(bindings, budget);
            let is_inside = matches!(test, Test::Inside(_)) == *holds;
            Some(Requirement { set, is_inside, is_for_some: *holds })
        };
        let requirements = constraints.iter().filter_map(requirement).collect();
        Self { constraints, requirements, budget }
    }

    /// Returns the most ordinary value. With unbound variables, it is only a hint.
    pub(super) fn solve(&self) -> Solution<Value> {
        self.without_texts(Value::Absent)
            .or(|| self.single(Wanted::default()).map(Value::text))
            .or(|| self.several())
            .or(|| self.without_texts(Value::Unknown))
    }

    /// Returns a value that is not a single text.
    pub(super) fn other_than_single(&self) -> Solution<Value> {
        let unknown = || self.without_texts(Value::Unknown);
        self.without_texts(Value::Absent).or(|| self.several()).or(unknown)
    }

    /// Returns a text that is also as `wanted`.
    pub(super) fn single<'w>(&'w self, wanted: Wanted<'w>) -> Solution<String> {
        if !self.admits(&Value::text("")) {
            return Solution::Impossible;
        }
        with(wanted, &self.requirements).find(self.budget)
    }

    /// Returns the sets that a single text must be in and must avoid.
    pub(super) fn as_single(&self) -> Wanted<'_> {
        with(Wanted::default(), &self.requirements)
    }

    fn several(&self) -> Solution<Value> {
        if !self.admits(&Value::Known(vec![String::new(); 2])) {
            return Solution::Impossible;
        }
        let (some, all): (Vec<_>, Vec<_>) = self.requirements.iter().partition(|r| r.is_for_some);
        let all = with(Wanted::default(), all);
        let (mut texts, mut is_open) = (Vec::new(), false);
        for own in some.iter().map(Some).chain(some.is_empty().then_some(None)) {
            match with(all.clone(), own.copied()).find(self.budget) {
                Solution::Found(text) if texts.contains(&text) => {}
                Solution::Found(text) => texts.push(text),
                Solution::Impossible => return Solution::Impossible,
                Solution::Open => is_open = true,
            }
        }
        if let [only] = texts.as_slice() {
            texts.push(only.clone());
        }
        if is_open { Solution::Open } else { Solution::Found(Value::Known(texts)) }
    }

    fn without_texts(&self, value: Value) -> Solution<Value> {
        let is_possible = self.admits(&value) && !self.requirements.iter().any(|r| r.is_for_some);
        if is_possible { Solution::Found(value) } else { Solution::Impossible }
    }

    /// Applies the tests that read only the number of texts.
    fn admits(&self, value: &Value) -> bool {
        self.constraints.iter().all(|Constraint { test, holds }| {
            test.set().is_some() || test.holds(value, &|_| None, self.budget) == *holds
        })
    }
}

fn with<'w>(
    mut wanted: Wanted<'w>,
    requirements: impl IntoIterator<Item = &'w Requirement<'w>>,
) -> Wanted<'w> {
    for Requirement { set, is_inside, is_for_some: _ } in requirements {
        if *is_inside { &mut wanted.inside } else { &mut wanted.outside }.push(set);
    }
    wanted
}
