//! Brings deleted entities back from the *bin*, a replicated record of each account's removals.
//! `docs/design/undelete.md` explains the rules.
//!
//! **Invariants.** An entity comes back with a new id and without credentials. The caller needs
//! every IAM action that would make the same change.

pub(crate) mod bin;
mod create;
pub(crate) mod doubted;
mod former;
mod former_ids;
mod link;
mod neighbours;
pub(crate) mod operands;
mod parts;
mod plan;
pub(crate) mod raced;
pub(crate) mod record;
mod restrictions;
mod retention;
mod step;
pub(crate) mod twins;
mod undecided;

use model::{AccountId, UniqueId};

pub(crate) use self::{
    former::{all_ids, deletions_of_name, former_members, may_have, names_entity},
    retention::expire,
    step::undelete,
};
pub use self::{
    plan::{Planner, list},
    retention::{ExpiredEntries, expired},
    step::{Undelete, rehearse},
};
use crate::{Ctx, Error, Identity, authz::authorize::demand};

/// Returns the id under which a deleted entity last came back, or else the given id.
pub fn current_id(identity: &Identity, account: AccountId, id: UniqueId) -> UniqueId {
    bin::Bin::new(identity, account).latest(id)
}

/// The bin shows as much as an export does.
fn demand_reading(identity: &Identity, ctx: &Ctx<'_>) -> Result<(), Error> {
    demand(identity, ctx, "iam:GetAccountAuthorizationDetails", "*", &Vec::new())
}
