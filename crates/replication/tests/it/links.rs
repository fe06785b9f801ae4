//! A node's age and progress behind links that are narrow, or that lose large packets.

#[cfg(test)]
mod tests {
    use std::{
        collections::{BTreeMap, BTreeSet, VecDeque},
        sync::Arc,
    };

    use crdt::{Dot, NodeId, VersionVector};
    use replication::{
        Effect, Frame, Item, Member, MemberState, Obstacle, Replication, Role, Roster, Scope,
        Stage, WaitRequest, Witnesses,
    };

    /// The node behind the link. Writer 1 makes its backlog.
    const FAR: u32 = 3;
    const STEP_MS: u64 = 10;
    const PAIRS: [(u32, u32); 3] = [(1, 2), (1, FAR), (2, FAR)];

    #[derive(Clone, Copy, PartialEq)]
    enum Link {
        Wide,
        Cut,
        /// Only the link to writer 1 is cut.
        Detour,
        /// The streams towards the far node share this many kbit/s.
        Narrow(usize),
        /// A frame of more than 1,400 bytes never reaches the far node.
        SmallPackets,
    }

    /// A frame, and its bytes that have not passed the link.
    type Queued = (Frame<Arc<[u8]>>, usize);

    struct Site {
        now_ms: u64,
        link: Link,
        nodes: BTreeMap<u32, Replication<()>>,
        sessions: BTreeMap<(u32, u32), u64>,
        wires: BTreeMap<(u32, u32), VecDeque<Queued>>,
        /// The time of each write of writer 1.
        writes: Vec<u64>,
        logs: BTreeMap<u32, Vec<Arc<[u8]>>>,
        /// The records that each writer has sent to the far node.
        sent: BTreeMap<u32, Vec<Arc<[u8]>>>,
        /// Two nodes that cannot reach each other, whichever the link is.
        apart: Option<(u32, u32)>,
        closed: usize,
        /// The bytes of all slices that were sent to the far node.
        sliced: usize,
    }

    #[test]
    fn heartbeats_without_data_do_not_reset_the_age() {
        let mut site = Site::new();
        site.link = Link::SmallPackets;
        site.write(1, 2_000);
        site.run(75_000);
        assert!(site.closed > 10, "each new stream delivers a heartbeat, and then stalls");
        assert!(site.age_ms() >= 75_000);
        assert_eq!(site.obstacle(), Some(Obstacle::NoData));
        site.link = Link::Wide;
        site.run(1_000);
        assert!(site.age_ms() < 600);
        assert_eq!(site.obstacle(), None);
    }

    #[test]
    fn a_long_transaction_crosses_a_narrow_link_once() {
        const BYTES: usize = 330_000;
        for kbit in [64, 256, 2_000] {
            let mut site = Site::new();
            site.link = Link::Narrow(kbit);
            site.write(1, BYTES);
            site.write(1, 100);
            site.run((BYTES * 8 / kbit) as u64 * if kbit < 256 { 20 } else { 13 } / 10 + 500);
            assert_eq!((site.lag(), site.closed), (0, 0), "{kbit}");
            assert_eq!(site.logs[&FAR], site.logs[&1]);
            assert!((BYTES..BYTES * 11 / 10).contains(&site.sliced), "{kbit}: {}", site.sliced);
        }
    }

    #[test]
    fn another_stream_or_writer_sends_the_rest_of_a_long_transaction() {
        const BYTES: usize = 600_000;
        let mut site = Site::new();
        site.link = Link::Narrow(256);
        site.write(1, BYTES);
        site.run(7_000);
        site.close(1, FAR);
        site.run(7_000);
        site.apart = Some((1, FAR));
        site.close(1, FAR);
        site.run(15_000);
        assert_eq!(site.logs[&FAR], site.logs[&1]);
        assert!(site.sliced < BYTES * 12 / 10, "{}", site.sliced);
    }

