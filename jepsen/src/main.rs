//! Runs a real Writ cluster under injected faults, and checks the recorded history.
//!
//! `sandbox` isolates a run. Inside it, `run` starts a `cluster` and drives `workloads` and
//! `nemeses`, which record a `history`. Afterwards `checkers` and `report` read only that history.
//! The crate uses no product crate, so a bug in Writ cannot hide itself from a checker.

mod checkers;
mod client;
mod cluster;
mod history;
mod nemeses;
mod readiness;
mod report;
mod resources;
mod run;
mod sandbox;
mod scenarios;
mod stalls;
mod system;
mod thaw;
mod workloads;

use std::{
    io::Write as _,
    path::{Path, PathBuf},
    process::ExitCode,
};

use anyhow::{Context as _, Result, ensure};
use clap::{Args, Parser, value_parser};

use crate::{
    checkers::Validity,
    run::{Freshness, Plan, TradeOff},
    scenarios::{SCENARIOS, Scenario},
};

/// Tests a real Writ cluster under injected faults.
///
/// Exit status: 0 valid, 1 anomaly found, 2 could not run, 3 inconclusive, 130 interrupted.
#[derive(Parser)]
#[command(name = "jepsen")]
enum Command {
    /// Run a scenario and check its history
    Run(RunArgs),
    /// List the scenarios
    List,
    /// Check a saved history again, without a cluster
    Check {
        /// The output directory of a run
        dir: PathBuf,
    },
    #[command(hide = true)]
    Worker { job: String },
}

#[derive(Args)]
struct RunArgs {
    /// A name from `jepsen list`
    #[arg(long, required_unless_present = "all", conflicts_with = "all")]
    scenario: Option<String>,
    /// Run every scenario but `long`, each in a subdirectory of --out
    #[arg(long)]
    all: bool,
    /// The cluster's size. Up to 6 nodes have 3 writers, more have 5. The rest are read replicas
    #[arg(long, default_value_t = 5, value_parser = value_parser!(u8).range(4..=15))]
    nodes: u8,
    /// Seconds of load. The run continues until each of the scenario's faults has occurred
    #[arg(long, default_value_t = 60, value_parser = value_parser!(u64).range(1..=86_400))]
    time: u64,
    /// The approximate limit on client operations per second
    #[arg(long, default_value_t = 800, value_parser = value_parser!(u32).range(20..=100_000))]
    rate: u32,
    /// Selects the faults' order, targets and durations [default: random]
    #[arg(long)]
    seed: Option<u64>,
    /// A new or empty directory for the results [default: target/jepsen/SCENARIO-SEED]
    #[arg(long)]
    out: Option<PathBuf>,
    /// The `writ` binary to test [default: the one beside this program]
    #[arg(long, env = "WRIT_BIN")]
    binary: Option<PathBuf>,
    /// Use loopback addresses and a proxy even if namespaces are available
    #[arg(long)]
    loopback: bool,
    /// Test the checkers `work` and `removals`: their workloads avoid the races that they look for
    #[arg(long)]
    control: bool,
    /// Replace the scenario's leases by the profile's, with this choice for outages
    #[arg(long)]
    trade_off: Option<TradeOff>,
}

fn main() -> ExitCode {
    let outcome = match Command::parse() {
        Command::Run(arguments) => run_scenarios(&arguments),
        Command::List => Ok(list()),
        Command::Check { dir } => check(&dir).map(Validity::exit_code),
        Command::Worker { job } => sandbox::work(&job).map(|()| ExitCode::SUCCESS),
    };
    outcome.unwrap_or_else(|error| {
        let _ = writeln!(std::io::stderr(), "error: {error:#}");
        ExitCode::from(if error.is::<sandbox::Interrupted>() { 130 } else { 2 })
    })
}

fn list() -> ExitCode {
    for scenario in Scenario::all() {
        let root = if scenario.needs_root() { " (needs root)" } else { "" };
        say(&format!("{:<17}{}{root}", scenario.name, scenario.summary));
    }
    ExitCode::SUCCESS
}

