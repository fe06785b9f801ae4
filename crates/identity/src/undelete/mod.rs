//! Brings deleted entities back from the *bin*, a replicated record of each account's removals.
//! `docs/design/undelete.md` explains the rules.
//!
//! **Invariants.** An entity comes back with a new id and without credentials. The caller needs
//! every IAM action that would make the same change.

mod create;
mod former_ids;
mod link;
mod neighbours;
pub(crate) mod operands;
mod plan;
mod step;

use model::{AccountId, UniqueId};

pub(crate) use self::step::undelete;
pub use self::{
    plan::{Planner, list},
    step::{Undelete, rehearse},
};
pub use crate::recycle_bin::retention::{ExpiredEntries, expired};
use crate::{Ctx, Error, Merged, authz::authorize::demand, recycle_bin::entries};

/// Returns the id under which a deleted entity last came back, or else the given id.
pub fn current_id(identity: &dyn Merged, account: AccountId, id: UniqueId) -> UniqueId {
    entries::Bin::new(identity, account).latest(id)
}

/// The bin shows as much as an export does.
fn demand_reading(identity: &dyn Merged, ctx: &Ctx<'_>) -> Result<(), Error> {
    demand(identity, ctx, "iam:GetAccountAuthorizationDetails", "*", &Vec::new())
}
