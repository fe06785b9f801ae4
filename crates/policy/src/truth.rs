//! Kleene's three truth values, with which contested facts are carried through a condition.
//!
//! **Invariants.** `and`, `or` and `not` are monotone in knowledge: making an unknown input known
//! never turns a known result into the other one.
//!
//! **Must not know:** what is contested, or why.

/// False, unknown or true, in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Truth {
    False,
    Unknown,
    True,
}

impl Truth {
    /// Unknown in place of what is true, if something makes that doubtful.
    pub(crate) fn unless(self, doubtful: impl FnOnce() -> bool) -> Self {
        if self == Self::True && doubtful() { Self::Unknown } else { self }
    }

    pub(crate) fn and(self, other: Self) -> Self {
        self.min(other)
    }

    pub(crate) fn not(self) -> Self {
        match self {
            Self::False => Self::True,
            Self::Unknown => Self::Unknown,
            Self::True => Self::False,
        }
    }

    /// True of all, and of none. One that is false decides, so that none after it is asked for.
    pub(crate) fn all(truths: impl IntoIterator<Item = Self>) -> Self {
        let mut least = Self::True;
        for truth in truths {
            least = least.min(truth);
            if least == Self::False {
                break;
            }
        }
        least
    }

    /// True of any. One that is true decides, so that none after it is asked for.
    pub(crate) fn any(truths: impl IntoIterator<Item = Self>) -> Self {
        let mut greatest = Self::False;
        for truth in truths {
            greatest = greatest.max(truth);
            if greatest == Self::True {
                break;
            }
        }
        greatest
    }
}

impl From<bool> for Truth {
    fn from(value: bool) -> Self {
        if value { Self::True } else { Self::False }
    }
}

/// One of the two yes-or-no questions that together stand for a [`Truth`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Bound {
    /// It is true. An `Allow` needs this.
    Certainly,
    /// It is true or unknown. A `Deny` needs only this.
    Possibly,
}

impl Bound {
    /// A negation is certain exactly where its operand is not possible, and the reverse.
    pub(crate) fn opposite(self) -> Self {
        match self {
            Self::Certainly => Self::Possibly,
            Self::Possibly => Self::Certainly,
        }
    }

    pub(crate) fn admits(self, truth: Truth) -> bool {
        match self {
            Self::Certainly => truth == Truth::True,
            Self::Possibly => truth != Truth::False,
        }
    }
}
