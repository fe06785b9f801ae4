//! Guards the end that an IAM call without a duration copies from an active grant.
//!
//! Without the grant, that call would have been permanent, and so would its `Deny` statements.
//!
//! **Invariants.** No call confirms an end that is in question. A copied end removes nothing while
//! the original is doubted.

use crdt::{Sibling, Value, Write};
use model::Key;
use wire::transaction::Meta;

use crate::{
    Command, Error, Merged,
    iam::{
        group::is_permanent,
        timed::{GrantFault, is_copied_end, is_grant_write},
    },
};

/// Checks the writes of a command that a client sent, and that is no resolution of a conflict.
pub(crate) fn check(
    identity: &dyn Merged,
    command: &Command,
    writes: &mut Vec<Write>,
) -> Result<(), Error> {
    let repeats = command.rules().adds_link;
    let is_copy = |write: &Write| repeats && is_grant_write(&write.key, write.value.as_deref());
    let Some((at, Write { key, value })) = writes.iter().enumerate().find(|(_, it)| is_copy(it))
    else {
        return Ok(());
    };
    let sides = identity.slot(key);
    let sound = || sides.iter().filter(|side| identity.doubts().doubter(key, &side.dot).is_none());
    if sides.iter().any(|side| side.value.is_none()) || !sound().any(|side| side.value == *value) {
        return Err(Error::Grant(GrantFault::Conflict));
    }
    // The conflict already allows until the end, and denies after it.
    if sound().any(is_permanent) {
        writes.remove(at);
    } else {
        // The whole call is then doubted with the grant, and `reject` finds it authorized.
        let unstable = sound().filter(|side| !identity.doubts().is_stable(&side.dot));
        let sources = unstable.map(|side| (side.dot.actor, side.dot.counter));
        identity.with_footprint(|footprint| footprint.sources.extend(sources));
    }
    Ok(())
}

/// Returns the value that a side's call would have written to an empty slot.
pub(crate) fn without_grant(key: &Key, side: &Sibling<Meta>) -> Option<Value> {
    if is_copied_end(&key.to_bytes(), side) { Some(Vec::new().into()) } else { side.value.clone() }
}

#[cfg(test)]
mod tests {
    use crate::{COMMANDS, iam::timed::repeat::ADDITIONS};

    #[test]
    fn the_merge_knows_each_command_that_adds_a_link() {
        let mut names = Vec::from_iter(COMMANDS.iter().filter(|it| it.adds_link).map(|it| it.name));
        names.sort_unstable();
        assert_eq!(names, ADDITIONS);
    }
}
