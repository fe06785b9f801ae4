//! Creates join tokens and removes nodes.
//!
//! **Invariants.** The cluster stores only a join token's hash. The caller sees the token once.

use std::time::Duration;

use crdt::NodeId;
use data_encoding::HEXLOWER;
use identity::{Issue, Reply};
use node::{Node, Refusal, control::TokenHash};
use serde_json::json;
use sha2::{Digest as _, Sha256};
use wire::v1::{self, ControlRefusal, control_command::Command};

use super::{check_writer, operation};
use crate::{
    cluster::{
        Cluster,
        bootstrap::writer_proof,
        control::{self, CommandError},
        membership::{addresses, departure, drain, removal, unshared},
    },
    crypto::chain::Lineage,
    runtime::{clock, random},
    service::{Call, Error, call::Guard},
};

/// How long a join token is good for unless its maker says.
const TOKEN_VALID_MS: u64 = 3_600_000;
/// The longest that it may be good for.
const TOKEN_VALID_MS_MAX: u64 = 7 * 24 * 3_600_000;
/// How often a node is drained anew because others came, went or moved meanwhile.
const DRAINS_MAX: usize = 5;
/// How long the voters may take to go on without a node that was removed.
const GO_ON_WITHIN: Duration = Duration::from_secs(5);
/// How long a connected node may take to report that it has stopped.
const REPORT_WITHIN: Duration = Duration::from_secs(3);
pub(in crate::service) const REMOVE_NODE: &str = "writ:RemoveNode";
const CREATE_TOKEN: &str = "writ:CreateJoinToken";
/// The start of every join token, so that people and secret scanners recognize one.
pub(crate) const TOKEN_PREFIX: &str = "writ-join-";

pub(crate) async fn create_join_token(
    call: Call,
    request: v1::CreateJoinTokenRequest,
) -> Result<v1::CreateJoinTokenReply, Error> {
    let parameters = json!({ "role": request.role().as_str_name(), "validMs": request.valid_ms });
    let body = move |call: Call| async move { join_token(&call, request).await };
    call.change(operation(CREATE_TOKEN, parameters), body).await
}

pub(crate) async fn remove_node(
    call: Call,
    request: v1::RemoveNodeRequest,
) -> Result<v1::RemoveNodeReply, Error> {
    let v1::RemoveNodeRequest { node, discard, stopped } = &request;
    let mut parameters = json!({ "node": node });
    let options =
        [discard.then(|| ("discard", json!(true))), stopped.then(|| ("stopped", json!(true)))];
    for (name, value) in options.into_iter().flatten() {
        parameters[name] = value;
    }
    let body = move |call: Call| async move {
        let cluster = &call.guard.cluster;
        let was_connected = cluster.core.peek(|own| own.is_connected(NodeId(request.node)))?;
        let not_drained = remove(cluster, request).await?;
        let patience = if was_connected { REPORT_WITHIN } else { Duration::ZERO };
        let may_still_serve = may_still_serve(cluster, request, patience).await?;
        Ok(v1::RemoveNodeReply { not_drained, may_still_serve })
    };
    call.change(operation(REMOVE_NODE, parameters), body).await
}

/// Records the use of a token, unless it was revoked. Returns the admission to store with the
/// member.
pub(crate) async fn record_join(guard: &Guard, hash: &TokenHash) -> Result<Vec<u8>, Error> {
    let rules = guard.cluster.rules();
    rules.0.check_floor().map_err(Error::unavailable)?;
    let token = rules.0.token_authority(hash).to_vec();
    let Some(account) = rules.0.first_account().filter(|_| !token.is_empty()) else {
        return Ok(Vec::new());
    };
    let command = identity::Command::Issue(Box::new(Issue::Join(token)));
    match guard.execute(guard.cluster.own_call(account, command)).await? {
        Ok((Reply::Issued(admission), _)) => Ok(admission),
        Ok(_) => Err(Error::internal("the node did not record the join")),
        Err(Refusal::Identity(_)) => {
            Err(Error::denied("the join token was revoked together with the access of its creator"))
        }
        Err(refusal) => Err(Error::for_grpc(&refusal)),
    }
}

/// Returns the hash that the cluster stores for a token.
pub(crate) fn token_hash(secret: &str) -> TokenHash {
    Sha256::digest(secret.as_bytes()).into()
}

async fn join_token(
    call: &Call,
    request: v1::CreateJoinTokenRequest,
) -> Result<v1::CreateJoinTokenReply, Error> {
    let (cluster, role) = (&call.guard.cluster, request.role());
    if role == v1::Role::Unspecified {
        return Err(Error::invalid("a role is writer or replica"));
    }
    let valid_ms = match request.valid_ms {
        0 => TOKEN_VALID_MS,
        ms => ms.min(TOKEN_VALID_MS_MAX),
    };
    let secret = writer_proof::TOKEN_MARK.to_owned() + &HEXLOWER.encode(&random::bytes::<32>());
    check_writer(cluster)?;
    let create = v1::CreateJoinToken {
        hash: token_hash(&secret).to_vec(),
        role: role.into(),
        expires_ms: clock::wall().plus_ms(valid_ms).ms(),
        authority: call.issue(CREATE_TOKEN, cluster.cluster_arn()).await?,
    };
    control::propose(&cluster.control, Command::CreateJoinToken(create)).await?;
    let ca = cluster.core.peek(|node| Lineage::of(node.control()).pinned().to_vec());
    let fingerprint = rpc::tls::certificate_hash(&ca?);
    Ok(v1::CreateJoinTokenReply { token: format!("{TOKEN_PREFIX}{secret}.{fingerprint}") })
}

