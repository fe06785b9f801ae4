//! `writ backup`: creates, verifies and restores backups, and rebuilds a cluster from survivors.
//!
//! **Invariants.** No command overwrites a file. Results go to standard output and progress to
//! standard error.

pub(super) mod archive;
mod create;
pub(super) mod error;
mod first_node;
pub(super) mod progress;
mod read;
mod restore;
mod survivors;

use std::path::{Path, PathBuf};

use clap::{Args, Subcommand, builder::ArgPredicate};
use cli_common::options::Format;
use model::Timestamp;
use node::control::REGION_BYTES_MAX;
use serde_json::{Value, json};
use store::backup::Header;

pub use self::error::BackupCommandError;
use self::error::Error;
use crate::{
    cluster::backup::saved::{Saved, ids},
    config::NodeConfig,
    crypto::kek::Source,
};

/// Stands for an omitted backup file.
const NO_FILE: &str = "(none)";

/// The subcommands of `writ backup`.
#[derive(Clone, Debug, Subcommand)]
pub enum Command {
    /// Save an encrypted backup of a running cluster.
    Create {
        /// The file to create. It must not exist.
        file: PathBuf,
        /// Accept a backup that may lack writes that were waited for, for example because the
        /// cluster has no quorum.
        #[arg(long)]
        allow_stale: bool,
        /// The output format.
        #[arg(short, long, default_value = "table")]
        output: Format,
        /// Connection options.
        #[command(flatten)]
        admin: cli_common::Admin,
    },
    /// Check that a backup is complete and undamaged.
    Verify {
        /// The backup.
        file: PathBuf,
        /// Also decrypt and load the backup with the key-encryption key in this file.
        #[arg(long)]
        kek_file: Option<PathBuf>,
        /// The output format.
        #[arg(short, long, default_value = "table")]
        output: Format,
    },
    /// Prepare the first node of a new cluster from a backup or an archive.
    ///
    /// Start the node with `writ server`. The old cluster's nodes cannot join it.
    Restore {
        /// The backup. An archive needs none, because it has its own.
        #[arg(required = false, required_unless_present = "archive")]
        #[arg(default_value_if("archive", ArgPredicate::IsPresent, NO_FILE))]
        file: PathBuf,
        /// The output format.
        #[arg(short, long, default_value = "table")]
        output: Format,
        /// The node to prepare.
        #[command(flatten)]
        target: Target,
    },
    /// Prepare the first node of a new cluster from the nodes that survived a loss of quorum.
    ///
    /// The node gets every write that any survivor has. Start it with `writ server`. The old
    /// cluster's nodes cannot join it.
    Rebuild {
        /// The data directories of all surviving writers and read replicas. Stop the nodes first.
        #[arg(required = true, value_name = "SURVIVOR_DIR")]
        survivors: Vec<PathBuf>,
        /// The output format.
        #[arg(short, long, default_value = "table")]
        output: Format,
        /// The node to prepare.
        #[command(flatten)]
        target: Target,
    },
    /// Test a restore in a temporary directory, without contacting or changing the cluster.
    Rehearse(Rehearsal),
}

/// The arguments of `writ backup rehearse`.
#[derive(Clone, Debug, Args)]
pub struct Rehearsal {
    /// A backup file. An archive needs none, because it has its own.
    #[arg(required_unless_present = "archive")]
    file: Option<PathBuf>,
    /// A file with the cluster's key-encryption key.
    #[arg(long)]
    kek_file: PathBuf,
    /// Fail if the newest data that a restore would get is older than this, such as 1h. Without
    /// the flag, an archive that is older than an hour causes a warning.
    #[arg(long, value_name = "DURATION", value_parser = model::lifetime::parse_secs)]
    max_age: Option<u64>,
    /// The output format.
    #[arg(short, long, default_value = "table")]
    output: Format,
    /// Do not end all sessions. A session whose revocation was lost then works again.
    #[arg(long)]
    keep_sessions: bool,
    #[command(flatten)]
    archive: archive::Options,
}

