//! Evaluates one condition for all rows at once. It mirrors [`Condition::holds`].
//!
//! **Invariants.** A column holds one value, so all quantifiers agree unless the column is NULL.

use super::{
    Bound, Column, ColumnType, Filter, Number, PlanError, Planner, Test,
    matching::Atom,
    patterns::{Value, equals_ignore_case},
};
use crate::{
    ContextValue,
    condition::{self, Comparison, Condition, Quantifier},
    operand::ONE,
    pattern::Pattern,
    truth::Truth,
};

/// The greatest number of seconds that a date operator reads.
const SECONDS_MAX: Number = Number(((1 << 40) - 1) * ONE);

impl Planner<'_> {
    /// Returns the rows in which the condition holds.
    pub(super) fn holds(self, condition: &Condition, bound: Bound) -> Filter {
        let values = match self.value(condition.key()) {
            Value::Unmapped => {
                return Filter::Inexact(PlanError::UnmappedKey(condition.key().to_owned()));
            }
            Value::Column(column) => {
                // The context lacks the key, so the interpreter gives the result for NULL.
                let if_null = condition.holds(self.scope()) == Truth::True;
                return self.on_column(condition, column, bound).with_null(column, if_null);
            }
            Value::Context(ContextValue::Known(values)) => values.as_slice(),
            Value::Context(ContextValue::Unknown) | Value::Absent => &[],
        };
        if values.is_empty() || !patterns(condition).iter().any(|pattern| self.varies(pattern)) {
            return bound.of(condition.holds(self.scope()));
        }
        let each = values.iter().map(|value| {
            if !self.budget.spend(value.len()) {
                return Filter::None;
            }
            let text: Vec<_> = value.chars().map(Atom::Char).collect();
            self.on_text(condition, &text, bound)
        });
        match condition.quantifier {
            Quantifier::One if values.len() > 1 => bound.of(Truth::Unknown),
            Quantifier::One | Quantifier::ForAll => Filter::all(each),
            Quantifier::ForAny => Filter::any(each),
        }
    }

    /// Returns a filter that is right for the rows in which the column is not NULL.
    fn on_column(self, condition: &Condition, column: &Column, bound: Bound) -> Filter {
        let inexact = |operator| {
            Filter::Inexact(PlanError::Operator { operator, column: column.name().to_owned() })
        };
        let boolean = |value: &bool| equals_ignore_case(column, value.to_string());
        let (matched, readable) = match &condition.test {
            condition::Test::Null(wanted) => return wanted.contains(&false).into(),
            condition::Test::Text(_) | condition::Test::Arn(_) => {
                return self.on_text(condition, &[Atom::Column(column, None)], bound);
            }
            condition::Test::Binary(_) => return inexact("`BinaryEquals`"),
            condition::Test::Ip(_) => return inexact("an IP address operator"),
            condition::Test::Date(..) if column.kind() != ColumnType::Integer => {
                return inexact("a date operator, which needs the type `integer`,");
            }
            condition::Test::Bool(wanted) => (
                Filter::any(wanted.iter().map(boolean)),
                Filter::any([true, false].iter().map(boolean)),
            ),
            condition::Test::Number(comparison, wanted) => {
                let wanted = wanted.iter().map(|number| number.0);
                self.compare(column, *comparison, wanted, (Number::MIN, Number::MAX))
            }
            condition::Test::Date(comparison, wanted) => {
                let wanted = wanted.iter().map(|time| i128::from(time.ms()) * (ONE / 1000));
                self.compare(column, *comparison, wanted, (Number(0), SECONDS_MAX))
            }
        };
        // A value that the operator cannot read makes the condition unknown.
        match (bound, condition.negated) {
            (Bound::Certainly, false) => matched,
            (Bound::Certainly, true) => Filter::all([readable, !matched]),
            (Bound::Possibly, false) => Filter::any([!readable, matched]),
            (Bound::Possibly, true) => !matched,
        }
    }

    /// Returns the rows that match one of `wanted`, and the rows within the `readable` range.
    fn compare(
        self,
        column: &Column,
        comparison: Comparison,
        wanted: impl Iterator<Item = i128>,
        (least, greatest): (Number, Number),
    ) -> (Filter, Filter) {
        let matched = wanted.map(|value| {
            self.budget.spend(size_of::<Filter>());
            // Numbers are multiples of 10⁻⁹, so a strict bound is an inclusive one beside it.
            let (min, max) = match comparison {
                Comparison::Equal => (value, value),
                Comparison::Less => (least.0, value - 1),
                Comparison::LessOrEqual => (least.0, value),
                Comparison::Greater => (value + 1, greatest.0),
                Comparison::GreaterOrEqual => (value, greatest.0),
            };
            between(column, min.max(least.0), max.min(greatest.0))
        });
        (Filter::any(matched), between(column, least.0, greatest.0))
    }

    /// Applies a string or ARN operator to one value.
    fn on_text(self, condition: &Condition, text: &[Atom<'_>], bound: Bound) -> Filter {
        let test = if matches!(condition.test, condition::Test::Arn(_)) {
            Self::matches_arn
        } else {
            Self::matches
        };
        let patterns = patterns(condition);
        let any = |bound| Filter::any(patterns.iter().map(|one| test(self, one, text, bound)));
        if condition.negated { self.negated(patterns, text, bound, any) } else { any(bound) }
    }

    /// Negates `any`, the match of `text` against `patterns`. A variable without a value makes the
    /// negation unknown.
    pub(super) fn negated(
        self,
        patterns: &[Pattern],
        text: &[Atom<'_>],
        bound: Bound,
        any: impl Fn(Bound) -> Filter,
    ) -> Filter {
        (!any(bound.opposite())).and(|| match bound {
            Bound::Certainly => {
                !Filter::any(patterns.iter().map(|one| self.leaves_open(one, text)))
            }
            Bound::Possibly => Filter::All,
        })
    }
}

fn patterns(condition: &Condition) -> &[Pattern] {
    if let condition::Test::Text(patterns) | condition::Test::Arn(patterns) = &condition.test {
        patterns
    } else {
        &[]
    }
}

/// Returns the rows with a number in an inclusive range. An integer column gets whole bounds.
fn between(column: &Column, min: i128, max: i128) -> Filter {
    let (min, max) = match column.kind() {
        ColumnType::Boolean => return Filter::None,
        ColumnType::Integer => (min + (-min).rem_euclid(ONE), max - max.rem_euclid(ONE)),
        ColumnType::Text => (min, max),
    };
    if min > max {
        return Filter::None;
    }
    Filter::Test(column.clone(), Test::Between(Number(min), Number(max)))
}
