//! Runs simulations from seeds or plans, and shrinks the first one that fails.
//!
//! `cargo run --release -p sim -- --seeds 10000 --json` runs many seeds. `-- --seed N` runs one and
//! prints any violation with the shortest plan found to reproduce it. Add that line to
//! `crates/sim/plans`, which the tests run. `-- --plan FILE` runs a file of such plans.
//! `-- --fleet 100,1000` compares the nodes' work with these numbers of read replicas.
//!
//! **Must not know:** the simulation's internals.

use std::{
    io::Write as _,
    path::PathBuf,
    process::ExitCode,
    sync::{
        Mutex, PoisonError,
        atomic::{AtomicUsize, Ordering},
    },
    time::Instant,
};

use clap::Parser;
use mimalloc::MiMalloc;
use serde::Serialize;
use sim::{
    Choice, Counts, History, Plan, Violation,
    fleet::{self, Work},
    run, run_told, shrink,
};

/// As a node has it. With the system's, a fifth of a run's time is spent allocating.
#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

/// Runs deterministic cluster simulations, each defined by a seed or a plan.
#[derive(Debug, Parser)]
struct Arguments {
    /// Run only this seed.
    #[arg(long, conflicts_with_all = ["seeds", "from"])]
    seed: Option<u64>,
    /// Number of seeds to run.
    #[arg(long, default_value_t = 1_000)]
    seeds: u64,
    /// The first seed to run.
    #[arg(long, default_value_t = 1)]
    from: u64,
    /// Run the plans in this file, one per line, instead of seeds.
    #[arg(long, conflicts_with_all = ["seed", "seeds", "from"])]
    plan: Option<PathBuf>,
    /// Measure the work of each node with these numbers of read replicas, instead of seeds.
    #[arg(long, value_delimiter = ',')]
    #[arg(conflicts_with_all = ["seed", "seeds", "from", "plan", "json"])]
    fleet: Vec<usize>,
    /// Run the seeds with this choice for outages.
    #[arg(long, conflicts_with_all = ["plan", "fleet"])]
    choice: Option<Choice>,
    /// Number of simulations to run in parallel.
    #[arg(long, default_value_t = 1)]
    jobs: u64,
    /// Print the report as JSON.
    #[arg(long)]
    json: bool,
}

/// What came of all runs.
#[derive(Debug, Default, Serialize)]
struct Report {
    runs: usize,
    violations: Vec<Failure>,
    simulated_hours: f64,
    wall_seconds: f64,
    simulated_hours_per_wall_hour: f64,
    #[serde(flatten)]
    counts: Counts,
}

#[derive(Debug, Serialize)]
struct Failure {
    /// Which of all runs.
    run: usize,
    invariant: &'static str,
    what: String,
    replay: String,
}

/// What is run.
enum Runs {
    Seeds { from: u64, count: usize, choice: Option<Choice> },
    Plans { file: PathBuf, plans: Vec<Plan> },
}

impl Runs {
    fn of(arguments: &Arguments) -> Result<Self, String> {
        let Some(file) = arguments.plan.clone() else {
            let (from, count) =
                arguments.seed.map_or((arguments.from, arguments.seeds), |seed| (seed, 1));
            let count = usize::try_from(count).unwrap_or(usize::MAX);
            return Ok(Self::Seeds { from, count, choice: arguments.choice });
        };
        let failed = |error: &dyn std::fmt::Display| format!("`{}`: {error}", file.display());
        let text = std::fs::read_to_string(&file).map_err(|error| failed(&error))?;
        let plans = Plan::all_in(&text).map_err(|error| failed(&error))?;
        Ok(Self::Plans { file, plans })
    }

    fn count(&self) -> usize {
        match self {
            Self::Seeds { count, .. } => *count,
            Self::Plans { plans, .. } => plans.len(),
        }
    }

    fn plan(&self, run: usize) -> Plan {
        match self {
            Self::Seeds { from, choice, .. } => {
                let seed = from.wrapping_add(run as u64);
                choice.map_or_else(|| Plan::of(seed), |choice| Plan::with_choice(seed, choice))
            }
            Self::Plans { plans, .. } => plans[run].clone(),
        }
    }

    fn replay(&self, run: usize) -> String {
        let what = match self {
            Self::Seeds { from, choice, .. } => {
                let choice = choice.map(|choice| format!(" --choice {choice:?}").to_lowercase());
                format!("--seed {}{}", from.wrapping_add(run as u64), choice.unwrap_or_default())
            }
            Self::Plans { file, .. } => format!("--plan {}", file.display()),
        };
        format!("cargo run --release -p sim -- {what}")
    }
}

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    let (text, code) = match Runs::of(&arguments) {
        Ok(_) if !arguments.fleet.is_empty() => fleets(&arguments.fleet),
        Ok(runs) => report(&runs, &arguments),
        Err(error) => (error, ExitCode::FAILURE),
    };
    // Nobody reads it: then nobody is told.
    let _closed = std::io::stdout().write_all((text + "\n").as_bytes());
    code
}

