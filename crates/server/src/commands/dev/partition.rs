//! `writ dev cut` and `writ dev heal`: partitions of a running development cluster.
//!
//! **Invariants.** A command succeeds only after every running node has confirmed the change.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use clap::Subcommand;
use cli_common::options::Format;
use futures_util::future::join_all;
use serde::Deserialize;
use serde_json::json;
use thiserror::Error;
use tokio::net::TcpStream;

use super::{
    DEFAULT_DIRECTORY,
    layout::{RESULT_FILE, node_dir},
    switch::{Order, Switch},
};

/// A change to the network of a running cluster.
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
        #[arg(long, default_value = DEFAULT_DIRECTORY)]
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
        #[arg(long, default_value = DEFAULT_DIRECTORY)]
        data_dir: PathBuf,
        /// The output format.
        #[arg(short, long, default_value = "table")]
        output: Format,
    },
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
    #[error("node {0} runs outside `writ dev`: stop that process, and restart `writ dev`")]
    Unmanaged(u32),
    /// This node failed. Other nodes may have made the change.
    #[error("node {0} did not confirm the change: {1}")]
    Unconfirmed(u32, io::Error),
}

/// The part of `dev.json` that these commands read.
#[derive(Deserialize)]
struct Published {
    nodes: Vec<Node>,
}

#[derive(Deserialize)]
struct Node {
    id: u32,
    grpc_endpoint: String,
}

/// Makes the change, and returns the text to show.
///
/// # Errors
/// When the cluster does not run, lacks the node, or does not confirm the change.
pub async fn run(command: Command) -> Result<String, Error> {
    match command {
        Command::Cut { node, data_dir, output } => {
            let members = connect(&data_dir).await?;
            let target = members.iter().find(|member| member.number == node);
            let target = target.ok_or(Error::UnknownNode { node, count: members.len() })?;
            let order = Order::Cut { node: target.node.id };
            for member in members.iter().filter(|member| member.switch.is_none()) {
                let address = member.node.grpc_endpoint.trim_start_matches("https://");
                if TcpStream::connect(address).await.is_ok() {
                    return Err(Error::Unmanaged(member.number));
                }
            }
            send(members, order).await?;
            let text = format!("node {node} is cut off from the other nodes\n");
            Ok(output.render(text, || json!({ "node": node, "status": "cut" })))
        }
        Command::Heal { data_dir, output } => {
            send(connect(&data_dir).await?, Order::Heal).await?;
            Ok(output.render("no node is cut off\n", || json!({ "status": "healed" })))
        }
    }
}

struct Member {
    number: u32,
    node: Node,
    /// `None` if the process that `writ dev` started has ended.
    switch: Option<Switch>,
}

async fn connect(directory: &Path) -> Result<Vec<Member>, Error> {
    let not_running = || Error::NotRunning(directory.to_owned());
    let path = directory.join(RESULT_FILE);
    let unreadable = |error: io::Error| {
        if error.kind() == io::ErrorKind::NotFound {
            return not_running();
        }
        Error::Unreadable(path.clone(), error)
    };
    let canonical = fs::canonicalize(directory).map_err(unreadable)?;
    let published = fs::read(&path).and_then(|bytes| Ok(serde_json::from_slice(&bytes)?));
    let Published { nodes } = published.map_err(unreadable)?;
    let mut members = Vec::new();
    for (node, number) in nodes.into_iter().zip(1..) {
        let switch = Switch::connect(&node_dir(&canonical, number)).await;
        let switch = switch.map_err(|error| Error::Unconfirmed(number, error))?;
        members.push(Member { number, node, switch });
    }
    // A killed `writ dev` leaves its `dev.json` behind.
    if members.iter().all(|member| member.switch.is_none()) {
        return Err(not_running());
    }
    Ok(members)
}

async fn send(members: Vec<Member>, order: Order) -> Result<(), Error> {
    let sent = members.into_iter().map(|Member { number, node: _, switch }| async move {
        let Some(switch) = switch else { return Ok(()) };
        switch.send(order).await.map_err(|error| Error::Unconfirmed(number, error))
    });
    join_all(sent).await.into_iter().collect()
}
