//! Whether states agree: what digests that were taken at the same moment of history say.
//!
//! **Invariants.** Only digests of the same version vector and barrier are compared. A node whose
//! digest differs from a majority's is *outvoted* until a majority agrees with it, or the others
//! are removed. A read replica votes only on its own state.
//!
//! **Must not know:** what a digest is made of.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use crdt::VersionVector;
use tracing::info;

use crate::{Digest, Member, MemberState, NodeId, Replication};

/// How many digests of each node are kept, for those that are a little ahead or behind.
const DIGESTS_KEPT: usize = 8;
/// The same for checkpoints, of which each writer causes about one a second.
const CHECKPOINTS_KEPT: usize = 32;

/// The two kinds of digest, which cover different data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// The whole state, as the node held it.
    Current,
    /// The slots at a version vector that all nodes select alike.
    Checkpoint,
}

type Entry = (Kind, Digest);

/// Whether two nodes that have the same hold the same.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum DigestState {
    /// They were never seen at the same version vector.
    #[default]
    Unknown,
    /// When last at the same version vector they had equal states.
    Equal,
    /// When last at the same version vector their states differed.
    Different,
}

#[derive(Debug, Default)]
pub(crate) struct Digests {
    own: VecDeque<Entry>,
    pub(crate) checkpoints_taken: usize,
    peers: BTreeMap<NodeId, VecDeque<Entry>>,
    states: BTreeMap<NodeId, DigestState>,
    /// Who agree with each other, and not with this node.
    outvoted_by: BTreeSet<NodeId>,
}

impl Digests {
    pub(crate) fn state(&self, node: NodeId) -> DigestState {
        self.states.get(&node).copied().unwrap_or_default()
    }

    /// The newest of this node's own.
    pub(crate) fn newest(&self) -> Option<&Digest> {
        newest_first(&self.own, Kind::Current).next()
    }

    /// Returns the checkpoints after the first `sent`, oldest first, and counts them as sent.
    pub(crate) fn unsent_checkpoints(&self, sent: &mut usize) -> Vec<Digest> {
        let count = self.checkpoints_taken.wrapping_sub(*sent);
        *sent = self.checkpoints_taken;
        let mut unsent: Vec<_> =
            newest_first(&self.own, Kind::Checkpoint).take(count).cloned().collect();
        unsent.reverse();
        unsent
    }

    pub(crate) fn outvoted_by(&self) -> &BTreeSet<NodeId> {
        &self.outvoted_by
    }

    /// The state was found to be that of one who had outvoted this node.
    pub(crate) fn acquit(&mut self) {
        self.outvoted_by.clear();
        info!("this node's state matches the majority's again");
    }

    /// A peer is believed, though nobody voted.
    pub(crate) fn side_with(&mut self, peer: NodeId) {
        self.outvoted_by = BTreeSet::from([peer]);
        // An agreement from before the damage must not end the repair.
        self.own.retain(|(kind, _)| *kind == Kind::Current);
    }

    /// This node's state is another than its digests tell.
    pub(crate) fn forget_own(&mut self) {
        self.own.clear();
    }
}

/// Adds a digest in place of any earlier one of the same state. Returns whether it is new.
fn keep(digests: &mut VecDeque<Entry>, (kind, digest): Entry) -> bool {
    if newest_first(digests, kind).next() == Some(&digest) {
        return false;
    }
    digests.retain(|(known_kind, known)| *known_kind != kind || !known.is_of_the_state_of(&digest));
    let kept_max = match kind {
        Kind::Current => DIGESTS_KEPT,
        Kind::Checkpoint => CHECKPOINTS_KEPT,
    };
    if newest_first(digests, kind).count() >= kept_max
        && let Some(oldest) = digests.iter().position(|known| known.0 == kind)
    {
        digests.remove(oldest);
    }
    digests.push_back((kind, digest));
    true
}

fn newest_first(digests: &VecDeque<Entry>, kind: Kind) -> impl Iterator<Item = &Digest> {
    digests.iter().rev().filter(move |known| known.0 == kind).map(|(_, digest)| digest)
}

/// Where two digests of one moment were taken, if they differ.
fn difference(ours: &Digest, theirs: &Digest) -> Option<VersionVector> {
    (ours.total != theirs.total).then(|| ours.at.clone())
}

fn of_the_same<'a>(digests: &'a VecDeque<Entry>, (kind, other): &Entry) -> Option<&'a Digest> {
    newest_first(digests, *kind).find(|digest| digest.is_of_the_state_of(other))
}

