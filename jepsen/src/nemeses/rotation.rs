//! A key rotation that starts during another fault, and must finish once that has healed.

use anyhow::{Context as _, Result, ensure};
use serde_json::Value;

use crate::{
    client::{Request, sigv4::AccessKey},
    history::Host,
    run::Run,
    system::retry,
};

pub(super) struct Rotation {
    kind: &'static str,
    via: Host,
    status_before: Value,
    /// Stays unused until the end, so that no writer has its secret in a cache.
    unused_key: AccessKey,
}

impl Rotation {
    /// Starts a rotation at the writer `via`.
    pub(super) async fn start(run: &Run<'_>, kind: &'static str, via: Host) -> Result<Self> {
        let unused_key = retry("an access key", async || create_key(run, via).await).await?;
        let status_before = retry("the key status", async || status(run, via, kind).await).await?;
        if kind == "kek" {
            run.cluster.add_kek().await?;
        }
        let rotation = Self { kind, via, status_before, unused_key };
        rotation.ensure_started(run).await?;
        Ok(rotation)
    }

    pub(super) async fn ensure_started(&self, run: &Run<'_>) -> Result<()> {
        let Self { kind, via, .. } = *self;
        let start = async || {
            // An attempt that timed out may have succeeded.
            if !self.has_started(run).await {
                run.cluster.operate(via, &["keys", "rotate", kind, "--no-wait"]).await?;
            }
            Ok(())
        };
        retry(&format!("the {kind} rotation to start"), start).await
    }

    pub(super) async fn has_started(&self, run: &Run<'_>) -> bool {
        status(run, self.via, self.kind).await.is_ok_and(|status| status != self.status_before)
    }

    /// Waits for the end, discards the old key, and uses an earlier access key at every node.
    pub(super) async fn finish(&self, run: &Run<'_>) -> Result<()> {
        let Self { kind, via, .. } = *self;
        let finished = async || {
            if kind == "ca" {
                return run.cluster.operate(via, &["keys", "rotate", "ca"]).await;
            }
            remove_contested_keys(run, via).await?;
            run.cluster.operate(via, &["keys", "status", "--wait", "--timeout=20s"]).await
        };
        retry(&format!("the {kind} rotation to finish"), finished).await?;
        run.cluster.remove_old_keks()?;
        run.cluster.write_context().await?;
        let mut request = Request::iam("ListUsers", &[]);
        request.key = Some(self.unused_key.clone());
        for host in run.cluster.hosts() {
            let send = async || Ok(run.cluster.send(host, &request).await?);
            let reply = retry(&format!("a reply from n{host}"), send).await?;
            // The user has no policy, so this code shows that its signature was accepted.
            let code = reply.element("Code");
            ensure!(code == "AccessDenied", "after the {kind} rotation, n{host} answers {code}");
        }
        Ok(())
    }
}

/// Returns the parts of a key's status that only a rotation changes.
async fn status(run: &Run<'_>, via: Host, kind: &str) -> Result<Value> {
    let text = run.cluster.operate(via, &["keys", "status", "-o", "json"]).await?;
    let status: Value = serde_json::from_str(&text)?;
    let key = status.get(kind).with_context(|| format!("the status lacks `{kind}`"))?;
    Ok(["current", "phase", "fingerprint"].iter().map(|field| key[field].clone()).collect())
}

/// Resolves the conflicts that block re-encryption, as the manual tells an operator to. They are
/// on the keys that leavers created. A race over a key's status is another kind, and stays open.
async fn remove_contested_keys(run: &Run<'_>, via: Host) -> Result<()> {
    let listed = run.cluster.operate(via, &["conflicts", "list", "-o", "json"]).await?;
    let listed: Value = serde_json::from_str(&listed)?;
    let conflicts = listed["conflicts"].as_array().context("the list lacks `conflicts`")?;
    for conflict in conflicts.iter().filter(|conflict| conflict["kind"] == "access_key") {
        let id = conflict["id"].as_str().context("a conflict has no id")?;
        run.cluster.operate(via, &["conflicts", "resolve", id, "--remove"]).await?;
    }
    Ok(())
}

async fn create_key(run: &Run<'_>, via: Host) -> Result<AccessKey> {
    let name = run.unique("rotation");
    crate::workloads::Call::add(&name).send(run, via).await?;
    let request = Request::iam("CreateAccessKey", &[("UserName", &name)]);
    let reply = run.cluster.send(via, &request).await?;
    Ok(reply.success()?.access_key())
}
