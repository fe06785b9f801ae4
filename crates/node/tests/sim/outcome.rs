//! What a run came to: it is let come to rest, and looked at.

use super::*;

impl World {
    /// Everything that is possible happens, for so long.
    pub(crate) fn settle(&mut self, for_ms: u64) {
        let end = self.now_ms + for_ms;
        while self.now_ms < end {
            for a in 0..SIZE {
                self.downs(a);
                for b in 0..SIZE {
                    self.connect(a, b);
                    self.deliver(a, b);
                }
                self.finish(a);
                let newest_lsn = self.hosts[a].newest_lsn();
                if self.copies && self.hosts[a].node.joined_behind(newest_lsn) {
                    self.freeze(a);
                    self.snapshot(a, false);
                }
                if !self.hosts[a].unsynced.is_empty() || !self.hosts[a].held.is_empty() {
                    self.sync(a, usize::MAX);
                }
                if self.node(a).next_wakeup().is_some_and(|due| due <= self.clock(a)) {
                    self.handle(a, Input::Tick);
                }
            }
            self.now_ms += 2;
        }
    }

    /// Has a node hold what a newer version wrote there, and a peer that gets it by relay only;
    /// gives it, and what each node keeps of it.
    pub(crate) fn relay_newer(&mut self, from: usize, to: usize) -> (Arc<[u8]>, Vec<Arc<[u8]>>) {
        let newer = self.hosts[from].write_newer(from);
        self.crash(from);
        self.cut.extend([(from, to), (to, from)]);
        self.settle(5_000);
        let last = |host: &Host| host.disk.last().cloned().unwrap_or_default();
        (newer, self.hosts.iter().map(last).collect())
    }

    /// Each node in turn starts with a wrong state and is mended; then all start again, each from its
    /// log alone. Which were mended, and which serve in the end.
    pub(crate) fn mend_and_restart(&mut self) -> [Vec<bool>; 2] {
        self.copies = false;
        let mended = (0..SIZE).map(|at| {
            self.hosts[at].damage();
            self.crash(at);
            self.settle(6_000);
            self.node(at).mended_slots() > 0 && self.node(at).serves()
        });
        let mended = mended.collect();
        (0..SIZE).for_each(|at| self.crash(at));
        self.settle(6_000);
        [mended, (0..SIZE).map(|at| self.node(at).serves()).collect()]
    }

    /// Restarts a node with one wrong byte in a user name. Only a digest can reveal that.
    pub(crate) fn damage(&mut self, at: usize) {
        let find = |record: &[u8]| record.windows(3).position(|bytes| bytes == b"u0-");
        let record = self.hosts[at].disk.iter_mut().find(|record| find(record).is_some()).unwrap();
        let mut bytes = record.to_vec();
        bytes[find(record).unwrap()] = b'v';
        *record = bytes.into();
        self.crash(at);
    }

    /// Each writer makes 25 writes a second, and always has one that the others lack.
    pub(crate) fn write_steadily(&mut self, for_ms: u64) {
        for _ in 0..for_ms / 40 {
            for at in 0..3 {
                let _refused_during_repair =
                    self.create_user(at, &format!("u{at}-{}", self.now_ms));
            }
            for (a, b) in (0..SIZE).flat_map(|a| (0..SIZE).map(move |b| (a, b))) {
                self.downs(a);
                self.connect(a, b);
                (0..16).for_each(|_| self.deliver(a, b));
            }
            self.now_ms += 40;
            for at in 0..SIZE {
                self.sync(at, usize::MAX);
                self.handle(at, Input::Tick);
            }
        }
    }

    pub(crate) fn heal(&mut self) {
        self.cut.clear();
        // A server tells its node of its snapshots at each start. Here a crash may come last.
        (0..SIZE).for_each(|at| self.tell_snapshots(at));
        for _ in 0..60 {
            self.settle(100);
            let first = self.hosts[0].node.vector();
            let same = self.hosts.iter().all(|host| host.node.vector() == first);
            let busy = self.hosts.iter().any(|host| !host.unsynced.is_empty());
            if same && !busy && self.waits.is_empty() {
                break;
            }
        }
        self.settle(500);
    }

    pub(crate) fn check(&self) {
        let first = self.hosts[0].node.identity().state();
        for (at, host) in self.hosts.iter().enumerate() {
            let state = host.node.identity().state();
            assert_eq!(state.vector(), first.vector(), "node {at} is behind");
            assert!(state.canonical_bytes() == first.canonical_bytes(), "node {at} differs");
            assert_eq!(state.digest(), first.digest());
            let restarted = host.restarted(at);
            let replayed = restarted.identity().state().canonical_bytes();
            assert_eq!(replayed, first.canonical_bytes());
            assert_eq!(restarted.vector(), host.node.vector());
            assert_eq!(restarted.applied_lsn(), host.node.applied_lsn());
            for peer in host.node.status(self.clock(at)) {
                assert_ne!(peer.digest, node::DigestState::Different);
            }
        }
        for covers in &self.acknowledged {
            assert!(dominates(first.vector(), covers), "{covers} was acknowledged and is lost");
        }
        assert!(self.waits.is_empty(), "a wait did not end");
        let batch = |alarm: &&String| !alarm.contains("a batch with not a transaction message");
        assert_eq!(self.alarms.iter().find(batch), None);
    }

    pub(crate) fn acknowledged(&self) -> usize {
        self.acknowledged.len()
    }

    pub(crate) fn propagated(&self) -> usize {
        self.propagated
    }

    /// Snapshots that were taken, logs that were trimmed, snapshots of peers that were joined.
    pub(crate) fn snapshots(&self) -> [usize; 3] {
        [self.snapshots, self.trims, self.joins]
    }

    pub(crate) fn alarms(&self) -> &[String] {
        &self.alarms
    }

    pub(crate) fn sent(&self) -> Vec<v1::Frame> {
        self.sent.clone()
    }

    pub(crate) fn trace(&self) -> u64 {
        self.trace
    }
}
