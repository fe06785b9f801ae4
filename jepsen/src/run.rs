//! The phases of a run: form a cluster, apply load and faults, heal, and read the final state.

use std::{
    cell::{Cell, RefCell},
    fmt,
    ops::RangeInclusive,
};

use anyhow::{Result, ensure};
use futures_util::future::try_join_all;
use serde::{Deserialize, Serialize};

use crate::{
    client::{Failure, Reply, Request},
    cluster::Cluster,
    history::{Fault, Function, Host, Recorder, Status, Value, name},
    nemeses, readiness, resources,
    sandbox::Job,
    stalls,
    system::retry,
    workloads::Workloads,
};

/// The parameters of a run, saved as `plan.json`.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Plan {
    pub(crate) scenario: String,
    pub(crate) version: String,
    pub(crate) writers: Host,
    pub(crate) replicas: Host,
    pub(crate) time_s: u64,
    pub(crate) rate: u32,
    pub(crate) seed: u64,
    pub(crate) namespaces: bool,
    /// The faults that must take effect.
    pub(crate) faults: std::collections::BTreeSet<Fault>,
    pub(crate) freshness: Freshness,
    /// Whether the binary has `writ grant`. Earlier releases do not.
    #[serde(default)]
    pub(crate) has_grants: bool,
    /// Whether the binary has `writ watch`, and with it the change feed.
    #[serde(default)]
    pub(crate) has_feed: bool,
    /// Whether the scenario has the workload of ordinary work.
    #[serde(default)]
    pub(crate) has_work: bool,
    /// Whether the scenario has the workload of removals without a token.
    #[serde(default)]
    pub(crate) has_removals: bool,
    /// Whether an operator decides on conflicts.
    #[serde(default)]
    pub(crate) has_decisions: bool,
    /// Whether those two workloads avoid the races that they test.
    #[serde(default)]
    pub(crate) is_control: bool,
    /// Whether clients test each prefix's consistency model on registers.
    #[serde(default)]
    pub(crate) has_models: bool,
    /// Whether clients make standing checks. They do if the binary has `writ profile`.
    #[serde(default)]
    pub(crate) has_standing_checks: bool,
    #[serde(default)]
    pub(crate) trade_off: Option<TradeOff>,
}

/// An operator's choice between fresh answers and available ones.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum TradeOff {
    /// Every node needs a majority of the writers
    Deadline,
    /// Writers always serve, and a replica needs one of them
    Default,
    /// Like the default, but the last replica serves without a writer
    Static,
}

/// The setting that stops a cut-off replica from answering.
#[derive(Clone, Copy, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[expect(clippy::enum_variant_names, reason = "a history shows each name with its unit")]
pub(crate) enum Freshness {
    LeaseMs(u32),
    MaxStalenessMs(u32),
    /// The profile gives every replica this lease.
    ProfileLeaseMs(u32),
}

impl Freshness {
    /// The lease of a cluster without any setting.
    pub(crate) const DEFAULT: Self = Self::ProfileLeaseMs(5000);

    pub(crate) fn limit_ms(self) -> u64 {
        let (Self::LeaseMs(ms) | Self::MaxStalenessMs(ms) | Self::ProfileLeaseMs(ms)) = self;
        ms.into()
    }
}

impl Default for Freshness {
    fn default() -> Self {
        Self::DEFAULT
    }
}

impl Plan {
    /// The permanent hosts. The writers come first.
    pub(crate) fn hosts(&self) -> RangeInclusive<Host> {
        1..=self.writers.saturating_add(self.replicas)
    }

    /// The first spare host is a writer too.
    pub(crate) fn is_writer(&self, host: Host) -> bool {
        host <= self.writers || host - 1 == *self.hosts().end()
    }

    /// Such a scenario has its own schedule, clients and checker.
    pub(crate) fn has_archive(&self) -> bool {
        self.faults.contains(&Fault::LoseAllDisks)
    }

    pub(crate) fn freezes_disks(&self) -> bool {
        self.faults.iter().any(|fault| fault.freezes_disk())
    }

    pub(crate) fn is_static(&self, host: Host) -> bool {
        self.trade_off == Some(TradeOff::Static) && host == *self.hosts().end()
    }

    /// The time for which a node may serve without enough writers, if a fault can outlast it.
    pub(crate) fn limit_ms(&self, host: Host) -> Option<u64> {
        let is_bound = !self.is_writer(host) || self.trade_off == Some(TradeOff::Deadline);
        (is_bound && !self.is_static(host)).then(|| self.freshness.limit_ms())
    }
}

impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { version, writers, replicas, seed, .. } = self;
        let network = if self.namespaces { "network namespaces" } else { "loopback with a proxy" };
        write!(f, "{version}, {writers} writers, {replicas} replicas, {network}, seed {seed}")?;
        self.trade_off.map_or(Ok(()), |choice| write!(f, ", trade-off {}", name(choice)))
    }
}

/// The state that workloads and nemeses share. They all run on one thread.
pub(crate) struct Run<'a> {
    pub(crate) plan: &'a Plan,
    pub(crate) cluster: &'a Cluster<'a>,
    pub(crate) recorder: RefCell<Recorder>,
    serial: Cell<u64>,
}

pub(crate) async fn run(job: &Job, cluster: &Cluster<'_>) -> Result<()> {
    cluster.form().await?;
    let recorder = Recorder::create(&job.out, &job.plan)?.into();
    let run = Run { plan: &job.plan, cluster, recorder, serial: Cell::new(0) };
    fastrand::seed(!job.plan.seed);
    tokio::select! {
        never = stalls::record(&run.recorder) => match never {},
        never = stalls::record_overloads(&run.recorder) => match never {},
        never = readiness::record(&run) => match never {},
        never = resources::record(&run) => match never {},
        outcome = Box::pin(run_to_end(&run)) => outcome,
    }
}

