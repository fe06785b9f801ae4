//! Decides one check against the node's state.
//!
//! **Invariants.** For a principal of another account, the requester gets a verdict at most, and
//! never a statement. A resource of unknown ownership belongs to the requester's account, so a
//! principal of another account needs a resource policy.

use std::sync::Arc;

use aws_api::ApiError;
use identity::{
    Caller, EntityType, Error, Profile, ValidCaller,
    authz::question::{Question, account_in},
    usage::service_access::ServiceUse,
};
use model::{AccountId, Credential, Timestamp, UniqueId};
use node::Node;
use policy::{Document, Verdict};
use quick_cache::sync::Cache;

use super::{
    basis::Basis,
    check::{Answer, Check, Decided, Detail, Refusal, Requester},
    limits::BadField,
    policy_cache::PolicyCache,
};
use crate::{
    authn::oidc::bearer::BearerTokens,
    usage::{region::is_region, service_uses::ServiceUses},
};

/// The most keys that one denial or plan names.
pub(super) const LACKED_KEYS_MAX: usize = 20;
const CREDENTIALS_MAX: usize = 10_000;
/// A longer session has large policies, which would take too much of the cache's memory.
const CACHED_CLAIMS_BYTES_MAX: usize = 1536;

/// A check's subject, after the node has verified any signature.
#[derive(Clone, Copy)]
pub(super) enum Identified<'a> {
    Named(&'a str),
    Credential(&'a Caller),
    /// A credential that the node has validated in the state of this check.
    Valid(&'a Arc<ValidCaller>),
}

/// The inputs that the checks of one call share.
#[derive(Clone, Copy)]
pub(super) struct Call<'a> {
    pub(super) node: &'a Node,
    pub(super) requester: &'a Requester,
    pub(super) now: Timestamp,
    pub(super) basis: &'a Basis<'a>,
    pub(super) tokens: Option<&'a BearerTokens>,
}

/// A check that is ready for the policies.
pub(super) struct Asked<'a> {
    pub(super) question: Question<'a>,
    pub(super) profile: &'a Profile,
    /// True if the requester may see the principal's policies.
    pub(super) is_own: bool,
}

/// Decides checks and records the use of services.
pub struct Checker {
    /// Sessions by their keys, and the last validated long-term credential of each principal.
    credentials: Cache<UniqueId, Arc<ValidCaller>>,
    pub(crate) cache: Arc<PolicyCache>,
    pub(super) service_uses: Arc<ServiceUses>,
    /// The account of the application that embeds this node.
    application: Option<AccountId>,
}

impl Checker {
    /// Returns a checker that keeps compiled policies in `cache`.
    pub fn new(cache: PolicyCache, service_uses: Arc<ServiceUses>) -> Self {
        let (credentials, cache) = (Cache::new(CREDENTIALS_MAX), Arc::new(cache));
        Self { credentials, cache, service_uses, application: None }
    }

    /// Treats [`Requester::Own`] as a service of `account`.
    pub(crate) fn for_application(self, account: AccountId) -> Self {
        Self { application: Some(account), ..self }
    }

    /// Returns the account that owns a requester's resources; `None` for the operator.
    pub(super) fn account_of(&self, requester: &Requester) -> Option<AccountId> {
        requester.account().or(self.application)
    }

    /// Authorizes the requester itself for a `writ:` action.
    pub(super) fn authorize(
        &self,
        call: Call<'_>,
        action: &str,
        resource: &str,
    ) -> Result<(), Refusal> {
        let Call { node, requester, now, basis, .. } = call;
        let Requester::Caller(caller, connection) = requester else { return Ok(()) };
        self.service_uses.called_at(caller, action, &connection.region, now);
        let credential = self.validate(call, caller).map_err(Refusal::Denied)?;
        basis.has_credential(&credential);
        let question = Question {
            credential: Some(&credential),
            connection: Some(connection),
            owner: Some(caller.account),
            ..Question::new(action, resource, now)
        };
        let profile = self.profile(call, Identified::Credential(caller));
        if profile
            .is_some_and(|profile| question.verdict(node.identity(), &profile) == Verdict::Allow)
        {
            return Ok(());
        }
        // The interpreter writes the message of a denial.
        basis.is_unknown();
        super::authorize(node, caller, connection, action, resource, now)
            .map_err(|error| Refusal::Denied(aws_api::error_of(&error)))
    }

    /// Validates a check's resource account, and parses its resource policy.
    pub(super) fn resource_policy(&self, check: &Check) -> Result<Option<Arc<Document>>, BadField> {
        if let Some(given) = check.resource_account
            && let Some(named) = account_in(&check.resource)
            && named != given
        {
            let problem = format!("differs from the account {named} in `resource`");
            return Err(BadField { field: "resource_account", problem });
        }
        let parsed = check.resource_policy.as_ref().map(|text| self.cache.resource_policy(text));
        parsed.transpose().map_err(|error| BadField {
            field: "resource_policy",
            problem: format!("is not valid: {}", error.detail()),
        })
    }

