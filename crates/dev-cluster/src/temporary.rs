//! `writ dev run`: runs a command against a temporary cluster, and reports its stale answers.
//!
//! **Invariants.** Unless this process gets SIGKILL, it leaves no process and no directory. Its
//! standard output is the command's alone.

mod process;

use std::{
    ffi::OsString,
    fs,
    io::{self, Write as _},
    os::unix::fs::PermissionsExt as _,
    path::{Path, PathBuf},
    time::Duration,
};

use clap::{Args, ValueEnum as _};
use futures_util::future::LocalBoxFuture;
use thiserror::Error;

use self::process::Signals;
use super::{
    ClusterArguments, DevArguments, DevError,
    endpoint::Route,
    layout::Layout,
    stale::{Kind, Report},
    supervisor::Supervisor,
};

/// The lag of a change that an unseen client may be polling for.
const DEFAULT_LAG: Duration = Duration::from_secs(5);
/// The exit status for `--fail-on`.
const STALE: u8 = 3;

/// The flags and the command.
#[derive(Clone, Debug, Args)]
#[group(skip)]
pub struct Arguments {
    #[command(flatten)]
    cluster: ClusterArguments,
    /// Exit with 3 if the command succeeds but got a stale answer of these kinds, or an answer that
    /// could not be compared. The kinds are stale-allow, missed-removal, stale-write, stale-read,
    /// stale-denial, stale-error and any. The attempts of a call that polls count only if you name
    /// stale-allow.
    #[arg(long, value_name = "KINDS", value_delimiter = ',', value_parser = parse_kind)]
    fail_on: Vec<Selected>,
    /// Run the command once for each route, each time on a new cluster. The exit status is the
    /// first that is not 0, and --report gets a folder for each route.
    #[arg(long, conflicts_with = "route")]
    all_routes: bool,
    /// Also write report.json, timeline.html and nodes.log to this directory.
    #[arg(long, value_name = "DIRECTORY")]
    report: Option<PathBuf>,
    /// The command and its arguments.
    #[arg(required = true, trailing_var_arg = true)]
    command: Vec<OsString>,
}

/// One kind, or any.
#[derive(Clone, Copy, Debug)]
struct Selected(Option<Kind>);

/// The reason that the command has no status.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum Error {
    /// The cluster did not start.
    #[error(transparent)]
    Cluster(#[from] DevError),
    /// The command did not start.
    #[error("cannot run `{}`: {}", .0.display(), .1)]
    Command(OsString, io::Error),
    /// The report or the cluster's directory cannot be written.
    #[error("cannot write to `{}`: {}", .0.display(), .1)]
    Write(PathBuf, io::Error),
}

impl Error {
    /// Returns the exit status that `env` and `timeout` have for such an error.
    pub fn status(&self) -> u8 {
        match self {
            Self::Command(_, error) if error.kind() == io::ErrorKind::NotFound => 127,
            Self::Command(..) => 126,
            Self::Cluster(_) | Self::Write(..) => 125,
        }
    }
}

/// Runs the command, prints the report, and returns the exit status.
#[inline(never)]
pub fn run(mut arguments: Arguments) -> LocalBoxFuture<'static, Result<u8, Error>> {
    Box::pin(async move {
        let mut signals = Signals::catch().map_err(DevError::Process)?;
        let cluster = &mut arguments.cluster;
        cluster.has_endless_lag = cluster.lag.is_none() && !cluster.limits_staleness();
        cluster.lag.get_or_insert(DEFAULT_LAG);
        if !arguments.all_routes {
            return run_once(&arguments, &mut signals).await;
        }
        let mut statuses = Vec::new();
        for route in Route::value_variants() {
            let mut own = arguments.clone();
            own.cluster.route = Some(*route);
            own.report = own.report.map(|directory| directory.join(route.to_string()));
            show(&format!("route {route}\n"));
            let status = run_once(&own, &mut signals).await?;
            if signals.has_come() {
                return Ok(status);
            }
            show(&format!("route {route}: exit status {status}\n\n"));
            statuses.push(status);
        }
        Ok(statuses.into_iter().find(|status| *status != 0).unwrap_or_default())
    })
}

