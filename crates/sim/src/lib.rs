//! Deterministic simulation of a cluster of real [`node::Node`]s.
//!
//! A seed generates a [`Plan`] of client calls and faults: crashes with torn writes, partitions,
//! broken, duplicated and delayed streams, clock jumps, slow disks, upgrades and membership
//! changes. The simulator runs the plan, ends all faults and requires the cluster to converge. It
//! then corrupts one host's state and requires convergence again. The [`invariants`] observe the
//! run. A plan that violates one is shrunk to a one-line regression test.
//!
//! **Invariants.** Equal plans give equal runs, on every machine.
//!
//! **Must not know:** sockets, disks, clocks, threads.
//!
//! Start reading at [`run`].

mod authority;
mod counts;
mod damage;
pub mod direction;
mod disk;
mod effects;
pub mod fact;
pub mod fleet;
mod forgery;
pub mod history;
pub mod host;
pub mod invariants;
pub mod load;
mod membership;
mod network;
mod outages;
pub mod plan;
pub mod release;
pub mod rng;
mod shrink;
mod snapshots;
mod world;

use std::panic::{AssertUnwindSafe, catch_unwind};

pub use counts::Counts;
pub use fact::Violation;
pub use history::History;
pub use outages::Choice;
pub use plan::Plan;
pub use shrink::shrink;
pub use world::World;

/// How a run went.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Run {
    /// Whether everything held.
    pub outcome: Result<(), Violation>,
    /// Milliseconds of the cluster's own time.
    pub elapsed_ms: u64,
    /// What was done.
    pub counts: Counts,
    /// Equal for equal runs.
    pub trace: u64,
}

/// Carries a plan out. A panic is a violation, too.
pub fn run(plan: &Plan) -> Run {
    run_told(plan, History::default()).0
}

/// As [`run`]; what happened is told to `history`.
pub fn run_told(plan: &Plan, history: History) -> (Run, History) {
    let mut world = World::new(plan);
    world.history = history;
    let outcome = catch_unwind(AssertUnwindSafe(|| world.run())).unwrap_or_else(|_panic| {
        let what = "see above".to_owned();
        Err(Violation { invariant: "nothing panics", what, at_ms: world.elapsed_ms() })
    });
    let (elapsed_ms, counts, trace) = (world.elapsed_ms(), world.counts, world.trace());
    (Run { outcome, elapsed_ms, counts, trace }, world.history)
}
