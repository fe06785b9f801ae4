//! The process of the user's command: its environment, its signals and its descendants.
//!
//! **Invariants.** The command inherits no AWS credential, and no other endpoint for a service that
//! Writ has. Only unreaped children of this process get a signal.

use std::{env, ffi::OsString, fs, io, os::unix::process::ExitStatusExt as _, time::Duration};

use rustix::process::{
    Pid, Signal, WaitOptions, getpid, kill_process, set_child_subreaper, waitpid,
};
use tokio::{
    process::{Child, Command},
    signal::unix::{self, SignalKind},
    time::sleep,
};

use super::Error;
use crate::{
    Account, DIRECTORY_VARIABLE,
    endpoint::other_services::is_endpoint_variable,
    layout::{Layout, WATCHED},
    supervisor::Supervisor,
};

/// The time that the command has to end after a signal.
const END_WITHIN: Duration = Duration::from_secs(10);
const REAP_EVERY: Duration = Duration::from_millis(500);
/// The `AWS_` variables that the command inherits.
const KEPT: [&str; 4] = ["AWS_MAX_ATTEMPTS", "AWS_RETRY_MODE", "AWS_PAGER", "AWS_DEFAULT_OUTPUT"];
/// The positions of fields in `/proc/PID/stat`, after the program's name.
const PARENT: usize = 1;
const GROUP: usize = 2;
const FOREGROUND_GROUP: usize = 5;

/// The signals that end a run.
pub(super) struct Signals {
    all: Vec<(Signal, unix::Signal)>,
    has_come: bool,
}

impl Signals {
    pub(super) fn catch() -> io::Result<Self> {
        let catch = |it: Signal| Ok((it, unix::signal(SignalKind::from_raw(it.as_raw()))?));
        let all = [Signal::INT, Signal::TERM, Signal::HUP, Signal::QUIT].into_iter().map(catch);
        all.collect::<io::Result<_>>().map(|all| Self { all, has_come: false })
    }

    pub(super) async fn next(&mut self) -> Signal {
        let all = self.all.iter_mut().map(|(_, receiver)| Box::pin(receiver.recv()));
        let index = futures_util::future::select_all(all).await.1;
        self.has_come = true;
        self.all[index].0
    }

    pub(super) fn has_come(&self) -> bool {
        self.has_come
    }
}

/// Returns a shell's status for a process that this signal ended.
pub(super) fn status_of(signal: Signal) -> u8 {
    u8::try_from(128 + signal.as_raw()).unwrap_or(u8::MAX)
}

pub(super) fn spawn(
    words: &[OsString],
    layout: &Layout,
    account: &Account,
) -> Result<Child, Error> {
    let (program, arguments) = words.split_first().expect("the command is required");
    let failed = |error| Error::Command(program.clone(), error);
    let (mut command, directory) = (Command::new(program), layout.directory());
    for name in env::vars_os().filter_map(|(name, _)| name.into_string().ok()) {
        if name.starts_with("AWS_") && !KEPT.contains(&&*name) && !is_endpoint_variable(&name) {
            command.env_remove(name);
        }
    }
    let url = |place| format!("http://{}", layout.address(place, WATCHED));
    for place in layout.places() {
        command.env(format!("WRIT_DEV_NODE_{}", place.number), url(place));
    }
    // `writ dev hold` must work in a script, also if `writ` is not installed.
    let own = env::current_exe().map_err(failed)?;
    let mut path = env::var_os("PATH").unwrap_or_else(|| "/usr/bin:/bin".into());
    path.extend([":".as_ref(), own.parent().unwrap_or(&own).as_os_str()]);
    let unproxied = env::var("no_proxy").or_else(|_| env::var("NO_PROXY"));
    let unproxied = match unproxied.as_deref() {
        Ok("*") => "*".to_owned(),
        Ok("") | Err(_) => "127.0.0.1".to_owned(),
        Ok(hosts) => format!("{hosts},127.0.0.1"),
    };
    command
        .args(arguments)
        .envs(layout.aws_variables(account))
        .env("AWS_CONFIG_FILE", directory.join("aws-config"))
        .env("AWS_SHARED_CREDENTIALS_FILE", directory.join("aws-credentials"))
        // boto3 also looks for keys in `~/.boto`.
        .env("BOTO_CONFIG", directory.join("boto-config"))
        .env("AWS_EC2_METADATA_DISABLED", "true")
        .envs([("no_proxy", &unproxied), ("NO_PROXY", &unproxied)])
        .env("WRIT_CONTEXT_FILE", layout.context_file())
        .env(DIRECTORY_VARIABLE, directory)
        .env("PATH", path);
    // The command's orphans become children of this process.
    set_child_subreaper(Some(getpid())).map_err(|error| failed(error.into()))?;
    command.spawn().map_err(failed)
}

/// Waits for the command, and returns the run's status. A second signal kills it.
pub(super) async fn wait(mut child: Child, supervisor: &Supervisor, signals: &mut Signals) -> u8 {
    let pid = child.id().and_then(|id| Pid::from_raw(id.try_into().ok()?));
    let reap = async {
        loop {
            sleep(REAP_EVERY).await;
            for orphan in supervisor.with_pids(children_except).await {
                if Some(orphan) != pid {
                    let _gone = waitpid(Some(orphan), WaitOptions::NOHANG);
                }
            }
        }
    };
    let signal = tokio::select! {
        signal = signals.next() => signal,
        never = reap => never,
        status = child.wait() => {
            let code = status.ok().and_then(|it| it.code().or(it.signal().map(|it| 128 + it)));
            return code.and_then(|code| code.try_into().ok()).unwrap_or(u8::MAX);
        }
    };
    // A terminal sends Ctrl-C to the command too, and Terraform takes a second one for "abort".
    let is_typed = signal == Signal::INT && stat("self", GROUP) == stat("self", FOREGROUND_GROUP);
    if let Some(pid) = pid.filter(|_| !is_typed) {
        let _gone = kill_process(pid, signal);
    }
    tokio::select! {
        _ = child.wait() => {}
        _ = signals.next() => {}
        () = sleep(END_WITHIN) => {}
    }
    let _gone = child.kill().await;
    status_of(signal)
}

/// Kills and reaps all children but these, and then their orphans.
pub(super) fn kill_descendants(spared: &[u32]) {
    loop {
        let mut killed = children_except(spared);
        killed.retain(|pid| kill_process(*pid, Signal::KILL).is_ok());
        if killed.is_empty() {
            return;
        }
        for pid in killed {
            let _gone = waitpid(Some(pid), WaitOptions::empty());
        }
    }
}

fn children_except(spared: &[u32]) -> Vec<Pid> {
    let child = |entry: fs::DirEntry| {
        let name = entry.file_name().into_string().ok()?;
        let pid = name.parse::<u32>().ok().filter(|pid| !spared.contains(pid))?;
        let is_child = stat(&name, PARENT)? == i64::from(std::process::id());
        Pid::from_raw(pid.try_into().ok()?).filter(|_| is_child)
    };
    fs::read_dir("/proc").into_iter().flatten().flatten().filter_map(child).collect()
}

fn stat(process: &str, field: usize) -> Option<i64> {
    let bytes = fs::read(format!("/proc/{process}/stat")).ok()?;
    String::from_utf8_lossy(&bytes).rsplit(')').next()?.split_whitespace().nth(field)?.parse().ok()
}
