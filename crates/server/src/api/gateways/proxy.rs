//! Decides the requests of a reverse proxy's clients.
//!
//! **Invariants.** A signature counts only for the service that the proxy names. A request passes
//! only if every one of its permissions is allowed.

mod s3;

use std::sync::Arc;

use aws_api::{ApiError, Fault, sigv4::ClientRequest};
use gateways::proxy::{
    ProxiedRequest, Refusal as ClientRefusal, Reply, Routed, S3, S3Refusal, ServiceSettings,
    UNKNOWN_KEYS, UserBy, route_shows_absence, store_shows_absence,
};
use identity::{
    directory::UserKey,
    sts::web_identity::bearer::{ANONYMOUS, visitor},
};
use model::{AccountId, RoleName, Secret};
use node::Node;
use policy::Shown;
use rpc::CHECKS_MAX;
use thiserror::Error;

use super::{
    check,
    rules::{RouteRules, Rules},
    s3_store::StoreError,
};
use crate::{
    api::{
        edge::forwarded::ProxyHandler,
        listener::{FORWARDED_FOR, Proxies},
    },
    authz::checks::{CHECK, Check, Checks, Decided, Refusal, Requester, Subject},
    runtime::clock,
};

/// The time that the checks of one visitor's request may take.
const VISIT_MS: u64 = 60_000;

/// Routes, authenticates and authorizes proxied requests.
pub(crate) struct ProxyChecks {
    pub(crate) rules: Arc<RouteRules>,
    /// The load balancers that may stand between a client and the gateway.
    pub(crate) trusted: Proxies,
    pub(crate) checks: Arc<Checks>,
}

#[derive(Debug, Error)]
enum Failure {
    #[error(transparent)]
    Client(#[from] ClientRefusal),
    #[error(transparent)]
    S3(#[from] S3Refusal),
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error(transparent)]
    Gateway(#[from] Refusal),
}

/// A request, and the gateway that asks about it.
struct Asked<'a> {
    gateway: &'a Requester,
    service: &'a str,
    rules: &'a Rules,
    request: ProxiedRequest,
    /// True if the request's source is an unlisted proxy.
    hides_client: bool,
}

/// A client that has every permission of its request.
struct Allowed {
    /// The reply that lets the request pass.
    reply: Reply,
    /// The account of the client's signature, or else the gateway's.
    account: Option<AccountId>,
    /// The checks that it has passed.
    checks: Vec<Check>,
}

#[tonic::async_trait]
impl ProxyHandler for ProxyChecks {
    async fn decide(
        &self,
        gateway: &Requester,
        service: &str,
        request: ProxiedRequest,
    ) -> Result<Reply, Refusal> {
        let rules = &self.rules.current();
        let asked = Asked { gateway, service, rules, request, hides_client: false };
        let reply = match self.reply(asked).await {
            Ok(reply) => return Ok(reply),
            Err(Failure::Gateway(refusal)) => return Err(refusal),
            Err(Failure::Client(refusal)) => Reply::refuse(service, &refusal),
            Err(Failure::Store(error)) => Reply::store_failure(&error.to_string()),
            Err(Failure::S3(refusal)) => rules.s3.refuse(&refusal),
        };
        // A refusal reveals the rules and the state, so it too needs permission.
        self.checks.read(gateway, CHECK, |_| ()).await?;
        Ok(reply)
    }
}

impl ProxyChecks {
    async fn reply(&self, mut asked: Asked<'_>) -> Result<Reply, Failure> {
        let sender = self.trusted.sender_at_gateway(&asked.request).ok_or_else(|| {
            ClientRefusal::Header(FORWARDED_FOR.to_owned(), "has an entry that is no IP address")
        })?;
        (asked.request.source, asked.hides_client) = (sender.address, sender.is_proxy);
        if asked.service == S3 {
            return self.s3_reply(asked).await;
        }
        let routed = asked.rules.router.resolve(asked.service, &asked.request)?;
        Ok(self.authorize(asked, routed, UNKNOWN_KEYS).await?.reply)
    }

