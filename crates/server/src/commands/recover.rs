//! `writ recover`: what only a removed node had, written down for people to review.
//!
//! **Invariants.** Nothing is sent to the cluster and nothing in the directory changes what it
//! says. Sealed secrets and hashes of passwords are not shown. A member's directory is refused:
//! what it has goes to the others once it runs.
//!
//! **Must not know:** how anything of it is done again: people do, with calls.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
    sync::Arc,
};

use clap::Args;
use crdt::{Dot, Sibling, VersionVector, Write, advance, covers, lag};
use identity::{Identity, resolution::Review};
use serde_json::{Value, json};
use thiserror::Error;
use wire::{
    repair::is_note,
    transaction::{self, DecodeError, Transaction},
};

use crate::{
    cluster::{bootstrap::store_identity, control::Rules, raft::offline},
    commands::serve::{ServerError, replay},
    engine::{
        data_dir::{self, DataDirError, LocalNode},
        snapshots,
    },
};

/// Of what is written.
const FORMAT: u32 = 1;

/// `writ recover`.
#[derive(Clone, Debug, Args)]
pub struct Arguments {
    /// The data directory of the node that was removed; no process may be using it.
    data_dir: PathBuf,
    /// Write to this file, readable by its owner only, instead of to the standard output.
    #[arg(long, value_name = "FILE")]
    output: Option<PathBuf>,
    /// The cluster to compare the directory with.
    #[command(flatten)]
    common: cli_common::Common,
}

