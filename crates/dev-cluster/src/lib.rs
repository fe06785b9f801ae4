//! `writ dev`: a whole cluster on one machine, with a process for each node.
//!
//! **Invariants.** The nodes form their cluster as they do anywhere: the first initializes it, and
//! the others join with single-use tokens. `dev.json` exists only while every node in it was seen
//! ready. A second start in the same directory resumes with the same account and key. The
//! supervisor stops its children by their process ids.
//!
//! **Must not know:** how a node works. `server::commands::dev_support` has the node's side.

mod child;
mod cluster_calls;
pub mod control;
mod demo;
mod endpoint;
mod layout;
mod nodes;
mod operator_commands;
mod stale;
mod supervisor;
pub mod temporary;

use std::{path::PathBuf, time::Duration};

use clap::Args;
use cli_common::duration;
use model::{AccountId, Secret};
use server::{
    commands::dev_support::{Faults, parse_account},
    config::{Config, ConfigError, Flags, Role},
    engine::data_dir::DataDirError,
};
use thiserror::Error;
use tokio::signal::unix::{SignalKind, signal};

use self::{
    child::Child, endpoint::Route, layout::Layout, operator_commands::Dump, supervisor::Supervisor,
};

/// How long nodes may take to become ready.
const READY_WITHIN: Duration = Duration::from_secs(90);
/// Nodes of one kind, at most: ports and processes of one machine.
const NODES_MAX: u32 = 16;
const DEFAULT_DIRECTORY: &str = "writ-dev";
/// Names the cluster for the subcommands that control it.
const DIRECTORY_VARIABLE: &str = "WRIT_DEV_DIR";

/// The flags of `writ dev`.
#[derive(Clone, Debug, Args)]
pub struct DevArguments {
    #[command(flatten)]
    cluster: ClusterArguments,
    /// The directory for all nodes' data and for the credentials.
    #[arg(long, default_value = DEFAULT_DIRECTORY)]
    data_dir: PathBuf,
    /// The first node's AWS port; each further node's is 10 higher. A node serves gRPC and health
    /// checks on the two ports after its AWS port.
    #[arg(long, default_value_t = 7400, value_parser = clap::value_parser!(u16).range(1..=65000))]
    base_port: u16,
    /// For fault injection: nodes reach each other through a TCP relay that you run, one port above
    /// each node's health port.
    #[arg(long)]
    relayed: bool,
}

// The settings that `writ dev` and `writ dev run` share.
#[derive(Clone, Debug, Args)]
struct ClusterArguments {
    /// Delay each change by this long, such as `5s`, before other nodes get it. Clients get one
    /// endpoint in front of all nodes. Without it, `writ dev run` delays a change until the
    /// command waits or polls for it.
    #[arg(long, value_name = "DURATION", value_parser = parse_lag)]
    lag: Option<Duration>,
    #[arg(skip)]
    has_endless_lag: bool,
    /// The rule by which that endpoint chooses a node for each call. The default is `aws`.
    #[arg(long)]
    route: Option<Route>,
    /// The number of writers. A new cluster has 3; an existing cluster keeps its number.
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=i64::from(NODES_MAX)))]
    nodes: Option<u32>,
    /// The number of read replicas. A new cluster has 1.
    #[arg(long, value_parser = clap::value_parser!(u32).range(0..=i64::from(NODES_MAX)))]
    replicas: Option<u32>,
    /// The id of the first account.
    #[arg(long, default_value = "123456789012", value_parser = parse_account)]
    account_id: AccountId,
    /// Import an account dump or AWS managed policies at start, as `writ import` does. Repeat the
    /// flag for several files.
    #[arg(long, value_name = "FILE")]
    import: Vec<PathBuf>,
    /// Load a small made-up company into a new cluster, with findings and an open conflict, and
    /// print a sign-in for the console.
    #[arg(long)]
    demo: bool,
    /// A file with settings that all nodes can share, such as `[gateways]`. The nodes reload that
    /// table when the file changes.
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
}

impl ClusterArguments {
    fn has_endpoint(&self) -> bool {
        self.lag.is_some() || self.route.is_some()
    }

    /// Returns the settings that all nodes share. No node starts with invalid ones.
    fn settings(&self) -> Config {
        Config::load(child::inherited_flags(self.config.clone())).unwrap_or_default()
    }

    /// Returns true if the settings ask a node to stop once it has lacked a change for long.
    fn limits_staleness(&self) -> bool {
        let Config { checks, profile, .. } = self.settings();
        checks.lease_ms > 0 || checks.max_staleness_ms > 0 || profile.chooses_for_outages()
    }

    /// Checks the files that the flags name, and returns those to import.
    async fn check_files(&self) -> Result<Vec<Dump>, DevError> {
        let mut dumps = Vec::new();
        for path in &self.import {
            dumps.push(Dump::check(path).await?);
        }
        Config::load(Flags::for_file(self.config.clone()))?;
        Ok(dumps)
    }
}

fn parse_lag(text: &str) -> Result<Duration, String> {
    if matches!(text, "0" | "0s" | "0ms") { Ok(Duration::ZERO) } else { duration::parse(text) }
}

