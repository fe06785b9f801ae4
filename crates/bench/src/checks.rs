//! Authorization checks at a read replica, beside a server that decides nothing and beside Cerbos.

mod cerbos;
mod client;
mod data;

use std::time::{Duration, Instant};

use tokio::time::interval;

use self::{
    cerbos::Cerbos,
    client::{Protocol, Target},
};
use crate::{
    Setting,
    aws::Aws,
    cluster::Cluster,
    error::Error,
    floor::{BareHttp, BareServer},
    load::{Latencies, closed_loop},
    report::{Goal, Measured, Row},
};

/// The principals that the rows ask about.
pub(crate) const PRINCIPALS: u64 = 10_000;
const HTTP: Load = Load { protocol: Protocol::Http, clients: 64, batch: 1, principals: PRINCIPALS };
const BATCH: Load = Load { protocol: Protocol::Batch, clients: 8, batch: 64, ..HTTP };
const LOADS: [Load; 7] = [
    Load { protocol: Protocol::Unary, ..HTTP },
    Load { protocol: Protocol::SignedUnary, ..HTTP },
    HTTP,
    Load { clients: 1, ..HTTP },
    BATCH,
    Load { protocol: Protocol::Stream, ..BATCH },
    Load { protocol: Protocol::HttpBatch, ..BATCH },
];
const WRITES_PER_SECOND: u32 = 500;
const WRITE_CLIENTS: u32 = 10;

/// Measures each protocol. With more than [`PRINCIPALS`], it then grows the account and compares.
pub(crate) async fn measure(
    cluster: &Cluster,
    setting: &Setting,
    principals: u64,
) -> Result<Measured, Error> {
    let cerbos = Cerbos::install().await?;
    let api_key = data::create_policies(cluster).await?;
    data::create_users(cluster, 0..PRINCIPALS).await?;
    let (writ, length) = (Target::replica(cluster, &api_key), setting.row);
    let (grpc, http) = (BareServer::start()?, BareHttp::start().await?);
    let bare = Target {
        grpc: grpc.address.clone(),
        ca_pem: grpc.ca_pem.clone(),
        http: http.address.clone(),
        ..writ.clone()
    };
    warm_up(cluster, &writ, PRINCIPALS).await?;
    let (mut floor, mut rows) = (Vec::new(), Vec::new());
    for load in LOADS {
        let nothing = load.row("nothing", &bare, length).await?;
        let row = load.row("checks", &writ, length).await?;
        rows.push(row.rate_against(&nothing).p50_against(nothing.p50_us()));
        floor.push(nothing);
    }
    grpc.stop().await?;
    let peer = cerbos.start(&setting.place).await?;
    let target = Target { http: peer.address.clone(), ..writ.clone() };
    let served = Load { protocol: Protocol::Cerbos, ..HTTP }.row("peer", &target, length).await?;
    drop(peer);
    let full = HTTP.run(&writ, length).await?;
    rows.push(Row::new("checks, HTTP, against Cerbos", &full).rate_against(&served));
    floor.push(served);
    rows.extend(half_load(cluster, &writ, full.per_second() / 2.0, length).await?);
    if principals > PRINCIPALS {
        rows.extend(grown(cluster, &writ, principals, length).await?);
    }
    Ok(Measured {
        method: "default checks, with statements, at the read replica; one connection a client, \
                 gRPC over TLS and plain HTTP/1.1, with an API key unless marked SigV4; 10,000 \
                 users, each with 100 statements through a group, of which one allows; against a \
                 server in the client's process that authenticates and decides nothing",
        floor,
        rows,
    })
}

/// Asks about each principal once, and waits until the cluster has recorded these first uses.
async fn warm_up(cluster: &Cluster, writ: &Target, principals: u64) -> Result<(), Error> {
    let mut client = writ.connect(Load { principals, ..BATCH }, 0).await?;
    for _ in 0..principals.div_ceil(BATCH.batch.into()) {
        client.call().await?;
    }
    cluster.agree().await
}

