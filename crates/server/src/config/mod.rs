//! The server's configuration: one struct, read once.
//!
//! **Invariants.** A flag wins over its `WRIT_*` variable, that over the file, that over the
//! default. A word in the file that is not known here is an error. What [`Config::documented`]
//! prints parses back to the same configuration (but for the join token, which is never shown).
//!
//! **Must not know:** what the parts of the server do with it.

pub(crate) mod archive;
mod audit;
mod audit_delivery;
mod backup;
mod changes;
mod cluster;
mod compliance;
mod console;
mod decision_log;
mod flags;
mod gateways;
mod health;
mod network;
mod profile;
mod rate_limits;
mod reference;
mod removed;
mod s3_store;
mod signing_keys;
mod single_sign_on;
mod telemetry;
mod tls;
mod token_rules;

use std::{net::SocketAddr, path::PathBuf};

use identity::quotas::Quotas;
use model::Secret;
use serde::{Deserialize, Serialize};
use thiserror::Error;

pub use self::archive::{ArchiveFlags, ArchiveSettings};
pub use self::audit::{AuditFlags, AuditSettings};
pub use self::audit_delivery::{AuditDeliveryFlags, AuditDeliverySettings};
pub use self::backup::{BackupFlags, BackupSettings};
pub use self::changes::{ChangeFlags, ChangeSettings};
pub(crate) use self::cluster::CERTIFICATE_LIFETIME_S_MAX;
pub use self::compliance::{ComplianceFlags, ComplianceSettings};
pub use self::console::{ConsoleFlags, ConsoleSettings};
pub use self::decision_log::{DecisionLogFlags, DecisionLogSettings};
pub use self::gateways::{GatewayFlags, GatewaySettings};
pub use self::health::{HealthFlags, HealthSettings};
pub(crate) use self::profile::profile_fault;
pub use self::profile::{ProfileFlags, ProfileSettings};
pub use self::rate_limits::{RateLimitFlags, RateLimitSettings};
pub use self::s3_store::S3StoreSettings;
pub(crate) use self::s3_store::StoreFiles;
pub use self::signing_keys::{SigningKeyFlags, SigningKeySettings};
pub use self::single_sign_on::SingleSignOn;
pub use self::telemetry::{Log, LogFormat, Otlp};
pub use self::tls::{HostName, Tls, TlsFlags};
pub use self::token_rules::{TokenRule, VisitorRule};
pub use self::{
    cluster::{Bootstrap, Cluster, EVICT_AFTER_S_MIN},
    flags::Flags,
    network::{Cidr, Http},
    reference::Setting,
};

/// The most addresses a joining node tries.
pub const JOIN_ADDRESSES_MAX: usize = 32;

/// A node's role.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "lowercase")]
pub enum Role {
    /// Accepts writes, votes in the control plane, holds the key-encryption key.
    #[default]
    Writer,
    /// Follows writers and answers reads and checks; holds no long-lived secret.
    Replica,
}

impl Role {
    /// As it is written in the file.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Writer => "writer",
            Self::Replica => "replica",
        }
    }

    /// As messages carry it.
    pub fn to_wire(self) -> wire::v1::Role {
        match self {
            Self::Writer => wire::v1::Role::Writer,
            Self::Replica => wire::v1::Role::Replica,
        }
    }
}

/// What this node is. Fixed at its first start.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct NodeConfig {
    /// Writer or replica.
    pub role: Role,
    /// A name for where it stands; waits can ask for a region.
    pub region: String,
}

impl Default for NodeConfig {
    fn default() -> Self {
        Self { role: Role::Writer, region: "local".to_owned() }
    }
}

/// Listen addresses.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Listen {
    /// The AWS Query API, HTTP.
    pub aws: SocketAddr,
    /// gRPC with TLS: clients, nodes, the control plane.
    pub grpc: SocketAddr,
    /// `/livez`, `/readyz`, `/metrics`, HTTP; not for the public.
    pub ops: SocketAddr,
    /// A Unix socket for checks.
    pub unix: Option<PathBuf>,
}

