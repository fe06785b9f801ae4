//! Connections to the cluster's nodes, with signed calls.
//!
//! **Invariants.** A node is verified by the context's CA before anything is sent. A node that
//! cannot be reached, does not answer in time or does not serve is passed over for the next. That
//! happens before a change is sent: a change is repeated only if the node refused it for its rate
//! limit.
//!
//! **Must not know:** what is called.

use std::{collections::BTreeSet, time::Duration};

use rpc::{
    client::{ServerName, Target, Trust},
    sigv4::{Signed, Signer},
    v1::cluster_client::ClusterClient,
};
use tokio::time::timeout;
use tonic::{
    Request, Status, body::Body, client::GrpcService, codegen::StdError, transport::Channel,
};
use tonic_health::pb::{
    HealthCheckRequest, health_check_response::ServingStatus, health_client::HealthClient,
};
use wire::v1::{GetStatusReply, GetStatusRequest, NodeState, Role, RosterEntry};

use crate::{
    Common, Environment,
    context::{Context, ContextNode},
    credentials::Credentials,
    dial::{authority, dial},
    exit::{Error, Exit, is_unavailable, none_answered},
};

/// How long a call may take that does not wait for anything.
pub const CALL_WITHIN: Duration = Duration::from_secs(15);

/// The time in which a node must say that it serves, while there are others to try.
const HEALTH_WITHIN: Duration = Duration::from_secs(2);

/// The time in which a node must give its view of the cluster, while there are others to try.
pub const STATUS_WITHIN: Duration = Duration::from_secs(5);

/// Connections to try at one endpoint. A load balancer may pick another node for each.
const ENDPOINT_DIALS: usize = 4;

/// A connection whose calls are signed.
pub type Connection = Signed<Channel>;

/// Which nodes a command would rather ask.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Prefer {
    /// Who accepts writes; replicas are not asked at all.
    Writers,
    /// Who serves checks from memory; writers if there is none.
    Replicas,
}

/// The context and the credentials of this run.
pub struct Session {
    pub(crate) context: Context,
    credentials: Credentials,
    region: String,
    avoided: Option<u32>,
}

impl Session {
    /// Loads the context that the environment selects, and finds credentials.
    pub fn new(environment: &Environment) -> Result<Self, Error> {
        Self::with_context(Context::load(environment)?, environment)
    }

    /// Finds credentials for the given context.
    pub fn with_context(context: Context, environment: &Environment) -> Result<Self, Error> {
        let credentials = Credentials::find(environment, &context)?;
        let region = ["AWS_REGION", "AWS_DEFAULT_REGION"].map(|name| environment.get(name));
        let region = region.into_iter().flatten().next().unwrap_or("us-east-1").to_owned();
        Ok(Self { context, credentials, region, avoided: None })
    }

    /// The addresses to ask, in order.
    pub fn addresses(&self, common: &Common, prefer: Prefer) -> Vec<String> {
        match &common.endpoint {
            Some(endpoint) => vec![authority(endpoint)],
            None => order(&self.context.endpoints, &self.context.nodes, prefer),
        }
    }

    /// Returns the nodes that the context lists.
    pub fn known_nodes(&self) -> &[ContextNode] {
        &self.context.nodes
    }

    /// Whether the context's nodes are only a record of an earlier roster.
    pub fn follows_roster(&self) -> bool {
        !self.context.endpoints.is_empty()
    }

    /// Returns a session that connects to `node` only if it reaches no other writer.
    pub fn without(mut self, node: u32) -> Self {
        self.context.nodes.sort_by_key(|known| known.id == node);
        let last = self.context.nodes.last().filter(|known| known.id == node);
        self.context
            .endpoints
            .sort_by_key(|address| last.is_some_and(|known| known.grpc == *address));
        Self { avoided: Some(node), ..self }
    }

