//! The JSON form of the messages in `/proto`, for `/v1/` and for `-o json`.
//!
//! It is protobuf's JSON mapping, with the fields' own names, 64-bit integers as numbers, and
//! default values written out.
//!
//! **Invariants.** An unknown or repeated field is an error. No error quotes more than the start
//! of the input.

use std::sync::LazyLock;

use prost::Message;
use prost_reflect::{DescriptorPool, DynamicMessage, MessageDescriptor, SerializeOptions};
use serde_json::Value;
use thiserror::Error;

use crate::DESCRIPTORS;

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

/// Returns the descriptor of a top-level message of `wire::v1`.
///
/// # Panics
/// If `M` is another type.
pub fn descriptor_of<M: Message>() -> MessageDescriptor {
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

/// Converts a JSON text to an encoded message.
///
/// # Errors
/// When the text is not a message of that type. The error names the field.
pub fn to_protobuf(kind: MessageDescriptor, text: &[u8]) -> Result<Vec<u8>, JsonError> {
    let mut reader = serde_json::Deserializer::from_slice(text);
    let mut track = serde_path_to_error::Track::new();
    let tracked = serde_path_to_error::Deserializer::new(&mut reader, &mut track);
    let message = DynamicMessage::deserialize(kind, tracked).map_err(|error| {
        match track.path().to_string().as_str() {
            "." | "?" => cause(error),
            path => cause(format_args!("`{path}`: {error}")),
        }
    })?;
    reader.end().map_err(cause)?;
    Ok(message.encode_to_vec())
}

fn cause(error: impl ToString) -> JsonError {
    JsonError(error.to_string())
}
