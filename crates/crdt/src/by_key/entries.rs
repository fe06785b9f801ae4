//! The entries of one group of keys, sorted by the rest of their keys.
//!
//! **Invariants.** No piece is empty, or longer than [`PIECE_MAX`] between two changes. So an
//! insertion moves few entries, however many tombstones an outage leaves in a group.

use std::{collections::BTreeSet, fmt, mem, slice};

use super::Blank;
use crate::Value;

/// Entries of a group that takes no more room than it needs.
const SMALL_GROUP: usize = 16;
const PIECE_MAX: usize = 128;

#[derive(Clone, Debug)]
pub(super) struct Entry<V> {
    /// The rest of the key.
    pub(super) rest: Value,
    pub(super) value: V,
}

#[derive(Clone)]
pub(super) enum Entries<V> {
    Few(Vec<Entry<V>>),
    Many(Box<Pieces<V>>),
}

#[derive(Clone)]
pub(super) struct Pieces<V> {
    pieces: Vec<Vec<Entry<V>>>,
    len: usize,
    /// The entries whose value [is listed](Blank::is_listed).
    listed: BTreeSet<Value>,
}

/// Omits the pieces, which depend on the order of the changes.
impl<V: fmt::Debug> fmt::Debug for Entries<V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.iter()).finish()
    }
}

impl<V> Default for Entries<V> {
    fn default() -> Self {
        Self::Few(Vec::new())
    }
}

/// The entries must be sorted.
impl<V: Blank> From<Vec<Entry<V>>> for Entries<V> {
    fn from(all: Vec<Entry<V>>) -> Self {
        let len = all.len();
        if len <= PIECE_MAX {
            return Self::Few(all);
        }
        let listed = all.iter().filter(|it| it.value.is_listed()).map(|it| it.rest.clone());
        let (listed, mut all) = (listed.collect(), all.into_iter());
        let piece = |_| all.by_ref().take(PIECE_MAX / 2).collect();
        let pieces = (0..len.div_ceil(PIECE_MAX / 2)).map(piece).collect();
        Self::Many(Box::new(Pieces { pieces, len, listed }))
    }
}

impl<V> Entries<V> {
    pub(super) fn len(&self) -> usize {
        match self {
            Self::Few(few) => few.len(),
            Self::Many(many) => many.len,
        }
    }

    /// Returns the pieces, from the one that would hold `rest` on.
    #[inline]
    fn pieces_from(&self, rest: &[u8]) -> &[Vec<Entry<V>>] {
        match self {
            Self::Few(few) => slice::from_ref(few),
            Self::Many(many) => many.pieces.get(many.place(rest)..).unwrap_or_default(),
        }
    }

    #[inline]
    pub(super) fn get(&self, rest: &[u8]) -> Option<&V> {
        self.entry(rest).map(|entry| &entry.value)
    }

    #[inline]
    fn entry(&self, rest: &[u8]) -> Option<&Entry<V>> {
        let piece = self.pieces_from(rest).first()?;
        piece.get(find(piece, rest).ok()?)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Entry<V>> {
        self.pieces_from(&[]).iter().flatten()
    }

    /// Returns the entries whose rest sorts behind this one.
    pub(super) fn after<'a>(
        &'a self,
        rest: &[u8],
    ) -> impl Iterator<Item = &'a Entry<V>> + use<'a, V> {
        let pieces = self.pieces_from(rest);
        let skipped = pieces.first().map_or(0, |it| it.partition_point(|one| *one.rest <= *rest));
        pieces.iter().flatten().skip(skipped)
    }

    /// Returns the entries whose rest begins with `start`, in runs.
    pub(super) fn beginning(&self, start: Value) -> impl Iterator<Item = &[Entry<V>]> {
        let pieces = self.pieces_from(&start).iter().enumerate();
        pieces.map_while(move |(number, piece)| {
            let from = piece.partition_point(|entry| entry.rest < start);
            let run = piece.get(from..)?;
            let run = run.get(..run.partition_point(|entry| entry.rest.starts_with(&start)))?;
            (number == 0 || !run.is_empty()).then_some(run)
        })
    }
}

impl<V: Blank> Entries<V> {
    /// Returns the listed entries whose rest begins with `start`.
    pub(super) fn listed(&self, start: &[u8]) -> Vec<&Entry<V>> {
        let Self::Many(many) = self else {
            let all = self.beginning(start.into()).flatten();
            return all.filter(|entry| entry.value.is_listed()).collect();
        };
        let rests = many.listed.range(Value::from(start)..).take_while(|it| it.starts_with(start));
        rests.filter_map(|rest| self.entry(rest)).collect()
    }

