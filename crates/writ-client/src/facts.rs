//! Turns the values of applications and database drivers into the values of condition keys.
//!
//! **Invariants.** Only NULL and an empty list are absent. A value that does not have its declared
//! type is unknown.

use std::{fmt::Display, time::SystemTime};

use serde_json::Value;
use time::OffsetDateTime;

/// A node would refuse a whole batch for one longer value.
pub(crate) const VALUE_BYTES_MAX: usize = 2048;

/// The value of a condition key or of a row's field. `None` is absent, and NaN is unknown.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum Fact {
    /// NULL.
    Absent,
    /// A value that can satisfy a `Deny`, and never an `Allow`.
    Unknown,
    /// Text, or the text of a UUID, a time, a decimal or an enum.
    Text(String),
    /// An integer, or a boolean as 1 or 0.
    Integer(i128),
    /// A float.
    Number(f64),
    /// A boolean.
    Boolean(bool),
    /// A list. It is unknown if one item is.
    List(Vec<Fact>),
}

/// The type of a single value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Type {
    /// Text.
    Text,
    /// Text that PostgreSQL pads with spaces.
    Char,
    /// The stored label of an enum.
    Enum,
    /// An integer of up to 64 bits.
    Integer,
    /// A decimal or a 64-bit float.
    Number,
    /// A boolean, or 1 and 0.
    Boolean,
    /// A UUID's text, with or without hyphens.
    Uuid,
    /// A `SystemTime`, or ISO 8601 text. Without a zone it is in UTC.
    Time,
}

/// The type of a column. A [`Type`] converts to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum FieldType {
    /// A single value.
    One(Type),
    /// An array in PostgreSQL.
    Array(Type),
    /// A JSON array of strings that the driver has parsed.
    Json,
    /// The text of such an array.
    JsonText,
}

impl Fact {
    /// Takes the text of a value, such as a UUID, a decimal or an enum.
    pub fn text(value: impl Display) -> Self {
        Self::Text(value.to_string())
    }

    /// Returns the values of a condition key, or `None` if it is unknown.
    pub(crate) fn values(&self) -> Option<Vec<String>> {
        self.items(Self::scalar).or_else(|| Some(vec![self.scalar()?]))
    }

    /// Parses JSON text, and leaves any other value as it is.
    pub(crate) fn parsed(self) -> Self {
        let Self::Text(json) = &self else { return self };
        serde_json::from_str::<Value>(json).map_or(Self::Unknown, Self::from)
    }

    fn items(&self, read: impl Fn(&Self) -> Option<String>) -> Option<Vec<String>> {
        let Self::List(items) = self else { return (*self == Self::Absent).then(Vec::new) };
        items.iter().filter(|item| **item != Self::Absent).map(read).collect()
    }

    fn scalar(&self) -> Option<String> {
        match self {
            Self::Text(text) => Some(text.clone()),
            Self::Integer(value) => Some(value.to_string()),
            Self::Number(value) => value.is_finite().then(|| value.to_string()),
            Self::Boolean(value) => Some(value.to_string()),
            Self::Absent | Self::Unknown | Self::List(_) => None,
        }
    }
}

impl Type {
    /// Returns the name in a plan's request.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Text | Self::Char => "text",
            Self::Enum => "enum",
            Self::Integer => "integer",
            Self::Number => "number",
            Self::Boolean => "boolean",
            Self::Uuid => "uuid",
            Self::Time => "time",
        }
    }

    /// Returns false for any but the one spelling of an integer or a UUID.
    pub(crate) fn is_canonical(self, text: &str) -> bool {
        !matches!(self, Self::Integer | Self::Uuid)
            || self.read(&text.into()).is_some_and(|read| read == text)
    }

    fn read(self, fact: &Fact) -> Option<String> {
        let text = fact.scalar().filter(|text| text.len() <= VALUE_BYTES_MAX)?;
        match (self, fact) {
            (Self::Text | Self::Enum, Fact::Text(_)) | (Self::Boolean, Fact::Boolean(_)) => {
                Some(text)
            }
            (Self::Char, Fact::Text(_)) => Some(text.trim_end_matches(' ').to_owned()),
            (Self::Integer, Fact::Integer(_) | Fact::Text(_)) => {
                (text.parse::<i64>().ok()?.to_string() == text).then_some(text)
            }
            (Self::Number, _) => {
                let unsigned = text.strip_prefix(['+', '-']).unwrap_or(&text);
                unsigned.splitn(2, '.').all(is_digits).then_some(text)
            }
            (Self::Boolean, Fact::Integer(bit @ (0 | 1))) => Some((*bit == 1).to_string()),
            (Self::Uuid, Fact::Text(_)) => uuid(&text),
            (Self::Time, Fact::Text(_)) => time_with_zone(&text),
            _ => None,
        }
    }
}

