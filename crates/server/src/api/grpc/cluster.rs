//! `Cluster`: its state, and what changes it.
//!
//! **Invariants.** A join token is known to the cluster by its hash only; the token itself is
//! shown once. An account is given a root key while nothing was ever written to it, and not
//! again: a call that ended between the two steps of `CreateAccount` is made again to end it.
//!
//! **Must not know:** how Raft agrees.

use std::{fmt::Write as _, sync::Arc, time::Duration};

use crdt::NodeId;
use identity::NewAccessKey;
use model::AccountId;
use node::{
    Answer, DigestState, Node, NodeState, NodeStatus, Refusal, RosterEntry, control::TokenHash,
};
use rpc::v1::cluster_server::Cluster;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};
use tonic::{Request, Response, Status};
use wire::{
    transaction::encode_vector,
    v1::{self, ControlRefusal, control_command::Command},
};

use super::{Concern, Guard, authorize, changes::recorded, counted, node_report, stopping, who};
use crate::{
    cluster::{
        bootstrap::writer_proof,
        control::{self, CommandError},
        membership::{drain, removal},
    },
    crypto::{chain::Lineage, server_certificate::ServerCertificate},
    runtime::{clock, random},
};

/// How long a join token is good for unless its maker says.
const TOKEN_VALID_MS: u64 = 3_600_000;
/// The longest that it may be good for.
const TOKEN_VALID_MS_MAX: u64 = 7 * 24 * 3_600_000;
/// How often a node is drained anew because others came, went or moved meanwhile.
const DRAINS_MAX: usize = 5;
/// How long the voters may take to go on without a node that was removed.
const GO_ON_WITHIN: Duration = Duration::from_secs(5);
/// What every join token begins with, so that people and scanners know one.
pub(super) const TOKEN_PREFIX: &str = "writ-join-";

/// The service.
pub struct Clusters {
    guard: Arc<Guard>,
    /// The certificate of the AWS listener, for the node report.
    tls: Option<Arc<ServerCertificate>>,
}

impl Clusters {
    /// Returns the service.
    pub fn new(guard: Arc<Guard>, tls: Option<Arc<ServerCertificate>>) -> Self {
        Self { guard, tls }
    }

    /// Records a change, then refuses who may not make it, or makes it.
    async fn change<M, T, F>(
        &self,
        request: Request<M>,
        name: &'static str,
        parameters: Value,
        change: impl FnOnce(Self, M, String) -> F + Send + 'static,
    ) -> Result<T, Status>
    where
        M: Send + 'static,
        T: Send + 'static,
        F: Future<Output = Result<T, Status>> + Send + 'static,
    {
        let who = who(&self.guard, &request)?;
        let message = request.into_inner();
        let tls = self.tls.clone();
        let change = move |guard: Arc<Guard>, who, request_id| async move {
            authorize(&guard, &who, &format!("writ:{name}"), Concern::Cluster).await?;
            change(Self { guard, tls }, message, request_id).await
        };
        recorded(&self.guard, who, name, parameters, change).await
    }

    fn status(&self) -> Result<v1::GetStatusReply, Status> {
        let core = &self.guard.cluster.core;
        let nodes = core.peek(|node| node.status(core.now())).map_err(stopping)?;
        let raft = self.guard.cluster.control.metrics();
        Ok(v1::GetStatusReply {
            cluster_id: self.guard.cluster.local.cluster_id.clone(),
            node: self.guard.cluster.local.node,
            leader: raft.leader.unwrap_or_default(),
            term: raft.term,
            control_plane_stalled: self.guard.cluster.control.is_stalled(),
            nodes: nodes.into_iter().map(node_status).collect(),
        })
    }

