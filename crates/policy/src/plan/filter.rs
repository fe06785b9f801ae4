//! The filter on rows, and the simplifications that apply while a plan builds it.
//!
//! **Invariants.** Every node is true or false for a row, never NULL. `All` and `None` are never
//! operands. A filter that leaves the planner has no `Inexact` node.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    ops::Not,
};

use super::{Column, PLAN_BYTES_MAX, PLAN_TERMS_MAX, PlanError, column::List};
use crate::{
    budget::Budget,
    operand::{Decimal, ONE},
};

/// A condition on a row.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Filter {
    /// Every row passes.
    All,
    /// No row passes.
    None,
    /// The column is NULL.
    Null(Column),
    /// The column is not NULL, and passes the test.
    Test(Column, Test),
    /// The joined parts of `text` match the joined parts of `pattern`.
    Like {
        /// Text and columns.
        text: Vec<Part>,
        /// Text, columns and wildcards.
        pattern: Vec<Part>,
    },
    /// The operand is false.
    Not(Box<Filter>),
    /// All operands are true.
    And(Vec<Filter>),
    /// At least one operand is true.
    Or(Vec<Filter>),
    /// A test that no filter expresses. It fails the plan, unless simplification removes it.
    Inexact(PlanError),
    /// An item of the list, other than NULL, passes the operand. There, the column is the item.
    Any(Column, Box<Filter>),
    /// The column holds JSON that its type does not cover.
    Malformed(Column),
    /// The list has more than one item other than NULL.
    Several(Column),
}

/// A test of one column's text.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Test {
    /// It is one of the values.
    In(BTreeSet<String>),
    /// It begins with the value.
    StartsWith(String),
    /// After [`model::fold`], it is the value.
    EqualsIgnoreCase(String),
    /// After [`model::fold`], it begins with the value.
    StartsWithIgnoreCase(String),
    /// It is a decimal number in this inclusive range. A time counts as seconds since 1970.
    Between(Number, Number),
    /// It matches the pattern, and no wildcard in `head` matches a colon.
    ArnLike {
        /// The pattern up to and including its fifth colon.
        head: Vec<Part>,
        /// The rest of the pattern.
        tail: Vec<Part>,
    },
}

/// A part of a text or of a pattern.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Part {
    /// These characters.
    Text(String),
    /// A column's characters.
    Column {
        /// The column.
        column: Column,
        /// The text for NULL. Without it, NULL makes the test false.
        if_null: Option<String>,
    },
    /// Any one character.
    One,
    /// Any run of characters.
    Many,
}

impl Part {
    pub(super) fn push_char(parts: &mut Vec<Self>, c: char) {
        match parts.last_mut() {
            Some(Self::Text(text)) => text.push(c),
            Some(_) | None => parts.push(Self::Text(c.into())),
        }
    }

    /// Returns the column that must not be NULL for this part to have a value.
    pub(super) fn required(&self) -> Option<&Column> {
        if let Self::Column { column, if_null: None } = self { Some(column) } else { None }
    }

    fn literal(&self) -> &str {
        match self {
            Self::Text(text) | Self::Column { if_null: Some(text), .. } => text,
            Self::Column { if_null: None, .. } | Self::One | Self::Many => "",
        }
    }
}

/// A decimal number with up to 18 digits before the point and 10 after it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Number(pub(super) i128);

impl Number {
    pub(super) const MAX: Self = Self(10_i128.pow(18) * ONE - 1);
    pub(super) const MIN: Self = Self(-Self::MAX.0);
}

impl fmt::Display for Number {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Decimal(self.0).fmt(f)
    }
}

impl From<bool> for Filter {
    fn from(passes: bool) -> Self {
        if passes { Self::All } else { Self::None }
    }
}

impl Not for Filter {
    type Output = Self;

    fn not(self) -> Self {
        if let Self::Not(operand) = self {
            return *operand;
        }
        self.constant().map_or_else(|| Self::Not(Box::new(self)), |passes| Self::from(!passes))
    }
}

impl Filter {
    /// Returns the conjunction. It reads no operand after one that is `None`.
    pub(super) fn all(operands: impl IntoIterator<Item = Self>) -> Self {
        let mut set = BTreeSet::new();
        for operand in operands {
            if let Self::And(inner) = operand {
                set.extend(inner);
            } else if operand == Self::None {
                return Self::None;
            } else if operand != Self::All {
                set.insert(operand);
            }
        }
        if has_complements(&set) { Self::None } else { join(set, Self::And, Self::All) }
    }

    /// Returns the disjunction. It reads no operand after one that is `All`.
    pub(super) fn any(operands: impl IntoIterator<Item = Self>) -> Self {
        let mut set = BTreeSet::new();
        let mut lists = BTreeMap::<Column, BTreeSet<String>>::new();
        let mut items = BTreeMap::<Column, Vec<Self>>::new();
        let mut add = |operand| {
            if let Self::Test(column, Test::In(values)) = operand {
                lists.entry(column).or_default().extend(values);
            } else if let Self::Any(column, test) = operand {
                items.entry(column).or_default().push(*test);
            } else {
                set.insert(operand);
            }
        };
        for operand in operands {
            if let Self::Or(inner) = operand {
                inner.into_iter().for_each(&mut add);
            } else if operand == Self::All {
                return Self::All;
            } else if operand != Self::None {
                add(operand);
            }
        }
        set.extend(lists.into_iter().map(|(column, values)| Self::Test(column, Test::In(values))));
        set.extend(items.into_iter().map(|(column, tests)| Self::any(tests).for_an_item(&column)));
        if has_complements(&set) { Self::All } else { join(set, Self::Or, Self::None) }
    }