impl FieldType {
    /// Returns the name in a plan's request.
    pub(crate) fn name(self) -> String {
        match self {
            Self::One(kind) => kind.name().to_owned(),
            Self::Array(kind) => format!("{}[]", kind.name()),
            Self::Json | Self::JsonText => "json".to_owned(),
        }
    }

    /// Returns a row's field as a plan's SQL reads its column, or `None` if it is unknown.
    pub(crate) fn read(self, fact: Fact) -> Option<Vec<String>> {
        let (kind, list) = match self {
            Self::One(kind) => (kind, Fact::List(vec![fact])),
            Self::Array(kind) => (kind, fact),
            Self::Json => (Type::Text, fact),
            Self::JsonText => (Type::Text, fact.parsed()),
        };
        list.items(|item| kind.read(item))
    }
}

impl From<Type> for FieldType {
    fn from(kind: Type) -> Self {
        Self::One(kind)
    }
}

macro_rules! fact_from {
    ($variant:ident: $($source:ty),+) => {$(
        impl From<$source> for Fact {
            fn from(value: $source) -> Self {
                Self::$variant(value.into())
            }
        }
    )+};
}

fact_from!(Text: &str, &String, String);
fact_from!(Integer: i8, i16, i32, i64, u16, u32, u64);
fact_from!(Number: f64);
fact_from!(Boolean: bool);

impl<T: Into<Fact>> From<Option<T>> for Fact {
    fn from(value: Option<T>) -> Self {
        value.map_or(Self::Absent, Into::into)
    }
}

impl<T: Into<Fact>> From<Vec<T>> for Fact {
    fn from(items: Vec<T>) -> Self {
        Self::List(items.into_iter().map(Into::into).collect())
    }
}

/// The times of `chrono`, `jiff` and `time` convert to a `SystemTime`.
impl From<SystemTime> for Fact {
    fn from(time: SystemTime) -> Self {
        let since = time.duration_since(SystemTime::UNIX_EPOCH).ok();
        let time = since.and_then(|it| OffsetDateTime::UNIX_EPOCH.checked_add(it.try_into().ok()?));
        time.map_or(Self::Unknown, |time| {
            let (hour, minute, second, ms) = time.to_hms_milli();
            Self::Text(format!("{}T{hour:02}:{minute:02}:{second:02}.{ms:03}Z", time.date()))
        })
    }
}

impl From<Value> for Fact {
    fn from(value: Value) -> Self {
        match value {
            Value::Null => Self::Absent,
            Value::Bool(value) => value.into(),
            Value::Number(number) => {
                let float = number.as_f64().map_or(Self::Unknown, Self::Number);
                number.as_i128().map_or(float, Self::Integer)
            }
            Value::String(text) => text.into(),
            Value::Array(items) => items.into(),
            Value::Object(_) => Self::Unknown,
        }
    }
}

pub(crate) fn uuid(text: &str) -> Option<String> {
    let lengths: Vec<_> = text.split('-').map(str::len).collect();
    let digits = text.replace('-', "").to_ascii_lowercase();
    let is_uuid = matches!(lengths[..], [32] | [8, 4, 4, 4, 12])
        && digits.bytes().all(|byte| byte.is_ascii_hexdigit());
    is_uuid.then(|| [0..8, 8..12, 12..16, 16..20, 20..32].map(|group| &digits[group]).join("-"))
}

/// Completes a date or a timestamp. The node tests the range of each part.
fn time_with_zone(text: &str) -> Option<String> {
    let shape = |part: &str| part.replace(|c: char| c.is_ascii_digit(), "0");
    let (date, rest) = text.split_once(['T', ' ']).unwrap_or((text, "00:00"));
    let (clock, zone) = rest.find(['Z', '+', '-']).map_or((rest, "Z"), |at| rest.split_at(at));
    let seconds = match shape(clock).as_str() {
        "00:00" => ":00",
        "00:00:00" => "",
        other if other.strip_prefix("00:00:00.").is_some_and(is_digits) => "",
        _ => return None,
    };
    let minutes = match shape(zone).as_str() {
        "+00" | "-00" => ":00",
        "Z" | "+00:00" | "-00:00" => "",
        _ => return None,
    };
    (shape(date) == "0000-00-00").then(|| format!("{date}T{clock}{seconds}{zone}{minutes}"))
}

fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}
