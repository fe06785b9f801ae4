//! The route rules in force, reloaded when the configuration file or the store's key changes.
//!
//! **Invariants.** A request sees one whole set of rules. An unusable file changes nothing.

use std::{
    path::Path,
    sync::{Arc, PoisonError, RwLock},
    time::Duration,
};

use gateways::proxy::{Router, S3Rules, ServiceSettings};
use model::Secret;
use wire::v1::NodeFault;

use super::s3_store::S3Store;
use crate::{
    authn::oidc::bearer::BearerTokens,
    config::{Config, Flags, GatewaySettings, Overrides, StoreFiles},
    observability::metrics::Count,
    runtime::shutdown::Stop,
};

/// Polling also notices a swapped symbolic link, which is how Kubernetes updates a `ConfigMap`.
const POLL_EVERY: Duration = Duration::from_millis(500);

/// The `[gateways]` table and the files that it names, or the reason why they are unusable.
type Reading = Result<(GatewaySettings, Option<StoreFiles>), String>;

pub(crate) struct RouteRules {
    current: RwLock<Arc<Rules>>,
    pub(super) tokens: Arc<BearerTokens>,
}

/// One set of rules for proxies.
#[derive(Default)]
pub(super) struct Rules {
    pub(super) router: Router,
    pub(super) services: Vec<ServiceSettings>,
    pub(super) s3: S3Rules,
    pub(super) store: Option<S3Store>,
}

impl RouteRules {
    /// Puts the settings in force, also at `tokens`. Returns the task that follows their files
    /// until shutdown. `failing` is 1 while a file is unusable.
    pub(crate) fn start(
        settings: &GatewaySettings,
        tokens: Arc<BearerTokens>,
        failing: Count,
        stop: Stop,
    ) -> (Arc<Self>, impl Future<Output = ()> + use<>) {
        let rules = Arc::new(Self { current: RwLock::default(), tokens });
        let first = with_files(GatewaySettings { source: None, ..settings.clone() });
        rules.apply(&first, &failing);
        (rules.clone(), rules.watch(settings.clone(), first, failing, stop))
    }

    /// Returns the warnings about the S3 gateway for `writ doctor`. `accounts` is their number.
    pub(crate) async fn s3_faults(self: Arc<Self>, accounts: usize) -> Vec<NodeFault> {
        let warn = |text: String, remedy: &str| {
            let (check, remedy) = ("settings".to_owned(), remedy.to_owned());
            vec![NodeFault { check, text, remedy, is_warning: true }]
        };
        let rules = self.current();
        if let Some(store) = &rules.store {
            let remedy = "check the store, and `url`, `region` and `credentials_file`";
            return store.test().await.err().map_or(Vec::new(), |it| warn(it.to_string(), remedy));
        }
        if accounts < 2 || rules.router.s3_hosts.is_empty() || !rules.s3.owners().is_empty() {
            return Vec::new();
        }
        warn(
            "several accounts share the S3 gateway, and its buckets have no owners".to_owned(),
            "set `gateways.s3_buckets`, or each account with a proxy reaches every bucket",
        )
    }

    pub(super) fn current(&self) -> Arc<Rules> {
        Arc::clone(&self.current.read().unwrap_or_else(PoisonError::into_inner))
    }

    async fn watch(
        self: Arc<Self>,
        mut settings: GatewaySettings,
        first: Reading,
        failing: Count,
        mut stop: Stop,
    ) {
        // A pipe can be read only once.
        let source = settings.source.take().filter(|(path, _)| path.is_file());
        if source.is_none() && settings.s3_store.is_none() {
            return stop.stopped().await;
        }
        let (mut previous, mut handled) = (first.clone(), first);
        while tokio::time::timeout(POLL_EVERY, stop.stopped()).await.is_err() {
            let (source, fixed) = (source.clone(), settings.clone());
            let reading = tokio::task::spawn_blocking(move || {
                source.map_or(Ok(fixed), |(path, flags)| read(&path, flags)).and_then(with_files)
            });
            let reading = reading.await.unwrap_or_else(|error| Err(error.to_string()));
            // A half-written file can be valid, so a change counts only when two polls agree.
            if reading == previous && reading != handled {
                if let Some(routes) = self.apply(&reading, &failing) {
                    tracing::info!(routes, "reloaded the route rules");
                }
                handled.clone_from(&reading);
            }
            previous = reading;
        }
    }

    /// Returns the number of routes, if the reading is usable.
    fn apply(&self, reading: &Reading, failing: &Count) -> Option<usize> {
        let routes = reading.clone().and_then(|(settings, files)| self.set(&settings, files));
        failing.set(routes.is_err().into());
        routes.inspect_err(|error| tracing::warn!(%error, "keeping the previous route rules")).ok()
    }

    fn set(&self, settings: &GatewaySettings, files: Option<StoreFiles>) -> Result<usize, String> {
        let store = settings.s3_store.as_ref().zip(files);
        let rules = Rules {
            router: settings.router(),
            services: settings.services.clone(),
            s3: settings.s3_rules(),
            store: store.map(|(settings, files)| S3Store::new(settings, files)).transpose()?,
        };
        *self.current.write().unwrap_or_else(PoisonError::into_inner) = Arc::new(rules);
        self.tokens.set_rules(settings);
        Ok(settings.routes.len())
    }
}

fn with_files(settings: GatewaySettings) -> Reading {
    let files = settings.store_files().map_err(|error| error.to_string())?;
    Ok((settings, files))
}

fn read(path: &Path, overrides: Overrides) -> Result<GatewaySettings, String> {
    let text = cli_common::text_file::read(path).map(Secret::new);
    let text = text.map_err(|error| format!("cannot read `{}`: {error}", path.display()))?;
    // A failed `generate > FILE` leaves an empty file.
    if text.expose().trim().is_empty() {
        return Err(format!("`{}` is empty", path.display()));
    }
    let config = Config::effective(Flags { overrides, ..Flags::default() }, text.expose());
    config
        .and_then(Config::checked)
        .map(|config| config.gateways)
        .map_err(|error| error.to_string())
}
