//! Connects to any member, for the commands that look at the whole cluster.

use std::path::PathBuf;

use tonic::transport::Channel;
use tower::{ServiceExt as _, util::BoxCloneService};

use crate::{
    Common, Environment, Error,
    admin::Caller,
    context::{Context, ContextNode},
    dial::authority,
    node,
    session::{Prefer, Session, order, serves},
};

/// The address of a node with the default settings.
const DEFAULT_ADDRESS: &str = "127.0.0.1:7401";

/// The way in which a command authenticates at the members.
pub struct Members(Credential);

enum Credential {
    AccessKey(Session),
    /// A node's data directory. The context, if there is one, only supplies addresses.
    Node(PathBuf, Option<Context>),
}

/// A connection to one member.
#[derive(Clone)]
pub struct Member {
    /// Makes authenticated calls.
    pub caller: Caller,
    channel: Channel,
}

impl Members {
    /// Uses the certificate in the directory `as_node`, or else the context and an access key.
    pub fn new(as_node: Option<PathBuf>, environment: &Environment) -> Result<Self, Error> {
        Ok(Self(match as_node {
            Some(directory) => Credential::Node(directory, Context::load(environment).ok()),
            None => Credential::AccessKey(Session::new(environment)?),
        }))
    }

    /// Returns the addresses to start with: writers first, and then read replicas.
    pub fn addresses(&self, common: &Common) -> Vec<String> {
        match (&common.endpoint, self.context()) {
            (Some(endpoint), _) => vec![authority(endpoint)],
            (None, Some(Context { endpoints, nodes, .. })) => {
                let all = [Prefer::Writers, Prefer::Replicas].map(|it| order(endpoints, nodes, it));
                crate::session::unique(all.iter().flatten())
            }
            (None, None) => vec![DEFAULT_ADDRESS.to_owned()],
        }
    }

    /// Returns the nodes that the context lists.
    pub fn known_nodes(&self) -> &[ContextNode] {
        self.context().map(|context| context.nodes.as_slice()).unwrap_or_default()
    }

    /// Connects to one member.
    pub async fn connect(&self, address: &str) -> Result<Member, Error> {
        match &self.0 {
            Credential::AccessKey(session) => {
                let channel = session.dial(address).await?;
                let caller = BoxCloneService::new(session.sign(channel.clone(), address));
                Ok(Member { caller, channel })
            }
            Credential::Node(directory, _) => {
                let channel = node::connect(directory, address).await?;
                let caller = BoxCloneService::new(channel.clone().map_err(Into::into));
                Ok(Member { caller, channel })
            }
        }
    }

    fn context(&self) -> Option<&Context> {
        match &self.0 {
            Credential::AccessKey(session) => Some(&session.context),
            Credential::Node(_, context) => context.as_ref(),
        }
    }
}

impl Member {
    /// Whether the node says that it answers checks. The question needs no credential, so a replica
    /// that cannot verify a signature answers it too.
    pub async fn answers_checks(&self) -> bool {
        serves(self.channel.clone()).await
    }
}
