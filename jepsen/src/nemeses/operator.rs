//! The steps that an operator or a supervisor takes with the `writ` command.

use anyhow::{Result, ensure};

use crate::{
    cluster::{Node, Role},
    history::Host,
    run::Run,
    system::retry,
};

/// Writ names this flag when a writer cannot go, because only replicas have some of its writes.
const DISCARD: &str = "--discard";

/// Creates a backup, proves that the current KEK restores it, and returns its size.
pub(super) async fn back_up(run: &Run<'_>, writer: Host) -> Result<u64> {
    let file = run.cluster.node(writer).disk.beside("backup");
    let create = async || run.cluster.operate(writer, &["backup", "create", &file]).await;
    retry("a backup", create).await?;
    run.cluster.verify_backup(&file).await?;
    let bytes = std::fs::metadata(&file)?.len();
    std::fs::remove_file(file)?;
    Ok(bytes)
}

/// Removes a member, and gives up its writes that no other writer has. Submitting them again
/// would make writes that no client asked for at that time.
pub(super) async fn remove(run: &Run<'_>, via: Host, id: u64) -> Result<()> {
    let id = id.to_string();
    match run.cluster.operate(via, &["node", "remove", &id]).await {
        Err(error) if error.to_string().contains(DISCARD) => {
            run.cluster.operate(via, &["node", "remove", &id, DISCARD]).await.map(drop)
        }
        outcome => outcome.map(drop),
    }
}

/// Confirms the stop of each removed node that makes waits fail, if its data is gone.
pub(super) async fn confirm_stops(run: &Run<'_>) -> Result<()> {
    let cluster = run.cluster;
    let confirm = async || {
        let status = cluster.operate(1, &["status", "-o", "json"]).await?;
        let status: serde_json::Value = serde_json::from_str(&status)?;
        let removed = status["may_still_serve"].as_array().into_iter().flatten();
        for id in Vec::from_iter(removed.filter_map(serde_json::Value::as_u64)) {
            if cluster.hosts_of(&[id]).is_empty() {
                cluster.operate(1, &["node", "remove", &id.to_string(), "--stopped"]).await?;
            }
        }
        Ok(())
    };
    retry("the confirmation of a stop", confirm).await
}

/// Waits until an empty node has joined. Removes a replica's predecessor, and a writer's if its log
/// asks for that.
pub(super) async fn admit_successor(run: &Run<'_>, node: &Node) -> Result<()> {
    let (cluster, host) = (run.cluster, node.host);
    let via = host % run.plan.writers + 1;
    if node.role == Role::Replica {
        // No writer can dial the replica, so the cluster cannot tell which member it replaces.
        let replaced = async || {
            let own = node.id();
            ensure!(!node.is_running() || own.is_some(), "it has not joined");
            match cluster.member_id(via, host).await? {
                Some(id) if own.is_some_and(|own| id < own) => remove(run, via, id).await,
                Some(_) | None => Ok(()),
            }
        };
        return retry(&format!("n{host} to join"), replaced).await;
    }
    let is_blocked = || {
        let log = cluster.log(host).unwrap_or_default();
        log.lines().last().is_some_and(|line| line.contains(DISCARD))
    };
    let admitted = async || {
        if is_blocked()
            && let Some(id) = cluster.member_id(via, host).await?
            && is_blocked()
        {
            return remove(run, via, id).await;
        }
        ensure!(!node.is_running() || cluster.is_ready(host).await, "it is not ready");
        Ok(())
    };
    retry(&format!("n{host} to join"), admitted).await
}

/// Waits until the leader has removed a replica. Clients keep calling it: its lease must hold.
pub(super) async fn await_eviction(run: &Run<'_>, via: Host, replica: Host) -> Result<()> {
    let evicted = async || {
        ensure!(run.cluster.member_id(via, replica).await?.is_none(), "it is a member");
        Ok(())
    };
    retry(&format!("the eviction of n{replica}"), evicted).await
}

/// Waits until a replica learns of its eviction and exits, and starts it with its old data.
pub(super) async fn restart_evicted(run: &Run<'_>, node: &Node) -> Result<()> {
    let exited = async || {
        ensure!(!node.is_running(), "it runs");
        Ok(())
    };
    retry(&format!("the evicted n{} to exit", node.host), exited).await?;
    run.cluster.start(node.host)
}
