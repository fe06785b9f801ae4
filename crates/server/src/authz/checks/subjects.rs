//! Finds the principal behind a check's subject.
//!
//! **Invariants.** Signatures are verified outside the read lock. A token or a name is mapped to
//! its principal under the same lock as the decision.

use aws_api::{ApiError, Fault, error_of, sigv4::ClientRequest};
use identity::{
    Caller, EntityType, Error, RequestContext,
    authz::ways_in::WayIn,
    directory::{UserKey, find_user},
    sts::web_identity::bearer::{ANONYMOUS, visitor},
};
use model::{AccountId, RoleName};
use policy::{Context, ContextValue, Shown};
use wire::v1;

use super::{Check, Checks, Detail, Refusal, Requester, Subject};
use crate::{
    authn::oidc::bearer::{RuledToken, no_rule},
    authz::checker::{Call, Identified},
};

/// A subject after the steps that need no state of the decision.
pub(super) enum Resolved<'a> {
    Given(Identified<'a>),
    /// The signer of a request, or the user of an API key.
    Holder(Box<Caller>),
    Token(RuledToken),
    SignedIn(&'a UserKey),
    Visitor(AccountId, RoleName),
    /// The client's credential is not valid.
    Invalid(Box<ApiError>),
}

impl Resolved<'_> {
    /// Returns its way in, if the node's settings open that way.
    fn opened_way(&self) -> Option<WayIn> {
        match self {
            Self::Token(_) => Some(WayIn::Token),
            Self::SignedIn(_) => Some(WayIn::ProxyUser),
            Self::Visitor(..) => Some(WayIn::Visitor),
            Self::Given(_) | Self::Holder(_) | Self::Invalid(_) => None,
        }
    }

    /// Describes a JWT, if the check asks for an explanation.
    pub(super) fn token_reading(
        &self,
        call: Call<'_>,
        check: &Check,
    ) -> Option<Box<v1::TokenReading>> {
        let (Self::Token(token), Detail::Explanation) = (self, check.detail) else { return None };
        let valid = token.caller(call.node, || connection(check), call.now).ok();
        let sessions = valid.iter().flat_map(|valid| &valid.caller().session);
        let keys = sessions.flat_map(|session| &session.federation);
        let keys = keys.flat_map(|it| it.keys.iter().chain(it.claims.iter().flatten())).cloned();
        let keys = keys.map(|(key, values)| v1::ContextEntry { key, values }).collect();
        Some(Box::new(v1::TokenReading { rule: token.number, keys }))
    }

    /// Passes the principal in the call's state to `decide`. The error is for the client.
    pub(super) fn identify<T>(
        self,
        call: Call<'_>,
        check: &Check,
        decide: impl FnOnce(Identified<'_>) -> T,
    ) -> Result<T, ApiError> {
        if self.opened_way().is_some_and(WayIn::goes_by_name) {
            call.basis.is_unknown();
        }
        Ok(match self {
            Self::Given(subject) => decide(subject),
            Self::Holder(caller) => decide(Identified::Credential(&caller)),
            Self::Token(token) if check.context.iter().any(|(key, _)| token.is_claim(key)) => {
                return Err(ApiError::invalid_input("`context` cannot set a claim of the token"));
            }
            Self::Token(token) => decide(Identified::Valid(&token.caller(
                call.node,
                || connection(check),
                call.now,
            )?)),
            Self::SignedIn(key) => {
                let account = call.requester.account();
                let user = account.and_then(|own| find_user(call.node.identity(), own, key));
                decide(Identified::Credential(
                    &user.ok_or_else(|| error_of(&Error::InvalidClientTokenId))?,
                ))
            }
            Self::Visitor(account, role) => {
                match visitor(call.node.identity(), account, &role, call.now) {
                    Some(caller) => decide(Identified::Credential(&caller)),
                    None => {
                        let (noun, name) = (EntityType::Role, role.to_string());
                        return Err(error_of(&Error::NoSuchEntity { noun, name }));
                    }
                }
            }
            Self::Invalid(error) => return Err(*error),
        })
    }
}

impl Checks {
    /// Returns the subject, unless the node must verify a credential first.
    pub(super) fn known_subject<'a>(
        &self,
        requester: &Requester,
        subject: &'a Subject,
        action: &str,
    ) -> Option<Resolved<'a>> {
        Some(match subject {
            Subject::Named(name) if name == ANONYMOUS => self.visitor(requester, action),
            Subject::Named(name) => Resolved::Given(Identified::Named(name)),
            Subject::Verified(caller) => Resolved::Given(Identified::Credential(caller)),
            Subject::SignedIn(key) => Resolved::SignedIn(key),
            Subject::Bearer(token) if is_jwt(token.expose()) => {
                let (tokens, account) =
                    (self.tokens.as_ref()?, self.checker.account_of(requester)?);
                Resolved::Token(tokens.known(account, token.expose(), action)?)
            }
            Subject::Bearer(_) | Subject::Signed(_) => return None,
        })
    }

    fn visitor(&self, requester: &Requester, action: &str) -> Resolved<'static> {
        if let Some((tokens, account)) =
            self.tokens.as_ref().zip(self.checker.account_of(requester))
            && let Some(role) = tokens.visitor_role(account, action)
        {
            return Resolved::Visitor(account, role);
        }
        let unknown = Error::NoSuchEntity { noun: EntityType::Principal, name: ANONYMOUS.into() };
        let message = "No entry of `gateways.visitors` has the action's service.".to_owned();
        Resolved::Invalid(Box::new(ApiError { message, ..error_of(&unknown) }))
    }

    pub(super) async fn verify_subject<'a>(
        &self,
        requester: &Requester,
        subject: &'a Subject,
        action: &str,
    ) -> Result<Resolved<'a>, Refusal> {
        let holder = |caller| Resolved::Holder(Box::new(caller));
        let verified = match subject {
            Subject::Signed(request) => self.signer(request).await?.map(holder),
            Subject::Bearer(key) if !is_jwt(key.expose()) => self
                .authenticator
                .authenticate_bearer(key.expose())
                .await
                .map(holder)
                .map_err(Into::into),
            Subject::Bearer(token) => {
                match self.tokens.as_ref().zip(self.checker.account_of(requester)) {
                    Some((tokens, account)) => {
                        tokens.verify(account, token.expose(), action).await.map(Resolved::Token)
                    }
                    None => Err(no_rule()),
                }
            }
            Subject::Named(_) | Subject::Verified(_) | Subject::SignedIn(_) => {
                self.known_subject(requester, subject, action).ok_or_else(no_rule)
            }
        };
        Ok(own_fault(verified)?.unwrap_or_else(|error| Resolved::Invalid(Box::new(error))))
    }

    /// Verifies a client's signed request. The inner error is for that client.
    pub(super) async fn signer(
        &self,
        request: &ClientRequest,
    ) -> Result<Result<Caller, ApiError>, Refusal> {
        let mut signer = self.verify_signature(request).await;
        if signer.as_ref().is_err_and(|error| error.code == "SignatureDoesNotMatch")
            && let Some(canonical) = request.with_canonical_s3_path()
        {
            signer = self.verify_signature(&canonical).await;
        }
        own_fault(signer)
    }

    async fn verify_signature(&self, request: &ClientRequest) -> Result<Caller, ApiError> {
        let signed = request.parse()?;
        let caller = self.authenticator.authenticate(&signed).await?;
        // Kubernetes may authorize with its own RBAC, so no check would record this principal.
        if signed.is_eks_token() {
            let region = signed.scope().region;
            self.checker.service_uses.called(&caller, "sts:GetCallerIdentity", region);
        }
        Ok(caller)
    }
}