    async fn join_token(
        &self,
        request: v1::CreateJoinTokenRequest,
    ) -> Result<v1::CreateJoinTokenReply, Status> {
        let role = request.role();
        if role == v1::Role::Unspecified {
            return Err(Status::invalid_argument("a role is writer or replica"));
        }
        let valid_ms = match request.valid_ms {
            0 => TOKEN_VALID_MS,
            ms => ms.min(TOKEN_VALID_MS_MAX),
        };
        let level = self.guard.cluster.rules().0.feature_level();
        let mark = if level >= writer_proof::FEATURE_LEVEL { writer_proof::TOKEN_MARK } else { "" };
        let secret = format!("{mark}{}", hex(&random::bytes::<32>()));
        let create = v1::CreateJoinToken {
            hash: token_hash(&secret).to_vec(),
            role: role.into(),
            expires_ms: clock::wall().plus_ms(valid_ms).ms(),
        };
        self.propose(Command::CreateJoinToken(create)).await?;
        let ca = self.guard.cluster.core.peek(|node| Lineage::of(node.control()).pinned().to_vec());
        let fingerprint = rpc::tls::certificate_hash(&ca.map_err(stopping)?);
        Ok(v1::CreateJoinTokenReply { token: format!("{TOKEN_PREFIX}{secret}.{fingerprint}") })
    }

    async fn account(
        &self,
        request: v1::CreateAccountRequest,
        request_id: String,
    ) -> Result<v1::CreateAccountReply, Status> {
        let account: AccountId = request
            .account_id
            .parse()
            .map_err(|_| Status::invalid_argument("an account id has twelve digits"))?;
        let create =
            v1::CreateAccount { account: account.number(), created_ms: clock::wall().ms() };
        self.check_writer()?;
        let proposed =
            control::propose(&self.guard.cluster.control, Command::CreateAccount(create))
                .await
                .map(drop);
        let made = made(proposed)?;
        self.known(account).await?;
        if made == Made::Before
            && !self.guard.cluster.core.peek(Node::is_level).map_err(stopping)?
        {
            let message = "the account exists, and whether it has a key is known only when all \
                           writers are connected and this node has caught up with them";
            return Err(Status::unavailable(message));
        }
        let written =
            self.guard.cluster.core.root_key(account, request_id).await.map_err(stopping)?;
        let Answer { reply: NewAccessKey { id, secret, .. }, token, lsn: _ } =
            written.map_err(|refusal| root_key_status(&refusal))?;
        Ok(v1::CreateAccountReply {
            access_key_id: id.to_string(),
            secret_access_key: secret.expose().clone(),
            consistency_token: token,
        })
    }

    /// Waits until the node knows an account that Raft has agreed on.
    async fn known(&self, account: AccountId) -> Result<(), Status> {
        let mut changes = self.guard.cluster.core.changes();
        let known = async {
            let knows =
                || self.guard.cluster.core.peek(|node| node.accounts().0.contains_key(&account));
            while !knows()? {
                changes.changed().await?;
            }
            Ok(())
        };
        match tokio::time::timeout(control::PROPOSE_WITHIN, known).await {
            Ok(result) => result.map_err(stopping),
            Err(_) => Err(Status::unavailable("the account did not arrive at this node in time")),
        }
    }

