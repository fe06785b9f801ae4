//! Times `writ backup create`, `verify` and `restore` on a single-node cluster.
//!
//! **Invariants.** The backup includes taking a snapshot. The baseline writes and syncs the same
//! bytes.

use std::{
    fmt,
    fs::{self, File},
    io::{self, Write as _},
    time::Instant,
};

use serde::Serialize;

use super::{SNAPSHOT_EVERY, quiet, write_ahead};
use crate::{
    Setting,
    cluster::{Cluster, Shape, cpus},
    error::Error,
    ops,
    report::load_average,
    writes::make_users,
};

/// A whole run.
#[derive(Debug, Serialize)]
pub(crate) struct BackupReport {
    users: u64,
    cpus: usize,
    load_average: f64,
    file_bytes: usize,
    /// Each step with its duration in seconds.
    steps: Vec<(&'static str, f64)>,
}

/// Measures a cluster with this many users.
pub(crate) async fn run(setting: &Setting, users: u64) -> Result<BackupReport, Error> {
    let mut cluster = setting.start(Shape::ONE).await?;
    let measured = measure(&mut cluster, users).await;
    cluster.stop().await;
    measured
}

async fn measure(cluster: &mut Cluster, users: u64) -> Result<BackupReport, Error> {
    let last = write_ahead(cluster, users, 0).await?.last;
    cluster.start_node(0, &[])?;
    ops::ready(&cluster.first().ops()).await?;
    for gauge in ["writ_names_provisional", "writ_transactions_unstable"] {
        ops::until(&cluster.first().ops(), gauge, |count| count == 0.0).await?;
    }
    quiet(cluster, 1, last - SNAPSHOT_EVERY).await?;
    make_users(cluster, "last", 1).await?;
    let data_dir = cluster.first().data_dir.display().to_string();
    let (file, kek) = (format!("{data_dir}.backup"), cluster.first().kek_file().to_owned());
    let mut steps = vec![("create", time(cluster, &["backup", "create", &file]).await?)];
    cluster.stop_node(0).await?;
    steps.push(("verify the checksum", time(cluster, &["backup", "verify", &file]).await?));
    fs::remove_dir_all(&data_dir).map_err(|error| Error::Io("delete a data directory", error))?;
    let target = ["--data-dir", &data_dir, "--kek-file", &kek];
    let restore = ["backup", "restore", &file, "--region", cluster.first().region()];
    steps.push(("restore", time(cluster, &[&restore[..], &target].concat()).await?));
    let begin = Instant::now();
    cluster.start_node(0, &[])?;
    ops::ready(&cluster.first().ops()).await?;
    steps.push(("start the restored node", begin.elapsed().as_secs_f64()));
    let (file_bytes, seconds) = baseline(&file).map_err(|error| Error::Io("copy a file", error))?;
    steps.push(("baseline: write and sync", seconds));
    Ok(BackupReport { users, cpus: cpus(), load_average: load_average(), file_bytes, steps })
}

async fn time(cluster: &Cluster, arguments: &[&str]) -> Result<f64, Error> {
    let begin = Instant::now();
    cluster.operate(arguments).await?;
    Ok(begin.elapsed().as_secs_f64())
}

fn baseline(file: &str) -> io::Result<(usize, f64)> {
    let (bytes, begin) = (fs::read(file)?, Instant::now());
    let mut copy = File::create(format!("{file}.copy"))?;
    copy.write_all(&bytes)?;
    copy.sync_all()?;
    Ok((bytes.len(), begin.elapsed().as_secs_f64()))
}

impl fmt::Display for BackupReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { users, cpus, load_average, file_bytes, steps } = self;
        writeln!(
            f,
            "backup: {users} users in a file of {file_bytes} bytes; one writer, {cpus} CPUs, load \
             average {load_average:.1}\n"
        )?;
        steps.iter().try_for_each(|(step, seconds)| writeln!(f, "{step:<28}{seconds:>8.2} s"))
    }
}