impl Default for Listen {
    fn default() -> Self {
        let local = |port| SocketAddr::from(([127, 0, 0, 1], port));
        Self { aws: local(7400), grpc: local(7401), ops: local(7402), unix: None }
    }
}

/// Where others reach it; what it listens on, unless given. Who listens on all of its addresses
/// (`0.0.0.0`, `[::]`) gives both.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Advertise {
    /// `host:port` of the AWS Query API.
    pub aws: Option<String>,
    /// `host:port` of gRPC.
    pub grpc: Option<String>,
}

/// How to join a cluster at the first start.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Join {
    /// `host:port` of gRPC of members; the first that answers is asked.
    pub addresses: Vec<String>,
    /// The one-time token. Better given as `WRIT_JOIN_TOKEN` than in a file.
    #[serde(skip_serializing, deserialize_with = "secret")]
    pub token: Option<Secret<String>>,
    /// Hex SHA-256 of the cluster's CA certificate, where the token does not carry it.
    pub ca_fingerprint: Option<String>,
}

fn secret<'de, D: serde::Deserializer<'de>>(from: D) -> Result<Option<Secret<String>>, D::Error> {
    Ok(Option::<String>::deserialize(from)?.map(Secret::new))
}

/// When snapshots are taken, and how much of the log is kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Snapshots {
    /// A snapshot is taken once the log has grown by so many records since the last,
    pub every_records: u64,
    /// or by so many bytes; by sixteen times as much while the node is far behind another.
    pub every_bytes: u64,
    /// What members lack is kept in the log, up to so many bytes; who is further behind gets a
    /// snapshot.
    pub log_bytes_max: u64,
    /// All that are kept are read and checked again every so many seconds, at least 1.
    pub check_every_s: u64,
}

impl Default for Snapshots {
    fn default() -> Self {
        Self {
            every_records: 100_000,
            every_bytes: 64 << 20,
            log_bytes_max: 512 << 20,
            check_every_s: 3_600,
        }
    }
}

/// How checks are answered.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Checks {
    /// The size of the policy cache. The default rises with the number of principals.
    pub prepared_bytes_max: u64,
    /// The staleness beyond which the node refuses checks; 0 means no bound.
    pub max_staleness_ms: u64,
    /// A read replica's serving lease, if it is shorter than the profile's; 0 means the profile's.
    pub lease_ms: u64,
    /// Whether this read replica serves its last state for as long as the profile permits.
    #[serde(rename = "static")]
    pub is_static: bool,
}

impl Default for Checks {
    fn default() -> Self {
        Self { prepared_bytes_max: 256 << 20, max_staleness_ms: 0, lease_ms: 0, is_static: false }
    }
}

impl Checks {
    pub(crate) fn freshness_limits(&self) -> node::FreshnessLimits {
        node::FreshnessLimits { max_staleness_ms: self.max_staleness_ms, lease_ms: self.lease_ms }
    }
}

/// How tokens of identity providers are verified, and what this cluster's own say.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct WebIdentity {
    /// `https://ISSUER=FILE`: the keys of this issuer are in this file, as a JSON web key set, and
    /// it is not asked. The file is read again as an issuer would be asked again.
    pub key_files: Vec<String>,
    /// The URLs of issuers on this machine that serve plain HTTP, for development.
    pub http_issuers: Vec<String>,
    /// `https://ISSUER=CLAIM[=PREFIX]`: many tenants share this issuer, and the claim names one.
    pub shared_issuers: Vec<String>,
    /// The authorities' certificates (PEM) that vouch for issuers' hosts; the system's, if `None`.
    pub ca_file: Option<PathBuf>,
    /// Issuers' hosts may have addresses of private networks and of this machine. Whoever may
    /// create an OpenID Connect provider, and whoever answers as its host, then has nodes send
    /// requests there.
    pub private_addresses: bool,
    /// How long the node keeps using the keys of an unreachable issuer; seven days if `None`.
    pub keep_keys_s: Option<u64>,
    /// Where SAML providers may send assertions, and whom these may be for, besides AWS's sign-in.
    pub saml_endpoint: Option<String>,
    /// The URL below which this cluster's accounts are issuers of tokens themselves: services
    /// outside look their keys up there, at any node.
    pub issuer_url: Option<String>,
}

