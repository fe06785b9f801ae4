//! What every request handler needs: the node, the control plane, who this node is.
//!
//! **Invariants.** A certificate is a node's only while the roster says so, but for Raft, which
//! lets go of a node by itself and hears whom other members know (`vouched`); before the roster has
//! come, the one that was given when this node joined counts.
//!
//! **Must not know:** the protocols.

use std::sync::Arc;

use crdt::NodeId;
use identity::{Caller, Ctx, RequestContext};
use model::Timestamp;
use node::{Node, NodeState, RosterEntry};
use rpc::{
    client::{ServerName, Target, Trust},
    peer::Fingerprint,
};
use wire::v1::ControlCommand;

use crate::{
    audit::Audit,
    authn::{oidc::Verifier, throttle::Throttle},
    authz::policy_cache::PolicyCache,
    cluster::{
        control::{self, Rules},
        membership::{drain::Leaving, peer_reported::PeerReported},
        raft::{self, ControlPlane, Peers},
        read_barrier::ReadBarrier,
        writer_client::WriterClient,
    },
    crypto::pki::KeyEncryptionKey,
    engine::{
        data_dir::LocalNode,
        handle::{Core, Stopping},
    },
    runtime::random,
    usage::{credential_reports::ReportCache, key_uses::KeyUses, service_uses::ServiceUses},
};

/// The parts of a running server.
pub struct App {
    /// The node.
    pub core: Core,
    /// Raft.
    pub control: Arc<ControlPlane<Rules>>,
    /// Who this node is.
    pub home: LocalNode,
    /// Whether it was to be removed.
    pub leaving: Leaving,
    /// The key-encryption key, at writers.
    pub kek: Option<KeyEncryptionKey>,
    /// Policies for checks.
    pub prepared: PolicyCache,
    /// How often codes of MFA devices were tried.
    pub attempts: Throttle,
    /// Credential reports that were asked for.
    pub reports: ReportCache,
    /// Tokens of identity providers.
    pub verifier: Verifier,
    /// Where SAML providers may send assertions, besides AWS's sign-in.
    pub saml_endpoint: Option<String>,
    /// Who may lead, by other members' word.
    pub vouched: PeerReported,
    /// What writers are asked.
    pub writers: WriterClient,
    /// What they said of the latest changes.
    pub latest: ReadBarrier,
    /// When access keys are used.
    pub key_uses: KeyUses,
    /// Who uses which service.
    pub service_uses: ServiceUses,
    /// Records of calls, unless that is turned off.
    pub audit: Option<Audit>,
    /// The URL below which accounts are issuers of tokens.
    pub issuer_url: Option<String>,
}

impl App {
    /// The member that a certificate is of.
    ///
    /// # Errors
    /// When the node is stopping.
    pub fn member(&self, fingerprint: &Fingerprint) -> Result<Option<RosterEntry>, Stopping> {
        member(&self.core, &self.home, fingerprint)
    }

    /// Whether this node is a serving member: joined, caught up and not removed.
    ///
    /// # Errors
    /// When the node is stopping.
    pub fn serves(&self) -> Result<bool, Stopping> {
        self.core.peek(Node::serves)
    }

    /// How to reach another node.
    pub fn target(&self, node: NodeId, address: String) -> Target {
        let cluster_id = self.home.cluster_id.clone();
        Target {
            address,
            trust: Trust::Ca(self.home.ca_pem.clone()),
            name: ServerName::Node { node: node.0, cluster_id },
            identity: Some(self.home.identity.clone()),
        }
    }

    /// The resource that actions on the cluster are authorized for.
    pub fn cluster_arn(&self) -> String {
        format!("arn:aws:writ:::cluster/{}", self.home.cluster_id)
    }
}

/// As [`App::member`], before there is an [`App`].
///
/// # Errors
/// When the node is stopping.
pub fn member(
    core: &Core,
    home: &LocalNode,
    fingerprint: &Fingerprint,
) -> Result<Option<RosterEntry>, Stopping> {
    core.peek(|node| {
        let control = node.control();
        if !control.cluster_id().is_empty() {
            return control.by_certificate(fingerprint.as_str()).cloned();
        }
        let entries = home.first_roster.iter().filter_map(RosterEntry::from_message);
        entries
            .filter(|entry| entry.state != NodeState::Removed)
            .find(|entry| entry.certificate == fingerprint.as_str())
    })
}

/// What Raft is told of callers.
pub fn raft_peers(app: &Arc<App>) -> Peers {
    let find = {
        let app = Arc::clone(app);
        Arc::new(move |fingerprint: &Fingerprint| {
            let removed = |node: &Node| node.control().removed(fingerprint.as_str()).cloned();
            let member = app.member(fingerprint).ok()?;
            let known = member.or_else(|| app.core.peek(removed).ok()?);
            let entry = known.or_else(|| app.vouched.find(fingerprint))?;
            Some(raft::Caller {
                node: entry.node.0,
                part: control::part(entry.role),
                removed: entry.state == NodeState::Removed,
            })
        })
    };
    let core = app.core.clone();
    let may_propose = Arc::new(move |caller, command: &ControlCommand| {
        let verdict = core.peek(|node| {
            let caller = node.control().node(NodeId(caller));
            caller.map(|caller| node::control::may_propose(caller, command))
        });
        match verdict.map_err(|error| error.to_string())? {
            Some(verdict) => verdict.map_err(|refusal| refusal.to_string()),
            None => Err("this node does not know the caller".to_owned()),
        }
    });
    Peers { find, may_propose }
}

/// Whether a caller may do an action of Writ's own.
///
/// # Errors
/// IAM's refusal.
pub fn authorize(
    node: &Node,
    caller: &Caller,
    request: &RequestContext,
    action: &str,
    resource: &str,
    now: Timestamp,
) -> Result<(), identity::Error> {
    let entropy = random::entropy();
    let (keys, accounts) = (node.keys(), node.accounts());
    let ctx = Ctx { now, entropy: &entropy, caller, request, keys, accounts };
    identity::authorize(node.identity(), &ctx, action, resource, &[])
}