/// Why nothing was written down.
#[derive(Debug, Error)]
pub enum RecoverError {
    /// The directory's files, or the file that is written.
    #[error(transparent)]
    Home(#[from] DataDirError),
    /// The directory is none of a node.
    #[error("`{0}` is not a node's data directory")]
    Nothing(PathBuf),
    /// The cluster did not say what it has.
    #[error(transparent)]
    Cluster(#[from] cli_common::Error),
    /// The directory is another cluster's.
    #[error("the directory is of cluster `{found}`, and `{asked}` was asked")]
    OtherCluster {
        /// The directory's.
        found: String,
        /// The one that answered.
        asked: String,
    },
    /// The node was not removed.
    #[error("node {0} is a member: start it, and it replicates its transactions")]
    Member(u32),
    /// The store.
    #[error(transparent)]
    Store(#[from] store::Error),
    /// The log.
    #[error(transparent)]
    Replay(#[from] ServerError),
    /// A record of the log.
    #[error("a record of the log is damaged: {0}")]
    Record(#[from] DecodeError),
}

/// Writes down what the cluster lacks of what a removed node had; the text for the standard
/// output.
///
/// # Errors
/// When the directory cannot be read, or the cluster does not say what it has.
pub async fn run(
    arguments: &Arguments,
    environment: &cli_common::Environment,
) -> Result<String, RecoverError> {
    let Arguments { data_dir, output, common } = arguments;
    let home = LocalNode::load(data_dir)?.ok_or_else(|| RecoverError::Nothing(data_dir.clone()))?;
    let cli_common::Known { cluster_id, removed, durable, revoking_session_key: revoking_key } =
        cli_common::known(common, environment).await?;
    if cluster_id != home.cluster_id {
        let (found, asked) = (home.cluster_id, cluster_id);
        return Err(RecoverError::OtherCluster { found, asked });
    }
    // A cluster that went back in time may have given the node's id to another member.
    let fork = data_dir::removed::fork(data_dir);
    let is_fenced = data_dir.join(data_dir::FENCE_FILE).exists();
    if !removed.contains(&home.node) && fork.is_none() && !is_fenced {
        return Err(RecoverError::Member(home.node));
    }
    let mut known = VersionVector::new();
    for vector in &durable {
        let vector = transaction::decode_vector(vector);
        vector.iter().for_each(|dot| advance(&mut known, Dot::new(*dot.actor, dot.counter)));
    }
    if let Some(shared) = &fork {
        known.glb(shared);
    }
    let bundle = format!("{:#}\n", bundle(&home, data_dir, &known, revoking_key).await?);
    let Some(output) = output else { return Ok(bundle) };
    let (directory, name) = (output.parent(), output.file_name());
    let directory = directory.filter(|parent| !parent.as_os_str().is_empty());
    let name = name.unwrap_or_default().to_string_lossy();
    data_dir::write(directory.unwrap_or(Path::new(".")), &name, bundle.as_bytes())?;
    Ok(String::new())
}

/// Lists the revocations of the control plane that the cluster may lack.
fn control_revocations(control: &node::ControlState, revoking_key: u32) -> Vec<Value> {
    let command = "writ keys rotate session --revoke-sessions";
    let revocation =
        json!({ "action": "RotateKey", "effect": "all sessions ended", "repeat_with": command });
    Vec::from_iter((control.rotation().revoking_session_key() > revoking_key).then_some(revocation))
}

async fn bundle(
    home: &LocalNode,
    data_dir: &Path,
    known: &VersionVector,
    revoking_key: u32,
) -> Result<Value, RecoverError> {
    let (store, ahead) = snapshots::open(&data_dir::store_dir(data_dir), &store_identity(home))?;
    let raft = offline::read(store.handle(), Rules::default()).await;
    let (_, Rules(control)) = raft.map_err(data_dir::io_error("read Raft's state in", data_dir))?;
    // For the names of what was written to.
    let node = replay(home, &store, ahead)?;
    let mut records = Vec::new();
    store.replay(|_, bytes| records.push(bytes))?;
    let mut lacking = Vec::new();
    // Records of what was taken over from peers are no transactions.
    for bytes in records.iter().filter(|bytes| !is_note(bytes)) {
        let transaction = transaction::decode(bytes)?;
        if !covers(known, &transaction.dot) {
            let request_id = transaction::request_id(bytes)?;
            lacking.push((transaction, Some(request_id)));
        }
    }
    let left = left_of(node.identity(), known, &lacking);
    lacking.splice(0..0, left.into_iter().map(|transaction| (transaction, None)));
    let gone = lag(node.vector(), known).saturating_sub(lacking.len() as u64);
    lacking
        .retain(|(it, _)| !it.writes.iter().any(|write| identity::starts::is_record(&write.key)));
    let shown = |(transaction, request_id): &(Transaction, Option<String>)| {
        shown(node.identity(), transaction, request_id.as_deref())
    };
    Ok(json!({
        "format": FORMAT,
        "cluster_id": home.cluster_id,
        "node": home.node,
        "cluster_has": dots(known),
        "transactions": lacking.iter().map(shown).collect::<Vec<_>>(),
        // All that they wrote was written again since.
        "transactions_gone": gone,
        "control": control_revocations(&control, revoking_key),
    }))
}

/// What the state holds of transactions that the cluster lacks and that have left the log: all that
/// nobody has overwritten since.
fn left_of(
    identity: &Identity,
    known: &VersionVector,
    logged: &[(Transaction, Option<String>)],
) -> Vec<Transaction> {
    let name = |dot: &Dot| (dot.actor, dot.counter);
    let logged: BTreeSet<_> =
        logged.iter().map(|(transaction, _)| name(&transaction.dot)).collect();
    let mut left = BTreeMap::new();
    identity.state().for_each(|key, siblings| {
        for Sibling { dot, meta, value } in siblings {
            if covers(known, dot) || logged.contains(&name(dot)) {
                continue;
            }
            let transaction = left.entry(name(dot)).or_insert_with(|| Transaction {
                dot: *dot,
                deps: VersionVector::new(),
                meta: Arc::clone(meta),
                writes: Vec::new(),
            });
            transaction.writes.push(Write { key: key.into(), value: value.clone() });
        }
    });
    left.into_values().collect()
}

fn dots(vector: &VersionVector) -> Value {
    vector.iter().map(|dot| (dot.actor.0.to_string(), json!(dot.counter))).collect()
}

/// A transaction in words. Of one that has left the log, and so has no request id, it is not known
/// what it had seen, and only what is left of its writes is told.
fn shown(identity: &Identity, transaction: &Transaction, request_id: Option<&str>) -> Value {
    let Review { author, author_arn, credential, at, action, writes } =
        identity.review(transaction);
    let writes = writes.into_iter().map(|write| {
        let identity::resolution::ReviewedWrite { entity, field, value, document } = write;
        json!({
            "entity": entity.noun,
            "id": entity.id.to_string(),
            "name": entity.name,
            "arn": entity.arn,
            "field": field,
            "value": value,
            "document": document,
        })
    });
    json!({
        "node": transaction.dot.actor.0,
        "seq": transaction.dot.counter,
        "at": at.to_string(),
        "request_id": request_id,
        "action": action,
        "author": author.to_string(),
        "author_arn": author_arn,
        "credential": credential,
        "had_seen": request_id.map(|_| dots(&transaction.deps)),
        "writes": writes.collect::<Vec<_>>(),
    })
}
