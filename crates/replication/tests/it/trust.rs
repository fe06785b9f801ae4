//! The limits on a read replica's influence on other nodes.

#[cfg(test)]
mod tests {
    use crdt::{Dot, NodeId, VersionVector};
    use replication::{
        Digest, Effect, Frame, Heartbeat, Hello, Item, Kept, Member, MemberState, Part, Piece,
        Progress, Replication, Role, Roster, Scope, Snapshot, Stage, WaitRequest,
    };

    const WRITERS: u32 = 3;
    const LAST: u32 = 9;

    type Machine = Replication<()>;

    #[test]
    fn data_from_a_replica_closes_its_stream() {
        let (hash, bytes) = ([7; 32], || [1].into());
        for at in [1, 5] {
            for frame in [
                write_of(2),
                Frame::Offer(Snapshot { hash, bytes: 1 }),
                Frame::Piece(Piece { hash, offset: 0, bytes: bytes() }),
                Frame::Part(Part { at: VersionVector::new(), bytes: bytes() }),
                Frame::Kept(Kept { of: digest(1), length: 1, offset: 0, bytes: bytes() }),
            ] {
                let effects = machine(at, [4]).frame(0, NodeId(4), 1, frame);
                assert!(matches!(effects[..], [Effect::Alarm { .. }, Effect::CloseStream { .. }]));
            }
        }
    }

    #[test]
    fn a_majority_of_replicas_does_not_outvote_a_writer() {
        let mut writer = machine(1, 2..=LAST);
        writer.note_digest(digest(1));
        for peer in (2..=LAST).rev() {
            assert!(!writer.is_outvoted());
            let heartbeat = Heartbeat { digest: Some(digest(2)), ..Heartbeat::default() };
            writer.frame(0, NodeId(peer), 1, Frame::Heartbeat(heartbeat));
        }
        assert!(writer.is_outvoted(), "both other writers disagree");
    }

    #[test]
    fn a_writer_requests_no_data_from_a_replica() {
        let mut writer = machine(1, [4]);
        writer.distrust_kept();
        report(&mut writer, 4, 4, 1, Dot::new(NodeId(2), 9).into());
        for effect in (1..20).flat_map(|tick| writer.tick(tick * 200)) {
            assert!(
                matches!(effect, Effect::Send { frame: Frame::Heartbeat(_), .. }),
                "{effect:?}"
            );
        }
    }

    #[test]
    fn a_replica_cannot_report_for_another_node() {
        let mut writer = machine(1, [4]);
        for about in [2, 5] {
            report(&mut writer, 4, about, 1, Dot::new(NodeId(2), 9).into());
            let status = writer.peer_status(NodeId(about));
            assert_eq!((status.progress, status.heard_ms), (Progress::default(), None));
        }
    }

    #[test]
    fn a_replica_with_a_newer_roster_delays_only_the_waits_that_need_it() {
        let mut writer = machine(1, [2, 4]);
        hello(&mut writer, 4, u64::MAX);
        report(&mut writer, 4, 4, u64::MAX, VersionVector::new());
        for (scope, ends) in [(Scope::Quorum, true), (Scope::node(NodeId(4)), false)] {
            let token = VersionVector::new();
            let wait = WaitRequest { token, scope, stage: Stage::Visible, deadline_ms: 9 };
            assert_eq!(matches!(writer.wait(0, 1, wait)[..], [Effect::WaitOutcome { .. }]), ends);
        }
    }

    #[test]
    fn a_replica_cannot_raise_the_barrier() {
        let mut writer = machine(1, 2..=LAST);
        for peer in 2..=LAST {
            report(&mut writer, peer, peer, 1, VersionVector::new());
        }
        let before = writer.stability().unwrap();
        report(&mut writer, 4, 4, 1, Dot::new(NodeId(2), u64::MAX).into());
        assert_eq!(writer.stability(), Some(before));
    }

    #[test]
    fn a_replica_is_stranded_only_when_every_writer_lacks_a_removed_writers_transaction() {
        let (none, write) = (VersionVector::new, Dot::new(NodeId(3), 1).into());
        for (epoch, has, is_stranded) in [(2, none(), true), (1, none(), false), (2, write, false)]
        {
            let mut replica = machine(4, 1..=WRITERS);
            replica.frame(0, NodeId(3), 1, write_of(3));
            let mut newer = Roster { epoch: 2, ..roster() };
            newer.members.get_mut(&NodeId(3)).unwrap().state = MemberState::Removed;
            replica.set_roster(0, newer);
            report(&mut replica, 1, 1, 2, none());
            assert!(!replica.is_stranded());
            report(&mut replica, 2, 2, epoch, has);
            assert_eq!(replica.is_stranded(), is_stranded);
        }
    }

    fn roster() -> Roster {
        let member = |id| {
            let role = if id <= WRITERS { Role::Writer } else { Role::Replica };
            (NodeId(id), Member { role, state: MemberState::Active, region: String::new() })
        };
        Roster { epoch: 1, members: (1..=LAST).map(member).collect() }
    }

    fn machine(at: u32, peers: impl IntoIterator<Item = u32>) -> Machine {
        let mut machine = Machine::new(NodeId(at), "c".into());
        machine.set_roster(0, roster());
        for peer in peers {
            machine.peer_up(0, NodeId(peer), 1);
            hello(&mut machine, peer, 1);
        }
        machine
    }

    fn hello(machine: &mut Machine, peer: u32, epoch: u64) {
        let hello = Hello { cluster_id: "c".into(), node: NodeId(peer), epoch, ..Hello::default() };
        machine.frame(0, NodeId(peer), 1, Frame::Hello(hello));
    }

    fn report(machine: &mut Machine, peer: u32, about: u32, epoch: u64, has: VersionVector) {
        let progress = Progress {
            received: has.clone(),
            durable: has.clone(),
            visible: has,
            epoch,
            ..Progress::default()
        };
        let heartbeat =
            Heartbeat { progress: vec![(NodeId(about), progress)], ..Heartbeat::default() };
        machine.frame(0, NodeId(peer), 1, Frame::Heartbeat(heartbeat));
    }

    fn write_of(writer: u32) -> Frame<Item<()>> {
        let (dot, deps) = (Dot::new(NodeId(writer), 1), VersionVector::new());
        Frame::Batch(vec![Item { dot, deps, bytes: [1].into(), payload: () }])
    }

    fn digest(byte: u8) -> Digest {
        Digest { at: VersionVector::new(), collected: 0, total: [byte; 16] }
    }
}
