//! Large transactions for the faults of a link, and the wait until a node has them.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use serde_json::json;
use tokio::time::{sleep, timeout};

use crate::{
    checkers::catch_up_ms_max,
    client::Request,
    history::{Function, Host, Value},
    run::Run,
    system::retry,
    workloads::create_role,
};

/// The size of one transaction. A role's inline policies may have 10,240 characters.
pub(super) const POLICY_BYTES: u64 = 8000;
/// One value in a policy may have 4,096 characters.
const KEY_BYTES: u64 = 2000;
/// A generous size of the transaction of a client's call.
const CALL_BYTES: u64 = 500;
/// Each poll starts a process.
const POLL_EVERY: Duration = Duration::from_secs(1);

/// Transactions that one writer has acknowledged.
pub(super) struct Backlog {
    writer: Host,
    /// The writer's sequence number after the last of them.
    sequence: u64,
    /// Includes the clients' writes of the same time, on which the transactions depend.
    pub(super) bytes: u64,
}

impl Backlog {
    /// Overwrites one policy with random text, which no compression makes much smaller.
    pub(super) async fn write(run: &Run<'_>, writer: Host, bytes: u64) -> Result<Self> {
        let invoked = || run.recorder.borrow().invoked as u64;
        let (before, role) = (invoked(), run.unique("ballast"));
        create_role(run, writer, &role, "root").await?;
        for _ in 0..bytes.div_ceil(POLICY_BYTES) {
            let key = || (0..KEY_BYTES).map(|_| fastrand::alphanumeric()).collect::<String>();
            let arn = |_| format!("arn:aws:s3:::ballast/{}", key());
            let resource: Vec<String> = (0..POLICY_BYTES / KEY_BYTES).map(arn).collect();
            let statement = json!({"Effect": "Allow", "Action": "s3:*", "Resource": resource});
            let document = json!({"Version": "2012-10-17", "Statement": [statement]}).to_string();
            let parameters =
                [("RoleName", &*role), ("PolicyName", "ballast"), ("PolicyDocument", &document)];
            run.send(writer, &Request::iam("PutRolePolicy", &parameters)).await?;
        }
        Self::after(run, writer, bytes + (invoked() - before) * CALL_BYTES).await
    }

    /// Imports one AWS managed policy, which is a single transaction of any size.
    pub(super) async fn write_as_one(run: &Run<'_>, writer: Host, bytes: u64) -> Result<Self> {
        const ACTION_BYTES: u64 = 100;
        let word = || (0..ACTION_BYTES).map(|_| fastrand::alphabetic()).collect::<String>();
        let actions: Vec<_> = (0..bytes / ACTION_BYTES).map(|_| format!("s3:{}", word())).collect();
        let statement = json!({"Effect": "Allow", "Action": actions, "Resource": "*"});
        let document = json!({"Version": "2012-10-17", "Statement": [statement]});
        let version = json!({"VersionId": "v1", "IsDefaultVersion": true, "Document": document});
        let policy = json!({
            "PolicyName": "Ballast",
            "Arn": "arn:aws:iam::aws:policy/Ballast",
            "Path": "/",
            "PolicyVersionList": [version],
        });
        let file = run.cluster.node(writer).disk.beside("ballast.json");
        std::fs::write(&file, json!({"Policies": [policy]}).to_string())?;
        let report = run.cluster.change(writer, &["import", &file, "--update"]).await?;
        ensure!(!report["entities"].to_string().contains("failed"), "{report}");
        Self::after(run, writer, bytes).await
    }

    async fn after(run: &Run<'_>, writer: Host, bytes: u64) -> Result<Self> {
        let sequence = retry("a status", async || visible(run, writer, writer).await).await?;
        Ok(Self { writer, sequence, bytes })
    }

    /// Records the wait until a node has the backlog. It asks the writer, because a node with a
    /// lease answers nothing while it lags behind the clients' newer writes.
    pub(super) async fn await_at(&self, run: &Run<'_>, host: Host, kbit_per_s: u64) {
        let duration_ms = self.bytes * 8 / kbit_per_s;
        let arrival = async {
            while !visible(run, self.writer, host).await.is_ok_and(|it| it >= self.sequence) {
                sleep(POLL_EVERY).await;
            }
        };
        let perform = async |value: &mut Value| {
            let limit = Duration::from_millis(catch_up_ms_max(duration_ms));
            value.result = Some(timeout(limit, arrival).await.is_ok());
            Ok(())
        };
        let value = Value { duration_ms, ..Value::default() };
        let _ = run.record(host, Function::CatchUp, value, perform).await;
    }
}

/// The number of a writer's transactions that are visible on a host, as far as the writer knows.
async fn visible(run: &Run<'_>, writer: Host, host: Host) -> Result<u64> {
    let origin = run.cluster.node(writer).id().context("the writer has no id")?;
    let member = run.cluster.member(writer, host).await?.context("the node is no member")?;
    member["visible"][origin.to_string()].as_u64().context("no field `visible`")
}
