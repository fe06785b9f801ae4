//! The server's configuration: one struct, read once. `declare.rs` shows how to add a setting.
//!
//! **Invariants.** A flag wins over its `WRIT_*` variable, that over the file, that over the
//! default. A word in the file that is not known here is an error. What [`Config::documented`]
//! prints parses back to the same configuration (but for the join token, which is never shown).
//!
//! **Must not know:** what the parts of the server do with it.

mod archive;
mod audit;
mod audit_delivery;
mod backup;
mod changes;
mod checks;
mod cluster;
mod compliance;
mod console;
mod decision_log;
mod declare;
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
mod snapshots;
mod syntax;
mod telemetry;
mod tls;
mod token_rules;
mod web_identity;

use std::{net::SocketAddr, path::PathBuf};

use identity::quotas::Quotas;
use serde::{Deserialize, Serialize};
use thiserror::Error;

pub use self::{
    archive::ArchiveSettings,
    audit::AuditSettings,
    audit_delivery::AuditDeliverySettings,
    backup::BackupSettings,
    changes::ChangeSettings,
    checks::Checks,
    cluster::{Bootstrap, Cluster, EVICT_AFTER_S_MIN, Join},
    compliance::ComplianceSettings,
    console::ConsoleSettings,
    decision_log::DecisionLogSettings,
    flags::Flags,
    gateways::GatewaySettings,
    health::HealthSettings,
    network::{Advertise, Cidr, Http, Listen},
    profile::ProfileSettings,
    rate_limits::RateLimitSettings,
    reference::Setting,
    s3_store::S3StoreSettings,
    signing_keys::SigningKeySettings,
    single_sign_on::SingleSignOn,
    snapshots::Snapshots,
    telemetry::{Log, LogFormat, Otlp},
    tls::{HostName, Tls},
    token_rules::{TokenRule, VisitorRule},
    web_identity::WebIdentity,
};
pub(crate) use self::{
    archive::BucketFlags, cluster::CERTIFICATE_LIFETIME_S_MAX, flags::Overrides,
    gateways::GatewayFlags, profile::profile_fault, s3_store::StoreFiles,
};
use self::{
    declare::settings,
    web_identity::{is_issuer_url, key_file},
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

settings! {
    /// The node's role and region, which are fixed at its first start.
    pub struct NodeConfig {
        /// The node's role, `writer` or `replica`. It is fixed at the first start.
        #[arg(long = "role")]
        pub role: Role = Role::Writer,
        /// The node's region, for `writ wait --scope region:NAME`. It is fixed at the first start.
        #[arg(long = "region")]
        pub region: String = "local".to_owned(),
    }
}

/// Whether an address stands for all that a machine has: it can be listened on, not reached.
fn is_everywhere(address: &str) -> bool {
    let address = address.parse::<SocketAddr>();
    address.is_ok_and(|address| address.ip().to_canonical().is_unspecified())
}

settings! {
    /// All settings of a node.
    pub struct Config {
        /// The data directory. Each node needs its own.
        pub data_dir: PathBuf = PathBuf::from("writ-data"),
        /// A file with the key-encryption key (KEK): 32 bytes as hex or base64. Every writer needs
        /// the same key. A read replica must not have it.
        pub kek_file: Option<PathBuf> = None,
        /// A command that prints the KEK, in place of a file. It is split at spaces and runs
        /// without a shell.
        pub kek_command: Option<String> = None,
        /// Start a new cluster if the data directory is empty.
        pub init: bool as Switch = false,
        /// Account quotas that differ from AWS's, each as `NAME=NUMBER`, such as
        /// `UsersPerAccount=100000`. Give every node the same list.
        pub quotas: Vec<String> = Vec::new(),
        /// The addresses or CIDR networks of the proxies whose `X-Forwarded-For` and
        /// `X-Forwarded-Proto` headers count for policies and the audit trail.
        pub trusted_proxies: Vec<Cidr> = Vec::new(),
    }
    tables {
        /// The node's role and region.
        node: NodeConfig,
        /// Listen addresses.
        listen: Listen,
        /// TLS for the AWS listener.
        tls: Tls,
        /// HTTP connections.
        http: Http,
        /// Advertised addresses.
        advertise: Advertise,
        /// Joining a cluster.
        join: Join,
        /// Forming a cluster without `init` and `join`.
        bootstrap: Bootstrap,
        /// Eviction and timing.
        cluster: Cluster,
        /// Snapshots and the size of the log.
        snapshots: Snapshots,
        /// The policy cache and staleness.
        checks: Checks,
        /// Identity providers' tokens.
        web_identity: WebIdentity,
        /// The audit trail.
        audit: AuditSettings,
        /// Delivery of audit files to a bucket.
        audit_delivery: AuditDeliverySettings,
        /// The continuous archive.
        archive: ArchiveSettings,
        /// Signature verification at cut-off replicas.
        signing_keys: SigningKeySettings,
        /// The profile of a new cluster.
        profile: ProfileSettings,
        /// Route rules for reverse proxies.
        gateways: GatewaySettings,
        /// Rate limits per caller and per address.
        rate_limits: RateLimitSettings,
        /// The decision log.
        decision_log: DecisionLogSettings,
        /// The change feed.
        changes: ChangeSettings,
        /// Scheduled backups.
        backup: BackupSettings,
        /// The schedule of the compliance preset.
        compliance: ComplianceSettings,
        /// Sign-in to the web console.
        console: ConsoleSettings,
        /// Stalls and the drain before a stop.
        health: HealthSettings,
        /// Logging.
        log: Log,
        /// Tracing.
        otlp: Otlp,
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
        let source = flags.config.clone().map(|path| (path, flags.overrides.clone()));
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
        config.overlay("", &flags.overrides);
        // An empty URL turns the archive off.
        config.archive.url.take_if(|url| url.is_empty());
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
    use super::{flags::tests::parse, *};

    const FILE: &str = "kek_file = \"k\"\n[node]\nregion = \"eu\"\n[join]\ntoken = \"hush-hush\"\n";

    #[test]
    fn flags_win_over_the_file_and_the_file_over_defaults() {
        let config = Config::effective(parse("--region us"), FILE).unwrap();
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
            let flags = parse(&"--join a:1 ".repeat(n));
            Config::effective(flags, "kek_file = \"k\"").and_then(Config::checked)
        };
        assert!(with(JOIN_ADDRESSES_MAX).is_ok());
        assert!(with(JOIN_ADDRESSES_MAX + 1).is_err());
    }
}
