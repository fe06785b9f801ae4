//! Reading ahead: a snapshot is read and checked on a thread of its own, which takes nothing from
//! who makes sense of its bytes.
//!
//! **Invariants.** Pieces come in order. The thread has ended when the reading has.
//!
//! **Must not know:** what the bytes are, how they are checked.

use std::{panic, sync::mpsc, thread};

use crate::Error;

/// Pieces that are read and not yet taken, at most.
const AHEAD_MAX: usize = 32;

/// Gives `each` what `read` gives, until that is empty.
pub(crate) fn read_ahead<E: From<Error>>(
    mut read: impl FnMut() -> Result<Vec<u8>, Error> + Send,
    mut each: impl FnMut(&[u8]) -> Result<(), E>,
) -> Result<(), E> {
    let (ahead, pieces) = mpsc::sync_channel(AHEAD_MAX);
    let read_all = move || loop {
        let piece = read()?;
        // Who takes no more has an error of its own to tell.
        if piece.is_empty() || ahead.send(piece).is_err() {
            return Ok::<_, Error>(());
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
    fn pieces_come_in_order() {
        let mut pieces = (0..200_u8).map(|byte| vec![byte; 3]);
        let all: Vec<u8> = pieces.clone().flatten().collect();
        let mut taken = Vec::<u8>::new();
        let take = |piece: &[u8]| {
            taken.extend(piece);
            Ok::<_, Error>(())
        };
        read_ahead(|| Ok(pieces.next().unwrap_or_default()), take).unwrap();
        assert_eq!(taken, all);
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
