//! Revalidates an authenticated caller cheaply, for caches and long streams.
//!
//! **Invariants.** [`ValidCaller::is_current`] is false after any change that could invalidate the
//! caller. It may also be false after an unrelated change.

use std::sync::OnceLock;

use model::{Credential, Timestamp};

use super::api_key;
use crate::{
    Caller, Reader,
    state::{
        changes::{Bucket, ChangePosition, ENDED_SESSIONS, of_entity, of_name},
        entity::Entity,
    },
};

/// A caller whose principal and credential were valid in one state.
#[derive(Clone, Debug)]
pub struct ValidCaller {
    caller: Caller,
    expires: Option<Timestamp>,
    validated_at: u64,
    /// `None` if the dependencies are not tracked, so that each use needs the full check.
    dependencies: Option<Vec<Bucket>>,
    /// It holds until a dependency changes.
    arn: OnceLock<String>,
}

impl ValidCaller {
    /// Returns `None` if the principal cannot act, or the credential is revoked or has expired.
    pub fn new(identity: &dyn Reader, caller: Caller, now: Timestamp) -> Option<Self> {
        caller.check_can_act(identity).ok()?;
        let expires = match api_key::of_caller(identity, &caller) {
            Some(key) => (key.expires_ms > 0).then(|| Timestamp::from_ms(key.expires_ms)),
            None => caller.session.as_ref().map(|session| session.expires),
        };
        let dependencies = dependencies(identity, &caller);
        let valid = Self {
            caller,
            expires,
            validated_at: identity.changes().now(),
            dependencies,
            arn: OnceLock::new(),
        };
        (!valid.has_expired(now)).then_some(valid)
    }

    /// Returns the caller.
    pub fn caller(&self) -> &Caller {
        &self.caller
    }

    /// Returns [`Caller::arn`] in this state.
    pub(crate) fn arn(&self, identity: &dyn Reader) -> String {
        let read = || self.caller.arn(identity).into();
        let is_unchanged = self.is_unchanged(identity, ChangePosition(self.validated_at));
        if is_unchanged { self.arn.get_or_init(read).clone() } else { read() }
    }

    /// Returns true if the caller is certainly still valid. Otherwise, call [`Self::new`] again.
    pub fn is_current(&self, identity: &dyn Reader, now: Timestamp) -> bool {
        !self.has_expired(now)
            && match &self.dependencies {
                Some(buckets) => !identity.changes().any_after(self.validated_at, buckets),
                None => self.caller.check_can_act(identity).is_ok(),
            }
    }

    /// Returns true if nothing that makes a current caller valid has changed after `position`.
    pub fn is_unchanged(
        &self,
        identity: &dyn Reader,
        ChangePosition(since): ChangePosition,
    ) -> bool {
        let (changes, buckets) = (identity.changes(), self.dependencies.as_deref());
        buckets.map_or(changes.now() == since, |buckets| !changes.any_after(since, buckets))
    }

    /// Returns true if the session or API key has expired.
    pub fn has_expired(&self, now: Timestamp) -> bool {
        self.expires.is_some_and(|expires| expires <= now)
    }
}

/// INVARIANT: covers every entity and name that [`Caller::check_can_act`] reads.
fn dependencies(identity: &dyn Reader, caller: &Caller) -> Option<Vec<Bucket>> {
    let access_key = match (&caller.credential, &caller.session) {
        (Credential::AccessKey(key), None) => Some(*key),
        // An API key is a field of its user.
        (Credential::ApiKey { .. }, None) => None,
        (Credential::Session { .. }, Some(session))
            if session.delegation.is_none()
                && session.task.is_none()
                && session.console.is_none()
                && caller.authority().is_none_or(|own| own.is_sound(identity)) =>
        {
            session.parent_key
        }
        _ => return None,
    };
    let access_key = access_key.map(|id| Entity { account: caller.account, id });
    let mut buckets: Vec<Bucket> = access_key.into_iter().map(of_entity).collect();
    buckets.extend(caller.session.as_ref().map(|_| ENDED_SESSIONS));
    // The record that ends sessions changes only together with a field of their user.
    buckets.extend(caller.users().filter(|user| Some(*user) != caller.entity()).map(of_entity));
    let grants = caller.authority().into_iter().flat_map(|own| own.needs.holders());
    buckets.extend(grants.map(of_entity));
    let instance = caller.session.as_ref().and_then(|session| session.instance());
    for entity in caller.entity().into_iter().chain(instance) {
        buckets.push(of_entity(entity));
        buckets.extend(identity.own_names(entity)?.iter().map(of_name));
    }
    Some(buckets)
}
