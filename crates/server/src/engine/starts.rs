//! A writer's record of its starts, which shows whether its volume was rolled back.
//!
//! **Invariants.** A start is on disk before the writer makes a transaction. The record may
//! overstate the time of a start, but never understates it.

use std::{fs, path::Path};

use model::Timestamp;
use wire::{Message as _, v1};

use super::data_dir::{self, DataDirError};

/// Holds a `ListStartsReply`.
const FILE: &str = "starts.pb";
const STARTS_MAX: usize = 1000;

/// Records that the writer starts, and that its last transaction has sequence number `seq`.
pub(crate) fn record(data_dir: &Path, seq: u64, now: Timestamp) -> Result<(), DataDirError> {
    let mut starts = load(data_dir);
    add(&mut starts.starts, v1::WriterStart { seq, at_ms: now.ms() });
    data_dir::write(data_dir, FILE, &starts.encode_to_vec())
}

/// Returns the recorded starts, oldest first.
pub(crate) fn load(data_dir: &Path) -> v1::ListStartsReply {
    let bytes = fs::read(data_dir.join(FILE)).unwrap_or_default();
    v1::ListStartsReply::decode(bytes.as_slice()).unwrap_or_default()
}

/// Returns the sequence number that a writer went back to, if it started after `seen_at` without
/// the transaction `seen_seq`.
pub(crate) fn rollback(
    starts: &[v1::WriterStart],
    seen_seq: u64,
    seen_at: Timestamp,
) -> Option<u64> {
    let later = starts.iter().filter(|start| start.at_ms > seen_at.ms());
    later.map(|start| start.seq).min().filter(|seq| *seq < seen_seq)
}

fn add(starts: &mut Vec<v1::WriterStart>, start: v1::WriterStart) {
    let merge = |next: &v1::WriterStart, earlier: &mut v1::WriterStart| {
        earlier.at_ms = earlier.at_ms.max(next.at_ms);
    };
    match starts.last_mut() {
        Some(last) if last.seq == start.seq => merge(&start, last),
        Some(_) | None => starts.push(start),
    }
    if starts.len() > STARTS_MAX {
        let second = starts.remove(1);
        merge(&second, &mut starts[0]);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_later_start_without_a_seen_transaction_is_a_rollback() {
        let starts =
            [(0, 100), (7, 200), (20, 300)].map(|(seq, at_ms)| v1::WriterStart { seq, at_ms });
        let check = |seq, at_ms| rollback(&starts, seq, Timestamp::from_ms(at_ms));
        assert_eq!(check(7, 150), None);
        assert_eq!(check(8, 150), Some(7));
        assert_eq!(check(20, 250), None);
        assert_eq!(check(99, 300), None);
    }

    #[test]
    fn a_full_record_still_shows_its_oldest_rollbacks() {
        let mut starts = Vec::new();
        for seq in 0..2 * STARTS_MAX as u64 {
            add(&mut starts, v1::WriterStart { seq, at_ms: 10 * seq });
            add(&mut starts, v1::WriterStart { seq, at_ms: 10 * seq + 1 });
        }
        assert_eq!(starts.len(), STARTS_MAX);
        assert!(rollback(&starts, 6, Timestamp::from_ms(50)).is_some());
    }
}
