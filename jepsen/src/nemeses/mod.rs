//! The fault schedule. Each step injects faults, holds them under load, heals them, and waits for
//! the cluster to recover.
//!
//! A step lasts until its conditions are met, so a slow machine makes a run longer but not thinner.

mod action;
mod backlog;
pub(crate) mod disaster;
mod greedy;
mod injection;
mod operator;
mod partition;
mod rotation;
mod storage;

use std::time::Duration;

use anyhow::{Context as _, Result};
use fastrand::Rng;
use futures_util::{
    FutureExt as _,
    future::{join_all, try_join_all},
};
use tokio::time::{Instant, sleep, sleep_until};

use self::injection::Injection;
use crate::{
    checkers::{
        LAPSE_MS_MAX, OPS_PER_FAULT_MIN, SUCCESSES_PER_FAULT_MIN,
        rule::{self, FRESHNESS_GRACE_MS, RECONNECT_MS},
    },
    history::{Fault, Function, History, Host, NEVER},
    run::{Freshness, Run, Stuck},
    scenarios::Scenario,
    system::{PATIENCE, poll, retry},
    workloads::{Call, Leaver, Phase, Progress, TimedGrant, Workloads},
};

/// A step whose fault had no effect is tried this many times in all.
const ATTEMPTS_MAX: usize = 3;

/// Runs the scenario's steps in random order, each at least once, until the time is up.
pub(crate) async fn run(run: &Run<'_>, workloads: &Workloads<'_>) -> Result<()> {
    let end = Instant::now() + Duration::from_secs(run.plan.time_s);
    let mut steps = Scenario::named(&run.plan.scenario)?.steps.to_vec();
    let mut nemesis = Nemesis { run, workloads, rng: Rng::with_seed(run.plan.seed) };
    if steps.is_empty() {
        sleep_until(end).await;
    }
    let (count, mut has_cut_writer) = (steps.len(), false);
    for number in (0..).take_while(|number| *number < count || Instant::now() < end) {
        let position = number % count;
        if position == 0 {
            nemesis.rng.shuffle(&mut steps);
        }
        let mut order: Vec<Host> = run.plan.hosts().collect();
        nemesis.rng.shuffle(&mut order);
        // `grants` needs a cut-off node that verifies a session, which a replica cannot.
        if !has_cut_writer && steps[position][0].isolates_any_node() {
            order.sort_by_key(|host| !run.plan.is_writer(*host));
            has_cut_writer = true;
        }
        let turns = if steps[position] == [Fault::Restart] { order.len() } else { 1 };
        for _ in 0..turns {
            for _ in 0..ATTEMPTS_MAX {
                if nemesis.step(steps[position], &order).await? {
                    break;
                }
            }
            order.rotate_left(1);
        }
    }
    Ok(())
}

struct Nemesis<'a> {
    run: &'a Run<'a>,
    workloads: &'a Workloads<'a>,
    rng: Rng,
}

impl<'a> Nemesis<'a> {
    /// Returns whether every fault took effect.
    async fn step(&mut self, faults: &[Fault], order: &[Host]) -> Result<bool> {
        let run = self.run;
        sleep(Duration::from_millis(self.rng.u64(500..1500))).await;
        run.cluster.await_ready().await.map_err(Stuck::wrap)?;
        run.read_divergence().await;
        let cast = self.workloads.create_cast().await.map_err(Stuck::wrap)?;
        let mut leavers = self.workloads.hire().await.map_err(Stuck::wrap)?;
        if faults.iter().any(|fault| fault.destroys_data()) {
            run.sync_raft().await.map_err(Stuck::wrap)?;
            settle(run).await?;
        }
        let mut grants = self.workloads.start_grants().await.map_err(Stuck::wrap)?;
        let (workloads, progress) = (self.workloads, Progress::default());
        let ((active, took_effect), ()) = tokio::try_join!(
            Box::pin(self.disturb(faults, order, &mut leavers, &mut grants, &progress)),
            Box::pin(workloads.accompany(&cast, &progress)).map(Ok),
        )?;
        self.workloads.outlast_grants(&mut grants, &[], &run.cluster.hosts()).await;
        self.workloads.follow_up(leavers).await.map_err(Stuck::wrap)?;
        self.workloads.review(cast).await.map_err(Stuck::wrap)?;
        // This deletes the leavers' doubted keys, so it must follow the attempts to use them.
        for rotation in active.iter().filter_map(|injection| injection.rotation.as_ref()) {
            rotation.finish(run).await.map_err(Stuck::wrap)?;
        }
        run.recorder.borrow_mut().flush()?;
        Ok(took_effect)
    }

