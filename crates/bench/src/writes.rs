//! Acknowledged writes at one node, beside the disk and beside etcd.
//!
//! **Must not know:** how a write is made durable.

pub(crate) mod etcd;

use std::time::Duration;

use self::etcd::Etcd;
use crate::{
    Setting,
    aws::Aws,
    callers::{Caller, Callers},
    cluster::Cluster,
    contest::{Entry, alternate_all},
    error::Error,
    floor,
    load::{Latencies, closed_loop},
    report::{Measured, Row},
};

const CLIENTS: [usize; 3] = [1, 16, 64];
const PATHS: [&str; 2] = ["/", "/~quorum/"];

/// Measures writes with different numbers of clients. A baseline binary gets a second cluster.
pub(crate) async fn measure(
    cluster: &Cluster,
    setting: &Setting,
    callers: &[Caller],
) -> Result<Measured, Error> {
    let Some(binary) = &setting.baseline else {
        return compare(&[cluster], setting, callers).await;
    };
    let mut baseline = Cluster::start(binary, &setting.place, cluster.shape).await?;
    let measured = compare(&[cluster, &baseline], setting, callers).await;
    baseline.stop().await;
    measured
}

async fn compare(
    clusters: &[&Cluster],
    setting: &Setting,
    callers: &[Caller],
) -> Result<Measured, Error> {
    let (most, mut sides) = (CLIENTS.iter().copied().max().unwrap_or(1), Vec::new());
    for &cluster in clusters {
        make_users(cluster, "writer", most).await?;
        sides.push((cluster, Callers::create(cluster, most, setting.policies.as_deref()).await?));
    }
    let etcd = &Etcd::start(&setting.place).await?;
    let (mut floor, mut rows) = (Vec::new(), Vec::new());
    for count in CLIENTS.into_iter().filter(|count| setting.selects(&format!(" {count} clients"))) {
        let mut entries = vec![
            Entry::new("append of 4 KiB, fsync", &[], |row| floor::appends(&setting.place, row)),
            Entry::new(format!("etcd, {count} clients"), &etcd.pids(), move |row| {
                etcd.put(count, row)
            }),
        ];
        for (caller, path) in callers.iter().flat_map(|caller| PATHS.map(|path| (*caller, path))) {
            entries.extend(sides.iter().map(|side| {
                let pids: Vec<u32> = side.0.nodes.iter().map(|node| node.ops().pid).collect();
                let name = format!("TagUser, {}", describe(caller, count));
                Entry::new(name, &pids, move |row| tag_users(side, caller, path, count, row))
            }));
        }
        let measured = alternate_all(setting, &entries).await?;
        let ([appends, puts], writes) = measured.split_first_chunk().expect("the floors are first");
        for (caller, writes) in callers.iter().zip(writes.chunks(PATHS.len() * sides.len())) {
            rows.push(against(writes[0].clone(), appends));
            for (kind, writes) in ["local", "quorum"].into_iter().zip(writes.chunks(sides.len())) {
                let name = format!("{kind}, {}", describe(*caller, count));
                rows.push(against(writes[0].renamed(format!("{name}, against etcd")), puts));
                if let [new, old] = writes {
                    rows.push(against(new.renamed(format!("{name}, against baseline")), old));
                    rows.push(against(old.renamed(format!("{name}, baseline against etcd")), puts));
                }
            }
        }
        floor.extend([appends.clone(), puts.clone()]);
    }
    Ok(Measured {
        method: "signed TagUser over kept HTTP/1.1 connections to one writer, with the audit trail \
                 on, acknowledged when durable there or visible at a majority; against appends, \
                 and against unauthenticated gRPC puts to the leader of three etcd nodes; CPU \
                 time of all nodes; one client thread; alternating rounds",
        floor,
        rows,
    })
}

fn describe(caller: Caller, clients: usize) -> String {
    let caller = match caller {
        Caller::Root => "",
        Caller::User => ", user",
        Caller::Policies => ", policies",
        Caller::Sessions => ", sessions",
    };
    format!("{clients} clients{caller}")
}

fn against(row: Row, floor: &Row) -> Row {
    row.rate_against(floor).p50_against(floor.p50_us())
}

async fn tag_users(
    (cluster, callers): &(&Cluster, Callers),
    caller: Caller,
    path: &'static str,
    count: usize,
    length: Duration,
) -> Result<Latencies, Error> {
    let mut clients = Vec::new();
    for number in 0..count {
        let aws = callers.connect(cluster, caller, number).await?.with_path(path);
        clients.push((aws, format!("writer-{number}")));
    }
    // Each round writes other values than the last.
    let first = crate::aws::now().ms() << 8;
    let latencies = closed_loop(clients, length, move |(mut aws, user), number| async move {
        aws.tag(&user, first + number).await?;
        Ok((aws, user))
    });
    let latencies = latencies.await?;
    // The other nodes' work belongs to this round.
    cluster.agree().await?;
    Ok(latencies)
}

/// Creates users `PREFIX-0` and so on, and returns the last reply's token.
pub(crate) async fn make_users(
    cluster: &Cluster,
    prefix: &str,
    count: usize,
) -> Result<String, Error> {
    let mut aws = Aws::connect(cluster.first(), &cluster.key).await?;
    let mut token = String::new();
    for number in 0..count {
        token = aws.call("CreateUser", &format!("UserName={prefix}-{number}")).await?;
    }
    Ok(token)
}
