//! One node's process.
//!
//! **Invariants.** A process is signalled only while it is our unreaped child, so its id is its
//! own.
//!
//! **Must not know:** what the node does.

use std::{
    fs::File,
    path::PathBuf,
    process::{ExitStatus, Stdio},
    time::Duration,
};

use clap::{Args as _, FromArgMatches as _};
use model::Secret;
use rustix::process::{Pid, Signal, kill_process};
use server::{
    commands::dev_support::{Faults, ask_readiness, orders},
    config::{Flags, Role},
};
use tokio::{
    process::{Child as Process, Command},
    time::{Instant, sleep, timeout},
};

use super::{
    DevError, Place,
    layout::{Layout, REGION},
};

const POLL: Duration = Duration::from_millis(10);
/// How long nodes may take to stop before they are killed.
const STOP_WITHIN: Duration = Duration::from_secs(20);

/// The prefixes of the variables that describe one node. All other settings reach every node.
const PER_NODE: [&str; 13] = [
    "WRIT_ADVERTISE_",
    "WRIT_BACKUP_",
    "WRIT_BOOTSTRAP_",
    "WRIT_CLUSTER_LEAVE_ON_STOP",
    "WRIT_CONFIG",
    "WRIT_DATA_DIR",
    "WRIT_DECISION_LOG_",
    "WRIT_INIT",
    "WRIT_JOIN_",
    "WRIT_KEK_",
    "WRIT_LISTEN_",
    "WRIT_NODE_",
    "WRIT_TLS_",
];

/// A node's process.
pub(super) struct Child {
    place: Place,
    process: Process,
    ops: String,
}

/// Returns the variables of this process that its nodes do not get.
pub(super) fn ignored_variables() -> impl Iterator<Item = String> {
    let names = std::env::vars_os().filter_map(|(name, _)| name.into_string().ok());
    names.filter(|name| PER_NODE.iter().any(|prefix| name.starts_with(prefix)))
}

/// Returns this file with the settings in this process's variables, which the nodes inherit.
pub(super) fn inherited_flags(config: Option<PathBuf>) -> Flags {
    let variables = Flags::augment_args(clap::Command::new("writ")).try_get_matches_from(["writ"]);
    // No node starts with a variable that is invalid.
    let mut flags = variables.and_then(|it| Flags::from_arg_matches(&it)).unwrap_or_default();
    flags.config = config;
    flags
}

/// Starts a node.
pub(super) fn spawn(
    layout: &Layout,
    place: &Place,
    token: Option<Secret<String>>,
    faults: Faults,
) -> Result<Child, DevError> {
    let program = std::env::current_exe().map_err(DevError::Process)?;
    let mut command = Command::new(program);
    for name in ignored_variables() {
        command.env_remove(name);
    }
    if std::env::var_os("WRIT_LOG").is_none() {
        command.env(
            "WRIT_LOG",
            "warn,openraft=error,openraft::replication=off,openraft::raft::api=off",
        );
    }
    const ISSUER_URL: &str = "WRIT_WEB_IDENTITY_ISSUER_URL";
    if std::env::var_os(ISSUER_URL).is_none()
        && let Some(first) = layout.places().first()
    {
        command.env(ISSUER_URL, format!("http://{}", layout.address(first, 0)));
    }
    let settings = orders::Settings { faults, dies_with_parent: layout.is_temporary() };
    command.env(orders::VARIABLE, serde_json::json!(settings).to_string());
    let flag = |command: &mut Command, name: &str, value: String| {
        command.arg(name).arg(value);
    };
    command.arg("server").arg("--data-dir").arg(layout.node_dir(place));
    if let Some(file) = &layout.config {
        command.arg("--config").arg(file);
    }
    flag(&mut command, "--role", place.role.as_str().to_owned());
    flag(&mut command, "--region", REGION.to_owned());
    flag(&mut command, "--listen-aws", layout.address(place, 0));
    flag(&mut command, "--listen-grpc", layout.address(place, 1));
    flag(&mut command, "--listen-ops", layout.address(place, 2));
    if let Some(address) = layout.relay(place) {
        flag(&mut command, "--advertise-grpc", address);
    }
    if place.role == Role::Writer {
        let kek: PathBuf = layout.kek_file();
        // The shared settings may have terms for the replicas.
        command.arg("--kek-file").arg(kek).args(["--checks-static=false", "--checks-lease-ms=0"]);
    } else if layout.has_static_replicas {
        command.arg("--checks-static");
    }
    match layout.places().first().filter(|first| *first != place) {
        // A member needs the address too, because `--base-port` may have moved every node.
        Some(first) => {
            // A member must not get around the relay, which may simulate a partition.
            let relay = layout.relay(first).filter(|_| token.is_none());
            flag(&mut command, "--join", relay.unwrap_or_else(|| layout.address(first, 1)));
        }
        None => {
            command.arg("--init");
            if layout.permits_static && !layout.has_joined(place) {
                command.arg("--profile-static-for=unlimited");
            }
        }
    }
    if let Some(token) = token {
        // Not as an argument, which every user of the machine can read.
        command.env("WRIT_JOIN_TOKEN", token.expose());
    }
    if layout.is_temporary() {
        // The terminal belongs to the user's command, which may need the nodes after a Ctrl-C.
        let log = File::options().create(true).append(true).open(layout.log_file());
        command.process_group(0).stdout(Stdio::null()).stderr(log.map_err(DevError::Process)?);
    }
    command.stdin(Stdio::null()).kill_on_drop(true);
    let process = command.spawn().map_err(DevError::Process)?;
    Ok(Child { place: *place, process, ops: layout.address(place, 2) })
}