    /// Injects, holds and heals the faults. Returns them, and whether each took effect.
    async fn disturb(
        &mut self,
        faults: &[Fault],
        order: &[Host],
        leavers: &mut [Leaver],
        grants: &mut [TimedGrant],
        progress: &Progress,
    ) -> Result<(Vec<Injection<'a>>, bool)> {
        let (run, mut active) = (self.run, Vec::new());
        let order = &self.aim(faults, order).await.map_err(Stuck::wrap)?;
        for fault in faults {
            let (action, targets) = action::choose(*fault, run.plan, order, &mut self.rng);
            let mut injection = Injection::start(run, *fault, action, targets).await?;
            let injected = Instant::now();
            progress.enter(Phase::Holding);
            if *fault == Fault::FreezeAll {
                self.hold_briefly(&mut injection).await?;
            }
            if *fault == Fault::CopyReplica {
                // The original's lease is running out, and only a wait within it can be wrong.
                let _ = self.workloads.revocation_round().await;
            }
            active.push(injection);
            let leavers = if active.len() == 1 { &mut leavers[..] } else { &mut [] };
            let latest = active[active.len() - 1].outlast();
            tokio::join!(self.hold(&active, leavers, grants), latest).1?;
            if fault.outlasts_limit() {
                self.revoke_past(&active[0], *fault).await.map_err(Stuck::wrap)?;
                self.outlast_limit(injected).await;
            }
            if run.plan.has_standing_checks {
                join_all(run.plan.hosts().map(|host| self.await_answer(host))).await;
            }
        }
        progress.enter(Phase::Healing);
        let mut took_effect = true;
        for injection in active.iter_mut().rev() {
            took_effect &= injection.end().await?;
        }
        for injection in &active {
            injection.restore_membership().await?;
        }
        tokio::try_join!(run.cluster.await_ready(), run.converge()).map_err(Stuck::wrap)?;
        active.iter().for_each(|injection| injection.record(Function::Healed, None));
        progress.enter(Phase::Recovered);
        if faults.iter().any(|fault| fault.destroys_data()) {
            operator::confirm_stops(run).await.map_err(Stuck::wrap)?;
        }
        Ok((active, took_effect))
    }

    /// Moves the node that the faults need to the front of the order.
    async fn aim(&self, faults: &[Fault], order: &[Host]) -> Result<Vec<Host>> {
        let (cluster, mut order) = (self.run.cluster, order.to_vec());
        if faults[0].aims_at_leader() || faults[0] == Fault::FreezeWriter {
            let find =
                async || cluster.leader_among(&cluster.writers()).await.context("none leads");
            let leader = retry("a Raft leader", find).await?;
            order.sort_by_key(|host| (*host == leader) != faults[0].aims_at_leader());
        } else if faults.contains(&Fault::EvictReplica) {
            // The leader does not evict a replica that may still serve.
            order.sort_by_key(|host| self.run.plan.is_static(*host));
        }
        Ok(order)
    }

    /// No write returns while all disks are frozen, so the thaw does not wait for any.
    async fn hold_briefly(&mut self, freeze: &mut Injection<'_>) -> Result<()> {
        let (run, duration) = (self.run, Duration::from_millis(self.rng.u64(2000..4000)));
        let probe = async |host| Call::add(&run.unique("probe")).send(run, host).await;
        let probes = run.cluster.writers().into_iter().cycle().take(OPS_PER_FAULT_MIN).map(probe);
        tokio::join!(freeze.end_after(duration), join_all(probes)).0
    }

