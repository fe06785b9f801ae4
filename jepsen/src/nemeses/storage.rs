//! Faults that alter a node's files or its system calls.

use std::{fs, process::Stdio};

use anyhow::{Context as _, Result, ensure};
use fastrand::Rng;
use rustix::process::Signal;
use tokio::process::{Child, Command};

use crate::{
    cluster::Node,
    run::{Run, Stuck},
    system,
};

/// Flips one bit in a stopped node's journal, database or snapshot, and returns the position.
pub(super) async fn flip_bit(node: &Node, rng: &mut Rng) -> Result<String> {
    let data = node.disk.data();
    let filter =
        [&data, "-name", "audit", "-prune", "-o", "-type", "f", "-size", "+4k", "-printf", "%P\\n"];
    let found = system::run("find", &filter).await?;
    let mut files: Vec<&str> = found.lines().collect();
    files.sort_unstable();
    let file = rng.choice(files).context("the store has no files")?;
    let path = format!("{data}/{file}");
    let mut bytes = tokio::fs::read(&path).await?;
    // Zeros are mostly preallocated space, where a flip would test nothing.
    let mut offsets = std::iter::repeat_with(|| rng.usize(..bytes.len())).take(100_000);
    let offset = offsets.find(|offset| bytes[*offset] != 0).unwrap_or(0);
    bytes[offset] ^= 1 << rng.u8(..8);
    tokio::fs::write(&path, bytes).await?;
    Ok(format!("byte {offset} of {file}"))
}

/// Attaches strace, which makes each fsync of the node fail with EIO.
pub(super) fn fail_fsync(node: &Node) -> Result<Child> {
    let pid = node.pid().with_context(|| format!("n{} exited", node.host)).map_err(Stuck::wrap)?;
    let mut strace = Command::new("strace");
    strace.args(["-f", "-e", "trace=fsync,fdatasync", "-e", "inject=fsync,fdatasync:error=EIO"]);
    strace.arg("-p").arg(pid.as_raw_nonzero().to_string());
    strace.stdin(Stdio::null()).stderr(fs::File::create(node.disk.beside("strace"))?);
    Ok(strace.kill_on_drop(true).spawn()?)
}

pub(super) fn fsync_failed(node: &Node) -> bool {
    fs::read_to_string(node.disk.beside("strace")).is_ok_and(|log| log.contains("INJECTED"))
}

/// Copies a node's directory, lets the node move on, and restarts it from the copy.
pub(super) async fn roll_back(run: &Run<'_>, node: &Node) -> Result<()> {
    let (data, copy) = (node.disk.data(), format!("{}.old", node.disk.data()));
    node.stop(Signal::KILL).await?;
    system::run("cp", &["-a", &data, &copy]).await?;
    // A later power loss must not damage the copy.
    system::run("find", &[&copy, "-exec", "sync", "{}", "+"]).await?;
    run.cluster.start(node.host)?;
    super::settle(run).await?;
    node.in_rotation.set(false);
    node.stop(Signal::KILL).await?;
    // Raft assumes that voters do not forget. The other voters must first have every entry.
    run.sync_raft().await.map_err(Stuck::wrap)?;
    node.disk.wipe().await?;
    fs::rename(copy, &data)?;
    run.cluster.start(node.host)
}

/// Starts a copy of a running replica's directory on another host. Returns true once it is ready,
/// and false if it exits.
pub(super) async fn start_copy(run: &Run<'_>, original: &Node, spare: &Node) -> Result<bool> {
    spare.stop(Signal::KILL).await?;
    if std::fs::exists(spare.disk.data())? {
        spare.disk.wipe().await?;
    }
    original.signal(Signal::STOP);
    let copied = system::run("cp", &["-aT", &original.disk.data(), &spare.disk.data()]).await;
    original.signal(Signal::CONT);
    copied?;
    run.cluster.start_as(spare.host, original.host)?;
    let settled = async || {
        ensure!(!spare.is_running() || run.cluster.is_ready(spare.host).await, "it is not ready");
        Ok(spare.is_running())
    };
    system::retry("the copy to serve or exit", settled).await.map_err(Stuck::wrap)
}