/// Sends `rate` checks a second while writes to the same users replicate in.
async fn half_load(
    cluster: &Cluster,
    writ: &Target,
    rate: f64,
    length: Duration,
) -> Result<[Row; 2], Error> {
    let (mut writers, mut clients) = (Vec::new(), Vec::new());
    let write_pause = Duration::from_secs(1) * WRITE_CLIENTS / WRITES_PER_SECOND;
    let pause = Duration::from_secs_f64(f64::from(HTTP.clients) / rate.max(1.0));
    for number in 0..HTTP.clients {
        clients.push((writ.connect(HTTP, number).await?, pause * number / HTTP.clients));
    }
    for number in 0..WRITE_CLIENTS {
        let aws = Aws::connect(cluster.first(), &cluster.key).await?;
        writers.push(((aws, u64::from(number)), write_pause * number / WRITE_CLIENTS));
    }
    let writes = paced(writers, write_pause, length, |(mut aws, number): (Aws, u64)| async move {
        aws.tag(&format!("user-{}", number % PRINCIPALS), number).await?;
        Ok((aws, number + u64::from(WRITE_CLIENTS)))
    });
    let checks =
        paced(
            clients,
            pause,
            length,
            |mut client| async move { client.call().await.map(|()| client) },
        );
    let (writes, checks) = tokio::try_join!(writes, checks)?;
    let goal = Goal { p50_us: None, p99_us: 2000 };
    Ok([
        Row::new("checks, HTTP, half load, during writes", &checks).with_goal(goal),
        Row::new("those writes", &writes),
    ])
}

/// Each client calls once per `pause`, from its own offset. Latency counts from the send.
async fn paced<C: Send + 'static, R: Future<Output = Result<C, Error>> + Send + 'static>(
    clients: Vec<(C, Duration)>,
    pause: Duration,
    length: Duration,
    call: fn(C) -> R,
) -> Result<Latencies, Error> {
    let (mut tasks, end) = (tokio::task::JoinSet::new(), Instant::now() + length);
    for (mut client, offset) in clients {
        tasks.spawn(async move {
            let (mut ticks, mut samples) = (interval(pause), Vec::new());
            ticks.reset_after(offset);
            while Instant::now() < end {
                ticks.tick().await;
                let sent = Instant::now();
                client = call(client).await?;
                samples.push(sent.elapsed());
            }
            Ok(samples)
        });
    }
    let samples: Result<Vec<_>, Error> = tasks.join_all().await.into_iter().collect();
    Ok(Latencies::new(samples?.concat(), length))
}

/// Compares rates before and after the account grows to `principals` users.
async fn grown(
    cluster: &Cluster,
    writ: &Target,
    principals: u64,
    length: Duration,
) -> Result<Vec<Row>, Error> {
    let before = [HTTP.row("", writ, length).await?, BATCH.row("", writ, length).await?];
    data::create_users(cluster, PRINCIPALS..principals).await?;
    let mut rows = Vec::new();
    for asked in [PRINCIPALS, principals] {
        warm_up(cluster, writ, asked).await?;
        for (load, before) in [HTTP, BATCH].into_iter().zip(&before) {
            let (load, name) =
                (Load { principals: asked, ..load }, format!("{asked}/{principals}"));
            rows.push(load.row(&name, writ, length).await?.rate_against(before));
        }
    }
    Ok(rows)
}

/// The clients of one row.
#[derive(Clone, Copy)]
struct Load {
    protocol: Protocol,
    clients: u32,
    /// Checks in one call, or in flight on one stream.
    batch: u32,
    principals: u64,
}

impl Load {
    async fn row(self, name: &str, target: &Target, length: Duration) -> Result<Row, Error> {
        let Self { protocol, clients, batch, .. } = self;
        let name = format!("{name}, {}, {clients} clients x {batch}", protocol.name());
        Ok(Row::of_batches(name, &self.run(target, length).await?, batch))
    }

    async fn run(self, target: &Target, length: Duration) -> Result<Latencies, Error> {
        let mut clients = Vec::new();
        for number in 0..self.clients {
            clients.push(Box::new(target.connect(self, number).await?));
        }
        closed_loop(
            clients,
            length,
            |mut client, _| async move { client.call().await.map(|()| client) },
        )
        .await
    }
}
