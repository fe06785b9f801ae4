//! `Undelete TYPE/NAME…` is the next step of the plan that the call's node makes for them.

use crdt::Write;
use identity::{Command, EntityType, Error, Identity, undelete::Undelete};
use wire::{Message as _, v1};

use super::{
    nodes::Race,
    world::{World, entropy},
};
use crate::{history::root, parse::name, undelete};

impl World {
    /// Returns the action and the ids of the step, so that every order takes the same step.
    pub(super) fn undelete_words(&self, identity: &Identity, entities: &str) -> Vec<String> {
        let step = self.undelete_steps(identity, entities).into_iter().find(undelete::is_due);
        let ids = step.into_iter().flat_map(|step| [step.id].into_iter().chain(step.linked_ids));
        ["Undelete".to_owned()].into_iter().chain(ids).collect()
    }

    pub(super) fn undelete_steps(
        &self,
        identity: &Identity,
        entities: &str,
    ) -> Vec<v1::UndeleteStep> {
        let (node, entropy) = (root(self.root.account), entropy(0));
        undelete::plan(identity, &self.ctx(&node, 0, &entropy), entities)
    }
}

pub(super) fn command(ids: &[&str]) -> Result<Command, Error> {
    let (id, linked) = ids.split_first().ok_or_else(|| refusal(&v1::UndeleteStep::default()))?;
    let mut step = Undelete::new(name(id));
    step.linked = linked.iter().map(|id| name(id)).collect();
    Ok(Command::Undelete(Box::new(step)))
}

/// Returns the writes by which the search tells two states apart. An entry of the bin counts only
/// in a history with an undelete, and without the positions in the log that differ in each order.
pub(super) fn comparable(race: &Race, writes: &[Write]) -> Vec<Write> {
    let is_read = race.operations.iter().any(|it| it.text.contains("Undelete"));
    let plain = |write: &Write| {
        if !undelete::is_entry(&write.key) {
            return Some(write.clone());
        }
        let mut entry = v1::BinEntry::decode(write.value.as_deref().filter(|_| is_read)?).unwrap();
        entry.seen = None;
        entry.parts.iter_mut().for_each(|part| part.source = None);
        Some(Write { key: write.key.clone(), value: Some(entry.encode_to_vec().into()) })
    };
    writes.iter().filter_map(plain).collect()
}

/// Returns the error that stands for a step which wrote nothing.
pub(super) fn refusal(step: &v1::UndeleteStep) -> Error {
    let (noun, name) = (EntityType::User, step.arn.clone());
    let is_back = step.change == "none" && step.linked_ids.is_empty();
    if is_back || step.refusal.contains("has its name") {
        return Error::EntityAlreadyExists { noun, name };
    }
    Error::NoSuchEntity { noun, name }
}
