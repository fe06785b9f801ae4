//! Matches a text that contains columns against a pattern, and reduces the match to the simplest
//! tests. Most become an equality or a prefix, which an index can serve.
//!
//! **Invariants.** Each reduction is exact for every value of a column, including a value that
//! contains the template's own separators. A result is meaningless once the budget is exhausted.

use std::{collections::BTreeSet, slice};

use super::{Column, ColumnType, Filter, Part, Test};
use crate::budget::Budget;

/// The steps that one test costs, so that the budget also bounds a plan's memory.
const TEST_STEPS: usize = 128;
/// A pattern is split between columns only if it has at most this many places for a split.
const SPLITS_MAX: usize = 6;

/// One character, wildcard or column of a text or a pattern.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Atom<'a> {
    Char(char),
    One,
    Many,
    /// A column, with the text that stands for NULL.
    Column(&'a Column, Option<&'a str>),
}

impl<'a> Atom<'a> {
    pub(super) fn is_wildcard(&self) -> bool {
        matches!(self, Self::One | Self::Many)
    }

    pub(super) fn column(&self) -> Option<&'a Column> {
        if let Self::Column(column, _) = self { Some(column) } else { None }
    }

    fn char(&self) -> Option<char> {
        if let Self::Char(c) = self { Some(*c) } else { None }
    }
}

pub(super) fn atoms(parts: &[Part]) -> Vec<Atom<'_>> {
    let mut atoms = Vec::new();
    for part in parts {
        match part {
            Part::Text(text) => atoms.extend(text.chars().map(Atom::Char)),
            Part::Column { column, if_null } => {
                atoms.push(Atom::Column(column, if_null.as_deref()));
            }
            Part::One => atoms.push(Atom::One),
            Part::Many => atoms.push(Atom::Many),
        }
    }
    atoms
}

pub(super) fn parts(atoms: &[Atom<'_>]) -> Vec<Part> {
    let mut parts = Vec::new();
    for atom in atoms {
        match *atom {
            Atom::Char(c) => Part::push_char(&mut parts, c),
            Atom::One => parts.push(Part::One),
            Atom::Many => parts.push(Part::Many),
            Atom::Column(column, if_null) => {
                let if_null = if_null.map(str::to_owned);
                parts.push(Part::Column { column: column.clone(), if_null });
            }
        }
    }
    parts
}

/// Splits off the characters before the first wildcard or column.
pub(super) fn literal<'a, 'b>(atoms: &'a [Atom<'b>]) -> (String, &'a [Atom<'b>]) {
    let length = atoms.iter().map_while(Atom::char).count();
    (atoms.iter().map_while(Atom::char).collect(), atoms.get(length..).unwrap_or_default())
}

