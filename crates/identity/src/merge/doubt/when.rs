//! Conditions on the set of transactions that a node has applied.
//!
//! **Invariants.** A condition that holds for a set holds for each larger set. Equal conditions are
//! equal lists.

use std::{slice, sync::Arc};

use crdt::{Cause as _, Dot, Doubter, Name};
use wire::transaction::Meta;

use crate::state::index::call_kind::NOT_FOUND;

/// The transactions that together doubt another one. Nearly always there is one.
#[derive(Clone, Debug)]
pub(super) enum Cause {
    One(Doubter<Meta>),
    /// Any other number, by ascending node.
    Joint(Box<[Doubter<Meta>]>),
}

impl crdt::Cause<Meta> for Cause {
    fn parts(&self) -> &[Doubter<Meta>] {
        match self {
            Self::One(part) => slice::from_ref(part),
            Self::Joint(parts) => parts,
        }
    }

    /// A write keeps the first cause of each action and author, so that an administrator sees a
    /// revocation that followed a routine change.
    ///
    /// INVARIANT: no doubt depends on a cause that [`When`] drops.
    fn implies(&self, other: &Self) -> bool {
        let is_alike = match (self, other) {
            (Self::One(own), Self::One(its)) => {
                let (own, its) = (&own.meta.call, &its.meta.call);
                own.action == its.action && own.author.principal == its.author.principal
            }
            (Self::Joint(_), _) | (_, Self::Joint(_)) => true,
        };
        is_alike && self.adds_nothing_to(other)
    }
}

impl Cause {
    /// A missed removal has [effects of its own](super::Doubts::has_missed_removal), so another
    /// kind of cause does not replace it.
    fn adds_nothing_to(&self, other: &Self) -> bool {
        let is_as_strong = || other.parts().is_empty() || !self.is_missed() || other.is_missed();
        self.includes(other) && is_as_strong()
    }

    pub(super) fn of((node, seq): Name, meta: &Arc<Meta>) -> Self {
        Self::One(Doubter { dot: Dot::new(node, seq), meta: Arc::clone(meta) })
    }

    /// Returns true if this one transaction is the whole cause.
    pub(super) fn is(&self, (node, seq): Name) -> bool {
        matches!(self, Self::One(part) if part.dot == Dot::new(node, seq))
    }

    /// Returns true if a part is a missed removal.
    pub(super) fn is_missed(&self) -> bool {
        self.parts().iter().any(|part| part.meta.call.action.ends_with(NOT_FOUND))
    }

    /// A node that has a transaction has the earlier ones of its origin, so only the last counts.
    pub(super) fn of_all(parts: impl Iterator<Item = Doubter<Meta>>) -> Self {
        let mut parts: Vec<_> = parts.collect();
        parts.sort_by_key(|part| (part.dot.actor, std::cmp::Reverse(part.dot.counter)));
        parts.dedup_by_key(|part| part.dot.actor);
        match <[_; 1]>::try_from(parts) {
            Ok([part]) => Self::One(part),
            Err(parts) => Self::Joint(parts.into()),
        }
    }
}

/// Holds at a node that has all parts of any one of its causes.
#[derive(Clone, Debug, Default)]
pub(super) struct When(Vec<Cause>);

impl When {
    pub(super) const NEVER: Self = Self(Vec::new());

    pub(super) fn always() -> Self {
        Self(vec![Cause::Joint(Box::default())])
    }

    pub(super) fn always_if(holds: bool) -> Self {
        if holds { Self::always() } else { Self::NEVER }
    }

    pub(super) fn any(all: impl IntoIterator<Item = Self>) -> Self {
        all.into_iter().fold(Self::NEVER, |one, other| one.or(&other))
    }

    pub(super) fn is_never(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn is_always(&self) -> bool {
        self.0.first().is_some_and(|cause| cause.parts().is_empty())
    }

    pub(super) fn causes(&self) -> &[Cause] {
        &self.0
    }

    pub(super) fn or(mut self, other: &Self) -> Self {
        other.0.iter().for_each(|cause| self.add(cause));
        self
    }

    fn add(&mut self, cause: &Cause) {
        if !self.0.iter().any(|known| cause.adds_nothing_to(known)) {
            self.0.retain(|known| !known.adds_nothing_to(cause));
            cause.add_to(&mut self.0);
        }
    }

    pub(super) fn and(&self, other: &Self) -> Self {
        let both = |one: &Cause, other: &Cause| {
            Cause::of_all(one.parts().iter().chain(other.parts()).cloned())
        };
        self.0.iter().flat_map(|one| other.0.iter().map(move |other| both(one, other))).collect()
    }
}

impl FromIterator<Cause> for When {
    fn from_iter<I: IntoIterator<Item = Cause>>(causes: I) -> Self {
        let mut all = Self::NEVER;
        causes.into_iter().for_each(|cause| all.add(&cause));
        all
    }
}
