//! The checker of each prefix's consistency model, on registers that are overwritten and deleted.
//!
//! A strict register has concurrent writers. Any other one has one chain of numbered writes, which
//! ends with a deletion.

use std::collections::BTreeSet;

use super::{Excuse, Verdict, linearizability};
use crate::history::{Fault, Function::*, History, NEVER, Op};

pub(super) fn models<'h>(history: &'h History, verdict: &mut Verdict<'h>) {
    let (mut plain, mut failed) = (0, 0);
    for ops in linearizability::registers(history, &[Put, Delete, Get]) {
        if ops.iter().any(|op| op.value.prefix == "strict") {
            linearizability::require(
                &ops,
                verdict,
                "no order of strict calls explains the last reply",
            );
            continue;
        }
        chain(history, &ops, verdict);
        if ops.iter().all(|op| op.value.prefix.is_empty() && op.value.after.is_empty()) {
            plain += 1;
            failed += usize::from(!linearizability::holds_until(&ops, NEVER));
        }
    }
    verdict.evidence.push(format!("{failed} of {plain} plain registers are not linearizable"));
    if failed == 0 && history.plan.faults.contains(&Fault::DropHalves) {
        verdict.gap = Some("no plain read was stale, so the faults tested no model".to_owned());
    }
}

fn chain<'h>(history: &'h History, ops: &[&'h Op], verdict: &mut Verdict<'h>) {
    let reads = || ops.iter().copied().filter(|op| op.f == Get);
    for read in reads().filter(|read| number(read) > 0) {
        let wrote = |op: &&Op| op.f == Put && op.start < read.end && number(op) == number(read);
        verdict.require(ops.iter().any(wrote), &[read], "no call had written the value of a read");
    }
    for earlier in ops.iter().copied().filter(|op| op.is_ok()) {
        let later = || reads().filter(|read| read.start > earlier.end);
        let follows = |read: &Op| at_most(ops, read) >= at_least(ops, earlier);
        for read in later() {
            let Some(message) = promise(earlier, read) else { continue };
            let excuse = || loss(history, ops, read).filter(|_| !earlier.waits_for_every_node());
            verdict.require_or_excuse(follows(read), excuse, &[earlier, read], message);
        }
        if earlier.value.prefix == "quorum" {
            let writers = history.plan.writers;
            let misses: Vec<_> = later().filter(|it| it.node <= writers && !follows(it)).collect();
            let nodes: BTreeSet<_> = misses.iter().map(|read| read.node).collect();
            verdict.require_or_excuse(
                nodes.len() * 2 < usize::from(writers),
                || misses.iter().find_map(|read| loss(history, ops, read)),
                &[&[earlier], &misses[..]].concat(),
                "most writers had an older value after a quorum wait",
            );
        }
    }
}

/// Returns the anomaly's text if `read` must not be older than the `earlier` operation.
fn promise(earlier: &Op, read: &Op) -> Option<&'static str> {
    let prefix = earlier.value.prefix.as_str();
    // Each host has a region of its own.
    let is_in_scope = prefix == "regions" || prefix.ends_with(&format!(":n{}", read.node));
    if earlier.waits_for_every_node() || is_in_scope {
        Some("a node had an older value after a wait for it")
    } else if read.value.prefix == "latest" {
        Some("a read through /~latest/ returned an older value than an earlier call")
    } else if earlier.f != Get && read.value.after == earlier.value.text {
        Some("a read returned an older value than its token")
    } else {
        (earlier.node == read.node).then_some("a node went back to an older value")
    }
}

/// The number of a write, or of the value that a read found; 0 for an absent one.
fn number(op: &Op) -> u32 {
    op.value.text.parse().unwrap_or_default()
}

/// The last write that an operation may have seen. An absent value may follow the deletion.
fn at_most(ops: &[&Op], op: &Op) -> u32 {
    let deletion = ops.iter().find(|it| it.f == Delete && it.start < op.end);
    number(deletion.filter(|_| number(op) == 0).unwrap_or(&op))
}

/// The last write that it has certainly seen. A node that once had a value has seen the deletion.
fn at_least(ops: &[&Op], op: &Op) -> u32 {
    let had_value =
        |it: &&Op| it.is_ok() && it.node == op.node && it.end < op.start && number(it) > 0;
    if ops.iter().any(had_value) { at_most(ops, op) } else { number(op) }
}

/// The evidence that a writer or the reading node lost its data during the round.
fn loss(history: &History, ops: &[&Op], read: &Op) -> Option<Excuse> {
    let matters = |host: &_| *host == read.node || history.plan.is_writer(*host);
    let mut losses = history.data_losses(ops[0].start, read.end);
    losses.any(|loss| loss.nodes.iter().any(matters)).then_some(Excuse::DestroyedDisk)
}