impl<P> Replication<P> {
    /// Whether most members agree on another state than this node's. Who is outvoted must answer
    /// nobody.
    pub fn is_outvoted(&self) -> bool {
        !self.digests.outvoted_by.is_empty()
    }

    /// Who was removed cannot say any more in what this node differs.
    pub(crate) fn keep_voters(&mut self) {
        let roster = &self.roster;
        self.digests.outvoted_by.retain(|node| roster.has(*node));
        self.digests.peers.retain(|node, _| roster.has(*node));
    }

    pub(crate) fn own_digest(&mut self, digest: Entry) {
        if !keep(&mut self.digests.own, digest) {
            return;
        }
        let Digests { own, peers, .. } = &self.digests;
        let compared = peers.iter().filter_map(|(peer, theirs)| {
            let ours = own.back()?;
            Some((*peer, difference(&ours.1, of_the_same(theirs, ours)?)))
        });
        self.note_compared(compared.collect());
    }

    pub(crate) fn peer_digests(
        &mut self,
        peer: NodeId,
        checkpoints: Vec<Digest>,
        current: Option<Digest>,
    ) {
        for checkpoint in checkpoints.into_iter().take(CHECKPOINTS_KEPT) {
            self.peer_digest(peer, (Kind::Checkpoint, checkpoint));
        }
        if let Some(current) = current {
            self.peer_digest(peer, (Kind::Current, current));
        }
    }

    fn peer_digest(&mut self, peer: NodeId, digest: Entry) {
        let Digests { own, peers, .. } = &mut self.digests;
        let compared = of_the_same(own, &digest).map(|ours| (peer, difference(ours, &digest.1)));
        if keep(peers.entry(peer).or_default(), digest) {
            self.note_compared(compared.into_iter().collect());
        }
    }

    /// Records how a new digest compares with the other digests of the same state.
    fn note_compared(&mut self, compared: Vec<(NodeId, Option<VersionVector>)>) {
        let all_agree = compared.iter().all(|(_, differs_at)| differs_at.is_none());
        for (peer, differs_at) in compared {
            let found = differs_at.as_ref().map_or(DigestState::Equal, |_| DigestState::Different);
            let before = self.digests.states.insert(peer, found);
            if let Some(at) = differs_at.filter(|_| before != Some(found)) {
                self.alarm(format!("divergence: node {peer} holds another state at {at}"));
            }
        }
        // Counting visits every member, and agreement alone cannot outvote this node.
        if !all_agree || self.is_outvoted() {
            self.count_votes();
        }
    }

    /// Returns the nodes that vote on this node's state: the active writers, and this node.
    fn voters(&self) -> BTreeSet<NodeId> {
        let active = |member: &Member| member.state == MemberState::Active;
        let all = self.roster.present().filter(|(_, member)| active(member)).map(|(node, _)| node);
        all.filter(|node| *node == self.me || self.roster.is_origin(*node)).collect()
    }

    /// At the newest moment of which more than half of the voters tell the same: whether this node
    /// does.
    pub(crate) fn count_votes(&mut self) {
        // It is known to be wrong, and about to change.
        if self.keeping.is_asking() {
            return;
        }
        let Digests { own, peers, .. } = &self.digests;
        let voters = self.voters();
        for (index, entry @ (_, ours)) in own.iter().enumerate().rev() {
            let mut votes = BTreeMap::from([(ours.total, BTreeSet::from([self.me]))]);
            for (peer, theirs) in peers.iter().filter(|(peer, _)| voters.contains(peer)) {
                if let Some(theirs) = of_the_same(theirs, entry) {
                    votes.entry(theirs.total).or_default().insert(*peer);
                }
            }
            let most = votes.into_iter().find(|(_, same)| same.len() * 2 > voters.len());
            let Some((total, same)) = most else { continue };
            let was = self.is_outvoted();
            if total == ours.total {
                if was {
                    self.digests.acquit();
                }
            } else {
                let nodes: Vec<u32> = same.iter().map(|node| node.0).collect();
                let what = format!(
                    "divergence: nodes {nodes:?} agree on a different state; this node refuses \
                     requests until it is repaired"
                );
                self.digests.outvoted_by = same;
                // An agreement from before the damage must not end the repair.
                self.digests.own.drain(..index);
                self.distrust_kept();
                if !was {
                    self.alarm(what);
                }
            }
            return self.repair_on();
        }
    }
}
