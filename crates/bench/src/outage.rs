//! The rate of repeated calls at the beginning and at the end of a long outage of one writer.
//!
//! **Invariants.** Each round has its own cluster, which is warm before the writer stops. A user
//! signs the calls, so each transaction has an authorization record.

use std::{cell::RefCell, fmt, ops::Range, time::Instant};

use futures_util::future::try_join_all;
use serde::Serialize;
use serde_json::json;

use crate::{
    Setting,
    aws::Aws,
    checks::escape,
    cluster::{Cluster, QUOTAS, Shape},
    error::Error,
    ops,
    writes::make_users,
};

const CLIENTS: usize = 64;
const RUNNING: usize = 2;
/// The calls of the warm-up, and of each of the two readings.
const WINDOW: u64 = 4_000;
/// A reading takes a third of a second, in which a machine's speed can vary by half.
const ROUNDS: usize = 5;

/// A name, and the action and parameters of a client's call with some number.
type Repeated = (&'static str, fn(usize, u64) -> (&'static str, String));

const COMMANDS: [Repeated; 5] = [
    ("TagUser", |_, number| {
        ("TagUser", format!("UserName=user-0&Tags.member.1.Key=run&Tags.member.1.Value={number}"))
    }),
    ("AddUserToGroup", |_, _| ("AddUserToGroup", "UserName=user-0&GroupName=team".to_owned())),
    ("PutUserPolicy", |_, _| ("PutUserPolicy", format!("UserName=user-0&{}", allow("s3:*")))),
    ("Attach- and DetachUserPolicy", |client, number| {
        let attaches = (number / CLIENTS as u64).is_multiple_of(2);
        let policy = escape("arn:aws:iam::aws:policy/ReadOnlyAccess");
        let action = if attaches { "AttachUserPolicy" } else { "DetachUserPolicy" };
        (action, format!("UserName=user-{client}&PolicyArn={policy}"))
    }),
    ("CreateUser", |_, number| ("CreateUser", format!("UserName=new-{number}"))),
];

/// A whole run.
#[derive(Debug, Serialize)]
pub(crate) struct OutageReport {
    calls: u64,
    rows: Vec<Row>,
}

/// The mean of all rounds.
#[derive(Debug, Serialize)]
struct Row {
    command: &'static str,
    #[serde(flatten)]
    mean: Round,
    /// The last rate of each round, as a multiple of its first.
    ratios: Vec<f64>,
}

#[derive(Debug, Serialize)]
struct Round {
    first_per_second: f64,
    last_per_second: f64,
    /// The growth of the first writer's resident size, for each call.
    bytes_per_call: f64,
    /// From the third writer's start until it has every call.
    catch_up_seconds: f64,
}

pub(crate) async fn run(setting: &Setting, calls: u64) -> Result<OutageReport, Error> {
    let (calls, mut rows) = (calls.max(2 * WINDOW), Vec::new());
    for command in COMMANDS.into_iter().filter(|(name, _)| setting.selects(name)) {
        let mut rounds = Vec::new();
        for _ in 0..ROUNDS {
            let mut cluster = setting.start(Shape { writers: RUNNING + 1, ..Shape::ONE }).await?;
            let round = measure(&mut cluster, command, calls).await;
            cluster.stop().await;
            rounds.push(round?);
        }
        let mean = |of: fn(&Round) -> f64| rounds.iter().map(of).sum::<f64>() / ROUNDS as f64;
        let mean = Round {
            first_per_second: 1.0 / mean(|it| 1.0 / it.first_per_second),
            last_per_second: 1.0 / mean(|it| 1.0 / it.last_per_second),
            bytes_per_call: mean(|it| it.bytes_per_call),
            catch_up_seconds: mean(|it| it.catch_up_seconds),
        };
        let ratios = rounds.iter().map(|it| it.last_per_second / it.first_per_second).collect();
        rows.push(Row { command: command.0, mean, ratios });
    }
    Ok(OutageReport { calls, rows })
}

