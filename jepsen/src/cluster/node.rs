//! One host and its `writ server` process.

use std::cell::{Cell, RefCell};

use anyhow::{Context as _, Result};
use rustix::process::{Pid, Signal, kill_process};
use tokio::process::Child;

use super::disk::Disk;
use crate::{history::Host, system};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Role {
    Writer,
    Replica,
}

pub(crate) struct Node {
    pub(crate) host: Host,
    pub(crate) role: Role,
    pub(crate) disk: Disk,
    /// Whether clients call this node. They keep calling a crashed or partitioned node. They avoid
    /// a removed or rolled-back node, because Writ makes no promise about its writes.
    pub(crate) in_rotation: Cell<bool>,
    /// Whether clients keep reading at this node after its removal, to test the waits.
    pub(crate) is_watched: Cell<bool>,
    pub(super) process: RefCell<Option<Child>>,
}

impl Node {
    /// Returns `None` if the process has exited.
    pub(crate) fn pid(&self) -> Option<Pid> {
        let mut process = self.process.borrow_mut();
        let child = process.as_mut()?;
        child.try_wait().ok()?;
        system::pid(child)
    }

    /// The id that Writ gave the node whose data is on this host.
    pub(crate) fn id(&self) -> Option<u64> {
        let file = std::fs::read_to_string(format!("{}/node.toml", self.disk.data())).ok()?;
        file.lines().find_map(|line| line.strip_prefix("node = ")?.parse().ok())
    }

    pub(crate) fn is_running(&self) -> bool {
        self.pid().is_some()
    }

    /// Whether a thread waits in the kernel where no signal reaches it, as on a frozen disk.
    pub(crate) fn is_blocked(&self) -> bool {
        let Some(pid) = self.pid() else { return false };
        let threads = std::fs::read_dir(format!("/proc/{}/task", pid.as_raw_nonzero()));
        threads.into_iter().flatten().flatten().any(|thread| {
            let status = std::fs::read_to_string(thread.path().join("status"));
            status.is_ok_and(|status| status.contains("State:\tD"))
        })
    }

    pub(crate) fn signal(&self, signal: Signal) {
        if let Some(pid) = self.pid() {
            let _ = kill_process(pid, signal);
        }
    }

    /// Sends a signal and waits for the process to exit.
    pub(crate) async fn stop(&self, signal: Signal) -> Result<()> {
        self.signal(signal);
        if let Some(mut child) = self.process.take() {
            let exited = tokio::time::timeout(system::PATIENCE, child.wait()).await;
            exited.with_context(|| format!("n{} did not exit", self.host))??;
        }
        Ok(())
    }

    /// Sets the offset that libfaketime adds to this process's wall clock.
    pub(crate) fn set_clock(&self, offset_s: i64) -> Result<()> {
        let staged = self.disk.beside("clock.new");
        std::fs::write(&staged, format!("{offset_s:+}s\n"))?;
        Ok(std::fs::rename(staged, self.disk.beside("clock"))?)
    }
}
