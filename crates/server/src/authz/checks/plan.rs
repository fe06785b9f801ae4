//! Plans: one check for all rows of a table, answered as a filter.
//!
//! **Invariants.** A plan takes the steps of [`Checks::decide`], with the same subject, freshness
//! and durability. A requester never gets the filter of another account's principal.

use std::slice;

use aws_api::ApiError;
use policy::plan::{Filter, PlanError, Rows};

use super::{Check, Checks, Ready, Refusal, Requester, Served};
use crate::authz::{
    checker::{Asked, Call, Identified, LACKED_KEYS_MAX},
    limits,
};

/// The action that a requester needs in order to read a filter.
pub(crate) const PLAN: &str = "writ:Plan";

/// The answer to a plan.
#[derive(Debug)]
pub(crate) struct Plan {
    pub(crate) outcome: Planned,
    /// The ARN of a verified credential; `None` for a named principal.
    pub(crate) principal: Option<String>,
    pub(crate) undeclared_keys: Vec<String>,
}

/// The rows that a principal may act on.
#[derive(Debug)]
pub(crate) enum Planned {
    /// The rows that pass this filter.
    Filter(Filter),
    /// No filter is exact.
    Inexact(PlanError),
    /// The answer depends on the row, and the policies are another account's.
    Hidden,
    /// No row, because the principal is unknown or its credential is invalid.
    Unidentified(Box<ApiError>),
}

impl Checks {
    /// Plans `check` for all `rows`, for a requester with `permission`. That must be [`PLAN`] if
    /// the requester sees the filter. The rows take the place of the check's resource.
    pub(crate) async fn plan(
        &self,
        requester: &Requester,
        permission: &str,
        mut check: Check,
        rows: Rows,
    ) -> Result<Served<Plan>, Refusal> {
        limits::check_all(slice::from_ref(&check))?;
        rows.prefix().clone_into(&mut check.resource);
        let checks = slice::from_ref(&check);
        self.admit(requester, 1)?;
        self.reach(checks).await?;
        let ready = self.prepare_one(requester, permission, &check, None).await?;
        let plan = |call: Call<'_>| self.plan_ready(call, ready, rows);
        let (served, lsn) = self.look(requester, &[permission], plan)?;
        self.release(served, lsn).await
    }

    fn plan_ready(&self, call: Call<'_>, ready: Ready<'_>, rows: Rows) -> Plan {
        let Ready { check, subject, resource_policy } = ready;
        let plan = |asked: Asked<'_>| {
            let (Asked { question, profile, is_own }, identity) = (asked, call.node.identity());
            let lacked = is_own.then(|| question.keys_lacked_by(identity, profile, &rows));
            let undeclared_keys =
                check.undeclared(lacked.into_iter().flatten().take(LACKED_KEYS_MAX).collect());
            let outcome = match question.plan(identity, profile, rows) {
                Ok(filter) if is_own || matches!(filter, Filter::All | Filter::None) => {
                    Planned::Filter(filter)
                }
                Err(cause) if is_own => Planned::Inexact(cause),
                Ok(_) | Err(_) => Planned::Hidden,
            };
            (outcome, undeclared_keys)
        };
        let ask = |subject: Identified<'_>| {
            self.checker.ask(call, subject, check, resource_policy.as_ref(), plan)
        };
        let ((outcome, undeclared_keys), principal) = subject
            .identify(call, check, ask)
            .flatten()
            .unwrap_or_else(|error| ((Planned::Unidentified(Box::new(error)), Vec::new()), None));
        Plan { outcome, principal, undeclared_keys }
    }
}