async fn apply_load_and_faults(run: &Run<'_>) -> Result<()> {
    let workloads = Workloads::prepare(run).await?;
    let faults = async {
        let outcome = nemeses::run(run, &workloads).await;
        workloads.stop();
        outcome
    };
    let ((), outcome) = tokio::join!(workloads.drive(), faults);
    outcome?;
    workloads.finish().await.map_err(Stuck::wrap)
}

async fn run_to_end(run: &Run<'_>) -> Result<()> {
    let outcome = if run.plan.has_archive() {
        Box::pin(nemeses::disaster::run(run)).await
    } else {
        Box::pin(apply_load_and_faults(run)).await
    };
    run.read_divergence().await;
    let mut recorder = run.recorder.borrow_mut();
    match outcome {
        Ok(()) => recorder.nemesis(Function::Finish, Value::default()),
        Err(error) => {
            let Stuck(text) = error.downcast()?;
            recorder.nemesis(Function::Stuck, Value { text, ..Value::default() });
        }
    }
    Ok(recorder.flush()?)
}

/// A failure of the cluster, which is a finding. Any other error is a failure of the harness.
#[derive(Debug)]
pub(crate) struct Stuck(String);

impl Stuck {
    pub(crate) fn wrap(error: anyhow::Error) -> anyhow::Error {
        anyhow::Error::msg(Self(format!("{error:#}")))
    }
}

impl fmt::Display for Stuck {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl Run<'_> {
    /// Returns a number that is unique in this run.
    pub(crate) fn serial(&self) -> u64 {
        self.serial.replace(self.serial.get() + 1)
    }

    pub(crate) fn unique(&self, stem: &str) -> String {
        format!("{stem}-{}", self.serial())
    }

    /// Records `perform` as one operation. It stores its results in the value.
    pub(crate) async fn record<T>(
        &self,
        host: Host,
        f: Function,
        value: Value,
        perform: impl AsyncFnOnce(&mut Value) -> Result<T, Failure>,
    ) -> Result<(Value, T), Failure> {
        let mut event = self.recorder.borrow_mut().invoke(host, f, value);
        let outcome = perform(&mut event.value).await;
        event.status = outcome.as_ref().map_or_else(|failure| failure.status, |_| Status::Ok);
        event.error = outcome.as_ref().err().map(Failure::to_string);
        self.record_rejoins();
        let value = self.recorder.borrow_mut().complete(event);
        Ok((value, outcome?))
    }

    /// INVARIANT: in the history, a replica's restart precedes every reply of its new process.
    fn record_rejoins(&self) {
        let nodes = self.cluster.rejoined.take();
        if !nodes.is_empty() {
            self.recorder
                .borrow_mut()
                .nemesis(Function::Rejoin, Value { nodes, ..Value::default() });
        }
    }

    /// Sends a request that is not part of the history, and requires a success.
    pub(crate) async fn send(&self, host: Host, request: &Request) -> Result<Reply, Failure> {
        let reply = self.cluster.send(host, request).await?;
        reply.success()?;
        Ok(reply)
    }

    /// Waits until every node has the writes that the writers have at this moment.
    pub(crate) async fn converge(&self) -> Result<()> {
        self.converge_at(&self.cluster.hosts()).await
    }

    pub(crate) async fn converge_at(&self, hosts: &[Host]) -> Result<()> {
        let read = async |host: Host, token: &str| {
            let mut request = Request::iam("ListAccountAliases", &[]);
            token.clone_into(&mut request.token);
            let attempt = async || Ok(self.send(host, &request).await?.token());
            retry(&format!("n{host} to catch up"), attempt).await.map_err(Failure::indeterminate)
        };
        let perform = async |_: &mut Value| {
            let writers = self.cluster.writers().into_iter();
            let tokens = try_join_all(writers.map(|host| read(host, ""))).await?.join(",");
            try_join_all(hosts.iter().map(|host| read(*host, &tokens))).await
        };
        self.record(0, Function::Converge, Value::default(), perform).await?;
        Ok(())
    }

    /// Records each node's own digest comparison. Automatic repair would otherwise hide a
    /// divergence from the final reads.
    pub(crate) async fn read_divergence(&self) {
        for host in self.plan.hosts() {
            let perform = async |value: &mut Value| {
                let names = ["writ_replication_diverged", "writ_state_mended_slots"];
                value.result = Some(self.cluster.metrics(host, &names).await? > 0.0);
                Ok(())
            };
            let _ = self.record(host, Function::Diverged, Value::default(), perform).await;
        }
    }

    /// Commits a Raft entry and waits until every node in rotation has applied it.
    pub(crate) async fn sync_raft(&self) -> Result<()> {
        let alias = self.unique("barrier");
        let set = Request::iam("CreateAccountAlias", &[("AccountAlias", &alias)]);
        retry("a Raft commit", async || Ok(self.send(self.cluster.writers()[0], &set).await?))
            .await?;
        for host in self.cluster.hosts() {
            let applied = async || {
                let reply = self.send(host, &Request::iam("ListAccountAliases", &[])).await?;
                ensure!(reply.element("member") == alias, "it shows an older alias");
                Ok(())
            };
            retry(&format!("n{host} to apply a Raft entry"), applied).await?;
        }
        Ok(())
    }
}
