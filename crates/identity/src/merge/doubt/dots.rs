//! A set of dots that takes a bit for each where they follow each other, as those of a busy author
//! do.
//!
//! **Invariants.** Equal sets are equal values: no word is without a bit, and one word is never
//! kept as a tree.
//!
//! **Must not know:** what the dots are of.

use std::{collections::BTreeMap, ops::RangeInclusive};

use crdt::{Name, NodeId, steps};

const BITS: u64 = u64::BITS as u64;

/// A node, and which of its runs of [`BITS`] seqs.
type Place = (NodeId, u64);

/// A word of bits for each place that has any.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) enum Dots {
    #[default]
    None,
    One(Place, u64),
    Many(BTreeMap<Place, u64>),
}

/// Where a dot's bit is, and the bit.
fn split((node, seq): Name) -> (Place, u64) {
    ((node, seq / BITS), 1 << (seq % BITS))
}

impl Dots {
    pub(super) fn insert(&mut self, dot: Name) {
        let (place, bit) = split(dot);
        match self {
            Self::None => *self = Self::One(place, bit),
            Self::One(its, word) if *its == place => *word |= bit,
            Self::One(its, word) => *self = Self::Many([(*its, *word), (place, bit)].into()),
            Self::Many(words) => match words.last_entry() {
                Some(mut last) if *last.key() == place => *last.get_mut() |= bit,
                _ => *words.entry(place).or_default() |= bit,
            },
        }
    }

    pub(super) fn remove(&mut self, dot: Name) {
        let (place, bit) = split(dot);
        match self {
            Self::One(its, word) if (*its, *word) == (place, bit) => *self = Self::None,
            Self::One(its, word) if *its == place => *word &= !bit,
            Self::None | Self::One(..) => {}
            Self::Many(words) => {
                match words.get_mut(&place) {
                    Some(word) if *word == bit => _ = words.remove(&place),
                    Some(word) => *word &= !bit,
                    None => {}
                }
                if words.len() == 1 {
                    *self =
                        words.pop_first().map_or(Self::None, |(its, word)| Self::One(its, word));
                }
            }
        }
    }

    /// Those from one to another, which does not sort before it, in order.
    pub(super) fn range(
        &self,
        dots: RangeInclusive<Name>,
    ) -> impl DoubleEndedIterator<Item = Name> + use<'_> {
        let (one, many) = match self {
            Self::None => (None, None),
            Self::One(place, word) => (Some((place, word)), None),
            Self::Many(words) => {
                (None, Some(words.range(split(*dots.start()).0..=split(*dots.end()).0)))
            }
        };
        let words = one.into_iter().chain(many.into_iter().flatten());
        let all = words.flat_map(|(&(node, run), &word)| {
            let bits = u64::from(word.trailing_zeros())..BITS - u64::from(word.leading_zeros());
            bits.filter(move |bit| word >> bit & 1 == 1).map(move |bit| (node, run * BITS + bit))
        });
        all.filter(move |dot| dots.contains(dot)).inspect(steps::visit)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn it_is_the_set_of_what_was_added_and_not_removed_and_equal_sets_are_equal_values() {
        let all =
            [(1, 1), (1, 63), (1, 64), (2, 1), (2, u64::MAX)].map(|(n, seq)| (NodeId(n), seq));
        for history in 0..10_usize.pow(4) {
            let (mut dots, mut set) = (Dots::default(), BTreeSet::new());
            for step in [1, 10, 100, 1_000].map(|place| history / place % 10) {
                let dot = *all.get(step / 2).unwrap();
                if step % 2 == 0 {
                    dots.insert(dot);
                    set.insert(dot);
                } else {
                    dots.remove(dot);
                    set.remove(&dot);
                }
            }
            for (at, first) in all.iter().enumerate() {
                for range in all.iter().skip(at).map(|last| *first..=*last) {
                    let wanted = set.range(range.clone()).copied();
                    assert!(dots.range(range.clone()).eq(wanted.clone()), "{history}");
                    assert!(dots.range(range).rev().eq(wanted.rev()), "{history}");
                }
            }
            let mut again = Dots::default();
            set.iter().for_each(|dot| again.insert(*dot));
            assert_eq!(dots, again, "{history}");
        }
    }
}
