//! The cost of many read replicas, and waits that need their progress by relay.

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, VecDeque};

    use crdt::{Dot, NodeId, VersionVector};
    use replication::{
        Effect, Frame, Item, Member, MemberState, Replication, Role, Roster, Scope, Stage,
        WaitRequest,
    };

    const WRITERS: u32 = 3;

    #[test]
    fn idle_heartbeats_grow_linearly() {
        let entries = |replicas| Fleet::new(replicas, |_, _| true).run(1_000);
        let (small, large) = (entries(4), entries(40));
        assert!(large <= 10 * small, "{small} entries, then {large}");
    }

    #[test]
    fn a_replica_follows_other_replicas_only_while_it_waits() {
        let mut fleet = Fleet::new(20, |_, _| true);
        // A multiple of the periods between writers, and between a replica and a writer.
        let idle = fleet.run(2_200);
        assert!(fleet.write_and_wait_at(4));
        assert_eq!(fleet.run(2_200), idle);
        assert!(!fleet.knows_of_write(5, 6));
    }

    #[test]
    fn a_survey_fetches_the_progress_of_other_replicas() {
        let mut fleet = Fleet::new(2, |_, _| true);
        assert!(fleet.write_and_wait_at(1));
        fleet.call(4, Replication::survey);
        assert!(!fleet.nodes[&4].is_surveyed(fleet.now_ms));
        fleet.deliver();
        assert!(fleet.nodes[&4].is_surveyed(fleet.now_ms) && fleet.knows_of_write(4, 5));
    }

    #[test]
    fn a_replica_does_not_connect_two_writers() {
        let mut fleet = Fleet::new(1, |_, b| b == 4);
        assert!(!fleet.write_and_wait_at(1));
        assert!(fleet.knows_of_write(4, 4) && !fleet.knows_of_write(2, 2));
        assert!(!fleet.knows_of_write(2, 1));
    }

    #[test]
    fn progress_crosses_a_chain_of_writers() {
        for at in 1..=6 {
            let chain = [(1, 4), (1, 2), (2, 5), (2, 3), (3, 6)];
            assert!(Fleet::new(3, |a, b| chain.contains(&(a, b))).write_and_wait_at(at), "{at}");
        }
    }

    /// Nodes with instant links and disks.
    #[derive(Default)]
    struct Fleet {
        nodes: BTreeMap<u32, Replication<()>>,
        effects: VecDeque<(u32, Effect<()>)>,
        now_ms: u64,
        entries: usize,
        propagated: bool,
    }

    impl Fleet {
        fn new(replicas: u32, is_linked: impl Fn(u32, u32) -> bool) -> Self {
            let (mut fleet, last) = (Self::default(), WRITERS + replicas);
            let member = |id| {
                let role = if id <= WRITERS { Role::Writer } else { Role::Replica };
                (NodeId(id), Member { role, state: MemberState::Active, region: String::new() })
            };
            let roster = Roster { epoch: 1, members: (1..=last).map(member).collect() };
            for id in 1..=last {
                fleet.nodes.insert(id, Replication::new(NodeId(id), "c".into()));
                fleet.call(id, |node, now_ms| node.set_roster(now_ms, roster.clone()));
            }
            for a in 1..=WRITERS {
                for b in (a + 1..=last).filter(|b| is_linked(a, *b)) {
                    fleet.call(a, |node, now_ms| node.peer_up(now_ms, NodeId(b), 1));
                    fleet.call(b, |node, now_ms| node.peer_up(now_ms, NodeId(a), 1));
                }
            }
            fleet.run(1_000);
            fleet
        }

        fn call(
            &mut self,
            id: u32,
            call: impl FnOnce(&mut Replication<()>, u64) -> Vec<Effect<()>>,
        ) {
            let effects = call(self.nodes.get_mut(&id).unwrap(), self.now_ms);
            self.effects.extend(effects.into_iter().map(|effect| (id, effect)));
        }

        /// Returns the number of node entries in the heartbeats of this period.
        fn run(&mut self, for_ms: u64) -> usize {
            self.entries = 0;
            for _ in 0..for_ms / 20 {
                self.now_ms += 20;
                for id in self.nodes.keys().copied().collect::<Vec<_>>() {
                    self.call(id, Replication::tick);
                }
                self.deliver();
            }
            self.entries
        }

        fn deliver(&mut self) {
            while let Some((from, effect)) = self.effects.pop_front() {
                if let Effect::Send { peer, frame, .. } = effect {
                    let frame = self.decode(frame);
                    self.call(peer.0, |node, now_ms| node.frame(now_ms, NodeId(from), 1, frame));
                } else if let Effect::Apply { lsn, .. } = effect {
                    self.call(from, |node, now_ms| node.persisted(now_ms, lsn));
                } else if let Effect::WaitOutcome { outcome, .. } = effect {
                    self.propagated = outcome.is_success();
                }
            }
        }

        fn decode<T>(&mut self, frame: Frame<T>) -> Frame<Item<()>> {
            if let Frame::Heartbeat(heartbeat) = frame {
                self.entries += heartbeat.progress.len() + heartbeat.wanted.len();
                Frame::Heartbeat(heartbeat)
            } else if let Frame::Hello(hello) = frame {
                Frame::Hello(hello)
            } else if let Frame::Subscribe(subscribe) = frame {
                Frame::Subscribe(subscribe)
            } else {
                Frame::Batch(vec![the_write()])
            }
        }

        fn write_and_wait_at(&mut self, at: u32) -> bool {
            let Item { dot, deps, bytes, .. } = the_write();
            self.call(1, |node, now_ms| {
                let lsn = node.append(dot, &deps, bytes);
                node.persisted(now_ms, lsn)
            });
            let (token, deadline_ms) = ([dot].into_iter().collect(), self.now_ms + 500);
            let wait = WaitRequest { token, scope: Scope::All, stage: Stage::Visible, deadline_ms };
            self.call(at, |node, now_ms| node.wait(now_ms, 1, wait));
            self.run(1_000);
            self.propagated
        }

        fn knows_of_write(&self, at: u32, of: u32) -> bool {
            !self.nodes[&at].progress_of(NodeId(of)).visible.is_empty()
        }
    }

    fn the_write() -> Item<()> {
        let (dot, deps) = (Dot::new(NodeId(1), 1), VersionVector::new());
        Item { dot, deps, bytes: (*b"x").into(), payload: () }
    }
}
