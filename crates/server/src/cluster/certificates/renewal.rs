//! Keeps this node's certificate and its trusted CAs current.
//!
//! **Invariants.** Trust only moves forwards: neither a lagging writer nor a replay of Raft's log
//! brings back an earlier CA. The node verifies a certificate before it uses it.

use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use crdt::NodeId;
use node::{Input, Node, NodeState, Role, RosterEntry};
use rpc::{
    client::{ServerName, Target, Trust, connect},
    node_tls::{Credentials, certificates},
    tls::{Identity, node_name},
    v1::renewal_client::RenewalClient,
};
use thiserror::Error;
use tokio::{
    task::JoinSet,
    time::{Instant, sleep, timeout},
};
use tonic::Status;
use wire::v1;

use crate::{
    cluster::{Cluster, discovery::Discovery, writer_client::reason},
    config::{self, Config, HostName},
    crypto::{
        chain::{Lineage, Validity, host_names, is_issued_by, same_key},
        kek::Keks,
        pki::{self, NodeKey},
    },
    engine::data_dir,
    runtime::{clock, shutdown::Stop},
};

const CHECK_EVERY: Duration = Duration::from_secs(1);
/// The longest pause between two attempts, and the interval between lockout probes.
const PAUSE_MAX: Duration = Duration::from_secs(10);
/// A node renews when this part of the lifetime is left, so that it outlasts a long partition.
const RENEW_AT_PERCENT: u64 = 66;
/// The same while a rotation is delayed. A delay is at most a third of the lifetime.
const DELAYED_RENEW_AT_PERCENT: u64 = 30;

