//! What a node's operations listener tells: whether it is ready, and its metrics.
//!
//! **Must not know:** what is measured.

use std::time::{Duration, Instant};

use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
};

use crate::error::Error;

const POLL_EVERY: Duration = Duration::from_millis(10);
/// A node of a million users has its state to read before it is ready.
const WITHIN: Duration = Duration::from_secs(600);

/// The operations listener of a node's process.
#[derive(Clone, Debug)]
pub(crate) struct Ops {
    /// `host:port`.
    pub(crate) address: String,
    pub(crate) pid: u32,
}

impl Ops {
    /// Nobody waits for a process that has ended. proc_pid_stat(5): one that its parent has not
    /// asked for yet is in state `Z`.
    fn runs(&self) -> Result<(), Error> {
        let stat = std::fs::read_to_string(format!("/proc/{}/stat", self.pid)).unwrap_or_default();
        let runs = stat.rsplit_once(") ").is_some_and(|(_, fields)| !fields.starts_with('Z'));
        if runs { Ok(()) } else { Err(Error::Ended(self.address.clone())) }
    }
}

async fn get(address: &str, path: &str) -> std::io::Result<String> {
    let mut stream = TcpStream::connect(address).await?;
    let request = format!("GET {path} HTTP/1.0\r\nHost: {address}\r\nConnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).await?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await?;
    Ok(answer)
}

/// A gauge; nothing while the node does not answer.
pub(crate) async fn gauge(ops: &Ops, name: &str) -> Option<f64> {
    let answer = get(&ops.address, "/metrics").await.ok()?;
    let values = answer.lines().filter_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
    values.filter_map(|value| value.parse().ok()).next()
}

/// Waits until the node is ready.
pub(crate) async fn ready(ops: &Ops) -> Result<(), Error> {
    let address = &ops.address;
    let deadline = Instant::now() + WITHIN;
    loop {
        let answer = get(address, "/readyz").await.unwrap_or_default();
        if answer.split(' ').nth(1) == Some("200") {
            return Ok(());
        }
        ops.runs()?;
        if Instant::now() > deadline {
            return Err(Error::TooLate(format!("{address} is not ready: {answer}")));
        }
        tokio::time::sleep(POLL_EVERY).await;
    }
}

/// Waits until a gauge is what it should be; how long that took from when it was first told.
pub(crate) async fn until(
    ops: &Ops,
    name: &str,
    is_reached: impl Fn(f64) -> bool,
) -> Result<Duration, Error> {
    let deadline = Instant::now() + WITHIN;
    let mut since = None;
    let mut last = None;
    while Instant::now() < deadline {
        last = gauge(ops, name).await;
        let since = last.map(|_| *since.get_or_insert_with(Instant::now));
        if let Some(since) = since
            && last.is_some_and(&is_reached)
        {
            return Ok(since.elapsed());
        }
        ops.runs()?;
        tokio::time::sleep(POLL_EVERY).await;
    }
    Err(Error::TooLate(format!("{} has {name} at {last:?}", ops.address)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn nobody_waits_for_a_node_that_has_ended() {
        let mut child = std::process::Command::new("true").spawn().unwrap();
        let ops = Ops { address: "127.0.0.1:1".to_owned(), pid: child.id() };
        assert!(matches!(ready(&ops).await, Err(Error::Ended(_))));
        child.wait().unwrap();
        assert!(matches!(until(&ops, "any", |_| true).await, Err(Error::Ended(_))));
        assert!(Ops { pid: std::process::id(), ..ops }.runs().is_ok());
    }
}