    #[test]
    fn a_narrow_link_makes_progress_on_one_stream() {
        for (kbit, writes) in [(64, 135), (256, 500), (2_000, 2_000)] {
            let mut site = Site::new();
            site.link = Link::Cut;
            site.write(writes, 2_000);
            site.run(10_000);
            (site.link, site.closed) = (Link::Narrow(kbit), 0);
            // The other writer must not send a second copy of each transaction.
            let fitting_ms = 2 * 8 * 2_000 * writes as u64 / kbit as u64;
            site.run(12_000);
            if kbit < 1_000 {
                assert_eq!(site.obstacle(), Some(Obstacle::SlowLink), "{kbit} kbit/s");
            }
            site.run(fitting_ms - 12_000);
            assert_eq!((site.lag(), site.closed), (0, 0), "{kbit} kbit/s");
            assert!(site.age_ms() < 5_000, "{kbit} kbit/s");
        }
    }

    #[test]
    fn a_link_that_narrows_under_a_full_window_recovers() {
        for kbit in [64, 256, 600] {
            let mut site = Site::new();
            site.write(4_000, 2_000);
            site.run(2_000);
            assert_eq!(site.lag(), 0, "a wide link soon has the whole window");
            site.link = Link::Narrow(kbit);
            site.write(300, 2_000);
            site.run(10_000 + 3 * 8 * 600_000 / kbit as u64);
            assert_eq!(site.lag(), 0, "{kbit} kbit/s");
            assert!(site.age_ms() < 5_000, "{kbit} kbit/s");
        }
    }

    /// The other writer's transactions wait for the backlog, so the far node acknowledges none.
    #[test]
    fn a_backlog_has_the_link_while_the_other_writer_is_busy_and_a_caller_waits() {
        for kbit in [256, 512, 1_024] {
            let mut site = Site::new();
            site.link = Link::Cut;
            site.write(kbit * 20 / 16, 2_000);
            site.run(10_000);
            (site.link, site.closed) = (Link::Narrow(kbit), 0);
            site.wait_at_far_node();
            let began_ms = site.now_ms;
            while site.lag() > 0 && site.now_ms < began_ms + 30_000 {
                site.write_at(2, 100);
                site.run(STEP_MS);
            }
            assert_eq!((site.lag(), site.closed), (0, 0), "20 s of backlog at {kbit} kbit/s");
        }
    }

    /// The replica sends no records, so only the far writer's lag shows that the link is slow.
    #[test]
    fn a_backlog_has_the_link_while_a_replica_has_news_and_a_caller_waits() {
        for kbit in [256, 512] {
            let mut site = Site::with_second(Role::Replica);
            site.link = Link::Cut;
            site.write(kbit * 20 / 16, 2_000);
            site.run(10_000);
            site.link = Link::Narrow(kbit);
            site.wait_at_far_node();
            for _ in 0..30_000 / STEP_MS {
                site.write(1, 32);
                site.run(STEP_MS);
            }
            assert!(site.lag() < 3_000, "20 s of backlog at {kbit} kbit/s");
        }
    }

    #[test]
    fn a_replica_stays_fresh_by_a_writer_that_lags() {
        let mut site = Site::with_second(Role::Replica);
        site.nodes.get_mut(&2).unwrap().set_freshness_bound(Some(400));
        site.link = Link::Detour;
        site.write(1, 100);
        site.run(11_000);
        for _ in 0..200 {
            site.run(STEP_MS);
            let proof = site.nodes[&2].proof_by(Witnesses::Majority).unwrap();
            assert!(site.now_ms - proof.at_ms < 400);
        }
    }

    /// The far writer will lack that record for the whole outage, however wide its link is.
    #[test]
    fn a_lost_writers_last_record_does_not_slow_a_replicas_reports() {
        let mut site = Site::with_second(Role::Replica);
        site.link = Link::Detour;
        site.write(1, 100);
        site.run(100);
        site.apart = Some((1, 2));
        site.run(11_000);
        for written in 1..10 {
            site.write_at(FAR, 100);
            site.run(100);
            assert_eq!(
                site.nodes[&FAR].peer_status(NodeId(2)).progress.durable.get(&NodeId(FAR)),
                written
            );
        }
    }