#[tokio::main(flavor = "current_thread")]
async fn run_scenarios(arguments: &RunArgs) -> Result<ExitCode> {
    let name = arguments.scenario.as_deref();
    let selected = name.map(Scenario::named).transpose()?.map_or(SCENARIOS, std::slice::from_ref);
    let beside = std::env::current_exe()?.with_file_name("writ");
    let binary = arguments.binary.as_ref().unwrap_or(&beside);
    let binary = binary.canonicalize().with_context(|| {
        format!("cannot find {binary:?}; run `cargo build --release` or pass --binary")
    })?;
    let seed = arguments.seed.unwrap_or_else(|| fastrand::u64(..1_000_000));
    let default = format!("target/jepsen/{}-{seed}", name.unwrap_or("all"));
    let out = std::path::absolute(arguments.out.clone().unwrap_or(default.into()))?;
    let occupied = out.read_dir().is_ok_and(|mut entries| entries.next().is_some());
    ensure!(!occupied, "{out:?} is not empty; choose another --out");

    let namespaces = !arguments.loopback && sandbox::has_namespaces().await;
    let skips = |scenario: &Scenario| arguments.all && scenario.needs_root() && !namespaces;
    for scenario in selected.iter().filter(|scenario| !skips(scenario)) {
        sandbox::check_requirements(scenario, namespaces)?;
    }
    let version = system::run(&binary, &["--version"]).await?.trim().to_owned();
    let has = async |command| system::run(&binary, &[command, "--help"]).await.is_ok();
    let (has_grants, has_feed) = (has("grant").await, has("watch").await);
    let has_standing_checks = has("profile").await;
    // `/~strict/` came in the same release.
    let has_strict = has("undelete").await;
    check_trade_off(arguments, &binary).await?;
    let _output = sandbox::SudoOutput::before_creating(&out);
    let mut supervisor = sandbox::Supervisor::new()?;
    let mut worst = Validity::Valid;
    for scenario in selected {
        if skips(scenario) {
            say(&format!("{}: skipped, because it needs root", scenario.name));
            if !arguments.loopback {
                worst = worst.max(Validity::Unknown);
            }
            continue;
        }
        let writers = if arguments.nodes < 7 { 3 } else { 5 };
        let plan = Plan {
            scenario: scenario.name.to_owned(),
            version: version.clone(),
            writers,
            replicas: arguments.nodes - writers,
            time_s: arguments.time,
            rate: arguments.rate,
            seed,
            namespaces,
            faults: scenario.faults().collect(),
            freshness: arguments.trade_off.map_or(scenario.freshness, |_| Freshness::DEFAULT),
            has_grants,
            has_feed,
            has_work: scenario.has_work,
            has_removals: scenario.has_removals,
            has_decisions: scenario.has_decisions,
            has_models: scenario.has_models && has_strict,
            is_control: arguments.control,
            has_standing_checks,
            trade_off: arguments.trade_off,
        };
        say(&format!("{}: {plan}", scenario.name));
        let out = if arguments.all { out.join(scenario.name) } else { out.clone() };
        supervisor.run(plan, &binary, &out).await?;
        worst = worst.max(check(&out)?);
    }
    if arguments.all {
        say(&format!("overall: {worst}"));
    }
    Ok(worst.exit_code())
}

async fn check_trade_off(arguments: &RunArgs, binary: &Path) -> Result<()> {
    let flag = match arguments.trade_off {
        None | Some(TradeOff::Default) => return Ok(()),
        Some(TradeOff::Deadline) => "--profile-deadline",
        Some(TradeOff::Static) => {
            ensure!(arguments.nodes > 4, "a static and a leased replica need --nodes 5 or more");
            "--profile-static-for"
        }
    };
    let help = system::run(binary, &["server", "--help"]).await?;
    ensure!(
        help.contains(flag),
        "this trade-off needs `writ server {flag}`, which {binary:?} lacks"
    );
    Ok(())
}

fn check(directory: &Path) -> Result<Validity> {
    let history = history::History::load(directory)?;
    let verdicts = checkers::check(&history);
    for (checker, verdict) in &verdicts {
        say(&format!("  {:<15}{:<9}{}", checker.name, verdict.validity(), verdict.summary()));
    }
    report::write(directory, &history, &verdicts)?;
    let validity = checkers::overall(&verdicts);
    let report = directory.join("report.html");
    say(&format!("{}: {validity}; see {}", history.plan.scenario, report.display()));
    Ok(validity)
}

/// Prints a line. A closed pipe must not abort the run.
fn say(line: &str) {
    let _ = writeln!(std::io::stdout(), "{line}");
}
