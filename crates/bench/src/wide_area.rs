//! The time of one write in a cluster with three distant sites, beside etcd's.
//!
//! **Invariants.** Both clusters get the same relays between their nodes. A client is at the site
//! of its node, and no two calls overlap.

use std::{
    fmt,
    time::{Duration, Instant},
};

use serde::Serialize;

use crate::{
    Setting,
    aws::Aws,
    cluster::{Cluster, Shape},
    error::Error,
    load::Latencies,
    relay::Conditions,
    writes::{etcd::Etcd, make_users},
};

const SITES: usize = 3;
const ROUND_TRIP: Duration = Duration::from_millis(40);
const PATHS: [&str; 4] = ["/", "/~quorum/", "/~all/", "/~strict/"];
/// The calls at each site, for each row and round.
const CALLS: u64 = 15;
/// After each call, so that the next one finds the links empty.
const PAUSE: Duration = Duration::from_millis(50);

/// A whole run.
#[derive(Debug, Serialize)]
pub(crate) struct WideAreaReport {
    round_trip_ms: u128,
    /// etcd's is the last.
    rows: Vec<Row>,
}

#[derive(Debug, Serialize)]
struct Row {
    name: String,
    /// The median at each site.
    sites_ms: [f64; SITES],
    mean_ms: f64,
}

pub(crate) async fn run(setting: &Setting) -> Result<WideAreaReport, Error> {
    let mut cluster = setting.start(Shape { writers: SITES, relayed: true, ..Shape::ONE }).await?;
    let measured = measure(&cluster, setting).await;
    cluster.stop().await;
    Ok(WideAreaReport { round_trip_ms: ROUND_TRIP.as_millis(), rows: measured? })
}

async fn measure(cluster: &Cluster, setting: &Setting) -> Result<Vec<Row>, Error> {
    make_users(cluster, "site", SITES).await?;
    cluster.agree().await?;
    let etcd = Etcd::start_relayed(&setting.place).await?;
    for relay in cluster.relays.iter().chain(&etcd.relays) {
        relay.set(Conditions { delay: ROUND_TRIP / 2, ..Conditions::default() });
    }
    let mut samples: [[Vec<Duration>; SITES]; PATHS.len() + 1] = Default::default();
    let [writ @ .., puts] = &mut samples;
    for first in (0..u64::from(setting.rounds)).map(|round| round * CALLS) {
        for site in 0..SITES {
            for (path, samples) in PATHS.into_iter().zip(&mut *writ) {
                let mut iam =
                    Aws::connect(&cluster.nodes[site], &cluster.key).await?.with_path(path);
                let (user, first) = (format!("site-{site}"), first + path.len() as u64 * 1_000_000);
                let tag = async |number| iam.tag(&user, first + number).await.map(drop);
                samples[site].extend(timed(tag).await?);
            }
            let mut client = etcd.client_of(site).await?;
            puts[site].extend(timed(async |number| client.put(site, number).await).await?);
        }
    }
    let names = PATHS.map(|path| format!("TagUser through {path}")).into_iter();
    Ok(names.chain(["etcd, Put".to_owned()]).zip(samples).map(row).collect())
}

async fn timed(
    mut call: impl AsyncFnMut(u64) -> Result<(), Error>,
) -> Result<Vec<Duration>, Error> {
    let mut samples = Vec::new();
    for number in 0..CALLS {
        let begin = Instant::now();
        call(number).await?;
        samples.push(begin.elapsed());
        tokio::time::sleep(PAUSE).await;
    }
    Ok(samples)
}

fn row((name, sites): (String, [Vec<Duration>; SITES])) -> Row {
    let median = |samples| Latencies::new(samples, Duration::ZERO).percentile(50).as_secs_f64();
    let sites_ms = sites.map(|samples| median(samples) * 1e3);
    Row { name, sites_ms, mean_ms: sites_ms.iter().sum::<f64>() / SITES as f64 }
}

impl fmt::Display for WideAreaReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { round_trip_ms, rows } = self;
        writeln!(f, "a round trip of {round_trip_ms} ms: the median at each site, in ms")?;
        writeln!(f, "{:<28}{:>8}{:>8}{:>8}{:>8}{:>16}", "", 1, 2, 3, "mean", "ratio to etcd")?;
        let etcd_ms = rows.last().map_or(f64::NAN, |row| row.mean_ms);
        for Row { name, sites_ms, mean_ms } in rows {
            write!(f, "{name:<28}")?;
            sites_ms.iter().try_for_each(|ms| write!(f, "{ms:>8.1}"))?;
            writeln!(f, "{mean_ms:>8.1}{:>16.2}", mean_ms / etcd_ms)?;
        }
        Ok(())
    }
}