#[derive(Debug, Error)]
enum Error {
    #[error(transparent)]
    Key(#[from] pki::Error),
    #[error(transparent)]
    Authority(#[from] super::CaError),
    #[error("{}", reason(.0))]
    Refused(#[from] Status),
    #[error("the new certificate is unusable (check the clocks): {0}")]
    Unusable(#[from] rustls::Error),
    #[error("no writer issued one: {}", .0.join("; "))]
    NoIssuer(Vec<String>),
}

/// The only task that changes this node's credentials.
pub(crate) struct Renewer {
    cluster: Arc<Cluster>,
    kek: Option<Arc<Keks>>,
    discovery: Option<Arc<Discovery>>,
    seeds: Vec<String>,
    /// The host names that this node requests.
    names: BTreeSet<HostName>,
    /// The certificate with which a replica started, if its AWS listener serves it. The replica
    /// replaces it at once, because only the writers know whether its names have changed.
    chain_at_start: Option<String>,
    parsed: Mutex<Option<Arc<Parsed>>>,
}

/// Credentials, and the facts about them that each check needs.
struct Parsed {
    own: Arc<Credentials>,
    validity: Validity,
    is_from_newest_ca: bool,
    has_other_names: bool,
}

impl Renewer {
    /// Lets a writer replace an expired certificate, or one with other names, before it serves.
    pub(crate) async fn start(
        cluster: &Arc<Cluster>,
        config: &Config,
        kek: Option<Arc<Keks>>,
        discovery: Option<Arc<Discovery>>,
    ) -> Self {
        let is_served = config.serves_tls() && config.tls.cert.is_none();
        let chain_at_start = (is_served && config.node.role == config::Role::Replica)
            .then(|| cluster.tls().current().identity.chain_pem.clone());
        let (names, parsed) = (config.host_names(), Mutex::default());
        let (cluster, seeds) = (cluster.clone(), config.bootstrap.seeds.clone());
        let this = Self { cluster, kek, discovery, seeds, names, chain_at_start, parsed };
        this.follow_control_state();
        if this.is_due() {
            let _retried_by_run = this.renew_locally();
        }
        this.publish().await;
        this
    }

    pub(crate) async fn run(self, mut stop: Stop) {
        let (mut pause, mut probe_at) = (CHECK_EVERY, Instant::now() + 2 * CHECK_EVERY);
        let work = async {
            while self.cluster.core.fences().borrow().is_none() {
                self.follow_control_state();
                if self.is_due() {
                    if let Err(error) = self.renew().await {
                        tracing::warn!(%error, "cannot renew the node certificate");
                    }
                } else if Instant::now() >= probe_at {
                    self.probe().await;
                    probe_at = Instant::now() + PAUSE_MAX;
                }
                let is_settled = self.publish().await && !self.is_due();
                pause = if is_settled { CHECK_EVERY } else { PAUSE_MAX.min(2 * pause) };
                sleep(pause).await;
            }
            std::future::pending().await
        };
        tokio::select! {
            () = stop.stopped() => {}
            () = work => {}
        }
    }

    /// Adopts the control state's trusted CAs, unless that state is older than this node's trust.
    fn follow_control_state(&self) {
        let (rules, own) = (self.cluster.rules(), self.cluster.tls().current());
        let lineage = Lineage::of(&rules.0);
        let ca_pem = next_ca_pem(&own, lineage);
        if ca_pem == own.ca_pem || !lineage.issuers().any(|ca| same_key(ca, &newest_ca(&own))) {
            return;
        }
        match Credentials::new(own.identity.clone(), ca_pem) {
            Ok(credentials) => self.cluster.tls().replace(credentials),
            Err(error) => tracing::error!(%error, "the cluster's CA certificate is unusable"),
        }
    }

    /// Returns the current credentials. It parses them only after they change.
    fn current(&self) -> Arc<Parsed> {
        let own = self.cluster.tls().current();
        let mut parsed = self.parsed.lock().unwrap_or_else(PoisonError::into_inner);
        parsed.take_if(|parsed| !Arc::ptr_eq(&parsed.own, &own));
        Arc::clone(parsed.get_or_insert_with(|| {
            let validity = Validity::of(&own.identity.chain_pem);
            let is_from_newest_ca = is_issued_by(&own.identity.chain_pem, &newest_ca(&own));
            let has_other_names = self.cluster.local.role == config::Role::Writer
                && host_names(&own.identity.chain_pem) != self.names;
            Arc::new(Parsed { own, validity, is_from_newest_ca, has_other_names })
        }))
    }

    fn is_due(&self) -> bool {
        let (rules, now) = (self.cluster.rules(), clock::wall());
        let Parsed { ref own, validity, is_from_newest_ca, has_other_names } = *self.current();
        if has_other_names {
            return true;
        }
        if rules.0.ca_history().is_some_and(|history| now.ms() < history.reissue_ms) {
            return validity.percent_left(now) <= DELAYED_RENEW_AT_PERCENT;
        }
        validity.percent_left(now) <= RENEW_AT_PERCENT
            || !is_from_newest_ca
            || self.chain_at_start.as_ref() == Some(&own.identity.chain_pem)
            || (!validity.is_short_lived() && rules.0.check_floor().is_ok())
    }

    async fn renew(&self) -> Result<(), Error> {
        if self.renew_locally().is_ok() {
            return Ok(());
        }
        let known = self.targets(self.writers());
        let Err(error) = self.ask(known, |_| true).await else { return Ok(()) };
        self.ask(self.successors(), |_| true).await.map_err(|_| error)
    }

    fn renew_locally(&self) -> Result<(), Error> {
        let kek = self.kek.as_ref().ok_or(Error::NoIssuer(Vec::new()))?;
        self.install(&super::issue(&self.cluster, kek, &self.request()?)?)
    }

    /// Asks the writers that are out of contact whether they have retired this node's CA. They
    /// would then refuse this node's handshakes, so the news cannot arrive through Raft.
    async fn probe(&self) {
        let Cluster { core, control, .. } = &*self.cluster;
        let mut writers = self.writers();
        let known = writers.len();
        if !control.is_stalled() {
            let members =
                core.peek(|node: &Node| node.writers_status(core.now())).unwrap_or_default();
            for member in members.iter().filter(|member| member.connected) {
                writers.retain(|writer| writer.node != member.entry.node);
            }
        }
        let own = self.cluster.tls().current();
        let is_locked_out = |reply: &v1::RenewReply| {
            !lineage(reply).trusted().any(|ca| is_issued_by(&own.identity.chain_pem, ca))
        };
        let is_alone = writers.len() == known;
        if self.ask(self.targets(writers), is_locked_out).await.is_err() && is_alone {
            let _usually_no_news = self.ask(self.successors(), is_locked_out).await;
        }
    }

    fn targets(&self, writers: Vec<RosterEntry>) -> Vec<(NodeId, Target)> {
        let target = |it: RosterEntry| (it.node, self.cluster.target(it.node, it.grpc_address));
        writers.into_iter().map(target).collect()
    }

    /// Returns the places of the writers that may have replaced all known ones: their addresses,
    /// and the seeds. A reply from there counts as that of the first known writer.
    fn successors(&self) -> Vec<(NodeId, Target)> {
        let writers = self.writers();
        let Some(first) = writers.first().map(|entry| entry.node) else { return Vec::new() };
        let seeds = self.seeds.iter().map(|seed| seed.trim().to_owned());
        let addresses =
            BTreeSet::from_iter(writers.into_iter().map(|it| it.grpc_address).chain(seeds));
        let target = |address| {
            (first, Target { name: ServerName::AnyWriter, ..self.cluster.target(first, address) })
        };
        addresses.into_iter().map(target).collect()
    }

    /// Asks the writers at once, and installs the first usable certificate that `is_wanted`.
    async fn ask(
        &self,
        writers: Vec<(NodeId, Target)>,
        is_wanted: impl Fn(&v1::RenewReply) -> bool,
    ) -> Result<(), Error> {
        let (mut calls, mut failures) = (JoinSet::new(), Vec::new());
        for (node, target) in writers {
            // The writer would refuse an expired client certificate, so this node shows none.
            let trust = Trust::Member(self.cluster.tls().anonymous());
            let target = Target { trust, identity: None, ..target };
            let request = v1::RenewRequest {
                certificate_request: self.request()?,
                node: self.cluster.local.node,
            };
            let call = timeout(self.cluster.control.call_timeout(), call(target, request));
            let late = |_| Err(Status::deadline_exceeded("no answer in time"));
            calls.spawn(async move { (node, call.await.unwrap_or_else(late)) });
        }
        while let Some(Ok((writer, reply))) = calls.join_next().await {
            let installed = match reply {
                Ok(reply) if reply.removed => {
                    let _stopping = self.cluster.core.input(Input::Removed { by: writer }).await;
                    Err(Status::permission_denied("this node was removed").into())
                }
                Ok(reply) if is_wanted(&reply) => self.install(&reply),
                Ok(_) => continue,
                Err(status) => Err(status.into()),
            };
            match installed {
                Ok(()) => return Ok(()),
                Err(error) => failures.push(format!("node {writer}: {error}")),
            }
        }
        Err(Error::NoIssuer(failures))
    }

    /// Returns the other writers, including those that this node knows only from its join.
    fn writers(&self) -> Vec<RosterEntry> {
        let (rules, local) = (self.cluster.rules(), &self.cluster.local);
        let at_join = local.first_roster.iter().filter_map(RosterEntry::from_message);
        let members = at_join.filter(|entry| rules.0.node(entry.node).is_none());
        let members = members.chain(rules.0.present().cloned());
        members
            .filter(|entry| entry.role == Role::Writer && entry.state != NodeState::Removed)
            .filter(|entry| entry.node.0 != local.node)
            .collect()
    }

    fn request(&self) -> Result<Vec<u8>, pki::Error> {
        NodeKey::from_pem(&self.cluster.local.identity.key_pem)?.request_for(&self.names)
    }

    fn install(&self, reply: &v1::RenewReply) -> Result<(), Error> {
        let (own, lineage) = (self.cluster.tls().current(), lineage(reply));
        let chain_pem = lineage.chain_pem(&reply.certificate);
        let identity = Identity { chain_pem, ..own.identity.clone() };
        let renewed = Credentials::new(identity, next_ca_pem(&own, lineage))?;
        let name = node_name(self.cluster.local.node, &self.cluster.local.cluster_id);
        // INVARIANT: only this node's newest CA and its successors pass the first check.
        renewed.verify(&pki::to_pem(&newest_ca(&own)), &name)?;
        renewed.verify(&pki::to_pem(lineage.current), &name)?;
        let names = host_names(&renewed.identity.chain_pem);
        self.cluster.tls().replace(renewed);
        tracing::info!("renewed the node certificate");
        if self.chain_at_start.is_some() && names == HostName::of_every_node().collect() {
            tracing::warn!(
                "HTTPS clients on other machines cannot verify this replica: set \
                 `tls.replica_names` on the writers, and restart it"
            );
        }
        Ok(())
    }

    /// Updates the metrics, discovery and the files. Returns false if the files need another try.
    async fn publish(&self) -> bool {
        let (parsed, metrics) = (self.current(), self.cluster.core.metrics());
        let (own, validity) = (Arc::clone(&parsed.own), parsed.validity);
        metrics.certificate_expiry.set(validity.expires_s);
        metrics.certificate_lifetime.set(validity.lifetime_s());
        if let Some(discovery) = &self.discovery
            && let Some(ca) = certificates(&own.ca_pem).pop()
        {
            discovery.set_member(&ca);
        }
        if Arc::ptr_eq(&own, &self.cluster.saved_credentials.borrow()) {
            return true;
        }
        let (directory, new) = (self.cluster.data_dir.clone(), own.clone());
        let save = move || {
            data_dir::save_certificates(&directory, &new.identity.chain_pem, &new.ca_pem)
                .inspect_err(|error| tracing::warn!(%error, "cannot save the node certificate"))
        };
        let is_saved = matches!(tokio::task::spawn_blocking(save).await, Ok(Ok(())));
        if is_saved {
            self.cluster.saved_credentials.send_replace(own);
        }
        is_saved
    }
}

async fn call(target: Target, request: v1::RenewRequest) -> Result<v1::RenewReply, Status> {
    let channel = connect(&target).await.map_err(|error| Status::unavailable(error.to_string()))?;
    let reply = RenewalClient::new(channel).renew(request).await?;
    Ok(reply.into_inner())
}

fn lineage(reply: &v1::RenewReply) -> Lineage<'_> {
    Lineage { current: &reply.ca_certificate, history: reply.ca_history.as_ref() }
}

fn newest_ca(own: &Credentials) -> Vec<u8> {
    certificates(&own.ca_pem).first().map(|ca| ca.to_vec()).unwrap_or_default()
}

/// Returns the CAs to trust. A retirement stands, even if `lineage` predates it.
fn next_ca_pem(own: &Credentials, lineage: Lineage<'_>) -> String {
    if own.ca_pem == pki::to_pem(lineage.current) { own.ca_pem.clone() } else { lineage.ca_pem() }
}
