//! Benchmarks a cluster of real processes on this machine, beside the machine's own baseline.
//!
//! `cargo run --profile dist -p bench -- BENCHMARK [--json]` starts a cluster with `writ dev`,
//! measures it and stops it. It runs `WRIT_BIN` if set, or else the `writ` binary beside this one.
//!
//! Some benchmarks need no cluster. `replay` measures the cost of a transaction and of a user,
//! `policy` of a decision and of each operator, and `policy-sets` of many principals' policies.
//!
//! **Invariants.** Only acknowledged requests count, and a refused request ends the run. Every
//! figure is printed with its settings and with a baseline from the same run.
//!
//! **Must not know:** node internals.

mod aws;
mod callers;
mod calls;
mod catch_up;
mod checks;
mod cluster;
mod contest;
mod cost;
mod error;
mod faults;
mod fleet;
mod floor;
mod gauge;
mod grpc;
mod history;
mod http1;
mod http2;
mod idle;
mod install;
mod load;
mod operators;
mod ops;
mod outage;
mod policy;
mod process;
mod propagation;
mod relay;
mod replay;
mod report;
mod scale;
mod sessions;
mod sets;
mod steal;
mod wide_area;
mod workload;
mod writes;

use std::{fmt::Display, io::Write as _, path::PathBuf, process::ExitCode, time::Duration};

use clap::{Parser, ValueEnum};
use serde::Serialize;
use tokio::runtime::Builder;

use crate::{
    callers::Caller,
    cluster::{Cluster, Shape},
    error::Error,
    report::{Measured, Report},
};

/// The same as a node's, so that floors and memory can be compared with a node's. The tests
/// have a counting allocator.
#[cfg(not(test))]
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// The benchmark to run.
#[derive(Clone, Copy, Debug, ValueEnum)]
enum Benchmark {
    /// Acknowledged writes at one node, beside etcd.
    Writes,
    /// IAM read and write calls on a single-node cluster.
    Calls,
    /// Instructions and allocations of each kind of call, counted by Valgrind.
    Cost,
    /// Time from a write's acknowledgement at one node until it is visible on all others.
    Propagation,
    /// Authorization checks at a read replica, beside nginx, OPA and Cerbos.
    Checks,
    /// Network traffic, CPU use and memory of an idle cluster, beside etcd's.
    Idle,
    /// Idle traffic, writer CPU and wait latency as the number of read replicas grows.
    Fleet,
    /// Writes while one member is down, slow or intermittently available.
    Faults,
    /// Repeated calls early and late in a long outage of one writer.
    Outage,
    /// One write across three distant sites, beside etcd.
    WideArea,
    /// A node catching up from its peers' logs after being offline.
    CatchUp,
    /// A node joining from a snapshot, because its peers' logs are truncated.
    Bootstrap,
    /// The memory that sessions take while a writer is down.
    Sessions,
    /// Creating, verifying and restoring a backup.
    Backup,
    /// Cost of one policy decision, compiled and interpreted (no cluster).
    Policy,
    /// The same decisions alone, for use under an instruction counter.
    PolicyInstructions,
    /// Cost of many principals' policy sets, and of changing a policy they share (no cluster).
    PolicySets,
    /// CPU per transaction and memory per user (no cluster).
    Replay,
    /// Start, memory, checks, snapshot and join of a writer with many users.
    Scale,
    /// The generator of `scale`.
    #[value(hide = true)]
    ScaleSnapshot,
    /// The baseline of `checks`.
    #[value(hide = true)]
    BareServers,
}