    /// Each break changes the far node's subscription at writer 1 twice.
    #[test]
    fn a_stream_that_keeps_breaking_brings_no_copies_on_another() {
        for kbit in [64, 256, 1_024] {
            let mut site = Site::new();
            site.link = Link::Cut;
            site.write(kbit * 20 / 16, 2_000);
            site.run(10_000);
            (site.link, site.sent) = (Link::Narrow(kbit), BTreeMap::new());
            for _ in 0..30 {
                site.run(300);
                site.close(2, FAR);
            }
            site.run(30_000);
            assert_eq!(site.lag(), 0, "{kbit} kbit/s");
            assert_eq!(site.copies(), 0, "{kbit} kbit/s");
        }
    }

    /// Writer 1's window waits at the far node, which then asks writer 1 for the causes.
    #[test]
    fn a_relay_of_causes_brings_no_copies_of_their_effects() {
        for kbit in [64, 256, 1_024] {
            let mut site = Site::with_mixed_backlog(kbit, 2);
            for _ in 0..20 {
                site.run(1_500);
                site.close(2, FAR);
            }
            site.run(20_000);
            assert_eq!((site.lag(), site.copies()), (0, 0), "{kbit} kbit/s");
        }
    }

    /// Writer 2 stands still at the far node, because its next record is behind writer 1's.
    #[test]
    fn a_relayed_origin_waits_for_its_turn_in_a_backlog() {
        for kbit in [64, 256, 1_024] {
            let mut site = Site::with_mixed_backlog(kbit, kbit / 4);
            site.apart = Some((2, FAR));
            site.run(30_000);
            assert_eq!((site.lag(), site.copies()), (0, 0), "{kbit} kbit/s");
        }
    }

    #[test]
    fn a_full_window_does_not_delay_the_relay_of_its_causes() {
        let mut site = Site::new();
        site.link = Link::Detour;
        site.write(1, 100);
        site.run(2 * STEP_MS);
        (0..10).for_each(|_| site.write_at(2, 2_000));
        site.run(500);
        assert_eq!(site.lag(), 0);
    }

    #[test]
    fn a_writer_skips_the_records_that_came_by_relay() {
        let mut site = Site::new();
        site.link = Link::Detour;
        site.write(500, 2_000);
        site.run(900);
        assert_eq!(site.lag(), 0);
        site.link = Link::Wide;
        site.run(1_000);
        assert!(site.sent[&1].len() < site.writes.len());
    }

    #[test]
    fn a_writer_without_a_direct_link_has_its_age_by_relay() {
        let mut site = Site::new();
        site.link = Link::Detour;
        site.run(20_000);
        site.write(1, 100);
        site.run(1_000);
        assert!(site.age_ms() < 1_200);
        assert_eq!((site.lag(), site.obstacle()), (0, None));
    }

    impl Site {
        fn new() -> Self {
            Self::with_second(Role::Writer)
        }

        /// Node 2 has this role, and the others are writers.
        fn with_second(role: Role) -> Self {
            let member = |role| Member { role, state: MemberState::Active, region: String::new() };
            let members = BTreeMap::from_iter(
                (1..).map(NodeId).zip([Role::Writer, role, Role::Writer].map(member)),
            );
            let node = |id| {
                let mut node = Replication::new(NodeId(id), "c".into());
                node.set_roster(0, Roster { epoch: 1, members: members.clone() });
                (id, node)
            };
            let mut site = Self {
                now_ms: 1_000,
                link: Link::Wide,
                nodes: (1..=FAR).map(node).collect(),
                sessions: BTreeMap::new(),
                wires: BTreeMap::new(),
                writes: Vec::new(),
                logs: BTreeMap::new(),
                sent: BTreeMap::new(),
                apart: None,
                closed: 0,
                sliced: 0,
            };
            site.run(1_000);
            site
        }

        /// Returns a narrow link with a backlog of 20 seconds. After each `run` of writer 1's
        /// records comes one of writer 2, and each depends on all before it.
        fn with_mixed_backlog(kbit: usize, run: usize) -> Self {
            let mut site = Self::new();
            site.link = Link::Cut;
            for _ in 0..kbit * 20 / 16 / run {
                site.write(run, 2_000);
                site.run(200);
                site.write_at(2, 100);
                site.run(2 * STEP_MS);
            }
            site.run(10_000);
            (site.link, site.sent) = (Link::Narrow(kbit), BTreeMap::new());
            site
        }