    /// `unknown_prefixes` are those of the condition keys that the rules cannot determine.
    async fn authorize(
        &self,
        Asked { gateway, service, rules, request, hides_client }: Asked<'_>,
        Routed { permissions, mut unknown_keys, continues_upload, rule }: Routed,
        unknown_prefixes: &'static [&'static str],
    ) -> Result<Allowed, Failure> {
        let Some(first) = permissions.first() else {
            self.checks.read(gateway, CHECK, |_| ()).await?;
            return Ok(Allowed {
                reply: Reply::allow_anonymous(),
                account: None,
                checks: Vec::new(),
            });
        };
        let route = rule.and_then(|at| rules.router.routes.get(at));
        let shown = Shown(if service == S3 { store_shows_absence } else { route_shows_absence });
        unknown_keys.extend(hides_client.then(|| "aws:SourceIp".to_owned()));
        let owner = |resource: &str| rules.s3.owner(resource);
        let host = owner(&first.resource).or(gateway.account());
        let role = |action: &str| self.rules.tokens.visitor_role(host?, action);
        let has_visitors = permissions.iter().all(|it| role(&it.action).is_some());
        let visitors = role(&first.action).filter(|_| has_visitors && request.is_anonymous());
        let identified = match rules.services.iter().find(|it| it.name == service) {
            Some(settings) => signed_in(settings, &request).map(|user| (user, Vec::new())),
            None => self.authenticate(gateway, service, request).await,
        };
        let (client, keys, sign_in) = match (identified, host.zip(visitors)) {
            (Ok((client, keys)), _) => (client, keys, None),
            (Err(Failure::Client(missing @ ClientRefusal::Unauthenticated { .. })), Some(role)) => {
                (self.visitor(gateway, role).await?, Vec::new(), Some(missing))
            }
            (Err(failure), _) => return Err(failure),
        };
        let account = match &client {
            Subject::Verified(caller) => Some(caller.account),
            Subject::Named(_) | Subject::Signed(_) | Subject::Bearer(_) | Subject::SignedIn(_) => {
                gateway.account()
            }
        };
        let default_owner = if rules.s3.owners().is_empty() { gateway.account() } else { account };
        let mut checks: Vec<_> =
            permissions.into_iter().map(|one| check(client.clone(), one)).collect();
        for check in &mut checks {
            (check.unknown_keys, check.unreadable_keys) = (unknown_prefixes, unknown_keys.clone());
            check.shown = shown;
            check.absent_keys = route.map(|it| it.rule().absent.clone()).unwrap_or_default();
            check.context.extend(keys.iter().cloned());
            // `ListBuckets` names no bucket, and concerns the caller's own account.
            let fallback = if service == S3 { default_owner } else { gateway.account() };
            s3::add_owner(check, owner(&check.resource).or(fallback), gateway);
            if continues_upload {
                s3::assume_upload_headers(&self.checks, gateway, check).await.map_err(too_large)?;
            }
        }
        let principal = match (self.decide_all(gateway, &checks).await, sign_in) {
            (Ok(_), Some(_)) => ANONYMOUS.to_owned(),
            // A visitor may get access by signing in.
            (Err(Failure::Client(_)), Some(missing)) => return Err(missing.into()),
            (decided, _) => decided?,
        };
        Ok(Allowed { reply: Reply::allow(principal), account, checks })
    }

    /// Returns the subject for the visitors of an account, whose role this is.
    async fn visitor(
        &self,
        gateway: &Requester,
        (account, role): (AccountId, RoleName),
    ) -> Result<Subject, Refusal> {
        let own = Subject::Named(ANONYMOUS.to_owned());
        if gateway.account() == Some(account) {
            return Ok(own);
        }
        // A check by name knows only the visitors of the gateway's account.
        let find = |node: &Node| visitor(node.identity(), account, &role, clock::wall());
        let Some(mut caller) = self.checks.read(gateway, CHECK, find).await?.value else {
            return Ok(own);
        };
        // The decision comes later than this instant, and validates the role again.
        caller.session.iter_mut().for_each(|it| it.expires = it.expires.plus_ms(VISIT_MS));
        Ok(Subject::Verified(Box::new(caller)))
    }

