//! Decides one authorization check.
//!
//! **Invariants.** A caller learns nothing about principals of other accounts, not even whether
//! they exist.

use std::sync::Arc;

use identity::{
    Accounts, Caller, CheckRequest, EntityType, Error, Identity,
    reports::service_access::ServiceUse,
};
use model::AccountId;
use node::Node;
use policy::{Decision, Explanation, Verdict};

use super::policy_cache::PolicyCache;
use crate::{
    runtime::clock,
    usage::{region::is_region, service_uses::ServiceUses},
};

/// The level of detail that the caller wants.
#[derive(Clone, Copy)]
pub enum Detail {
    /// The verdict alone, from compiled policies.
    Verdict,
    /// The verdict and the deciding statements.
    Statements,
    /// A full explanation. It does not count as a use of the service.
    Explanation,
}

/// The result of a check, at the requested [`Detail`].
pub enum Decided {
    /// The verdict alone.
    Verdict(Verdict),
    /// The verdict and the deciding statements.
    Statements(Decision),
    /// A full explanation.
    Explanation(Box<Explanation>),
}

/// Decides checks and records the use of services.
pub struct Checker {
    cache: PolicyCache,
    service_uses: Arc<ServiceUses>,
}

impl Checker {
    /// Returns a checker that keeps compiled policies in `cache`.
    pub fn new(cache: PolicyCache, service_uses: Arc<ServiceUses>) -> Self {
        Self { cache, service_uses }
    }

    /// Decides a check for a caller of `account`; `None` is the operator, with all accounts.
    /// The listener must hold the reply until the state of `node` is durable.
    ///
    /// # Errors
    /// When the request is invalid, or the caller's account has no such principal.
    pub fn decide(
        &self,
        node: &Node,
        account: Option<AccountId>,
        request: &CheckRequest,
        detail: Detail,
    ) -> Result<Decided, Error> {
        let (identity, accounts, now) = (node.identity(), node.accounts(), clock::wall());
        if let Some(account) = account
            && identity::principal_account(identity, accounts, &request.principal)
                .is_some_and(|owner| owner != account)
        {
            let name = request.principal.clone();
            return Err(Error::NoSuchEntity { noun: EntityType::Principal, name });
        }
        match detail {
            Detail::Verdict => {
                self.record_use(identity, accounts, request);
                let compiled = |caller: &Caller| self.cache.of(identity, caller);
                identity::verdict(identity, accounts, now, request, compiled).map(Decided::Verdict)
            }
            Detail::Statements => {
                self.record_use(identity, accounts, request);
                identity::check(identity, accounts, now, request).map(Decided::Statements)
            }
            Detail::Explanation => {
                let explanation = identity::explain(identity, accounts, now, request)?;
                Ok(Decided::Explanation(Box::new(explanation)))
            }
        }
    }

    /// Records that the principal tried to use a service, allowed or not.
    fn record_use(&self, identity: &Identity, accounts: &Accounts, request: &CheckRequest) {
        let CheckRequest { principal, action, resource: _, context } = request;
        let (uses, at) = (&self.service_uses, clock::wall());
        if !uses.is_news(principal, action, at) {
            return;
        }
        let Some((account, principal)) = identity::principal_id(identity, accounts, principal)
        else {
            return;
        };
        let said = context.iter().find(|(key, _)| key.eq_ignore_ascii_case("aws:RequestedRegion"));
        let region = said.and_then(|(_, values)| values.first()).filter(|text| is_region(text));
        let (action, region) = (action.clone(), region.cloned().unwrap_or_default());
        uses.saw((account, ServiceUse { principal, action, region, at }));
    }
}
