//! One fault's life: injection, evidence of its effect, and healing.

use std::time::Duration;

use anyhow::{Result, ensure};
use futures_util::future::try_join_all;
use rustix::process::Signal;
use tokio::{
    process::Child,
    time::{Instant, sleep, timeout},
};

use super::{
    action::{Action, CHOKED_KBIT_PER_S},
    backlog::{Backlog, POLICY_BYTES},
    disaster,
    greedy::Greedy,
    operator, partition,
    rotation::Rotation,
    storage,
};
use crate::{
    checkers::LEAVES_WITHIN_MS,
    client::Request,
    cluster::{
        Node, Role,
        network::{Damage, Links},
    },
    history::{Fault, Function, Host, Value},
    run::{Run, Stuck},
    system::{PATIENCE, poll, retry},
    workloads::{Call, dump, revoke_all_sessions},
};

/// The longest wait for evidence that a fault has an effect.
const EVIDENCE_WITHIN: Duration = Duration::from_secs(30);
/// A long freeze outlasts the time in which its node must leave rotation.
const FREEZE: Duration = Duration::from_millis(LEAVES_WITHIN_MS + 5000);
/// A short freeze that a slow machine has stretched beyond this comes too close to a stall.
const SHORT_FREEZE_MAX: Duration = Duration::from_secs(7);
/// A clogged link lasts until several streams have timed out and started again.
const CLOG: Duration = Duration::from_secs(15);
/// The time that a narrow link needs for its backlog, at its full bandwidth.
const BACKLOG_MS: u64 = 12_000;
/// It takes longer on the widened link than a stream may be silent.
const LARGE_BYTES: u64 = 480_000;

pub(super) struct Injection<'a> {
    run: &'a Run<'a>,
    pub(super) fault: Fault,
    pub(super) targets: Vec<Host>,
    action: Action,
    detail: String,
    began: Instant,
    took_effect: bool,
    has_ended: bool,
    backlog: Option<Backlog>,
    greedy: Option<Greedy>,
    lost_unsynced_data: bool,
    earlier_alarms: usize,
    strace: Option<Child>,
    pub(super) rotation: Option<Rotation>,
}

impl<'a> Injection<'a> {
    pub(super) async fn start(
        run: &'a Run<'a>,
        fault: Fault,
        action: Action,
        mut targets: Vec<Host>,
    ) -> Result<Self> {
        targets.sort_unstable();
        let detail = String::new();
        let mut this = Self {
            run,
            fault,
            targets,
            action,
            detail,
            began: Instant::now(),
            took_effect: false,
            has_ended: false,
            backlog: None,
            greedy: None,
            lost_unsynced_data: false,
            earlier_alarms: 0,
            strace: None,
            rotation: None,
        };
        this.record(Function::Inject, None);
        this.inject().await?;
        this.record(Function::Injected, None);
        crate::say(
            format!("  {} {:?} {}", crate::history::name(fault), this.targets, this.detail)
                .trim_end(),
        );
        Ok(this)
    }

    /// Returns whether evidence of the fault's effect appears in time.
    pub(super) async fn await_effect(&mut self) -> bool {
        let evidence = async || self.has_effect().await && self.has_moved_leader().await;
        self.took_effect = poll(EVIDENCE_WITHIN, evidence).await;
        self.took_effect
    }

    /// Returns when a fault that leaves its target running has lasted long enough to show.
    pub(super) async fn outlast(&self) -> Result<()> {
        if let (Action::Narrow { links, kbit_per_s, .. }, Some(backlog)) =
            (&self.action, &self.backlog)
        {
            sleep(CLOG).await;
            self.damage(links).await?;
            backlog.await_at(self.run, self.targets[0], *kbit_per_s).await;
        } else if let Some(greedy) = &self.greedy {
            poll(EVIDENCE_WITHIN, async || greedy.has_filled_listener()).await;
            greedy.check_beside(self.run, self.targets[0]).await;
        } else if self.fault.clogs_link() {
            sleep(CLOG).await;
        } else if self.fault.freezes_disk() && !self.has_ended {
            sleep(FREEZE).await;
        }
        Ok(())
    }

    /// Ends a short freeze on time, without a wait for evidence.
    pub(super) async fn end_after(&mut self, duration: Duration) -> Result<()> {
        sleep(duration).await;
        self.took_effect = self.has_effect().await && self.began.elapsed() < SHORT_FREEZE_MAX;
        self.has_ended = true;
        self.record(Function::Heal, Some(self.took_effect));
        self.heal().await
    }