    async fn remove(&self, node: u32) -> Result<v1::RemoveNodeReply, Status> {
        self.check_writer()?;
        let look = |own: &Node| {
            let is_removed = |entry: &RosterEntry| entry.state == NodeState::Removed;
            let is_removed = own.control().node(NodeId(node)).is_some_and(is_removed);
            let mut writers = own.control().writers();
            (writers.any(|entry| entry.node.0 != node), is_removed)
        };
        let (has_others, is_removed) = self.guard.cluster.core.peek(look).map_err(stopping)?;
        if self.guard.cluster.local.node == node && has_others {
            // It would not be told when the others can do without it.
            let message = format!("node {node} does not remove itself: ask another writer");
            return Err(Status::failed_precondition(message));
        }
        if is_removed {
            self.voters_without(node).await?;
            return Ok(v1::RemoveNodeReply::default());
        }
        for _ in 0..DRAINS_MAX {
            let voters = removal::agree_without(&self.guard.cluster, node).map_err(stopping)?;
            voters.map_err(Status::failed_precondition)?;
            let drained =
                drain::drain(&self.guard.cluster, NodeId(node)).await.map_err(stopping)?;
            // Who cannot be drained is removed whatever the others have.
            let epoch = *drained.as_ref().unwrap_or(&0);
            let command = Command::RemoveNode(v1::RemoveNode { node, epoch });
            match control::propose(&self.guard.cluster.control, command).await {
                Ok(_) => {
                    self.voters_without(node).await?;
                    let not_drained = drained.err().unwrap_or_default();
                    return Ok(v1::RemoveNodeReply { not_drained });
                }
                Err(CommandError::Refused(ControlRefusal::RosterChanged)) => {
                    self.roster_after(epoch).await?;
                }
                Err(CommandError::Refused(ControlRefusal::NodeUnknown)) => {
                    let message = format!("there is no node {node} in the cluster");
                    return Err(Status::not_found(message));
                }
                Err(error) => return Err(command_status(&error)),
            }
        }
        Err(command_status(&CommandError::Refused(ControlRefusal::RosterChanged)))
    }

    /// Waits until the voters can agree without a node that was removed: before, it must not be
    /// stopped.
    async fn voters_without(&self, node: u32) -> Result<(), Status> {
        let without =
            tokio::time::timeout(GO_ON_WITHIN, self.guard.cluster.control.until_without(node));
        without.await.map_err(|_| {
            Status::unavailable(format!(
                "node {node} is removed, but the voters have not gone on without it yet: leave it \
                 running, and ask again"
            ))
        })
    }

    /// Waits until this node knows a newer roster than this one.
    async fn roster_after(&self, epoch: u64) -> Result<(), Status> {
        let newer = self.guard.cluster.core.until(|own| own.control().epoch() > epoch);
        match tokio::time::timeout(control::PROPOSE_WITHIN, newer).await {
            Ok(result) => result.map_err(stopping),
            Err(_) => Err(Status::unavailable("this node has not received the latest membership")),
        }
    }

    /// A replica's proposal would be refused by the leader: better told at once, and by whom.
    fn check_writer(&self) -> Result<(), Status> {
        if self.guard.cluster.local.role == crate::config::Role::Writer {
            return Ok(());
        }
        Err(Status::failed_precondition("a read replica cannot change the cluster: ask a writer"))
    }

    async fn propose(&self, command: Command) -> Result<(), Status> {
        self.check_writer()?;
        let proposed = control::propose(&self.guard.cluster.control, command).await;
        proposed.map(drop).map_err(|error| command_status(&error))
    }
}

/// When an account was made.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Made {
    Now,
    /// By an earlier call, which may have ended before the account had its root key.
    Before,
}

fn made(proposed: Result<(), CommandError>) -> Result<Made, Status> {
    match proposed {
        Ok(()) => Ok(Made::Now),
        Err(CommandError::Refused(ControlRefusal::AccountExists)) => Ok(Made::Before),
        Err(error) => Err(command_status(&error)),
    }
}

fn root_key_status(refusal: &Refusal) -> Status {
    match refusal {
        Refusal::AccountInUse(_) => Status::already_exists(refusal.to_string()),
        Refusal::Identity(_)
        | Refusal::NotAWriter { .. }
        | Refusal::NotReady
        | Refusal::Leaving
        | Refusal::Removed
        | Refusal::CutOff
        | Refusal::FeatureLevel
        | Refusal::TooLarge
        | Refusal::NoAccount(_) => Status::failed_precondition(refusal.to_string()),
    }
}