impl WebIdentity {
    pub(crate) fn shared(&self) -> Result<policy::issuers::SharedIssuers, &'static str> {
        self.shared_issuers.iter().map(|text| text.parse()).collect()
    }

    pub(crate) fn http_names(&self) -> impl Iterator<Item = &str> {
        self.http_issuers.iter().filter_map(|url| identity::sts::web_identity::loopback_issuer(url))
    }

    /// What each issuer is called, its URL without `https://`, and its file.
    pub fn files(&self) -> impl Iterator<Item = (String, PathBuf)> {
        self.key_files.iter().filter_map(|text| key_file(text))
    }
}

/// An issuer and its file.
fn key_file(text: &str) -> Option<(String, PathBuf)> {
    let (issuer, file) = text.strip_prefix("https://")?.split_once('=')?;
    let named = issuer.parse::<model::OidcProviderName>().is_ok() && !file.is_empty();
    named.then(|| (issuer.to_owned(), PathBuf::from(file)))
}

/// Whether accounts' issuers can be below a URL.
fn is_issuer_url(url: &str) -> bool {
    let rest = url.strip_prefix("https://").or_else(|| url.strip_prefix("http://"));
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-._~:/[]".contains(c);
    rest.is_some_and(|rest| {
        !rest.is_empty() && !rest.ends_with('/') && rest.len() <= 200 && rest.chars().all(is_plain)
    })
}

/// Whether an address stands for all that a machine has: it can be listened on, not reached.
fn is_everywhere(address: &str) -> bool {
    let address = address.parse::<SocketAddr>();
    address.is_ok_and(|address| address.ip().to_canonical().is_unspecified())
}

/// Everything that can be set.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// The node's own directory; one node, one directory.
    pub data_dir: PathBuf,
    /// A file with the key-encryption key, 64 hex digits. Writers need it, replicas must not have
    /// it.
    pub kek_file: Option<PathBuf>,
    /// A command that prints the key-encryption key, in place of `kek_file`.
    pub kek_command: Option<String>,
    /// Start a new cluster if the data directory is empty.
    pub init: bool,
    /// `NAME=NUMBER`: quotas of accounts that are not AWS's. The same at every node.
    pub quotas: Vec<String>,
    /// The proxies whose forwarding headers count.
    pub trusted_proxies: Vec<Cidr>,
    /// What this node is.
    pub node: NodeConfig,
    /// Listen addresses.
    pub listen: Listen,
    /// TLS for the AWS listener.
    pub tls: Tls,
    /// HTTP connections.
    pub http: Http,
    /// Where others reach it.
    pub advertise: Advertise,
    /// How it joins.
    pub join: Join,
    /// Forming a cluster without `init` and `join`.
    pub bootstrap: Bootstrap,
    /// What it does about the others.
    pub cluster: Cluster,
    /// When the log is cut short.
    pub snapshots: Snapshots,
    /// How checks are answered.
    pub checks: Checks,
    /// How tokens of identity providers are verified.
    pub web_identity: WebIdentity,
    /// How calls are recorded.
    pub audit: AuditSettings,
    /// Delivery of audit files to a bucket.
    pub audit_delivery: AuditDeliverySettings,
    /// The continuous archive.
    pub archive: ArchiveSettings,
    /// Signature verification at cut-off replicas.
    pub signing_keys: SigningKeySettings,
    /// The profile of a new cluster.
    pub profile: ProfileSettings,
    /// Route rules for reverse proxies.
    pub gateways: GatewaySettings,
    /// Rate limits per caller and per address.
    pub rate_limits: RateLimitSettings,
    /// The decision log.
    pub decision_log: DecisionLogSettings,
    /// The change feed.
    pub changes: ChangeSettings,
    /// Scheduled backups.
    pub backup: BackupSettings,
    /// The schedule of the compliance preset.
    pub compliance: ComplianceSettings,
    /// Sign-in to the web console.
    pub console: ConsoleSettings,
    /// Stalls and the drain before a stop.
    pub health: HealthSettings,
    /// Logging.
    pub log: Log,
    /// Tracing.
    pub otlp: Otlp,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            data_dir: PathBuf::from("writ-data"),
            kek_file: None,
            kek_command: None,
            init: false,
            quotas: Vec::new(),
            trusted_proxies: Vec::new(),
            node: NodeConfig::default(),
            listen: Listen::default(),
            tls: Tls::default(),
            http: Http::default(),
            advertise: Advertise::default(),
            join: Join::default(),
            bootstrap: Bootstrap::default(),
            cluster: Cluster::default(),
            snapshots: Snapshots::default(),
            checks: Checks::default(),
            web_identity: WebIdentity::default(),
            audit: AuditSettings::default(),
            archive: ArchiveSettings::default(),
            audit_delivery: AuditDeliverySettings::default(),
            signing_keys: SigningKeySettings::default(),
            profile: ProfileSettings::default(),
            gateways: GatewaySettings::default(),
            rate_limits: RateLimitSettings::default(),
            decision_log: DecisionLogSettings::default(),
            changes: ChangeSettings::default(),
            backup: BackupSettings::default(),
            compliance: ComplianceSettings::default(),
            console: ConsoleSettings::default(),
            health: HealthSettings::default(),
            log: Log::default(),
            otlp: Otlp::default(),
        }
    }
}

