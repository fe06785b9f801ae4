//! Builds the services that the listeners share, and each listener's handlers.

use std::sync::Arc;

use futures_util::FutureExt as _;

use store::StoreHandle;

use super::{Host, ServerError, background::done};
use crate::{
    api::{
        aws::{AwsHttp, forward_lookup::ForwardedLookups},
        checks::ChecksHttp,
        console::{self, Console},
        edge::callers::Callers,
        gateways::{GatewaysHttp, ProxyChecks, rules::RouteRules},
        grpc::{Peers, membership::MembershipCalls, router::Router},
        http::Routes,
        listener::{Limits, Proxies},
        operations::OperationsHttp,
        ops::health,
        scim::ScimHttp,
    },
    audit::{Audit, bucket::Bucket},
    authn::{
        federation::Federation,
        oidc::bearer::BearerTokens,
        rate_limits::RateLimits,
        sigv4::{Authenticator, day_keys},
    },
    authz::{checker::Checker, checks::Checks, policy_cache::PolicyCache},
    cluster::{Cluster, backup, discovery::Discovery},
    config::{Config, Role},
    crypto::{kek::Keks, server_certificate::ServerCertificate},
    observability::metrics::Metrics,
    runtime::{shutdown::Stop, supervisor::Supervisor},
    service::{
        compliance::node_controls, dispatch::Dispatcher, operations::Resources, sign_in::SignIn,
        status,
    },
    usage::{
        decision_log::{self, DecisionLog},
        key_uses::{self, KeyUses},
        service_uses::{self, ServiceUses},
    },
};

/// The results of start-up from which the services are built.
pub(super) struct Started {
    pub(super) cluster: Arc<Cluster>,
    pub(super) audit: Option<Arc<Audit>>,
    pub(super) kek: Option<Arc<Keks>>,
    pub(super) discovery: Option<Arc<Discovery>>,
    pub(super) metrics: Arc<Metrics>,
    pub(super) store: StoreHandle,
}

/// Fails before the node joins a cluster if a service cannot open its file.
pub(super) fn check_files(config: &Config) -> Result<(), ServerError> {
    Bucket::new(&config.audit_delivery).map_err(ServerError::AuditDelivery)?;
    if config.node.role == crate::config::Role::Writer {
        crate::cluster::archive::storage::Storage::new(&config.archive)?;
    }
    let Some(path) = &config.decision_log.file else { return Ok(()) };
    decision_log::open(path)
        .map(drop)
        .map_err(|error| ServerError::DecisionLog(path.clone(), error))
}

pub(super) struct Services {
    pub(super) started: Started,
    keys: Arc<KeyUses>,
    callers: Arc<Callers>,
    dispatcher: Arc<Dispatcher>,
    /// Both listeners serve the AWS API, because writers forward strict calls over gRPC.
    aws: Arc<AwsHttp>,
    pub(super) checks: Arc<Checks>,
    proxies: Arc<ProxyChecks>,
}

impl Services {
    /// Builds the services and starts their background tasks.
    pub(super) fn start(
        tasks: &mut Supervisor<ServerError>,
        started: Started,
        federation: Federation,
        (config, host): (&Config, Host),
        limits: Limits,
        stop: &Stop,
    ) -> Self {
        let Started { cluster, audit, metrics, .. } = &started;
        let (keys, services) = (Arc::new(key_uses::uses()), Arc::new(ServiceUses::default()));
        tasks.spawn("key uses", done(key_uses::note(cluster.clone(), keys.clone(), stop.clone())));
        let recorded = service_uses::note(cluster.clone(), services.clone(), stop.clone());
        tasks.spawn("service uses", done(recorded));
        let rate_limits = RateLimits::new(&config.rate_limits, metrics);
        let authenticator = Arc::new(
            Authenticator::new(cluster.clone(), keys.clone()).with_rate_limits(rate_limits),
        );
        if config.node.role == Role::Replica {
            let keys_max = config.signing_keys.keys_max;
            tasks.spawn(
                "day keys",
                done(day_keys::prefetch(authenticator.clone(), keys_max, stop.clone())),
            );
        }
        federation.verifier.restore(&config.data_dir);
        let tokens = Arc::new(BearerTokens::new(
            cluster.core.clone(),
            federation.verifier.clone(),
            cluster.openings.clone(),
        ));
        if host == Host::Copy || crate::commands::dev_support::switch::is_temporary() {
            tokens.share_rules();
        }
        let dispatcher =
            Arc::new(Dispatcher::new(cluster.clone(), audit.clone(), services.clone(), federation));
        let callers =
            Arc::new(Callers::new(dispatcher.guard.clone(), authenticator.clone(), limits.bodies));
        let core = cluster.core.clone();
        let aws =
            AwsHttp::new(core, dispatcher.clone(), audit.clone(), authenticator.clone(), limits);
        let cache = PolicyCache::configured(&config.checks, metrics.clone());
        let log = DecisionLog::new(&config.decision_log, metrics.decision_log_dropped.clone());
        let log = log.map(|(log, writer)| {
            tasks.spawn("decision log", done(writer.run(stop.clone())));
            log
        });
        let mut checker = Checker::new(cache, services);
        cluster.core.set_profile_cache(checker.cache.clone());
        if let Host::Application { account, .. } = host {
            checker = checker.for_application(account);
        }
        let checks = Checks::new(cluster, authenticator.clone(), checker, log);
        let checks = Arc::new(checks.with_tokens(tokens.clone()));
        let failing = metrics.signals.config_reload_failing.clone();
        let (rules, reloading) =
            RouteRules::start(&config.gateways, tokens.clone(), failing, stop.clone());
        tasks.spawn("provider keys", done(tokens.renew_keys(stop.clone())));
        tasks.spawn("route rules", done(reloading));
        let proxies =
            Arc::new(ProxyChecks { rules, trusted: Proxies::of(config), checks: checks.clone() });
        Self { started, keys, callers, dispatcher, aws: aws.into(), checks, proxies }
    }

