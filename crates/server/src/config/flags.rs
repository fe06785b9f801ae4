//! The settings as flags and environment variables.
//!
//! A flag's doc comment is the one description of its setting: `--help`, `writ server config` and
//! `docs/reference/configuration.md` all show it.

use std::{net::SocketAddr, path::PathBuf};

use clap::Args;
use model::Secret;

use super::{
    AuditFlags, BackupFlags, Cidr, Config, ConsoleFlags, DecisionLogFlags, GatewayFlags, LogFormat,
    ProfileFlags, RateLimitFlags, Role, SigningKeyFlags,
};

/// The same as flags and environment variables.
#[derive(Clone, Debug, Default, Args)]
pub struct Flags {
    /// The configuration file (TOML).
    #[arg(long, env = "WRIT_CONFIG")]
    pub config: Option<PathBuf>,
    /// The data directory. Each node needs its own.
    #[arg(long, env = "WRIT_DATA_DIR")]
    pub data_dir: Option<PathBuf>,
    /// A file with the key-encryption key (KEK): 32 bytes as hex or base64. Every writer needs the
    /// same key. A read replica must not have it.
    #[arg(long, env = "WRIT_KEK_FILE")]
    pub kek_file: Option<PathBuf>,
    /// A command that prints the KEK, in place of a file. It is split at spaces and runs without a
    /// shell.
    #[arg(long, env = "WRIT_KEK_COMMAND")]
    pub kek_command: Option<String>,
    /// Start a new cluster if the data directory is empty.
    #[arg(long, env = "WRIT_INIT")]
    pub init: bool,
    /// Account quotas that differ from AWS's, each as `NAME=NUMBER`, such as
    /// `UsersPerAccount=100000`. Give every node the same list.
    #[arg(long, env = "WRIT_QUOTAS", value_delimiter = ',')]
    pub quotas: Vec<String>,
    /// The addresses or CIDR networks of the proxies whose `X-Forwarded-For` and
    /// `X-Forwarded-Proto` headers count for policies and the audit trail.
    #[arg(long, env = "WRIT_TRUSTED_PROXIES", value_delimiter = ',')]
    pub trusted_proxies: Vec<Cidr>,
    /// The node's role, `writer` or `replica`. It is fixed at the first start.
    #[arg(long, env = "WRIT_NODE_ROLE")]
    pub role: Option<Role>,
    /// The node's region, for `writ wait --scope region:NAME`. It is fixed at the first start.
    #[arg(long, env = "WRIT_NODE_REGION")]
    pub region: Option<String>,
    /// The listen address of the IAM and STS APIs. Beyond loopback, the node serves them over TLS.
    #[arg(long, env = "WRIT_LISTEN_AWS")]
    pub listen_aws: Option<SocketAddr>,
    /// The listen address of gRPC (TLS), for other nodes and for the `writ` command.
    #[arg(long, env = "WRIT_LISTEN_GRPC")]
    pub listen_grpc: Option<SocketAddr>,
    /// The listen address of `/livez`, `/readyz` and `/metrics`. It has no authentication.
    #[arg(long, env = "WRIT_LISTEN_OPS")]
    pub listen_ops: Option<SocketAddr>,
    /// The path of a Unix socket that also serves checks, plans, waits and changes. The node's user
    /// and group can connect.
    #[arg(long, env = "WRIT_LISTEN_UNIX")]
    pub listen_unix: Option<PathBuf>,
    /// TLS for the AWS listener.
    #[command(flatten)]
    pub tls: super::TlsFlags,
    /// Close an HTTP connection after this many idle seconds. Keep it above the idle timeout of
    /// your load balancer.
    #[arg(long, env = "WRIT_HTTP_IDLE_TIMEOUT_S")]
    pub http_idle_timeout_s: Option<u64>,
    /// The `HOST:PORT` at which clients reach the IAM and STS APIs. Defaults to the listen address.
    /// Only a read replica may leave that a wildcard address.
    #[arg(long, env = "WRIT_ADVERTISE_AWS")]
    pub advertise_aws: Option<String>,
    /// The `HOST:PORT` at which nodes and clients reach gRPC. Defaults to the listen address.
    /// Only a read replica may leave that a wildcard address.
    #[arg(long, env = "WRIT_ADVERTISE_GRPC")]
    pub advertise_grpc: Option<String>,
    /// The gRPC addresses of up to 32 members through which the node joins at its first start.
    #[arg(long, env = "WRIT_JOIN_ADDRESSES", value_delimiter = ',')]
    pub join: Vec<String>,
    /// The single-use token from `writ token create`. Prefer the environment variable: other users
    /// of the machine can read flags.
    #[arg(long, env = "WRIT_JOIN_TOKEN", hide_env_values = true, value_parser = parse_secret)]
    pub join_token: Option<Secret<String>>,
    /// The SHA-256 of the cluster's CA certificate, in hex. Needed only if the join token lacks it.
    #[arg(long, env = "WRIT_JOIN_CA_FINGERPRINT")]
    pub join_ca_fingerprint: Option<String>,
    /// The gRPC addresses of all writers, the same on every node. An empty node joins their
    /// cluster. They found one when all of them are up and empty.
    #[arg(long, visible_alias = "seeds", env = "WRIT_BOOTSTRAP_SEEDS", value_delimiter = ',')]
    pub bootstrap_seeds: Vec<String>,
    /// A file with a secret of at least 32 random characters, the same on every node.
    #[arg(long, env = "WRIT_BOOTSTRAP_SECRET_FILE")]
    pub bootstrap_secret_file: Option<PathBuf>,
    /// The ids of the clusters beside which an empty node may found a new one, although they have
    /// a folder in its archive or their members call it.
    #[arg(long, env = "WRIT_BOOTSTRAP_IGNORE_CLUSTERS", value_delimiter = ',')]
    pub bootstrap_ignore_clusters: Vec<String>,
    /// Permanently remove a member after this many seconds without contact: at least 10, or 0 for
    /// never. The Raft leader's value applies.
    #[arg(long, env = "WRIT_EVICT_AFTER_S")]
    pub evict_after_s: Option<u64>,
    /// The longest expected round trip between two nodes, from 200 to 1500 milliseconds. Raft's
    /// timeouts scale with it. Give every node the same value.
    #[arg(long, env = "WRIT_CLUSTER_ROUND_TRIP_MS_MAX")]
    pub cluster_round_trip_ms_max: Option<u64>,
    /// Remove a read replica after this many seconds without contact: at least 10, or 0 for never.
    /// Set it on the writers.
    #[arg(long, env = "WRIT_CLUSTER_EVICT_REPLICAS_AFTER_S")]
    pub cluster_evict_replicas_after_s: Option<u64>,
    /// Make this read replica leave the cluster when it stops, and join as a new node when it
    /// starts. It needs seeds.
    #[arg(long, env = "WRIT_CLUSTER_LEAVE_ON_STOP")]
    pub cluster_leave_on_stop: bool,
    /// The lifetime of the node certificates that this writer issues, in seconds. A node renews its
    /// certificate after a third of it.
    #[arg(long, env = "WRIT_CLUSTER_CERTIFICATE_LIFETIME_S")]
    pub cluster_certificate_lifetime_s: Option<u64>,
    /// Take a snapshot after the log has grown by this many records.
    #[arg(long, env = "WRIT_SNAPSHOT_EVERY_RECORDS")]
    pub snapshot_every_records: Option<u64>,
    /// Take a snapshot after the log has grown by this many bytes.
    #[arg(long, env = "WRIT_SNAPSHOT_EVERY_BYTES")]
    pub snapshot_every_bytes: Option<u64>,
    /// Keep up to this many bytes of log for lagging members. A member that is further behind
    /// receives a snapshot.
    #[arg(long, env = "WRIT_SNAPSHOT_LOG_BYTES_MAX")]
    pub snapshot_log_bytes_max: Option<u64>,
    /// The interval, in seconds, at which the node verifies its snapshot files.
    #[arg(long, env = "WRIT_SNAPSHOT_CHECK_EVERY_S")]
    pub snapshot_check_every_s: Option<u64>,
    /// The size of the cache of compiled policies, in bytes. The default grows with the number of
    /// users and roles.
    #[arg(long, env = "WRIT_CHECKS_PREPARED_BYTES_MAX")]
    pub checks_prepared_bytes_max: Option<u64>,
    /// Refuse checks and report not ready unless the node has caught up with half of the writers
    /// within this many milliseconds: at least 100, or 0 for no bound.
    #[arg(long, env = "WRIT_CHECKS_MAX_STALENESS_MS")]
    pub checks_max_staleness_ms: Option<u64>,
    /// A serving lease for this read replica that is shorter than the profile's, from 500
    /// milliseconds, or 0 for the profile's. A writer has no lease of its own.
    #[arg(long, env = "WRIT_CHECKS_LEASE_MS")]
    pub checks_lease_ms: Option<u64>,
    /// Make this read replica serve its last state without any writer, also after a restart, for
    /// as long as the profile permits. Waits never report it as fenced.
    #[arg(long, env = "WRIT_CHECKS_STATIC", num_args = 0..=1, default_missing_value = "true")]
    pub checks_static: Option<bool>,
    /// OpenID Connect issuers whose JSON Web Key Set the node reads from a file instead of fetching
    /// it, each as `https://ISSUER=FILE`.
    #[arg(long, env = "WRIT_WEB_IDENTITY_KEY_FILES", value_delimiter = ',')]
    pub web_identity_key_files: Vec<String>,
    /// For development: the URLs of OpenID Connect issuers on this machine that serve plain HTTP,
    /// such as `http://localhost:8080/realms/dev`.
    #[arg(long, env = "WRIT_WEB_IDENTITY_HTTP_ISSUERS", value_delimiter = ',')]
    pub web_identity_http_issuers: Vec<String>,
    /// Further OpenID Connect issuers that many tenants share, each with a claim that names one, as
    /// `https://ISSUER=CLAIM`. A role that admits any tenant counts as public.
    #[arg(long, env = "WRIT_WEB_IDENTITY_SHARED_ISSUERS", value_delimiter = ',')]
    pub web_identity_shared_issuers: Vec<String>,
    /// A PEM file of CA certificates for connections to OpenID Connect issuers. Defaults to the
    /// system's trust store.
    #[arg(long, env = "WRIT_WEB_IDENTITY_CA_FILE")]
    pub web_identity_ca_file: Option<PathBuf>,
    /// Allow issuers at private and loopback addresses. A principal that may create an OpenID
    /// Connect provider can then make nodes send requests to those addresses.
    #[arg(long, env = "WRIT_WEB_IDENTITY_PRIVATE_ADDRESSES")]
    pub web_identity_private_addresses: bool,
    /// While an issuer is unreachable, keep using its keys for this many seconds after their
    /// renewal was due. Defaults to seven days.
    #[arg(long, env = "WRIT_WEB_IDENTITY_KEEP_KEYS_S")]
    pub web_identity_keep_keys_s: Option<u64>,
    /// A URL that the node accepts as the recipient of SAML assertions, besides AWS's sign-in URLs.
    #[arg(long, env = "WRIT_WEB_IDENTITY_SAML_ENDPOINT")]
    pub web_identity_saml_endpoint: Option<String>,
    /// The base URL of the tokens that this cluster issues. Outside services fetch the public keys
    /// from it.
    #[arg(long, env = "WRIT_WEB_IDENTITY_ISSUER_URL")]
    pub web_identity_issuer_url: Option<String>,
    /// The audit trail.
    #[command(flatten)]
    pub audit: AuditFlags,
    /// Delivery of audit files to a bucket.
    #[command(flatten)]
    pub audit_delivery: super::AuditDeliveryFlags,
    /// The continuous archive.
    #[command(flatten)]
    pub archive: super::ArchiveFlags,
    /// Signature verification at cut-off replicas.
    #[command(flatten)]
    pub signing_keys: SigningKeyFlags,
    /// The profile of a new cluster.
    #[command(flatten)]
    pub profile: ProfileFlags,
    /// The settings that are gone.
    #[command(flatten)]
    pub removed: super::removed::RemovedFlags,
    /// Route rules for reverse proxies.
    #[command(flatten)]
    pub gateways: GatewayFlags,
    /// Rate limits per caller and per address.
    #[command(flatten)]
    pub rate_limits: RateLimitFlags,
    /// The decision log.
    #[command(flatten)]
    pub decision_log: DecisionLogFlags,
    /// The change feed.
    #[command(flatten)]
    pub changes: super::ChangeFlags,
    /// Scheduled backups.
    #[command(flatten)]
    pub backup: BackupFlags,
    /// The schedule of the compliance preset.
    #[command(flatten)]
    pub compliance: super::ComplianceFlags,
    /// Sign-in to the web console.
    #[command(flatten)]
    pub console: ConsoleFlags,
    /// Stalls and the drain before a stop.
    #[command(flatten)]
    pub health: super::HealthFlags,
    /// The format of log lines, `human` or `json`.
    #[arg(long, env = "WRIT_LOG_FORMAT")]
    pub log_format: Option<LogFormat>,
    /// The log filter: a level such as `warn`, or directives such as `info,server=debug`.
    #[arg(long, env = "WRIT_LOG")]
    pub log: Option<String>,
    /// The URL of an OTLP/gRPC collector for traces.
    #[arg(long, env = "WRIT_OTLP_ENDPOINT")]
    pub otlp_endpoint: Option<String>,
}