/// Returns true if the removed node has no lease that stops it, and reports no stop in time.
async fn may_still_serve(
    cluster: &Cluster,
    request: v1::RemoveNodeRequest,
    patience: Duration,
) -> Result<bool, Error> {
    let (core, node) = (&cluster.core, NodeId(request.node));
    let applied = core.until(|own| own.control().is_removed(node));
    tokio::time::timeout(GO_ON_WITHIN, applied).await.unwrap_or(Ok(()))?;
    let is_awaited = |own: &Node| own.control().awaits_stop_of(node);
    if request.stopped && core.peek(is_awaited)? {
        departure::note_stopped(cluster, node.0).await?;
        let applied = core.until(|own| !is_awaited(own));
        tokio::time::timeout(GO_ON_WITHIN, applied).await.unwrap_or(Ok(()))?;
        return Ok(false);
    }
    let stopped = core.until(|own| own.may_still_serve().all(|it| it.node != node));
    Ok(tokio::time::timeout(patience, stopped).await.is_err())
}

/// Returns the reason why the node was not drained, or nothing.
async fn remove(cluster: &Cluster, request: v1::RemoveNodeRequest) -> Result<String, Error> {
    check_writer(cluster)?;
    let node = request.node;
    let look = |own: &Node| {
        let is_removed = own.control().is_removed(NodeId(node));
        let mut writers = own.control().writers();
        (writers.any(|entry| entry.node.0 != node), is_removed)
    };
    let (has_others, is_removed) = cluster.core.peek(look)?;
    if cluster.local.node == node && has_others {
        // It would not be told when the others can do without it.
        let message = format!("node {node} does not remove itself: ask another writer");
        return Err(Error::precondition(message));
    }
    if request.stopped
        && let Some(address) = addresses::of_running_old_node(cluster, NodeId(node)).await
    {
        return Err(Error::precondition(format!(
            "node {node} still runs at {address}: stop it first"
        )));
    }
    if is_removed {
        voters_without(cluster, node).await?;
        return Ok(match unshared::archived::count(cluster, NodeId(node)).await {
            Ok(0) => String::new(),
            Ok(count) => format!("the archive has {count} that its removal discarded"),
            Err(error) => error.to_string(),
        });
    }
    for _ in 0..DRAINS_MAX {
        let voters = removal::agree_without(cluster, node)?;
        voters.map_err(Error::precondition)?;
        writers_settled(cluster, NodeId(node)).await?;
        let drained = drain::drain(cluster, NodeId(node)).await?;
        if drained.is_err() && !request.discard {
            unshared::check(cluster, NodeId(node)).await.map_err(Error::precondition)?;
        }
        // Epoch 0 removes a node that cannot be drained under any membership.
        let epoch = *drained.as_ref().unwrap_or(&0);
        let command = Command::RemoveNode(v1::RemoveNode { node, epoch });
        match control::propose(&cluster.control, command).await {
            Ok(_) => {
                voters_without(cluster, node).await?;
                return Ok(drained.err().unwrap_or_default());
            }
            Err(CommandError::Refused(ControlRefusal::RosterChanged)) => {
                roster_after(cluster, epoch).await?;
            }
            Err(CommandError::Refused(ControlRefusal::NodeUnknown)) => {
                let message = format!("there is no node {node} in the cluster");
                return Err(Error::not_found(message));
            }
            Err(error) => return Err(error.into()),
        }
    }
    Err(CommandError::Refused(ControlRefusal::RosterChanged).into())
}

/// Before a writer's removal, waits until the control plane accepts another change of the writers.
async fn writers_settled(cluster: &Cluster, node: NodeId) -> Result<(), Error> {
    let settled = cluster.core.until(|own| {
        own.control().can_change_writers() || own.control().writers().all(|it| it.node != node)
    });
    let why = "a majority of the writers must first catch up after the last change of the writers";
    Ok(tokio::time::timeout(GO_ON_WITHIN, settled).await.map_err(|_| Error::unavailable(why))??)
}

/// Waits until the voters can agree without a node that was removed: before, it must not be
/// stopped.
async fn voters_without(cluster: &Cluster, node: u32) -> Result<(), Error> {
    let without = tokio::time::timeout(GO_ON_WITHIN, cluster.control.until_without(node));
    without.await.map_err(|_| {
        Error::unavailable(format!(
            "node {node} is removed, but the voters have not gone on without it yet: leave it \
                 running, and ask again"
        ))
    })
}

/// Waits until this node knows a newer roster than this one.
async fn roster_after(cluster: &Cluster, epoch: u64) -> Result<(), Error> {
    let newer = cluster.core.until(|own| own.control().shared_epoch() > epoch);
    match tokio::time::timeout(control::PROPOSE_WITHIN, newer).await {
        Ok(result) => result.map_err(Error::from),
        Err(_) => Err(Error::unavailable("this node has not received the latest membership")),
    }
}
