//! The types of S3's parameters and headers, and the values of one call.
//!
//! **Invariants.** A type admits one spelling of each value that a rule reads. The proxy passes
//! headers on unchanged, so another spelling is refused, never corrected.

use super::{
    S3Refusal, StoreKind,
    inputs::{Input, Names},
};
use crate::proxy::uri;

pub(super) const UNSIGNED: &str = "UNSIGNED-PAYLOAD";
pub(super) const UNSIGNED_CHUNKS: &str = "STREAMING-UNSIGNED-PAYLOAD-TRAILER";
const SIGNED_CHUNKS: Names =
    &["STREAMING-AWS4-HMAC-SHA256-PAYLOAD", "STREAMING-AWS4-HMAC-SHA256-PAYLOAD-TRAILER"];
/// AWS's limit for the id of a version.
const ID_BYTES_MAX: usize = 1024;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Type {
    /// A subresource. Routers skip one whose value has a line feed, and run the bare operation.
    Flag,
    OneOf(Names),
    Bool,
    /// The least and the greatest value.
    Number(u64, u64),
    /// Any text. Only a parameter can have it, because the store gets it escaped.
    Text,
    /// Text that no rule reads. A header of this type may be repeated.
    Line,
    /// A line that stays the same when a store removes the spaces around it.
    Trimmed,
    Capitals,
    UploadId,
    VersionId,
    /// The id at which a list continues.
    Marker,
    EntityTag,
    EntityTagOrAny,
    PayloadHash,
    /// A media type with which no store takes a `POST` for the upload of a form.
    NoForm,
}

impl Type {
    pub(super) fn admits(self, text: &str, store: StoreKind) -> bool {
        let is_line = || !text.contains(|c: char| c.is_ascii_control() && c != '\t');
        match self {
            Self::Flag => text.is_empty(),
            Self::OneOf(words) => words.contains(&text),
            Self::Bool => ["true", "false", "True", "False"].contains(&text),
            Self::Number(least, greatest) => text.parse().is_ok_and(|number: u64| {
                (least..=greatest).contains(&number) && number.to_string() == text
            }),
            Self::Text => true,
            Self::Line => is_line(),
            Self::Trimmed => is_line() && text.trim() == text,
            Self::Capitals => text.bytes().all(|it| matches!(it, b'A'..=b'Z' | b'0'..=b'9' | b'_')),
            Self::VersionId if store == StoreKind::Minio => text == "null" || is_uuid(text),
            Self::UploadId | Self::VersionId => is_id(text, store),
            Self::Marker => text.is_empty() || is_id(text, store),
            Self::EntityTag => is_entity_tag(text),
            Self::EntityTagOrAny => text == "*" || is_entity_tag(text),
            Self::PayloadHash => {
                is_hash(text)
                    || [UNSIGNED, UNSIGNED_CHUNKS].contains(&text)
                    || SIGNED_CHUNKS.contains(&text)
            }
            Self::NoForm => is_line() && !text.to_ascii_lowercase().contains("multipart/form-dat"),
        }
    }

    /// Completes the sentence "The value must be".
    pub(super) fn describe(self) -> String {
        let text = match self {
            Self::OneOf(words) => {
                let show = |word: &&str| match *word {
                    "" => "empty".to_owned(),
                    word => format!("`{word}`"),
                };
                return Vec::from_iter(words.iter().map(show)).join(" or ");
            }
            Self::Number(least, greatest) => {
                return format!("a number from {least} to {greatest}, in its shortest form");
            }
            Self::Flag => "empty",
            Self::Bool => "`true` or `false`",
            Self::Text => "text",
            Self::Line => "text without a control character",
            Self::Trimmed => "text without a control character, or a space at either end",
            Self::Capitals => "capitals, digits and `_`",
            Self::UploadId | Self::VersionId => "an id in the store's own spelling",
            Self::Marker => "empty or an id in the store's own spelling",
            Self::EntityTag => "one ETag",
            Self::EntityTagOrAny => "one ETag or `*`",
            Self::PayloadHash => "a SHA-256 in lower case, or S3's word for a body without one",
            Self::NoForm => "another type than `multipart/form-data`",
        };
        text.to_owned()
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Place {
    Parameter,
    Header,
    /// A header that a presigned URL carries in its query.
    HeaderInQuery,
}

/// A decoded parameter or header that has the type of its declaration.
pub(super) struct Value {
    pub(super) input: &'static Input,
    pub(super) place: Place,
    /// It differs from the input's name only for metadata and other families of headers.
    pub(super) name: String,
    text: String,
}

impl Value {
    pub(super) fn parse(
        input: &'static Input,
        place: Place,
        (name, text): (&str, &str),
        store: StoreKind,
    ) -> Result<Self, S3Refusal> {
        if input.kind.admits(text, store) {
            return Ok(Self { input, place, name: name.to_owned(), text: text.to_owned() });
        }
        let (name, expected) = (format!("{name:.64}"), input.kind.describe());
        Err(match place {
            Place::Parameter => S3Refusal::ParameterValue { name, expected },
            Place::Header | Place::HeaderInQuery => S3Refusal::HeaderValue { name, expected },
        })
    }

    pub(super) fn text(&self) -> &str {
        &self.text
    }

    /// Returns the further actions that the value needs.
    pub(super) fn actions(&self) -> Names {
        let is_off = self.input.kind == Type::Bool && self.text.eq_ignore_ascii_case("false");
        if is_off { &[] } else { self.input.actions }
    }
}

/// The parameters of a call in the order of their names, or its headers.
#[derive(Default)]
pub(super) struct Values(pub(super) Vec<Value>);

impl Values {
    pub(super) fn get(&self, name: &str) -> Option<&str> {
        self.0.iter().find(|value| value.name == name).map(Value::text)
    }

    pub(super) fn has(&self, name: &str) -> bool {
        self.get(name).is_some()
    }
}

pub(super) fn is_hash(text: &str) -> bool {
    text.len() == 64 && is_lower_hex(text)
}

/// Returns true if MinIO would take this id for a version that it spells in another way.
pub(super) fn is_other_spelling_of_uuid(id: &str) -> bool {
    let digits = id.replace('-', "");
    let mut runs = digits.split(|c: char| !c.is_ascii_hexdigit());
    !is_uuid(id) && runs.any(|run| run.len() >= 32)
}

/// The UUID of zeros is a second name of the version `null`.
fn is_uuid(text: &str) -> bool {
    text.split('-').map(str::len).eq([8, 4, 4, 4, 12])
        && text.split('-').all(is_lower_hex)
        && text.contains(|c| c != '0' && c != '-')
}

/// A store may trim an id, or ignore an empty one: aborting an upload would then delete the object.
/// SeaweedFS makes a file's path of it.
fn is_id(text: &str, store: StoreKind) -> bool {
    let marks: &[u8] = if store == StoreKind::Exact { b"-_.~+=:/" } else { b"-_.~+=:" };
    (1..=ID_BYTES_MAX).contains(&text.len())
        && text.bytes().all(|it| it.is_ascii_alphanumeric() || marks.contains(&it))
        && uri::check_dots(text).is_ok()
}

/// Stores read a list, or a `*` in quotes, as a condition that any object meets.
fn is_entity_tag(text: &str) -> bool {
    let tag = text.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')).unwrap_or(text);
    !tag.is_empty() && tag.bytes().all(|it| it.is_ascii_graphic() && !b"\",*".contains(&it))
}

fn is_lower_hex(text: &str) -> bool {
    text.bytes().all(|it| matches!(it, b'0'..=b'9' | b'a'..=b'f'))
}