fn parse_secret(text: &str) -> Result<Secret<String>, std::convert::Infallible> {
    Ok(Secret::new(text.to_owned()))
}

impl Config {
    pub(super) fn overlay(&mut self, flags: Flags) {
        let Flags { config: _, data_dir, kek_file, init, role, region, .. } = flags;
        set(&mut self.data_dir, data_dir);
        self.kek_file = kek_file.or(self.kek_file.take());
        self.kek_command = flags.kek_command.or(self.kek_command.take());
        self.init |= init;
        let given = |list: Vec<String>| (!list.is_empty()).then_some(list);
        set(&mut self.quotas, given(flags.quotas));
        set(&mut self.node.role, role);
        set(&mut self.node.region, region);
        set(&mut self.listen.aws, flags.listen_aws);
        set(&mut self.listen.grpc, flags.listen_grpc);
        set(&mut self.listen.ops, flags.listen_ops);
        self.listen.unix = flags.listen_unix.or(self.listen.unix.take());
        if !flags.trusted_proxies.is_empty() {
            self.trusted_proxies = flags.trusted_proxies;
        }
        self.tls.overlay(flags.tls);
        set(&mut self.http.idle_timeout_s, flags.http_idle_timeout_s);
        self.advertise.aws = flags.advertise_aws.or(self.advertise.aws.take());
        self.advertise.grpc = flags.advertise_grpc.or(self.advertise.grpc.take());
        if !flags.join.is_empty() {
            self.join.addresses = flags.join;
        }
        self.join.token = flags.join_token.or(self.join.token.take());
        self.join.ca_fingerprint = flags.join_ca_fingerprint.or(self.join.ca_fingerprint.take());
        set(&mut self.cluster.evict_after_s, flags.evict_after_s);
        set(&mut self.cluster.round_trip_ms_max, flags.cluster_round_trip_ms_max);
        set(&mut self.cluster.evict_replicas_after_s, flags.cluster_evict_replicas_after_s);
        self.cluster.leave_on_stop |= flags.cluster_leave_on_stop;
        set(&mut self.cluster.certificate_lifetime_s, flags.cluster_certificate_lifetime_s);
        set(&mut self.bootstrap.seeds, given(flags.bootstrap_seeds));
        set(&mut self.bootstrap.ignore_clusters, given(flags.bootstrap_ignore_clusters));
        set(&mut self.bootstrap.secret_file, flags.bootstrap_secret_file.map(Some));
        set(&mut self.snapshots.every_records, flags.snapshot_every_records);
        set(&mut self.snapshots.every_bytes, flags.snapshot_every_bytes);
        set(&mut self.snapshots.log_bytes_max, flags.snapshot_log_bytes_max);
        set(&mut self.snapshots.check_every_s, flags.snapshot_check_every_s);
        set(&mut self.checks.prepared_bytes_max, flags.checks_prepared_bytes_max);
        set(&mut self.checks.max_staleness_ms, flags.checks_max_staleness_ms);
        set(&mut self.checks.lease_ms, flags.checks_lease_ms);
        set(&mut self.checks.is_static, flags.checks_static);
        let web_identity = &mut self.web_identity;
        set(&mut web_identity.key_files, given(flags.web_identity_key_files));
        set(&mut web_identity.http_issuers, given(flags.web_identity_http_issuers));
        set(&mut web_identity.shared_issuers, given(flags.web_identity_shared_issuers));
        web_identity.ca_file = flags.web_identity_ca_file.or(web_identity.ca_file.take());
        web_identity.private_addresses |= flags.web_identity_private_addresses;
        web_identity.keep_keys_s = flags.web_identity_keep_keys_s.or(web_identity.keep_keys_s);
        let saml_endpoint = flags.web_identity_saml_endpoint;
        web_identity.saml_endpoint = saml_endpoint.or(web_identity.saml_endpoint.take());
        self.audit.overlay(&flags.audit);
        self.archive.overlay(flags.archive);
        self.audit_delivery.overlay(flags.audit_delivery);
        self.signing_keys.overlay(&flags.signing_keys);
        self.profile.overlay(&flags.profile);
        self.rate_limits.overlay(&flags.rate_limits);
        self.gateways.overlay(flags.gateways);
        self.decision_log.overlay(flags.decision_log);
        self.changes.overlay(&flags.changes);
        self.health.overlay(&flags.health);
        self.backup.overlay(flags.backup);
        self.compliance.overlay(flags.compliance);
        self.console.overlay(flags.console);
        web_identity.issuer_url = flags.web_identity_issuer_url.or(web_identity.issuer_url.take());
        set(&mut self.log.format, flags.log_format);
        set(&mut self.log.filter, flags.log);
        self.otlp.endpoint = flags.otlp_endpoint.or(self.otlp.endpoint.take());
    }
}

fn set<T>(to: &mut T, from: Option<T>) {
    if let Some(value) = from {
        *to = value;
    }
}
