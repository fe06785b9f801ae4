//! Signature verification at cut-off replicas: the `[signing_keys]` table, and its flags.

use std::{collections::BTreeSet, mem::take};

use aws_api::audit::trail::RESERVED_REGION;
use aws_api::sigv4::{API_SERVICES, KeyScopes, RPC_SERVICES, is_service};
use clap::Args;
use model::AccountId;
use node::{ControlState, RosterEntry};
use serde::{Deserialize, Serialize};
use wire::v1::Profile;

const OFFLINE_HOURS_MAX: u64 = 168;
/// The most pairs of region and service. A batch of their keys must fit in one message.
const SCOPES_MAX: usize = 16;

/// The limits on the day keys that replicas hold.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct SigningKeySettings {
    /// At a writer: how far ahead it derives day keys. 0 turns day keys off.
    pub offline_hours: u64,
    /// At a replica: the most access keys that it holds day keys for.
    pub keys_max: usize,
    /// At a writer: the only services for which replicas get keys. Empty means all.
    pub services: Vec<String>,
    /// At a writer: the regions for which limited replicas get keys in advance.
    pub regions: Vec<String>,
    /// At a writer: the replicas to which `services` does not apply.
    pub trusted_replicas: Vec<u32>,
}

impl Default for SigningKeySettings {
    fn default() -> Self {
        Self {
            offline_hours: 24,
            keys_max: 1_000_000,
            services: Vec::new(),
            regions: vec!["us-east-1".to_owned()],
            trusted_replicas: Vec::new(),
        }
    }
}

/// The same as flags and environment variables.
#[derive(Clone, Debug, Default, Args)]
pub struct SigningKeyFlags {
    /// At a writer: let a cut-off replica verify signatures for at least this many hours, up to
    /// 168. With 0, a replica requests each signing key on first use.
    #[arg(long, env = "WRIT_SIGNING_KEYS_OFFLINE_HOURS")]
    pub signing_keys_offline_hours: Option<u64>,
    /// At a replica: the most access keys to fetch day keys for. Each takes about 450 bytes.
    #[arg(long, env = "WRIT_SIGNING_KEYS_KEYS_MAX")]
    pub signing_keys_keys_max: Option<usize>,
    /// At a writer: give replicas signing keys only for these services, such as `s3`, and refuse
    /// their console requests. Empty means no limit. Give every writer the same list.
    #[arg(long, env = "WRIT_SIGNING_KEYS_SERVICES", value_delimiter = ',')]
    pub signing_keys_services: Option<Vec<String>>,
    /// At a writer: the SigV4 regions for which a limited replica gets keys in advance. Other
    /// regions need a reachable writer.
    #[arg(long, env = "WRIT_SIGNING_KEYS_REGIONS", value_delimiter = ',')]
    pub signing_keys_regions: Option<Vec<String>>,
    /// At a writer: the node ids of the replicas that are exempt from `signing_keys.services`.
    #[arg(long, env = "WRIT_SIGNING_KEYS_TRUSTED_REPLICAS", value_delimiter = ',')]
    pub signing_keys_trusted_replicas: Option<Vec<u32>>,
}

impl SigningKeySettings {
    /// Returns the limit on the keys of `member`, if it has one. These settings can only narrow the
    /// production profile.
    pub(crate) fn limit(&self, control: &ControlState, member: &RosterEntry) -> Option<KeyLimit> {
        if member.role == node::Role::Writer {
            return None;
        }
        let applies = !self.services.is_empty() && !self.trusted_replicas.contains(&member.node.0);
        let Some(Profile { mut services, regions, accounts, .. }) = control.profile().cloned()
        else {
            let (services, regions) = (self.services.clone(), self.regions.clone());
            return applies.then_some(KeyLimit { services, regions, accounts: Vec::new() });
        };
        services.retain(|service| !applies || self.services.contains(service));
        Some(KeyLimit { services, regions, accounts })
    }

    /// Whether limited replicas get keys for `s3`, which also signs reads of audit files.
    pub(crate) fn shares_s3_keys(&self) -> bool {
        self.services.iter().any(|service| service == "s3")
    }

    pub(super) fn overlay(&mut self, flags: &SigningKeyFlags) {
        self.offline_hours = flags.signing_keys_offline_hours.unwrap_or(self.offline_hours);
        self.keys_max = flags.signing_keys_keys_max.unwrap_or(self.keys_max);
        self.services = flags.signing_keys_services.clone().unwrap_or(take(&mut self.services));
        self.regions = flags.signing_keys_regions.clone().unwrap_or(take(&mut self.regions));
        self.trusted_replicas =
            flags.signing_keys_trusted_replicas.clone().unwrap_or(take(&mut self.trusted_replicas));
    }

    /// Returns the reason why a node cannot run with these settings, if there is one.
    pub(super) fn fault(&self) -> Option<&'static str> {
        let is_own = |name: &str| {
            API_SERVICES.contains(&name) || RPC_SERVICES.contains(&name) || name == "cloudtrail"
        };
        Some(if self.offline_hours > OFFLINE_HOURS_MAX {
            "`signing_keys.offline_hours` is at most 168"
        } else if !self.services.iter().chain(&self.regions).all(|name| is_service(name)) {
            "`signing_keys.services` and `signing_keys.regions` list names like `s3` or `eu-west-1`"
        } else if self.services.iter().any(|name| is_own(name)) {
            "`signing_keys.services` cannot list Writ's own services, such as `iam`, `sts` or \
             `writ`: their keys can change the cluster"
        } else if self.regions.iter().any(|region| region == RESERVED_REGION) {
            "`signing_keys.regions` cannot list `writ-audit`: its keys read the audit trail"
        } else if self.regions.is_empty() || self.regions.len() * self.services.len() > SCOPES_MAX {
            "`signing_keys.regions` needs a region, and at most 16 pairs of region and service"
        } else {
            return None;
        })
    }
}

/// The signing keys that a limited replica may hold.
pub(crate) struct KeyLimit {
    services: Vec<String>,
    regions: Vec<String>,
    /// Empty means all.
    accounts: Vec<u64>,
}

impl KeyLimit {
    pub(crate) fn grants_scope(&self, region: &str, service: &str) -> bool {
        region != RESERVED_REGION && self.services.iter().any(|granted| granted == service)
    }

    pub(crate) fn grants_account(&self, account: AccountId) -> bool {
        self.accounts.is_empty() || self.accounts.contains(&account.number())
    }

    /// Returns the scopes of the keys that a member gets in advance; `None` if it gets no keys.
    pub(crate) fn scopes(limit: Option<&Self>) -> Option<KeyScopes> {
        let Some(Self { services, regions, .. }) = limit else { return Some(KeyScopes::default()) };
        let pairs = regions.iter().flat_map(|region| {
            services.iter().map(move |service| (region.clone(), service.clone()))
        });
        // The set makes the order the same at every writer.
        let pairs = BTreeSet::from_iter(pairs);
        // INVARIANT: empty `KeyScopes` stand for every scope.
        (!pairs.is_empty()).then(|| pairs.into_iter().collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_limit_that_would_not_limit_is_refused() {
        let is_valid = |service: &str, regions| {
            let (services, regions) = (vec![service.to_owned()], vec!["eu".to_owned(); regions]);
            SigningKeySettings { services, regions, ..Default::default() }.fault().is_none()
        };
        assert!(is_valid("s3", SCOPES_MAX));
        assert!(!is_valid("s3", 0) && !is_valid("s3", SCOPES_MAX + 1));
        for service in ["iam", "sts", "organizations", "writ", "*", ""] {
            assert!(!is_valid(service, 1), "{service}");
        }
    }
}
