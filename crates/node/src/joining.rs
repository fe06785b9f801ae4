//! How a node that joins comes to serve.
//!
//! The leader makes it active once it has what there was a moment before: whoever waits for all
//! that serve waits for it from then on. Waits that did not know of that yet may have ended without
//! it. What they were about is at every writer that served, so that the node answers nobody before
//! it has what one of these has that knows of it.
//!
//! **Invariants.** Whoever was admitted is a newcomer until it has that, however often it starts
//! meanwhile: the shell keeps a mark.
//!
//! **Must not know:** how the leader is found, how a node is made active.

use std::collections::BTreeMap;

use crdt::{NodeId, VersionVector, dominates};
use model::Timestamp;

use crate::{
    Node,
    control::{ControlState, NodeState, Role},
};

/// How old that may be which a node must have to become active.
const TARGET_MS_MAX: u64 = 1_000;

/// What the leader has joining nodes reach.
#[derive(Debug, Default)]
pub struct Joining(BTreeMap<NodeId, Target>);

#[derive(Clone, Debug)]
struct Target {
    vector: VersionVector,
    taken: Timestamp,
}

impl Joining {
    /// The joining nodes that have caught up with the leader.
    pub fn caught_up(&mut self, now: Timestamp, leader: &Node) -> Vec<NodeId> {
        let is_joining =
            |node| leader.control.node(node).map(|it| it.state) == Some(NodeState::Joining);
        self.0.retain(|node, _| is_joining(*node));
        let joining = leader.control.present().filter(|entry| entry.state == NodeState::Joining);
        let caught_up = joining.map(|entry| leader.status_of(entry, now)).filter(|status| {
            let newest = Target { vector: leader.vector().clone(), taken: now };
            // A replica may reach only other writers, which relay its progress.
            let is_relayed = status.entry.role == Role::Replica
                && leader.replication.progress_of(status.entry.node).epoch >= status.entry.epoch;
            let is_heard = status.connected || is_relayed;
            self.has_reached(status.entry.node, &status.visible, newest) && is_heard
        });
        caught_up.map(|status| status.entry.node).collect()
    }

    /// Whether a node has reached its target; one that is old gives way to the newest.
    fn has_reached(&mut self, node: NodeId, has: &VersionVector, newest: Target) -> bool {
        let target = self.0.entry(node).or_insert_with(|| newest.clone());
        if dominates(has, &target.vector) && newest.taken.since_ms(target.taken) > TARGET_MS_MAX {
            *target = newest;
        }
        dominates(has, &target.vector)
    }
}

/// A node that has joined and answers nobody yet, with what it is to have: for each writer that can
/// tell, what that had when it first told. One can deliver what it has itself as long as it is
/// connected, and nobody may be able to deliver what another had.
#[derive(Debug, Default)]
pub(crate) struct Newcomer(BTreeMap<NodeId, Word>);

/// What a connected writer has that knows that this node is active.
#[derive(Clone, Debug)]
struct Word {
    has: VersionVector,
    by_newcomer: bool,
}

impl Newcomer {
    /// Whether a node that has this may serve. `words` are of all other writers, none of those that
    /// cannot tell.
    fn may_serve(&mut self, has: &VersionVector, words: &BTreeMap<NodeId, Option<Word>>) -> bool {
        let Self(told) = self;
        told.retain(|node, before| {
            let word = words.get(node).and_then(Option::as_ref);
            word.is_some_and(|word| word.by_newcomer == before.by_newcomer)
        });
        for (node, word) in words.iter().filter_map(|(node, word)| Some((*node, word.as_ref()?))) {
            told.entry(node).or_insert_with(|| word.clone());
        }
        let is_reached = |word: &Word| dominates(has, &word.has);
        if told.values().any(|word| !word.by_newcomer && is_reached(word)) {
            return true;
        }
        // Nobody is left who served: what all have together is all that there is.
        let all_are_new = told.len() == words.len() && told.values().all(|word| word.by_newcomer);
        all_are_new && told.values().all(is_reached)
    }
}

impl Node {
    /// Whether this node has joined and may lack what waits said to be everywhere.
    pub fn is_newcomer(&self) -> bool {
        self.newcomer.is_some()
    }

    /// At start-up: this node has joined, and was a newcomer still when it was last heard of. The
    /// roster does not tell: it may have become active meanwhile.
    pub fn set_newcomer(&mut self) {
        self.newcomer = Some(Newcomer::default());
        self.replication.set_newcomer(true);
    }