async fn run_once(arguments: &Arguments, signals: &mut Signals) -> Result<u8, Error> {
    if let Some(directory) = &arguments.report {
        fs::create_dir_all(directory).map_err(cannot_write(directory))?;
    }
    let private = fs::Permissions::from_mode(0o700);
    let directory = tempfile::Builder::new().prefix("writ-dev-").permissions(private).tempdir();
    let directory = directory.map_err(cannot_write(&std::env::temp_dir()))?;
    let (cluster, data_dir) = (arguments.cluster.clone(), directory.path().to_owned());
    let mut layout =
        Layout::open(&DevArguments { cluster, data_dir, base_port: 0, relayed: false })?;
    layout.reserve_ports().map_err(DevError::Process)?;
    let supervisor = Supervisor::bind(layout, &arguments.cluster).await?;
    let result = run_in(&supervisor, arguments, signals).await;
    supervisor.stop().await;
    process::kill_descendants(&[]);
    if matches!(result, Err(Error::Cluster(_))) {
        show(&fs::read_to_string(supervisor.nodes.layout.log_file()).unwrap_or_default());
    }
    result
}

async fn run_in(
    supervisor: &Supervisor,
    arguments: &Arguments,
    signals: &mut Signals,
) -> Result<u8, Error> {
    let start = async {
        let dumps = arguments.cluster.check_files().await?;
        let account = supervisor.start(&arguments.cluster, dumps).await?;
        supervisor.publish(&account).await.map(|_| account)
    };
    let account = tokio::select! {
        account = start => account?,
        signal = signals.next() => return Ok(process::status_of(signal)),
    };
    let layout = &supervisor.nodes.layout;
    let child = process::spawn(&arguments.command, layout, &account)?;
    let observer = supervisor.observer.as_ref().expect("the cluster is temporary");
    let ended = async {
        let status = process::wait(child, supervisor, signals).await;
        supervisor.with_pids(process::kill_descendants).await;
        tokio::select! {
            report = observer.report() => (status, Some(report)),
            signal = signals.next() => (process::status_of(signal), None),
        }
    };
    let (status, report) = tokio::select! {
        ended = ended => ended,
        () = supervisor.serve() => unreachable!("a temporary cluster outlasts its nodes"),
    };
    let Some(report) = report else { return Ok(status) };
    let report =
        report.map_err(|why| DevError::Refused { doing: "no report", why: why.to_owned() })?;
    show(&format!("\n{report}"));
    if !arguments.all_routes && report.kinds().next().is_none() {
        let tried = arguments.cluster.route.unwrap_or_default();
        let others = Route::value_variants().iter().filter(|route| **route != tried);
        let others = Vec::from_iter(others.map(Route::to_string)).join(" and ");
        show(&format!("not tried: the routes {others}; --all-routes tries each\n"));
    }
    if let Some(directory) = &arguments.report {
        save(&report, layout, directory).map_err(cannot_write(directory))?;
    }
    let fails = |Selected(wanted): &Selected| {
        !report.is_complete()
            || wanted.map_or_else(|| report.kinds().next().is_some(), |kind| report.has(kind))
    };
    Ok(if status == 0 && arguments.fail_on.iter().any(fails) { STALE } else { status })
}

fn save(report: &Report, layout: &Layout, directory: &Path) -> io::Result<()> {
    fs::write(directory.join("report.json"), serde_json::to_string_pretty(report)? + "\n")?;
    fs::write(directory.join("timeline.html"), report.to_html())?;
    fs::copy(layout.log_file(), directory.join("nodes.log")).map(drop)
}

fn show(text: &str) {
    let _closed = io::stderr().write_all(text.as_bytes());
}

fn cannot_write(path: &Path) -> impl Fn(io::Error) -> Error {
    move |error| Error::Write(path.to_owned(), error)
}

fn parse_kind(text: &str) -> Result<Selected, String> {
    let kind = (text != "any").then(|| Kind::from_str(text, false)).transpose();
    let names = Vec::from_iter(Kind::value_variants().iter().map(|kind| kind.name()));
    kind.map(Selected).map_err(|_| format!("the kinds are {} and any", names.join(", ")))
}