    /// Ends the fault, and returns whether it had taken effect.
    pub(super) async fn end(&mut self) -> Result<bool> {
        if self.has_ended {
            return Ok(self.took_effect);
        }
        let took_effect = self.took_effect || self.await_effect().await;
        self.inspect_damaged_node().await.map_err(Stuck::wrap)?;
        self.record(Function::Heal, Some(took_effect));
        self.heal().await?;
        Ok(took_effect)
    }

    /// Readmits the target or removes an added node. This waits until the step's partition has
    /// healed, because a node may need every member to finish joining.
    pub(super) async fn restore_membership(&self) -> Result<()> {
        if self.fault == Fault::EvictReplica {
            return operator::restart_evicted(self.run, self.target()).await.map_err(Stuck::wrap);
        }
        if matches!(
            self.action,
            Action::DiskLoss | Action::BitFlip { .. } | Action::StaleCopy | Action::Copy { .. }
        ) {
            return operator::admit_successor(self.run, self.target()).await.map_err(Stuck::wrap);
        }
        let Action::Add { via } = self.action else { return Ok(()) };
        super::settle(self.run).await?;
        self.remove(via).await?;
        self.target().stop(Signal::KILL).await?;
        self.target().disk.wipe().await
    }

    pub(super) fn record(&self, f: Function, result: Option<bool>) {
        let (fault, nodes, text) = (Some(self.fault), self.targets.clone(), self.detail.clone());
        let mut value = Value { fault, nodes, text, result, ..Value::default() };
        if let Action::Network(links) = &self.action {
            let cut = links.iter().filter(|(_, it)| matches!(it, Damage::Drop | Damage::Reset));
            value.cut = cut.map(|(link, _)| *link).collect();
        }
        self.run.recorder.borrow_mut().nemesis(f, value);
    }

    async fn inject(&mut self) -> Result<()> {
        let (cluster, node) = (self.run.cluster, self.target());
        match &self.action {
            Action::Network(links) => self.detail = self.damage(links).await?,
            Action::BlackHole { links, via } => {
                self.detail = self.damage(links).await?;
                Backlog::write(self.run, *via, POLICY_BYTES).await.map_err(Stuck::wrap)?;
            }
            Action::Narrow { links, via, kbit_per_s } => {
                self.backlog = Some(self.pile_up(links, *via, kbit_per_s * BACKLOG_MS / 8).await?);
                self.detail = self.damage(&all(links, Damage::KbitPerS(CHOKED_KBIT_PER_S))).await?;
            }
            Action::Greedy => self.greedy = Some(Greedy::start(self.run, node.host).await?),
            Action::Copy { links, spare } => self.detail = self.copy(links, *spare).await?,
            Action::Kill => self.kill().await?,
            Action::Bounce => self.bounce().await?,
            Action::Terminate | Action::Move => {
                let stops = self.nodes().map(|node| node.stop(Signal::TERM));
                try_join_all(stops).await.map_err(Stuck::wrap)?;
            }
            Action::BackUp => {
                let bytes = operator::back_up(self.run, node.host).await.map_err(Stuck::wrap)?;
                self.detail = format!("{bytes} bytes");
            }
            Action::Evict { via } => {
                operator::await_eviction(self.run, *via, node.host).await.map_err(Stuck::wrap)?;
            }
            Action::Pause => node.signal(Signal::STOP),
            Action::Clock { offset_s } => {
                self.detail = format!("{offset_s:+} s");
                self.nodes().try_for_each(|node| node.set_clock(*offset_s))?;
            }
            Action::PowerLoss => self.cut_power().await?,
            Action::FullDisk => node.disk.fill().await?,
            Action::Freeze => {
                try_join_all(self.targets.iter().map(|host| cluster.freeze(*host))).await?;
            }
            Action::FsyncError => self.strace = Some(storage::fail_fsync(node)?),
            Action::BitFlip { seed } => {
                self.kill().await?;
                self.detail = storage::flip_bit(node, &mut fastrand::Rng::with_seed(*seed)).await?;
                cluster.start(node.host)?;
            }
            Action::DiskLoss | Action::LoseAllDisks => {
                self.kill().await?;
                try_join_all(self.nodes().map(|node| node.disk.wipe())).await?;
            }
            Action::BucketOutage => {
                self.earlier_alarms = disaster::archive_alarms(self.run);
                cluster.bucket()?.kill().await?;
            }
            Action::RevokeSessions => {
                revoke_all_sessions(self.run, node.host).await.map_err(Stuck::wrap)?;
            }
            Action::StaleCopy => storage::roll_back(self.run, node).await?,
            Action::Add { .. } => {
                node.in_rotation.set(true);
                cluster.start(node.host)?;
            }
            Action::Rotate(kind) => {
                let started = Rotation::start(self.run, kind, node.host).await;
                self.rotation = Some(started.map_err(Stuck::wrap)?);
            }
            Action::Remove { via } => self.remove(*via).await?,
        }
        Ok(())
    }

