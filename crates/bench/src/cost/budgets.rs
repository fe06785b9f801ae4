//! The recorded cost of each row, and the rule that fails a run.

use std::{collections::BTreeMap, fmt, path::Path};

use serde::Deserialize;

use super::profile::Cost;
use crate::error::Error;

const EXCESS_PERCENT_MAX: f64 = 5.0;

#[derive(Debug, Deserialize)]
#[serde(transparent)]
pub(super) struct Budgets(BTreeMap<String, Cost>);

impl Budgets {
    pub(super) fn read(path: &Path) -> Result<Self, Error> {
        let text = std::fs::read_to_string(path);
        let text = text.map_err(|error| Error::Io("read the budgets", error))?;
        toml::from_str(&text).map_err(|error| Error::Description(path.into(), error.to_string()))
    }

    /// Replaces the budgets of these rows.
    pub(super) fn with<'a>(mut self, costs: impl IntoIterator<Item = (&'a str, Cost)>) -> Self {
        self.0.extend(costs.into_iter().map(|(row, cost)| (row.to_owned(), cost)));
        self
    }

    /// Returns each reason for which the row fails.
    pub(super) fn check(&self, row: &str, cost: Cost) -> Vec<String> {
        let Some(budget) = self.0.get(row) else { return vec![format!("`{row}` has no budget")] };
        let excess = |(unit, count, budget): (&str, f64, f64)| {
            let fits = count * 100.0 <= budget * (100.0 + EXCESS_PERCENT_MAX);
            (!fits).then(|| format!("`{row}` takes {count:.1} {unit}, with a budget of {budget}"))
        };
        let counts = [
            ("instructions", cost.instructions, budget.instructions),
            ("allocations", cost.allocations, budget.allocations),
        ];
        counts.into_iter().filter_map(excess).collect()
    }
}

impl fmt::Display for Budgets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "# One call in a dist build for x86-64. Renew: tests/soak cost --record")?;
        for (row, Cost { instructions, allocations }) in &self.0 {
            write!(f, "{row} = {{ instructions = {instructions:.0}, ")?;
            writeln!(f, "allocations = {allocations:.2} }}")?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use clap::ValueEnum as _;

    use super::{super::Call, *};

    #[test]
    fn a_row_fails_above_five_percent_or_without_a_budget() {
        let check = |row, instructions, allocations| {
            budgets().check(row, Cost { instructions, allocations }).join("; ")
        };
        assert_eq!(check("a", 1.0, 1.0), "");
        assert_eq!(check("a", 105.0, 21.0), "");
        assert_eq!(check("a", 105.1, 21.0), "`a` takes 105.1 instructions, with a budget of 100");
        assert_eq!(check("a", 105.0, 21.1), "`a` takes 21.1 allocations, with a budget of 20");
        assert_eq!(check("b", 1.0, 1.0), "`b` has no budget");
        assert_ne!(check("a", f64::NAN, 1.0), "");
    }

    #[test]
    fn recording_a_row_keeps_the_others() {
        let cost = Cost { instructions: 7.0, allocations: 0.25 };
        let Budgets(read) = toml::from_str(&budgets().with([("b", cost)]).to_string()).unwrap();
        assert_eq!([read["a"], read["b"]], [budgets().0["a"], cost]);
    }

    #[test]
    fn each_row_has_a_recorded_budget() {
        let Budgets(recorded) = toml::from_str(include_str!("../../budgets.toml")).unwrap();
        let mut rows: Vec<_> = Call::value_variants().iter().map(|call| call.name()).collect();
        rows.sort();
        assert_eq!(Vec::from_iter(recorded.into_keys()), rows);
    }

    fn budgets() -> Budgets {
        toml::from_str("a = { instructions = 100, allocations = 20 }").unwrap()
    }
}