/// The first node of a restored cluster.
#[derive(Clone, Debug, Args)]
pub struct Target {
    /// The new node's data directory. It must be empty or absent.
    #[arg(long)]
    data_dir: PathBuf,
    /// A file with the old cluster's key-encryption key.
    #[arg(long)]
    kek_file: PathBuf,
    /// The new node's region. `writ server` must be given the same one.
    #[arg(long, env = "WRIT_NODE_REGION", default_value_t = NodeConfig::default().region)]
    #[arg(value_parser = parse_region)]
    region: String,
    /// Confirm that no node of the old cluster runs or can start. Otherwise waits for all nodes
    /// fail until you run `writ node confirm-old-stopped`.
    #[arg(long)]
    old_nodes_stopped: bool,
    /// Do not end all sessions. A session whose revocation was lost then works again.
    #[arg(long)]
    keep_sessions: bool,
    #[command(flatten)]
    archive: archive::Options,
}

/// Runs a subcommand, and returns the text for standard output. Blocks on the disk.
///
/// # Errors
/// When an input is unusable, the cluster refuses, or the result cannot be written.
pub async fn run(
    command: Command,
    environment: &cli_common::Environment,
) -> Result<String, BackupCommandError> {
    execute(command, environment).await.map_err(BackupCommandError)
}

async fn execute(command: Command, environment: &cli_common::Environment) -> Result<String, Error> {
    match command {
        Command::Create { file, allow_stale, output, admin } => {
            let request = wire::v1::CreateBackupRequest { allow_stale };
            let header = create::run(&file, request, &admin, environment).await?;
            let text = format!("{}saved as `{}`\n", describe(&header), file.display());
            Ok(output.render(text, || json!({ "backup": to_json(&header, &file) })))
        }
        Command::Verify { file, kek_file: None, output } => {
            let (header, needed) = read::verify(&file)?;
            let text = format!(
                "{}it needs {needed}\n\
                 the checksum is correct; add --kek-file to test the key too\n",
                describe(&header)
            );
            let backup = to_json(&header, &file);
            Ok(output
                .render(text, || json!({ "backup": backup, "key_tested": false, "needs": needed })))
        }
        Command::Verify { file, kek_file: Some(kek_file), output } => {
            let keks = Source::File(kek_file).read()?;
            let (header, saved) = read::load(&file, &keks)?;
            first_node::check_keys(&saved.control, &keks)?;
            saved.control.restored_node(&saved.identity.state().summary())?;
            let text = format!("{}it can be restored with this key\n", describe(&header));
            let backup = to_json(&header, &file);
            Ok(output.render(text, || json!({ "backup": backup, "key_tested": true })))
        }
        Command::Restore { file, output, target } => {
            let file = Some(file.as_path()).filter(|file| *file != Path::new(NO_FILE));
            let (text, json) = restore::from_backup(file, &target).await?;
            Ok(output.render(text, || json))
        }
        Command::Rebuild { survivors, output, target } => {
            let (text, json) = restore::from_survivors(&survivors, &target).await?;
            Ok(output.render(text, || json))
        }
        Command::Rehearse(rehearsal) => {
            let output = rehearsal.output;
            let (text, json) = restore::rehearse(rehearsal).await?;
            Ok(output.render(text, || json))
        }
    }
}

fn describe(Header { created_ms, node, cluster_id }: &Header) -> String {
    let (created, cluster_id) = (Timestamp::from_ms(*created_ms), cluster_id.escape_debug());
    format!("backup of cluster {cluster_id}, made by node {node} at {created}\n")
}

fn to_json(Header { created_ms, node, cluster_id }: &Header, file: &Path) -> Value {
    let file = file.display().to_string();
    json!({ "file": file, "cluster_id": cluster_id, "node": node, "created_ms": created_ms })
}

fn parse_region(text: &str) -> Result<String, String> {
    if text.is_empty() || text.len() > REGION_BYTES_MAX {
        return Err(format!("a region has 1 to {REGION_BYTES_MAX} characters"));
    }
    Ok(text.to_owned())
}
