//! SHA-256, of snapshots above all: hundreds of megabytes that a node waits for when it starts.
//!
//! It is `ring`'s, which is nearly twice as fast as `sha2` where no instructions help.
//!
//! **Must not know:** what the bytes are, what hash they should have.

use std::{panic, sync::mpsc, thread};

use ring::digest::{Context, SHA256};

use crate::Error;

/// Pieces that are read and not yet taken, at most.
const AHEAD_MAX: usize = 32;

#[derive(Clone)]
pub(crate) struct Sha256(Context);

impl Sha256 {
    pub(crate) fn new() -> Self {
        Self(Context::new(&SHA256))
    }

    /// Of these, one after the other.
    pub(crate) fn of(parts: &[&[u8]]) -> [u8; 32] {
        let mut hash = Self::new();
        parts.iter().for_each(|part| hash.update(part));
        hash.finish()
    }

    pub(crate) fn update(&mut self, bytes: &[u8]) {
        self.0.update(bytes);
    }

    pub(crate) fn finish(self) -> [u8; 32] {
        self.0.finish().as_ref().try_into().expect("a SHA-256 has 32 bytes")
    }
}

/// Gives `each` what `read` gives, until that is empty; the hash of it all. Reading and hashing
/// have a thread of their own, so that they take nothing from who makes sense of the bytes.
pub(crate) fn read_ahead<E: From<Error>>(
    mut read: impl FnMut() -> Result<Vec<u8>, Error> + Send,
    mut each: impl FnMut(&[u8]) -> Result<(), E>,
) -> Result<[u8; 32], E> {
    let (ahead, pieces) = mpsc::sync_channel(AHEAD_MAX);
    let read_all = move || {
        let mut hash = Sha256::new();
        loop {
            let piece = read()?;
            hash.update(&piece);
            // Who takes no more has an error of its own to tell.
            if piece.is_empty() || ahead.send(piece).is_err() {
                return Ok::<_, Error>(hash.finish());
            }
        }
    };
    thread::scope(|scope| {
        let reader = thread::Builder::new().name("store-reader".to_owned());
        let reader = reader.spawn_scoped(scope, read_all).map_err(Error::io("starting to read"))?;
        pieces.into_iter().try_for_each(|piece| each(&piece))?;
        Ok(reader.join().unwrap_or_else(|panic| panic::resume_unwind(panic))?)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pieces_come_in_order_with_the_hash_of_all() {
        let mut pieces = (0..200_u8).map(|byte| vec![byte; 3]);
        let all: Vec<u8> = pieces.clone().flatten().collect();
        let mut taken = Vec::new();
        let take = |piece: &[u8]| {
            taken.extend(piece);
            Ok::<_, Error>(())
        };
        let hash = read_ahead(|| Ok(pieces.next().unwrap_or_default()), take).unwrap();
        assert_eq!((hash, taken), (Sha256::of(&[&all]), all));
    }

    #[test]
    fn an_error_of_either_side_ends_both() {
        let endless = || Ok(vec![1]);
        let refused = read_ahead(endless, |_| Err(Error::damaged("taken")));
        assert!(refused.unwrap_err().to_string().contains("taken"));
        let unread = read_ahead(|| Err(Error::damaged("read")), |_| Ok::<_, Error>(()));
        assert!(matches!(unread, Err(Error::Damaged { .. })));
    }
}
