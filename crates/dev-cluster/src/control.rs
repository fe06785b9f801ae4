//! The subcommands that control a running development cluster, such as `writ dev cut`.
//!
//! **Invariants.** A command succeeds only after every running node has confirmed the change.

use std::{fs, io, path::PathBuf, time::Duration};

use clap::{Args, Subcommand};
use cli_common::options::Format;
use serde_json::Value;
use server::commands::dev_support::{
    orders::{Change, ClusterOrder},
    socket,
};
use thiserror::Error;

use super::{
    DEFAULT_DIRECTORY, DIRECTORY_VARIABLE, DevError, layout::RESULT_FILE, supervisor::Shown,
};

/// Longer than a node's start.
const REPLY_WITHIN: Duration = Duration::from_secs(300);

/// A command for a running cluster.
#[derive(Clone, Debug, Subcommand)]
#[non_exhaustive]
pub enum Command {
    /// Cut a node off from the other nodes of a running `writ dev`.
    ///
    /// Clients still reach the node. Repeat the command to isolate more nodes, each on its own. A
    /// cut lasts until `writ dev heal` or a restart of `writ dev`. It does not cover a node that
    /// you joined to the cluster yourself.
    Cut {
        /// The node's number, as `writ dev` printed it.
        node: u32,
        /// The running cluster's directory.
        #[arg(long, env = DIRECTORY_VARIABLE, default_value = DEFAULT_DIRECTORY)]
        data_dir: PathBuf,
        /// The output format.
        #[arg(short, long, default_value = "table")]
        output: Format,
    },
    /// End every cut in a running `writ dev`.
    ///
    /// The nodes reconnect within a few seconds. `writ wait` returns once they have caught up.
    Heal {
        /// The running cluster's directory.
        #[arg(long, env = DIRECTORY_VARIABLE, default_value = DEFAULT_DIRECTORY)]
        data_dir: PathBuf,
        /// The output format.
        #[arg(short, long, default_value = "table")]
        output: Format,
    },
    /// Stop the propagation of changes until `writ dev release`.
    ///
    /// Every node keeps serving, and Raft continues. Waits and tokens time out.
    Hold(Target),
    /// End a hold, deliver all delayed changes, and wait until the nodes have caught up.
    ///
    /// The command names the nodes that it skips because they are cut off, paused or down. Later
    /// changes have the cluster's lag again.
    Release(Target),
    /// End a node's process with SIGKILL. Its data stays.
    Kill(OneNode),
    /// Freeze a node's process. Calls to it hang.
    Pause(OneNode),
    /// Start a node that is down, or resume a paused one. Cuts, the lag and a hold still apply.
    Start(OneNode),
    /// Create an empty account at every node, and print its root key.
    Account(Target),
    /// Name the calls that follow, such as those of one test, in the report of `writ dev run`.
    #[non_exhaustive]
    Mark {
        /// The name.
        name: String,
        /// The cluster.
        #[command(flatten)]
        target: Target,
    },
    /// Print the stale answers so far. Use it in the command of `writ dev run`.
    #[non_exhaustive]
    Report {
        /// Show only the answers to this account's access keys, or that missed one of its writes.
        #[arg(long, value_parser = super::parse_account)]
        account_id: Option<model::AccountId>,
        /// The cluster.
        #[command(flatten)]
        target: Target,
    },
}

/// The flags of every command.
#[derive(Clone, Debug, Args)]
pub struct Target {
    /// The running cluster's directory.
    #[arg(long, env = DIRECTORY_VARIABLE, default_value = DEFAULT_DIRECTORY)]
    data_dir: PathBuf,
    /// The output format.
    #[arg(short, long, default_value = "table")]
    output: Format,
}

/// The arguments of a command for one node.
#[derive(Clone, Debug, Args)]
pub struct OneNode {
    /// The node's number, as `writ dev` printed it.
    node: u32,
    #[command(flatten)]
    target: Target,
}

/// The reason that a change is not in force.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum Error {
    /// The directory has no running cluster.
    #[error(
        "no cluster is running in `{}`: start `writ dev`, or name its directory with --data-dir",
        .0.display()
    )]
    NotRunning(PathBuf),
    /// `dev.json` is unreadable or damaged.
    #[error("cannot read `{}`: {}", .0.display(), .1)]
    Unreadable(PathBuf, io::Error),
    /// The cluster has no node with this number.
    #[error("there is no node {node}: the cluster has nodes 1 to {count}")]
    UnknownNode {
        /// The requested number.
        node: u32,
        /// The number of nodes.
        count: usize,
    },
    /// A process on this node's port takes no orders, so a cut would leave its links open.
    #[error("node {0} runs outside `writ dev`: stop that process, and run `writ dev start {0}`")]
    Unmanaged(u32),
    /// This node failed. Other nodes may have made the change.
    #[error("node {0} did not confirm the change: {1}")]
    Unconfirmed(u32, io::Error),
    /// The running `writ dev` could not make the change.
    #[error("{0}")]
    Failed(String),
}

impl From<DevError> for Error {
    fn from(error: DevError) -> Self {
        Self::Failed(error.to_string())
    }
}

/// Makes the change, and returns the text to show.
///
/// # Errors
/// When the cluster does not run, lacks the node, or does not confirm the change.
pub async fn run(command: Command) -> Result<String, Error> {
    let (change, target) = match command {
        Command::Cut { node, data_dir, output } => (Change::Cut(node), Target { data_dir, output }),
        Command::Heal { data_dir, output } => (Change::Heal, Target { data_dir, output }),
        Command::Hold(target) => (Change::Hold, target),
        Command::Release(target) => (Change::Release, target),
        Command::Kill(OneNode { node, target }) => (Change::Kill(node), target),
        Command::Pause(OneNode { node, target }) => (Change::Pause(node), target),
        Command::Start(OneNode { node, target }) => (Change::Start(node), target),
        Command::Account(target) => (Change::NewAccount, target),
        Command::Mark { name, target } => return send(ClusterOrder::Mark(name), target).await,
        Command::Report { account_id, target } => {
            return send(ClusterOrder::Report(account_id.map(|id| id.to_string())), target).await;
        }
    };
    send(ClusterOrder::Change(change), target).await
}

async fn send(order: ClusterOrder, Target { data_dir, output }: Target) -> Result<String, Error> {
    let not_running = || Error::NotRunning(data_dir.clone());
    let path = data_dir.join(RESULT_FILE);
    let unreadable = |error: io::Error| {
        if error.kind() == io::ErrorKind::NotFound {
            return not_running();
        }
        Error::Unreadable(path.clone(), error)
    };
    let canonical = fs::canonicalize(&data_dir).map_err(unreadable)?;
    let published = fs::read(&path).and_then(|bytes| Ok(serde_json::from_slice::<Value>(&bytes)?));
    published.map_err(unreadable)?;
    let reply = socket::ask::<Shown>(&canonical, &order, REPLY_WITHIN).await;
    // A killed `writ dev` leaves its `dev.json` behind.
    let (text, json) =
        reply.map_err(|it| Error::Failed(it.to_string()))?.ok_or_else(not_running)?;
    Ok(output.render(text, || serde_json::from_str(&json).unwrap_or_default()))
}
