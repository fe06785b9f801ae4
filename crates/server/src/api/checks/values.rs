//! Reads the numbers, lists and objects of the JSON API.
//!
//! **Invariants.** A list or an object fails at its first item over the limit, so a body takes
//! memory in proportion to its size.

use std::{fmt, marker::PhantomData};

use rpc::limits::CONTEXT_VALUES_MAX;
use serde::{
    Deserialize, Deserializer,
    de::{Error, MapAccess, SeqAccess, Visitor},
};
use serde_json::value::RawValue;
use wire::v1;

/// The start of the error for a limit, which continues a sentence about the field.
pub(super) const OVER_LIMIT: &str = "is over its limit of";
const VALUE_SHAPE: &str =
    "must be a string, number or boolean, or a list of them: the nesting limit is one list";

/// A limit, and the name of the items that it counts.
pub(super) trait Limit {
    const MAX: usize;
    const UNIT: &str;

    fn check<E: Error>(count: usize) -> Result<(), E> {
        if count <= Self::MAX {
            return Ok(());
        }
        Err(E::custom(format_args!("{OVER_LIMIT} {} {}", Self::MAX, Self::UNIT)))
    }
}

macro_rules! limits {
    ($($name:ident = $max:expr, $unit:literal;)*) => {$(
        pub(super) struct $name;

        impl Limit for $name {
            const MAX: usize = $max;
            const UNIT: &str = $unit;
        }
    )*};
}

limits! {
    Checks = rpc::CHECKS_MAX, "checks";
    Keys = rpc::limits::KEYS_MAX, "keys";
    Values = CONTEXT_VALUES_MAX, "values";
    Headers = rpc::limits::HEADERS_MAX, "headers";
    Columns = rpc::limits::COLUMNS_MAX, "entries";
    Tests = rpc::limits::RELATION_TESTS_MAX, "tests";
}

/// A number without a fraction. As in JSON Schema, `100.0` is one.
#[derive(Clone, Copy, Default, Deserialize)]
#[serde(try_from = "f64")]
pub(super) struct Whole(pub(super) u32);

impl TryFrom<f64> for Whole {
    type Error = String;

    fn try_from(number: f64) -> Result<Self, String> {
        let whole = Self(number as u32);
        let range = || format!("expected a whole number from 0 to {}", u32::MAX);
        (f64::from(whole.0) == number).then_some(whole).ok_or_else(range)
    }
}

pub(super) struct List<T, L>(pub(super) Vec<T>, PhantomData<L>);

/// An object that keeps repeated members.
pub(super) struct Members<T, L>(pub(super) Vec<(String, T)>, PhantomData<L>);

/// An object whose members each have one value or a list of values.
pub(super) struct Entries<L>(pub(super) Vec<v1::ContextEntry>, PhantomData<L>);

macro_rules! deserialize_with_visitor {
    ($($name:ident<$($item:ident,)? ; L>, $method:ident;)*) => {$(
        impl<$($item,)? L> Default for $name<$($item,)? L> {
            fn default() -> Self {
                Self(Vec::new(), PhantomData)
            }
        }

        impl<'de, $($item: Deserialize<'de>,)? L: Limit> Deserialize<'de> for $name<$($item,)? L> {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                deserializer.$method(Self::default())
            }
        }
    )*};
}

deserialize_with_visitor! {
    List<T, ; L>, deserialize_seq;
    Members<T, ; L>, deserialize_map;
    Entries<; L>, deserialize_map;
}

impl<'de, T: Deserialize<'de>, L: Limit> Visitor<'de> for List<T, L> {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a sequence")
    }

    fn visit_seq<A: SeqAccess<'de>>(mut self, mut items: A) -> Result<Self, A::Error> {
        while let Some(item) = items.next_element()? {
            self.0.push(item);
            L::check(self.0.len())?;
        }
        Ok(self)
    }
}

impl<'de, T: Deserialize<'de>, L: Limit> Visitor<'de> for Members<T, L> {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<Self, A::Error> {
        while let Some(member) = map.next_entry()? {
            self.0.push(member);
            L::check(self.0.len())?;
        }
        Ok(self)
    }
}

impl<'de, L: Limit> Visitor<'de> for Entries<L> {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<Self, A::Error> {
        let mut count = 0;
        while let Some((key, raw)) = map.next_entry::<String, &RawValue>()? {
            let misshapen = || A::Error::custom(format_args!("`{key:.100}` {VALUE_SHAPE}"));
            let values = values::<A::Error>(raw)?.ok_or_else(misshapen)?;
            count += values.len();
            self.0.push(v1::ContextEntry { key, values });
            L::check::<A::Error>(self.0.len()).and_then(|()| Values::check(count))?;
        }
        Ok(self)
    }
}

/// Returns `None` for a value of another shape.
fn values<E: Error>(raw: &RawValue) -> Result<Option<Vec<String>>, E> {
    if !raw.get().starts_with('[') {
        return Ok(scalar(raw).map(|value| vec![value]));
    }
    // A raw value is valid JSON, so only the limit can fail.
    let Ok(List::<_, Values>(items, _)) = serde_json::from_str(raw.get()) else {
        return Values::check(usize::MAX).map(|()| None);
    };
    let mut values = Vec::with_capacity(items.len());
    values.extend(items.iter().copied().map_while(scalar));
    Ok((values.len() == items.len()).then_some(values))
}

/// Returns a string's content, a boolean, or a number with its digits and without an exponent.
pub(super) fn scalar(raw: &RawValue) -> Option<String> {
    match raw.get().bytes().next()? {
        b'"' if !raw.get().contains('\\') => raw.get().get(1..raw.get().len() - 1).map(Into::into),
        b'"' => serde_json::from_str(raw.get()).ok(),
        b'[' | b'{' | b'n' => None,
        _ => Some(policy::facts::plain_number(raw.get()).into_owned()),
    }
}