    async fn hold(
        &mut self,
        active: &[Injection<'_>],
        leavers: &mut [Leaver],
        grants: &mut [TimedGrant],
    ) {
        let run = self.run;
        let invoked = || run.recorder.borrow().invoked;
        let enough = invoked() + OPS_PER_FAULT_MIN;
        // Longer runs include faults that outlast Writ's connection and request timeouts.
        let is_long = run.plan.time_s >= 60 && self.rng.u8(..5) == 0;
        let longest_ms = match (active[0].fault, is_long) {
            (Fault::Restart, _) => 1000,
            (_, true) => 16_000,
            (_, false) => 4000,
        };
        let stopping = || active.iter().filter(|injection| injection.fault.stops_target());
        let runs = |host: &Host| !stopping().any(|injection| injection.targets.contains(host));
        let [live, hosts] = [run.cluster.writers(), run.cluster.hosts()]
            .map(|hosts| hosts.into_iter().filter(runs).collect::<Vec<_>>());
        let held = sleep(Duration::from_millis(self.rng.u64(longest_ms / 2..longest_ms)));
        let ended = self.workloads.outlast_grants(grants, &live, &hosts);
        tokio::join!(held, ended, self.workloads.dismiss(leavers, &live));
        // A node needs a moment to notice a clock jump.
        self.workloads.outlast_grants(grants, &[], &hosts).await;
        // The fault stays until these writes return. A writer that blocks until the network heals
        // therefore times out.
        let probe = async |host| Call::add(&run.unique("probe")).send(run, host).await;
        let serves =
            |host: &Host| self.ask(|faults, now| rule::can_keep_serving(faults, *host, now));
        join_all(live.into_iter().filter(serves).cycle().take(SUCCESSES_PER_FAULT_MIN).map(probe))
            .await;
        poll(PATIENCE, async || invoked() >= enough).await;
    }

    /// Revokes access through `/~all/` while nodes are cut off. That must succeed if a wait can
    /// fence or name each of them. Otherwise one attempt gives the wait a chance to be wrong.
    async fn revoke_past(&self, cut: &Injection<'_>, latest: Fault) -> Result<()> {
        let plan = self.run.plan;
        let has_leases =
            matches!(plan.freshness, Freshness::LeaseMs(_) | Freshness::ProfileLeaseMs(_));
        if !has_leases || !cut.fault.isolates_targets() {
            return Ok(());
        }
        let is_removed = latest == Fault::RemoveLiveWriter;
        let revoke = async || self.workloads.revocation_round().await;
        if cut.targets.iter().all(|host| plan.limit_ms(*host).is_some())
            || is_removed && cut.targets.len() == 1
        {
            retry("a revocation past a cut-off node", revoke).await?;
        } else if is_removed || latest == Fault::IsolateReplica {
            let _ = revoke().await;
        }
        Ok(())
    }

    /// Holds the faults until the rule leaves no doubt about any node, and then asks each.
    async fn outlast_limit(&self, injected: Instant) {
        let run = self.run;
        let limit_ms = run.plan.freshness.limit_ms();
        sleep_until(injected + Duration::from_millis(limit_ms + FRESHNESS_GRACE_MS)).await;
        let since_recovery = self.ask(|faults, now| {
            let last = faults.windows.iter().rfind(|window| window.healed != NEVER);
            last.map_or(Duration::MAX, |window| Duration::from_nanos(now - window.healed))
        });
        sleep(Duration::from_millis(RECONNECT_MS + limit_ms / 2).saturating_sub(since_recovery))
            .await;
        let runs = |host: &Host| !self.ask(|faults, now| rule::is_down(faults, *host, now, now));
        join_all(run.plan.hosts().filter(runs).map(|host| self.workloads.recheck(host))).await;
    }

    /// Holds the faults until a node that must serve has answered, or no overload can excuse it.
    async fn await_answer(&self, host: Host) {
        let is_settled = async || {
            self.ask(|faults, now| rule::may_refuse(faults, host, now, now)).is_some()
                || self.workloads.check_standing(host).await.is_ok()
        };
        poll(Duration::from_millis(LAPSE_MS_MAX + 2000), is_settled).await;
    }

    /// Answers a question about the faults so far, at the present time.
    fn ask<T>(&self, question: impl FnOnce(&History, u64) -> T) -> T {
        let recorder = self.run.recorder.borrow();
        question(&recorder.faults, recorder.now())
    }
}

/// Makes a write at each writer and waits for it everywhere. Earlier writes must then survive the
/// loss of any disk.
async fn settle(run: &Run<'_>) -> Result<()> {
    let writes = run.cluster.writers().into_iter().map(async |host| {
        let write =
            async || Ok(Call::add(&run.unique("probe")).prefix("all").send(run, host).await?);
        retry(&format!("a write at n{host} to reach all nodes"), write).await
    });
    try_join_all(writes).await.map_err(Stuck::wrap)?;
    run.converge().await.map_err(Stuck::wrap)
}
