//! The `[gateways]` table and its flags: route rules, and the credentials of applications' users.

use std::path::PathBuf;

use clap::Args;
use gateways::proxy::UserBy;
use gateways::proxy::{BucketOwners, Route, Router, S3Host, S3Rules, ServiceSettings};
use identity::{
    authz::ways_in::{Opening, WayIn},
    sts::web_identity::bearer::Mapping,
};
use serde::{Deserialize, Serialize, de::DeserializeOwned};

use super::{ConfigError, S3StoreSettings, StoreFiles, TokenRule, VisitorRule};

/// The rules that map proxied requests to actions and resources.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct GatewaySettings {
    /// The route rules, in order.
    pub routes: Vec<Route>,
    /// The host names for the built-in S3 rules.
    pub s3_hosts: Vec<S3Host>,
    /// The account that owns each bucket.
    pub s3_buckets: BucketOwners,
    /// The store for which the node signs.
    pub s3_store: Option<S3StoreSettings>,
    /// The services whose users sign in at the proxy.
    pub services: Vec<ServiceSettings>,
    /// The rules for clients' JWTs, in order.
    pub tokens: Vec<TokenRule>,
    /// The roles of visitors without a credential, in order.
    pub visitors: Vec<VisitorRule>,
    /// The configuration file that a node watches, and the flags that override it.
    #[serde(skip)]
    pub source: Option<(PathBuf, GatewayFlags)>,
}

/// The same as flags and environment variables.
#[derive(Clone, Debug, Default, PartialEq, Eq, Args)]
pub struct GatewayFlags {
    /// The route rules for Envoy and forward-auth, as a TOML array of tables with `service`,
    /// `methods`, `path`, and either `action` and `resource` or `public`. `preflight` lets CORS
    /// preflights pass. The first match applies. The node reloads the `[gateways]` table when its
    /// configuration file changes. `absent` lists the condition keys that the request lacks.
    #[arg(long, env = "WRIT_GATEWAYS_ROUTES", value_parser = parse_tables::<Route>)]
    pub gateways_routes: Option<Box<[Route]>>,
    /// The host names for the built-in S3 rules: `NAME` for path-style requests, and `*.NAME` for
    /// virtual-hosted buckets. The rules refuse every other host.
    #[arg(long, env = "WRIT_GATEWAYS_S3_HOSTS", value_delimiter = ',')]
    pub gateways_s3_hosts: Option<Vec<S3Host>>,
    /// The accounts that own the buckets, as a TOML table from a bucket's name, or a prefix with a
    /// final `*`, to an account id. The longest match applies, and any other bucket is refused.
    /// Without it, every bucket belongs to the account of the proxy that asks.
    #[arg(long, env = "WRIT_GATEWAYS_S3_BUCKETS", value_parser = parse_table::<BucketOwners>)]
    pub gateways_s3_buckets: Option<BucketOwners>,
    /// The S3 store for which this node signs allowed requests, as a TOML table with `url`,
    /// `credentials_file` and `proxies`. `kind`, `region` and `ca_file` are optional. It needs
    /// `gateways.s3_buckets`.
    #[arg(long, env = "WRIT_GATEWAYS_S3_STORE", value_parser = parse_table::<S3StoreSettings>)]
    pub gateways_s3_store: Option<S3StoreSettings>,
    /// The services whose users sign in at the proxy, as a TOML array of tables with `name`,
    /// `user_header` and an optional `user_by` (`name` or `external_id`). The proxy must overwrite
    /// that header in every request.
    #[arg(long, env = "WRIT_GATEWAYS_SERVICES", value_parser = parse_tables::<ServiceSettings>)]
    pub gateways_services: Option<Box<[ServiceSettings]>>,
    /// The JWTs that clients may present, as a TOML array of tables with `provider`, `audience`,
    /// `services`, and one of `name_claim`, `external_id_claim` and `role`. The first match
    /// applies. `fallback_role`, `audience_claim`, `token_type`, `claims` and `caller_verifies_cnf`
    /// are optional.
    #[arg(long, env = "WRIT_GATEWAYS_TOKENS", value_parser = parse_tables::<TokenRule>)]
    pub gateways_tokens: Option<Box<[TokenRule]>>,
    /// The roles of visitors without a credential, as a TOML array of tables with `role` and
    /// `services`.
    #[arg(long, env = "WRIT_GATEWAYS_VISITORS", value_parser = parse_tables::<VisitorRule>)]
    pub gateways_visitors: Option<Box<[VisitorRule]>>,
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

    pub(super) fn overlay(&mut self, flags: GatewayFlags) {
        let GatewayFlags {
            gateways_routes: routes,
            gateways_s3_hosts: hosts,
            gateways_s3_buckets: buckets,
            gateways_s3_store: store,
            gateways_services: services,
            gateways_tokens: tokens,
            gateways_visitors: visitors,
        } = flags;
        if let Some(routes) = routes {
            self.routes = routes.into();
        }
        if let Some(hosts) = hosts {
            self.s3_hosts = hosts;
        }
        if let Some(buckets) = buckets {
            self.s3_buckets = buckets;
        }
        self.s3_store = store.or(self.s3_store.take());
        if let Some(services) = services {
            self.services = services.into();
        }
        if let Some(visitors) = visitors {
            self.visitors = visitors.into();
        }
        if let Some(tokens) = tokens {
            self.tokens = tokens.into();
        }
    }
}

pub(super) fn parse_tables<T: DeserializeOwned>(text: &str) -> Result<Box<[T]>, toml::de::Error> {
    parse_table(text)
}

fn parse_table<T: DeserializeOwned>(text: &str) -> Result<T, toml::de::Error> {
    text.trim().parse::<toml::Value>()?.try_into()
}
