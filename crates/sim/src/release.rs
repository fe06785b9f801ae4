//! Two releases of the product, as far as a cluster can tell them apart: the newer has one field
//! more, which is taken to be the permissions boundary.
//!
//! Both run the same code but for that. What the older one would do with such a field is of no
//! account: who does not know a field keeps and forwards it, and may not be asked.
//!
//! **Must not know:** which host runs which.

use identity::{FEATURE_LEVEL, Features};
use serde::{Deserialize, Serialize};

/// The tag of permissions boundaries; tags are for ever.
const BOUNDARY: u16 = 15;

/// A release.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Release {
    /// Lacks the field.
    Older,
    /// Has it.
    Newer,
}

impl Release {
    /// What it knows of fields.
    pub fn features(self) -> Features {
        let level = match self {
            Self::Older => Features::FLOOR,
            Self::Newer => FEATURE_LEVEL,
        };
        Features { level, since: &[(BOUNDARY, FEATURE_LEVEL)] }
    }
}
