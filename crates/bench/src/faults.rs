//! What a member that is down, slow, or comes and goes costs the writers that are well.
//!
//! **Invariants.** All settings are measured in turn, several times, with the same steady load at
//! the same nodes; between two of them the member gets well, has all its streams again and catches
//! up. A ratio is of two medians of one run. Every call counts in these; the rows below them are of
//! the calls of all rounds that a virtual machine's host spared.
//!
//! **Must not know:** how nodes replicate.

use std::{
    ops::Range,
    time::{Duration, Instant},
};

use tokio::{
    task::JoinSet,
    time::{MissedTickBehavior, interval},
};

use crate::{
    Setting,
    aws::Aws,
    cluster::{Cluster, Shape},
    error::Error,
    floor,
    load::Latencies,
    ops,
    relay::Conditions,
    report::{Goal, Measured, Report, Row},
    steal::Steal,
    writes::make_users,
};

const FIVE: Shape = Shape { relayed: true, ..Shape::FIVE };
/// The member that is unwell; it takes no writes.
const VICTIM: usize = 4;
const WRITES_PER_SECOND: u32 = 300;
const CLIENTS: u32 = 16;
/// Not measured, after a fault has begun.
const WARM_UP: Duration = Duration::from_secs(1);
/// Not measured, after the member was killed. Some seconds later a virtual machine gives the memory
/// back to its host (free page reporting), for which all of it stands still, 40 ms for a node's:
/// writers on machines of their own would not feel that.
const WARM_UP_AFTER_KILL: Duration = Duration::from_secs(8);
/// A round trip of 400 ms, and less than what is written.
const SLOW: Conditions =
    Conditions { delay: Duration::from_millis(200), bytes_per_second: Some(16 << 10), cut: false };
const CUT: Conditions = Conditions { cut: true, ..WELL };
const WELL: Conditions = Conditions { delay: Duration::ZERO, bytes_per_second: None, cut: false };
/// How long it is there and how long it is not.
const FLAP_EVERY: Duration = Duration::from_millis(700);
/// Of fewer calls the 99th percentile says nothing.
const SPARED_MIN: usize = 1000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fault {
    None,
    Down,
    Slow,
    Flapping,
    /// As the first: by how much two rows differ that nothing but the machine sets apart.
    NoneAgain,
}

impl Fault {
    const ALL: [Self; 5] = [Self::None, Self::Down, Self::Slow, Self::Flapping, Self::NoneAgain];

    /// The order of a round. What a setting leaves behind must not be held against one other: in
    /// four rounds each follows each once, five being a prime.
    fn in_round(round: u32) -> [Self; 5] {
        let step = 1 + round as usize % (Self::ALL.len() - 1);
        std::array::from_fn(|place| Self::ALL[place * step % Self::ALL.len()])
    }

    fn what(self) -> &'static str {
        match self {
            Self::None => "all are well",
            Self::Down => "a member is down",
            Self::Slow => "a member is slow",
            Self::Flapping => "a member comes and goes",
            Self::NoneAgain => "all are well again (the noise)",
        }
    }
}

/// Measures writers beside a member with each fault.
pub(crate) async fn run(setting: &Setting) -> Result<Report, Error> {
    let appends =
        Row::new("append of 4 KiB, fsync", &floor::appends(&setting.place, setting.row).await?);
    let mut cluster = setting.start(FIVE).await?;
    let measured = measure(setting, &mut cluster, appends).await;
    setting.end("faults", &mut cluster, measured).await
}

async fn measure(
    setting: &Setting,
    cluster: &mut Cluster,
    appends: Row,
) -> Result<Measured, Error> {
    make_users(cluster, "load", CLIENTS as usize).await?;
    let mut rounds: [Vec<Row>; Fault::ALL.len()] = Default::default();
    let mut spared: [Vec<Duration>; Fault::ALL.len()] = Default::default();
    for fault in (0..setting.rounds).flat_map(Fault::in_round) {
        until_all_are_well(cluster).await?;
        let calls = under(fault, cluster, setting.row).await?;
        rounds[fault as usize].push(Row::new(format!("TagUser, {}", fault.what()), &calls.all));
        spared[fault as usize].extend(calls.spared);
    }
    cluster.agree().await?;
    let medians: Vec<Row> = rounds.into_iter().filter_map(Row::median_of).collect();
    let mut rows = against_the_first(medians, &appends);
    if spared.iter().all(|calls| calls.len() >= SPARED_MIN) {
        let pooled = spared.into_iter().zip(Fault::ALL).map(|(calls, fault)| {
            let latencies = Latencies::new(calls, setting.row * setting.rounds);
            Row::new(format!("no steal, {}", fault.what()), &latencies)
        });
        rows.extend(against_the_first(pooled.collect(), &appends));
    }
    Ok(Measured {
        method: "300 writes/s at the four other writers, from request to acknowledgement; goal: \
                 p99 at most 10 % above that with all members well; the p99's ratio to it under \
                 rate/f; latencies against an append; then, if there are enough, only the calls \
                 around which a virtual machine's host stole no CPU time",
        floor: vec![appends],
        rows,
    })
}

