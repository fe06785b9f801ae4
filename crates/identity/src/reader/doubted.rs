//! The questions that an entity's rules may ask of the merge.
//!
//! A write is *doubted* if its authorization raced with a change to its author's permissions. A
//! transaction is *stable* once no concurrent one can arrive.

use std::collections::BTreeSet;

use crdt::{Dot, Doubter, Sibling, State};
use model::UniqueId;
use wire::transaction::Meta;

use super::Reader;
use crate::state::entity::Entity;

/// The merge's conclusions. `merge/answers.rs` gives them.
pub(crate) trait Doubted {
    /// Returns the sides that a reader gets in place of a slot's stored ones, if they differ.
    fn view(&self, key: &[u8]) -> Option<&[Sibling<Meta>]>;
    fn has_view_under(&self, prefix: &[u8]) -> bool;
    /// Returns the first cause against a transaction's write to a slot.
    fn doubter(&self, key: &[u8], dot: &Dot) -> Option<&Doubter<Meta>>;
    /// Returns true if a concurrent removal did not find the slot's item.
    fn has_missed_removal(&self, key: &[u8]) -> bool;
    /// Returns true if a revocation under one of a renamed entity's names may not have found it.
    fn is_removed_by_name(&self, identity: &dyn Reader, entity: Entity) -> bool;

    fn is_stable(&self, dot: &Dot) -> bool;
    /// Returns true once the merge keeps no record of the transaction's writes.
    fn is_settled(&self, state: &State<Meta>, dot: &Dot) -> bool;
    /// Returns true if no known change races a brief issue.
    fn is_unraced(&self, dot: &Dot) -> bool;
    /// Returns true if so many transactions are unsettled that issues are brief.
    fn has_backlog(&self) -> bool;

    /// Returns the overwritten sides of a slot that a doubt could still bring back.
    fn gone(&self, key: &[u8]) -> Vec<&Sibling<Meta>>;
    /// Returns true if one of those sides has this value.
    fn was_written(&self, key: &[u8], value: Option<&[u8]>) -> bool;
    /// Returns true if one of those sides is a link without an end.
    fn was_permanent(&self, key: &[u8]) -> bool;
    /// Returns true if an unsettled call freed a claimed value.
    fn was_released(&self, scope: UniqueId, value: &str) -> bool;
    /// Returns true if an unsettled call freed a name that the entity takes.
    fn was_vacated(&self, entity: Entity, name: &str) -> bool;

    /// Returns the groups and policies that a principal has, or that a doubt could give back.
    fn reach(&self, state: &State<Meta>, holder: Entity) -> BTreeSet<UniqueId>;
    /// Returns true if a recheck reads the same policies for a principal as a call does.
    fn follows_policies(&self, identity: &dyn Reader, principal: Entity) -> bool;
    /// Returns the earlier and later forms of an entity in conflict, whose `Deny` statements apply.
    fn twins(&self, identity: &dyn Reader, entity: Entity) -> Vec<Entity>;
}
