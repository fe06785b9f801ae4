//! The pace of a node's heartbeats, and the events that end its quiet.

#[cfg(test)]
mod tests {
    use crdt::{Dot, NodeId, VersionVector};
    use replication::{
        Effect, Frame, HEARTBEAT_IDLE_MS, Heartbeat, Hello, Member, MemberState, Progress,
        Replication, Role, Roster, SILENCE_MS_MAX,
    };

    const ME: NodeId = NodeId(1);
    const PEER: NodeId = NodeId(2);

    type Activity = fn(&mut Writer);

    /// A writer with one peer, which ticks only when it asks to.
    struct Writer {
        machine: Replication<()>,
        now_ms: u64,
    }

    #[test]
    fn a_quiet_node_sends_two_heartbeats_a_second_instead_of_five() {
        let mut writer = Writer::new();
        writer.heartbeats_in(1000);
        assert_eq!(writer.heartbeats_in(2000), 10);
        writer.heartbeats_in(7000);
        assert_eq!(writer.heartbeats_in(2000), 4);
    }

    #[test]
    fn each_kind_of_activity_restores_the_pace_at_once() {
        let activities: [(&str, Activity); 5] = [
            ("a write", |Writer { machine, now_ms }| {
                machine.append(Dot::new(ME, 1), &VersionVector::new(), (*b"x").into());
                machine.persisted(*now_ms, 1);
            }),
            ("a peer's progress", |writer| {
                let progress = vec![(PEER, Progress { epoch: 1, ..Progress::default() })];
                writer.hear(Heartbeat { progress, ..Heartbeat::default() });
            }),
            ("a wait at the peer", |it| it.hear(Heartbeat { waits: true, ..Heartbeat::default() })),
            ("a new stream", |it| drop(it.machine.peer_up(it.now_ms, PEER, 2))),
            ("the caller's report", |it| it.machine.note_activity(it.now_ms)),
        ];
        for (name, activity) in activities {
            let mut writer = Writer::quiet();
            activity(&mut writer);
            assert!(!writer.machine.is_quiet(writer.now_ms), "{name}");
            let next_ms = writer.machine.next_wakeup_ms().unwrap();
            assert!(next_ms <= writer.now_ms + HEARTBEAT_IDLE_MS, "{name}");
        }
    }

    #[test]
    fn a_quiet_node_closes_a_silent_stream_as_soon_as_a_busy_one() {
        for offset_ms in (0..500).step_by(10) {
            let mut writer = Writer::quiet();
            let silent_from_ms = writer.now_ms + offset_ms;
            writer.run_until(silent_from_ms);
            writer.hear(Heartbeat::default());
            let effects = writer.run_until(silent_from_ms + SILENCE_MS_MAX + HEARTBEAT_IDLE_MS);
            let is_closed = effects.iter().any(|it| matches!(it, Effect::CloseStream { .. }));
            assert!(is_closed, "after an offset of {offset_ms} ms");
        }
    }

    impl Writer {
        fn new() -> Self {
            let mut machine = Replication::new(ME, "c".into());
            let member =
                Member { role: Role::Writer, state: MemberState::Active, region: String::new() };
            let members = [(ME, member.clone()), (PEER, member)].into();
            machine.set_roster(0, Roster { epoch: 1, members });
            machine.peer_up(0, PEER, 1);
            let hello = Hello { cluster_id: "c".into(), node: PEER, epoch: 1, ..Hello::default() };
            machine.frame(0, PEER, 1, Frame::Hello(hello));
            Self { machine, now_ms: 0 }
        }

        fn quiet() -> Self {
            let mut writer = Self::new();
            writer.heartbeats_in(10_000);
            assert!(writer.machine.is_quiet(writer.now_ms));
            writer
        }

        fn hear(&mut self, heartbeat: Heartbeat) {
            self.machine.frame(self.now_ms, PEER, 1, Frame::Heartbeat(heartbeat));
        }

        /// Counts the node's heartbeats while its peer is on time.
        fn heartbeats_in(&mut self, ms: u64) -> usize {
            let mut effects = Vec::new();
            for _ in 0..ms / 500 {
                effects.extend(self.run_until(self.now_ms + 500));
                self.hear(Heartbeat::default());
            }
            effects.retain(|it| matches!(it, Effect::Send { frame: Frame::Heartbeat(_), .. }));
            effects.len()
        }

        fn run_until(&mut self, end_ms: u64) -> Vec<Effect<()>> {
            let mut effects = Vec::new();
            while let Some(at_ms) = self.machine.next_wakeup_ms().filter(|at| *at <= end_ms) {
                self.now_ms = at_ms.max(self.now_ms);
                effects.extend(self.machine.tick(self.now_ms));
            }
            self.now_ms = end_ms;
            effects
        }
    }
}
