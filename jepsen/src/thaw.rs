//! Thaws a run's frozen file systems, however the run ends.
//!
//! Not even SIGKILL ends a process that writes to a frozen file system. The end of the worker kills
//! every other process of its namespace, so a *guard* waits outside. It reads a named pipe that the
//! worker holds open. When that pipe closes, it thaws each image that has a file `*.frozen`.

use std::{fs::File, process::Stdio, time::Duration};

use anyhow::{Context as _, Result};
use tokio::{
    net::unix::pipe,
    process::{Child, Command},
    time::timeout,
};

use crate::system;

/// A second mount of an image shares the file system of the first. Without that mount, `fsfreeze`
/// would act on the machine's own file system.
const GUARD: &str = r#"cat "$1"; for mark in "$0"/*.frozen; do
    disk=${mark%.frozen}; mount -o loop "$disk.img" "$disk" && fsfreeze --unfreeze "$disk"
done"#;
/// The guard never ends by itself if the worker failed before it opened the pipe.
const GUARD_ENDS_WITHIN: Duration = Duration::from_secs(30);

pub(crate) struct Guard(Child);

impl Guard {
    pub(crate) async fn start(scratch: &str) -> Result<Self> {
        system::run("mkfifo", &[&path(scratch)]).await?;
        let mut command = Command::new("unshare");
        command.args(["--mount", "sh", "-c", GUARD, scratch, &path(scratch)]);
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
        // Its own process group keeps it from the terminal's signals.
        Ok(Self(command.process_group(0).spawn().context("cannot start the guard")?))
    }

    /// Waits for the thaw, after the worker has ended.
    pub(crate) async fn finish(mut self) -> Result<()> {
        if timeout(GUARD_ENDS_WITHIN, self.0.wait()).await.is_err() {
            self.0.kill().await?;
        }
        Ok(())
    }
}

/// Waits for the guard, and opens its pipe. Dropping the result starts the thaw.
pub(crate) async fn arm(scratch: &str) -> Result<pipe::Sender> {
    let open = async || Ok(pipe::OpenOptions::new().open_sender(path(scratch))?);
    system::retry("the guard that thaws the disks", open).await
}

/// An input for a program that freezes. It delays the thaw until that program has exited.
pub(crate) fn delay(scratch: &str) -> Result<File> {
    Ok(File::options().read(true).write(true).open(path(scratch))?)
}

fn path(scratch: &str) -> String {
    format!("{scratch}/thaw")
}