    /// A newer control state is about to take the place of this node's.
    pub(crate) fn note_joining(&mut self, newer: &ControlState) {
        let own = newer.node(self.me);
        if !self.is_newcomer() && own.is_some_and(|own| own.state == NodeState::Joining) {
            self.set_newcomer();
        }
    }

    /// Lets a newcomer serve once it has what it must.
    pub(crate) fn settle_in(&mut self) {
        let Some(mut newcomer) = self.newcomer.take() else { return };
        let own = self.control.node(self.me);
        let own = own.filter(|own| own.state == NodeState::Active && self.acts_as_node());
        let settled =
            own.is_some_and(|own| newcomer.may_serve(self.durable(), &self.words_under(own.epoch)));
        self.newcomer = (!settled).then_some(newcomer);
        self.replication.set_newcomer(!settled);
    }

    /// What the other writers have, of those that are connected and have told under a roster no
    /// older than this.
    fn words_under(&self, epoch: u64) -> BTreeMap<NodeId, Option<Word>> {
        let others = self.control.writers().filter(|entry| entry.node != self.me);
        let word = |node| {
            let peer = self.replication.peer_status(node);
            let by_newcomer = peer.is_newcomer.filter(|_| peer.connected)?;
            let has = peer.progress.visible;
            (peer.progress.epoch >= epoch).then_some(Word { has, by_newcomer })
        };
        others.map(|entry| (entry.node, word(entry.node))).collect()
    }
}

#[cfg(test)]
mod tests {
    use crdt::Dot;

    use super::*;

    /// Whether a newcomer may serve that has so much of node 1's, after each round of words. In
    /// each, by writer, so much is told, by a `new` one or one that served; or nothing.
    fn check(has: u64, rounds: &[&[&str]], expected: &[bool]) {
        let vector = |seq| VersionVector::from(Dot::new(NodeId(1), seq));
        let word = |text: &str| {
            let (seq, by_newcomer) = match text.strip_prefix("new ") {
                Some(seq) => (seq, true),
                None => (text, false),
            };
            Some(Word { has: vector(seq.parse().ok()?), by_newcomer })
        };
        let mut newcomer = Newcomer::default();
        let mut may_serve = |round: &&[&str]| {
            let words = (1..).map(NodeId).zip(round.iter().map(|text| word(text))).collect();
            newcomer.may_serve(&vector(has), &words)
        };
        let served: Vec<_> = rounds.iter().map(&mut may_serve).collect();
        assert_eq!(served, expected, "{rounds:?}");
    }

    #[test]
    fn a_newcomer_needs_what_one_has_that_served() {
        check(5, &[&["5", "-"]], &[true]);
        check(5, &[&["6", "-"], &["6", "5"]], &[false, true]);
        check(5, &[&["-", "-"]], &[false]);
        check(5, &[&[]], &[true]);
    }

    #[test]
    fn newcomers_vouch_for_each_other_only_if_nobody_is_left_who_served() {
        check(5, &[&["new 5", "-"], &["new 5", "6"], &["new 5"]], &[false, false, true]);
        check(5, &[&["new 5", "new 6"], &["new 5", "new 5"]], &[false, false]);
        check(5, &[&["new 4"], &["6"]], &[true, false]);
    }

    #[test]
    fn what_a_lost_writer_had_is_not_waited_for() {
        check(5, &[&["6"], &["-"], &["5"]], &[false, false, true]);
        check(5, &[&["6"], &["7"]], &[false, false]);
    }

    #[test]
    fn a_target_that_was_long_in_reaching_is_renewed() {
        let has = |seq| VersionVector::from(Dot::new(NodeId(1), seq));
        let mut joining = Joining::default();
        let mut reaches = |has_seq, newest, at_ms| {
            let newest = Target { vector: has(newest), taken: Timestamp::from_ms(at_ms) };
            joining.has_reached(NodeId(2), &has(has_seq), newest)
        };
        assert!(!reaches(0, 5, 0));
        assert!(!reaches(4, 90, 300_000));
        assert!(!reaches(5, 91, 300_001), "others have had more for five minutes");
        assert!(reaches(91, 99, 301_001));
        assert!(!reaches(92, 99, 301_002));
        assert!(reaches(99, 99, 400_000), "nobody writes");
    }
}
