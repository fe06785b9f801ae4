//! The cost of a fleet of read replicas: idle traffic, writer CPU and the latency of `/~all/`.
//!
//! One cluster grows from each size to the next, with real processes or with light replicas. All
//! links to the writers pass through relays, which count bytes.
//!
//! **Must not know:** the protocols between nodes.

mod light;

use std::{
    collections::VecDeque,
    fmt,
    time::{Duration, Instant},
};

use rustix::process::{Resource, Rlimit};
use serde::Serialize;

use self::light::{Light, Lights};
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

/// The churn replaces this many replicas in a minute.
const REPLACED: u32 = 100;
const CHURN_FOR: Duration = Duration::from_secs(60);

/// The options of `bench fleet`.
#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// The numbers of read replicas at which `fleet` measures.
    #[arg(long, default_value = "10,100", value_delimiter = ',')]
    #[arg(value_parser = clap::value_parser!(u16).range(1..=1000))]
    replicas: Vec<u16>,
    /// `fleet` runs its replicas in this process, without disks.
    #[arg(long)]
    light: bool,
    /// `fleet` ends by replacing 100 light replicas in a minute, and compares the writes' p99.
    #[arg(long, requires = "light")]
    churn: bool,
}

/// The replicas of a run.
struct Fleet {
    real: Vec<Ops>,
    light: VecDeque<Light>,
    lights: Option<Lights>,
}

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
    churn: Option<Churn>,
}

/// The p99 of local writes, at the largest size.
#[derive(Debug, Serialize)]
struct Churn {
    steady_p99_ms: f64,
    churning_p99_ms: f64,
    /// The time that the replacements took.
    seconds: f64,
}

#[derive(Debug, Serialize)]
struct Cost {
    replicas: f64,
    /// On all links, in both directions: replication, the control plane and TLS.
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
pub(crate) async fn run(setting: &Setting, options: &Options) -> Result<FleetReport, Error> {
    // Each light replica has three connections, and each of those two more ends in a relay.
    let files = rustix::process::getrlimit(Resource::Nofile);
    let _best_effort =
        rustix::process::setrlimit(Resource::Nofile, Rlimit { current: files.maximum, ..files });
    let load_average = load_average();
    let mut cluster = setting.start(WRITERS).await?;
    let measured = measure(&mut cluster, options, setting.row).await;
    cluster.stop().await;
    let (sizes, churn) = measured?;
    let ratios = sizes.first().zip(sizes.last()).map(|(small, large)| Cost {
        replicas: large.replicas / small.replicas,
        idle_kb_per_second: large.idle_kb_per_second / small.idle_kb_per_second,
        writer_cpu_percent: large.writer_cpu_percent / small.writer_cpu_percent,
        machine_cpu_percent: large.machine_cpu_percent / small.machine_cpu_percent,
        wait_p50_ms: large.wait_p50_ms / small.wait_p50_ms,
        wait_p99_ms: large.wait_p99_ms / small.wait_p99_ms,
    });
    let writers = WRITERS.writers;
    Ok(FleetReport {
        benchmark: "fleet",
        writers,
        cpus: cpus(),
        load_average,
        sizes,
        ratios,
        churn,
    })
}

async fn measure(
    cluster: &mut Cluster,
    options: &Options,
    row: Duration,
) -> Result<(Vec<Cost>, Option<Churn>), Error> {
    let lights = options.light.then(|| Lights::start(cluster.ca_pem.clone())).transpose()?;
    let mut fleet = Fleet { real: Vec::new(), light: VecDeque::new(), lights };
    let mut aws = Aws::connect(cluster.first(), &cluster.key).await?;
    aws.call("CreateUser", "UserName=fleet").await?;
    let (mut sizes, mut counts) = (Vec::new(), options.replicas.clone());
    counts.sort_unstable();
    for count in counts {
        fleet.grow(cluster, usize::from(count)).await?;
        tokio::time::sleep(SETTLE).await;
        let [idle_kb_per_second, writer_cpu_percent, machine_cpu_percent] =
            idle(cluster, &fleet.real, row).await?;
        let waits = Row::new("waits", &writes(cluster, "/~all/", row).await?);
        sizes.push(Cost {
            replicas: f64::from(count),
            idle_kb_per_second,
            writer_cpu_percent,
            machine_cpu_percent,
            wait_p50_ms: waits.p50_us() as f64 / 1e3,
            wait_p99_ms: waits.p99_us() as f64 / 1e3,
        });
    }
    let churn = if options.churn { Some(churn(cluster, &mut fleet).await?) } else { None };
    Ok((sizes, churn))
}

impl Fleet {
    async fn grow(&mut self, cluster: &mut Cluster, count: usize) -> Result<(), Error> {
        while self.lights.is_some() && self.light.len() < count {
            self.join_light(cluster, &token(cluster).await?).await?;
        }
        while self.lights.is_none() && self.real.len() < count {
            self.real.push(cluster.join_node(&[]).await?);
            // A join mostly waits for heartbeats, so a few can overlap.
            if let Some(earlier) = self.real.iter().nth_back(3) {
                ops::ready(earlier).await?;
            }
        }
        for replica in &self.real {
            ops::ready(replica).await?;
        }
        self.lights_ready().await
    }