    async fn decide_all(&self, gateway: &Requester, checks: &[Check]) -> Result<String, Failure> {
        let mut principal = String::new();
        for checks in checks.chunks(CHECKS_MAX) {
            let answers = self.checks.decide(gateway, checks).await.map_err(too_large)?.value;
            for (check, answer) in checks.iter().zip(answers) {
                let is_allowed = answer.is_allowed();
                principal = answer.principal.unwrap_or_default();
                if let Decided::Unidentified(error) = answer.decided {
                    // A 401 would send the browser to the sign-in page again.
                    let is_signed_in = matches!(check.subject, Subject::SignedIn(_))
                        || error.code == "NoSuchEntity";
                    let unknown = is_signed_in.then(|| ClientRefusal::UnknownUser.into());
                    return Err(unknown.unwrap_or_else(|| unauthenticated(*error)));
                }
                if !is_allowed {
                    let (action, resource) = (check.action.clone(), check.resource.clone());
                    let lacked_keys = answer.lacked_keys;
                    return Err(
                        ClientRefusal::Denied { principal, action, resource, lacked_keys }.into()
                    );
                }
            }
        }
        Ok(principal)
    }

    /// Returns the client, and the condition keys of its signature.
    async fn authenticate(
        &self,
        gateway: &Requester,
        service: &str,
        request: ProxiedRequest,
    ) -> Result<(Subject, gateways::Context), Failure> {
        if let Some(token) = request.bearer_key()? {
            return Ok((Subject::Bearer(Secret::new(token.trim().to_owned())), Vec::new()));
        }
        // An S3 store compares the body with its signed hash by itself.
        let may_hide_body = service != S3 && request.may_hide_body();
        let ProxiedRequest { method, uri, headers, body_sha256, .. } = request;
        let request = ClientRequest { method, url: uri, headers, body_sha256 };
        if may_hide_body && request.signs_body() {
            return Err(ClientRefusal::UnseenBody.into());
        }
        let refuse = |error: ApiError| match service {
            S3 => unauthenticated(s3::error(&request, error)),
            _ => unauthenticated(error),
        };
        let signed = request.parse().map_err(|error| refuse(error.into()))?;
        if signed.scope().service != service {
            return Err(ClientRefusal::WrongService(service.to_owned()).into());
        }
        let caller = self.checks.verify(gateway, &request).await.map_err(too_large)?;
        let age_ms = clock::wall().since_ms(signed.date());
        let keys = [
            ("aws:RequestedRegion", signed.scope().region.to_owned()),
            ("s3:signatureAge", age_ms.to_string()),
        ];
        let keys = keys.map(|(key, value)| (key.to_owned(), vec![value]));
        Ok((Subject::Verified(Box::new(caller.map_err(refuse)?)), keys.into()))
    }
}

fn signed_in(settings: &ServiceSettings, request: &ProxiedRequest) -> Result<Subject, Failure> {
    let user = settings.user(request)?.to_owned();
    Ok(Subject::SignedIn(match settings.user_by {
        UserBy::Name => UserKey::Name(user),
        UserBy::ExternalId => UserKey::ExternalId(user),
    }))
}

/// An oversized credential is the client's fault, not the gateway's.
fn too_large(refusal: Refusal) -> Failure {
    match refusal {
        Refusal::Invalid(_) => unauthenticated(refusal),
        Refusal::Denied(_) | Refusal::Throttled(_) | Refusal::Unavailable(_) => refusal.into(),
    }
}

fn unauthenticated(error: impl Into<ApiError>) -> Failure {
    let ApiError { code, fault, message, .. } = error.into();
    match fault {
        Fault::Sender => ClientRefusal::Unauthenticated { code: code.to_owned(), message }.into(),
        Fault::Receiver => Refusal::Unavailable(message).into(),
    }
}