    pub(super) fn decide(
        &self,
        call: Call<'_>,
        subject: Identified<'_>,
        check: &Check,
        resource_policy: Option<&Arc<Document>>,
    ) -> Answer {
        let identity = call.node.identity();
        let decide = |Asked { question, profile, is_own }: Asked<'_>| {
            let detail = if is_own { check.detail } else { Detail::Probe };
            let mut answer = Answer::new(match detail {
                Detail::Verdict | Detail::Probe => {
                    Decided::Verdict(question.verdict(identity, profile))
                }
                Detail::Statements => Decided::Statements(question.decision(identity, profile)),
                Detail::Explanation => {
                    Decided::Explanation(Box::new(question.explain(identity, profile)))
                }
            });
            if detail != Detail::Probe && !answer.is_allowed() {
                let keys = question.lacked_keys(identity, profile);
                answer.lacked_keys.extend(keys.into_iter().take(LACKED_KEYS_MAX));
            }
            answer
        };
        self.ask(call, subject, check, resource_policy, decide)
            .map_or_else(Answer::unidentified, |(answer, principal)| Answer { principal, ..answer })
    }

    /// Finds the principal and passes its question to `answer`. It also returns the ARN of a
    /// verified credential.
    pub(super) fn ask<T>(
        &self,
        call: Call<'_>,
        subject: Identified<'_>,
        check: &Check,
        resource_policy: Option<&Arc<Document>>,
        answer: impl FnOnce(Asked<'_>) -> T,
    ) -> Result<(T, Option<String>), ApiError> {
        let Call { node, requester, now, basis, tokens } = call;
        let (identity, account) = (node.identity(), self.account_of(requester));
        let credential = match subject {
            Identified::Named(_) => None,
            Identified::Credential(caller) => Some(self.validate(call, caller)?),
            Identified::Valid(valid) => Some(Arc::clone(valid)),
        };
        let credential = credential.as_deref();
        credential.into_iter().for_each(|valid| basis.has_credential(valid));
        // By default, a check with none of these fields asks about identity policies alone.
        let has_owner =
            credential.is_some() || resource_policy.is_some() || check.resource_account.is_some();
        let is_own = |profile: &Profile| account.is_none_or(|own| own == profile.account());
        // Other accounts could probe each other's users and policies by name.
        let is_visible = |profile: &Arc<Profile>| {
            is_own(profile)
                || credential.is_some()
                || (has_owner && account == node.control().first_account())
        };
        let Some(profile) = self.profile(call, subject).filter(is_visible) else {
            return Err(unknown(subject));
        };
        let named = check.resource_account.or_else(|| account_in(&check.resource));
        let owner = Some(named.or(account).unwrap_or(profile.account()));
        let session_name = match (subject, tokens) {
            (Identified::Credential(caller), Some(tokens)) => {
                tokens.session_name(node, caller, &check.action)
            }
            _ => None,
        };
        let question = Question {
            credential,
            session_name: session_name.as_deref(),
            shown: check.shown,
            absent_keys: &check.absent_keys,
            context: &check.context,
            unknown_keys: check.unknown_keys,
            unreadable_keys: &check.unreadable_keys,
            owner,
            resource_policy,
            ..Question::new(&check.action, &check.resource, now)
        };
        if question.reads_trust_policy() {
            basis.is_unknown();
        }
        if !matches!(check.detail, Detail::Explanation | Detail::Probe) {
            self.record_use(&profile, check, now);
        }
        let answer = answer(Asked { question, profile: &profile, is_own: is_own(&profile) });
        Ok((answer, question.principal_arn(identity)))
    }

    /// Confirms that a credential has not expired or been revoked since its verification.
    fn validate(&self, call: Call<'_>, caller: &Caller) -> Result<Arc<ValidCaller>, ApiError> {
        let id = match caller.credential {
            Credential::Session { key, .. } => key,
            Credential::AccessKey(_)
            | Credential::ApiKey { .. }
            | Credential::Certificate(_)
            | Credential::Node(_) => caller.unique_id(),
        };
        let identity = call.node.identity();
        let cached = self.credentials.get(&id).filter(|valid| valid.caller() == caller);
        if let Some(valid) = cached.filter(|valid| valid.is_current(identity, call.now)) {
            return Ok(valid);
        }
        let valid = ValidCaller::new(identity, caller.clone(), call.now).map(Arc::new);
        let valid = valid.ok_or_else(|| aws_api::error_of(&Error::InvalidClientTokenId))?;
        if caller.session.iter().all(|it| it.claims.expose().len() <= CACHED_CLAIMS_BYTES_MAX) {
            self.credentials.insert(id, Arc::clone(&valid));
        }
        Ok(valid)
    }

    fn profile(&self, call: Call<'_>, subject: Identified<'_>) -> Option<Arc<Profile>> {
        let find =
            |name: &str| self.cache.profile(call.node.identity(), call.node.accounts(), name);
        let holder = |caller: &Caller| {
            find(caller.unique_id().as_str()).filter(|found| found.account() == caller.account)
        };
        let profile = match subject {
            Identified::Named(name) => find(name),
            Identified::Credential(caller) => holder(caller),
            Identified::Valid(valid) => holder(valid.caller()),
        };
        profile.inspect(|profile| call.basis.has_profile(profile))
    }

    /// Records that the principal tried to use a service, allowed or not.
    fn record_use(&self, profile: &Profile, check: &Check, at: Timestamp) {
        let (principal, Check { action, context, .. }) = (profile.unique_id(), check);
        if !self.service_uses.is_news(principal.as_str(), action, at) {
            return;
        }
        let given = context.iter().find(|(key, _)| key.eq_ignore_ascii_case("aws:RequestedRegion"));
        let region = given.and_then(|(_, values)| values.first()).filter(|text| is_region(text));
        let (action, region) = (action.clone(), region.cloned().unwrap_or_default());
        self.service_uses.saw((profile.account(), ServiceUse { principal, action, region, at }));
    }
}

fn unknown(subject: Identified<'_>) -> ApiError {
    aws_api::error_of(&match subject {
        Identified::Named(name) => {
            Error::NoSuchEntity { noun: EntityType::Principal, name: name.to_owned() }
        }
        Identified::Credential(_) | Identified::Valid(_) => Error::InvalidClientTokenId,
    })
}