/// Why there is no configuration.
#[derive(Debug, Error)]
pub enum ConfigError {
    /// The file cannot be read.
    #[error("cannot read the configuration file `{0}`: {1}")]
    Read(PathBuf, std::io::Error),
    /// The file is invalid. The error holds a line number and a cause, never the line.
    #[error("the configuration file is wrong: {}", .0.message())]
    Parse(toml::de::Error),
    /// Settings that are gone, each with its upgrade step.
    #[error("the configuration has settings of an earlier release:\n  {}", .0.join("\n  "))]
    Removed(Vec<String>),
    /// An entry of `quotas` is invalid.
    #[error("the `quotas` setting is wrong: {0}")]
    Quota(String),
    /// Settings that do not go together.
    #[error("the configuration is wrong: {0}")]
    Contradiction(&'static str),
}

impl Config {
    /// The effective configuration: flags and variables over the file over defaults.
    pub fn load(flags: Flags) -> Result<Self, ConfigError> {
        let text = match &flags.config {
            Some(path) => cli_common::text_file::read(path)
                .map_err(|error| ConfigError::Read(path.clone(), error))?,
            None => String::new(),
        };
        let source = flags.config.clone().map(|path| (path, flags.gateways.clone()));
        let mut config = Self::effective(flags, &text)?;
        Quotas::try_parse(config.quotas.iter().map(String::as_str)).map_err(ConfigError::Quota)?;
        config.gateways.source = source;
        Ok(config)
    }

    /// As [`Config::load`], with the file's text.
    pub fn effective(flags: Flags, file: &str) -> Result<Self, ConfigError> {
        // The next parse reports a file that is no TOML.
        let steps = flags.removed.steps(&file.parse().unwrap_or_default());
        if !steps.is_empty() {
            return Err(ConfigError::Removed(steps));
        }
        let mut config: Self = cli_common::toml_file::parse(file)
            .map_err(|cause| ConfigError::Parse(serde::de::Error::custom(cause)))?;
        config.overlay(flags);
        Ok(config)
    }

