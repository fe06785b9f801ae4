//! The cost of one call in a warm cluster of three writers: the instructions and allocations in all
//! threads of one node, counted by Callgrind, and the CPU time beside that of a put to etcd.
//!
//! **Invariants.** Each row has its own cluster, so no row depends on the others.

mod budgets;
mod callgrind;
mod calls;
mod profile;

use std::{
    fmt, fs,
    path::{Path, PathBuf},
};

use clap::{Args, ValueEnum as _};
use serde::Serialize;

use self::{
    budgets::Budgets,
    calls::{CONNECTIONS, Call, Counted},
    profile::Profile,
};
use crate::{Setting, cluster::Cluster, error::Error, process::cpu_seconds, writes::etcd::Etcd};

/// The printed profile leaves out functions below this share.
const PRINTED_SHARE_MIN: f64 = 0.05;
const ATTEMPTS: u32 = 5;

#[derive(Debug, Args)]
#[command(next_help_heading = "Options of `cost`")]
pub(crate) struct Options {
    /// The rows to measure (default: all).
    #[arg(long, value_delimiter = ',')]
    rows: Vec<Call>,
    /// The requests that are counted for each row.
    #[arg(long, default_value_t = 1_500)]
    #[arg(value_parser = clap::value_parser!(u64).range(1..=100_000))]
    calls: u64,
    /// The calls that warm each row's cluster up, and the requests whose CPU time is measured.
    #[arg(long, default_value_t = 20_000)]
    #[arg(value_parser = clap::value_parser!(u64).range(1..=1_000_000))]
    warm_up: u64,
    /// Keeps each row's Callgrind file and its long profile in this directory.
    #[arg(long, value_name = "DIRECTORY")]
    keep: Option<PathBuf>,
    /// Fails if a row exceeds its budget in this file by more than 5%.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["calls", "warm_up", "policies"])]
    budgets: Option<PathBuf>,
    /// Writes the measured rows into the file of budgets, instead of comparing them.
    #[arg(long, requires = "budgets")]
    record: bool,
}

/// A whole run.
#[derive(Debug, Serialize)]
pub(crate) struct CostReport {
    calls: u64,
    /// Of three nodes, for one put.
    etcd_cpu_us: f64,
    rows: Vec<Row>,
}

#[derive(Debug, Serialize)]
struct Row {
    name: String,
    #[serde(flatten)]
    measured: Measured,
    baseline: Option<Measured>,
}

#[derive(Debug, Serialize)]
struct Measured {
    #[serde(flatten)]
    profile: Profile,
    /// Of all writers, or of the one node that applies.
    cpu_us: f64,
}

pub(crate) async fn run(setting: &Setting, options: &Options) -> Result<CostReport, Error> {
    let budgets = options.budgets.as_deref().map(Budgets::read).transpose()?;
    let etcd_cpu_us = etcd_cpu_us(setting, options.warm_up).await?;
    let mut report = CostReport { calls: options.calls, etcd_cpu_us, rows: Vec::new() };
    let calls = if options.rows.is_empty() { Call::value_variants() } else { &options.rows };
    for &call in calls {
        let name = call.name();
        let measured = measure(setting, options, call, &setting.binary, &name).await?;
        let mut baseline = None;
        if let Some(binary) = &setting.baseline {
            let name = format!("{name}.baseline");
            baseline = Some(measure(setting, options, call, binary, &name).await?);
        }
        report.rows.push(Row { name, measured, baseline });
    }
    if let Some((budgets, path)) = budgets.zip(options.budgets.as_deref()) {
        let costs = report.rows.iter().map(|row| (row.name.as_str(), row.measured.profile.cost));
        if options.record {
            fs::write(path, budgets.with(costs).to_string())
                .map_err(|error| Error::Io("record the budgets", error))?;
        } else {
            let excesses: Vec<_> = costs.flat_map(|(row, cost)| budgets.check(row, cost)).collect();
            if !excesses.is_empty() {
                return Err(Error::OverBudget { report: report.to_string(), excesses });
            }
        }
    }
    Ok(report)
}

