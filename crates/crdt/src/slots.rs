//! The siblings of a slot, and the slots of a state by key.
//!
//! **Invariants.** No slot is without siblings.
//!
//! **Must not know:** what keys mean, when siblings change.

use crate::{
    Sibling, Siblings,
    by_key::{Blank, ByKey},
};

/// The slots of a state.
pub(crate) type Slots<M> = ByKey<Sides<M>>;

/// The siblings of a slot; nearly every slot has one.
#[derive(Clone, Debug, Default)]
pub(crate) enum Sides<M> {
    #[default]
    None,
    One(Sibling<M>),
    Many(Siblings<M>),
}

impl<M> Sides<M> {
    pub(crate) fn as_slice(&self) -> &[Sibling<M>] {
        match self {
            Self::None => &[],
            Self::One(one) => std::slice::from_ref(one),
            Self::Many(many) => many,
        }
    }

    /// Changes them as a list.
    pub(crate) fn edit(&mut self, edit: impl FnOnce(&mut Siblings<M>)) {
        let mut siblings = match std::mem::take(self) {
            Self::None => Siblings::new(),
            Self::One(one) => vec![one],
            Self::Many(many) => many,
        };
        edit(&mut siblings);
        *self = Self::taken_from(&mut siblings);
    }

    /// Takes them out of a list, which another slot's can be put into.
    pub(crate) fn taken_from(siblings: &mut Siblings<M>) -> Self {
        match siblings.len() {
            0 => Self::None,
            1 => siblings.pop().map_or(Self::None, Self::One),
            _ => Self::Many(std::mem::take(siblings)),
        }
    }

    /// Takes them all.
    pub(crate) fn clear(&mut self) {
        *self = Self::None;
    }
}

impl<M> Blank for Sides<M> {
    fn is_blank(&self) -> bool {
        matches!(self, Self::None)
    }

    fn is_listed(&self) -> bool {
        self.as_slice().iter().any(|sibling| sibling.value.is_some())
    }
}