/// Agreement alone is reached by relay, while writers that failed to dial the member still pause.
async fn until_all_are_well(cluster: &Cluster) -> Result<(), Error> {
    let peers = (cluster.nodes.len() - 1) as f64;
    for node in &cluster.nodes {
        ops::until(&node.ops(), "writ_replication_streams_open", |open| open >= peers).await?;
    }
    cluster.agree().await
}

/// Gives the rows of faults their ratios and their goal.
fn against_the_first(rows: Vec<Row>, appends: &Row) -> Vec<Row> {
    let well_us = rows.first().map_or(0, Row::p99_us);
    let goal = Goal { p50_us: None, p99_us: well_us + well_us / 10 };
    let rows = rows.into_iter().enumerate().map(|(number, row)| {
        let row = row.p50_against(appends.p50_us());
        if number == 0 { row } else { row.p99_against(well_us).with_goal(goal) }
    });
    rows.collect()
}

/// How long the calls of one row took.
struct Calls {
    all: Latencies,
    /// Those around which no CPU time was stolen.
    spared: Vec<Duration>,
}

async fn under(fault: Fault, cluster: &mut Cluster, row: Duration) -> Result<Calls, Error> {
    match fault {
        Fault::None | Fault::NoneAgain => {}
        Fault::Down => cluster.kill_node(VICTIM).await?,
        Fault::Slow => cluster.relays[VICTIM].set(SLOW),
        Fault::Flapping => cluster.relays[VICTIM].set(CUT),
    }
    let flaps = async {
        let mut flap = interval(FLAP_EVERY);
        for cut in [true, false].into_iter().cycle() {
            flap.tick().await;
            if fault == Fault::Flapping {
                cluster.relays[VICTIM].set(if cut { CUT } else { WELL });
            }
        }
        std::future::pending().await
    };
    let warm_up = if fault == Fault::Down { WARM_UP_AFTER_KILL } else { WARM_UP };
    let measured = tokio::select! {
        measured = write(cluster, warm_up, row) => measured,
        never = flaps => never,
    };
    cluster.relays[VICTIM].set(WELL);
    if fault == Fault::Down {
        cluster.start_node(VICTIM, &[])?;
        ops::ready(&cluster.nodes[VICTIM].ops()).await?;
    }
    measured
}

/// Writes at a steady rate.
async fn write(cluster: &Cluster, warm_up: Duration, length: Duration) -> Result<Calls, Error> {
    let begin = Instant::now() + warm_up;
    let end = begin + length;
    let mut clients = JoinSet::new();
    let pause = Duration::from_secs(1) * CLIENTS / WRITES_PER_SECOND;
    for (number, node) in (0..CLIENTS).zip(cluster.nodes[..VICTIM].iter().cycle()) {
        let mut aws = Aws::connect(node, &cluster.key).await?;
        clients.spawn(async move {
            tokio::time::sleep(pause * number / CLIENTS).await;
            let mut ticks = interval(pause);
            ticks.set_missed_tick_behavior(MissedTickBehavior::Burst);
            let user = format!("load-{number}");
            let mut samples = Vec::new();
            for value in 0.. {
                ticks.tick().await;
                let sent = Instant::now();
                if sent >= end {
                    break;
                }
                aws.tag(&user, value).await?;
                if sent >= begin {
                    samples.push(sent..Instant::now());
                }
            }
            Ok::<_, Error>(samples)
        });
    }
    let steal = Steal::watch(end).await;
    let mut samples = Vec::new();
    while let Some(done) = clients.join_next().await {
        samples.extend(done??);
    }
    let took = |call: &Range<Instant>| call.end - call.start;
    Ok(Calls {
        all: Latencies::new(samples.iter().map(took).collect(), length),
        spared: samples.iter().filter(|call| steal.spared(call)).map(took).collect(),
    })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn in_four_rounds_each_setting_follows_each_other_once() {
        let order: Vec<_> = (0..5).flat_map(Fault::in_round).map(|fault| fault as usize).collect();
        let pairs: BTreeSet<_> = order.windows(2).take(20).collect();
        assert_eq!(pairs.len(), 20);
        assert!(pairs.iter().all(|pair| pair[0] != pair[1]));
        assert_eq!(Fault::ALL.map(|fault| fault as usize), [0, 1, 2, 3, 4], "rows go by number");
    }
}