/// Valgrind can stall a node until its peers send their transactions again. Such a run does not
/// show the cost of one call, so it is repeated.
async fn measure(
    setting: &Setting,
    options: &Options,
    call: Call,
    binary: &Path,
    name: &str,
) -> Result<Measured, Error> {
    for _ in 0..ATTEMPTS {
        let measured = measure_once(setting, options, call, binary, name).await?;
        if !measured.profile.has_resends() {
            return Ok(measured);
        }
    }
    Err(Error::Profile(format!("of `{name}` has resent transactions in each of {ATTEMPTS} runs")))
}

async fn measure_once(
    setting: &Setting,
    options: &Options,
    call: Call,
    binary: &Path,
    name: &str,
) -> Result<Measured, Error> {
    let mut cluster = Cluster::start(binary, &setting.place, call.shape().0).await?;
    let counted = call.count(&mut cluster, setting, options).await;
    cluster.stop().await;
    let Counted { dump, cpu_seconds } = counted?;
    let calls = options.calls * u64::from(call.batch());
    let keep = |extension: &str, text: String| {
        let Some(directory) = &options.keep else { return Ok(()) };
        fs::create_dir_all(directory)
            .and_then(|()| fs::write(directory.join(format!("{name}.{extension}")), text))
            .map_err(|error| Error::Io("keep a profile", error))
    };
    keep("out", format!("{dump}# calls: {calls}\n"))?;
    let profile = Profile::parse(&dump, calls)?;
    keep("txt", format!("{name}: {}", profile.above(0.0)))?;
    Ok(Measured { profile, cpu_us: cpu_seconds * 1e6 / f64::from(call.batch()) })
}

/// Returns the CPU time of one put, from as many puts as warm the three nodes up.
async fn etcd_cpu_us(setting: &Setting, puts: u64) -> Result<f64, Error> {
    let etcd = Etcd::start(&setting.place).await?;
    let cpu = || etcd.pids().into_iter().map(cpu_seconds).sum::<Result<f64, Error>>();
    etcd.put_all(CONNECTIONS as usize, puts).await?;
    let before = cpu()?;
    etcd.put_all(CONNECTIONS as usize, puts).await?;
    Ok((cpu()? - before) * 1e6 / puts as f64)
}

impl fmt::Display for CostReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { calls, etcd_cpu_us, rows } = self;
        for Row { name, measured, .. } in rows {
            writeln!(f, "{name}: {}", measured.profile.above(PRINTED_SHARE_MIN))?;
        }
        write!(f, "cost of one call, from {calls} requests, without SHA-256; ")?;
        writeln!(f, "a put to etcd takes {etcd_cpu_us:.1} us of CPU time")?;
        write!(f, "{:<16}{:>13}{:>13}{:>13}", "", "instructions", "allocations", "node's task")?;
        write!(f, "{:>9}{:>9}", "CPU us", "of etcd")?;
        if rows.iter().any(|row| row.baseline.is_some()) {
            write!(f, "{:>13}{:>13}{:>8}{:>9}", "baseline", "allocations", "ratio", "CPU us")?;
        }
        for Row { name, measured: Measured { profile, cpu_us }, baseline } in rows {
            let Profile { cost, node_task_share, .. } = profile;
            write!(f, "\n{name:<16}{:>13.0}{:>13.1}", cost.instructions, cost.allocations)?;
            write!(f, "{:>12.0}%", node_task_share * 100.0)?;
            write!(f, "{cpu_us:>9.1}{:>9.2}", cpu_us / etcd_cpu_us)?;
            if let Some(Measured { profile: Profile { cost: old, .. }, cpu_us }) = baseline {
                let ratio = cost.instructions / old.instructions;
                write!(f, "{:>13.0}{:>13.1}{ratio:>8.3}", old.instructions, old.allocations)?;
                write!(f, "{cpu_us:>9.1}")?;
            }
        }
        writeln!(f)
    }
}
