//! Acknowledged writes at one node, beside the disk and beside etcd.
//!
//! **Must not know:** how a write is made durable.

mod etcd;

use std::time::Duration;

use self::etcd::Etcd;
use crate::{
    Setting,
    aws::Aws,
    cluster::Cluster,
    contest::{Entry, alternate},
    error::Error,
    floor,
    load::{Latencies, closed_loop},
    report::Measured,
};

const CLIENTS: [usize; 3] = [1, 16, 64];

/// Measures writes with different numbers of clients.
pub(crate) async fn measure(cluster: &Cluster, setting: &Setting) -> Result<Measured, Error> {
    make_users(cluster, "writer", CLIENTS.iter().copied().max().unwrap_or(1)).await?;
    let etcd = &Etcd::start(&setting.place).await?;
    let pids: Vec<u32> = cluster.nodes.iter().map(|node| node.ops().pid).collect();
    let (mut floor, mut rows) = (Vec::new(), Vec::new());
    for count in CLIENTS.into_iter().filter(|count| setting.selects(&format!(" {count} clients"))) {
        let writ = |name, path| {
            let name = format!("{name}, {count} clients");
            Entry::new(name, &pids, move |length| tag_users(cluster, path, count, length))
        };
        let entries = [
            Entry::new("append of 4 KiB, fsync", &[], |row| floor::appends(&setting.place, row)),
            Entry::new(format!("etcd, {count} clients"), &etcd.pids(), move |row| {
                etcd.put(count, row)
            }),
            writ("TagUser", "/"),
            writ("TagUser at /~quorum/", "/~quorum/"),
        ];
        let [appends, puts, local, quorum] = alternate(setting, entries).await?;
        rows.push(local.clone().rate_against(&appends).p50_against(appends.p50_us()));
        for (name, row) in [("local", local), ("quorum", quorum)] {
            let row = row.renamed(format!("{name}, {count} clients, against etcd"));
            rows.push(row.rate_against(&puts).p50_against(puts.p50_us()));
        }
        floor.extend([appends, puts]);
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

async fn tag_users(
    cluster: &Cluster,
    path: &'static str,
    count: usize,
    length: Duration,
) -> Result<Latencies, Error> {
    let mut clients = Vec::new();
    for number in 0..count {
        let aws = Aws::connect(cluster.first(), &cluster.key).await?.with_path(path);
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
