//! Reads a Callgrind dump into the cost of one call and its inclusive profile.
//!
//! **Invariants.** A dump that is cut off, or whose lines do not add up to its total, is refused.

use std::{collections::BTreeMap, fmt};

use serde::{Deserialize, Serialize};

use crate::error::Error;

/// The allocator's entry points. They are C functions, so Rust's optimizer cannot inline them.
const ALLOCATORS: &[&str] = &[
    "mi_malloc",
    "mi_malloc_aligned",
    "mi_wmalloc_small",
    "mi_zalloc",
    "mi_zalloc_aligned",
    "mi_wzalloc_small",
    "mi_realloc",
    "mi_realloc_aligned",
];
/// The methods of the task that owns the node. The costliest one contains the others.
const NODE_TASK: &str = "<server::engine::handle::task::Task>::";
/// Runs once for each transaction that arrives.
const DECODE: &str = "wire::transaction::decode";
const ARRIVALS_MAX: f64 = 1.1;
const SHARE_MIN: f64 = 0.003;

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Cost {
    pub(super) instructions: f64,
    pub(super) allocations: f64,
}

/// All counts are for one call.
#[derive(Debug, Serialize)]
pub(super) struct Profile {
    #[serde(flatten)]
    pub(super) cost: Cost,
    pub(super) node_task_share: f64,
    /// The costliest is first. Callgrind marks a function that runs inside itself with `'2`.
    functions: Vec<Function>,
}

#[derive(Debug, Serialize)]
struct Function {
    name: String,
    inclusive: f64,
    own: f64,
    calls: f64,
}

#[derive(Default)]
struct Counts {
    own: u64,
    callees: u64,
    calls: u64,
}

#[derive(Default)]
struct Parser<'a> {
    /// A name appears once, and later lines have only its number.
    names: BTreeMap<&'a str, &'a str>,
    counts: BTreeMap<&'a str, Counts>,
    function: Option<&'a str>,
    callee: Option<&'a str>,
    /// True if the next cost is the callee's.
    in_call: bool,
    total: Option<u64>,
}

impl Profile {
    pub(super) fn parse(dump: &str, calls: u64) -> Result<Self, Error> {
        let mut parser = Parser::default();
        for line in dump.lines() {
            parser.read(line).ok_or_else(|| Error::Profile(format!("has the line `{line}`")))?;
        }
        let total: u64 = parser.counts.values().map(|counts| counts.own).sum();
        if parser.total != Some(total) {
            return Err(Error::Profile("does not add up to its total".to_owned()));
        }
        let allocators = ALLOCATORS.iter().filter_map(|name| parser.counts.get(name));
        let allocations = allocators.map(|counts| counts.calls).sum();
        if allocations < 2 * calls {
            let cause = "the binary needs symbols, or the allocator has new entry points";
            return Err(Error::Profile(format!("has under two allocations a call: {cause}")));
        }
        let each = |count: u64| count as f64 / calls as f64;
        let cost = Cost { instructions: each(total), allocations: each(allocations) };
        let function = |(name, Counts { own, callees, calls }): (&str, Counts)| Function {
            name: name.to_owned(),
            inclusive: each(own + callees),
            own: each(own),
            calls: each(calls),
        };
        let mut functions: Vec<_> = parser.counts.into_iter().map(function).collect();
        functions.sort_by(|a, b| b.inclusive.total_cmp(&a.inclusive));
        let task = functions.iter().find(|function| function.name.starts_with(NODE_TASK));
        let node_task_share = task.map_or(0.0, |task| task.inclusive / cost.instructions);
        functions.retain(|function| function.inclusive > cost.instructions * SHARE_MIN);
        Ok(Self { cost, node_task_share, functions })
    }

    /// Returns true if the node received more transactions than there were calls.
    pub(super) fn has_resends(&self) -> bool {
        self.functions.iter().any(|it| it.name == DECODE && it.calls > ARRIVALS_MAX)
    }

