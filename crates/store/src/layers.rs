//! sled, and before it what was committed since something went into it last.
//!
//! **Invariants.** What is read is what sled would have if every commit had gone into it at once,
//! also while they do.
//!
//! **Must not know:** which records follow which, where commits are durable meanwhile.

use std::ops::{Bound, ControlFlow, Range};

use crate::{
    Error,
    engine::Engine,
    records::{Changes, Records},
};

/// Sled is given the commits once more than these wait. Reads look at them first; 128 take it a
/// millisecond.
const COMMITS_MAX: usize = 128;
/// Or once more bytes of keys and values than these wait.
pub(crate) const BYTES_MAX: usize = 1 << 20;

/// The two layers.
pub(crate) struct Layers<R = Engine> {
    below: R,
    waiting: Changes,
    commits: usize,
    bytes: usize,
}

impl<R: Records> Layers<R> {
    /// Nothing waits.
    pub(crate) fn new(below: R) -> Self {
        Self { below, waiting: Changes::default(), commits: 0, bytes: 0 }
    }

    /// Whether what waits is to go into sled before the next commit.
    pub(crate) fn are_full(&self) -> bool {
        self.commits > COMMITS_MAX || self.bytes > BYTES_MAX
    }

    /// Adds a commit's changes.
    pub(crate) fn add(&mut self, changes: Changes) {
        self.commits += 1;
        self.bytes += changes.bytes();
        self.waiting.0.extend(changes.0);
    }

    /// Whether everything is in sled.
    pub(crate) fn are_settled(&self) -> bool {
        self.commits == 0
    }

    /// What waits went into sled.
    pub(crate) fn settled(&mut self) {
        (self.waiting, self.commits, self.bytes) = (Changes::default(), 0, 0);
    }
}

impl Layers {
    /// Brings what waits into sled and onto the disk. Readers go on meanwhile.
    pub(crate) fn settle(&self) -> Result<(), Error> {
        self.below.apply(&self.waiting)
    }
}

impl<R: Records> Records for Layers<R> {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Error> {
        match self.waiting.0.get(key) {
            Some(value) => Ok(value.clone()),
            None => self.below.get(key),
        }
    }

    fn key_before(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Error> {
        let before = (Bound::Unbounded, Bound::Excluded(key));
        let mut waiting = self.waiting.0.range::<[u8], _>(before).rev();
        let waiting = waiting.find(|(_, value)| value.is_some()).map(|(key, _)| key.clone());
        let mut below = self.below.key_before(key)?;
        while let Some(found) = &below
            && below > waiting
            && self.waiting.0.get(found) == Some(&None)
        {
            below = self.below.key_before(found)?;
        }
        Ok(below.max(waiting))
    }

    fn walk_until(
        &self,
        range: Range<Vec<u8>>,
        mut each: impl FnMut(&[u8], &[u8]) -> Result<ControlFlow<()>, Error>,
    ) -> Result<(), Error> {
        let mut waiting = self.waiting.0.range(range.clone()).peekable();
        let mut ended = false;
        self.below.walk_until(range, |key, value| {
            while let Some((before, changed)) = waiting.next_if(|(next, _)| next.as_slice() < key) {
                if let Some(changed) = changed
                    && each(before, changed)?.is_break()
                {
                    ended = true;
                    return Ok(ControlFlow::Break(()));
                }
            }
            let flow = match waiting.next_if(|(next, _)| next.as_slice() == key) {
                Some((_, Some(changed))) => each(key, changed)?,
                Some((_, None)) => ControlFlow::Continue(()),
                None => each(key, value)?,
            };
            ended = flow.is_break();
            Ok(flow)
        })?;
        for (key, changed) in waiting.take_while(|_| !ended) {
            if let Some(changed) = changed
                && each(key, changed)?.is_break()
            {
                break;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::memory::Memory;

    /// Every way to have three keys below and change them above, read in every way.
    #[test]
    fn what_waits_is_read_as_if_it_were_below() {
        for case in 0..6_u32.pow(3) {
            let (mut below, mut waiting) = (Memory::default(), Changes::default());
            let mut expected = Memory::default();
            for key in 1..=3_u8 {
                let way = case / 6_u32.pow(u32::from(key) - 1) % 6;
                let (is_below, change) = (way < 3, way % 3);
                if is_below {
                    below.0.insert(vec![key], vec![0]);
                }
                match change {
                    0 => waiting.remove([key]),
                    1 => waiting.insert([key], [1]),
                    _ => {}
                }
                match (is_below, change) {
                    (_, 1) => drop(expected.0.insert(vec![key], vec![1])),
                    (true, 2) => drop(expected.0.insert(vec![key], vec![0])),
                    _ => {}
                }
            }
            let mut layers = Layers::new(below);
            layers.add(waiting);
            for key in 0..=4 {
                let key = [key];
                assert_eq!(layers.get(&key).unwrap(), expected.get(&key).unwrap(), "{case}");
                let before = expected.key_before(&key).unwrap();
                assert_eq!(layers.key_before(&key).unwrap(), before, "{case}");
                for most in 1..=3 {
                    assert_eq!(walk(&layers, key, most), walk(&expected, key, most), "{case}");
                }
            }
        }
    }

    /// The first so many keys and values from this one on.
    fn walk(records: &impl Records, from: [u8; 1], most: usize) -> Vec<(Vec<u8>, Vec<u8>)> {
        let mut found = Vec::new();
        let each = |key: &[u8], value: &[u8]| {
            found.push((key.to_vec(), value.to_vec()));
            Ok(if found.len() == most { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
        };
        records.walk_until(from.to_vec()..vec![5], each).unwrap();
        found
    }
}