    /// The configuration, if a node can run with it.
    ///
    /// # Errors
    /// When settings contradict each other or something is missing.
    pub fn checked(self) -> Result<Self, ConfigError> {
        let wrong = if self.node.role == Role::Replica && self.kek_file.is_some() {
            "a replica must not have the key-encryption key: remove `kek_file`"
        } else if self.node.role == Role::Replica && self.kek_command.is_some() {
            "a replica must not have the key-encryption key: remove `kek_command`"
        } else if self.kek_file.is_some() && self.kek_command.is_some() {
            "set only one of `kek_file` and `kek_command`"
        } else if self.node.role == Role::Replica && self.init {
            "a cluster begins with a writer: `init` does not go with the role `replica`"
        } else if self.node.role == Role::Writer
            && self.kek_file.is_none()
            && self.kek_command.is_none()
        {
            "a writer needs the key-encryption key: set `kek_file` or `kek_command`"
        } else if self.init && !self.join.addresses.is_empty() {
            "`init` starts a new cluster and `join` joins one: choose"
        } else if self.node.role == Role::Writer && is_everywhere(&self.grpc_address()) {
            "`0.0.0.0` and `[::]` are unreachable: set `advertise.grpc` to this node's HOST:PORT"
        } else if self.node.role == Role::Writer && is_everywhere(&self.aws_address()) {
            "`0.0.0.0` and `[::]` are unreachable: set `advertise.aws` to this node's HOST:PORT"
        } else if let Some(fault) = self.tls.fault(self.node.role) {
            fault
        } else if !(1..=86_400).contains(&self.http.idle_timeout_s) {
            "`http.idle_timeout_s` is from 1 to 86400"
        } else if self.join.addresses.len() > JOIN_ADDRESSES_MAX {
            "at most 32 addresses to join"
        } else if self.node.region.is_empty() || self.node.region.len() > 64 {
            "`node.region` has 1 to 64 characters"
        } else if (1..EVICT_AFTER_S_MIN).contains(&self.cluster.evict_after_s) {
            "`cluster.evict_after_s` is 0 (never) or at least 10"
        } else if let Some(rule) = cluster::broken_rule(&self) {
            rule
        } else if self.snapshots.every_records == 0 || self.snapshots.every_bytes == 0 {
            "`snapshots.every_records` and `snapshots.every_bytes` are at least 1"
        } else if !matches!(self.checks.max_staleness_ms, 0 | 100..=604_800_000) {
            "`checks.max_staleness_ms` is 0 (no bound) or from 100 to 604800000"
        } else if !matches!(self.checks.lease_ms, 0 | 500..=60_000) {
            "`checks.lease_ms` is 0 (the profile's lease) or from 500 to 60000"
        } else if self.snapshots.check_every_s == 0 {
            "`snapshots.check_every_s` is at least 1"
        } else if !self.audit.are_possible() {
            "`audit.file_every_s`, `audit.digest_every_s` and `audit.keep_days` are at least 1"
        } else if let Some(fault) =
            self.profile.fault().or(self.changes.fault()).or(self.health.fault())
        {
            fault
        } else if let Some(fault) = self.signing_keys.fault().or(self.decision_log.fault()) {
            fault
        } else if let Some(fault) = self.console.fault().or(self.audit_delivery.fault(&self.audit))
        {
            fault
        } else if let Some(fault) = self.backup.fault(self.node.role).or(self.compliance.fault()) {
            fault
        } else if let (Some(fault), Role::Writer) = (self.archive.fault(), self.node.role) {
            fault
        } else if self.quotas().is_none() {
            "`quotas` are `NAME=NUMBER`, such as `UsersPerAccount=100000`"
        } else if !self.web_identity.key_files.iter().all(|text| key_file(text).is_some()) {
            "`web_identity.key_files` are `https://ISSUER=FILE`"
        } else if self.web_identity.shared().is_err() {
            "`web_identity.shared_issuers` are `https://ISSUER=CLAIM[=PREFIX]`"
        } else if self.web_identity.http_names().count() < self.web_identity.http_issuers.len() {
            "`web_identity.http_issuers` begin with `http://localhost:PORT` or \
             `http://127.0.0.1:PORT`"
        } else if !self.web_identity.issuer_url.as_ref().is_none_or(|url| is_issuer_url(url)) {
            "`web_identity.issuer_url` is a URL that does not end with `/`"
        } else {
            return self.gateways.store_files().map(|_| self);
        };
        Err(ConfigError::Contradiction(wrong))
    }

