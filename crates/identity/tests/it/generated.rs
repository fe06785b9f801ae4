//! Previews, findings and the authorizer on generated accounts, against real calls.
//!
//! The oracles use nothing of `identity::analysis`. `WRIT_ACCOUNTS_FROM` is the first seed. A
//! failure prints its seed, and the calls that built the account.

mod authorizer;
mod cases;
mod coverage;
mod doors;
mod escalations;
mod gains;
pub(crate) mod grammar;
mod lists;
mod previews;
mod sequences;
mod store;

use std::{collections::BTreeMap, io::Write as _};

/// A sweep ends after so many failed accounts.
const FAILURES_MAX: usize = 8;

/// The number of times that each thing happened.
#[derive(Debug, Default)]
struct Tally(BTreeMap<String, u64>);

impl Tally {
    fn add(&mut self, label: &str) {
        *self.0.entry(label.to_owned()).or_default() += 1;
    }

    fn of(&self, label: &str) -> u64 {
        self.0.get(label).copied().unwrap_or_default()
    }
}

/// Runs one account after another, until the tally has `count` of `unit`.
fn sweep(count: u64, unit: &str, run: fn(u64, &mut Tally) -> Result<(), String>) -> Tally {
    let (mut tally, mut failures) = (Tally::default(), Vec::new());
    let mut seed = setting("WRIT_ACCOUNTS_FROM", 0);
    while tally.of(unit) < count && failures.len() < FAILURES_MAX {
        failures.extend(run(seed, &mut tally).err().map(|text| format!("seed {seed}: {text}")));
        seed += 1;
    }
    writeln!(std::io::stderr().lock(), "{} {unit}: {:?}", tally.of(unit), tally.0).unwrap();
    assert!(failures.is_empty(), "{}", failures.join("\n\n"));
    tally
}

fn setting(name: &str, default: u64) -> u64 {
    std::env::var(name).map_or(default, |text| text.parse().unwrap())
}
