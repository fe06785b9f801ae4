//! Reports progress on standard error, in whole lines that also suit a log file.

use std::{
    io::{self, Read, Write as _},
    time::{Duration, Instant},
};

pub(super) const REPORT_EVERY: Duration = Duration::from_secs(1);

/// Prints one line.
pub(in crate::commands) fn say(line: &str) {
    // A closed standard error must not fail a restore.
    let _closed = writeln!(io::stderr().lock(), "{line}");
}

/// Counts the bytes of one step.
pub(super) struct Progress {
    step: &'static str,
    bytes: u64,
    /// The expected number of bytes, or 0 if it is unknown.
    pub(super) total_bytes: u64,
    reported: Instant,
}

impl Progress {
    pub(super) fn start(step: &'static str) -> Self {
        say(step);
        Self { step, bytes: 0, total_bytes: 0, reported: Instant::now() }
    }

    pub(super) fn add(&mut self, bytes: usize) {
        self.bytes += bytes as u64;
        if self.reported.elapsed() >= REPORT_EVERY {
            self.reported = Instant::now();
            let percent = self.bytes.saturating_mul(100).checked_div(self.total_bytes);
            let percent = percent.map(|percent| format!(" ({}%)", percent.min(100)));
            say(&format!("{}: {} MiB{}", self.step, self.bytes >> 20, percent.unwrap_or_default()));
        }
    }
}

/// A reader that reports its progress.
pub(super) struct Reporting<R>(pub(super) R, pub(super) Progress);

impl<R: Read> Read for Reporting<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read(buffer).inspect(|bytes| self.1.add(*bytes))
    }
}