    async fn join_light(&mut self, cluster: &Cluster, token: &str) -> Result<(), Error> {
        if let Some(lights) = &self.lights {
            self.light.push_back(lights.join(cluster.first().grpc(), token).await?);
        }
        Ok(())
    }

    async fn lights_ready(&mut self) -> Result<(), Error> {
        for light in &mut self.light {
            light.ready().await?;
        }
        Ok(())
    }
}

async fn token(cluster: &Cluster) -> Result<String, Error> {
    Ok(cluster.operate(&["token", "create", "--role", "replica"]).await?.trim().to_owned())
}

async fn churn(cluster: &Cluster, fleet: &mut Fleet) -> Result<Churn, Error> {
    let mut tokens = Vec::new();
    for _ in 0..REPLACED {
        tokens.push(token(cluster).await?);
    }
    let p99_ms = |latencies: &Latencies| Row::new("writes", latencies).p99_us() as f64 / 1e3;
    tokio::time::sleep(SETTLE).await;
    let steady = writes(cluster, "/", CHURN_FOR).await?;
    let replace = async {
        let (begin, mut ticks) = (Instant::now(), tokio::time::interval(CHURN_FOR / REPLACED));
        for token in &tokens {
            ticks.tick().await;
            fleet.join_light(cluster, token).await?;
            if let Some(oldest) = fleet.light.pop_front() {
                oldest.leave().await?;
            }
        }
        fleet.lights_ready().await.map(|()| begin.elapsed().as_secs_f64())
    };
    let (churning, seconds) = tokio::try_join!(writes(cluster, "/", CHURN_FOR), replace)?;
    Ok(Churn { steady_p99_ms: p99_ms(&steady), churning_p99_ms: p99_ms(&churning), seconds })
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

async fn writes(cluster: &Cluster, path: &'static str, row: Duration) -> Result<Latencies, Error> {
    let mut aws = Aws::connect(cluster.first(), &cluster.key).await?.with_path(path);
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
        let Self { benchmark: _, writers, cpus, load_average, sizes, ratios, churn } = self;
        writeln!(f, "fleet: {writers} writers, {cpus} CPUs, load average {load_average:.1}\n")?;
        writeln!(f, "      replicas  idle kB/s  writer CPU %  /~all/ p50 ms  p99 ms  machine %")?;
        sizes.iter().try_for_each(|size| writeln!(f, "      {size}"))?;
        ratios.iter().try_for_each(|ratios| writeln!(f, "ratio {ratios}"))?;
        if let Some(Churn { steady_p99_ms: steady, churning_p99_ms: churning, seconds }) = churn {
            write!(f, "\nwrites' p99: {steady:.1} ms, and {churning:.1} ms while {REPLACED} ")?;
            writeln!(
                f,
                "replicas were replaced in {seconds:.0} s; ratio {:.2}",
                churning / steady
            )?;
        }
        writeln!(f, "\ngoal: 10 times the replicas cost at most 12 times the traffic and the CPU")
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
