//! Describes a session as condition keys, for protocols that authenticate a credential in one call
//! and authorize its principal by name in another.

use model::{Timestamp, fold};
use policy::{Context, ContextValue};

use super::{check::is_derived, principal::insert_principal};
use crate::{Caller, Reader, Session};

impl Caller {
    /// Returns the condition keys with which a check on [`Caller::unique_id`] allows no more than a
    /// check on the credential. Returns `None` if keys cannot express the session's limits.
    pub fn session_keys(
        &self,
        identity: &dyn Reader,
        now: Timestamp,
    ) -> Option<Vec<(String, Vec<String>)>> {
        let Some(Session { policies, policy_ids, scope_policies, tags, delegation, task, .. }) =
            &self.session
        else {
            return Some(Vec::new());
        };
        let is_plain = policies.is_empty()
            && policy_ids.is_empty()
            && scope_policies.is_empty()
            && tags.tags.is_empty()
            && delegation.is_none()
            && task.is_none()
            && self.federated_name().is_none();
        if !is_plain {
            return None;
        }
        let mut context = Context::new();
        insert_principal(&mut context, identity, self, now);
        let known = |(key, value): (&str, &ContextValue)| match value {
            ContextValue::Known(values) => Some((key.to_owned(), values.clone())),
            ContextValue::Unknown => None,
        };
        // A check by name takes a claim that it does not get for unknown.
        let federation = self.session.iter().flat_map(|session| &session.federation);
        let claims: Vec<_> =
            federation.flat_map(|it| &it.claims).flatten().map(|(key, _)| fold(key)).collect();
        let is_told = |key: &str| !is_derived(key) && !claims.iter().any(|claim| claim == key);
        context.iter().filter(|(key, _)| is_told(key)).map(known).collect()
    }
}
