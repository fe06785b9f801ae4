//! The cost of a fleet of read replicas: idle traffic, writer CPU and the latency of `/~all/`.
//!
//! One cluster grows from each size to the next. All links pass through relays, which count bytes.
//!
//! **Must not know:** the protocols between nodes.

use std::{
    fmt,
    time::{Duration, Instant},
};

use serde::Serialize;

use crate::{
    Setting,
    aws::Aws,
    cluster::{Cluster, Node, Shape, cpus},
    error::Error,
    load::Latencies,
    ops::{self, Ops},
    process::cpu_seconds,
    relay::Relay,
    report::{Row, load_average},
};

const WRITERS: Shape = Shape { writers: 3, relayed: true, ..Shape::FIVE };
/// The time for joins and garbage collection to finish before the idle measurement.
const SETTLE: Duration = Duration::from_secs(5);
/// The pause between writes, so that each one finds the cluster at rest.
const WRITE_PAUSE: Duration = Duration::from_millis(50);

/// A whole run.
#[derive(Debug, Serialize)]
pub(crate) struct FleetReport {
    benchmark: &'static str,
    writers: usize,
    cpus: usize,
    load_average: f64,
    sizes: Vec<Cost>,
    /// The largest size divided by the smallest.
    ratios: Option<Cost>,
}

#[derive(Debug, Serialize)]
struct Cost {
    replicas: f64,
    /// On all links, in both directions: replication, Raft and TLS.
    idle_kb_per_second: f64,
    /// The mean of the idle writers, as a share of one CPU.
    writer_cpu_percent: f64,
    /// The share of all CPUs that the idle nodes and the relays use. Near 100, waits measure the
    /// machine.
    machine_cpu_percent: f64,
    wait_p50_ms: f64,
    wait_p99_ms: f64,
}

/// Measures one cluster at each number of replicas.
pub(crate) async fn run(setting: &Setting, mut counts: Vec<u16>) -> Result<FleetReport, Error> {
    counts.sort_unstable();
    let load_average = load_average();
    let mut cluster = setting.start(WRITERS).await?;
    let sizes = grow(&mut cluster, &counts, setting.row).await;
    cluster.stop().await;
    let sizes = sizes?;
    let ratios = sizes.first().zip(sizes.last()).map(|(small, large)| Cost {
        replicas: large.replicas / small.replicas,
        idle_kb_per_second: large.idle_kb_per_second / small.idle_kb_per_second,
        writer_cpu_percent: large.writer_cpu_percent / small.writer_cpu_percent,
        machine_cpu_percent: large.machine_cpu_percent / small.machine_cpu_percent,
        wait_p50_ms: large.wait_p50_ms / small.wait_p50_ms,
        wait_p99_ms: large.wait_p99_ms / small.wait_p99_ms,
    });
    let writers = WRITERS.writers;
    Ok(FleetReport { benchmark: "fleet", writers, cpus: cpus(), load_average, sizes, ratios })
}

async fn grow(cluster: &mut Cluster, counts: &[u16], row: Duration) -> Result<Vec<Cost>, Error> {
    let mut aws = Aws::connect(cluster.first(), &cluster.key).await?.with_path("/~all/");
    aws.call("CreateUser", "UserName=fleet").await?;
    let (mut sizes, mut replicas) = (Vec::new(), Vec::new());
    for &count in counts {
        while replicas.len() < usize::from(count) {
            replicas.push(cluster.join_node(&[]).await?);
            // A join mostly waits for heartbeats, so a few can overlap.
            if let Some(earlier) = replicas.iter().nth_back(3) {
                ops::ready(earlier).await?;
            }
        }
        for replica in &replicas {
            ops::ready(replica).await?;
        }
        tokio::time::sleep(SETTLE).await;
        let [idle_kb_per_second, writer_cpu_percent, machine_cpu_percent] =
            idle(cluster, &replicas, row).await?;
        let waits = Row::new("waits", &waits(&mut aws, row).await?);
        sizes.push(Cost {
            replicas: f64::from(count),
            idle_kb_per_second,
            writer_cpu_percent,
            machine_cpu_percent,
            wait_p50_ms: waits.p50_us() as f64 / 1e3,
            wait_p99_ms: waits.p99_us() as f64 / 1e3,
        });
    }
    Ok(sizes)
}

/// Returns the kilobytes per second on all links, and the percent of a writer's and all CPUs' use.
async fn idle(cluster: &Cluster, replicas: &[Ops], row: Duration) -> Result<[f64; 3], Error> {
    let totals = || -> Result<[f64; 3], Error> {
        let bytes = cluster.relays.iter().map(Relay::bytes).sum::<u64>();
        let writers = cluster.nodes.iter().map(Node::cpu_seconds).sum::<Result<f64, _>>()?;
        let others = replicas.iter().map(|replica| replica.pid).chain([std::process::id()]);
        let others = others.map(cpu_seconds).sum::<Result<f64, _>>()?;
        Ok([
            bytes as f64 / 1e3,
            100.0 * writers / cluster.nodes.len() as f64,
            100.0 * (writers + others) / cpus() as f64,
        ])
    };
    let (before, begin) = (totals()?, Instant::now());
    tokio::time::sleep(row).await;
    let (after, seconds) = (totals()?, begin.elapsed().as_secs_f64());
    Ok(std::array::from_fn(|at| (after[at] - before[at]) / seconds))
}

async fn waits(aws: &mut Aws, row: Duration) -> Result<Latencies, Error> {
    let (begin, mut samples) = (Instant::now(), Vec::new());
    while begin.elapsed() < row {
        let sent = Instant::now();
        aws.tag("fleet", samples.len() as u64).await?;
        samples.push(sent.elapsed());
        tokio::time::sleep(WRITE_PAUSE).await;
    }
    Ok(Latencies::new(samples, begin.elapsed()))
}

impl fmt::Display for FleetReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { benchmark: _, writers, cpus, load_average, sizes, ratios } = self;
        writeln!(f, "fleet: {writers} writers, {cpus} CPUs, load average {load_average:.1}\n")?;
        writeln!(f, "      replicas  idle kB/s  writer CPU %  /~all/ p50 ms  p99 ms  machine %")?;
        sizes.iter().try_for_each(|size| writeln!(f, "      {size}"))?;
        ratios.iter().try_for_each(|ratios| writeln!(f, "ratio {ratios}"))?;
        writeln!(f, "\ngoal: 10 times the replicas cost at most 12 times the traffic and the wait")
    }
}

impl fmt::Display for Cost {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { replicas, idle_kb_per_second, writer_cpu_percent, .. } = self;
        write!(f, "{replicas:8.0} {idle_kb_per_second:10.1} {writer_cpu_percent:13.1}")?;
        write!(f, " {:14.1} {:7.1}", self.wait_p50_ms, self.wait_p99_ms)?;
        write!(f, " {:10.1}", self.machine_cpu_percent)
    }
}