impl Child {
    /// Its process id, while it runs.
    pub(super) fn pid(&self) -> Option<u32> {
        self.process.id()
    }

    /// Waits until it is a member of the cluster.
    pub(super) async fn joined(
        &mut self,
        layout: &Layout,
        within: Duration,
    ) -> Result<(), DevError> {
        let deadline = Instant::now() + within;
        while !layout.has_joined(&self.place) {
            self.check(deadline, "did not join in time")?;
            sleep(POLL).await;
        }
        Ok(())
    }

    /// Waits until it says that it is ready.
    pub(super) async fn ready(&mut self, within: Duration) -> Result<(), DevError> {
        let deadline = Instant::now() + within;
        loop {
            let Err(answer) = probe(&self.ops).await else { return Ok(()) };
            self.check(deadline, &format!("did not become ready in time: {answer}"))?;
            sleep(POLL).await;
        }
    }

    fn check(&mut self, deadline: Instant, late: &str) -> Result<(), DevError> {
        let number = self.place.number;
        if let Some(status) = self.process.try_wait().map_err(DevError::Process)? {
            return Err(DevError::NotReady { number, why: format!("ended: {status}") });
        }
        if Instant::now() > deadline {
            return Err(DevError::NotReady { number, why: late.to_owned() });
        }
        Ok(())
    }

    /// Waits until it takes orders.
    pub(super) async fn listens(
        &mut self,
        layout: &Layout,
        within: Duration,
    ) -> Result<(), DevError> {
        let (deadline, directory) = (Instant::now() + within, layout.node_dir(&self.place));
        let order = orders::Order::Position;
        while !matches!(orders::ask::<orders::Vector>(&directory, &order).await, Ok(Some(_))) {
            self.check(deadline, "did not start in time")?;
            sleep(POLL).await;
        }
        Ok(())
    }

    /// Returns true while the process exists, and reports its end once.
    pub(super) fn runs(&mut self) -> bool {
        if self.pid().is_some()
            && let Ok(Some(status)) = self.process.try_wait()
        {
            self.report(status);
        }
        self.pid().is_some()
    }

    /// Sends SIGKILL, and waits for the end.
    pub(super) async fn kill(&mut self) {
        if let Err(error) = self.process.kill().await {
            tracing::warn!(%error, node = self.place.number, "cannot kill");
        }
    }

    pub(super) fn signal(&self, signal: Signal) {
        let pid = self.process.id().and_then(|pid| i32::try_from(pid).ok());
        if let Some(pid) = pid.and_then(Pid::from_raw)
            && let Err(error) = kill_process(pid, signal)
        {
            tracing::warn!(%error, node = self.place.number, "cannot signal a node");
        }
    }

    async fn stopped(mut self) {
        match timeout(STOP_WITHIN, self.process.wait()).await {
            Ok(Ok(status)) => self.report(status),
            Ok(Err(error)) => tracing::warn!(%error, node = self.place.number, "cannot wait"),
            Err(_) => {
                tracing::warn!(node = self.place.number, "does not stop: killed");
                self.kill().await;
            }
        }
    }

    fn report(&self, status: ExitStatus) {
        if !status.success() {
            tracing::warn!(node = self.place.number, %status, "a node ended");
        }
    }
}

/// Asks the node with this ops address whether it is ready, and returns the reason if it is not.
pub(super) async fn probe(ops: &str) -> Result<(), String> {
    match timeout(Duration::from_secs(1), ask_readiness(ops)).await {
        Ok(Ok(answer)) if answer.starts_with("HTTP/1.1 200") => Ok(()),
        Ok(Ok(answer)) => Err(answer.lines().last().unwrap_or_default().to_owned()),
        Ok(Err(error)) => Err(error.to_string()),
        Err(_) => Err("it does not answer".to_owned()),
    }
}

/// Tells all nodes to stop and waits until they have.
pub(super) async fn stop(mut children: Vec<Child>) {
    children.retain_mut(Child::runs);
    for child in &children {
        child.signal(Signal::TERM);
        child.signal(Signal::CONT);
    }
    for child in children {
        child.stopped().await;
    }
}