    /// Shows the functions above a share of the instructions.
    pub(super) fn above(&self, share_min: f64) -> impl fmt::Display {
        fmt::from_fn(move |f| {
            let Cost { instructions, allocations } = self.cost;
            write!(f, "{instructions:.0} instructions, {allocations:.1} allocations, ")?;
            writeln!(f, "{:.0}% in the node's task", self.node_task_share * 100.0)?;
            writeln!(f, "inclusive  share     self    calls")?;
            for Function { name, inclusive, own, calls } in &self.functions {
                let percent = inclusive / instructions * 100.0;
                if percent > share_min * 100.0 {
                    writeln!(f, "{inclusive:9.0} {percent:5.1}% {own:8.0} {calls:8.2}  {name}")?;
                }
            }
            Ok(())
        })
    }
}

impl<'a> Parser<'a> {
    /// Returns `None` for a line that it cannot read.
    fn read(&mut self, line: &'a str) -> Option<()> {
        if line.starts_with(|first| matches!(first, '0'..='9' | '+' | '-' | '*')) {
            // Callgrind leaves out a cost of zero.
            let cost: u64 = line.split_whitespace().nth(1).unwrap_or("0").parse().ok()?;
            let counts = self.counts.entry(self.function?).or_default();
            if !std::mem::take(&mut self.in_call) {
                counts.own += cost;
            } else if self.callee != self.function {
                counts.callees += cost;
            }
        } else if let Some(text) = line.strip_prefix("fn=") {
            self.function = Some(self.name(text)?);
        } else if let Some(text) = line.strip_prefix("cfn=") {
            self.callee = Some(self.name(text)?);
        } else if let Some(text) = line.strip_prefix("calls=") {
            let calls: u64 = text.split(' ').next()?.parse().ok()?;
            self.counts.entry(self.callee?).or_default().calls += calls;
            self.in_call = true;
        } else if let Some(text) = line.strip_prefix("totals: ") {
            self.total = Some(text.parse().ok()?);
        }
        Some(())
    }

    fn name(&mut self, text: &'a str) -> Option<&'a str> {
        let Some((number, name)) = text.split_once(' ') else {
            return self.names.get(text).copied();
        };
        self.names.insert(number, name);
        Some(name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DUMP: &str = "events: Ir\nfl=(1) ???\n\
        fn=(1) <A as B>::main\n0 398\n\
        cfn=(2) <server::engine::handle::task::Task>::run\ncalls=2 0\n0 600\n\
        cfn=(3) not_counted\ncalls=2 0\n0\n\n\
        fn=(2)\n+3 300\ncfn=(4) mi_malloc_aligned\ncalls=6 0\n* 200\n-1 100\n\
        cfn=(2)\ncalls=2 0\n0 50\n\n\
        fn=(4)\n0 200\nfn=(5) small\n0 2\n\ntotals: 1000\n";

    #[test]
    fn a_function_includes_its_callees_and_itself_once() {
        let text = Profile::parse(DUMP, 2).unwrap().above(0.0).to_string();
        let expected = [
            "500 instructions, 3.0 allocations, 60% in the node's task",
            "inclusive  share     self    calls",
            "      499  99.8%      199     0.00  <A as B>::main",
            "      300  60.0%      200     2.00  <server::engine::handle::task::Task>::run",
            "      100  20.0%      100     3.00  mi_malloc_aligned",
        ];
        assert_eq!(Vec::from_iter(text.lines()), expected);
    }

    #[test]
    fn a_transaction_that_arrives_twice_is_a_resend() {
        let dump = DUMP.replace("<server::engine::handle::task::Task>::run", DECODE);
        assert!(Profile::parse(&dump, 2).unwrap().has_resends());
        let once = dump.replace("cfn=(2)\ncalls=2", "cfn=(2)\ncalls=0");
        assert!(!Profile::parse(&once, 2).unwrap().has_resends());
    }

    #[test]
    fn a_damaged_dump_is_refused() {
        for (from, to, reason) in [
            ("totals: 1000", "", "does not add up"),
            ("0 398", "0 397", "does not add up"),
            ("0 398", "0 many", "`0 many`"),
            ("\nfn=(4)", "\nfn=(9)", "`fn=(9)`"),
            ("mi_malloc_aligned", "0x1234", "needs symbols"),
            ("calls=6", "calls=3", "new entry points"),
        ] {
            let error = Profile::parse(&DUMP.replace(from, to), 2).unwrap_err().to_string();
            assert!(error.contains(reason), "{error}");
        }
    }
}
