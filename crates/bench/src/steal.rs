//! When the host of a virtual machine ran something else on its CPUs (steal time, `proc_stat(5)`).
//!
//! On a busy host that, and nothing a node does, sets the slowest hundredth of all calls.
//!
//! **Invariants.** Whether a call was spared depends on when it ran, and on the system's counter.
//! Where there is no counter, nothing is stolen.
//!
//! **Must not know:** what is measured.

use std::{
    ops::Range,
    time::{Duration, Instant},
};

const READ_EVERY: Duration = Duration::from_millis(50);
/// Before and after a call. The counter moves once in 10 ms stolen, which may have been taken bit
/// by bit, and calls queue behind a stall.
const MARGIN: Duration = Duration::from_millis(200);

/// Readings of the counter, oldest first.
#[derive(Debug)]
pub(crate) struct Steal(Vec<(Instant, u64)>);

impl Steal {
    /// Reads the counter from now on, for calls that are answered until `end`.
    pub(crate) async fn watch(end: Instant) -> Self {
        let mut readings = Vec::new();
        loop {
            let text = std::fs::read_to_string("/proc/stat").unwrap_or_default();
            let now = Instant::now();
            readings.push((now, stolen(&text).unwrap_or_default()));
            if now >= end + MARGIN {
                return Self(readings);
            }
            tokio::time::sleep(READ_EVERY).await;
        }
    }

    /// Whether the counter stood still around a call, as far as it was read.
    pub(crate) fn spared(&self, call: &Range<Instant>) -> bool {
        let before = self.0.iter().rfind(|(at, _)| *at + MARGIN <= call.start).or(self.0.first());
        let after = self.0.iter().find(|(at, _)| *at >= call.end + MARGIN).or(self.0.last());
        before.zip(after).is_none_or(|((_, before), (_, after))| before == after)
    }
}

/// Of all CPUs together, in clock ticks: the eighth number of `/proc/stat`.
fn stolen(stat: &str) -> Option<u64> {
    stat.lines().next()?.split_whitespace().nth(8)?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_counter_is_that_of_all_cpus() {
        assert_eq!(stolen("cpu  1 2 3 4 5 6 7 80 9 10\ncpu0 1 2 3 4 5 6 7 30 9 10\n"), Some(80));
        assert_eq!(stolen(""), None);
    }

    #[test]
    fn a_call_is_spared_unless_time_was_stolen_during_it_or_within_the_margin() {
        let begin = Instant::now();
        let at = |ms| begin + Duration::from_millis(ms);
        let readings = (0..=2000).step_by(50).map(|ms| (at(ms), u64::from(ms > 1000)));
        let steal = Steal(readings.collect());
        for (sent, answered, spared) in [
            (0, 5, true),
            (795, 800, true),
            (795, 801, false),
            (100, 1900, false),
            (1249, 1255, false),
            (1250, 1255, true),
            (1990, 2500, true),
        ] {
            assert_eq!(steal.spared(&(at(sent)..at(answered))), spared, "{sent} to {answered}");
        }
    }
}
