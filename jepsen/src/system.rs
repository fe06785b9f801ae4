//! Running other programs, and polling for conditions.

use std::{ffi::OsStr, process::Stdio, time::Duration};

use anyhow::{Context as _, Result, bail, ensure};
use rustix::process::Pid;
use tokio::{
    io::AsyncReadExt as _,
    process::{Child, Command},
    time::{Instant, sleep, timeout_at},
};

/// The limit on any step that must eventually succeed. It is generous, so that a slow machine does
/// not change a verdict.
pub(crate) const PATIENCE: Duration = Duration::from_secs(120);

/// Runs a program and returns its standard output.
pub(crate) async fn run(program: impl AsRef<OsStr>, arguments: &[&str]) -> Result<String> {
    output(Command::new(program).args(arguments)).await
}

pub(crate) async fn output(command: &mut Command) -> Result<String> {
    // The command's `Debug` output would include the secret key in its environment.
    let program = command.as_std().get_program().to_owned();
    let output = command.stdin(Stdio::null()).kill_on_drop(true).output().await;
    let output = output.with_context(|| format!("cannot run {program:?}"))?;
    let stderr = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{program:?} failed: {}", stderr.trim());
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// Returns the JSON value that a program prints first, and then kills the program.
pub(crate) async fn first_json(command: &mut Command) -> Result<serde_json::Value> {
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.kill_on_drop(true).spawn().context("cannot run a program")?;
    let (mut stdout, mut printed) = (child.stdout.take().context("no pipe")?, Vec::new());
    while stdout.read_buf(&mut printed).await? > 0 {
        if let Ok(value) = serde_json::from_slice(&printed) {
            return Ok(value);
        }
    }
    let stderr = child.wait_with_output().await?.stderr;
    bail!("the program printed no JSON: {}", String::from_utf8_lossy(&stderr).trim())
}

/// Returns `None` once the child was reaped, because its id may then belong to another process.
pub(crate) fn pid(child: &Child) -> Option<Pid> {
    Pid::from_raw(child.id()?.try_into().ok()?)
}

/// Repeats `attempt` until it succeeds, for up to [`PATIENCE`].
pub(crate) async fn retry<T>(goal: &str, mut attempt: impl AsyncFnMut() -> Result<T>) -> Result<T> {
    let deadline = Instant::now() + PATIENCE;
    let mut reason = "no reply".to_owned();
    while Instant::now() < deadline {
        match timeout_at(deadline, attempt()).await {
            Ok(Ok(value)) => return Ok(value),
            Ok(Err(error)) => reason = format!("{error:#}"),
            Err(_) => break,
        }
        sleep(Duration::from_millis(100)).await;
    }
    bail!("waited {PATIENCE:?} for {goal}: {reason}")
}

/// Returns whether `condition` became true within `limit`.
pub(crate) async fn poll(limit: Duration, mut condition: impl AsyncFnMut() -> bool) -> bool {
    let deadline = Instant::now() + limit;
    while !condition().await {
        if Instant::now() > deadline {
            return false;
        }
        sleep(Duration::from_millis(100)).await;
    }
    true
}
