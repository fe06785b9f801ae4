//! From whom a node asks for what an origin does not deliver.

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use crdt::{Dot, NodeId, VersionVector};
    use replication::{
        Effect, Frame, Heartbeat, Hello, Item, Member, MemberState, Progress, Replication, Role,
        Roster,
    };

    const ME: NodeId = NodeId(1);
    const ORIGIN: NodeId = NodeId(2);
    const OTHER: NodeId = NodeId(3);

    type Machine = Replication<()>;

    fn vector(seq: u64) -> VersionVector {
        [Dot::new(ORIGIN, seq)].into_iter().filter(|dot| dot.counter > 0).collect()
    }

    /// A node with streams to the two other members.
    fn connected() -> Machine {
        let mut machine = Machine::new(ME, "c".into());
        let member =
            || Member { role: Role::Writer, state: MemberState::Active, region: String::new() };
        let members: BTreeMap<_, _> = [ME, ORIGIN, OTHER].map(|node| (node, member())).into();
        machine.set_roster(0, Roster { epoch: 1, members });
        for node in [ORIGIN, OTHER] {
            machine.peer_up(0, node, 1);
            let hello = Hello { cluster_id: "c".into(), node, epoch: 1, ..Hello::default() };
            machine.frame(0, node, 1, Frame::Hello(hello));
        }
        machine
    }

    /// A node that has the first transaction of an origin with many.
    fn behind() -> Machine {
        let mut machine = connected();
        has(&mut machine, ORIGIN, 99);
        has(&mut machine, OTHER, 99);
        deliver(&mut machine, Dot::new(ORIGIN, 1), vector(0));
        machine
    }

    /// A peer says how many of the origin's transactions are on its disk.
    fn has(machine: &mut Machine, peer: NodeId, seq: u64) {
        let (received, durable, visible) = (vector(seq), vector(seq), vector(seq));
        let progress =
            vec![(peer, Progress { received, durable, visible, epoch: 1, ..Progress::default() })];
        machine.frame(0, peer, 1, Frame::Heartbeat(Heartbeat { progress, ..Heartbeat::default() }));
    }

    /// A transaction comes from its origin.
    fn deliver(machine: &mut Machine, dot: Dot, deps: VersionVector) {
        let item = Item { dot, deps, bytes: [1].into(), payload: () };
        machine.frame(0, dot.actor, 1, Frame::Batch(vec![item]));
    }

    /// What the node does not want of the other member, wherever it says so until then.
    fn excluded(machine: &mut Machine, from_ms: u64, to_ms: u64) -> Vec<BTreeSet<NodeId>> {
        let mut told = Vec::new();
        for effect in (from_ms..to_ms).step_by(50).flat_map(|now_ms| machine.tick(now_ms)) {
            if let Effect::Send { peer: OTHER, frame: Frame::Subscribe(subscribe), .. } = effect {
                told.push(subscribe.exclude);
            }
        }
        told
    }

    #[test]
    fn an_origin_is_not_suspect_while_it_waits_for_this_nodes_disk() {
        let mut machine = behind();
        assert!(excluded(&mut machine, 100, 900).is_empty(), "it is this node that is slow");
        machine.persisted(900, 1);
        assert!(excluded(&mut machine, 900, 1_000).is_empty(), "it has just been told");
        let told = excluded(&mut machine, 1_000, 1_300);
        assert_eq!(told, [BTreeSet::from([ME])], "by relay, then");
    }

    #[test]
    fn an_origin_is_not_suspect_whose_transaction_waits_for_anothers() {
        let mut machine = connected();
        let cause = [Dot::new(OTHER, 1)].into_iter().collect();
        deliver(&mut machine, Dot::new(ORIGIN, 1), cause);
        assert!(excluded(&mut machine, 100, 900).is_empty(), "a relay would bring it once more");
        deliver(&mut machine, Dot::new(OTHER, 1), vector(0));
        machine.persisted(900, 2);
        has(&mut machine, ORIGIN, 2);
        assert_eq!(excluded(&mut machine, 900, 1_300), [BTreeSet::from([ME])], "now it is late");
    }
}
