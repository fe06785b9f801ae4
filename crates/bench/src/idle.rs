//! The cost of an idle cluster: its traffic, and its nodes' CPU time and memory beside etcd's.
//!
//! **Must not know:** what nodes say to each other.

use std::{fmt, time::Duration};

use serde::Serialize;

use crate::{
    Setting,
    cluster::{Cluster, Shape, memory_bytes},
    error::Error,
    ops,
    process::cpu_seconds,
    report::load_average,
    writes::etcd::Etcd,
};

const FIVE: Shape = Shape { relayed: true, ..Shape::FIVE };
/// Like etcd's members, each of these has a worker thread for each CPU.
const THREE: Shape = Shape { writers: 3, ..Shape::ONE };
/// The time for the work that a start causes, and for the nodes to become quiet.
const SETTLE: Duration = Duration::from_secs(15);

/// A whole run.
#[derive(Debug, Serialize)]
pub(crate) struct IdleReport {
    benchmark: &'static str,
    writers: usize,
    cpus: usize,
    load_average: f64,
    seconds: f64,
    /// Pairs of nodes.
    links: usize,
    /// Of all that goes between two nodes, both ways: replication, Raft, TLS.
    bytes_per_second_per_link: f64,
    /// Of one CPU, by node.
    cpu_percent: Vec<f64>,
    /// Resident, by node.
    resident_bytes: Vec<f64>,
    /// One of three writers, which ran at the same time as the three members of etcd.
    writ: Member,
    etcd: Member,
}

/// The mean over a cluster's members.
#[derive(Debug, Serialize)]
struct Member {
    cpu_percent: f64,
    anonymous_bytes: f64,
}

/// Measures an idle cluster.
pub(crate) async fn run(setting: &Setting) -> Result<IdleReport, Error> {
    let mut cluster = setting.start(THREE).await?;
    let compared = beside_etcd(setting, &cluster).await;
    cluster.stop().await;
    let (writ, etcd) = compared?;
    let mut cluster = setting.start(FIVE).await?;
    let measured = async {
        settle(&cluster).await?;
        let bytes = || cluster.relays.iter().map(|relay| relay.bytes()).sum::<u64>();
        let cpu =
            || cluster.nodes.iter().map(|node| node.cpu_seconds()).collect::<Result<Vec<_>, _>>();
        let (bytes_before, cpu_before) = (bytes(), cpu()?);
        let begin = std::time::Instant::now();
        tokio::time::sleep(setting.row * setting.rounds).await;
        let seconds = begin.elapsed().as_secs_f64();
        let (bytes_after, cpu_after) = (bytes(), cpu()?);
        let links = cluster.nodes.len() * (cluster.nodes.len() - 1) / 2;
        let used = cpu_after.iter().zip(&cpu_before).map(|(after, before)| after - before);
        let resident = cluster.nodes.iter().map(|node| node.resident_bytes());
        Ok(IdleReport {
            benchmark: "idle",
            writers: cluster.nodes.len(),
            cpus: std::thread::available_parallelism().map_or(1, std::num::NonZero::get),
            load_average: load_average(),
            seconds,
            links,
            bytes_per_second_per_link: (bytes_after - bytes_before) as f64 / seconds / links as f64,
            cpu_percent: used.map(|used| 100.0 * used / seconds).collect(),
            resident_bytes: resident.collect::<Result<_, _>>()?,
            writ,
            etcd,
        })
    };
    let measured = measured.await;
    cluster.stop().await;
    measured
}

async fn beside_etcd(setting: &Setting, cluster: &Cluster) -> Result<(Member, Member), Error> {
    let etcd = Etcd::start(&setting.place).await?;
    settle(cluster).await?;
    let (writers, length) =
        (cluster.nodes.iter().map(|node| node.pid), setting.row * setting.rounds);
    tokio::try_join!(member(writers.collect(), length), member(etcd.pids(), length))
}

async fn settle(cluster: &Cluster) -> Result<(), Error> {
    for node in &cluster.nodes {
        ops::ready(&node.ops()).await?;
    }
    tokio::time::sleep(SETTLE).await;
    Ok(())
}

async fn member(pids: Vec<u32>, length: Duration) -> Result<Member, Error> {
    let mean = |read: fn(u32) -> Result<f64, Error>| {
        pids.iter().copied().map(read).sum::<Result<f64, _>>().map(|sum| sum / pids.len() as f64)
    };
    let before = mean(cpu_seconds)?;
    tokio::time::sleep(length).await;
    Ok(Member {
        cpu_percent: 100.0 * (mean(cpu_seconds)? - before) / length.as_secs_f64(),
        anonymous_bytes: mean(|pid| memory_bytes(pid, "RssAnon"))?,
    })
}

impl fmt::Display for IdleReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { writers, cpus, load_average, seconds, links, .. } = self;
        writeln!(
            f,
            "idle: {writers} writers on one machine with {cpus} CPUs, load average \
             {load_average:.1}; nothing is asked or written for {seconds:.0} s\n"
        )?;
        writeln!(
            f,
            "{:.0} bytes/s between two nodes, both ways, all protocols; {:.0} on all {links} links",
            self.bytes_per_second_per_link,
            self.bytes_per_second_per_link * *links as f64
        )?;
        for (number, (cpu, bytes)) in self.cpu_percent.iter().zip(&self.resident_bytes).enumerate()
        {
            let mib = bytes / f64::from(1 << 20);
            writeln!(f, "node {}: {cpu:.2} % of a CPU, {mib:.0} MiB resident", number + 1)?;
        }
        writeln!(f, "\nthree writers beside three members of etcd, the mean of each:")?;
        for (name, member) in [("Writ", &self.writ), ("etcd", &self.etcd)] {
            let (cpu, mib) = (member.cpu_percent, member.anonymous_bytes / f64::from(1 << 20));
            writeln!(f, "{name}: {cpu:.2} % of a CPU, {mib:.0} MiB of anonymous memory")?;
        }
        writeln!(f, "Writ uses {:.2} of etcd's CPU", self.writ.cpu_percent / self.etcd.cpu_percent)
    }
}
