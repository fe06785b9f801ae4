//! How a field reads: what its siblings say together.
//!
//! **Invariants.** Equal siblings are one. A value that cannot be decoded reads as a side that says
//! nothing, so that the field is contested and nothing can rely on it.
//!
//! **Must not know:** what a field means.

use crdt::Sibling;
use wire::Message;

/// How any field reads (DESIGN §4).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Read<T> {
    /// Never written, or removed.
    Absent,
    /// One value, beyond doubt.
    Known(T),
    /// Concurrent writes disagree. `None` is a removal, by ascending dot.
    Contested(Vec<Option<T>>),
}

impl<T> Read<T> {
    /// The value, if it is beyond doubt: what a caller may rely on.
    pub fn must(&self) -> Option<&T> {
        match self {
            Self::Known(value) => Some(value),
            Self::Absent | Self::Contested(_) => None,
        }
    }

    /// All values it may have.
    pub fn may(&self) -> impl Iterator<Item = &T> {
        let (one, many) = match self {
            Self::Absent => (None, None),
            Self::Known(value) => (Some(value), None),
            Self::Contested(sides) => (None, Some(sides)),
        };
        one.into_iter().chain(many.into_iter().flatten().flatten())
    }

    /// [`Self::may`], by value.
    pub(crate) fn into_values(self) -> impl Iterator<Item = T> {
        let (one, many) = match self {
            Self::Absent => (None, Vec::new()),
            Self::Known(value) => (Some(value), Vec::new()),
            Self::Contested(sides) => (None, sides),
        };
        one.into_iter().chain(many.into_iter().flatten())
    }

    /// The value to show: of contested ones that with the least dot.
    pub fn shown(&self) -> Option<&T> {
        self.may().next()
    }

    /// Whether it may have a value. What cannot be decoded may.
    pub fn is_possible(&self) -> bool {
        !matches!(self, Self::Absent)
    }

    /// Whether it may have none. What cannot be decoded may.
    pub fn may_be_absent(&self) -> bool {
        match self {
            Self::Absent => true,
            Self::Known(_) => false,
            Self::Contested(sides) => sides.iter().any(Option::is_none),
        }
    }
}

/// Reads the siblings of a slot.
pub(crate) fn read<T: Message + Default, M>(siblings: &[Sibling<M>]) -> Read<T> {
    if siblings.is_empty() {
        return Read::Absent;
    }
    if let [Sibling { value: Some(value), .. }] = siblings {
        return T::decode(&**value).map_or_else(|_| Read::Contested(vec![None]), Read::Known);
    }
    let mut sides: Vec<Option<&[u8]>> = Vec::new();
    for sibling in siblings {
        let side = sibling.value.as_deref();
        if !sides.contains(&side) {
            sides.push(side);
        }
    }
    let decode = |bytes: &[u8]| T::decode(bytes).ok();
    match sides.as_slice() {
        [] | [None] => Read::Absent,
        [Some(bytes)] => match decode(bytes) {
            Some(value) => Read::Known(value),
            None => Read::Contested(vec![None]),
        },
        _ => Read::Contested(sides.into_iter().map(|side| side.and_then(decode)).collect()),
    }
}

/// Borrows the text of a slot with one `v1::Text` of 1 to 127 bytes, such as nearly every name.
pub(crate) fn short_text<M>(siblings: &[Sibling<M>]) -> Option<&str> {
    /// Protobuf's key for field 1 with a length.
    const FIELD: u8 = 1 << 3 | 2;
    let [Sibling { value: Some(value), .. }] = siblings else { return None };
    let [FIELD, length @ 1..=127, text @ ..] = &**value else { return None };
    str::from_utf8(text).ok().filter(|text| text.len() == usize::from(*length))
}
