//! The memory that sessions take while a writer is down, so that none of them becomes stable.
//!
//! **Invariants.** Each session has its own name. The users take turns, at both running writers.

use std::{fmt, time::Instant};

use futures_util::future::try_join_all;
use serde::Serialize;
use serde_json::json;

use crate::{
    Setting,
    aws::Aws,
    checks::escape,
    cluster::{Cluster, Key, Node, Shape},
    error::Error,
    ops,
};

const USERS: usize = 1_000;
const CLIENTS: usize = 64;
const RUNNING: usize = 2;

/// A whole run.
#[derive(Debug, Serialize)]
pub(crate) struct SessionsReport {
    sessions: u64,
    seconds: f64,
    /// For each running writer, the growth of its resident size by the end, and at its peak.
    added_bytes: Vec<[f64; 2]>,
}

pub(crate) async fn run(setting: &Setting, sessions: u64) -> Result<SessionsReport, Error> {
    let mut cluster = setting.start(Shape { writers: RUNNING + 1, ..Shape::ONE }).await?;
    let measured = measure(&mut cluster, sessions).await;
    cluster.stop().await;
    measured
}

async fn measure(cluster: &mut Cluster, sessions: u64) -> Result<SessionsReport, Error> {
    let keys = &prepare(cluster).await?;
    cluster.stop_node(RUNNING).await?;
    let nodes = &cluster.nodes[..RUNNING];
    let before = nodes.iter().map(Node::resident_bytes).collect::<Result<Vec<_>, _>>()?;
    let role = &escape(&format!("arn:aws:iam::{}:role/job", cluster.account_id));
    let begin = Instant::now();
    let client = |first: usize| async move {
        let mut sts = Aws::connect(&nodes[first % RUNNING], &keys[first]).await?;
        for number in (first..sessions as usize).step_by(CLIENTS) {
            sts = sts.with_key(&keys[number % USERS]);
            sts.assume_role(&format!("RoleArn={role}&RoleSessionName=job-{number}")).await?;
        }
        Ok::<(), Error>(())
    };
    try_join_all((0..CLIENTS).map(client)).await?;
    let (seconds, mut added_bytes) = (begin.elapsed().as_secs_f64(), Vec::new());
    for (node, before) in nodes.iter().zip(before) {
        ops::until(&node.ops(), "writ_transactions_unstable", |it| it >= sessions as f64).await?;
        added_bytes.push([node.resident_bytes()? - before, node.peak_bytes()? - before]);
    }
    Ok(SessionsReport { sessions, seconds, added_bytes })
}

/// Creates a role and the users that may assume it. Returns their keys.
async fn prepare(cluster: &Cluster) -> Result<Vec<Key>, Error> {
    let mut iam = Aws::connect(cluster.first(), &cluster.key).await?;
    let allow = |key: &str, value| {
        let statement = json!({"Effect": "Allow", "Action": "sts:AssumeRole", key: value});
        escape(&json!({"Statement": statement}).to_string())
    };
    let trust = allow("Principal", json!({"AWS": cluster.account_id}));
    iam.call("CreateRole", &format!("RoleName=job&AssumeRolePolicyDocument={trust}")).await?;
    let policy = format!("PolicyName=assume&PolicyDocument={}", allow("Resource", json!("*")));
    let mut keys = Vec::new();
    for user in (0..USERS).map(|number| format!("user-{number}")) {
        iam.call("CreateUser", &format!("UserName={user}")).await?;
        iam.call("PutUserPolicy", &format!("UserName={user}&{policy}")).await?;
        keys.push(iam.create_access_key(&user).await?);
    }
    cluster.agree().await?;
    Ok(keys)
}

impl fmt::Display for SessionsReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { sessions, seconds, added_bytes } = self;
        writeln!(f, "{sessions} sessions of {USERS} users in {seconds:.0} s, with a writer down")?;
        for (node, bytes) in (1..).zip(added_bytes) {
            let [end, peak] = bytes.map(|bytes| bytes / 1e6);
            writeln!(f, "writer {node} grew by {end:.0} MB, and by {peak:.0} MB at its peak")?;
        }
        Ok(())
    }
}
