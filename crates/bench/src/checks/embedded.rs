//! Checks at a replica inside this process.

use std::{
    path::Path,
    time::{Duration, Instant},
};

use tempfile::TempDir;
use wire::v1::CheckRequest;
use writ_replica::{Check, Replica};

use crate::{cluster::Cluster, error::Error, load::Latencies, process::free_addresses};

/// The checks in one sample. Its microseconds are then the nanoseconds of one check.
pub(super) const SAMPLE: u32 = 1_000;

/// Joins a replica to the cluster, with its data in a new directory below `place`.
pub(super) async fn join(cluster: &Cluster, place: &Path) -> Result<(Replica, TempDir), Error> {
    let token = cluster.operate(&["token", "create", "--role", "replica"]).await?;
    let directory = tempfile::Builder::new().prefix("writ-embedded-").tempdir_in(place);
    let directory = directory.map_err(|error| Error::Io("make a directory", error))?;
    let data_dir = directory.path().join("data").display().to_string();
    let (listen, seed, token) =
        (free_addresses::<1>()?[0].to_string(), cluster.first().grpc(), token.trim());
    let settings = toml::toml! {
        data_dir = data_dir
        listen = { grpc = listen }
        join = { addresses = [seed], token = token }
    };
    Ok((Replica::start(&cluster.account_id, &settings.to_string()).await?, directory))
}

/// Asks the checks in turn from one thread. The time includes building each check from text.
pub(super) async fn run(
    replica: &Replica,
    checks: &[CheckRequest],
    length: Duration,
) -> Result<Latencies, Error> {
    let (begin, mut checks, mut samples) = (Instant::now(), checks.iter().cycle(), Vec::new());
    while begin.elapsed() < length {
        let start = Instant::now();
        for one in checks.by_ref().take(SAMPLE as usize) {
            if !replica
                .check(Check::of(&one.principal, &one.action, &one.resource))
                .await?
                .is_allowed()
            {
                return Err(Error::WronglyDenied);
            }
        }
        samples.push(start.elapsed());
    }
    Ok(Latencies::new(samples, begin.elapsed()))
}
