//! Confines a run, so that its faults stay inside and nothing outlives it.
//!
//! The supervisor starts this program again as a worker. With root, the worker is process 1 of new
//! process, mount and network namespaces, which have no route out. When it exits, the kernel ends
//! its nodes and releases their mounts, loop devices and links. Without root, the worker and its
//! nodes form one process group. The worker stops when its standard input closes, which also
//! happens if the supervisor is killed.

use std::{
    fmt, fs,
    path::{Path, PathBuf},
    process::Stdio,
};

use anyhow::{Context as _, Result, ensure};
use rustix::process::{Resource, Rlimit, Signal, getrlimit, kill_process_group, setrlimit};
use serde::{Deserialize, Serialize};
use tokio::{
    process::Command,
    signal::unix::{self, SignalKind},
    sync::oneshot,
};

use crate::{cluster, history::Fault, run::Plan, scenarios::Scenario, system, thaw};

const UNSHARE: [&str; 5] = ["--net", "--mount", "--pid", "--kill-child", "--mount-proc"];

/// The worker's instructions.
#[derive(Serialize, Deserialize)]
pub(crate) struct Job {
    pub(crate) plan: Plan,
    pub(crate) binary: PathBuf,
    pub(crate) out: PathBuf,
    /// The directory for the nodes' data. The supervisor deletes it.
    pub(crate) scratch: String,
    supervisor_namespaces: [PathBuf; 2],
}

#[derive(Debug)]
pub(crate) struct Interrupted;

impl fmt::Display for Interrupted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("interrupted; `jepsen check` can read the partial history")
    }
}

pub(crate) async fn has_namespaces() -> bool {
    let probe = system::output(Command::new("unshare").args(UNSHARE).arg("true")).await;
    probe.inspect_err(|error| crate::say(&format!("no namespaces: {error:#}"))).is_ok()
}

/// Fails with the name of a missing privilege or package before any node starts.
pub(crate) fn check_requirements(scenario: &Scenario, namespaces: bool) -> Result<()> {
    let name = scenario.name;
    ensure!(namespaces || !scenario.needs_root(), "`{name}` needs root, and no --loopback");
    let disks = scenario.faults().any(Fault::needs_loop_device);
    let has = |fault| scenario.faults().any(|other| other == fault);
    let path = std::env::var_os("PATH").unwrap_or_default();
    for (needed, program, package) in [
        (namespaces, "ip", "iproute2"),
        (namespaces, "nft", "nftables"),
        (scenario.faults().any(Fault::narrows_link), "tc", "iproute2"),
        (has(Fault::FreezeAll), "fsfreeze", "util-linux"),
        (disks, "mkfs.ext4", "e2fsprogs"),
        (disks, "xfs_io", "xfsprogs"),
        (has(Fault::FsyncError), "strace", "strace"),
        (has(Fault::LoseAllDisks), "weed", "seaweedfs from conda-forge"),
    ] {
        let found = std::env::split_paths(&path).any(|folder| folder.join(program).is_file());
        ensure!(found || !needed, "`{name}` needs `{program}`; install the package {package}");
    }
    if has(Fault::ClockJump) {
        cluster::libfaketime()?;
    }
    Ok(())
}

/// When dropped, gives the directories that a run creates to the user that called `sudo`.
pub(crate) struct SudoOutput(Option<PathBuf>);

impl SudoOutput {
    pub(crate) fn before_creating(out: &Path) -> Self {
        let is_new = |path: &&Path| path.symlink_metadata().is_err();
        Self(out.ancestors().take_while(is_new).last().map(Path::to_owned))
    }
}

impl Drop for SudoOutput {
    fn drop(&mut self) {
        let [user, group] = ["SUDO_UID", "SUDO_GID"].map(std::env::var);
        if let (Some(created), Ok(user), Ok(group)) = (&self.0, user, group) {
            let owner = format!("{user}:{group}");
            let _ = std::process::Command::new("chown").args(["-Rh", &owner]).arg(created).output();
        }
    }
}

pub(crate) struct Supervisor {
    interrupt: unix::Signal,
    terminate: unix::Signal,
    hangup: unix::Signal,
}

