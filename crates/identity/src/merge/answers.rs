//! Answers the questions that an entity's rules may ask of the merge.

use std::collections::BTreeSet;

use crdt::{Dot, Doubter, Sibling, State};
use model::UniqueId;
use wire::transaction::Meta;

use super::view::{Bookkeeping, Borrowed};
use crate::{
    reader::{Doubted, Reader},
    recycle_bin::{entries::Bin, twins},
    state::{entity::Entity, field::NAME},
};

impl Doubted for Bookkeeping {
    fn view(&self, key: &[u8]) -> Option<&[Sibling<Meta>]> {
        self.doubts.view(key).map(Vec::as_slice)
    }

    fn has_view_under(&self, prefix: &[u8]) -> bool {
        self.doubts.has_view_under(prefix)
    }

    fn doubter(&self, key: &[u8], dot: &Dot) -> Option<&Doubter<Meta>> {
        self.doubts.doubter(key, dot)
    }

    fn has_missed_removal(&self, key: &[u8]) -> bool {
        self.doubts.has_missed_removal(key)
    }

    fn is_removed_by_name(&self, identity: &dyn Reader, entity: Entity) -> bool {
        let (key, merged) = (NAME.key_array(entity), &Borrowed(identity.parts(), self));
        let bin = Bin::new(merged, entity.account);
        self.doubts.view(&key).is_some()
            && (self.doubts.has_missed_removal(&key)
                || !bin.against_rename(entity.id).is_empty()
                || bin.is_doubted_successor(entity.id))
    }

    fn is_stable(&self, dot: &Dot) -> bool {
        self.doubts.is_stable(dot)
    }

    fn is_settled(&self, state: &State<Meta>, dot: &Dot) -> bool {
        self.doubts.unsettled_writes(state, dot).is_none()
    }

    fn is_unraced(&self, dot: &Dot) -> bool {
        self.doubts.is_unraced(dot)
    }

    fn has_backlog(&self) -> bool {
        self.doubts.has_backlog()
    }

    fn gone(&self, key: &[u8]) -> Vec<&Sibling<Meta>> {
        self.doubts.gone(key).collect()
    }

    fn was_written(&self, key: &[u8], value: Option<&[u8]>) -> bool {
        self.doubts.was_written(key, value)
    }

    fn was_permanent(&self, key: &[u8]) -> bool {
        self.doubts.was_permanent(key)
    }

    fn was_released(&self, scope: UniqueId, value: &str) -> bool {
        self.doubts.was_released(scope, value)
    }

    fn was_vacated(&self, entity: Entity, name: &str) -> bool {
        self.doubts.was_vacated(entity, name)
    }

    fn reach(&self, state: &State<Meta>, holder: Entity) -> BTreeSet<UniqueId> {
        self.doubts.reach(state, holder)
    }

    fn follows_policies(&self, identity: &dyn Reader, principal: Entity) -> bool {
        self.doubts.follows_policies(identity, principal)
    }

    fn twins(&self, identity: &dyn Reader, entity: Entity) -> Vec<Entity> {
        twins::of(&Borrowed(identity.parts(), self), entity)
    }
}
