//! Quotas that whoever runs a cluster may set. AWS: "IAM and AWS STS quotas", the adjustable ones.
//!
//! **Invariants.** Only who writes looks at a quota: no state differs by one.
//!
//! **Must not know:** where they are set.

use std::collections::BTreeMap;

use crate::{Error, Identity, Quota};

/// Those that can be set, by AWS's names. The others are limits of formats.
const SETTABLE: [(&str, Quota); 15] = [
    ("UsersPerAccount", Quota::UsersPerAccount),
    ("GroupsPerAccount", Quota::GroupsPerAccount),
    ("RolesPerAccount", Quota::RolesPerAccount),
    ("InstanceProfilesPerAccount", Quota::InstanceProfilesPerAccount),
    ("InstancesPerAccount", Quota::InstancesPerAccount),
    ("PoliciesPerAccount", Quota::PoliciesPerAccount),
    ("ServerCertificatesPerAccount", Quota::ServerCertificatesPerAccount),
    ("OpenIdConnectProvidersPerAccount", Quota::OidcProvidersPerAccount),
    ("SAMLProvidersPerAccount", Quota::SamlProvidersPerAccount),
    ("VirtualMFADevicesPerAccount", Quota::MfaDevicesPerAccount),
    ("GroupsPerUser", Quota::GroupsPerUser),
    ("PoliciesPerUser", Quota::PoliciesPerUser),
    ("PoliciesPerGroup", Quota::PoliciesPerGroup),
    ("PoliciesPerRole", Quota::PoliciesPerRole),
    ("ACLSizePerRole", Quota::TrustPolicySize),
];

/// The defaults for `writ import`. AWS raises these quotas on request, so real accounts exceed
/// their usual values.
const IMPORT_DEFAULTS: [(Quota, usize); 7] = [
    (Quota::GroupsPerAccount, 500),
    (Quota::RolesPerAccount, 10_000),
    (Quota::InstanceProfilesPerAccount, 10_000),
    (Quota::PoliciesPerAccount, 10_000),
    (Quota::PoliciesPerUser, 20),
    (Quota::PoliciesPerRole, 25),
    (Quota::TrustPolicySize, 8_192),
];

/// Quotas, as far as they are not AWS's.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Quotas(BTreeMap<Quota, usize>);

impl Quotas {
    /// From `NAME=NUMBER` each; `None` if one is not that, or no quota that can be set.
    pub fn parse<'a>(texts: impl IntoIterator<Item = &'a str>) -> Option<Self> {
        let quota = |text: &str| {
            let (name, max) = text.split_once('=')?;
            let (_, quota) = SETTABLE.into_iter().find(|(known, _)| *known == name)?;
            Some((quota, max.parse().ok()?))
        };
        texts.into_iter().map(quota).collect::<Option<_>>().map(Self)
    }

    /// The greatest number that is accepted.
    pub fn max(&self, quota: Quota) -> usize {
        self.0.get(&quota).copied().unwrap_or_else(|| quota.max())
    }

    /// Returns the limit for imported entities. A configured quota always applies.
    pub(crate) fn import_max(&self, quota: Quota) -> usize {
        let raised = IMPORT_DEFAULTS.iter().find(|(one, _)| *one == quota).map(|(_, max)| max);
        self.0.get(&quota).or(raised).copied().unwrap_or_else(|| quota.max())
    }
}

impl Quota {
    /// Returns the name in the `quotas` setting, which is empty for a fixed limit.
    pub(crate) fn setting(self) -> &'static str {
        SETTABLE.into_iter().find(|(_, quota)| *quota == self).map_or("", |(name, _)| name)
    }
}

impl Identity {
    /// Refuses a count over a quota that can be set.
    pub(crate) fn allow(&self, quota: Quota, count: usize) -> Result<(), Error> {
        let max = self.quotas().max(quota);
        if count > max { Err(Error::LimitExceeded { quota, max }) } else { Ok(()) }
    }
}
