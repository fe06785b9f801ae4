//! A request's parameters as a record shows them: `Tags.member.1.Key` is `tags[0].key`, and a map's
//! `entry.1.key` names what `entry.1.value` is.
//!
//! **Must not know:** what a parameter means.

use std::collections::BTreeMap;

use serde_json::{Map, Value};

use super::members;

/// The longest path of a parameter that is recorded. No action has one that is as long; a value
/// could not be nested deeper than a stack bears.
const PARTS_MAX: usize = 8;

/// What is put together of parameters.
#[derive(Debug)]
enum Node {
    Text(&'static str, String),
    /// By the place in the list.
    List(BTreeMap<u32, Node>),
    /// A map's entries, by their place: each has the members `key` and `value`.
    Map(BTreeMap<u32, Node>),
    Members(BTreeMap<&'static str, Node>),
}

/// Reads what may be recorded; `null` if that is nothing.
pub(super) fn read<'a>(parameters: impl Iterator<Item = (&'a str, &'a str)>) -> Value {
    let mut root = Node::Members(BTreeMap::new());
    for (name, value) in parameters {
        if let Some(path) = path(name) {
            insert(&mut root, &path, value);
        }
    }
    let read = json(root);
    let is_empty = read.as_object().is_some_and(Map::is_empty);
    if is_empty { Value::Null } else { read }
}

#[derive(Clone, Copy, Debug)]
enum Part {
    Member(&'static str),
    Place(u32),
    Entry(u32),
}

/// The way to a value; `None` if any name on it is not one that is recorded.
fn path(name: &str) -> Option<Vec<Part>> {
    let mut parts = Vec::new();
    let mut words = name.split('.');
    while let Some(word) = words.next() {
        let is_entry = matches!(parts.last(), Some(Part::Entry(_)));
        let part = match word {
            "member" => Part::Place(words.next()?.parse().ok()?),
            "entry" => Part::Entry(words.next()?.parse().ok()?),
            "key" if is_entry => Part::Member("key"),
            "value" if is_entry => Part::Member("value"),
            _ => Part::Member(members::recorded(word)?),
        };
        parts.push(part);
        if parts.len() > PARTS_MAX {
            return None;
        }
    }
    Some(parts)
}

/// Puts a value in its place; one that another value stands in the way of is left out.
fn insert(node: &mut Node, path: &[Part], value: &str) {
    let Some((part, rest)) = path.split_first() else { return };
    let name = match part {
        Part::Member(name) => *name,
        Part::Place(_) | Part::Entry(_) => "",
    };
    let new = || match rest.first() {
        None => Node::Text(name, value.to_owned()),
        Some(Part::Member(_)) => Node::Members(BTreeMap::new()),
        Some(Part::Place(_)) => Node::List(BTreeMap::new()),
        Some(Part::Entry(_)) => Node::Map(BTreeMap::new()),
    };
    let inner = match (node, part) {
        (Node::Members(members), Part::Member(name)) => members.entry(name).or_insert_with(new),
        (Node::List(items), Part::Place(place)) | (Node::Map(items), Part::Entry(place)) => {
            items.entry(*place).or_insert_with(new)
        }
        (Node::Text(..) | Node::List(_) | Node::Map(_) | Node::Members(_), _) => return,
    };
    insert(inner, rest, value);
}

fn json(node: Node) -> Value {
    match node {
        Node::Text(name, text) => members::value(name, text),
        Node::List(items) => items.into_values().map(json).collect(),
        Node::Map(entries) => Value::Object(entries.into_values().filter_map(entry).collect()),
        Node::Members(members) => {
            let shown = members.into_iter().map(|(name, node)| (members::shown(name), json(node)));
            Value::Object(shown.collect::<Map<_, _>>())
        }
    }
}

/// An entry of a map; `None` if it has no key.
fn entry(node: Node) -> Option<(String, Value)> {
    let Node::Members(mut members) = node else { return None };
    let Some(Node::Text(_, key)) = members.remove("key") else { return None };
    Some((key, members.remove("value").map_or(Value::Null, json)))
}
