//! Keeps the newest lines of the log in memory, for `writ doctor --bundle`.
//!
//! **Invariants.** The ring holds at most [`BYTES_MAX`]. It takes no line below `info`, because
//! such a line may hold a secret.

use std::{
    collections::VecDeque,
    io,
    sync::{Mutex, PoisonError},
};

use tracing::Level;
use tracing_subscriber::fmt::{MakeWriter, writer::MakeWriterExt as _};

const BYTES_MAX: usize = 512 << 10;
const LINE_BYTES_MAX: usize = 4 << 10;

/// A process has one log, so it has one ring.
static RING: Mutex<Ring> = Mutex::new(Ring { lines: VecDeque::new(), bytes: 0 });

/// Returns the lines, oldest first.
pub(crate) fn lines() -> Vec<String> {
    RING.lock().unwrap_or_else(PoisonError::into_inner).lines.iter().cloned().collect()
}

/// Returns the log's second destination.
pub(super) fn writer() -> impl for<'a> MakeWriter<'a> + Send + Sync + 'static {
    (|| Appender).with_max_level(Level::INFO)
}

/// The formatter passes each event in one write.
struct Appender;

impl io::Write for Appender {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        RING.lock().unwrap_or_else(PoisonError::into_inner).push(line);
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[derive(Default)]
struct Ring {
    lines: VecDeque<String>,
    bytes: usize,
}

impl Ring {
    fn push(&mut self, line: &[u8]) {
        let start = line.get(..LINE_BYTES_MAX).unwrap_or(line);
        let line = String::from_utf8_lossy(start.trim_ascii_end()).into_owned();
        self.bytes += line.len();
        self.lines.push_back(line);
        while self.bytes > BYTES_MAX
            && let Some(oldest) = self.lines.pop_front()
        {
            self.bytes -= oldest.len();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_line_is_cut_and_a_full_ring_drops_the_oldest() {
        let mut ring = Ring::default();
        for _ in 0..BYTES_MAX / LINE_BYTES_MAX {
            ring.push(&[b'a'; LINE_BYTES_MAX + 1]);
        }
        assert_eq!(ring.bytes, BYTES_MAX);
        ring.push(b"b\n");
        assert_eq!(ring.bytes, BYTES_MAX - LINE_BYTES_MAX + 1);
        assert_eq!(ring.lines.back().unwrap(), "b");
    }
}
