//! Builds policies and rows, and evaluates a filter as `docs/integrate/plans.md` defines it.

use std::{collections::BTreeMap, sync::Arc};

use model::fold;
use policy::{
    Document, DocumentKind, Source, SourceLabel,
    plan::{BadRows, Filter, Part, Rows, Test},
};
use serde_json::{Value, json};

/// The text of each column that is not NULL.
pub(crate) type Row = BTreeMap<&'static str, &'static str>;

/// Each condition key with its column.
pub(crate) const KEYS: [(&str, &str); 7] = [
    ("aws:ResourceTag/team", "team"),
    ("shop:Owner", "owner"),
    ("shop:Source", "source"),
    ("shop:Amount", "amount"),
    ("shop:Size", "size"),
    ("shop:Public", "public"),
    ("kubernetes:name", "owner"),
];

/// Describes the rows. The variables `a`, `b` and `size` are the columns of those names.
pub(crate) fn rows(template: &str) -> Result<Rows, BadRows> {
    let variables =
        ["a", "b", "size"].into_iter().filter(|name| template.contains(&format!("{{{name}}}")));
    let columns = variables.map(|name| (name, name)).chain(KEYS);
    let types = owned([("size", "integer"), ("public", "boolean")]);
    Rows::new(template, &owned(columns), &types, &["shop:Gone*".to_owned()])
}

pub(crate) fn owned<'a>(
    pairs: impl IntoIterator<Item = (&'a str, &'a str)>,
) -> Vec<(String, String)> {
    pairs.into_iter().map(|(key, value)| (key.to_owned(), value.to_owned())).collect()
}

pub(crate) fn document(statements: &[Value]) -> Arc<Document> {
    let text = json!({"Version": "2012-10-17", "Statement": statements}).to_string();
    Arc::new(
        Document::parse(&text, DocumentKind::Identity).unwrap_or_else(|e| panic!("{e}: {text}")),
    )
}

pub(crate) fn source(alternatives: Vec<Arc<Document>>) -> Source {
    Source { label: SourceLabel::Session, certain: true, alternatives }
}

pub(crate) fn passes(filter: &Filter, row: &Row) -> bool {
    match filter {
        Filter::All => true,
        Filter::None => false,
        Filter::Null(column) => !row.contains_key(column.name()),
        Filter::Test(column, test) => {
            row.get(column.name()).is_some_and(|own| holds(test, own, row))
        }
        Filter::Like { text, pattern } => tokens(text, row).is_some_and(|text| {
            let text: Vec<_> = text.into_iter().flatten().collect();
            tokens(pattern, row).is_some_and(|pattern| glob(&pattern, &text))
        }),
        Filter::Not(operand) => !passes(operand, row),
        Filter::And(operands) => operands.iter().all(|operand| passes(operand, row)),
        Filter::Or(operands) => operands.iter().any(|operand| passes(operand, row)),
        Filter::Any(..) | Filter::Malformed(_) | Filter::Several(_) => {
            panic!("these rows have no list")
        }
        Filter::Inexact(cause) => panic!("a plan returned an inexact test: {cause}"),
    }
}

fn holds(test: &Test, text: &str, row: &Row) -> bool {
    let like = |pattern, text: &str| {
        tokens(pattern, row).is_some_and(|pattern| glob(&pattern, &Vec::from_iter(text.chars())))
    };
    match test {
        Test::In(values) => values.contains(text),
        Test::StartsWith(value) => text.starts_with(value),
        Test::EqualsIgnoreCase(value) => fold(text) == *value,
        Test::StartsWithIgnoreCase(value) => fold(text).starts_with(value),
        Test::Between(min, max) => {
            let [min, max] = [min, max].map(|bound| number(&bound.to_string()));
            number(text).is_some() && (min..=max).contains(&number(text))
        }
        Test::ArnLike { head, tail } => text
            .match_indices(':')
            .nth(4)
            .is_some_and(|(at, _)| like(head, &text[..=at]) && like(tail, &text[at + 1..])),
    }
}

/// Returns the number in units of 10⁻¹⁰. A rest after the ninth place is one 5.
fn number(text: &str) -> Option<i128> {
    let (whole, fraction) = text.split_once('.').unwrap_or((text, "0"));
    let digits = whole.strip_prefix(['+', '-']).unwrap_or(whole);
    let is_fraction = !fraction.is_empty() && fraction.bytes().all(|byte| byte.is_ascii_digit());
    let last = if fraction.trim_end_matches('0').len() > 9 { 5 } else { 0 };
    let fits = (1..=18).contains(&digits.len()) && is_fraction;
    format!("{whole}{fraction:0<9.9}{last}").parse().ok().filter(|_| fits)
}

/// Returns characters, and wildcards as errors.
fn tokens(parts: &[Part], row: &Row) -> Option<Vec<Result<char, char>>> {
    let mut tokens = Vec::new();
    for part in parts {
        match part {
            Part::Text(text) => tokens.extend(text.chars().map(Ok)),
            Part::Column { column, if_null } => {
                let text = row.get(column.name()).copied().or(if_null.as_deref())?;
                tokens.extend(text.chars().map(Ok));
            }
            Part::One => tokens.push(Err('?')),
            Part::Many => tokens.push(Err('*')),
        }
    }
    Some(tokens)
}

fn glob(pattern: &[Result<char, char>], text: &[char]) -> bool {
    match (pattern, text) {
        ([], _) => text.is_empty(),
        ([Err('*'), rest @ ..], _) => (0..=text.len()).any(|at| glob(rest, &text[at..])),
        (_, []) => false,
        ([wanted, rest @ ..], [c, text @ ..]) => {
            wanted.ok().is_none_or(|own| own == *c) && glob(rest, text)
        }
    }
}
