//! How a node comes to be: by starting a cluster, by joining one, or by having been there before.
//!
//! **Invariants.** A directory that is a node's stays that node's, whatever flags say: `--init` and
//! `--join` are for empty directories. A joining node believes nobody before it has seen the CA
//! that its token names. Private keys are made here and never leave.
//!
//! **Must not know:** how a running node works.

mod founding;
pub mod seeded;
pub(crate) mod writer_proof;

use std::{sync::Arc, time::Duration};

use identity::FEATURE_LEVEL;
use model::Secret;
use rpc::{
    client::{ServerName, Target, Trust, connect},
    tls::{Identity, certificate_hash},
    v1::join_client::JoinClient,
};
use store::{Store, StoreIdentity};
use thiserror::Error;
use tonic::Request;
use wire::v1;

use self::founding::Obstacle;
use crate::{
    config::{Config, Role},
    crypto::{
        chain::Lineage,
        kek::{Keks, SourceError},
        pki::{self, Authority, KeyEncryptionKey, NodeKey},
    },
    engine::{
        data_dir::{self, DataDirError, LocalNode},
        snapshots::{self, Preloaded},
    },
    runtime::{clock, random},
};

/// How long a member may take to admit this node.
const JOIN_WITHIN: Duration = Duration::from_secs(30);
/// The first node's number.
const FIRST_NODE: u32 = 1;

/// Why a node does not come to be.
#[derive(Debug, Error)]
pub enum BootstrapError {
    /// The data directory.
    #[error(transparent)]
    Home(#[from] DataDirError),
    /// The store in it.
    #[error("the store in the data directory: {}", .0.with_causes())]
    Store(#[from] store::Error),
    /// Keys and certificates.
    #[error(transparent)]
    Pki(#[from] pki::Error),
    /// The source of the key-encryption key.
    #[error(transparent)]
    Kek(#[from] SourceError),
    /// An empty directory, and nothing said of what it shall be.
    #[error(
        "`{0}` is empty: start a new cluster with `init`, join one with `join` and a token, \
         or set `bootstrap.seeds`"
    )]
    Nothing(String),
    /// A read replica has an empty directory and no cluster to join.
    #[error("`{0}` is empty: a read replica needs `join.addresses` and a join token")]
    NothingToJoin(String),
    /// The bootstrap secret is unreadable or too short.
    #[error("cannot use the bootstrap secret in `{0}`: {1}")]
    SecretFile(String, String),
    /// To join, a token is needed.
    #[error("a join token is needed: `writ token create` makes one; set WRIT_JOIN_TOKEN")]
    NoToken,
    /// The token does not name the CA, and nothing else does.
    #[error(
        "the join token is incomplete: use one from `writ token create`, or set join.ca_fingerprint"
    )]
    NoFingerprint,
    /// `init` would found a cluster in the archive of another.
    #[error("this node founds no cluster: {0}")]
    ArchiveInUse(String),
    /// No member admitted it.
    #[error("no member admits this node: {0}")]
    NotAdmitted(String),
    /// What a member answered cannot be.
    #[error("the member's answer is malformed: {0}")]
    Answer(String),
}

/// A node that is ready to run.
pub struct Ready {
    /// Who it is.
    pub home: LocalNode,
    /// Its store, open.
    pub store: Store,
    /// The snapshot that it starts from.
    pub ahead: Preloaded,
    /// The key-encryption key, at writers.
    pub kek: Option<Arc<Keks>>,
    /// For a cluster's first node: what its cluster begins with. The home is to be saved after
    /// that.
    pub init: Option<v1::InitCluster>,
}

/// Refuses a directory that is another node's. Changes nothing.
///
/// # Errors
/// When it is, or cannot be read.
pub fn check(config: &Config) -> Result<(), BootstrapError> {
    if let Some(home) = LocalNode::load(&config.data_dir)? {
        home.check(&config.data_dir, config.node.role, &config.node.region)?;
    }
    Ok(())
}

