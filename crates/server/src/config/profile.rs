//! The profile of a new cluster: the `[profile]` table.

use std::collections::BTreeSet;

use aws_api::{
    audit::trail::RESERVED_REGION,
    sigv4::{API_SERVICES, RPC_SERVICES, is_service},
};
use cli_common::{Deadline, StaticFor};
use model::AccountId;
use wire::v1;

use super::settings;

/// The most accounts that a profile lists.
const ACCOUNTS_MAX: usize = 1000;
/// The most pairs of region and service. A batch of their keys must fit in one message.
const SCOPES_MAX: usize = 16;

settings! {
    /// The profile with which this writer would found a cluster.
    pub struct ProfileSettings {
        /// `removed.rs` refuses every name but `production`.
        #[serde(skip_serializing)]
        name: Option<String> as NoFlag = None,
        /// The serving lease, from 500 to 60000 milliseconds. The `[profile]` settings apply to a
        /// new cluster: change an existing one with `writ profile set`.
        lease_ms: u64 = wire::default_profile().lease_ms,
        /// The nodes that the lease stops when they are cut off, `replicas` or `all`.
        deadline: Deadline = Deadline::Replicas,
        /// How long replicas with `checks.static` serve their last state: a duration such as `12h`,
        /// `unlimited` or `off`.
        static_for: StaticFor = StaticFor::from_ms(0),
        /// The services, such as `s3`, for which replicas get signing keys. A writer verifies all
        /// other signatures for them.
        services: Vec<String> = wire::default_profile().services,
        /// The SigV4 regions for which replicas get those keys in advance.
        regions: Vec<String> = wire::default_profile().regions,
        /// The ids of the accounts for which replicas get those keys. Empty means all.
        accounts: Vec<String> = Vec::new(),
    }
}

impl ProfileSettings {
    /// Returns the settings that have neither their default nor the value in `stored`.
    pub(crate) fn differences(&self, stored: &v1::Profile) -> Vec<&'static str> {
        let own = self.message();
        let differs = |other: &v1::Profile| {
            [
                ("`profile.lease_ms`", own.lease_ms != other.lease_ms),
                ("`profile.deadline`", own.deadline_for_all != other.deadline_for_all),
                ("`profile.static_for`", own.static_ms != other.static_ms),
                ("`profile.services`", !is_same_set(&own.services, &other.services)),
                ("`profile.regions`", !is_same_set(&own.regions, &other.regions)),
                ("`profile.accounts`", !is_same_set(&own.accounts, &other.accounts)),
            ]
        };
        let both = differs(stored).into_iter().zip(differs(&wire::default_profile()));
        both.filter_map(|((name, is_other), (_, is_set))| (is_other && is_set).then_some(name))
            .collect()
    }

    /// Whether the settings choose the lease, the deadline or the limit for static replicas.
    pub fn chooses_for_outages(&self) -> bool {
        let terms = |it: &Self| (it.lease_ms, it.deadline, it.static_for);
        terms(self) != terms(&Self::default())
    }

    pub(super) fn fault(&self) -> Option<&'static str> {
        profile_fault(&self.message())
    }

    pub(crate) fn message(&self) -> v1::Profile {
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

fn is_same_set<T: Ord>(one: &[T], other: &[T]) -> bool {
    BTreeSet::from_iter(one) == BTreeSet::from_iter(other)
}

/// Returns the first rule that a profile breaks.
pub(crate) fn profile_fault(profile: &v1::Profile) -> Option<&'static str> {
    let v1::Profile { lease_ms, services, regions, accounts, static_ms, .. } = profile.clone();
    let are_ids = accounts.iter().all(|id| AccountId::from_number(*id).is_some());
    let is_own = |name: &String| {
        let name = name.as_str();
        API_SERVICES.contains(&name) || RPC_SERVICES.contains(&name) || name == "cloudtrail"
    };
    let are_scopes = services.iter().chain(&regions).all(|name| is_service(name))
        && !services.iter().any(is_own)
        && !regions.iter().any(|region| region == RESERVED_REGION)
        && !regions.is_empty()
        && regions.len() * services.len() <= SCOPES_MAX;
    Some(if !(500..=60_000).contains(&lease_ms) {
        "the profile's lease is from 500 to 60000 milliseconds; for longer outages, use static \
         replicas (--static-for)"
    } else if (1..lease_ms).contains(&static_ms) {
        "the profile's limit for static replicas is at least its lease"
    } else if accounts.len() > ACCOUNTS_MAX || !are_ids {
        "the profile's accounts are at most 1000 ids of 12 digits"
    } else if !are_scopes {
        "the profile's services and regions are names like `s3` and `eu-west-1`, with at least one \
         region and at most 16 pairs. Writ's own services (such as `iam`, `sts` and `writ`) and \
         the region `writ-audit` are not allowed"
    } else {
        return None;
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_limit_that_would_not_limit_is_refused() {
        let is_valid = |service: &str, regions| {
            let (services, regions) = (vec![service.to_owned()], vec!["eu".to_owned(); regions]);
            ProfileSettings { services, regions, ..Default::default() }.fault().is_none()
        };
        assert!(is_valid("s3", SCOPES_MAX));
        assert!(!is_valid("s3", 0) && !is_valid("s3", SCOPES_MAX + 1));
        for service in ["iam", "sts", "organizations", "writ", "*", ""] {
            assert!(!is_valid(service, 1), "{service}");
        }
    }

    #[test]
    fn only_a_chosen_term_differs_from_the_stored_profile() {
        let stored = v1::Profile { lease_ms: 900, static_ms: 999, ..wire::default_profile() };
        let own = ProfileSettings { lease_ms: 900, deadline: Deadline::All, ..Default::default() };
        assert_eq!(own.differences(&stored), ["`profile.deadline`"]);
    }

    #[test]
    fn the_order_of_a_list_is_no_difference() {
        let with = |services: &[&str]| ProfileSettings {
            services: services.iter().map(|&name| name.to_owned()).collect(),
            ..Default::default()
        };
        let stored = with(&["s3", "orders"]).message();
        assert!(with(&["orders", "s3"]).differences(&stored).is_empty());
        assert_eq!(with(&["s3"]).differences(&stored), ["`profile.services`"]);
    }
}
