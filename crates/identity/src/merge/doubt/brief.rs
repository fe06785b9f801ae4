//! Brief issues: issues of sessions for which a node keeps no metadata.
//!
//! Such a transaction names no dependency, so every concurrent change doubts it. The undoubted ones
//! of a writer then form a few runs of sequence numbers, however many sessions there are.
//!
//! **Invariants.** A run holds a brief issue only if no applied change is concurrent with it. A
//! lost run only makes the node decide those requests again. No other doubt depends on the runs.

use std::{
    collections::{BTreeMap, VecDeque},
    fmt,
};

use crdt::{Dot, NodeId, VersionVector, Write};
use wire::v1;

use super::{Doubts, Unsettled};
use crate::{
    facts::{
        fact::Fact,
        keys::fact_in,
        marker::{self, anything},
    },
    state::field,
};

/// The unsettled transactions from which a writer makes brief issues. They take about 20 MB.
const BACKLOG_MAX: usize = 4_096;
/// The runs of one writer. A node drops the oldest.
const RUNS_MAX: usize = 16_384;

#[derive(Clone, Default)]
pub(super) struct BriefIssues {
    by_node: BTreeMap<NodeId, Runs>,
    backlog_max: Option<usize>,
}

/// Omits the setting, which is no part of a state.
impl fmt::Debug for BriefIssues {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.by_node.fmt(f)
    }
}

/// The brief issues of one writer.
#[derive(Clone, Debug, Default)]
struct Runs {
    /// The first and last sequence number of each run, ascending. A run can span other writes.
    undoubted: VecDeque<(u64, u64)>,
    /// The latest brief issue, doubted or not.
    latest: u64,
}

/// Returns true if a write is the tombstone of a brief issue.
pub(crate) fn is_brief_issue(Write { key, .. }: &Write) -> bool {
    matches!(fact_in(key), Some((_, Fact::BriefIssue)))
}

impl Unsettled {
    /// Returns false only if it cannot be part of a cause of doubt about an issue.
    pub(super) fn is_change(&self) -> bool {
        self.changes.iter().any(|(id, _)| !marker::is_issue(*id))
            || self.keys.iter().any(|key| field::of(key).may_refuse_session())
    }
}

impl Doubts {
    /// Returns true if so many transactions are unsettled that new issues must be brief.
    pub(crate) fn has_backlog(&self) -> bool {
        self.unsettled.len() >= self.brief.backlog_max.unwrap_or(BACKLOG_MAX)
    }

    pub(crate) fn set_backlog_max(&mut self, transactions: usize) {
        self.brief.backlog_max = Some(transactions);
    }

    /// Returns true if this node has a brief issue, and no change that is concurrent with it.
    pub(crate) fn is_unraced(&self, dot: &Dot) -> bool {
        self.brief.by_node.get(&dot.actor).is_some_and(|runs| runs.has(dot.counter))
    }

    /// Returns true if the last [`Self::learn`] may have doubted an earlier brief issue.
    pub(crate) fn has_doubted_brief_issue(&self) -> bool {
        self.newly.has_brief_issue
    }

    pub(super) fn learn_brief_issue(&mut self, dot: Dot, deps: &VersionVector) {
        let is_raced = self.has_change_beyond(deps);
        let runs = self.brief.by_node.entry(dot.actor).or_default();
        if !is_raced {
            self.newly.has_brief_issue = runs.add(dot.counter);
        }
        runs.latest = dot.counter;
    }

    /// Joins the runs of another state. Both must still have only their own transactions.
    pub(super) fn join_brief_issues(&mut self, other: &Self, [ours, theirs]: [&VersionVector; 2]) {
        let mut others = other.brief.clone();
        if self.has_change_beyond(theirs) {
            others.doubt_beyond(ours);
        }
        if other.has_change_beyond(ours) {
            self.brief.doubt_beyond(theirs);
        }
        others.by_node.keys().for_each(|node| _ = self.brief.by_node.entry(*node).or_default());
        for (node, runs) in &mut self.brief.by_node {
            let mut behind = others.by_node.remove(node).unwrap_or_default();
            if ours.get(node) < theirs.get(node) {
                std::mem::swap(runs, &mut behind);
            }
            runs.limit_to(behind);
        }
    }