/// Finds out, or makes, who this node is. Blocks on the disk.
///
/// # Errors
/// When the directory is not this node's, or no cluster wants it.
pub async fn prepare(config: &Config) -> Result<Ready, BootstrapError> {
    let kek = Keks::load(config)?;
    let directory = &config.data_dir;
    data_dir::create_dir(directory)?;
    if let Some(home) = LocalNode::load(directory)? {
        home.check(directory, config.node.role, &config.node.region)?;
        let opened = snapshots::open(&data_dir::store_dir(directory), &store_identity(&home));
        let (store, ahead) = opened?;
        return Ok(Ready { home, store, ahead, kek, init: None });
    }
    if !config.join.addresses.is_empty() {
        return create(config, join(config, kek.as_deref()).await?, kek, None);
    }
    if config.node.role == Role::Replica {
        return Err(BootstrapError::NothingToJoin(directory.display().to_string()));
    }
    match (config.init, kek) {
        (true, Some(kek)) => {
            match founding::check_archive(config, &kek.newest()).await {
                Ok(()) => {}
                Err(used @ Obstacle::Used(_)) => {
                    return Err(BootstrapError::ArchiveInUse(used.to_string()));
                }
                // `init` is an order to found, so only evidence overrules it.
                Err(error @ Obstacle::Unreadable(_)) => {
                    tracing::warn!(%error, "founding a cluster")
                }
            }
            let (home, init) = init(config, &kek.newest())?;
            create(config, home, Some(kek), Some(init))
        }
        (true, None) | (false, _) => Err(BootstrapError::Nothing(directory.display().to_string())),
    }
}

/// Creates the store. A founder saves its identity later, once Raft has committed `init`.
fn create(
    config: &Config,
    home: LocalNode,
    kek: Option<Arc<Keks>>,
    init: Option<v1::InitCluster>,
) -> Result<Ready, BootstrapError> {
    let store = Store::create(&data_dir::store_dir(&config.data_dir), store_identity(&home))?;
    if init.is_none() {
        home.save(&config.data_dir)?;
    }
    Ok(Ready { home, store, ahead: None, kek, init })
}

pub(crate) fn store_identity(home: &LocalNode) -> StoreIdentity {
    StoreIdentity { cluster_id: home.cluster_id.clone(), node_id: home.node }
}

/// A new cluster: its id, its CA, its keys and its first node.
fn init(
    config: &Config,
    kek: &KeyEncryptionKey,
) -> Result<(LocalNode, v1::InitCluster), BootstrapError> {
    let now = clock::wall();
    let cluster_id = random::uuid();
    let authority = Authority::create(&cluster_id, now)?;
    let key = NodeKey::create()?;
    let lifetime_s = config.cluster.certificate_lifetime_s;
    let terms = pki::Terms { role: node::Role::Writer, lifetime_s, replica_names: &[] };
    let request = key.request_for(&config.host_names())?;
    let certificate = authority.issue(&request, FIRST_NODE, &cluster_id, now, terms)?;
    let data_key = kek.seal_data_key(&cluster_id, 1, &Secret::new(random::bytes()));
    let first_node = v1::RosterEntry {
        node: FIRST_NODE,
        role: config.node.role.to_wire().into(),
        state: v1::NodeState::Active.into(),
        region: config.node.region.clone(),
        grpc_address: config.grpc_address(),
        aws_address: config.aws_address(),
        certificate: pki::fingerprint(&certificate)?.as_str().to_owned(),
        feature_level: FEATURE_LEVEL,
        ..v1::RosterEntry::default()
    };
    let init = v1::InitCluster {
        cluster_id: cluster_id.clone(),
        key_ring: Some(v1::KeyRing {
            data_keys: vec![data_key],
            token_mac_key: random::bytes::<32>().to_vec(),
            current: 1,
        }),
        ca_certificate: authority.certificate().to_vec(),
        ca_key: Some(kek.seal_authority(&cluster_id, &authority)),
        first_node: Some(first_node.clone()),
        profile: Some(config.profile.message()),
    };
    let home = LocalNode {
        cluster_id,
        node: FIRST_NODE,
        role: config.node.role,
        region: config.node.region.clone(),
        feature_level: FEATURE_LEVEL,
        is_newcomer: false,
        leaving: None,
        identity: key.identity(&certificate, authority.certificate()),
        ca_pem: pki::to_pem(authority.certificate()),
        first_roster: vec![first_node],
    };
    Ok((home, init))
}

/// Joins with the configured token.
async fn join(config: &Config, keks: Option<&Keks>) -> Result<LocalNode, BootstrapError> {
    let token = config.join.token.as_ref().ok_or(BootstrapError::NoToken)?;
    let ca_hash = ca_hash(token.expose(), config.join.ca_fingerprint.as_deref())?;
    let add_token = |request: &mut v1::JoinRequest| {
        request.token = token.expose().trim().into();
        if let Some(keks) = keks {
            writer_proof::add(request, keks);
        }
    };
    join_through(config, &config.join.addresses, &ca_hash, add_token).await
}

