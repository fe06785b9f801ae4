//! Evaluates one pattern for all rows at once. It mirrors [`Pattern::matches`],
//! [`Pattern::matches_arn`] and [`Pattern::leaves_open`].
//!
//! **Invariants.** A key takes its value from the context if that has one, and otherwise from its
//! column. A column that is NULL is an absent key.

use model::fold;

use super::{
    Bound, Column, ColumnType, Count, Filter, PlanError, Planner, Test,
    matching::{Atom, booleans, glob, has_values, literal, parts},
};
use crate::{
    ContextValue,
    pattern::{ARN_COLONS, Body, Pattern, Piece, Token},
};

/// The steps for each byte of a variable's value, so that the budget also bounds memory.
const VARIABLE_STEPS: usize = 16;
/// The steps for each division of the rows. Each relation in a test doubles their number.
const DIVISION_STEPS: usize = 1024;

/// The source of a condition key's value.
pub(super) enum Value<'a> {
    Context(&'a ContextValue),
    Column(&'a Column),
    Absent,
    /// The request does not say whether rows have the key.
    Unmapped,
}

/// A pattern with the context's values in place of its variables.
#[derive(Default)]
struct Filled<'a> {
    atoms: Vec<Atom<'a>>,
    /// The number of characters before the first wildcard or variable, if it has a variable.
    beginning: usize,
    /// A variable has no value in any row.
    is_absent: bool,
    /// A variable is unknown, or has several values of which none is chosen.
    is_unknown: bool,
    refusal: Option<PlanError>,
}

