//! A log that is not the one that this node wrote: how that is seen, and who is believed.

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use crdt::{Dot, NodeId, VersionVector, covers};
    use replication::{
        Effect, Frame, Heartbeat, Hello, Item, Member, MemberState, Progress, Replication, Role,
        Roster, Snapshot, Subscribe,
    };

    const ME: NodeId = NodeId(1);
    const PEER: NodeId = NodeId(2);
    const REPLICA: NodeId = NodeId(3);
    const THIRD: NodeId = NodeId(4);

    type Machine = Replication<()>;

    /// A machine whose log has these transactions of `ME`, one a byte, and a stream to a peer.
    fn machine(at: NodeId, log: &[u8], peer: NodeId) -> (Machine, Vec<Effect<()>>) {
        let mut machine = Machine::new(at, "c".into());
        for byte in log {
            let deps = machine.applied().clone();
            machine.replay(deps.inc(ME), &deps, [*byte].into()).unwrap();
        }
        machine.started(log.len() as u64).unwrap();
        let member = |node| {
            let role = if node == REPLICA { Role::Replica } else { Role::Writer };
            (node, Member { role, state: MemberState::Active, region: String::new() })
        };
        let members = BTreeMap::from([ME, PEER, REPLICA, THIRD].map(member));
        machine.set_roster(0, Roster { epoch: 1, members });
        machine.peer_up(0, peer, 1);
        let hello = Hello { cluster_id: "c".into(), node: peer, epoch: 1, ..Hello::default() };
        let effects = machine.frame(0, peer, 1, Frame::Hello(hello));
        (machine, effects)
    }

    /// What a node subscribes to at `ME`, of whom it has these.
    fn subscription(log: &[u8]) -> Subscribe {
        let (_, effects) = machine(PEER, log, ME);
        subscribed(effects)
    }

    /// The same once its log has let go of them.
    fn subscription_after_trim(log: &[u8]) -> Subscribe {
        let (mut machine, _) = machine(PEER, log, ME);
        let count = log.len() as u64;
        assert_eq!(machine.trim(count, 0, count), count);
        machine.peer_up(0, ME, 2);
        let hello = Hello { cluster_id: "c".into(), node: ME, epoch: 1, ..Hello::default() };
        subscribed(machine.frame(0, ME, 2, Frame::Hello(hello)))
    }

    fn subscribed(effects: Vec<Effect<()>>) -> Subscribe {
        let subscribe = effects.into_iter().find_map(|effect| {
            let Effect::Send { frame: Frame::Subscribe(subscribe), .. } = effect else {
                return None;
            };
            Some(subscribe)
        });
        subscribe.unwrap()
    }

    /// Whether a node with a log is cut off by who has the other log, and how much it sends it.
    fn meet(own: &[u8], subscribe: Subscribe) -> (bool, usize) {
        let (mut machine, _) = machine(ME, own, PEER);
        let effects = machine.frame(0, PEER, 1, Frame::Subscribe(subscribe));
        let mut sent = 0;
        for effect in &effects {
            if let Effect::Send { frame: Frame::Batch(batch), .. } = effect {
                sent += batch.len();
            }
        }
        let closed = effects.iter().any(|effect| matches!(effect, Effect::CloseStream { .. }));
        assert_eq!(closed, machine.is_cut_off());
        (machine.is_cut_off(), sent)
    }

    #[test]
    fn a_log_that_was_put_back_is_known_though_it_has_grown_longer_since() {
        assert_eq!(meet(b"abc", subscription(b"abc")), (false, 0));
        assert_eq!(meet(b"abcde", subscription(b"abc")), (false, 2));
        assert_eq!(meet(b"ab", subscription(b"abc")), (true, 0));
        assert_eq!(meet(b"abXYZ", subscription(b"abc")), (true, 0));
        assert_eq!(meet(b"abXYZ", subscription(b"ab")), (false, 3), "nobody has what was lost");
        assert_eq!(meet(b"abc", subscription(b"")), (false, 3));
    }

    #[test]
    fn a_log_that_was_put_back_is_known_though_peers_have_trimmed_theirs() {
        assert_eq!(meet(b"abcde", subscription_after_trim(b"abc")), (false, 2));
        assert_eq!(meet(b"abXYZ", subscription_after_trim(b"abc")), (true, 0));
    }

    #[test]
    fn who_does_not_say_what_it_has_is_judged_by_how_much_it_is() {
        let older = |log| Subscribe { newest_hash: None, ..subscription(log) };
        assert_eq!(meet(b"abXYZ", older(b"abc")), (false, 2));
        assert_eq!(meet(b"ab", older(b"abc")), (true, 0));
    }

    /// What a peer says that a node has on its disk.
    fn heartbeat(node: NodeId, dot: Dot) -> Frame<Item<()>> {
        let progress = Progress { durable: dot.into(), ..Progress::default() };
        let progress = vec![(node, progress)];
        Frame::Heartbeat(Heartbeat { progress, ..Heartbeat::default() })
    }

    /// Whoever has a replica's certificate could stop one writer after the other with it.
    #[test]
    fn a_replica_that_tells_of_more_is_refused_and_stops_no_writer() {
        let dot = Dot::new(ME, 9);
        let deps = VersionVector::from(Dot::new(ME, 8));
        let item = Item { dot, deps, bytes: [1].into(), payload: () };
        let frames = |peer| {
            let subscribe = Frame::Subscribe(subscription(b"abc"));
            [heartbeat(peer, dot), subscribe, Frame::Batch(vec![item.clone()])]
        };
        for peer in [PEER, REPLICA] {
            for frame in frames(peer) {
                let (mut machine, _) = machine(ME, b"ab", peer);
                let effects = machine.frame(0, peer, 1, frame);
                assert!(matches!(
                    effects.as_slice(),
                    [Effect::Alarm { .. }, Effect::CloseStream { .. }]
                ));
                assert_eq!(machine.is_cut_off(), peer == PEER);
            }
            let (mut machine, _) = machine(ME, b"ab", peer);
            let snapshot = Snapshot { hash: [7; 32], bytes: 1 };
            machine.set_partial(snapshot, 1);
            machine.frame(0, peer, 1, Frame::Offer(snapshot));
            assert_eq!(machine.join(0, snapshot.hash, &dot.into()), None);
            assert_eq!(machine.is_cut_off(), peer == PEER);
        }
    }

    #[test]
    fn what_a_peer_has_heard_of_others_stops_nobody() {
        for node in [ME, REPLICA, THIRD] {
            let (mut machine, _) = machine(ME, b"ab", PEER);
            machine.frame(0, PEER, 1, heartbeat(node, Dot::new(ME, 9)));
            assert!(!machine.is_cut_off() && machine.peer_status(PEER).connected);
            assert!(!covers(&machine.progress_of(node).durable, &Dot::new(ME, 9)));
        }
    }

    /// Opens one more stream, and returns the effects of the peer's hello.
    fn greet(machine: &mut Machine, peer: NodeId) -> Vec<Effect<()>> {
        machine.peer_up(0, peer, 1);
        machine.frame(
            0,
            peer,
            1,
            Frame::Hello(Hello {
                cluster_id: "c".into(),
                node: peer,
                epoch: 1,
                ..Hello::default()
            }),
        )
    }

    /// Returns the kinds of the frames that carry or judge data.
    fn data(effects: &[Effect<()>]) -> Vec<&'static str> {
        let kind = |effect: &Effect<()>| {
            let Effect::Send { frame, .. } = effect else { return None };
            let is_notice = *frame == Frame::Forked { is_confirmed: true };
            is_notice.then_some("fork").or(matches!(frame, Frame::Batch(_)).then_some("batch"))
        };
        effects.iter().filter_map(kind).collect()
    }

    #[test]
    fn a_rolled_back_writer_tells_a_replica_once_another_writer_has_accepted_its_log() {
        for own in [&b"ab"[..], b"abXYZ"] {
            let (mut writer, _) = machine(ME, own, REPLICA);
            let ahead = || Frame::Subscribe(subscription(b"abc"));
            assert!(data(&writer.frame(0, REPLICA, 1, ahead())).is_empty());
            greet(&mut writer, PEER);
            writer.frame(0, PEER, 1, Frame::Subscribe(subscription(b"ab")));
            greet(&mut writer, REPLICA);
            assert_eq!(data(&writer.frame(0, REPLICA, 1, ahead())), ["fork"]);
            assert!(!writer.is_cut_off());
        }
    }

    #[test]
    fn a_writer_that_another_writer_has_fenced_stops_no_replica() {
        let (mut writer, _) = machine(ME, b"ab", PEER);
        writer.frame(0, PEER, 1, Frame::Subscribe(subscription(b"ab")));
        for peer in [THIRD, REPLICA] {
            greet(&mut writer, peer);
            let effects = writer.frame(0, peer, 1, Frame::Subscribe(subscription(b"abc")));
            assert!(data(&effects).is_empty());
        }
    }

    #[test]
    fn a_writer_relays_nothing_to_a_replica_with_another_version_of_a_transaction() {
        let subscribe = || Frame::Subscribe(subscribed(machine(REPLICA, b"abc", PEER).1));
        for (own, expected) in [(b"abcd", "batch"), (b"abXY", "fork")] {
            let (mut writer, _) = machine(PEER, own, REPLICA);
            assert_eq!(data(&writer.frame(0, REPLICA, 1, subscribe())), [expected]);

            // The writer gets the transactions only after the subscription.
            let (mut writer, _) = machine(PEER, b"ab", REPLICA);
            assert!(data(&writer.frame(0, REPLICA, 1, subscribe())).is_empty());
            greet(&mut writer, ME);
            let item = |seq: u64| Item {
                dot: Dot::new(ME, seq),
                deps: Dot::new(ME, seq - 1).into(),
                bytes: [own[seq as usize - 1]].into(),
                payload: (),
            };
            writer.frame(0, ME, 1, Frame::Batch(vec![item(3), item(4)]));
            assert_eq!(data(&writer.persisted(0, 4)), [expected]);
        }
    }

    #[test]
    fn only_a_confirmed_notice_from_a_writer_stops_a_replica() {
        let notice = |is_confirmed| Frame::Forked { is_confirmed };
        for (at, peer, is_confirmed) in
            [(REPLICA, ME, false), (ME, REPLICA, true), (ME, PEER, true)]
        {
            let (mut machine, _) = machine(at, b"abc", peer);
            machine.frame(0, peer, 1, notice(is_confirmed));
            assert!(!machine.is_forked());
        }
        let (mut replica, _) = machine(REPLICA, b"abc", ME);
        greet(&mut replica, PEER);
        replica.frame(0, ME, 1, notice(true));
        greet(&mut replica, THIRD);
        assert!(replica.is_forked());
        assert!([ME, PEER, THIRD].iter().all(|peer| !replica.peer_status(*peer).connected));
    }
}