    pub(super) fn and(self, other: impl FnOnce() -> Self) -> Self {
        match self.constant() {
            Some(true) => other(),
            Some(false) => self,
            None => Self::all([self, other()]),
        }
    }

    pub(super) fn or(self, other: impl FnOnce() -> Self) -> Self {
        match self.constant() {
            Some(true) => self,
            Some(false) => other(),
            None => Self::any([self, other()]),
        }
    }

    /// Returns the filter that gives `passes` if `column` is NULL, and is this one otherwise.
    pub(super) fn with_null(self, column: &Column, passes: bool) -> Self {
        if self.on_null(column) == Some(passes) {
            return self;
        }
        let null = Self::Null(column.clone());
        if passes { Self::any([null, self]) } else { Self::all([!null, self]) }
    }

    /// Returns the rows in which an item of the list passes this filter.
    pub(super) fn for_an_item(self, list: &Column) -> Self {
        if self == Self::None { self } else { Self::Any(list.clone(), Box::new(self)) }
    }

    /// Returns a copy, and takes its size from the budget.
    pub(super) fn copy_within(&self, budget: &Budget) -> Self {
        if budget.is_exhausted() {
            return Self::None;
        }
        let mut spend = |text: &str| _ = budget.spend(size_of::<Self>() + text.len());
        self.each_term(&mut spend).map_or_else(Self::Inexact, |()| self.clone())
    }

    fn constant(&self) -> Option<bool> {
        (*self == Self::All || *self == Self::None).then(|| *self == Self::All)
    }

    /// Returns the result for the rows in which `column` is NULL, if it is plainly equal for all.
    fn on_null(&self, column: &Column) -> Option<bool> {
        let combine = |operands: &[Self], decisive: bool| {
            let results: Vec<_> = operands.iter().map(|one| one.on_null(column)).collect();
            if results.contains(&Some(decisive)) {
                return Some(decisive);
            }
            (!results.contains(&None)).then_some(!decisive)
        };
        match self {
            Self::All | Self::None | Self::Inexact(_) => self.constant(),
            Self::Any(..) | Self::Malformed(_) | Self::Several(_) => None,
            Self::Null(own) => (own == column).then_some(true),
            Self::Test(own, _) => (own == column).then_some(false),
            Self::Like { text, pattern } => {
                let mut parts = text.iter().chain(pattern);
                parts.any(|part| part.required() == Some(column)).then_some(false)
            }
            Self::Not(operand) => operand.on_null(column).map(bool::not),
            Self::And(operands) => combine(operands, false),
            Self::Or(operands) => combine(operands, true),
        }
    }

    /// Returns the filter if it is exact and within the limits.
    pub(super) fn checked(self) -> Result<Self, PlanError> {
        let (mut terms, mut bytes) = (0, 0);
        self.each_term(&mut |text| (terms, bytes) = (terms + 1, bytes + text.len()))?;
        if terms > PLAN_TERMS_MAX {
            return Err(PlanError::TooManyTerms);
        }
        if bytes > PLAN_BYTES_MAX { Err(PlanError::TooManyBytes) } else { Ok(self) }
    }

    /// Visits each value, and each test without a value as the empty string.
    fn each_term(&self, visit: &mut impl FnMut(&str)) -> Result<(), PlanError> {
        match self {
            Self::All | Self::None => {}
            Self::Null(_) | Self::Malformed(_) | Self::Test(_, Test::Between(..)) => visit(""),
            Self::Test(_, Test::In(values)) => values.iter().for_each(|value| visit(value)),
            Self::Test(
                _,
                Test::StartsWith(value)
                | Test::EqualsIgnoreCase(value)
                | Test::StartsWithIgnoreCase(value),
            ) => visit(value),
            Self::Test(_, Test::ArnLike { head: first, tail: second })
            | Self::Like { text: first, pattern: second } => {
                first.iter().chain(second).for_each(|part| visit(part.literal()));
            }
            Self::Not(operand) => operand.each_term(visit)?,
            Self::Several(column) => Self::All.for_an_item(column).each_term(visit)?,
            Self::Any(column, operand) => {
                visit("");
                if let Some(List::Relation(relation)) = &column.list {
                    relation.equal.values().for_each(|value| visit(value));
                }
                operand.each_term(visit)?;
            }
            Self::And(operands) | Self::Or(operands) => {
                operands.iter().try_for_each(|operand| operand.each_term(visit))?;
            }
            Self::Inexact(cause) => return Err(cause.clone()),
        }
        Ok(())
    }
}

/// Returns true if the set has a filter and its negation. Two inexact tests with one cause can
/// differ, so they never cancel.
fn has_complements(set: &BTreeSet<Filter>) -> bool {
    set.iter().any(|filter| {
        matches!(filter, Filter::Not(operand)
            if set.contains(&**operand) && operand.each_term(&mut |_| ()).is_ok())
    })
}

fn join(mut set: BTreeSet<Filter>, many: fn(Vec<Filter>) -> Filter, empty: Filter) -> Filter {
    if set.len() > 1 { many(set.into_iter().collect()) } else { set.pop_first().unwrap_or(empty) }
}
