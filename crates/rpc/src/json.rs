//! The JSON form of the messages in `/proto`, for `/v1/` and for `-o json`.
//!
//! It is protobuf's JSON mapping, with the fields' own names, 64-bit integers as numbers, and
//! default values written out.
//!
//! **Invariants.** An unknown or repeated field is an error. No error quotes more than the start
//! of the input. A request's lists and depth are measured before its values are built.

use std::{cell::Cell, collections::BTreeSet, fmt, sync::LazyLock};

use model::json::Limits;
use prost::Message;
use prost_reflect::{DescriptorPool, DynamicMessage, MessageDescriptor, SerializeOptions};
use serde::de::{self, DeserializeSeed, Deserializer, MapAccess, SeqAccess, Visitor};
use serde_json::Value;
use thiserror::Error;

use crate::{
    DESCRIPTORS,
    limits::{Field, Refused, Shape},
};

/// The longest cause in an error, in characters. A cause can quote the input.
const CAUSE_CHARS_MAX: usize = 400;

const FORM: SerializeOptions = SerializeOptions::new()
    .use_proto_field_name(true)
    .stringify_64_bit_integers(false)
    .skip_default_fields(false);

static POOL: LazyLock<DescriptorPool> = LazyLock::new(|| {
    DescriptorPool::decode(DESCRIPTORS).expect("the build generated the descriptors")
});

/// The reason why a text or bytes are not a message of the expected type.
#[derive(Debug, Error)]
#[error("{0:.CAUSE_CHARS_MAX$}")]
pub struct JsonError(String);

/// Returns the descriptors of all services and messages.
pub fn descriptors() -> &'static DescriptorPool {
    &POOL
}

/// Returns the descriptors of a method's request and reply.
pub fn messages_of(service: &str, name: &str) -> Option<(MessageDescriptor, MessageDescriptor)> {
    let service = POOL.get_service_by_name(&format!("writ.v1.{service}"))?;
    let method = service.methods().find(|method| method.name() == name)?;
    Some((method.input(), method.output()))
}

/// Returns the descriptor of a top-level message of `wire::v1`.
///
/// # Panics
/// If `M` is another type.
fn descriptor_of<M: Message>() -> MessageDescriptor {
    let name = std::any::type_name::<M>().rsplit("::").next().unwrap_or_default();
    POOL.get_message_by_name(&format!("writ.v1.{name}")).expect("the message is in `/proto`")
}

/// Returns the JSON form of a top-level message of `wire::v1`.
///
/// # Panics
/// If `M` is another type.
pub fn to_value<M: Message>(message: &M) -> Value {
    from_protobuf(descriptor_of::<M>(), &message.encode_to_vec())
        .expect("a message decodes with its own descriptor")
}

/// Converts an encoded message to JSON.
///
/// # Errors
/// When the bytes are not a message of that type.
pub fn from_protobuf(kind: MessageDescriptor, bytes: &[u8]) -> Result<Value, JsonError> {
    let message = DynamicMessage::decode(kind, bytes).map_err(cause)?;
    message.serialize_with_options(serde_json::value::Serializer, &FORM).map_err(cause)
}

/// Converts a JSON text to an encoded message. An empty text is a message without fields.
///
/// # Errors
/// When the text is not a message of that type, or is over a limit. The error names the field.
pub fn to_protobuf(kind: MessageDescriptor, text: &[u8]) -> Result<Vec<u8>, JsonError> {
    let text = model::text::from_utf8(text).ok_or_else(|| cause("the body is not UTF-8"))?;
    let text = text.trim_ascii_end().as_bytes();
    if text.is_empty() {
        return Ok(Vec::new());
    }
    survey(Shape::of_request(kind.name()), text)?;
    let mut reader = serde_json::Deserializer::from_slice(text);
    let mut track = serde_path_to_error::Track::new();
    let tracked = serde_path_to_error::Deserializer::new(&mut reader, &mut track);
    let message = DynamicMessage::deserialize(kind, tracked).map_err(|error| {
        match track.path().to_string().as_str() {
            "." | "?" => cause(error),
            path => cause(format_args!("`{path}`: {error}")),
        }
    })?;
    Ok(message.encode_to_vec())
}

fn cause(error: impl ToString) -> JsonError {
    JsonError(error.to_string())
}

/// Refuses a text that repeats a field or is over a limit. A list's own limit says the most.
fn survey(shape: Option<&Shape>, text: &[u8]) -> Result<(), JsonError> {
    let (over, mut reader) = (&Cell::new(None), serde_json::Deserializer::from_slice(text));
    let read = Survey { field: None, shape, over }.deserialize(&mut reader);
    over.take().map_or(Ok(()), |refused: Refused| Err(cause(refused)))?;
    Limits::OPERATION.check(text).map_err(|over| cause(format_args!("the body {over}")))?;
    read.and_then(|()| reader.end()).map_err(cause)
}

