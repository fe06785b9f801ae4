//! One writer with many users: its start, memory, checks, snapshot and a replica's join.

pub(crate) mod generate;

use std::{
    fmt,
    time::{Duration, Instant},
};

use serde::Serialize;
use tokio::{process::Command, time::sleep};

use crate::{
    Setting,
    aws::Aws,
    checks::{
        BATCH, HTTP, PRINCIPALS,
        client::{Load, Target},
        data,
    },
    cluster::{Cluster, Shape, memory_bytes},
    contest::alternate,
    error::Error,
    ops,
    report::{Measured, Report},
    writes::make_users,
};

/// The most users that checks ask about. The client holds a request for each.
const ASKED_MAX: u64 = 1_000_000;
const PROBE_EVERY: Duration = Duration::from_millis(1);
const METHOD: &str = "checks at a writer with ASKED/ALL users, against one with 10,000; each user \
    has a path, two tags, an access key, and 100 statements through a group; alternating rounds";

/// A whole run.
#[derive(Debug, Serialize)]
pub(crate) struct ScaleReport {
    users: u64,
    /// Each figure with its name and unit.
    figures: Vec<(&'static str, f64)>,
    checks: Report,
}

/// A writer with generated users.
struct Loaded {
    target: Target,
    start: Duration,
    /// The resident bytes before the users were added.
    empty_bytes: f64,
}

/// Measures a writer with `users` users.
pub(crate) async fn run(setting: &Setting, users: u64) -> Result<ScaleReport, Error> {
    let mut small = setting.start(Shape::ONE).await?;
    let mut large = match setting.start(Shape::ONE).await {
        Ok(large) => large,
        Err(error) => {
            small.stop().await;
            return Err(error);
        }
    };
    let measured = measure(setting, (&mut small, &mut large), users).await;
    small.stop().await;
    large.stop().await;
    measured
}

async fn measure(
    setting: &Setting,
    (small, large): (&mut Cluster, &mut Cluster),
    users: u64,
) -> Result<ScaleReport, Error> {
    let baseline = load(small, PRINCIPALS).await?.target;
    let Loaded { target, start, empty_bytes } = load(large, users).await?;
    let (pid, per_user) = (target.pid, |bytes: f64| (bytes - empty_bytes) / users as f64);
    let resident = memory_bytes(pid, "VmRSS")?;
    let mut figures = vec![
        ("resident MB of a node without users", empty_bytes / 1e6),
        ("seconds to start", start.as_secs_f64()),
        ("resident bytes a user after the start", per_user(resident)),
        ("peak bytes a user during the start", per_user(memory_bytes(pid, "VmHWM")?)),
    ];
    if setting.selects("snapshot") {
        figures.extend(snapshot(large, &target).await?);
        let bytes = ops::gauge(&large.first().ops(), "writ_snapshot_bytes").await;
        figures.push(("snapshot bytes a user", bytes.unwrap_or_default() / users as f64));
        figures.push(("peak bytes a user with a snapshot", per_user(memory_bytes(pid, "VmHWM")?)));
    }
    let mut measured = Measured { method: METHOD, floor: Vec::new(), rows: Vec::new() };
    if setting.selects("checks") {
        let few = data::checks(&small.account_id, PRINCIPALS);
        let asked = [PRINCIPALS.min(users), ASKED_MAX.min(users)];
        let many =
            asked.map(|asked| (format!("{asked}/{users}"), data::checks(&large.account_id, asked)));
        for (cluster, target, checks) in [(&*small, &baseline, &few), (large, &target, &many[1].1)]
        {
            crate::checks::warm_up(cluster, target, checks).await?;
        }
        for load in [HTTP, BATCH] {
            let [hot, all] =
                many.each_ref().map(|(name, checks)| load.entry(name, &target, checks));
            let entries = [load.entry("10000/10000", &baseline, &few), hot, all];
            let [floor, rows @ ..] = alternate(setting, entries).await?;
            measured.rows.extend(rows.map(|row| row.rate_against(&floor)));
            measured.floor.push(floor);
        }
        figures.push(("resident bytes a user after checks", per_user(memory_bytes(pid, "VmRSS")?)));
    }
    // A second copy of the state may not fit in this machine.
    if setting.selects("join") && available_bytes() > 1.5 * resident {
        let begin = Instant::now();
        let replica = large.join_node(&[]).await?;
        ops::ready(&replica).await?;
        figures.push(("seconds for a replica to join", begin.elapsed().as_secs_f64()));
        figures.push((
            "peak bytes a user of that replica",
            per_user(memory_bytes(replica.pid, "VmHWM")?),
        ));
    }
    let checks = Report::new("scale", large.shape, setting.row, large.start, measured);
    Ok(ScaleReport { users, figures, checks })
}

async fn load(cluster: &mut Cluster, users: u64) -> Result<Loaded, Error> {
    let api_key = data::create_policies(cluster).await?;
    let directory = cluster.first().data_dir.join("store");
    cluster.stop_node(0).await?;
    generate::reserve(&directory, users)?;
    start(cluster).await?;
    make_users(cluster, "after-the-reserved", 1).await?;
    settled(cluster).await?;
    let empty_bytes = cluster.first().resident_bytes()?;
    cluster.stop_node(0).await?;
    // Another process generates the state, so that its memory is free for the node.
    let program = std::env::current_exe().map_err(|error| Error::Io("find myself", error))?;
    let mut fill = Command::new(program);
    fill.args(["scale-snapshot", "--users", &users.to_string(), "--directory"]).arg(directory);
    let status = fill.status().await.map_err(|error| Error::Io("generate a snapshot", error))?;
    if !status.success() {
        return Err(Error::History(format!("the generator ended with {status}")));
    }
    let start = start(cluster).await?;
    settled(cluster).await?;
    Ok(Loaded { target: Target::of(cluster, cluster.first(), &api_key), start, empty_bytes })
}

async fn start(cluster: &mut Cluster) -> Result<Duration, Error> {
    let begin = Instant::now();
    cluster.start_node(0, &[crate::cluster::QUOTAS])?;
    ops::ready(&cluster.first().ops()).await?;
    Ok(begin.elapsed())
}

async fn settled(cluster: &Cluster) -> Result<(), Error> {
    for gauge in ["writ_names_provisional", "writ_transactions_unstable"] {
        ops::until(&cluster.first().ops(), gauge, |count| count == 0.0).await?;
    }
    cluster.idle().await
}

/// Makes a backup, which takes a snapshot. Meanwhile one client checks, and one writes.
async fn snapshot(cluster: &Cluster, target: &Target) -> Result<[(&'static str, f64); 3], Error> {
    let checks = data::checks(&cluster.account_id, 1);
    let mut clients = Load { clients: 1, ..HTTP }.prepare(target, &checks).clients().await?;
    let mut aws = Aws::connect(cluster.first(), &cluster.key).await?;
    aws.tag("user-1", 0).await?;
    let file = format!("{}.backup", cluster.first().data_dir.display());
    let (begin, arguments) = (Instant::now(), ["backup", "create", &file]);
    let (mut check, mut write) = (Duration::ZERO, Duration::ZERO);
    tokio::select! {
        done = cluster.operate(&arguments) => drop(done?),
        error = probe(&mut check, async |_| clients[0].call().await) => return Err(error),
        error = probe(&mut write, async |n| aws.tag("user-1", n).await.map(drop)) => {
            return Err(error);
        }
    }
    let seconds = begin.elapsed().as_secs_f64();
    std::fs::remove_file(file).map_err(|error| Error::Io("delete a backup", error))?;
    Ok([
        ("seconds for a snapshot and its backup", seconds),
        ("ms of the slowest check meanwhile", check.as_secs_f64() * 1e3),
        ("ms of the slowest write meanwhile", write.as_secs_f64() * 1e3),
    ])
}

/// Calls until an error, and keeps the longest latency in `slowest`.
async fn probe(
    slowest: &mut Duration,
    mut call: impl AsyncFnMut(u64) -> Result<(), Error>,
) -> Error {
    let mut number = 0;
    loop {
        number += 1;
        let sent = Instant::now();
        if let Err(error) = call(number).await {
            return error;
        }
        *slowest = sent.elapsed().max(*slowest);
        sleep(PROBE_EVERY).await;
    }
}

fn available_bytes() -> f64 {
    let text = std::fs::read_to_string("/proc/meminfo").unwrap_or_default();
    crate::cluster::kib_field(&text, "MemAvailable")
}

impl fmt::Display for ScaleReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "scale: {} users in one account; bytes exclude the empty node\n", self.users)?;
        self.figures.iter().try_for_each(|(name, value)| writeln!(f, "{name:<44}{value:>10.1}"))?;
        write!(f, "\n{}", self.checks)
    }
}
