//! The production profile's defaults, which `writ profile set` and a node's settings share.

use wire::v1::Profile;

/// Returns the production profile's default terms. The lease is half of a default wait's timeout.
pub fn default_profile() -> Profile {
    Profile { lease_ms: 5000, regions: vec!["us-east-1".to_owned()], ..Profile::default() }
}