    fn has_change_beyond(&self, seen: &VersionVector) -> bool {
        let unseen = |node| self.changing.of_node(anything(), node, seen.get(&node) + 1..=u64::MAX);
        self.changing.nodes(anything()).any(|node| unseen(node).next().is_some())
    }
}

impl BriefIssues {
    /// Doubts the issues that a change had not seen. Returns true if there were any.
    pub(super) fn doubt_beyond(&mut self, seen: &VersionVector) -> bool {
        let mut has_doubted = false;
        for (node, Runs { undoubted, .. }) in &mut self.by_node {
            let seen = seen.get(node);
            has_doubted |= undoubted.back().is_some_and(|(_, last)| *last > seen);
            undoubted.truncate(undoubted.partition_point(|(first, _)| *first <= seen));
            undoubted.back_mut().into_iter().for_each(|(_, last)| *last = seen.min(*last));
        }
        has_doubted
    }

    pub(super) fn to_messages(&self) -> Vec<v1::BriefIssues> {
        let message = |(node, Runs { undoubted, latest }): (&NodeId, &Runs)| v1::BriefIssues {
            node: node.0,
            undoubted: undoubted.iter().flat_map(|(first, last)| [*first, *last]).collect(),
            latest: *latest,
        };
        self.by_node.iter().map(message).collect()
    }

    /// Returns `None` if the message is malformed.
    pub(super) fn restore(&mut self, message: v1::BriefIssues) -> Option<()> {
        let v1::BriefIssues { node, undoubted, latest } = message;
        let (pairs, rest) = undoubted.as_chunks::<2>();
        let is_valid = rest.is_empty() && undoubted.iter().chain([&latest]).is_sorted();
        let undoubted = pairs.iter().map(|[first, last]| (*first, *last)).collect();
        is_valid.then(|| _ = self.by_node.insert(NodeId(node), Runs { undoubted, latest }))
    }
}

impl Runs {
    fn has(&self, seq: u64) -> bool {
        let at = self.undoubted.partition_point(|(_, last)| *last < seq);
        self.undoubted.get(at).is_some_and(|(first, _)| *first <= seq)
    }

    /// Adds the writer's next brief issue as undoubted. Returns true if that drops a run.
    fn add(&mut self, seq: u64) -> bool {
        match self.undoubted.back_mut() {
            Some((_, last)) if *last == self.latest => *last = seq,
            Some(_) | None => self.undoubted.push_back((seq, seq)),
        }
        let surplus = self.undoubted.len().saturating_sub(RUNS_MAX);
        self.undoubted.drain(..surplus);
        surplus > 0
    }

    /// Removes the issues that are doubted in a state with no more of the writer's transactions.
    fn limit_to(&mut self, mut behind: Self) {
        match behind.undoubted.back_mut() {
            Some((_, last)) if *last == behind.latest => *last = u64::MAX,
            Some(_) | None => {
                behind.undoubted.push_back((behind.latest.saturating_add(1), u64::MAX))
            }
        }
        let overlaps = |&(first, last): &(u64, u64)| {
            let from = behind.undoubted.partition_point(|other| other.1 < first);
            let others = behind.undoubted.range(from..).take_while(move |other| other.0 <= last);
            others.map(move |other| (first.max(other.0), last.min(other.1)))
        };
        self.undoubted = self.undoubted.iter().flat_map(overlaps).collect();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_run_beyond_the_limit_drops_the_oldest() {
        let mut runs = Runs::default();
        assert!((1..=RUNS_MAX as u64).all(|run| !runs.add(2 * run)));
        assert!(runs.has(2) && !runs.has(3));
        assert!(runs.add(u64::MAX));
        assert!(!runs.has(2) && runs.has(4));
    }

    #[test]
    fn malformed_runs_are_refused() {
        for undoubted in [vec![1], vec![2, 1], vec![1, 10]] {
            let message = v1::BriefIssues { node: 1, undoubted, latest: 9 };
            assert_eq!(BriefIssues::default().restore(message), None);
        }
    }
}
