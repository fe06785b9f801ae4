//! Checkers of the point from which a read must find a user. Clients never read deleted users.

use super::{
    Excuse, Verdict,
    state::{lost_its_disk, may_be_lost},
};
use crate::history::{Function::*, History, Op};

pub(super) fn waits<'h>(history: &'h History, verdict: &mut Verdict<'h>) {
    let found = history.ok(Read).chain(history.ok(Wait)).filter(|op| op.is_true());
    for wait in history.ok(Add).chain(found).filter(|op| op.is_wait()) {
        let later = reads_after(history, wait, &wait.value.key);
        if wait.value.prefix == "quorum" {
            quorum(history, wait, later, verdict);
            continue;
        }
        let message = "a node lacked a write after the wait for it had succeeded";
        for read in later {
            if wait.waits_for_every_node() {
                verdict.require(read.is_true(), &[wait, read], message);
            } else if wait.value.prefix == format!("region:n{}", read.node) {
                verdict.require_or_excuse(
                    read.is_true(),
                    || excuse_for_loss(history, wait, read),
                    &[wait, read],
                    message,
                );
            }
        }
    }
    // A static replica that is down may restart and serve, so no later read is needed.
    let fences_static = |op: &&Op| op.value.fenced.iter().any(|host| history.plan.is_static(*host));
    for wait in history.ops.iter().filter(fences_static) {
        verdict.require(false, &[wait], "a wait reported a static replica as fenced");
    }
    for read in history.ok(Read).filter(|read| read.value.prefix == "latest") {
        for add in history.ok_on(Add, &read.value.key).filter(|add| add.end < read.start) {
            let message = "a read through /~latest/ missed an acknowledged write";
            verdict.require_or_excuse(
                read.is_true(),
                || lost_its_disk(history, add, read.end).then_some(Excuse::DestroyedDisk),
                &[add, read],
                message,
            );
        }
    }
}

fn quorum<'h>(
    history: &'h History,
    wait: &'h Op,
    later: impl Iterator<Item = &'h Op>,
    verdict: &mut Verdict<'h>,
) {
    let writers = history.plan.writers;
    let mut misses: Vec<&Op> =
        later.filter(|read| read.node <= writers && !read.is_true()).collect();
    misses.sort_by_key(|read| read.node);
    misses.dedup_by_key(|read| read.node);
    let holds = misses.len() * 2 < usize::from(writers);
    // Replacing or adding a writer changes the set whose majority the wait counted.
    let is_replica = |host| host > writers && history.plan.hosts().contains(&host);
    let mut losses = misses.iter().flat_map(|read| history.data_losses(wait.start, read.end));
    let excuse = || {
        losses
            .any(|loss| !loss.nodes.iter().all(|host| is_replica(*host)))
            .then_some(Excuse::DestroyedDisk)
    };
    let ops = [&[wait], misses.as_slice()].concat();
    verdict.require_or_excuse(
        holds,
        excuse,
        &ops,
        "most writers lacked a write after a quorum wait",
    );
}

pub(super) fn tokens<'h>(history: &'h History, verdict: &mut Verdict<'h>) {
    for read in history.ok(Read).filter(|read| read.value.after == read.value.key) {
        for add in history.ok_on(Add, &read.value.key) {
            let message = "a read missed a write that its token covers";
            verdict.require_or_excuse(
                read.is_true(),
                || lost_its_disk(history, add, read.end).then_some(Excuse::DestroyedDisk),
                &[add, read],
                message,
            );
        }
    }
}

/// Once a node has shown a user, it keeps showing that user and the user that it depends on.
pub(super) fn causal<'h>(history: &'h History, verdict: &mut Verdict<'h>) {
    for add in history.ops.iter().filter(|op| op.f == Add) {
        let mut sightings: Vec<&Op> =
            history.ok_on(Read, &add.value.key).filter(|read| read.is_true()).collect();
        sightings.extend(add.is_ok().then_some(add));
        sightings.sort_by_key(|op| (op.node, op.end));
        for at_node in sightings.chunk_by(|one, other| one.node == other.node) {
            let first = at_node[0];
            for (key, message) in [
                (&add.value.key, "a node forgot a write that it had shown"),
                (&add.value.after, "a node showed a write without its dependency"),
            ] {
                for read in reads_after(history, first, key).filter(|read| read.node == first.node)
                {
                    // A loss of data before the latest sighting explains nothing.
                    let seen = at_node[at_node.partition_point(|op| op.end < read.start) - 1];
                    let ops = &[add, seen, read][usize::from(seen.f == Add)..];
                    verdict.require_or_excuse(
                        read.is_true(),
                        || excuse_for_loss(history, seen, read),
                        ops,
                        message,
                    );
                }
            }
        }
    }
}

/// The reads of a node's own state after `op`. `/~propagated/` may hide a user that the node has.
fn reads_after<'h>(history: &'h History, op: &'h Op, key: &'h str) -> impl Iterator<Item = &'h Op> {
    history.ok_on(Read, key).filter(|read| read.start > op.end && !read.is_wait())
}

/// The evidence that the reading node lost the user between the two operations.
fn excuse_for_loss(history: &History, earlier: &Op, read: &Op) -> Option<Excuse> {
    if history.data_losses(earlier.start, read.end).any(|loss| loss.nodes.contains(&read.node)) {
        return Some(Excuse::DestroyedDisk);
    }
    let user = &read.value.key;
    let is_lost = |add| lost_its_disk(history, add, read.end) && may_be_lost(history, add);
    let was_stranded = history.rejoined(read.node, earlier.start, read.end)
        && history.on(Add, user).any(is_lost)
        && !history.ok(FinalRead).any(|listing| listing.value.keys.contains(user));
    was_stranded.then_some(Excuse::StrandedReplica)
}