/// Returns the rows in which every column of `atoms` has a value.
pub(super) fn has_values(atoms: &[Atom<'_>]) -> Filter {
    Filter::all(atoms.iter().filter_map(|atom| {
        let Atom::Column(column, None) = *atom else { return None };
        Some(!Filter::Null(column.clone()))
    }))
}

/// Returns the rows in which `text` matches `pattern`.
pub(super) fn glob(mut text: &[Atom<'_>], mut pattern: &[Atom<'_>], budget: &Budget) -> Filter {
    if !budget.spend(1 + text.len() + pattern.len()) {
        return Filter::None;
    }
    let fits = |c: char, wanted: &Atom<'_>| wanted.char().is_none_or(|wanted| wanted == c);
    while let ([Atom::Char(c), own @ ..], [wanted @ (Atom::Char(_) | Atom::One), rest @ ..]) =
        (text, pattern)
    {
        if !fits(*c, wanted) {
            return Filter::None;
        }
        (text, pattern) = (own, rest);
    }
    while let ([own @ .., Atom::Char(c)], [rest @ .., wanted @ (Atom::Char(_) | Atom::One)]) =
        (text, pattern)
    {
        if !fits(*c, wanted) {
            return Filter::None;
        }
        (text, pattern) = (own, rest);
    }
    if pattern.iter().any(|atom| atom.column().is_some()) {
        return with_variables(text, pattern, budget);
    }
    if reach(text, pattern, budget).contains(&pattern.len()) {
        return has_values(text);
    }
    let (known, open) = text.split_at(text.iter().map_while(Atom::char).count());
    if open.is_empty() {
        return Filter::None;
    }
    let rests = reach(known, pattern, budget).into_iter().filter_map(|at| pattern.get(at..));
    Filter::any(rests.map(|rest| from_column(open, rest, budget)))
}

/// Returns the positions in `pattern` that `text` reaches whatever its columns hold. A position
/// before a reached `*` is left out, because that `*` matches all that the position can.
fn reach(text: &[Atom<'_>], pattern: &[Atom<'_>], budget: &Budget) -> Vec<usize> {
    let enter = |reached: &mut Vec<usize>, mut at: usize| {
        while pattern.get(at) == Some(&Atom::Many) {
            reached.clear();
            reached.push(at);
            at += 1;
        }
        if reached.last() < Some(&at) {
            reached.push(at);
        }
    };
    let (mut reached, mut next) = (Vec::new(), Vec::new());
    enter(&mut reached, 0);
    for atom in text {
        if !budget.spend(reached.len()) {
            return Vec::new();
        }
        for at in reached.drain(..) {
            match (pattern.get(at), atom) {
                (Some(Atom::Many), _) => enter(&mut next, at),
                (Some(Atom::One), Atom::Char(_)) => enter(&mut next, at + 1),
                (Some(Atom::Char(wanted)), Atom::Char(c)) if wanted == c => {
                    enter(&mut next, at + 1);
                }
                _ => {}
            }
        }
        std::mem::swap(&mut reached, &mut next);
    }
    if reached.first().is_some_and(|at| pattern.get(*at) == Some(&Atom::Many)) {
        // The position right after the `*` adds nothing, unless it is the pattern's end.
        let after = reached.first().map(|at| at + 1).filter(|at| *at < pattern.len());
        reached.retain(|at| Some(*at) != after);
    }
    reached
}

/// Matches a text that begins with a column against a pattern without columns.
fn from_column(text: &[Atom<'_>], pattern: &[Atom<'_>], budget: &Budget) -> Filter {
    let [Atom::Column(column, if_null), after @ ..] = text else {
        return like(text, pattern, budget);
    };
    if after.is_empty() {
        return one_column(column, *if_null, pattern, budget);
    }
    // The column either ends within the pattern's literal beginning, or covers all of it.
    let length = pattern.iter().map_while(Atom::char).count();
    let (beginning, rest) = pattern.split_at(length);
    let separator = after.first().filter(|atom| atom.char().is_some());
    let ends = (0..length).filter(|at| beginning.get(*at) == separator);
    if length == 0 || separator.is_none() || ends.clone().count() > SPLITS_MAX {
        return like(text, pattern, budget);
    }
    let within = ends.map(|at| {
        let (own, others) = pattern.split_at(at);
        glob(after, others, budget).and(|| one_column(column, *if_null, own, budget))
    });
    let covers = || {
        if rest.is_empty() {
            return Filter::None;
        }
        let prefix = [beginning, &[Atom::Many]].concat();
        one_column(column, *if_null, &prefix, budget).and(|| {
            if rest == [Atom::Many] { has_values(after) } else { like(text, pattern, budget) }
        })
    };
    Filter::any(within).or(covers)
}

/// Matches one column against a pattern without columns.
fn one_column(
    column: &Column,
    if_null: Option<&str>,
    pattern: &[Atom<'_>],
    budget: &Budget,
) -> Filter {
    budget.spend(TEST_STEPS + pattern.len());
    let matches = |text: &str| {
        let text: Vec<_> = text.chars().map(Atom::Char).collect();
        reach(&text, pattern, budget).contains(&pattern.len())
    };
    let is_digit = |c: char| c.is_ascii_digit() || c == '-';
    let test = |test| Filter::Test(column.clone(), test);
    let filter = match (column.kind(), literal(pattern)) {
        (ColumnType::Boolean, _) => booleans(column, matches),
        (ColumnType::Integer, _) if !pattern.iter().filter_map(Atom::char).all(is_digit) => {
            Filter::None
        }
        (ColumnType::Integer, (value, [])) if !is_integer(&value) => Filter::None,
        (ColumnType::Uuid, (value, [])) if !is_uuid(&value) => Filter::None,
        (_, (value, [])) => test(Test::In(BTreeSet::from([value]))),
        (_, (prefix, [Atom::Many])) if prefix.is_empty() => Filter::All,
        (_, (prefix, [Atom::Many])) => test(Test::StartsWith(prefix)),
        _ => like(&[Atom::Column(column, None)], pattern, budget),
    };
    filter.with_null(column, if_null.is_some_and(matches))
}

/// Returns the rows in which a boolean column has a value that `accepts` holds for.
pub(super) fn booleans(column: &Column, accepts: impl Fn(&str) -> bool) -> Filter {
    let values: BTreeSet<_> =
        ["false", "true"].into_iter().filter(|value| accepts(value)).map(str::to_owned).collect();
    if values.is_empty() { Filter::None } else { Filter::Test(column.clone(), Test::In(values)) }
}

/// Returns true if an integer column can have exactly this text.
pub(super) fn is_integer(text: &str) -> bool {
    text.parse::<i64>().is_ok_and(|number| number.to_string() == text)
}

fn is_uuid(text: &str) -> bool {
    text.split('-').map(str::len).eq([8, 4, 4, 4, 12])
        && text.chars().all(|c| matches!(c, '0'..='9' | 'a'..='f' | '-'))
}

/// Matches against a pattern that has a column as a policy variable.
fn with_variables(text: &[Atom<'_>], pattern: &[Atom<'_>], budget: &Budget) -> Filter {
    if let ([variable @ Atom::Column(..)], (_, [])) = (pattern, literal(text)) {
        return from_column(slice::from_ref(variable), text, budget);
    }
    like(text, pattern, budget)
}

fn like(text: &[Atom<'_>], pattern: &[Atom<'_>], budget: &Budget) -> Filter {
    budget.spend(TEST_STEPS + text.len() + pattern.len());
    Filter::Like { text: parts(text), pattern: parts(pattern) }
}