        /// Returns the number of records that writer 1 has sent again.
        fn copies(&self) -> usize {
            self.sent[&1].len() - BTreeSet::from_iter(&self.sent[&1]).len()
        }

        /// Starts a wait that does not end.
        fn wait_at_far_node(&mut self) {
            let token = VersionVector::from_iter([Dot::new(NodeId(1), 1_000_000)]);
            let (scope, stage) = (Scope::All, Stage::Visible);
            let wait = WaitRequest { token, scope, stage, deadline_ms: 1_000_000 };
            self.input(FAR, |it, now_ms| it.wait(now_ms, 1, wait));
        }

        fn lag(&self) -> usize {
            self.writes.len() - self.nodes[&FAR].durable().get(&NodeId(1)) as usize
        }

        fn age_ms(&self) -> u64 {
            self.now_ms - self.nodes[&FAR].level_ms(NodeId(1)).unwrap_or_default()
        }

        fn obstacle(&self) -> Option<Obstacle> {
            self.nodes[&FAR].obstacle(NodeId(1), self.now_ms)
        }

        fn write(&mut self, count: usize, length: usize) {
            for _ in 0..count {
                self.write_at(1, length);
            }
        }

        /// The bytes begin with the writer's id, and with all that it has of each writer.
        fn write_at(&mut self, writer: u32, length: usize) {
            let node = self.nodes.get_mut(&writer).unwrap();
            let [one, two, far] = [1, 2, FAR].map(|origin| node.applied().get(&NodeId(origin)));
            let mut bytes = [writer.into(), one, two, far].map(u64::to_be_bytes).concat();
            bytes.resize(length, 0);
            let Item { dot, deps, bytes, .. } = item(bytes.into());
            node.append(dot, &deps, bytes.clone());
            self.logs.entry(writer).or_default().push(bytes);
            self.writes.extend((writer == 1).then_some(self.now_ms));
        }

        /// Also asserts that the far node never understates the age of a write that it lacks.
        fn run(&mut self, ms: u64) {
            for _ in 0..ms / STEP_MS {
                self.now_ms += STEP_MS;
                self.connect();
                for node in 1..=FAR {
                    self.input(node, |it, now_ms| it.persisted(now_ms, it.applied_lsn()));
                    self.input(node, Replication::tick);
                }
                self.deliver();
                if let Some(at_ms) = self.writes.get(self.writes.len() - self.lag()) {
                    assert!(self.age_ms() >= self.now_ms - at_ms);
                }
            }
        }

        fn is_cut(&self, (one, other): (u32, u32)) -> bool {
            let (low, high) = (one.min(other), one.max(other));
            high == FAR && (self.link == Link::Cut || self.link == Link::Detour && low == 1)
                || self.apart == Some((low, high))
        }

        fn connect(&mut self) {
            for (one, other) in PAIRS {
                if !self.sessions.contains_key(&(one, other)) && !self.is_cut((one, other)) {
                    let session = self.now_ms;
                    self.sessions.insert((one, other), session);
                    self.input(one, |it, now_ms| it.peer_up(now_ms, NodeId(other), session));
                    self.input(other, |it, now_ms| it.peer_up(now_ms, NodeId(one), session));
                }
            }
        }

        fn close(&mut self, one: u32, other: u32) {
            let pair = (one.min(other), one.max(other));
            let Some(session) = self.sessions.remove(&pair) else { return };
            self.closed += 1;
            self.wires.retain(|&(from, to), _| (from.min(to), from.max(to)) != pair);
            self.input(one, |it, now_ms| it.peer_down(now_ms, NodeId(other), session));
            self.input(other, |it, now_ms| it.peer_down(now_ms, NodeId(one), session));
        }

