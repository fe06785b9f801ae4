//! Decides the requests of a reverse proxy's clients.
//!
//! **Invariants.** A signature counts only for the service that the proxy names. A request passes
//! only if every one of its permissions is allowed.

mod s3;

use std::sync::Arc;

use aws_api::{ApiError, Fault, sigv4::ClientRequest};
use gateways::proxy::{
    ProxiedRequest, Refusal as ClientRefusal, Reply, Routed, S3, ServiceSettings, UNKNOWN_KEYS,
    UserBy,
};
use identity::{directory::UserKey, sts::web_identity::bearer::ANONYMOUS};
use model::Secret;
use rpc::CHECKS_MAX;
use thiserror::Error;

use super::{check, rules::RouteRules};
use crate::{
    api::{
        edge::forwarded::ProxyHandler,
        listener::{FORWARDED_FOR, Proxies},
    },
    authz::checks::{CHECK, Check, Checks, Decided, Refusal, Requester, Subject},
    runtime::clock,
};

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
    Gateway(#[from] Refusal),
}

#[tonic::async_trait]
impl ProxyHandler for ProxyChecks {
    async fn decide(
        &self,
        gateway: &Requester,
        service: &str,
        request: ProxiedRequest,
    ) -> Result<Reply, Refusal> {
        let reply = match self.authorize(gateway, service, request).await {
            Ok(Some(principal)) => return Ok(Reply::allow(principal)),
            Err(Failure::Gateway(refusal)) => return Err(refusal),
            Ok(None) => Reply::allow_anonymous(),
            Err(Failure::Client(refusal)) => Reply::refuse(service, &refusal),
        };
        // These replies reveal the rules and the state, so they too need permission.
        self.checks.read(gateway, CHECK, |_| ()).await?;
        Ok(reply)
    }
}

impl ProxyChecks {
    /// Returns the ARN of an authorized client, or `None` for a public request.
    async fn authorize(
        &self,
        gateway: &Requester,
        service: &str,
        mut request: ProxiedRequest,
    ) -> Result<Option<String>, Failure> {
        let hops = request.headers.iter().filter(|(name, _)| name == FORWARDED_FOR);
        let client = self.trusted.client(request.source, hops.map(|(_, hop)| hop.as_bytes()));
        request.source = client.ok_or_else(|| {
            ClientRefusal::Header(FORWARDED_FOR.to_owned(), "has an entry that is no IP address")
        })?;
        let rules = self.rules.current();
        let Routed { permissions, unknown_keys, continues_upload, rule } =
            rules.router.resolve(service, &request)?;
        if permissions.is_empty() {
            return Ok(None);
        }
        let absent = rule.and_then(|at| rules.router.routes.get(at)?.absent_keys());
        let has_visitors = |it: &gateways::Permission| {
            let role = |account| self.rules.tokens.visitor_role(account, &it.action);
            gateway.account().and_then(role).is_some()
        };
        let is_visitor = request.is_anonymous() && permissions.iter().all(has_visitors);
        let identified = match rules.services.iter().find(|it| it.name == service) {
            Some(settings) => signed_in(settings, &request).map(|user| (user, Vec::new())),
            None => self.authenticate(gateway, service, request).await,
        };
        let (client, keys, sign_in) = match identified {
            Ok((client, keys)) => (client, keys, None),
            Err(Failure::Client(missing @ ClientRefusal::Unauthenticated { .. })) if is_visitor => {
                (Subject::Named(ANONYMOUS.to_owned()), Vec::new(), Some(missing))
            }
            Err(failure) => return Err(failure),
        };
        let mut checks: Vec<_> =
            permissions.into_iter().map(|one| check(client.clone(), one)).collect();
        for check in &mut checks {
            (check.unknown_keys, check.unreadable_keys) = (UNKNOWN_KEYS, unknown_keys.clone());
            (check.is_strict, check.absent_keys) = (absent.is_some(), absent.unwrap_or(&[]).into());
            check.context.extend(keys.iter().cloned());
            s3::add_owner(check, gateway);
            if continues_upload {
                s3::assume_upload_headers(&self.checks, gateway, check).await.map_err(too_large)?;
            }
        }
        match (self.decide_all(gateway, &checks).await, sign_in) {
            (Ok(_), Some(_)) => Ok(Some(ANONYMOUS.to_owned())),
            // A visitor may get access by signing in.
            (Err(Failure::Client(_)), Some(missing)) => Err(missing.into()),
            (decided, _) => decided.map(Some),
        }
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
                    return Err(ClientRefusal::Denied { principal, action, resource }.into());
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
        let ProxiedRequest { method, uri, headers, body_sha256, .. } = request;
        let request = ClientRequest { method, url: uri, headers, body_sha256 };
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
