//! Freshness proofs at a replica, and waits that report it as fenced.

#[cfg(test)]
mod tests {
    use crdt::{Dot, NodeId, VersionVector};
    use replication::{
        Effect, Frame, Heartbeat, Hello, Item, Lease, Leases, Member, MemberState, Progress,
        Replication, Role, Roster, Scope, Stage, WaitRequest,
    };

    const REPLICA: u32 = 4;
    const EPOCH: u64 = 5;

    type Machine = Replication<()>;

    #[test]
    fn a_late_reply_proves_only_the_time_of_its_probe() {
        let mut replica = probing_replica();
        report(&mut replica, 1, echo(1, 0, EPOCH));
        assert_eq!(proven_ms(&replica), None, "one writer of three is no quorum");
        report(&mut replica, 2, echo(2, 0, EPOCH));
        assert_eq!(proven_ms(&replica), Some(1_000));
    }

    #[test]
    fn a_reply_counts_once_its_writes_are_durable() {
        let mut replica = probing_replica();
        report(&mut replica, 1, echo(1, 1, EPOCH));
        report(&mut replica, 2, echo(2, 0, EPOCH));
        let (dot, deps) = (Dot::new(NodeId(1), 1), VersionVector::new());
        let item = Item { dot, deps, bytes: (*b"x").into(), payload: () };
        replica.frame(4_000, NodeId(1), 1, Frame::Batch(vec![item]));
        assert_eq!(proven_ms(&replica), None);
        replica.persisted(4_000, 1);
        assert_eq!(proven_ms(&replica), Some(1_000));
    }

    #[test]
    fn newcomers_unknown_rosters_and_unsent_probes_prove_nothing() {
        for reply in [
            Heartbeat { newcomer: true, ..echo(2, 0, EPOCH) },
            Heartbeat { echo_ms: 1_001, ..echo(2, 0, EPOCH) },
            echo(2, 0, EPOCH + 1),
        ] {
            let mut replica = probing_replica();
            report(&mut replica, 1, echo(1, 0, EPOCH));
            report(&mut replica, 2, reply);
            assert_eq!(proven_ms(&replica), None);
        }
    }

    #[test]
    fn a_lease_is_timed_from_the_last_writer_on_the_monotonic_clock() {
        let mut writer = waiting_writer(Stage::Visible, &[]);
        report(&mut writer, 2, echo(2, 1, EPOCH));
        writer.set_monotonic_ms(3_000);
        report(&mut writer, 3, echo(3, 1, EPOCH));
        assert!(!is_fenced_at(&mut writer, 4_019));
        assert!(is_fenced_at(&mut writer, 4_020));
    }

    #[test]
    fn a_wait_for_an_earlier_state_does_not_outlast_the_same_lease_again() {
        let mut writer = waiting_writer(Stage::Visible, &[]);
        report(&mut writer, 2, echo(2, 1, EPOCH));
        report(&mut writer, 3, echo(3, 1, EPOCH));
        assert!(!is_fenced_at(&mut writer, 100) && is_fenced_at(&mut writer, 1_120));
        let ends_at_once = |writer: &mut Machine| {
            let (token, scope) = (writer.durable().clone(), Scope::node(NodeId(REPLICA)));
            let request =
                WaitRequest { token, scope, stage: Stage::Visible, deadline_ms: u64::MAX };
            let effects = writer.wait(3_601_120, 2, request);
            effects
                .iter()
                .any(|it| matches!(it, Effect::WaitOutcome { outcome, .. } if outcome.is_success()))
        };
        assert!(ends_at_once(&mut writer));
        writer.append(Dot::new(NodeId(1), 2), &VersionVector::new(), (*b"y").into());
        writer.persisted(3_601_120, 2);
        assert!(!ends_at_once(&mut writer));
    }

    #[test]
    fn a_lapsed_lease_delays_nothing_if_every_writer_reports_it_with_the_change() {
        let ends_at_once = |has_probed: bool, (seq, silence_ms): (u64, u64)| {
            let mut writer = machine(1, &[]);
            let replica = NodeId(REPLICA);
            assert!(!is_fenced_at(&mut writer, 0) && !is_fenced_at(&mut writer, 2_000));
            [2, 3, REPLICA].into_iter().for_each(|node| connect(&mut writer, node));
            if has_probed {
                report(&mut writer, REPLICA, Heartbeat { probe_ms: 7, ..Heartbeat::default() });
            }
            writer.append(Dot::new(NodeId(1), 1), &VersionVector::new(), (*b"x").into());
            writer.persisted(0, 1);
            for (node, seq, ms) in [(2, 1, 2_000), (3, seq, silence_ms)] {
                let unprobed_ms = [(replica, ms)].into();
                report(&mut writer, node, Heartbeat { unprobed_ms, ..echo(node, seq, EPOCH) });
            }
            let (token, scope) = (writer.durable().clone(), Scope::node(replica));
            let request =
                WaitRequest { token, scope, stage: Stage::Visible, deadline_ms: u64::MAX };
            writer.wait(0, 1, request).iter().any(|it| matches!(it, Effect::WaitOutcome { .. }))
        };
        assert!(ends_at_once(false, (1, 1_020)));
        assert!(!ends_at_once(false, (1, 1_019)));
        assert!(!ends_at_once(false, (0, 2_000)));
        assert!(!ends_at_once(true, (1, 2_000)));
    }