impl Supervisor {
    pub(crate) fn new() -> Result<Self> {
        Ok(Self {
            interrupt: unix::signal(SignalKind::interrupt())?,
            terminate: unix::signal(SignalKind::terminate())?,
            hangup: unix::signal(SignalKind::hangup())?,
        })
    }

    /// Runs one worker, which leaves its history in `out`.
    pub(crate) async fn run(&mut self, plan: Plan, binary: &Path, out: &Path) -> Result<()> {
        fs::create_dir_all(out).with_context(|| format!("cannot create {out:?}"))?;
        fs::write(out.join("plan.json"), serde_json::to_string_pretty(&plan)?)?;
        let scratch = tempfile::Builder::new().prefix("scratch-").tempdir_in(out)?;
        let mut command = Command::new(std::env::current_exe()?);
        if plan.namespaces {
            command = Command::new("unshare");
            command.args(UNSHARE).arg(std::env::current_exe()?);
        }
        let job = Job {
            plan,
            binary: binary.to_owned(),
            out: out.to_owned(),
            scratch: scratch.path().to_str().context("--out must be UTF-8")?.to_owned(),
            supervisor_namespaces: own_namespaces()?,
        };
        let mut guard = None;
        if job.plan.freezes_disks() {
            guard = Some(thaw::Guard::start(&job.scratch).await?);
        }
        command.arg("worker").arg(serde_json::to_string(&job)?);
        let mut worker = command.stdin(Stdio::piped()).process_group(0).spawn()?;
        let (stdin, group) = (worker.stdin.take(), system::pid(&worker));
        let interrupted = tokio::select! {
            _ = worker.wait() => false,
            _ = self.interrupt.recv() => true,
            _ = self.terminate.recv() => true,
            _ = self.hangup.recv() => true,
        };
        drop(stdin);
        let status = worker.wait().await?;
        if let (None, Some(group)) = (status.code(), group) {
            // A signal ended the worker before it could stop its nodes.
            let _ = kill_process_group(group, Signal::KILL);
        }
        if let Some(guard) = guard {
            guard.finish().await?;
        }
        scratch.close().context("cannot delete the nodes' data")?;
        ensure!(!interrupted, Interrupted);
        ensure!(status.success(), "the run failed; the nodes' logs are in {out:?}");
        Ok(())
    }
}

/// The worker's entry point.
#[tokio::main(flavor = "current_thread")]
pub(crate) async fn work(job: &str) -> Result<()> {
    let job: Job = serde_json::from_str(job)?;
    if job.plan.namespaces {
        let shared = own_namespaces()?.iter().any(|own| job.supervisor_namespaces.contains(own));
        ensure!(!shared && std::process::id() == 1, "the worker must have its own namespaces");
    }
    let armed = if job.plan.freezes_disks() { Some(thaw::arm(&job.scratch).await?) } else { None };
    if job.plan.faults.contains(&Fault::ClockJump) && job.plan.namespaces {
        // libfaketime leaves files in /dev/shm when its process is killed.
        system::run("mount", &["-t", "tmpfs", "tmpfs", "/dev/shm"]).await?;
    }
    // Running out of sockets in the harness would look like an unavailable node.
    let files = getrlimit(Resource::Nofile);
    setrlimit(Resource::Nofile, Rlimit { current: files.maximum, ..files })?;
    let (closed, on_close) = oneshot::channel();
    std::thread::spawn(|| closed.send(std::io::copy(&mut std::io::stdin(), &mut std::io::sink())));
    let cluster = cluster::Cluster::prepare(&job).await?;
    let outcome = tokio::select! {
        outcome = Box::pin(crate::run::run(&job, &cluster)) => outcome,
        _ = on_close => Ok(()),
    };
    // A node on a frozen disk cannot exit.
    drop(armed);
    for node in &cluster.nodes {
        node.stop(Signal::KILL).await?;
    }
    if let Ok(bucket) = cluster.bucket() {
        bucket.kill().await?;
    }
    outcome
}

fn own_namespaces() -> Result<[PathBuf; 2]> {
    let read = |kind| fs::read_link(format!("/proc/self/ns/{kind}")).context("a run needs Linux");
    Ok([read("net")?, read("mnt")?])
}
