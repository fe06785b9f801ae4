//! Steps for plans that replay a model's counterexample. No seed draws them.
//!
//! Raft has its own connections and retries, so its messages can arrive when a stream's do not, or
//! very late. These steps choose such an order.
//!
//! **Must not know:** the invariants.

use node::{Claim, Scope, Stage};
use serde::{Deserialize, Serialize};
use wire::v1;

use crate::{Violation, world::World};

/// The deadline of a directed wait.
const WAIT_MS: u64 = 20_000;

/// A step that leaves nothing to chance. Hosts are counted from 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Direction {
    /// A host gets this link to Raft, until all faults end.
    Raft(usize, RaftLink),
    /// The profile's lease has this many milliseconds.
    ProfileLease(u64),
    /// A host restarts with this value of `checks.lease_ms`.
    Restart(usize, u64),
    /// A host waits until its writes are visible at all serving nodes.
    WaitForAll(usize),
    /// The first host waits until its writes are visible at the second.
    WaitFor(usize, usize),
    /// A late proposal activates a host.
    Activate(usize),
    /// A host's proposal of lease terms arrives late. The number 0 selects its newest.
    RepeatLease(usize, usize),
    /// A host that still takes itself for the leader proposes a barrier.
    ProposeBarrier(usize),
    /// The run fails unless the transactions on this host's disk are stable.
    RequireStable(usize),
    /// A copy of a host's disk starts where it reaches no node.
    StartCopy(usize),
    /// A host's process runs on, cut off for good, and a copy of its disk takes the node over.
    TakeOver(usize),
}

/// How a host reaches Raft. With every link but `Network`, it votes in spite of cuts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum RaftLink {
    /// The cuts between the hosts apply.
    #[default]
    Network,
    /// No cut applies.
    Direct,
    /// As `Direct`, but the host's proposals of lease terms do not arrive.
    Mute,
    /// The host applies no entry, proposes nothing and does not lead.
    Lagging,
}

impl World {
    pub(crate) fn direct(&mut self, direction: Direction) {
        let count = self.hosts.len();
        match direction {
            Direction::Raft(at, link) => self.hosts[at % count].raft_link = link,
            Direction::ProfileLease(lease_ms) => self.profile_lease_ms = Some(lease_ms),
            Direction::Restart(at, lease_ms) => {
                self.hosts[at % count].lease_ms = Some(lease_ms);
                self.crash(at % count, 0, 1);
            }
            Direction::WaitForAll(at) => {
                self.wait_for((at % count, at % count), Scope::Serving, Stage::Visible, WAIT_MS);
            }
            Direction::WaitFor(at, other) => {
                let scope = Scope::node(self.hosts[other % count].id);
                self.wait_for((at % count, at % count), scope, Stage::Visible, WAIT_MS);
            }
            Direction::Activate(at) => self.authority.activate(self.hosts[at % count].id),
            Direction::RepeatLease(at, age) => {
                if let Some(lease) = self.hosts[at % count].proposed_leases.iter().rev().nth(age) {
                    self.authority.set_lease(*lease);
                }
            }
            Direction::ProposeBarrier(at) => self.advance_barrier(at % count, at % count),
            Direction::StartCopy(at) => {
                let host = &mut self.hosts[at % count];
                let mut copy = host.restarted(self.authority.newest()).expect("its disk is a log");
                copy.set_incarnation(host.incarnation.successor(0), Claim::Pending);
                host.twin = Some(copy);
            }
            Direction::TakeOver(at) => self.take_over(at % count),
            Direction::RequireStable(at) => {
                let (stable, has) =
                    (&self.authority.newest().barrier().stable, &self.hosts[at % count].on_disk);
                if !crdt::dominates(stable, has) {
                    let (invariant, what) =
                        ("collection goes on", format!("{stable} is stable, of {has}"));
                    self.violation = Some(Violation { invariant, what, at_ms: self.now_ms });
                }
            }
        }
    }

    fn take_over(&mut self, at: usize) {
        let host = &mut self.hosts[at];
        host.twin = host.replayed().ok();
        std::mem::swap(&mut host.node, &mut host.twin);
        let earlier = vec![host.incarnation.0];
        host.incarnation = host.incarnation.successor(0);
        let (node, incarnation) = (host.id.0, host.incarnation.0);
        self.authority.take_over(v1::TakeOver { node, incarnation, earlier, predecessor: 0 });
        self.crash(at, 0, 1);
    }

    /// Whether Raft's messages pass between two hosts.
    pub(crate) fn can_agree(&self, a: usize, b: usize) -> bool {
        let ends = [&self.hosts[a], &self.hosts[b]];
        self.can_talk(a, b)
            || ends.iter().all(|host| host.node.is_some())
                && ends.iter().any(|host| host.raft_link != RaftLink::Network)
    }
}