/// An API key has no dot.
fn is_jwt(token: &str) -> bool {
    token.contains('.')
}

/// Separates the node's own failure from an error for the client.
fn own_fault<T>(result: Result<T, ApiError>) -> Result<Result<T, ApiError>, Refusal> {
    match result {
        Err(error) if error.fault == Fault::Receiver => Err(Refusal::Unavailable(error.message)),
        Ok(_) | Err(_) => Ok(result),
    }
}

/// Returns the client's connection, as the check's condition keys describe it.
fn connection(check: &Check) -> RequestContext {
    let absent = check.absent_keys.iter().map(String::as_str);
    let mut context = Context::strict([check.shown, Shown::NOTHING], absent);
    for (key, values) in &check.context {
        context.assume_absent(key.trim_end_matches('*'));
        context.insert_many(key, values);
    }
    check.unreadable_keys.iter().for_each(|key| context.insert_unknown(key));
    let mut unknown_keys = Vec::new();
    let mut value = |key: &'static str| match context.get(key) {
        None => String::new(),
        Some(ContextValue::Known(values)) => values.join(","),
        Some(ContextValue::Unknown) => {
            unknown_keys.push(key);
            String::new()
        }
    };
    RequestContext {
        source_ip: value("aws:SourceIp").parse().ok(),
        proxy_ip: None,
        secure_transport: value("aws:SecureTransport").eq_ignore_ascii_case("true"),
        region: value("aws:RequestedRegion"),
        user_agent: value("aws:UserAgent"),
        unknown_keys,
    }
}
