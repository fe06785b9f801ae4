//! The quotas that an operator can set.
//!
//! **Invariants.** The replicated state never depends on a quota, so a node applies another node's
//! writes whatever its own settings are.
//!
//! **Must not know:** where they are set.

use std::collections::BTreeMap;

use crate::{Error, Quota, Reader, state::quota::SETTABLE};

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
        Self::try_parse(texts).ok()
    }

    /// Parses `NAME=NUMBER` entries.
    ///
    /// # Errors
    /// The first invalid entry and its cause. For a wrong name, the message lists the valid ones.
    pub fn try_parse<'a>(texts: impl IntoIterator<Item = &'a str>) -> Result<Self, String> {
        let quota = |text: &str| {
            let (name, max) = text.split_once('=').unwrap_or((text, ""));
            let Some((_, quota)) = SETTABLE.into_iter().find(|(known, _)| *known == name) else {
                let names = SETTABLE.map(|(name, _)| name).join(", ");
                return Err(format!("`{name:.80}` is not a quota that can change; use {names}"));
            };
            let max = max.parse().map_err(|_| format!("`{text:.80}` is not `{name}=NUMBER`"))?;
            Ok((quota, max))
        };
        texts.into_iter().map(quota).collect::<Result<_, _>>().map(Self)
    }

    /// Returns quotas that no real account reaches.
    pub(crate) fn generous() -> Self {
        Self(SETTABLE.into_iter().map(|(_, quota)| (quota, u32::MAX as usize)).collect())
    }

    /// Returns true if the setting is above the default.
    pub(crate) fn is_raised(&self, quota: Quota) -> bool {
        self.max(quota) > quota.max()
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

impl dyn Reader + '_ {
    /// Refuses a count over a quota that can be set.
    pub(crate) fn allow(&self, quota: Quota, count: usize) -> Result<(), Error> {
        let max = self.quotas().max(quota);
        if count > max { Err(Error::LimitExceeded { quota, max }) } else { Ok(()) }
    }
}
