//! Finds values that satisfy a Boolean formula over tests of text. It knows nothing about policies.
//!
//! A *dimension* is one part of a request, such as the action or a condition key. Each atom of the
//! formula tests one dimension. Policy variables are the only link between two dimensions.
//!
//! **Invariants.** [`Solution::Impossible`] is a proof, unless the budget is exhausted. A part that
//! can neither find a value nor prove that there is none returns [`Solution::Open`].

mod automata;
mod dimension;
mod formula;
mod glob;
mod search;
mod set;
mod text;
mod typed;
mod variables;

pub(super) use self::{
    dimension::{Test, Value},
    formula::{Formula, Literal},
    glob::{Class, EXAMPLE_ACCOUNT, Glob, Mode, Step},
    search::search,
    set::Set,
    typed::{Family, Typed},
};

/// The index of a dimension.
pub(super) type Dimension = usize;

/// The result of a search.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Solution<T> {
    Found(T),
    Impossible,
    Open,
}

impl<T> Solution<T> {
    fn map<U>(self, change: impl FnOnce(T) -> U) -> Solution<U> {
        match self {
            Self::Found(found) => Solution::Found(change(found)),
            Self::Impossible => Solution::Impossible,
            Self::Open => Solution::Open,
        }
    }

    /// Tries `other` unless this one was found. The result is impossible only if both are.
    fn or(self, other: impl FnOnce() -> Self) -> Self {
        match self {
            Self::Found(_) => self,
            Self::Impossible => other(),
            Self::Open => match other() {
                Self::Found(found) => Self::Found(found),
                Self::Impossible | Self::Open => Self::Open,
            },
        }
    }
}