/// Prints each node's work in a simulated second, and its ratio to that in the first fleet.
fn fleets(sizes: &[usize]) -> (String, ExitCode) {
    #[expect(clippy::disallowed_methods, reason = "the speed of the nodes is measured")]
    fn nanoseconds() -> u64 {
        static START: std::sync::LazyLock<Instant> = std::sync::LazyLock::new(Instant::now);
        u64::try_from(START.elapsed().as_nanos()).unwrap_or(u64::MAX)
    }
    let (mut lines, mut first) =
        (vec!["replicas  node      inputs        ms     ratio".to_owned()], None);
    for size in sizes {
        let work = match fleet::measure(*size, nanoseconds) {
            Ok(work) => work,
            Err(violation) => return (format!("{size} replicas: {violation}"), ExitCode::FAILURE),
        };
        let pairs = work.into_iter().zip(*first.get_or_insert(work));
        for (role, (Work { inputs, nanoseconds }, first)) in
            ["writer", "replica"].into_iter().zip(pairs)
        {
            let (ms, ratio) =
                (nanoseconds as f64 / 1e6, nanoseconds as f64 / first.nanoseconds as f64);
            lines.push(format!("{size:>8}  {role:<8}{inputs:>8}{ms:>10.2}{ratio:>10.1}"));
        }
    }
    (lines.join("\n"), ExitCode::SUCCESS)
}

fn report(runs: &Runs, arguments: &Arguments) -> (String, ExitCode) {
    #[expect(clippy::disallowed_methods, reason = "the speed of the simulation is measured")]
    let begun = Instant::now();
    let (mut report, elapsed_ms) = run_all(runs, arguments.jobs.max(1));
    let hour = 3_600.0;
    report.simulated_hours = elapsed_ms as f64 / 1_000.0 / hour;
    report.wall_seconds = begun.elapsed().as_secs_f64();
    report.simulated_hours_per_wall_hour = report.simulated_hours * hour / report.wall_seconds;
    report.violations.sort_by_key(|failure| failure.run);
    let mut text = if arguments.json {
        serde_json::to_string_pretty(&report).unwrap_or_else(|error| error.to_string())
    } else {
        words(&report)
    };
    let Some(first) = report.violations.first() else { return (text, ExitCode::SUCCESS) };
    if !arguments.json {
        text.push_str(&shrunk(&runs.plan(first.run)));
    }
    (text, ExitCode::FAILURE)
}

/// What all runs came to, and how long they were in their own time.
fn run_all(runs: &Runs, jobs: u64) -> (Report, u64) {
    let next = AtomicUsize::new(0);
    let total = Mutex::new((Report { runs: runs.count(), ..Report::default() }, 0));
    std::thread::scope(|scope| {
        for _ in 0..jobs {
            scope.spawn(|| {
                loop {
                    let number = next.fetch_add(1, Ordering::Relaxed);
                    if number >= runs.count() {
                        return;
                    }
                    let done = run(&runs.plan(number));
                    let mut total = total.lock().unwrap_or_else(PoisonError::into_inner);
                    let (report, elapsed_ms) = &mut *total;
                    *elapsed_ms += done.elapsed_ms;
                    report.counts += done.counts;
                    if let Err(Violation { invariant, what, .. }) = done.outcome {
                        let replay = runs.replay(number);
                        report.violations.push(Failure { run: number, invariant, what, replay });
                    }
                }
            });
        }
    });
    total.into_inner().unwrap_or_else(PoisonError::into_inner)
}

fn words(report: &Report) -> String {
    let Report { runs, violations, simulated_hours, wall_seconds, .. } = report;
    let mut text = format!(
        "{runs} runs, {} violations, {simulated_hours:.1} simulated hours in {wall_seconds:.0} s",
        violations.len()
    );
    for Failure { run: _, invariant, what, replay } in violations {
        text.push_str(&format!("\n`{invariant}` is violated: {what}\n  {replay}"));
    }
    text
}

/// The shortest plan that fails as this one does, and what happens in it.
fn shrunk(plan: &Plan) -> String {
    let Err(violation) = run(plan).outcome else { return String::new() };
    let (plan, violation) = shrink(plan, &violation);
    let (_, history) = run_told(&plan, History::listening());
    let happened = history.into_lines().join("\n");
    format!(
        "\n\nWhat happens at last in the shortest plan that was found:\n{happened}\n{violation}\n\n\
         The plan, as a line for crates/sim/plans:\n{plan}"
    )
}
