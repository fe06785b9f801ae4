//! Describes the messages of operations as JSON schemas, for `proto/openapi.json`.
//!
//! A request is closed, because the node refuses an unknown field. It requires the fields whose
//! comment begins with "Required.". A reply is open, so that a later release can add a field. It
//! requires each field that the node always writes. A message in both is open, and requires only
//! the fields of a request.

use std::collections::BTreeMap;

use prost_reflect::{FieldDescriptor, Kind, MessageDescriptor};
use serde_json::{Map, Value, json};

use super::reference::comment;

/// Messages by their full name.
pub(super) type Messages = BTreeMap<String, MessageDescriptor>;

/// Adds a message, and the messages in it.
pub(super) fn collect(kind: MessageDescriptor, all: &mut Messages) {
    if all.insert(kind.full_name().to_owned(), kind.clone()).is_none() {
        let inner = kind.fields().filter_map(|field| field.kind().as_message().cloned());
        inner.for_each(|inner| collect(inner, all));
    }
}

pub(super) fn reference(kind: &MessageDescriptor) -> Value {
    json!({ "$ref": format!("#/components/schemas/{}", kind.full_name()) })
}

pub(super) fn of(requests: &Messages, replies: &Messages) -> Map<String, Value> {
    let schema = |(name, kind): (&String, &MessageDescriptor)| {
        let is_required = |field: &FieldDescriptor| match requests.contains_key(name) {
            true => comment(&field.parent_file(), field.path()).starts_with("Required."),
            false => !field.supports_presence(),
        };
        let fields = kind.fields().map(|it| (it.name().to_owned(), field(&it)));
        let mut schema = json!({ "type": "object", "properties": Map::from_iter(fields) });
        let required = kind.fields().filter(is_required).map(|it| it.name().to_owned());
        if let required @ [_, ..] = &Vec::from_iter(required)[..] {
            schema["required"] = required.into();
        }
        if !replies.contains_key(name) {
            schema["additionalProperties"] = false.into();
        }
        (name.clone(), described(schema, comment(&kind.parent_file(), kind.path())))
    };
    requests.iter().chain(replies).map(schema).collect()
}

fn field(field: &FieldDescriptor) -> Value {
    assert!(!field.is_map(), "describe the map {} here", field.full_name());
    let one = match field.kind() {
        Kind::Message(kind) => reference(&kind),
        Kind::Enum(kind) => {
            let names: Value = kind.values().map(|value| value.name().to_owned()).collect();
            json!({ "type": "string", "enum": names })
        }
        Kind::String => json!({ "type": "string" }),
        Kind::Bytes => json!({ "type": "string", "contentEncoding": "base64" }),
        Kind::Bool => json!({ "type": "boolean" }),
        Kind::Double | Kind::Float => json!({ "type": "number" }),
        Kind::Uint32 | Kind::Uint64 | Kind::Fixed32 | Kind::Fixed64 => {
            json!({ "type": "integer", "format": "int64", "minimum": 0 })
        }
        Kind::Int32
        | Kind::Int64
        | Kind::Sint32
        | Kind::Sint64
        | Kind::Sfixed32
        | Kind::Sfixed64 => {
            json!({ "type": "integer", "format": "int64" })
        }
    };
    let mut schema = if field.is_list() { json!({ "type": "array", "items": one }) } else { one };
    if let Some(max) = rpc::limits::items_max(field) {
        schema["maxItems"] = max.into();
    }
    let mut text = comment(&field.parent_file(), field.path());
    if let Some(group) = field.containing_oneof().filter(|group| group.fields().len() > 1) {
        let names: Vec<_> = group.fields().map(|it| it.name().to_owned()).collect();
        text += &format!(" Give only one of {}.", names.join(", "));
    }
    described(schema, text.trim().to_owned())
}

fn described(mut schema: Value, text: String) -> Value {
    if !text.is_empty() {
        schema["description"] = text.into();
    }
    schema
}