    /// Connects to the first suitable node that serves. If none does, it returns the first
    /// connection to a node that answered, so that the command shows that node's refusal.
    pub async fn connect_any(&self, common: &Common, prefer: Prefer) -> Result<Connection, Error> {
        let addresses = self.addresses(common, prefer);
        let must_identify = self.follows_roster() || self.avoided.is_some();
        if must_identify && prefer == Prefer::Writers && common.endpoint.is_none() {
            return self.find_writer(addresses).await;
        }
        let (mut fallback, mut silent, mut failures) = (None, None, Vec::new());
        for address in &addresses {
            match self.connect(address).await {
                Ok(connection) if addresses.len() == 1 => return Ok(connection),
                Ok(connection) => match health(connection.clone()).await {
                    Health::Serving => return Ok(connection),
                    Health::Unfit => fallback = fallback.or(Some(connection)),
                    Health::Silent => silent = silent.or(Some(connection)),
                },
                Err(error) => failures.push(error),
            }
        }
        fallback.or(silent).ok_or_else(|| none_answered(&failures))
    }

    /// Repeats a read at each node, replicas first, until one is available for it. A healthy
    /// replica can still lack a token's writes, or a writer that verifies the signature.
    pub async fn read_any<T>(
        &self,
        common: &Common,
        mut read: impl AsyncFnMut(Connection) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let (mut refusal, mut failures) = (None, Vec::new());
        for address in self.addresses(common, Prefer::Replicas) {
            match self.connect(&address).await {
                Ok(connection) => match read(connection).await {
                    Err(error) if error.exit() == Exit::Unavailable => {
                        refusal = refusal.or(Some(error))
                    }
                    answer => return answer,
                },
                Err(error) => failures.push(error),
            }
        }
        Err(refusal.unwrap_or_else(|| none_answered(&failures)))
    }

    /// Asks each address for its node's id and role, which change when a node is replaced. If no
    /// writer is known to serve, returns the connection whose refusal says most.
    async fn find_writer(&self, mut addresses: Vec<String>) -> Result<Connection, Error> {
        let (mut unfit, mut fallback, mut silent) = (None, None, None);
        let (mut next, mut failures) = (0, Vec::new());
        while let Some(address) = addresses.get(next).cloned() {
            next += 1;
            let dials = if self.context.endpoints.contains(&address) { ENDPOINT_DIALS } else { 1 };
            for _ in 0..dials {
                let connected = self.connect(&address).await;
                let Ok(connection) = connected.map_err(|error| failures.push(error)) else {
                    break;
                };
                // A stalled or draining node still gives its status, so its health counts too.
                let status = timeout(STATUS_WITHIN, get_status(connection.clone()));
                let (Ok(status), serves) = tokio::join!(status, serves(connection.clone())) else {
                    silent.get_or_insert(connection);
                    break;
                };
                fallback.get_or_insert_with(|| connection.clone());
                let status = match status {
                    Ok(status) => status,
                    Err(refusal) if is_unavailable(&refusal) || self.is_replica(&address) => break,
                    // The command itself may not need `writ:GetClusterStatus`.
                    Err(_) if serves => return Ok(connection),
                    Err(_) => break,
                };
                // This node's refusal says more than that of a node that does not serve.
                if self.avoided == Some(status.node) {
                    fallback = Some(connection.clone());
                }
                let entries = status.nodes.into_iter().filter_map(|node| node.entry);
                for writer in entries.filter(|entry| self.is_suitable(entry)) {
                    if writer.node == status.node && serves {
                        return Ok(connection);
                    } else if writer.node == status.node {
                        unfit.get_or_insert_with(|| connection.clone());
                    } else if !addresses.contains(&writer.grpc_address) {
                        addresses.push(writer.grpc_address);
                    }
                }
            }
        }
        unfit.or(fallback).or(silent).ok_or_else(|| none_answered(&failures))
    }

    fn is_replica(&self, address: &str) -> bool {
        self.context.nodes.iter().any(|node| node.grpc == address && node.is_replica())
    }

    fn is_suitable(&self, entry: &RosterEntry) -> bool {
        entry.role() == Role::Writer
            && entry.state() == NodeState::Active
            && self.avoided != Some(entry.node)
    }

    /// Connects to one node.
    pub async fn connect(&self, address: &str) -> Result<Connection, Error> {
        Ok(self.sign(self.dial(address).await?, address))
    }