impl<'a> Planner<'a> {
    pub(super) fn value(self, key: &str) -> Value<'a> {
        match (self.context.get_folded(key), self.rows.column(key)) {
            (Some(value), _) => Value::Context(value),
            (None, Some(column)) => Value::Column(column),
            (None, None) if self.rows.may_have(key) => Value::Unmapped,
            (None, None) => Value::Absent,
        }
    }

    /// Returns true if a variable of the pattern may differ between rows.
    pub(super) fn varies(self, pattern: &Pattern) -> bool {
        let Body::Template(pieces) = pattern.body() else { return false };
        self.budget.spend(pieces.len());
        pieces.iter().any(|piece| {
            matches!(piece, Piece::Variable { key, .. }
                if matches!(self.value(key), Value::Column(_) | Value::Unmapped))
        })
    }

    /// Applies `test` to the rows in which a relation that is a variable has several values, and
    /// so is unknown, and then to the other rows.
    pub(super) fn by_count(
        self,
        patterns: &[Pattern],
        test: &dyn Fn(Planner<'_>) -> Filter,
    ) -> Filter {
        let is_open = |key: &&str| self.rows.only_item(key).is_some() && self.count(key).is_none();
        let open = patterns.iter().flat_map(Pattern::variables).find(is_open);
        let Some((key, Value::Column(list))) = open.map(|key| (key, self.value(key))) else {
            return test(self);
        };
        if !self.budget.spend(DIVISION_STEPS) {
            return Filter::None;
        }
        let [one, several] = [Count::AtMostOne, Count::Several].map(|count| {
            let counts = &[self.counts, &[(key, count)]].concat();
            Planner { counts, ..self }.by_count(patterns, test)
        });
        let has_several = || Filter::Several(list.clone());
        if one == several {
            return one;
        }
        Filter::any([(!has_several()).and(|| one), has_several().and(|| several)])
    }

    fn count(self, key: &str) -> Option<Count> {
        self.counts.iter().find(|(own, _)| *own == key).map(|(_, count)| *count)
    }

    /// Returns the rows in which `text` matches. If the pattern ignores case, `text` must be one
    /// column or have none.
    pub(super) fn matches(self, pattern: &Pattern, text: &[Atom<'_>], bound: Bound) -> Filter {
        self.for_a_value(pattern, bound, |planner| planner.matches_one(pattern, text, bound))
    }

    /// Applies `test` for each value of the pattern's list, or once if it has none.
    fn for_a_value(
        self,
        pattern: &Pattern,
        bound: Bound,
        test: impl Fn(Planner<'_>) -> Filter,
    ) -> Filter {
        let Some((key, values)) = pattern.list(self.context) else { return test(self) };
        let values = values.take_while(|_| self.budget.spend(1));
        let values = values.filter(|(_, is_listed)| bound.admits(*is_listed));
        Filter::any(values.map(|(value, _)| test(Planner { chosen: Some((key, value)), ..self })))
    }

    fn matches_one(self, pattern: &Pattern, text: &[Atom<'_>], bound: Bound) -> Filter {
        let filled = self.fill(pattern);
        if let Some(inexact) = filled.inexact() {
            return self.begins(pattern, &filled, text).and(|| inexact);
        }
        match (filled.is_absent, filled.is_unknown, bound) {
            (true, _, _) | (false, true, Bound::Certainly) => Filter::None,
            (false, true, Bound::Possibly) => {
                self.begins(pattern, &filled, text).and(|| has_values(&filled.atoms))
            }
            (false, false, _) if pattern.folds() => self.equals_folded(text, &filled.atoms),
            (false, false, _) => glob(text, &filled.atoms, self.budget),
        }
    }

    /// Returns the rows in which `text`, which is one column or has none, matches field by field.
    pub(super) fn matches_arn(self, pattern: &Pattern, text: &[Atom<'_>], bound: Bound) -> Filter {
        self.for_a_value(pattern, bound, |planner| planner.matches_one_arn(pattern, text, bound))
    }

    fn matches_one_arn(self, pattern: &Pattern, text: &[Atom<'_>], bound: Bound) -> Filter {
        let filled = self.fill(pattern);
        if let Some(inexact) = filled.inexact() {
            return inexact;
        }
        let is_arn = || {
            let mut any = [Atom::Many, Atom::Char(':')].repeat(ARN_COLONS);
            any.push(Atom::Many);
            glob(text, &any, self.budget)
        };
        match (filled.is_absent, filled.is_unknown, bound) {
            (true, _, _) | (false, true, Bound::Certainly) => Filter::None,
            (false, true, Bound::Possibly) => has_values(&filled.atoms),
            (false, false, Bound::Certainly) if split_arn(&filled.atoms).is_some() => {
                self.fields_match(text, &filled.atoms)
            }
            (false, false, Bound::Certainly) => {
                is_arn().and(|| self.fields_match(text, &filled.atoms))
            }
            (false, false, Bound::Possibly) => (!is_arn())
                .and(|| has_values(&filled.atoms))
                .or(|| self.fields_match(text, &filled.atoms)),
        }
    }

    /// Returns the rows in which a variable has no value, and some value might make `text` match.
    pub(super) fn leaves_open(self, pattern: &Pattern, text: &[Atom<'_>]) -> Filter {
        let filled = self.fill(pattern);
        let unresolved = filled
            .inexact()
            .unwrap_or_else(|| Filter::from(filled.is_absent).or(|| !has_values(&filled.atoms)));
        unresolved.and(|| self.begins(pattern, &filled, text))
    }

    fn fill<'b>(self, pattern: &'b Pattern) -> Filled<'b>
    where
        'a: 'b,
    {
        let atom = |token: &Token| match token {
            Token::Char(c) => Atom::Char(*c),
            Token::One => Atom::One,
            Token::Many => Atom::Many,
        };
        let mut filled = Filled::default();
        match pattern.body() {
            Body::Plain(tokens) if self.budget.spend(tokens.len()) => {
                filled.atoms.extend(tokens.iter().map(atom));
            }
            Body::Template(pieces) if self.budget.spend(pieces.len()) => {
                let is_char = |piece: &&Piece| matches!(piece, Piece::Token(Token::Char(_)));
                filled.beginning = pieces.iter().take_while(is_char).count();
                for piece in pieces {
                    match piece {
                        Piece::Token(token) => filled.atoms.push(atom(token)),
                        Piece::Variable { key, default } => {
                            self.fill_variable(&mut filled, pattern, key, default.as_deref());
                        }
                    }
                }
            }
            // The plan fails, because its budget is exhausted.
            Body::Plain(_) | Body::Template(_) => {}
        }
        filled
    }

    fn fill_variable<'b>(
        self,
        filled: &mut Filled<'b>,
        pattern: &Pattern,
        key: &str,
        default: Option<&'b str>,
    ) where
        'a: 'b,
    {
        let chosen = self.chosen.filter(|(list, _)| *list == key);
        let value = match (self.count(key), self.rows.only_item(key)) {
            (Some(Count::Several), _) => Value::Context(&ContextValue::Unknown),
            (Some(Count::AtMostOne), Some(item)) => Value::Column(item),
            (Some(Count::AtMostOne) | None, _) => self.value(key),
        };
        let text = match (value, default) {
            _ if let Some((_, value)) = chosen => value,
            (Value::Column(column), _) if !column.has_text() => {
                let place = "(an array, a number or a time must be the condition's key instead)";
                filled.refusal = Some(PlanError::Variable { column: column.name().into(), place });
                return;
            }
            (Value::Column(column), _) => return filled.atoms.push(Atom::Column(column, default)),
            (Value::Unmapped, _) => {
                filled.refusal = Some(PlanError::UnmappedKey(key.to_owned()));
                return;
            }
            (Value::Absent, None) => {
                filled.is_absent = true;
                return;
            }
            (Value::Absent, Some(default)) => default,
            (Value::Context(ContextValue::Known(values)), _) if values.len() == 1 => {
                values.first().map_or("", String::as_str)
            }
            (Value::Context(_), _) => {
                filled.is_unknown = true;
                return;
            }
        };
        if !self.budget.spend(text.len() * VARIABLE_STEPS) {
            return;
        }
        if pattern.folds() {
            filled.atoms.extend(fold(text).chars().map(Atom::Char));
        } else {
            filled.atoms.extend(text.chars().map(Atom::Char));
        }
    }

    /// Returns the rows in which `text` has the literal beginning of a pattern with variables.
    fn begins(self, pattern: &Pattern, filled: &Filled<'_>, text: &[Atom<'_>]) -> Filter {
        let beginning = filled.atoms.get(..filled.beginning).unwrap_or_default();
        match (pattern.folds() && !beginning.is_empty(), text) {
            (false, _) => glob(text, &[beginning, &[Atom::Many]].concat(), self.budget),
            (true, [Atom::Column(column, _)]) => {
                Filter::Test((*column).clone(), Test::StartsWithIgnoreCase(literal(beginning).0))
            }
            (true, _) => fold(&literal(text).0).starts_with(&literal(beginning).0).into(),
        }
    }

    /// Compares without case. Such a pattern has no wildcards.
    fn equals_folded(self, text: &[Atom<'_>], pattern: &[Atom<'_>]) -> Filter {
        self.budget.spend(text.len() + pattern.len());
        let ((own, own_rest), (wanted, wanted_rest)) = (literal(text), literal(pattern));
        let own = fold(&own);
        match (own_rest, wanted_rest) {
            ([], []) => (own == wanted).into(),
            ([Atom::Column(column, _)], []) => equals_ignore_case(column, wanted),
            ([], [Atom::Column(column, if_null)]) => match own.strip_prefix(&wanted) {
                Some(rest) => equals_ignore_case(column, rest.to_owned())
                    .with_null(column, if_null.is_some_and(|default| fold(default) == rest)),
                None => Filter::None,
            },
            _ => inexact_variable(pattern, "in a value that ignores case"),
        }
    }

    /// Matches a text that has at least five colons, field by field.
    fn fields_match(self, text: &[Atom<'_>], pattern: &[Atom<'_>]) -> Filter {
        let split = split_arn(pattern);
        let head = split.map_or(pattern, |(head, _)| head);
        // Without a wildcard in the first five fields, the colons of both sides line up.
        if pattern == [Atom::Many] || !head.iter().any(Atom::is_wildcard) {
            return glob(text, pattern, self.budget);
        }
        if head.iter().any(|atom| atom.column().is_some()) {
            return inexact_variable(head, "beside a wildcard in the first five fields of an ARN");
        }
        match (split, text, split_arn(text)) {
            (Some((head, tail)), [Atom::Column(column, _)], _) => {
                let test = Test::ArnLike { head: parts(head), tail: parts(tail) };
                Filter::Test((*column).clone(), test)
            }
            (Some((head, tail)), _, Some((own_head, own_tail))) => {
                glob(own_head, head, self.budget).and(|| glob(own_tail, tail, self.budget))
            }
            (None, _, _) | (_, _, None) => Filter::None,
        }
    }
}

impl Filled<'_> {
    fn inexact(&self) -> Option<Filter> {
        self.refusal.clone().filter(|_| !self.is_absent).map(Filter::Inexact)
    }
}

/// Returns the rows in which the column, after [`fold`], is `value`.
pub(super) fn equals_ignore_case(column: &Column, value: String) -> Filter {
    if column.kind() == ColumnType::Boolean {
        return booleans(column, |own| own == value);
    }
    Filter::Test(column.clone(), Test::EqualsIgnoreCase(value))
}

/// Splits after the fifth colon.
fn split_arn<'a, 'b>(atoms: &'a [Atom<'b>]) -> Option<(&'a [Atom<'b>], &'a [Atom<'b>])> {
    let mut colons = atoms.iter().enumerate().filter(|(_, atom)| **atom == Atom::Char(':'));
    colons.nth(ARN_COLONS - 1).map(|(at, _)| atoms.split_at(at + 1))
}

fn inexact_variable(pattern: &[Atom<'_>], place: &'static str) -> Filter {
    let column = pattern.iter().find_map(Atom::column).map_or("", Column::name).to_owned();
    Filter::Inexact(PlanError::Variable { column, place })
}
