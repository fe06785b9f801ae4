//! Evaluates one condition for all rows at once. It mirrors [`Condition::holds`].
//!
//! **Invariants.** For a column with one value, all quantifiers agree unless it is NULL. A list
//! without items is an absent key.

use super::{
    Bound, Column, ColumnType, Filter, Number, PlanError, Planner, Test,
    matching::Atom,
    patterns::{Value, equals_ignore_case},
};
use crate::{
    ContextValue,
    condition::{self, Comparison, Condition, Quantifier},
    facts::is_scope,
    operand::{Decimal, ONE},
    pattern::Pattern,
    truth::Truth,
};

/// The greatest number of seconds that a date operator reads.
const SECONDS_MAX: Number = Number(((1 << 40) - 1) * ONE);
const MILLISECOND: i128 = ONE / 1000;
/// The last millisecond of the year 9999.
const TIME_MAX: Number = Number(253_402_300_800 * ONE - MILLISECOND);
/// Up to this many digits, a decimal number survives the conversion to floating point.
const FLOAT_DIGITS_MAX: usize = 15;

impl Planner<'_> {
    /// Returns the rows in which the condition holds.
    pub(super) fn holds(self, condition: &Condition, bound: Bound) -> Filter {
        self.by_count(patterns(condition), &|planner| planner.holds_by_key(condition, bound))
    }

    fn holds_by_key(self, condition: &Condition, bound: Bound) -> Filter {
        let values = match self.value(condition.key()) {
            Value::Unmapped => {
                return Filter::Inexact(PlanError::UnmappedKey(condition.key().to_owned()));
            }
            Value::Column(column) => {
                // The context lacks the key, so the interpreter gives the result for NULL.
                let if_null = condition.holds(self.scope()) == Truth::True;
                if column.list.is_some() {
                    return self.on_list(condition, column, bound, if_null);
                }
                return self.on_column(condition, column, bound).with_null(column, if_null);
            }
            Value::Context(ContextValue::Known(values)) => values.as_slice(),
            Value::Context(ContextValue::Unknown) | Value::Absent => &[],
        };
        if values.is_empty() || !patterns(condition).iter().any(|pattern| self.varies(pattern)) {
            return bound.of(condition.holds(self.scope()));
        }
        let each = condition.texts(values).map(|value| {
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

    fn on_list(self, condition: &Condition, list: &Column, bound: Bound, if_empty: bool) -> Filter {
        let (item, is_empty) =
            (self.on_column(condition, list, bound), !Filter::All.for_an_item(list));
        let holds = match condition.quantifier {
            Quantifier::ForAll => !(!item).for_an_item(list),
            Quantifier::ForAny | Quantifier::One => {
                item.for_an_item(list).or(|| Filter::from(if_empty).and(|| is_empty))
            }
        };
        let takes_one = condition.quantifier == Quantifier::One
            && !matches!(condition.test, condition::Test::Null(_));
        let is_unknown = Filter::any([
            Filter::from(list.is_json()).and(|| Filter::Malformed(list.clone())),
            Filter::from(takes_one).and(|| Filter::Several(list.clone())),
        ]);
        match bound {
            Bound::Certainly => holds.and(|| !is_unknown),
            Bound::Possibly => holds.or(|| is_unknown),
        }
    }

    /// Returns a filter that is right for the rows in which the column is not NULL.
    fn on_column(self, condition: &Condition, column: &Column, bound: Bound) -> Filter {
        let inexact = |operator| {
            Filter::Inexact(PlanError::Operator { operator, column: column.name().to_owned() })
        };
        let boolean = |value: &bool| equals_ignore_case(column, value.to_string());
        let (is_time, is_number) =
            (column.kind() == ColumnType::Time, column.kind() == ColumnType::Number);
        let (matched, readable) = match &condition.test {
            condition::Test::Null(wanted) => return wanted.contains(&false).into(),
            _ if condition.quantifier != Quantifier::One && is_scope(condition.key()) => {
                return inexact("a test of single scopes");
            }
            test if is_time && !matches!(test, condition::Test::Date(..)) => {
                return inexact("an operator that is not for dates");
            }
            test if is_number && !matches!(test, condition::Test::Number(..)) => {
                return inexact("an operator that is not for numbers");
            }
            condition::Test::Number(_, wanted)
                if is_number && wanted.iter().any(is_too_precise) =>
            {
                return inexact("a number of over 15 significant digits");
            }
            condition::Test::Text(_) | condition::Test::Arn(_) => {
                return self.on_text(condition, &[Atom::Column(column, None)], bound);
            }
            condition::Test::Binary(_) => return inexact("`BinaryEquals`"),
            condition::Test::Ip(_) => return inexact("an IP address operator"),
            condition::Test::Date(..) if !is_time && column.kind() != ColumnType::Integer => {
                return inexact("a date operator, which needs the type `time` or `integer`,");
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
                let wanted = wanted.iter().map(|time| i128::from(time.ms()) * MILLISECOND);
                let latest = if is_time { TIME_MAX } else { SECONDS_MAX };
                self.compare(column, *comparison, wanted, (Number(0), latest))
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
            // Numbers are multiples of 10⁻¹⁰, so a strict bound is an inclusive one beside it.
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

fn is_too_precise(number: &Decimal) -> bool {
    number.0.abs().to_string().trim_end_matches('0').len() > FLOAT_DIGITS_MAX
}

/// Returns the rows with a number in an inclusive range, whose bounds fit the column's precision.
fn between(column: &Column, min: i128, max: i128) -> Filter {
    let unit = match column.kind() {
        ColumnType::Boolean | ColumnType::Uuid => return Filter::None,
        ColumnType::Integer => ONE,
        ColumnType::Time => MILLISECOND,
        ColumnType::Text | ColumnType::Number => 1,
    };
    let (min, max) = (min + (-min).rem_euclid(unit), max - max.rem_euclid(unit));
    if min > max {
        return Filter::None;
    }
    Filter::Test(column.clone(), Test::Between(Number(min), Number(max)))
}
