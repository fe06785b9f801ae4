//! Checkers of the nodes' final state.

use std::collections::{BTreeMap, HashSet};

use super::Verdict;
use crate::history::{Function::*, History, NEVER, Op, Status};

/// Every final read has the acknowledged users, and no deleted, refused or invented user.
pub(super) fn durability<'h>(history: &'h History, verdict: &mut Verdict<'h>) {
    let possible = |f, key: &str| history.on(f, key).any(|op| op.status != Status::Fail);
    let kept: Vec<&Op> = history.ok(Add).filter(|add| !possible(Remove, &add.value.key)).collect();
    for read in final_reads(history, verdict) {
        let users: HashSet<&String> = read.value.keys.iter().collect();
        for write in kept.iter().copied().chain(history.ok(Remove)) {
            let holds = users.contains(&write.value.key) == (write.f == Add);
            let message = "an acknowledged write is missing from the final state";
            verdict.require_or_excuse(
                holds,
                || may_be_lost(history, write),
                &[write, read],
                message,
            );
        }
        for user in &read.value.keys {
            if !possible(Add, user) && !possible(Claim, user) {
                let ops: Vec<&Op> = history.on(Add, user).chain([read]).collect();
                verdict.require(false, &ops, &format!("no accepted call created `{user}`"));
            }
        }
    }
}

pub(super) fn convergence<'h>(history: &'h History, verdict: &mut Verdict<'h>) {
    for report in history.ok(Diverged) {
        verdict.require(!report.is_true(), &[report], "a node reported a digest mismatch");
    }
    for pair in final_reads(history, verdict).windows(2) {
        verdict.require(
            pair[0].value.text == pair[1].value.text,
            pair,
            "two nodes ended with different data",
        );
    }
}

/// Whether the disk that acknowledged a write was destroyed before any wait covered the write.
///
/// A wait for one write covers all earlier writes of the same node, because of causal order.
pub(super) fn may_be_lost(history: &History, write: &Op) -> bool {
    let replicates = |op: &Op| {
        let is_wide =
            op.waits_for_every_node() || matches!(op.value.prefix.as_str(), "quorum" | "confirmed");
        op.node == write.node && op.is_ok() && op.f.is_write() && is_wide
    };
    let loss =
        history.data_losses(write.start, NEVER).find(|loss| loss.nodes.contains(&write.node));
    !replicates(write)
        && loss.is_some_and(|loss| !history.between(write.end, loss.inject).iter().any(replicates))
}

/// The last final read of each node.
fn final_reads<'h>(history: &'h History, verdict: &mut Verdict<'h>) -> Vec<&'h Op> {
    let reads: BTreeMap<_, _> = history.ok(FinalRead).map(|read| (read.node, read)).collect();
    let missing = history.plan.hosts().find(|host| !reads.contains_key(host));
    verdict.gap = missing.map(|host| format!("n{host} has no final read"));
    reads.into_values().collect()
}