    #[test]
    fn a_fenced_replica_is_no_durable_copy() {
        let mut writer = waiting_writer(Stage::Durable, &[3]);
        report(&mut writer, 2, echo(2, 1, EPOCH));
        assert!(!is_fenced_at(&mut writer, 9_000));
    }

    #[test]
    fn a_replica_that_removed_writers_can_renew_is_not_fenced() {
        let mut writer = waiting_writer(Stage::Visible, &[3]);
        report(&mut writer, 2, echo(2, 1, EPOCH));
        assert!(is_fenced_at(&mut writer, 9_000));
        assert!(!is_fenced_at(&mut waiting_writer(Stage::Visible, &[2, 3]), 9_000));
    }

    #[test]
    fn a_wait_outlasts_the_lease_of_a_removed_replica() {
        let mut writer = machine(1, &[REPLICA]);
        writer.append(Dot::new(NodeId(1), 1), &VersionVector::new(), (*b"x").into());
        writer.persisted(0, 1);
        let (token, scope, stage) = (writer.durable().clone(), Scope::All, Stage::Visible);
        writer.wait(0, 1, WaitRequest { token, scope, stage, deadline_ms: u64::MAX });
        report(&mut writer, 2, echo(2, 1, EPOCH));
        report(&mut writer, 3, echo(3, 1, EPOCH));
        assert!(!is_fenced_at(&mut writer, 500));
        assert!(is_fenced_at(&mut writer, 1_020));
    }

    #[test]
    fn a_removed_replicas_last_lease_begins_when_every_writer_knows_of_the_removal() {
        let mut writer = machine(1, &[REPLICA]);
        report(&mut writer, 2, echo(2, 0, EPOCH));
        report(&mut writer, 3, echo(3, 0, EPOCH - 1));
        assert_eq!(writer.last_lease_ms(NodeId(REPLICA), EPOCH), None);
        report(&mut writer, 3, echo(3, 0, EPOCH));
        assert_eq!(writer.last_lease_ms(NodeId(REPLICA), EPOCH), Some(1_020));
    }

    #[test]
    fn a_replica_that_stops_during_a_wait_is_fenced_at_once() {
        let mut writer = waiting_writer(Stage::Visible, &[]);
        writer.set_stopped(vec![NodeId(REPLICA)]);
        assert!(is_fenced_at(&mut writer, 0));
    }

    /// Returns a node with streams to writers 1 to 3. The replica has a lease of one second.
    fn machine(me: u32, removed: &[u32]) -> Machine {
        let mut machine = Machine::new(NodeId(me), "c".into());
        let changed = |node| (NodeId(node), if removed.contains(&node) { EPOCH } else { 1 });
        let replicas = [(NodeId(REPLICA), Lease { duration_ms: 1_000, epoch: 2 })].into();
        machine.set_leases(Leases { replicas, writer_epochs: (1..REPLICA).map(changed).collect() });
        let member = |node| {
            let role = if node == REPLICA { Role::Replica } else { Role::Writer };
            let state =
                if removed.contains(&node) { MemberState::Removed } else { MemberState::Active };
            (NodeId(node), Member { role, state, region: String::new() })
        };
        machine
            .set_roster(0, Roster { epoch: EPOCH, members: (1..=REPLICA).map(member).collect() });
        (1..REPLICA).for_each(|node| connect(&mut machine, node));
        machine
    }

    fn connect(machine: &mut Machine, node: u32) {
        let node = NodeId(node);
        machine.peer_up(0, node, 1);
        let hello = Hello { cluster_id: "c".into(), node, epoch: EPOCH, ..Hello::default() };
        machine.frame(0, node, 1, Frame::Hello(hello));
    }

    fn probing_replica() -> Machine {
        let mut replica = machine(REPLICA, &[]);
        replica.set_freshness_bound(Some(1_000));
        replica.tick(1_000);
        replica
    }

    fn waiting_writer(stage: Stage, removed: &[u32]) -> Machine {
        let mut writer = machine(1, removed);
        writer.append(Dot::new(NodeId(1), 1), &VersionVector::new(), (*b"x").into());
        writer.persisted(0, 1);
        let (token, scope) = (writer.durable().clone(), Scope::node(NodeId(REPLICA)));
        writer.wait(0, 1, WaitRequest { token, scope, stage, deadline_ms: u64::MAX });
        writer
    }

    fn echo(writer: u32, seq: u64, epoch: u64) -> Heartbeat {
        let durable: VersionVector = [Dot::new(NodeId(1), seq)].into_iter().collect();
        let has = Progress { visible: durable.clone(), durable, epoch, ..Progress::default() };
        let progress = vec![(NodeId(writer), has)];
        Heartbeat { progress, echo_ms: 1_000, ..Heartbeat::default() }
    }

    fn report(machine: &mut Machine, from: u32, heartbeat: Heartbeat) {
        machine.frame(4_000, NodeId(from), 1, Frame::Heartbeat(heartbeat));
    }

    fn proven_ms(machine: &Machine) -> Option<u64> {
        machine.freshness().map(|proof| proof.at_ms)
    }

    /// Ticks with a wall clock that has jumped an hour ahead.
    fn is_fenced_at(machine: &mut Machine, monotonic_ms: u64) -> bool {
        machine.set_monotonic_ms(monotonic_ms);
        machine.tick(3_600_000 + monotonic_ms).iter().any(|effect| {
            matches!(effect, Effect::WaitOutcome { outcome, .. } if outcome.fenced().len() == 1)
        })
    }
}