/// Measures a Writ cluster on this machine.
#[derive(Debug, Parser)]
struct Arguments {
    /// The benchmark to run.
    benchmark: Benchmark,
    /// Print JSON.
    #[arg(long)]
    json: bool,
    /// Alternating rounds for each row. A multiple of four balances the order of `faults`.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..=100))]
    rounds: u32,
    /// How long each row is measured, in seconds.
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u64).range(1..=600))]
    seconds: u64,
    /// Directory for the cluster's and the baseline's files (default: beside this program). Its
    /// disk is measured, so an in-memory file system inflates the results.
    #[arg(long)]
    directory: Option<PathBuf>,
    /// Number of users for `scale`, `replay` and `backup`, and of principals for `policy-sets`.
    #[arg(long, default_value_t = 100_000)]
    #[arg(value_parser = clap::value_parser!(u64).range(1..=20_000_000))]
    users: u64,
    /// Number of transactions that the node misses in `catch-up`, `outage` and `sessions`.
    #[arg(long, default_value_t = 100_000)]
    #[arg(value_parser = clap::value_parser!(u64).range(1..=5_000_000))]
    transactions: u64,
    /// Number of users and keys that the joining node receives in `bootstrap`.
    #[arg(long, default_value_t = 100_000)]
    #[arg(value_parser = clap::value_parser!(u64).range(1..=5_000_000))]
    entities: u64,
    /// Number of users to which `checks` grows the account, for further rows.
    #[arg(long, default_value_t = checks::PRINCIPALS)]
    #[arg(value_parser = clap::value_parser!(u64).range(checks::PRINCIPALS..=2_000_000))]
    principals: u64,
    #[command(flatten)]
    fleet: fleet::Options,
    /// A JSON lines file of AWS's managed policies, for the rows of `checks` with conditions, and
    /// for the callers with nine policies in `writes` and `cost`.
    #[arg(long)]
    policies: Option<PathBuf>,
    /// Measures only the parts whose name contains this text; can be repeated. `checks` has each
    /// protocol, `peers`, `during writes`, `conditions and sessions` and `embedded`;
    /// `writes` has `N clients`; `outage` has each command;
    /// `scale` has `snapshot`, `join` and `checks`.
    #[arg(long)]
    only: Vec<String>,
    /// The `writ` binary to measure (default: `WRIT_BIN`, or the one beside this program).
    #[arg(long)]
    binary: Option<PathBuf>,
    /// Another `writ` binary, which `cost` and `writes` measure in the same run.
    #[arg(long)]
    baseline: Option<PathBuf>,
    /// The principals that sign the calls of `writes`.
    #[arg(long, default_value = "root", value_delimiter = ',')]
    callers: Vec<Caller>,
    /// Makes `checks` measure only checks during writes, with the replica on a CPU of its own.
    #[arg(long, conflicts_with_all = ["only", "principals"])]
    pin_replica: bool,
    /// The HTTP address of `bare-servers`.
    #[arg(long, hide = true, default_value = "127.0.0.1:0")]
    listen: std::net::SocketAddr,
    #[command(flatten)]
    cost: cost::Options,
}

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    // One client thread leaves the other cores to the servers, and hands no call to another thread.
    use Benchmark::{Checks, Faults, Outage, Propagation, Scale, Writes};
    let mut runtime =
        if matches!(arguments.benchmark, Checks | Faults | Outage | Propagation | Scale | Writes) {
            Builder::new_current_thread()
        } else {
            Builder::new_multi_thread()
        };
    let runtime = runtime.enable_all().build().map_err(|error| Error::Io("start", error));
    match runtime.and_then(|runtime| runtime.block_on(run(arguments))) {
        Ok(text) => match std::io::stdout().lock().write_all(text.as_bytes()) {
            Ok(()) => ExitCode::SUCCESS,
            Err(_) => ExitCode::FAILURE,
        },
        Err(error) => {
            // Nobody is left to tell if this fails.
            let _ = writeln!(std::io::stderr().lock(), "bench: {error}");
            ExitCode::FAILURE
        }
    }
}

