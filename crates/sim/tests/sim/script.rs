//! Writes a plan step by step. Unless a step says otherwise, Raft reaches every host.

use sim::{
    Choice, Plan,
    direction::{Direction, RaftLink},
    plan::{Setting, Step},
    release::Release,
    run,
};

pub(crate) const LEASE_MS: u64 = 3_000;
/// The time in which a Raft entry is proposed and applied.
pub(crate) const RAFT_MS: u64 = 1_500;
/// The time in which streams open, and the nodes take both steps to their terms.
const SETTLE_MS: u64 = 9_000;

pub(crate) struct Script {
    plan: Plan,
    now_ms: u64,
    hosts: usize,
}

impl Script {
    /// Starts a cluster with the default profile. The writers are the first hosts.
    pub(crate) fn new(writers: usize, replicas: usize) -> Self {
        let setting = Setting {
            writers,
            replicas,
            delay_ms: (1, 5),
            flush_ms: (1, 5),
            churn: true,
            release: Release::Newer,
            leases: false,
            forgery: false,
        };
        let plan = Plan { seed: 2, setting, steps: Vec::new(), damage: None };
        let hosts = writers + replicas;
        let script = Self { plan, now_ms: 0, hosts }.direct(Direction::ProfileLease(LEASE_MS));
        script.raft(&Vec::from_iter(0..hosts), RaftLink::Direct).pause(RAFT_MS)
    }

    /// The writers keep no log for a node that is behind.
    pub(crate) fn with_short_logs(mut self) -> Self {
        self.plan.seed = 3;
        self
    }

    pub(crate) fn step(mut self, step: Step) -> Self {
        self.plan.steps.push((self.now_ms, step));
        self
    }

    pub(crate) fn direct(self, direction: Direction) -> Self {
        self.step(Step::Direct(direction))
    }

    pub(crate) fn pause(mut self, ms: u64) -> Self {
        self.now_ms += ms;
        self
    }

    pub(crate) fn settle(self) -> Self {
        self.pause(SETTLE_MS)
    }

    pub(crate) fn outlast_lease(self) -> Self {
        self.pause(LEASE_MS + 500)
    }

    pub(crate) fn choose(self, choice: Choice) -> Self {
        self.step(Step::Choose { choice }).settle()
    }

    pub(crate) fn raft(self, hosts: &[usize], link: RaftLink) -> Self {
        hosts.iter().fold(self, |script, at| script.direct(Direction::Raft(*at, link)))
    }

    pub(crate) fn lag(self, hosts: &[usize]) -> Self {
        self.raft(hosts, RaftLink::Lagging)
    }

    /// Cuts the streams between all hosts that share no group.
    pub(crate) fn connect(self, groups: &[&[usize]]) -> Self {
        let hosts = self.hosts;
        let pairs = (0..hosts).flat_map(|from| (0..hosts).map(move |to| (from, to)));
        let cuts = pairs.filter(|(a, b)| !groups.iter().any(|it| it.contains(a) && it.contains(b)));
        cuts.fold(self.step(Step::Mend), |script, (from, to)| script.step(Step::Cut { from, to }))
    }

    /// Admits a writer, as the next host.
    pub(crate) fn join(mut self) -> Self {
        let at = self.hosts;
        self.hosts += 1;
        self.step(Step::Join { writer: true, release: Release::Newer })
            .raft(&[at], RaftLink::Direct)
    }

    pub(crate) fn remove(self, at: usize) -> Self {
        self.step(Step::Remove { at }).pause(RAFT_MS)
    }

    pub(crate) fn restart(self, at: usize, lease_ms: u64) -> Self {
        self.direct(Direction::Restart(at, lease_ms))
    }

    pub(crate) fn write(self, at: usize) -> Self {
        let random = self.now_ms;
        self.step(Step::Flood { at, calls: 1, random }).pause(100)
    }

    /// Host 0 writes until the writers have collected, taken snapshots and trimmed their logs.
    pub(crate) fn outrun_log(self) -> Self {
        (0..3).fold(self, |script, _| {
            let random = script.now_ms;
            script.step(Step::Flood { at: 0, calls: 40, random }).pause(3_000)
        })
    }

    /// Host 0 writes, and waits for all serving nodes while a lease passes.
    pub(crate) fn revoke(self) -> Self {
        self.write(0).direct(Direction::WaitForAll(0)).outlast_lease()
    }

    /// As [`Self::revoke`], with a wait for one host.
    pub(crate) fn revoke_at(self, other: usize) -> Self {
        self.write(0).direct(Direction::WaitFor(0, other)).outlast_lease()
    }

    /// Runs the plan, then ends all faults. Every invariant must hold throughout.
    #[track_caller]
    pub(crate) fn check(self) {
        let plan = self.step(Step::Mend).plan;
        assert_eq!(run(&plan).outcome, Ok(()), "{plan}");
    }
}
