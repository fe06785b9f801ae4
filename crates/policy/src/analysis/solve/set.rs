//! A set of texts: the union of globs and of tests on numbers, dates and addresses.

use std::{borrow::Cow, iter};

use super::{Dimension, Glob, Mode, Typed, dimension::Bindings};
use crate::budget::Budget;

/// A union. Equal members in any order give equal sets.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Set {
    /// The exact globs without variables, sorted, so that their prefixes serve as an index.
    indexed: Vec<Glob>,
    others: Vec<Glob>,
    pub(super) typed: Vec<Typed>,
    /// The variables in the globs, sorted.
    pub(super) variables: Vec<Dimension>,
}

impl Set {
    pub(crate) fn of(globs: impl IntoIterator<Item = Glob>) -> Self {
        let (mut indexed, mut others): (Vec<_>, Vec<_>) =
            globs.into_iter().partition(|glob| glob.mode == Mode::Exact && !glob.has_variables());
        for globs in [&mut indexed, &mut others] {
            globs.sort_unstable();
            globs.dedup();
        }
        let mut variables: Vec<Dimension> = others.iter().flat_map(Glob::variables).collect();
        variables.sort_unstable();
        variables.dedup();
        Self { indexed, others, typed: Vec::new(), variables }
    }

    pub(crate) fn with_typed(mut self, typed: impl IntoIterator<Item = Typed>) -> Self {
        self.typed.extend(typed);
        self.typed.sort_unstable();
        self.typed.dedup();
        self
    }

    /// Returns the number of its members.
    pub(crate) fn len(&self) -> usize {
        self.indexed.len() + self.others.len() + self.typed.len()
    }

    pub(crate) fn has_variables(&self) -> bool {
        !self.variables.is_empty()
    }

    /// Returns true if one of its globs is `*`.
    pub(crate) fn is_everything(&self, budget: &Budget) -> bool {
        let everything = Glob::starting_with("");
        self.above("", budget).any(|glob| *glob == everything)
    }

    /// Returns true if a member without variables matches.
    pub(crate) fn contains(&self, text: &str, budget: &Budget) -> bool {
        self.matches(text, budget)
            || budget.spend(self.typed.len() * (8 + text.len()))
                && self.typed.iter().any(|typed| typed.holds(text))
    }

    /// Returns true if a glob without variables matches.
    pub(super) fn matches(&self, text: &str, budget: &Budget) -> bool {
        self.above(text, budget).chain(&self.others).any(|glob| glob.matches(text, budget))
    }

    /// Returns true only if one of its globs matches all that `glob` matches.
    pub(super) fn covers(&self, glob: &Glob, budget: &Budget) -> bool {
        self.above(&glob.prefix, budget).chain(&self.others).any(|own| own.covers(glob, budget))
    }

    pub(super) fn globs(&self) -> impl Iterator<Item = &Glob> {
        self.indexed.iter().chain(&self.others)
    }

    /// Returns at least the globs that can match a text with this prefix.
    pub(super) fn near<'a>(
        &'a self,
        prefix: &'a str,
        budget: &'a Budget,
    ) -> impl Iterator<Item = &'a Glob> {
        let after = self.indexed.partition_point(|glob| glob.prefix.as_str() <= prefix);
        let longer = self.indexed.iter().skip(after);
        let longer = longer.take_while(move |glob| glob.prefix.starts_with(prefix));
        self.above(prefix, budget).chain(longer).chain(&self.others)
    }

    /// Replaces the variables that have a binding.
    pub(super) fn bind(&self, bindings: Bindings<'_>, budget: &Budget) -> Cow<'_, Self> {
        if self.variables.iter().all(|variable| bindings(*variable).is_none()) {
            return Cow::Borrowed(self);
        }
        let size = |glob: &Glob| 32 + glob.prefix.len() + glob.rest.len();
        let bound = self.globs().filter_map(|glob| glob.bind(bindings));
        let bound = bound.take_while(|glob| budget.spend(size(glob)));
        Cow::Owned(Self::of(bound).with_typed(self.typed.iter().cloned()))
    }

    /// Returns the indexed globs whose prefix `text` begins with, the longest first.
    fn above<'a>(&'a self, text: &'a str, budget: &'a Budget) -> impl Iterator<Item = &'a Glob> {
        let (mut globs, mut text) = (self.indexed.as_slice(), text.as_bytes());
        iter::from_fn(move || {
            while budget.spend(2 + globs.len().max(1).ilog2() as usize) {
                let end = globs.partition_point(|glob| glob.prefix.as_bytes() <= text);
                let (last, before) = globs.get(..end)?.split_last()?;
                let common = last.prefix.bytes().zip(text).take_while(|(a, b)| a == *b).count();
                (globs, text) = (before, text.get(..common)?);
                if common == last.prefix.len() {
                    return Some(last);
                }
            }
            None
        })
    }
}
