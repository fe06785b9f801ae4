//! Names the keys that a strict check omits although policies use them. A misspelt key in a `Deny`
//! would otherwise refuse every row without a trace.
//!
//! **Invariants.** The requester learns only keys of its own account's policies.

use policy::plan::Rows;

use super::{Answer, CHECK, Check, Checks, Decided, Ready, Requester, Subject};
use crate::authz::checker::{Asked, Call, Identified};

const KEYS_MAX: usize = 20;

impl Checks {
    /// Returns the position of the first denied strict check, and its undeclared keys. `shared` is
    /// as for [`Self::decide_for`].
    pub(crate) async fn undeclared_keys(
        &self,
        requester: &Requester,
        shared: Option<&Subject>,
        (checks, answers): (&[Check], &[Answer]),
    ) -> Option<(usize, Vec<String>)> {
        let at = checks.iter().zip(answers).position(|(check, answer)| {
            check.is_strict
                && !answer.is_allowed()
                && !matches!(answer.decided, Decided::Unidentified(_))
        })?;
        let ready = Box::pin(self.prepare_one(requester, CHECK, &checks[at], shared)).await.ok()?;
        let find = |call: Call<'_>| {
            let Ready { check, subject, .. } = ready;
            let find = |asked: Asked<'_>| of(call, &asked, &Rows::only(&check.resource));
            let ask = |subject: Identified<'_>| self.checker.ask(call, subject, check, None, find);
            subject.identify(call, check, ask).flatten().ok()
        };
        // The keys are only a hint, so the reply does not wait for the disk.
        let (keys, _principal) = self.look(requester, &[CHECK], find).ok()?.0.ok()?.value?;
        Some((at, keys))
    }
}

pub(super) fn of(call: Call<'_>, asked: &Asked<'_>, rows: &Rows) -> Vec<String> {
    let Asked { question, profile, is_own } = asked;
    if !is_own || !question.is_strict {
        return Vec::new();
    }
    question
        .undeclared_keys(call.node.identity(), profile, rows)
        .into_iter()
        .take(KEYS_MAX)
        .collect()
}