    /// Changes one value. A new entry reserves room for so many `more`. An entry that becomes blank
    /// may stay until [`Self::tidy`], and `first_blank` is no later than its position.
    #[inline]
    pub(super) fn update<R>(
        &mut self,
        rest: &[u8],
        (more, first_blank): (usize, &mut usize),
        update: impl FnOnce(&mut V) -> R,
    ) -> R {
        match self {
            Self::Few(few) => update_in(few, rest, (more, first_blank), update),
            Self::Many(many) => many.update(rest, update),
        }
    }

    /// Ends a series of updates.
    pub(super) fn tidy(&mut self, first_blank: usize) {
        match self {
            Self::Few(few) => {
                remove_blanks(few, first_blank);
                // Most groups have all their entries at once, and few: no room is left for more.
                few.shrink_to(if few.len() < SMALL_GROUP { 0 } else { 2 * few.len() });
                if few.len() > PIECE_MAX {
                    *self = mem::take(few).into();
                }
            }
            Self::Many(many) if many.len <= PIECE_MAX / 2 => {
                *self = Self::Few(mem::take(&mut many.pieces).into_iter().flatten().collect());
            }
            Self::Many(_) => {}
        }
    }
}

impl<V> Pieces<V> {
    /// Returns the position of the last piece that begins at or before `rest`, or else 0.
    fn place(&self, rest: &[u8]) -> usize {
        let begins_before =
            |piece: &Vec<Entry<V>>| piece.first().is_some_and(|it| *it.rest <= *rest);
        self.pieces.partition_point(begins_before).saturating_sub(1)
    }

    fn update<R>(&mut self, rest: &[u8], update: impl FnOnce(&mut V) -> R) -> R
    where
        V: Blank,
    {
        let (at, mut first_blank, mut piece) = (self.place(rest), usize::MAX, Vec::new());
        // A series of updates can remove the last piece.
        if self.pieces.is_empty() {
            self.pieces.push(Vec::new());
        }
        let piece = self.pieces.get_mut(at).unwrap_or(&mut piece);
        self.len -= piece.len();
        let result = update_in(piece, rest, (0, &mut first_blank), |value| {
            let (was_listed, result) = (value.is_listed(), update(value));
            match (was_listed, value.is_listed()) {
                (false, true) => _ = self.listed.insert(rest.into()),
                (true, false) => _ = self.listed.remove(&rest.into()),
                (false, false) | (true, true) => {}
            }
            result
        });
        remove_blanks(piece, first_blank);
        self.len += piece.len();
        if piece.is_empty() {
            self.pieces.remove(at);
        } else if piece.len() > PIECE_MAX {
            let second = piece.split_off(PIECE_MAX / 2);
            piece.shrink_to_fit();
            self.pieces.insert(at + 1, second);
        }
        result
    }
}

fn find<V>(entries: &[Entry<V>], rest: &[u8]) -> Result<usize, usize> {
    // The rest of most keys is one byte, so the first bytes save a call of `memcmp`.
    entries.binary_search_by(|entry| match (&*entry.rest, rest) {
        ([own], [other]) => own.cmp(other),
        (own, _) => own.first().cmp(&rest.first()).then_with(|| own.cmp(rest)),
    })
}

fn update_in<V: Blank, R>(
    entries: &mut Vec<Entry<V>>,
    rest: &[u8],
    (more, first_blank): (usize, &mut usize),
    update: impl FnOnce(&mut V) -> R,
) -> R {
    let (at, known) = match find(entries, rest) {
        Ok(at) => (at, entries.get_mut(at)),
        Err(at) => (at, None),
    };
    if let Some(Entry { rest: _, value }) = known {
        let result = update(value);
        if value.is_blank() {
            *first_blank = at.min(*first_blank);
        }
        return result;
    }
    let mut value = V::default();
    let result = update(&mut value);
    if !value.is_blank() {
        if entries.len() < SMALL_GROUP {
            entries.reserve_exact(1 + more);
        }
        entries.insert(at, Entry { rest: rest.into(), value });
    }
    result
}

fn remove_blanks<V: Blank>(entries: &mut Vec<Entry<V>>, first: usize) {
    if first < entries.len() {
        entries.extract_if(first.., |entry| entry.value.is_blank()).for_each(drop);
    }
}