/// Reads any JSON value in which no list is over its limit, and no object has a field twice. The
/// mapping accepts two spellings of a field, and would keep the last value.
#[derive(Clone, Copy)]
struct Survey<'a> {
    /// The field that has the value, and the shape of its message.
    field: Option<&'a Field>,
    shape: Option<&'a Shape>,
    over: &'a Cell<Option<Refused>>,
}

impl<'de> DeserializeSeed<'de> for Survey<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, reader: D) -> Result<(), D::Error> {
        reader.deserialize_any(self)
    }
}

macro_rules! accept {
    ($($method:ident($($kind:ty)?)),*) => {
        $(fn $method<E: de::Error>(self $(, _: $kind)?) -> Result<(), E> { Ok(()) })*
    };
}

impl<'de> Visitor<'de> for Survey<'_> {
    type Value = ();

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a JSON value")
    }

    accept!(visit_unit(), visit_bool(bool), visit_str(&str));
    accept!(visit_i64(i64), visit_u64(u64), visit_f64(f64));

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<(), A::Error> {
        let mut count = 0;
        while items.next_element_seed(self)?.is_some() {
            count += 1;
            if let Some(Err(refused)) = self.field.map(|field| field.check(count)) {
                self.over.set(Some(refused));
                return Err(de::Error::custom("a list is over its limit"));
            }
        }
        Ok(())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut fields: A) -> Result<(), A::Error> {
        let mut seen = BTreeSet::new();
        while let Some(name) = fields.next_key::<String>()? {
            let field = self.shape.and_then(|shape| shape.named(&name));
            let value = Self { field, shape: field.map(|field| &field.inner), ..self };
            fields.next_value_seed(value).inspect_err(|_| {
                let under = |it: Refused| self.field.into_iter().fold(it, Refused::under);
                self.over.set(self.over.take().map(under));
            })?;
            if !seen.insert(name.replace('_', "").to_lowercase()) {
                return Err(de::Error::custom(format_args!("the field `{name}` appears twice")));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use expect_test::expect;

    use super::*;

    #[test]
    fn a_request_is_read_exactly_or_refused_with_its_cause() {
        let read = |text: &str| {
            let kind = descriptor_of::<wire::v1::GrantRequest>();
            let value = to_protobuf(kind.clone(), text.as_bytes())
                .and_then(|bytes| from_protobuf(kind, &bytes));
            value.map_or_else(|error| format!("{error}\n"), |value| format!("{value}\n"))
        };
        let texts = [
            "",
            "\u{feff}{\"subject\": {\"user\": \"ada\"}, \"duration_seconds\": 60}\r\n",
            r#"{"durationSeconds": "60"}"#,
            r#"{"duration_seconds": 60, "durationSeconds": 6000}"#,
            r#"{"subject": {"user": "ada", "user": "bob"}}"#,
            r#"{"subject": {"user": "ada", "role": "ci"}}"#,
            r#"{"subject": {"usr": "ada"}}"#,
            r#"{"duration_seconds": -1}"#,
            r#"{"duration_seconds": 1.5}"#,
            r#"{"duration_seconds": "1h"}"#,
            r#"{"reason": 7}"#,
            "[]",
            "{} {}",
        ];
        expect![[r#"
            {"duration_seconds":0,"reason":""}
            {"duration_seconds":60,"reason":"","subject":{"user":"ada"}}
            {"duration_seconds":60,"reason":""}
            the field `durationSeconds` appears twice at line 1 column 49
            the field `user` appears twice at line 1 column 42
            `subject`: multiple fields provided for oneof 'holder' at line 1 column 41
            `subject`: unrecognized field name 'usr' at line 1 column 18
            `duration_seconds`: number too small to fit in target type at line 1 column 23
            `duration_seconds`: expected integer value at line 1 column 24
            `duration_seconds`: invalid digit found in string at line 1 column 25
            `reason`: invalid type: integer `7`, expected a string at line 1 column 12
            invalid type: sequence, expected a map at line 1 column 0
            trailing characters at line 1 column 4
        "#]]
        .assert_eq(&texts.map(read).concat());
        let long = format!(r#"{{"{}": 1}}"#, "x".repeat(10_000));
        assert_eq!(read(&long).len(), CAUSE_CHARS_MAX + 1);
        assert_eq!(read(&"[".repeat(10_000)), "the body is over its limit of 127 levels\n");
    }
}
