//! An answer as a record shows it.
//!
//! **Must not know:** what an element means.

use quick_xml::{Reader, escape::resolve_predefined_entity, events::Event};
use serde_json::{Map, Value};

use super::members;

/// An element that is open.
#[derive(Default)]
struct Open {
    /// `None` if it is not recorded, with all that is in it.
    name: Option<&'static str>,
    text: String,
    members: Map<String, Value>,
    items: Vec<Value>,
}

/// Reads an answer that this crate wrote; `null` if it has no result.
pub(super) fn read(body: &str) -> Value {
    let mut reader = Reader::from_str(body);
    // The root, its result, and what is open in that.
    let mut open: Vec<Open> = Vec::new();
    while let Ok(event) = reader.read_event() {
        match event {
            Event::Start(start) => {
                let name = match (open.len(), start.name().as_ref()) {
                    (0 | 1, _) => Some(""),
                    (_, "member") => Some("member"),
                    (_, name) => members::recorded(name),
                };
                open.push(Open { name, ..Open::default() });
            }
            Event::Text(text) => put_text(&mut open, &text.xml10_content()),
            Event::GeneralRef(reference) => match reference.resolve_char_ref() {
                Ok(Some(character)) => put_text(&mut open, character.encode_utf8(&mut [0; 4])),
                Ok(None) | Err(_) => {
                    put_text(&mut open, resolve_predefined_entity(&reference).unwrap_or_default());
                }
            },
            Event::End(_) => {
                let Some(closed) = open.pop() else { break };
                if open.len() == 1 {
                    // What follows the result is the request's id.
                    return result(closed);
                }
                put(&mut open, closed);
            }
            Event::Eof
            | Event::Empty(_)
            | Event::CData(_)
            | Event::Comment(_)
            | Event::Decl(_)
            | Event::PI(_)
            | Event::DocType(_) => break,
        }
    }
    Value::Null
}

/// Reads an answer in JSON; `null` if it has no members that are recorded.
pub(super) fn read_json(body: &str) -> Value {
    let read = serde_json::from_str(body).map_or(Value::Null, of_json);
    if read.as_object().is_some_and(Map::is_empty) { Value::Null } else { read }
}

fn of_json(value: Value) -> Value {
    match value {
        Value::Object(object) => {
            let known = object.into_iter().filter_map(|(name, value)| {
                Some((members::shown(members::recorded(&name)?), of_json(value)))
            });
            Value::Object(known.collect())
        }
        Value::Array(items) => items.into_iter().map(of_json).collect(),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => value,
    }
}

fn put_text(open: &mut [Open], text: &str) {
    if let Some(element) = open.last_mut() {
        element.text.push_str(text);
    }
}

/// Puts an element that is complete into that which it stands in.
fn put(open: &mut [Open], closed: Open) {
    let (Some(name), Some(outer)) = (closed.name, open.last_mut()) else { return };
    let value = value(closed, name);
    if name == "member" {
        outer.items.push(value);
    } else {
        outer.members.insert(members::shown(name), value);
    }
}

fn value(Open { name: _, text, members, items }: Open, name: &'static str) -> Value {
    if !members.is_empty() {
        Value::Object(members)
    } else if !items.is_empty() || members::is_list(name) {
        Value::Array(items)
    } else {
        members::value(name, text)
    }
}

fn result(Open { members, .. }: Open) -> Value {
    if members.is_empty() { Value::Null } else { Value::Object(members) }
}