/// A refused command as a status.
pub(super) fn command_status(error: &CommandError) -> Status {
    let text = error.to_string();
    match error {
        CommandError::Refused(ControlRefusal::NodeUnknown | ControlRefusal::AccountUnknown) => {
            Status::not_found(text)
        }
        CommandError::Refused(ControlRefusal::AccountExists) => Status::already_exists(text),
        CommandError::Refused(
            ControlRefusal::TokenUnknown | ControlRefusal::TokenExpired | ControlRefusal::TokenRole,
        ) => Status::permission_denied(text),
        CommandError::Refused(_) => Status::failed_precondition(text),
        CommandError::Unanswered(_) => Status::unavailable(text),
    }
}

/// By what the cluster knows a token.
pub(super) fn token_hash(secret: &str) -> TokenHash {
    Sha256::digest(secret.as_bytes()).into()
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().fold(String::with_capacity(2 * bytes.len()), |mut hex, byte| {
        write!(hex, "{byte:02x}").expect("a String takes any text");
        hex
    })
}

fn node_status(status: NodeStatus) -> v1::NodeStatus {
    let NodeStatus { entry, connected, visible, durable, heard_ms, lag, digest } = status;
    let digest = match digest {
        DigestState::Unknown => v1::node_status::DigestState::Unknown,
        DigestState::Equal => v1::node_status::DigestState::Equal,
        DigestState::Different => v1::node_status::DigestState::Different,
    };
    v1::NodeStatus {
        entry: Some(entry.to_message()),
        connected,
        visible: Some(encode_vector(&visible)),
        durable: Some(encode_vector(&durable)),
        heard_ms,
        lag,
        digest: digest.into(),
    }
}

#[tonic::async_trait]
impl Cluster for Clusters {
    async fn get_status(
        &self,
        request: Request<v1::GetStatusRequest>,
    ) -> Result<Response<v1::GetStatusReply>, Status> {
        counted(&self.guard, "GetStatus", async {
            let who = who(&self.guard, &request)?;
            authorize(&self.guard, &who, "writ:GetClusterStatus", Concern::Cluster).await?;
            self.guard.cluster.survey().await.map_err(stopping)?;
            self.status()
        })
        .await
    }

    async fn get_node_report(
        &self,
        request: Request<v1::GetNodeReportRequest>,
    ) -> Result<Response<v1::GetNodeReportReply>, Status> {
        counted(&self.guard, "GetNodeReport", async {
            let who = who(&self.guard, &request)?;
            authorize(&self.guard, &who, "writ:GetClusterStatus", Concern::Cluster).await?;
            node_report::build(&self.guard.cluster, self.tls.as_deref()).await
        })
        .await
    }

    async fn create_join_token(
        &self,
        request: Request<v1::CreateJoinTokenRequest>,
    ) -> Result<Response<v1::CreateJoinTokenReply>, Status> {
        counted(&self.guard, "CreateJoinToken", async {
            let v1::CreateJoinTokenRequest { role: _, valid_ms } = *request.get_ref();
            let role = request.get_ref().role().as_str_name();
            let parameters = json!({ "role": role, "validMs": valid_ms });
            let change = |this: Self, message, _| async move { this.join_token(message).await };
            self.change(request, "CreateJoinToken", parameters, change).await
        })
        .await
    }

    async fn create_account(
        &self,
        request: Request<v1::CreateAccountRequest>,
    ) -> Result<Response<v1::CreateAccountReply>, Status> {
        counted(&self.guard, "CreateAccount", async {
            let parameters = json!({ "accountId": request.get_ref().account_id });
            let change = |this: Self, message, id| async move { this.account(message, id).await };
            self.change(request, "CreateAccount", parameters, change).await
        })
        .await
    }

    async fn remove_node(
        &self,
        request: Request<v1::RemoveNodeRequest>,
    ) -> Result<Response<v1::RemoveNodeReply>, Status> {
        counted(&self.guard, "RemoveNode", async {
            let v1::RemoveNodeRequest { node } = *request.get_ref();
            let change = move |this: Self, _, _| async move { this.remove(node).await };
            self.change(request, "RemoveNode", json!({ "node": node }), change).await
        })
        .await
    }
}