async fn run(arguments: Arguments) -> Result<String, Error> {
    let Arguments { benchmark, json, users, transactions, entities, .. } = arguments;
    let setting = Setting {
        place: arguments.directory.map_or_else(cluster::beside_this_program, Ok)?,
        row: Duration::from_secs(arguments.seconds),
        rounds: arguments.rounds,
        only: arguments.only,
        binary: arguments.binary.map_or_else(cluster::default_program, Ok)?,
        baseline: arguments.baseline,
        policies: arguments.policies,
    };
    let report = match benchmark {
        Benchmark::Policy => return print(&policy::measure()?, json),
        Benchmark::PolicyInstructions => return policy::instructions(),
        Benchmark::PolicySets => return print(&sets::measure(users)?, json),
        Benchmark::Replay => return print(&replay::measure(users)?, json),
        Benchmark::Cost => return print(&cost::run(&setting, &arguments.cost).await?, json),
        Benchmark::Idle => return print(&idle::run(&setting).await?, json),
        Benchmark::Fleet => return print(&fleet::run(&setting, &arguments.fleet).await?, json),
        Benchmark::Scale => return print(&scale::run(&setting, users).await?, json),
        Benchmark::ScaleSnapshot => {
            return scale::generate::fill(&setting.place, users).map(|()| String::new());
        }
        Benchmark::BareServers => return floor::serve(arguments.listen, &setting.place).await,
        Benchmark::Faults => faults::run(&setting).await?,
        Benchmark::CatchUp => {
            return print(&catch_up::backlog(&setting, transactions).await?, json);
        }
        Benchmark::Bootstrap => {
            return print(&catch_up::bootstrap(&setting, entities).await?, json);
        }
        Benchmark::Outage => return print(&outage::run(&setting, transactions).await?, json),
        Benchmark::WideArea => return print(&wide_area::run(&setting).await?, json),
        Benchmark::Sessions => return print(&sessions::run(&setting, transactions).await?, json),
        Benchmark::Backup => return print(&catch_up::backup::run(&setting, users).await?, json),
        Benchmark::Writes => {
            let mut cluster = setting.start(Shape { replicas: 0, ..THREE_AND_ONE }).await?;
            let measured = writes::measure(&cluster, &setting, &arguments.callers).await;
            setting.end("writes", &mut cluster, measured).await?
        }
        Benchmark::Calls => {
            let mut cluster = setting.start(Shape::ONE).await?;
            let measured = calls::measure(&cluster, setting.row, &setting.place).await;
            setting.end("calls", &mut cluster, measured).await?
        }
        Benchmark::Propagation => propagation::run(&setting).await?,
        Benchmark::Checks => {
            // Four copies of a large account would not fit in one machine's memory.
            let writers = if arguments.principals > checks::PRINCIPALS { 1 } else { 3 };
            let mut cluster = setting.start(Shape { writers, ..THREE_AND_ONE }).await?;
            let measured = if arguments.pin_replica {
                checks::pinned::measure(&mut cluster, &setting).await
            } else {
                checks::measure(&cluster, &setting, arguments.principals).await
            };
            setting.end("checks", &mut cluster, measured).await?
        }
    };
    print(&report, json)
}

const THREE_AND_ONE: Shape = Shape { writers: 3, replicas: 1, ..Shape::ONE };

fn print(report: &(impl Serialize + Display), json: bool) -> Result<String, Error> {
    if json { Ok(serde_json::to_string_pretty(report)? + "\n") } else { Ok(report.to_string()) }
}

/// How it is measured.
#[derive(Default)]
struct Setting {
    /// Where files go.
    place: PathBuf,
    /// How long a row takes.
    row: Duration,
    /// How often a row is measured.
    rounds: u32,
    only: Vec<String>,
    binary: PathBuf,
    baseline: Option<PathBuf>,
    policies: Option<PathBuf>,
}

impl Setting {
    /// Returns true if `--only` leaves this part in the run.
    fn selects(&self, part: &str) -> bool {
        self.only.is_empty() || self.only.iter().any(|text| part.contains(text))
    }

    async fn start(&self, shape: Shape) -> Result<Cluster, Error> {
        Cluster::start(&self.binary, &self.place, shape).await
    }

    /// Stops the cluster, whatever came of it.
    async fn end(
        &self,
        name: &'static str,
        cluster: &mut Cluster,
        measured: Result<Measured, Error>,
    ) -> Result<Report, Error> {
        cluster.stop().await;
        Ok(Report::new(name, cluster.shape, self.row, cluster.start, measured?))
    }
}
