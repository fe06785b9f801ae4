//! The floor: the lowest feature level at which a cluster serves.
//!
//! **Invariants.** Below the floor a node answers no client and makes no transaction. It still
//! reports its level and removes members, so that the level can rise if a member is lost.

use identity::Features;
use thiserror::Error;

use crate::ControlState;

/// The cluster has this feature level, which is below [`Features::FLOOR`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error(
    "the cluster is at feature level {0}, and this release serves from level {floor}: upgrade \
     every node, or remove the lost ones (`writ status --as-node DIR` at a writer lists the \
     levels)",
    floor = Features::FLOOR
)]
pub struct BelowFloor(pub u32);

impl ControlState {
    /// Checks the cluster's feature level. A state without a cluster passes.
    ///
    /// # Errors
    /// When a member keeps the cluster below the floor.
    pub fn check_floor(&self) -> Result<(), BelowFloor> {
        let level = self.feature_level();
        let passes = level >= Features::FLOOR || self.cluster_id().is_empty();
        if passes { Ok(()) } else { Err(BelowFloor(level)) }
    }
}
