//! Names the keys that a strict check omits although policies use them. A misspelt key in a `Deny`
//! would otherwise refuse every row without a trace.
//!
//! **Invariants.** The requester learns only keys of its own account's policies.

use std::collections::{BTreeMap, BTreeSet};

use policy::plan::Rows;

use super::{Answer, CHECK, Check, Checks, Decided, Ready, Requester, Subject};
use crate::authz::checker::{Asked, Call, Identified};

const KEYS_MAX: usize = 20;
const ACTIONS_MAX: usize = 16;

impl Checks {
    /// Returns the undeclared keys of each action's first denied strict check, by its position.
    /// `shared` is as for [`Self::decide_for`].
    pub(crate) async fn undeclared_keys(
        &self,
        requester: &Requester,
        shared: Option<&Subject>,
        (checks, answers): (&[Check], &[Answer]),
    ) -> BTreeMap<usize, Vec<String>> {
        let (mut actions, mut found) = (BTreeSet::new(), BTreeMap::new());
        for (at, (check, answer)) in checks.iter().zip(answers).enumerate() {
            if check.is_strict
                && !answer.is_allowed()
                && !matches!(answer.decided, Decided::Unidentified(_))
                && actions.len() < ACTIONS_MAX
                && actions.insert(&check.action)
            {
                let keys = Box::pin(self.undeclared_in(requester, shared, check)).await;
                found.extend(keys.filter(|keys| !keys.is_empty()).map(|keys| (at, keys)));
            }
        }
        found
    }

    async fn undeclared_in(
        &self,
        requester: &Requester,
        shared: Option<&Subject>,
        check: &Check,
    ) -> Option<Vec<String>> {
        let ready = self.prepare_one(requester, CHECK, check, shared).await.ok()?;
        let find = |call: Call<'_>| {
            let Ready { check, subject, .. } = ready;
            let find = |asked: Asked<'_>| of(call, &asked, &Rows::only(&check.resource));
            let ask = |subject: Identified<'_>| self.checker.ask(call, subject, check, None, find);
            subject.identify(call, check, ask).flatten().ok()
        };
        // The keys are only a hint, so the reply does not wait for the disk.
        let (keys, _principal) = self.look(requester, &[CHECK], find).ok()?.0.ok()?.value?;
        Some(keys)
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