    /// The quotas of accounts; `None` if they are wrong, which [`Config::checked`] refuses.
    pub fn quotas(&self) -> Option<Quotas> {
        Quotas::parse(self.quotas.iter().map(String::as_str))
    }

    /// Where others reach the AWS Query API.
    pub fn aws_address(&self) -> String {
        self.advertise.aws.clone().unwrap_or_else(|| self.listen.aws.to_string())
    }

    /// Where others reach gRPC.
    pub fn grpc_address(&self) -> String {
        self.advertise.grpc.clone().unwrap_or_else(|| self.listen.grpc.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILE: &str = "kek_file = \"k\"\n[node]\nregion = \"eu\"\n[join]\ntoken = \"hush-hush\"\n";

    #[test]
    fn flags_win_over_the_file_and_the_file_over_defaults() {
        let flags = Flags { region: Some("us".to_owned()), ..Flags::default() };
        let config = Config::effective(flags, FILE).unwrap();
        assert_eq!(config.node.region, "us");
        assert_eq!(config.kek_file, Some(PathBuf::from("k")));
        assert_eq!(config.listen, Listen::default());
        assert_eq!(Config::effective(Flags::default(), FILE).unwrap().node.region, "eu");
    }

    #[test]
    fn what_is_printed_parses_back_and_shows_no_secret() {
        let mut config = Config::effective(Flags::default(), FILE).unwrap();
        let page = config.documented();
        assert!(!page.contains("hush-hush") && !format!("{config:?}").contains("hush-hush"));
        config.join.token = None;
        assert_eq!(Config::effective(Flags::default(), &page).unwrap(), config);
    }

    #[test]
    fn contradictions_and_unknown_words_are_refused() {
        for file in [
            "",
            "kek_file = \"k\"\nport = 1",
            "kek_file = \"k\"\n[node]\nrole = \"replica\"",
            "init = true\n[node]\nrole = \"replica\"",
            "kek_file = \"k\"\ninit = true\n[join]\naddresses = [\"a:1\"]",
            "kek_file = \"k\"\nquotas = [\"UsersPerAccount\"]",
            "kek_file = \"k\"\n[node]\nregion = \"\"",
            "kek_file = \"k\"\n[cluster]\nevict_after_s = 9",
            "kek_file = \"k\"\n[snapshots]\nevery_records = 0",
            "kek_file = \"k\"\n[snapshots]\nevery_bytes = 0",
            "kek_file = \"k\"\n[snapshots]\ncheck_every_s = 0",
            "kek_file = \"k\"\n[web_identity]\nissuer_url = \"https://id.example.com/\"",
        ] {
            let config = Config::effective(Flags::default(), file);
            assert!(config.and_then(Config::checked).is_err(), "{file}");
        }
    }

    #[test]
    fn who_listens_on_all_addresses_says_where_others_reach_it() {
        let refusal = |listen: &str| {
            let file = format!("kek_file = \"k\"\n{listen}");
            let config = Config::effective(Flags::default(), &file).and_then(Config::checked);
            config.err().map(|error| error.to_string()).unwrap_or_default()
        };
        let listen = "[listen]\naws = \"0.0.0.0:7400\"\ngrpc = \"[::]:7401\"\n[advertise]\n";
        assert!(refusal(listen).contains("set `advertise.grpc`"));
        let grpc = format!("{listen}grpc = \"a:7401\"\n");
        assert!(refusal(&grpc).contains("set `advertise.aws`"));
        assert!(refusal(&format!("{grpc}aws = \"0.0.0.0:1\"")).contains("set `advertise.aws`"));
        assert_eq!(refusal(&format!("{grpc}aws = \"a:7400\"")), "");
    }

    #[test]
    fn join_addresses_are_limited() {
        let with = |n| {
            let join = vec!["a:1".to_owned(); n];
            let flags = Flags { join, ..Flags::default() };
            Config::effective(flags, "kek_file = \"k\"").and_then(Config::checked)
        };
        assert!(with(JOIN_ADDRESSES_MAX).is_ok());
        assert!(with(JOIN_ADDRESSES_MAX + 1).is_err());
    }
}