/// Why there is no cluster.
#[derive(Debug, Error)]
pub enum DevError {
    /// A file.
    #[error(transparent)]
    Home(#[from] DataDirError),
    /// A file of this module that is not what it wrote.
    #[error("`{}` is damaged: {why}", path.display())]
    Damaged {
        /// Which.
        path: PathBuf,
        /// In words.
        why: String,
    },
    /// The directory's cluster is another one.
    #[error(
        "`{}` holds a cluster of {writers} writers and {replicas} replicas: start it without \
         --nodes and --replicas, or choose another --data-dir",
        path.display()
    )]
    Different {
        /// The directory.
        path: PathBuf,
        /// Its writers.
        writers: usize,
        /// Its replicas.
        replicas: usize,
    },
    /// Another `writ dev` holds the directory.
    #[error("another `writ dev` is running in `{}`: stop it, or choose another --data-dir and \
         --base-port", .0.display())]
    Running(PathBuf),
    /// A node's address is not free.
    #[error("cannot listen on {0}: {1}; choose another --base-port")]
    Listen(String, std::io::Error),
    /// A file for `--import` is invalid, or the import stopped.
    #[error(transparent)]
    Import(#[from] cli_common::Error),
    /// The file for `--config` is unusable.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// A process could not be started or watched.
    #[error("cannot run a node: {0}")]
    Process(std::io::Error),
    /// A node did not come up.
    #[error("node {number} {why}")]
    NotReady {
        /// Its place in the cluster.
        number: u32,
        /// What happened instead.
        why: String,
    },
    /// The cluster refused.
    #[error("{doing}: {why}")]
    Refused {
        /// What was asked.
        doing: &'static str,
        /// In words.
        why: String,
    },
}

/// The account and its root user's key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Account {
    pub(crate) account_id: String,
    pub(crate) access_key_id: String,
    pub(crate) secret_access_key: Secret<String>,
}

/// Runs a cluster until SIGINT or SIGTERM. `show` gets the greeting once the cluster is ready.
///
/// # Errors
/// When the cluster does not start. The function first stops the nodes that it started.
pub async fn run(arguments: DevArguments, mut show: impl FnMut(&str)) -> Result<(), DevError> {
    let mut interrupt = signal(SignalKind::interrupt()).map_err(DevError::Process)?;
    let mut terminate = signal(SignalKind::terminate()).map_err(DevError::Process)?;
    let dumps = arguments.cluster.check_files().await?;
    let _lock = layout::lock(&arguments.data_dir)?;
    let layout = Layout::open(&arguments)?;
    layout.check_ports()?;
    layout.withdraw();
    for variable in child::ignored_variables() {
        tracing::warn!(variable, "`writ dev` ignores this setting, which its nodes cannot share");
    }
    let supervisor = Supervisor::bind(layout, &arguments.cluster).await?;
    let serve = async {
        let account = supervisor.start(&arguments.cluster, dumps).await?;
        show(&supervisor.publish(&account).await?);
        supervisor.serve().await;
        Ok(())
    };
    let result = tokio::select! {
        result = serve => result,
        _ = interrupt.recv() => Ok(()),
        _ = terminate.recv() => Ok(()),
    };
    supervisor.stop().await;
    result
}

/// Starts the nodes, and returns the first account once every node has its data.
async fn start(
    layout: &Layout,
    arguments: &ClusterArguments,
    dumps: Vec<Dump>,
    children: &mut Vec<Child>,
) -> Result<Account, DevError> {
    let resumed = layout.resumed();
    let needs_demo = arguments.demo && demo::is_needed(layout)?;
    for place in layout.places() {
        let mut token = None;
        if !layout.has_joined(place) && place.number > 1 {
            let role = place.role.to_wire();
            token = Some(cluster_calls::create_join_token(layout, role).await?);
        }
        children.push(child::spawn(layout, place, token, Faults::default())?);
        // One after the other, so that node numbers are those of the directories. A cluster that
        // resumes needs its quorum before any node of it is ready.
        if !resumed {
            let child = children.last_mut().expect("it was just pushed");
            if place.number == 1 {
                child.ready(READY_WITHIN).await?;
            } else {
                child.joined(layout, READY_WITHIN).await?;
            }
        }
    }
    for child in children.iter_mut() {
        child.ready(READY_WITHIN).await?;
    }
    if resumed {
        cluster_calls::confirm_earlier_processes(layout).await?;
    }
    let account = match layout.account()? {
        Some(account) => account,
        None => {
            let account =
                cluster_calls::create_account(layout, &Place::FIRST, arguments.account_id).await?;
            layout.save_account(&account)?;
            account
        }
    };
    layout.save_context(&account)?;
    for dump in dumps {
        dump.import(layout).await?;
    }
    cluster_calls::wait_for_everyone(layout).await?;
    if needs_demo {
        demo::load(layout, &account).await?;
    }
    Ok(account)
}

/// One node's place in the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Place {
    /// From 1.
    pub(crate) number: u32,
    pub(crate) role: Role,
}

impl Place {
    const FIRST: Self = Self { number: 1, role: Role::Writer };
}