/// Asks each member in turn to admit this node. `authenticate` adds a token or a proof.
async fn join_through(
    config: &Config,
    members: &[String],
    ca_hash: &str,
    authenticate: impl FnOnce(&mut v1::JoinRequest),
) -> Result<LocalNode, BootstrapError> {
    let key = NodeKey::create()?;
    let mut request = v1::JoinRequest {
        role: config.node.role.to_wire().into(),
        region: config.node.region.clone(),
        grpc_address: config.grpc_address(),
        aws_address: config.aws_address(),
        certificate_request: key.request_for(&config.host_names())?,
        feature_level: FEATURE_LEVEL,
        ..Default::default()
    };
    authenticate(&mut request);
    let mut failures = Vec::new();
    for address in members {
        match ask(address, ca_hash, &request).await {
            Ok(reply) => return admitted(config, &key, ca_hash, reply),
            Err(why) => failures.push(format!("{address}: {why}")),
        }
    }
    Err(BootstrapError::NotAdmitted(failures.join("; ")))
}

/// Returns the CA's hash: the configured one, or else the token's second part if that is whole.
fn ca_hash(token: &str, configured: Option<&str>) -> Result<String, BootstrapError> {
    const CA_HASH_DIGITS: usize = 64;
    let of_token = token.trim().split_once('.').map(|(_, hash)| hash);
    let of_token = of_token.filter(|hash| hash.len() == CA_HASH_DIGITS);
    let hash = configured.or(of_token).filter(|hash| !hash.is_empty());
    hash.map(str::to_ascii_lowercase).ok_or(BootstrapError::NoFingerprint)
}

async fn ask(
    address: &str,
    ca_hash: &str,
    message: &v1::JoinRequest,
) -> Result<v1::JoinReply, String> {
    let target = Target {
        address: address.to_owned(),
        trust: Trust::CaHash(ca_hash.to_owned()),
        // A replica that answered could list itself as a writer, and then get any signing key.
        name: ServerName::AnyWriter,
        identity: None,
    };
    let channel =
        connect(&target).await.map_err(|error| format!("cannot reach a writer: {error}"))?;
    let mut request = Request::new(message.clone());
    request.set_timeout(JOIN_WITHIN);
    let reply = JoinClient::new(channel).join(request).await;
    reply.map(tonic::Response::into_inner).map_err(|status| status.message().to_owned())
}

fn admitted(
    config: &Config,
    key: &NodeKey,
    ca_hash: &str,
    reply: v1::JoinReply,
) -> Result<LocalNode, BootstrapError> {
    let v1::JoinReply { cluster_id, node, certificate, ca_certificate, roster, ca_history } = reply;
    let lineage = Lineage { current: &ca_certificate, history: ca_history.as_ref() };
    if !lineage.issuers().any(|ca| certificate_hash(ca) == ca_hash) {
        return Err(BootstrapError::Answer("the CA certificate does not match".to_owned()));
    }
    pki::fingerprint(&certificate)?;
    Ok(LocalNode {
        cluster_id,
        node,
        role: config.node.role,
        region: config.node.region.clone(),
        feature_level: FEATURE_LEVEL,
        is_newcomer: true,
        leaving: None,
        identity: Identity { chain_pem: lineage.chain_pem(&certificate), key_pem: key.to_pem() },
        ca_pem: lineage.ca_pem(),
        first_roster: roster,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_empty_replica_is_told_to_join() {
        let directory = tempfile::tempdir().unwrap();
        let mut config = Config { data_dir: directory.path().join("data"), ..Config::default() };
        config.node.role = Role::Replica;
        let error = prepare(&config).await.err().unwrap().to_string();
        assert!(error.contains("`join.addresses`") && !error.contains("`init`"), "{error}");
    }

    #[test]
    fn the_token_names_the_ca_unless_the_configuration_does() {
        let token = format!("writ-join-x.{}", "AB".repeat(32));
        assert_eq!(ca_hash(&token, None).unwrap(), "ab".repeat(32));
        let truncated = ca_hash(&token[..token.len() - 1], None).unwrap_err();
        assert!(truncated.to_string().contains("the join token is incomplete"));
        assert_eq!(ca_hash("writ-join-x.ab\n", Some("cd")).unwrap(), "cd");
        assert!(ca_hash("writ-join-x", None).is_err());
        assert!(ca_hash("writ-join-x.", None).is_err());
    }
}
