//! A node whose slots were wrong, and what it takes over of what a peer keeps beside its own.

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use crdt::{Dot, NodeId, VersionVector};
    use replication::{
        AskKept, Digest, Effect, Frame, Hello, Item, KEPT_BYTES_MAX, Kept, Member, MemberState,
        Replication, Role, Roster, Taken,
    };

    const ME: NodeId = NodeId(1);
    const SECOND: NodeId = NodeId(2);
    const THIRD: NodeId = NodeId(3);

    type Machine = Replication<()>;

    fn vector(seq: u64) -> VersionVector {
        [Dot::new(SECOND, seq)].into_iter().filter(|dot| dot.counter > 0).collect()
    }

    fn transaction(seq: u64) -> Frame<Item<()>> {
        let (dot, deps) = (Dot::new(SECOND, seq), vector(seq - 1));
        Frame::Batch(vec![Item { dot, deps, bytes: [1].into(), payload: () }])
    }

    fn roster(epoch: u64, second: MemberState) -> Roster {
        let member = |state| Member { role: Role::Writer, state, region: String::new() };
        let states = [(ME, MemberState::Active), (SECOND, second), (THIRD, MemberState::Active)];
        let members: BTreeMap<_, _> = states.map(|(node, state)| (node, member(state))).into();
        Roster { epoch, members }
    }

    fn hello(node: NodeId, epoch: u64) -> Frame<Item<()>> {
        Frame::Hello(Hello { cluster_id: "c".into(), node, epoch, ..Hello::default() })
    }

    /// A node that has the first transaction and distrusts what it keeps; whom it asks.
    fn distrusting() -> (Machine, Option<(NodeId, AskKept)>) {
        let mut machine = Machine::new(ME, "c".into());
        machine.set_roster(0, roster(1, MemberState::Active));
        for node in [SECOND, THIRD] {
            machine.peer_up(0, node, 1);
            machine.frame(0, node, 1, hello(node, 1));
        }
        machine.frame(0, SECOND, 1, transaction(1));
        machine.distrust_kept();
        let asked = asked(&machine.tick(0));
        (machine, asked)
    }

    fn asked(effects: &[Effect<()>]) -> Option<(NodeId, AskKept)> {
        for effect in effects {
            if let Effect::Send { peer, frame: Frame::AskKept(ask), .. } = effect {
                return Some((*peer, ask.clone()));
            }
        }
        None
    }

    fn applied(effects: &[Effect<()>]) -> Vec<u64> {
        let mut seqs = Vec::new();
        for effect in effects {
            if let Effect::Apply { item, .. } = effect {
                seqs.push(item.dot.counter);
            }
        }
        seqs
    }

    fn taken(effects: &[Effect<()>]) -> Option<&[u8]> {
        for effect in effects {
            if let Effect::TakeKept { bytes, .. } = effect {
                return Some(bytes);
            }
        }
        None
    }

    fn kept(seq: u64, length: u64, offset: u64, bytes: &[u8]) -> Frame<Item<()>> {
        let of = Digest { at: vector(seq), collected: 0, total: [1; 16] };
        Frame::Kept(Kept { of, length, offset, bytes: bytes.into() })
    }

    #[test]
    fn it_meets_its_peer_at_one_moment_however_much_is_written() {
        let (mut machine, first) = distrusting();
        assert_eq!(first, Some((SECOND, AskKept { at: vector(1), offset: 0 })));
        assert!(applied(&machine.frame(0, SECOND, 1, transaction(2))).is_empty());
        let effects = machine.frame(0, SECOND, 1, kept(3, 3, 0, b"ab"));
        assert_eq!(asked(&effects), Some((SECOND, AskKept { at: vector(3), offset: 2 })));
        assert_eq!(applied(&effects), [2], "what the copy has is let in");
        assert!(taken(&machine.frame(0, SECOND, 1, kept(3, 3, 2, b"c"))).is_none());
        let effects = machine.frame(0, SECOND, 1, transaction(3));
        assert_eq!((applied(&effects), taken(&effects)), (vec![3], Some(&b"abc"[..])));
        assert!(applied(&machine.frame(0, SECOND, 1, transaction(4))).is_empty());
        assert!(applied(&machine.kept_taken(0, Taken::NotYet)).is_empty());
        assert!(taken(&machine.tick(1)).is_some(), "it is tried again");
        assert_eq!(applied(&machine.kept_taken(1, Taken::Whole)), [4]);
        assert!(!machine.distrusts_kept());
    }

    #[test]
    fn who_does_not_answer_holds_nobody_up_for_long() {
        let (mut machine, _) = distrusting();
        machine.frame(0, SECOND, 1, transaction(2));
        for now_ms in [2_500, 4_900] {
            for node in [SECOND, THIRD] {
                machine.frame(now_ms, node, 1, Frame::Batch(Vec::new()));
            }
        }
        assert_eq!(applied(&machine.tick(5_000)), [2]);
        assert!(machine.distrusts_kept());
        let next = asked(&machine.tick(5_500));
        assert_eq!(next, Some((THIRD, AskKept { at: vector(2), offset: 0 })));
    }

    #[test]
    fn a_copy_of_other_slots_has_these_mended_first() {
        let (mut machine, _) = distrusting();
        assert!(taken(&machine.frame(0, SECOND, 1, kept(1, 0, 0, b""))).is_some());
        let effects = machine.kept_taken(0, Taken::Different);
        assert!(machine.is_outvoted() && machine.distrusts_kept());
        let compares = |effect: &Effect<()>| matches!(effect, Effect::Compare { peer: SECOND, .. });
        assert!(effects.iter().any(compares));
    }

    #[test]
    fn who_is_removed_before_it_could_mend_these_slots_leaves_that_to_another() {
        let (mut machine, _) = distrusting();
        machine.frame(0, SECOND, 1, kept(1, 0, 0, b""));
        machine.kept_taken(0, Taken::Different);
        machine.set_roster(0, roster(2, MemberState::Removed));
        assert!(!machine.is_outvoted() && machine.distrusts_kept());
        machine.frame(0, THIRD, 1, hello(THIRD, 2));
        assert_eq!(asked(&machine.tick(500)).map(|(peer, _)| peer), Some(THIRD));
    }

    #[test]
    fn what_was_not_asked_for_is_refused() {
        let refused = |frame| {
            let (mut machine, _) = distrusting();
            let effects = machine.frame(0, SECOND, 1, frame);
            effects.iter().any(|effect| matches!(effect, Effect::CloseStream { .. }))
        };
        assert!(!refused(kept(1, 2, 0, b"a")));
        assert!(!refused(kept(1, KEPT_BYTES_MAX, 0, b"a")));
        assert!(refused(kept(1, KEPT_BYTES_MAX + 1, 0, b"a")));
        assert!(refused(kept(1, 2, 0, b"abc")), "more than there is");
        assert!(refused(kept(1, 2, 0, b"")), "a piece without bytes");
        assert!(refused(kept(0, 1, 0, b"a")), "from before what was applied here");
    }
}
