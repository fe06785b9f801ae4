//! The default terms of a cluster's profile.

use crate::v1::Profile;

/// The default serving lease. It is half of a default wait's timeout.
pub const DEFAULT_LEASE_MS: u64 = 5000;

/// Returns the terms of a cluster whose operator has chosen none. Replicas get no signing key.
pub fn default_profile() -> Profile {
    let regions = vec!["us-east-1".to_owned()];
    Profile { lease_ms: DEFAULT_LEASE_MS, regions, ..Profile::default() }
}