        fn deliver(&mut self) {
            let is_busy = |from| self.wires.get(&(from, FAR)).is_some_and(|it| !it.is_empty());
            let sharing = (usize::from(is_busy(1)) + usize::from(is_busy(2))).max(1);
            for (from, to) in PAIRS.into_iter().flat_map(|(a, b)| [(a, b), (b, a)]) {
                let (link, is_cut) = (self.link, self.is_cut((from, to)));
                let mut room = match link {
                    Link::Narrow(kbit) if to == FAR => kbit * STEP_MS as usize / 8 / sharing,
                    Link::Wide
                    | Link::Cut
                    | Link::Detour
                    | Link::Narrow(_)
                    | Link::SmallPackets => {
                        if is_cut {
                            0
                        } else {
                            usize::MAX
                        }
                    }
                };
                while let Some((_, left)) = self.wires.entry((from, to)).or_default().front_mut() {
                    if link == Link::SmallPackets && to == FAR && *left > 1_400 {
                        break;
                    }
                    let passed = room.min(*left);
                    (room, *left) = (room - passed, *left - passed);
                    if *left > 0 {
                        break;
                    }
                    let (frame, _) = self.wires.get_mut(&(from, to)).unwrap().pop_front().unwrap();
                    let session = self.sessions[&(from.min(to), from.max(to))];
                    self.input(to, |it, now| it.frame(now, NodeId(from), session, decode(frame)));
                }
            }
        }

        fn input(&mut self, at: u32, input: impl FnOnce(&mut Replication<()>, u64) -> Effects) {
            let effects = input(self.nodes.get_mut(&at).unwrap(), self.now_ms);
            self.perform(at, effects);
        }

        fn perform(&mut self, at: u32, effects: Effects) {
            for effect in effects {
                let pair = |peer: NodeId| (at.min(peer.0), at.max(peer.0));
                if let Effect::Send { peer, frame, .. } = effect {
                    let mut data =
                        if let Frame::Batch(it) = &frame { it.concat().len() } else { 0 };
                    if let Frame::Slice(slice) = &frame {
                        data = slice.bytes.len();
                        self.sliced += data * usize::from(peer.0 == FAR);
                    }
                    if let (Frame::Batch(batch), NodeId(FAR)) = (&frame, peer) {
                        self.sent.entry(at).or_default().extend_from_slice(batch);
                    }
                    if self.sessions.contains_key(&pair(peer)) {
                        self.wires.entry((at, peer.0)).or_default().push_back((frame, 250 + data));
                    }
                } else if let Effect::Decode { peer, session, bytes } = effect {
                    let batch = Frame::Batch(vec![item(bytes.into())]);
                    self.input(at, |it, now_ms| it.frame(now_ms, peer, session, batch));
                } else if let Effect::CloseStream { peer, .. } = effect {
                    self.close(at, peer.0);
                } else if let Effect::ReadLog { peer, session, from_lsn, max_bytes } = effect {
                    let records = (1..).zip(self.logs[&at].iter().cloned());
                    let records = records.skip(from_lsn as usize - 1).take(1 + max_bytes / 2_000);
                    let records = records.collect();
                    self.input(at, |it, now_ms| it.log_read(now_ms, peer, session, records));
                } else if let Effect::Apply { item, .. } = effect {
                    self.logs.entry(at).or_default().push(item.bytes);
                }
            }
        }
    }

    type Effects = Vec<Effect<()>>;

    fn item(bytes: Arc<[u8]>) -> Item<()> {
        let words = bytes.as_chunks().0.first_chunk().unwrap();
        let [writer, counts @ ..]: [u64; 4] = words.map(u64::from_be_bytes);
        let deps = (1..).zip(counts).map(|(origin, count)| Dot::new(NodeId(origin), count));
        let deps = VersionVector::from_iter(deps);
        Item { dot: deps.inc(NodeId(writer as u32)), deps, bytes, payload: () }
    }

    fn decode(frame: Frame<Arc<[u8]>>) -> Frame<Item<()>> {
        if let Frame::Batch(batch) = frame {
            Frame::Batch(batch.into_iter().map(item).collect())
        } else if let Frame::Heartbeat(heartbeat) = frame {
            Frame::Heartbeat(heartbeat)
        } else if let Frame::Subscribe(subscribe) = frame {
            Frame::Subscribe(subscribe)
        } else if let Frame::Slice(slice) = frame {
            Frame::Slice(slice)
        } else if let Frame::Hello(hello) = frame {
            Frame::Hello(hello)
        } else {
            unreachable!("every log here is whole")
        }
    }
}
