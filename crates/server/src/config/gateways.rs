//! Route rules for reverse proxies: the `[gateways]` table of the configuration, and its flags.

use std::path::PathBuf;

use clap::Args;
use gateways::proxy::{Route, Router, S3Host};
use serde::{Deserialize, Serialize};

/// The rules that map proxied requests to actions and resources.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct GatewaySettings {
    /// The route rules, in order.
    pub routes: Vec<Route>,
    /// The host names for the built-in S3 rules.
    pub s3_hosts: Vec<S3Host>,
    /// The configuration file that a node watches, and the flags that override it.
    #[serde(skip)]
    pub source: Option<(PathBuf, GatewayFlags)>,
}

/// The same as flags and environment variables.
#[derive(Clone, Debug, Default, PartialEq, Eq, Args)]
pub struct GatewayFlags {
    /// The route rules for Envoy and forward-auth, as a TOML array of tables with `service`,
    /// `methods`, `path`, `action` and `resource`. The first match applies. The node reloads the
    /// `[gateways]` table when its configuration file changes.
    #[arg(long, env = "WRIT_GATEWAYS_ROUTES", value_parser = parse_routes)]
    pub gateways_routes: Option<Box<[Route]>>,
    /// The host names for the built-in S3 rules: `NAME` for path-style requests, and `*.NAME` for
    /// virtual-hosted buckets. The rules refuse every other host.
    #[arg(long, env = "WRIT_GATEWAYS_S3_HOSTS", value_delimiter = ',')]
    pub gateways_s3_hosts: Option<Vec<S3Host>>,
}

impl GatewaySettings {
    pub(crate) fn router(&self) -> Router {
        Router { routes: self.routes.clone(), s3_hosts: self.s3_hosts.clone() }
    }

    pub(super) fn overlay(&mut self, flags: GatewayFlags) {
        let GatewayFlags { gateways_routes, gateways_s3_hosts } = flags;
        if let Some(routes) = gateways_routes {
            self.routes = routes.into();
        }
        if let Some(hosts) = gateways_s3_hosts {
            self.s3_hosts = hosts;
        }
    }
}

fn parse_routes(text: &str) -> Result<Box<[Route]>, toml::de::Error> {
    text.trim().parse::<toml::Value>()?.try_into()
}
