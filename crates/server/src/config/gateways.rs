//! The `[gateways]` table: route rules, and the credentials of applications' users.

use std::path::PathBuf;

use clap::Args;
use gateways::proxy::{BucketOwners, Route, Router, S3Host, S3Rules, ServiceSettings, UserBy};
use identity::{
    authz::ways_in::{Opening, WayIn},
    sts::web_identity::bearer::Mapping,
};

use super::{
    ConfigError, Overrides, S3StoreSettings, StoreFiles, TokenRule, VisitorRule, settings,
};

const PREFIX: &str = "gateways.";

settings! {
    /// The rules that map proxied requests to actions and resources.
    pub struct GatewaySettings {
        /// The route rules for Envoy and forward-auth, as a TOML array of tables with `service`,
        /// `methods`, `path`, and either `action` and `resource` or `public`. `preflight` lets CORS
        /// preflights pass. The first match applies. The node reloads the `[gateways]` table when
        /// its configuration file changes. `absent` lists the condition keys that the request
        /// lacks.
        pub routes: Vec<Route> as Toml = Vec::new(),
        /// The host names for the built-in S3 rules: `NAME` for path-style requests, and `*.NAME`
        /// for virtual-hosted buckets. The rules refuse every other host.
        pub s3_hosts: Vec<S3Host> = Vec::new(),
        /// The accounts that own the buckets, as a TOML table from a bucket's name, or a prefix
        /// with a final `*`, to an account id. The longest match applies, and any other bucket is
        /// refused. Without it, every bucket belongs to the account of the proxy that asks.
        pub s3_buckets: BucketOwners as Toml = BucketOwners::default(),
        /// The S3 store for which this node signs allowed requests, as a TOML table with `url`,
        /// `credentials_file` and `proxies`. `kind`, `region` and `ca_file` are optional. It needs
        /// `gateways.s3_buckets`.
        pub s3_store: Option<S3StoreSettings> as Toml = None,
        /// The services whose users sign in at the proxy, as a TOML array of tables with `name`,
        /// `user_header` and an optional `user_by` (`name` or `external_id`). The proxy must
        /// overwrite that header in every request.
        pub services: Vec<ServiceSettings> as Toml = Vec::new(),
        /// The JWTs that clients may present, as a TOML array of tables with `provider`,
        /// `audience`, `services`, and one of `name_claim`, `external_id_claim` and `role`. The
        /// first match applies. `fallback_role`, `audience_claim`, `token_type`, `claims` and
        /// `caller_verifies_cnf` are optional.
        pub tokens: Vec<TokenRule> as Toml = Vec::new(),
        /// The roles of visitors without a credential, as a TOML array of tables with `role` and
        /// `services`.
        pub visitors: Vec<VisitorRule> as Toml = Vec::new(),
        /// The configuration file that a node watches, and the flags that override it.
        #[serde(skip)]
        pub(crate) source: Option<(PathBuf, Overrides)> as NoFlag = None,
    }
}

impl GatewaySettings {
    pub(crate) fn router(&self) -> Router {
        Router { routes: self.routes.clone(), s3_hosts: self.s3_hosts.clone() }
    }

    pub(crate) fn s3_rules(&self) -> S3Rules {
        let kind = self.s3_store.as_ref().map(|store| store.kind);
        S3Rules::new(self.s3_hosts.clone(), self.s3_buckets.clone(), kind)
    }

    /// Checks the settings of the S3 store, if there is one, and reads its files.
    pub(crate) fn store_files(&self) -> Result<Option<StoreFiles>, ConfigError> {
        let Some(store) = &self.s3_store else { return Ok(None) };
        let fault = if self.s3_hosts.is_empty() || self.s3_buckets.is_empty() {
            Some("`gateways.s3_store` needs `gateways.s3_hosts` and `gateways.s3_buckets`")
        } else {
            store.fault()
        };
        fault.map_or_else(|| store.read_files().map(Some), |it| Err(ConfigError::Contradiction(it)))
    }

    /// Returns the ways in that these settings open.
    pub(crate) fn openings(&self) -> Vec<Opening> {
        let Self {
            tokens,
            visitors,
            services,
            routes: _,
            source: _,
            s3_hosts: _,
            s3_buckets: _,
            s3_store: _,
        } = self;
        let proxies = services.iter().map(|ServiceSettings { name: _, user_header, user_by }| {
            let header = String::from(user_header.clone());
            let mapping = match user_by {
                UserBy::Name => Mapping::UserName(header),
                UserBy::ExternalId => Mapping::ExternalId(header),
            };
            // A proxy's service names its route rules, which can have any actions.
            Opening::new(WayIn::ProxyUser, None, vec!["*".to_owned()], mapping)
        });
        let rules =
            tokens.iter().map(|it| &it.opening).chain(visitors.iter().map(|it| &it.opening));
        rules.cloned().chain(proxies).collect()
    }
}

/// The flags of this table alone, for `writ route test`.
#[derive(Clone, Debug, Args)]
#[command(args = GatewaySettings::flags(PREFIX))]
pub(crate) struct GatewayFlags {
    #[command(flatten)]
    overrides: Overrides,
}

impl GatewayFlags {
    /// Returns the settings with the values of these flags.
    pub(crate) fn over(&self, mut settings: GatewaySettings) -> GatewaySettings {
        settings.overlay(PREFIX, &self.overrides);
        settings
    }
}