    /// A copy that exits beside its original gets a second start, once the original is cut off.
    async fn copy(&self, links: &Links, spare: Host) -> Result<String> {
        let start = || storage::start_copy(self.run, self.target(), self.run.cluster.node(spare));
        let serves_beside = start().await?;
        self.damage(links).await?;
        let fate = if serves_beside {
            "serves beside it"
        } else if start().await? {
            "was refused, and took over after the cut"
        } else {
            "was refused twice"
        };
        Ok(format!("the copy on n{spare} {fate}"))
    }

    async fn bounce(&mut self) -> Result<()> {
        let (cluster, host) = (self.run.cluster, self.target().host);
        self.kill().await?;
        self.restart()?;
        if self.run.plan.is_static(host) {
            poll(PATIENCE, async || cluster.is_ready(host).await).await;
        }
        Ok(())
    }

    async fn has_effect(&self) -> bool {
        let (run, cluster, node) = (self.run, self.run.cluster, self.target());
        let probe = || cluster.ops(node.host, "/livez");
        match &self.action {
            Action::Network(_)
            | Action::BlackHole { .. }
            | Action::Narrow { .. }
            | Action::Copy { .. } => cluster.network.was_hit().await,
            Action::Greedy => self.greedy.as_ref().is_some_and(Greedy::has_filled_listener),
            Action::Freeze => self.nodes().all(Node::is_blocked),
            Action::Kill | Action::Terminate | Action::Move | Action::DiskLoss => {
                probe().await.is_err()
            }
            Action::LoseAllDisks => self.is_cluster_lost(),
            Action::BucketOutage => disaster::archive_alarms(run) > self.earlier_alarms,
            // The injection has waited for the command's success.
            Action::RevokeSessions => true,
            Action::Bounce => probe().await.is_ok(),
            Action::BackUp => !self.detail.is_empty(),
            Action::Pause => timeout(Duration::from_millis(500), probe()).await.is_err(),
            Action::Clock { offset_s } => {
                // A node with the true time would refuse this signature.
                let mut request = Request::iam("ListAccountAliases", &[]);
                request.skew_s = offset_s.signum() * 15 * 60 + offset_s / 2;
                run.send(node.host, &request).await.is_ok()
            }
            Action::PowerLoss => self.lost_unsynced_data,
            Action::FullDisk => Call::add(&run.unique("probe")).send(run, node.host).await.is_err(),
            Action::FsyncError => storage::fsync_failed(node),
            Action::StaleCopy if node.role == Role::Writer => true,
            // The node has read the altered files, and has refused or accepted them.
            Action::BitFlip { .. } | Action::StaleCopy => {
                !node.is_running() || cluster.is_ready(node.host).await
            }
            Action::Rotate(_) => {
                self.rotation.as_ref().expect("`inject` set it").has_started(run).await
            }
            Action::Add { via } => matches!(cluster.member_id(*via, node.host).await, Ok(Some(_))),
            Action::Remove { via } | Action::Evict { via } => {
                matches!(cluster.member_id(*via, node.host).await, Ok(None))
            }
        }
    }

    /// A fault that aims at the leader holds until the other writers have elected a new one.
    async fn has_moved_leader(&self) -> bool {
        let mut others = self.run.cluster.writers();
        others.retain(|host| !self.targets.contains(host));
        !self.fault.aims_at_leader() || self.run.cluster.leader_among(&others).await.is_some()
    }

    /// Tests a node that restarted from altered files, before healing wipes them.
    async fn inspect_damaged_node(&mut self) -> Result<()> {
        let (run, node) = (self.run, self.target());
        if self.fault == Fault::StaleWriter {
            let write = Request::iam("UpdateAccountPasswordPolicy", &[]);
            let has_stopped = async || {
                if node.is_running() {
                    let alarms = run.cluster.metrics(node.host, &["writ_alarms_total"]).await?;
                    ensure!(alarms > 0.0, "it has not noticed");
                    ensure!(run.send(node.host, &write).await.is_err(), "it accepts writes");
                }
                Ok(())
            };
            retry(&format!("the rolled-back n{} to stop", node.host), has_stopped).await?;
        } else if self.fault == Fault::BitFlip && node.is_running() {
            self.detail += ", accepted";
            dump(run, Function::List, node.host).await;
            run.read_divergence().await;
        } else if self.fault == Fault::BitFlip {
            self.detail += ", refused";
        }
        Ok(())
    }

