//! The profile of a new cluster: the `[profile]` table, and its flags.

use clap::{Args, ValueEnum};
use cli_common::{Deadline, StaticFor};
use model::AccountId;
use serde::{Deserialize, Serialize};
use wire::v1;

use super::SigningKeySettings;

/// The most accounts that a profile lists.
const ACCOUNTS_MAX: usize = 1000;

/// A cluster's profile.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ValueEnum)]
#[serde(rename_all = "lowercase")]
pub enum ProfileName {
    /// Each node's own settings apply.
    Compatible,
    /// Leases, limited replicas and strict verdicts apply at every node.
    Production,
}

/// The profile with which this writer would found a cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ProfileSettings {
    name: ProfileName,
    lease_ms: u64,
    deadline: Deadline,
    static_for: StaticFor,
    services: Vec<String>,
    regions: Vec<String>,
    accounts: Vec<String>,
}

impl Default for ProfileSettings {
    fn default() -> Self {
        let v1::Profile { lease_ms, services, regions, .. } = cli_common::default_profile();
        Self {
            name: ProfileName::Production,
            lease_ms,
            deadline: Deadline::Replicas,
            static_for: StaticFor::from_ms(0),
            services,
            regions,
            accounts: Vec::new(),
        }
    }
}

/// The same as flags and environment variables.
#[derive(Clone, Debug, Default, Args)]
pub struct ProfileFlags {
    /// The profile of a cluster that this writer founds, `compatible` or `production`. An existing
    /// cluster ignores all `[profile]` settings: use `writ profile set`.
    #[arg(long, env = "WRIT_PROFILE_NAME")]
    pub profile_name: Option<ProfileName>,
    /// The production profile's serving lease, from 500 to 60000 milliseconds.
    #[arg(long, env = "WRIT_PROFILE_LEASE_MS")]
    pub profile_lease_ms: Option<u64>,
    /// The nodes that the lease stops when they are cut off, `replicas` or `all`.
    #[arg(long, env = "WRIT_PROFILE_DEADLINE")]
    pub profile_deadline: Option<Deadline>,
    /// How long replicas with `checks.static` serve their last state: a duration such as `12h`,
    /// `unlimited` or `off`.
    #[arg(long, env = "WRIT_PROFILE_STATIC_FOR")]
    pub profile_static_for: Option<StaticFor>,
    /// The services, such as `s3`, for which replicas get signing keys under the production
    /// profile. A writer verifies all other signatures for them.
    #[arg(long, env = "WRIT_PROFILE_SERVICES", value_delimiter = ',')]
    pub profile_services: Option<Vec<String>>,
    /// The SigV4 regions for which replicas get those keys in advance.
    #[arg(long, env = "WRIT_PROFILE_REGIONS", value_delimiter = ',')]
    pub profile_regions: Option<Vec<String>>,
    /// The ids of the accounts for which replicas get those keys. Empty means all.
    #[arg(long, env = "WRIT_PROFILE_ACCOUNTS", value_delimiter = ',')]
    pub profile_accounts: Option<Vec<String>>,
}

impl ProfileSettings {
    /// Returns the production profile, if the settings choose it.
    pub(crate) fn production(&self) -> Option<v1::Profile> {
        (self.name == ProfileName::Production).then(|| self.message())
    }

    /// Whether the settings choose the lease, the deadline or the limit for static replicas.
    pub(crate) fn chooses_for_outages(&self) -> bool {
        let terms = |it: &Self| (it.lease_ms, it.deadline, it.static_for);
        terms(self) != terms(&Self::default())
    }

    pub(super) fn overlay(&mut self, flags: &ProfileFlags) {
        let Self { name, lease_ms, deadline, static_for, services, regions, accounts } =
            self.clone();
        *self = Self {
            name: flags.profile_name.unwrap_or(name),
            lease_ms: flags.profile_lease_ms.unwrap_or(lease_ms),
            deadline: flags.profile_deadline.unwrap_or(deadline),
            static_for: flags.profile_static_for.unwrap_or(static_for),
            services: flags.profile_services.clone().unwrap_or(services),
            regions: flags.profile_regions.clone().unwrap_or(regions),
            accounts: flags.profile_accounts.clone().unwrap_or(accounts),
        };
    }

    pub(super) fn fault(&self) -> Option<&'static str> {
        profile_fault(&self.message())
    }

    fn message(&self) -> v1::Profile {
        let Self { name: _, lease_ms, deadline, static_for, services, regions, accounts } =
            self.clone();
        // `profile_fault` refuses the number of a malformed id.
        let accounts = accounts.iter().map(|id| id.parse().map_or(u64::MAX, AccountId::number));
        v1::Profile {
            lease_ms,
            services,
            regions,
            accounts: accounts.collect(),
            epoch: 0,
            deadline_for_all: deadline == Deadline::All,
            static_ms: static_for.ms(),
        }
    }
}

/// Returns the first rule that a profile breaks.
pub(crate) fn profile_fault(profile: &v1::Profile) -> Option<&'static str> {
    let v1::Profile { lease_ms, services, regions, accounts, static_ms, .. } = profile.clone();
    let are_ids = accounts.iter().all(|id| AccountId::from_number(*id).is_some());
    Some(if !(500..=60_000).contains(&lease_ms) {
        "the profile's lease is from 500 to 60000 milliseconds; for longer outages, use static \
         replicas (--static-for)"
    } else if (1..lease_ms).contains(&static_ms) {
        "the profile's limit for static replicas is at least its lease"
    } else if accounts.len() > ACCOUNTS_MAX || !are_ids {
        "the profile's accounts are at most 1000 ids of 12 digits"
    } else if (SigningKeySettings { services, regions, ..Default::default() }).fault().is_some() {
        "the profile's services and regions are names like `s3` and `eu-west-1`, with at least one \
         region and at most 16 pairs. Writ's own services (such as `iam`, `sts` and `writ`) and \
         the region `writ-audit` are not allowed"
    } else {
        return None;
    })
}