async fn measure(cluster: &mut Cluster, command: Repeated, calls: u64) -> Result<Round, Error> {
    let mut clients = prepare(cluster).await?;
    send(&mut clients, command, 0..WINDOW).await?;
    cluster.idle().await?;
    cluster.stop_node(RUNNING).await?;
    let (before, begin) = (cluster.first().resident_bytes()?, Instant::now());
    let ends = send(&mut clients, command, WINDOW..WINDOW + calls).await?;
    let bytes_per_call = (cluster.first().resident_bytes()? - before) / calls as f64;
    let (window, last) = (WINDOW as usize, ends.len() - 1);
    let rate = |from: Instant, to: Instant| WINDOW as f64 / (to - from).as_secs_f64();
    let restart = Instant::now();
    cluster.start_node(RUNNING, &[QUOTAS])?;
    ops::ready(&cluster.nodes[RUNNING].ops()).await?;
    cluster.agree().await?;
    Ok(Round {
        first_per_second: rate(begin, ends[window - 1]),
        last_per_second: rate(ends[last - window], ends[last]),
        bytes_per_call,
        catch_up_seconds: restart.elapsed().as_secs_f64(),
    })
}

/// Returns the times of the replies, in order. A number always belongs to the same client.
async fn send(
    clients: &mut [Aws],
    (_, call): Repeated,
    numbers: Range<u64>,
) -> Result<Vec<Instant>, Error> {
    let (ends, numbers) = (RefCell::new(Vec::new()), &numbers);
    let each = async |(client, iam): (usize, &mut Aws)| {
        for number in numbers.clone().filter(|number| number % CLIENTS as u64 == client as u64) {
            let (action, parameters) = call(client, number);
            iam.call(action, &parameters).await?;
            ends.borrow_mut().push(Instant::now());
        }
        Ok::<(), Error>(())
    };
    try_join_all(clients.iter_mut().enumerate().map(each)).await?;
    Ok(ends.into_inner())
}

/// Creates the entities of the calls, and connects their clients to the first writer.
async fn prepare(cluster: &Cluster) -> Result<Vec<Aws>, Error> {
    make_users(cluster, "user", CLIENTS).await?;
    let mut iam = Aws::connect(cluster.first(), &cluster.key).await?;
    iam.call("CreateGroup", "GroupName=team").await?;
    iam.call("CreateUser", "UserName=reconciler").await?;
    iam.call("PutUserPolicy", &format!("UserName=reconciler&{}", allow("iam:*"))).await?;
    let key = iam.create_access_key("reconciler").await?;
    try_join_all((0..CLIENTS).map(|_| Aws::connect(cluster.first(), &key))).await
}

fn allow(action: &str) -> String {
    let document = json!({"Statement": {"Effect": "Allow", "Action": action, "Resource": "*"}});
    format!("PolicyName=own&PolicyDocument={}", escape(&document.to_string()))
}

impl fmt::Display for OutageReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { calls, rows } = self;
        writeln!(
            f,
            "{calls} calls with a writer down: calls a second in the first and last {WINDOW}"
        )?;
        let [first, last, ratio, bytes, time] =
            ["first", "last", "ratio", "bytes/call", "catch-up"];
        writeln!(f, "{:<30}{first:>8}{last:>8}{ratio:>7}{bytes:>12}{time:>10}  rounds", "")?;
        for Row { command, mean, ratios } in rows {
            let Round { first_per_second: first, last_per_second: last, .. } = mean;
            write!(f, "{command:<30}{first:>8.0}{last:>8.0}{:>7.2}", last / first)?;
            write!(f, "{:>12.0}{:>8.1} s", mean.bytes_per_call, mean.catch_up_seconds)?;
            writeln!(f, "  {ratios:.2?}")?;
        }
        Ok(())
    }
}