    async fn heal(&mut self) -> Result<()> {
        let (cluster, node) = (self.run.cluster, self.target());
        match &self.action {
            Action::Network(_) | Action::BlackHole { .. } | Action::Narrow { .. } => {
                cluster.network.set(Links::new()).await?
            }
            Action::Freeze => drop(try_join_all(self.nodes().map(|node| node.disk.thaw())).await?),
            Action::Greedy => self.greedy = None,
            Action::Copy { spare, .. } => {
                for process in [cluster.node(*spare), node] {
                    process.stop(Signal::KILL).await?;
                    process.disk.wipe().await?;
                }
                cluster.network.set(Links::new()).await?;
                self.restart()?;
            }
            Action::Pause => node.signal(Signal::CONT),
            Action::Clock { .. } => self.nodes().try_for_each(|node| node.set_clock(0))?,
            Action::Kill | Action::Terminate | Action::PowerLoss | Action::DiskLoss => {
                self.restart()?
            }
            Action::FullDisk => {
                self.kill().await?;
                node.disk.free().await?;
                self.restart()?;
            }
            Action::FsyncError => {
                self.cut_power().await?;
                self.strace = None;
                self.restart()?;
            }
            Action::StaleCopy if node.role == Role::Replica => {
                self.run.converge_at(&[node.host]).await.map_err(Stuck::wrap)?;
                node.in_rotation.set(true);
            }
            Action::LoseAllDisks => disaster::restore(self.run).await.map_err(Stuck::wrap)?,
            Action::BucketOutage => cluster.bucket()?.restart().await?,
            // The restore starts the successor.
            Action::Remove { .. } if self.is_cluster_lost() => node.in_rotation.set(true),
            // A node that accepted a flipped bit is replaced too, because it may find it later.
            Action::BitFlip { .. } | Action::StaleCopy | Action::Remove { .. } => {
                self.kill().await?;
                node.disk.wipe().await?;
                node.in_rotation.set(true);
                node.is_watched.set(false);
                self.restart()?;
            }
            Action::Move => {
                for host in &self.targets {
                    cluster.network.relocate(*host).await?;
                }
                cluster.write_context().await?;
                self.restart()?;
            }
            Action::Bounce
            | Action::Add { .. }
            | Action::Rotate(_)
            | Action::RevokeSessions
            | Action::BackUp
            | Action::Evict { .. } => {}
        }
        Ok(())
    }

    /// Damages these links, and returns their description.
    async fn damage(&self, links: &Links) -> Result<String> {
        self.run.cluster.network.set(links.clone()).await?;
        let damage = links.values().next().expect("every shape affects a link");
        Ok(format!("{damage:?} on {}", partition::describe(links)))
    }

    /// Resets the links first, so that the writer later sends the backlog in its largest batches.
    async fn pile_up(&self, links: &Links, writer: Host, bytes: u64) -> Result<Backlog> {
        self.damage(&all(links, Damage::Reset)).await?;
        if self.fault == Fault::NarrowLarge {
            return Backlog::write_as_one(self.run, writer, LARGE_BYTES).await;
        }
        Backlog::write(self.run, writer, bytes).await.map_err(Stuck::wrap)
    }

    async fn cut_power(&mut self) -> Result<()> {
        // A machine without power cannot react to its disk's errors.
        self.nodes().for_each(|node| node.signal(Signal::STOP));
        try_join_all(self.nodes().map(|node| node.disk.cut_power())).await?;
        self.kill().await?;
        let lost = try_join_all(self.nodes().map(|node| node.disk.restore_power())).await?;
        self.lost_unsynced_data = lost.contains(&true);
        Ok(())
    }

    async fn remove(&self, via: Host) -> Result<()> {
        let (cluster, node) = (self.run.cluster, self.target());
        node.in_rotation.set(false);
        node.is_watched.set(self.fault == Fault::RemoveLiveWriter);
        let attempt = async || {
            if let Some(id) = cluster.member_id(via, node.host).await? {
                operator::remove(self.run, via, id).await?;
            }
            Ok(())
        };
        retry(&format!("the removal of n{}", node.host), attempt).await.map_err(Stuck::wrap)
    }

    fn is_cluster_lost(&self) -> bool {
        self.run.cluster.nodes.iter().all(|node| !node.is_running() && node.id().is_none())
    }

    async fn kill(&self) -> Result<()> {
        try_join_all(self.nodes().map(|node| node.stop(Signal::KILL))).await.map(drop)
    }

    fn restart(&self) -> Result<()> {
        self.targets.iter().try_for_each(|host| self.run.cluster.start(*host))
    }

    fn nodes(&self) -> impl Iterator<Item = &Node> {
        self.targets.iter().map(|host| self.run.cluster.node(*host))
    }

    fn target(&self) -> &'a Node {
        self.run.cluster.node(self.targets[0])
    }
}

/// Gives each of these links the same damage.
fn all(links: &Links, damage: Damage) -> Links {
    links.keys().map(|link| (*link, damage)).collect()
}