    pub(crate) async fn dial(&self, address: &str) -> Result<Channel, Error> {
        let target = Target {
            address: address.to_owned(),
            trust: Trust::Ca(self.context.ca_pem.clone()),
            name: ServerName::AnyNode,
            identity: None,
        };
        let known = self.addresses(&Common::default(), Prefer::Writers);
        dial(&target, &known).await
    }

    pub(crate) fn sign(&self, channel: Channel, address: &str) -> Connection {
        let Credentials { access_key_id, secret_access_key, session_token } =
            self.credentials.clone();
        let authority = address.to_owned();
        let region = self.region.clone();
        let signer = Signer { access_key_id, secret_access_key, session_token, region, authority };
        Signed::new(channel, signer)
    }
}

/// The answer of a node's health service.
#[derive(PartialEq, Eq)]
enum Health {
    Serving,
    Unfit,
    Silent,
}

/// Asks a node's health service. A release without that service counts as serving.
async fn health<S>(connection: S) -> Health
where
    S: GrpcService<Body, ResponseBody = Body, Error: Into<StdError>>,
{
    let mut health = HealthClient::new(connection);
    match timeout(HEALTH_WITHIN, health.check(HealthCheckRequest::default())).await {
        Ok(Ok(reply)) if reply.get_ref().status() == ServingStatus::Serving => Health::Serving,
        Ok(Err(refusal)) if !is_unavailable(&refusal) => Health::Serving,
        Ok(_) => Health::Unfit,
        Err(_) => Health::Silent,
    }
}

pub(crate) async fn serves<S>(connection: S) -> bool
where
    S: GrpcService<Body, ResponseBody = Body, Error: Into<StdError>>,
{
    health(connection).await == Health::Serving
}

pub(crate) fn order(endpoints: &[String], nodes: &[ContextNode], prefer: Prefer) -> Vec<String> {
    let writers = nodes.iter().filter(|node| !node.is_replica()).map(|node| &node.grpc);
    let replicas = nodes.iter().filter(|node| node.is_replica()).map(|node| &node.grpc);
    match prefer {
        Prefer::Writers => unique(endpoints.iter().chain(writers)),
        Prefer::Replicas => unique(replicas.chain(endpoints).chain(writers)),
    }
}

/// Removes repeated addresses and keeps the order.
pub fn unique<'a>(addresses: impl Iterator<Item = &'a String>) -> Vec<String> {
    let mut seen = BTreeSet::new();
    addresses.filter(|address| seen.insert(*address)).cloned().collect()
}

/// Returns the node's view of the cluster.
pub async fn get_status(connection: Connection) -> Result<GetStatusReply, Status> {
    let reply = ClusterClient::new(connection).get_status(request(GetStatusRequest {})).await?;
    Ok(reply.into_inner())
}

/// Repeats a call for up to a minute while the node's rate limit refuses it. A command that makes
/// many calls would otherwise stop at the same point in every run.
pub async fn unthrottled<T, F>(mut call: impl FnMut() -> F) -> Result<T, Error>
where
    F: Future<Output = Result<tonic::Response<T>, Status>>,
{
    let mut retries = 0..240;
    loop {
        match call().await {
            Err(status)
                if status.code() == tonic::Code::ResourceExhausted && retries.next().is_some() => {}
            result => return result.map(tonic::Response::into_inner).map_err(Error::Refused),
        }
        tokio::time::sleep(Duration::from_millis(250)).await;
    }
}

/// A request that gives up after [`CALL_WITHIN`].
pub fn request<T>(message: T) -> Request<T> {
    let mut request = Request::new(message);
    request.set_timeout(CALL_WITHIN);
    request
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn checks_go_to_replicas_first_and_the_rest_to_writers_only() {
        let node = |id: u32, role: &str| ContextNode {
            id,
            role: role.to_owned(),
            region: String::new(),
            grpc: format!("h:{id}"),
        };
        let nodes = [node(1, "writer"), node(2, "replica"), node(3, "writer")];
        assert_eq!(order(&[], &nodes, Prefer::Replicas), ["h:2", "h:1", "h:3"]);
        assert_eq!(order(&[], &nodes, Prefer::Writers), ["h:1", "h:3"]);
    }
}
