//! The signing keys that the profile lets a read replica hold.

use std::collections::BTreeSet;

use aws_api::{audit::trail::RESERVED_REGION, sigv4::KeyScopes};
use model::AccountId;
use node::ControlState;
use wire::v1::Profile;

/// The limit on a replica's signing keys.
pub(crate) struct KeyLimit(Profile);

impl KeyLimit {
    pub(crate) fn of(control: &ControlState) -> Self {
        Self(control.profile().cloned().unwrap_or_else(wire::default_profile))
    }

    pub(crate) fn grants_scope(&self, region: &str, service: &str) -> bool {
        region != RESERVED_REGION && self.0.services.iter().any(|granted| granted == service)
    }

    pub(crate) fn grants_account(&self, account: AccountId) -> bool {
        self.0.accounts.is_empty() || self.0.accounts.contains(&account.number())
    }

    /// Returns the scopes of the keys that a replica gets in advance, if it gets any.
    pub(crate) fn scopes(&self) -> Option<KeyScopes> {
        let Profile { services, regions, .. } = &self.0;
        let pairs = regions.iter().flat_map(|region| {
            services.iter().map(move |service| (region.clone(), service.clone()))
        });
        // The set makes the order the same at every writer.
        let pairs = BTreeSet::from_iter(pairs);
        (!pairs.is_empty()).then(|| pairs.into_iter().collect())
    }
}