    /// Returns the console, and the resources that it shares with the operations. `tls`
    /// is the certificate of the HTTP listener.
    pub(super) fn console(
        &self,
        config: &Config,
        limits: Limits,
        tls: Option<Arc<ServerCertificate>>,
    ) -> (Console, Arc<Resources>) {
        let (Started { cluster, audit, .. }, dispatcher) = (&self.started, &self.dispatcher);
        let sign_in = SignIn::new(cluster.clone(), dispatcher.clone(), audit.clone(), config);
        let resources = Arc::new(Resources {
            dispatcher: self.dispatcher.clone(),
            keks: self.started.kek.clone(),
            tls,
            controls: node_controls::configured(config),
            process: Arc::new(self.process(config)),
            console_origin: sign_in.origin().to_owned(),
            sign_in_limits: config.console.limits(),
        });
        let console = console::Services {
            cluster: cluster.clone(),
            dispatcher: dispatcher.clone(),
            sign_in,
            resources: resources.clone(),
            audit: audit.clone(),
            checks: self.checks.clone(),
            pages: console::pages::Pages::default(),
            rate_limits: self.callers.authenticator.rate_limits.clone(),
        };
        (Console::new(console, limits), resources)
    }

    fn process(&self, config: &Config) -> status::Process {
        let (cluster, store) = (self.started.cluster.clone(), self.started.store.clone());
        let scrape = Box::new(move || {
            health::refresh_gauges(&cluster, &store);
            status::signals::refresh_gauges(&cluster);
            cluster.core.metrics().render()
        });
        let rules = self.proxies.rules.clone();
        let s3_faults = Box::new(move |accounts| rules.clone().s3_faults(accounts).boxed());
        status::Process { config: Arc::new(config.clone()), scrape, s3_faults }
    }

    pub(super) fn grpc(&self, config: &Config, resources: Arc<Resources>) -> Router {
        let Started { cluster, kek, discovery, store, .. } = &self.started;
        let source = |kek| backup::Source { cluster: cluster.clone(), store: store.clone(), kek };
        Router {
            membership: MembershipCalls {
                guard: self.callers.guard.clone(),
                store: store.clone(),
                grpc_address: config.grpc_address(),
            },
            peer: Peers::new(
                self.callers.guard.clone(),
                self.keys.clone(),
                config.signing_keys.offline_hours,
            ),
            callers: self.callers.clone(),
            resources,
            checks: self.checks.clone(),
            proxies: self.proxies.clone(),
            trusted: Arc::new(Proxies::of(config)),
            lookups: Arc::new(ForwardedLookups(self.callers.clone())),
            aws: self.aws.clone(),
            discovery: discovery.clone(),
            backups: kek.clone().map(source),
        }
    }

    pub(super) fn http(&self, console: Console, resources: Arc<Resources>) -> Routes {
        let Self { callers, checks, .. } = self;
        Routes {
            core: self.started.cluster.core.clone(),
            rate_limits: callers.authenticator.rate_limits.clone(),
            aws: self.aws.clone(),
            console,
            operations: OperationsHttp { callers: callers.clone(), resources },
            scim: ScimHttp::new(callers.clone()),
            gateways: GatewaysHttp {
                callers: callers.clone(),
                checks: checks.clone(),
                proxies: self.proxies.clone(),
            },
            checks: ChecksHttp { callers: callers.clone(), checks: checks.clone() },
        }
    }
}
