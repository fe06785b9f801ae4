//! The route rules in force, reloaded when the configuration file changes.
//!
//! **Invariants.** A request sees one whole set of rules. An unusable file changes nothing.

use std::{
    path::Path,
    sync::{Arc, PoisonError, RwLock},
    time::Duration,
};

use gateways::proxy::{Router, ServiceSettings};
use model::Secret;

use crate::{
    authn::oidc::bearer::BearerTokens,
    config::{Config, Flags, GatewayFlags, GatewaySettings},
    observability::metrics::Count,
    runtime::shutdown::Stop,
};

/// Polling also notices a swapped symbolic link, which is how Kubernetes updates a `ConfigMap`.
const POLL_EVERY: Duration = Duration::from_millis(500);

/// The `[gateways]` table of a file, or the reason why the file is unusable.
type Reading = Result<GatewaySettings, String>;

pub(crate) struct RouteRules {
    current: RwLock<Arc<Rules>>,
    pub(super) tokens: Arc<BearerTokens>,
}

/// One set of rules for proxies.
#[derive(Default)]
pub(super) struct Rules {
    pub(super) router: Router,
    pub(super) services: Vec<ServiceSettings>,
}

impl RouteRules {
    /// Puts the settings in force, also at `tokens`.
    pub(crate) fn new(settings: &GatewaySettings, tokens: Arc<BearerTokens>) -> Arc<Self> {
        let rules = Self { current: RwLock::default(), tokens };
        rules.set(settings);
        Arc::new(rules)
    }

    pub(super) fn current(&self) -> Arc<Rules> {
        Arc::clone(&self.current.read().unwrap_or_else(PoisonError::into_inner))
    }

    /// Follows the file that `settings` came from, until shutdown. `failing` is 1 while the file
    /// is unusable.
    pub(crate) async fn watch(
        self: Arc<Self>,
        mut settings: GatewaySettings,
        failing: Count,
        mut stop: Stop,
    ) {
        // A pipe can be read only once.
        let Some(source) = settings.source.take().filter(|(path, _)| path.is_file()) else {
            return stop.stopped().await;
        };
        let (mut previous, mut handled) = (Ok(settings.clone()), Ok(settings));
        while tokio::time::timeout(POLL_EVERY, stop.stopped()).await.is_err() {
            let (path, flags) = source.clone();
            let reading = tokio::task::spawn_blocking(move || read(&path, flags)).await;
            let reading = reading.unwrap_or_else(|error| Err(error.to_string()));
            // A half-written file can be valid, so a change counts only when two polls agree.
            if reading == previous && reading != handled {
                failing.set(reading.is_err().into());
                self.apply(&reading);
                handled.clone_from(&reading);
            }
            previous = reading;
        }
    }

    fn apply(&self, reading: &Reading) {
        match reading {
            Ok(settings) => {
                self.set(settings);
                tracing::info!(routes = settings.routes.len(), "reloaded the route rules");
            }
            Err(error) => tracing::warn!(%error, "keeping the previous route rules"),
        }
    }

    fn set(&self, settings: &GatewaySettings) {
        let rules = Rules { router: settings.router(), services: settings.services.clone() };
        *self.current.write().unwrap_or_else(PoisonError::into_inner) = Arc::new(rules);
        self.tokens.set_rules(settings);
    }
}

fn read(path: &Path, gateways: GatewayFlags) -> Reading {
    let text = cli_common::text_file::read(path).map(Secret::new);
    let text = text.map_err(|error| format!("cannot read `{}`: {error}", path.display()))?;
    // A failed `generate > FILE` leaves an empty file.
    if text.expose().trim().is_empty() {
        return Err(format!("`{}` is empty", path.display()));
    }
    let config = Config::effective(Flags { gateways, ..Flags::default() }, text.expose());
    config.map(|config| config.gateways).map_err(|error| error.to_string())
}
