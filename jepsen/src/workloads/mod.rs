//! The clients. Each workload repeats a short *round* of calls, and judges none of the replies.

mod access;
mod archive;
mod call;
mod decisions;
mod feed;
mod final_reads;
mod grants;
mod models;
mod offboarding;
mod overdue;
mod register;
mod removals;
mod standing;
mod step;
mod users;
mod work;

use std::{
    cell::{Cell, RefCell},
    collections::VecDeque,
    rc::Rc,
    time::Duration,
};

use anyhow::Result;
use futures_util::future::join_all;
use tokio::{
    sync::{Mutex, watch},
    time::{Instant, sleep_until},
};

use self::{
    access::Grant, feed::Consumer, models::Model, offboarding::Credential, register::Register,
};
pub(crate) use self::{
    archive::{ArchiveClients, revoke_all_sessions},
    call::Call,
    final_reads::dump,
    grants::TimedGrant,
    offboarding::{Leaver, create_role},
    step::{Phase, Progress},
};
use crate::{client::sigv4::AccessKey, history::Host, run::Run, stalls, system::retry};

#[derive(Clone, Copy, Debug)]
enum Workload {
    Local,
    Wait,
    Session,
    Revocation,
    Race,
    Name,
    Register,
    Model(Model),
}

/// Each workload, with its rounds per 1,000 operations and its number of concurrent clients.
const MIX: [(Workload, u32, usize); 7] = [
    (Workload::Local, 160, 60),
    (Workload::Wait, 18, 32),
    (Workload::Session, 10, 32),
    (Workload::Revocation, 10, 16),
    (Workload::Race, 16, 16),
    (Workload::Name, 5, 8),
    (Workload::Register, 10, 3),
];
/// A workload that was blocked makes up for at most this much lost time.
const BURST: Duration = Duration::from_millis(200);
/// A client that gets the CPU later than this skips its round, so a starved harness sheds load.
const LATENESS_MAX: Duration = Duration::from_millis(400);

pub(crate) struct Workloads<'a> {
    run: &'a Run<'a>,
    stopped: watch::Sender<bool>,
    /// Whether the binary serves `/v1/check` and `/v1/wait`. Release 0.1.0 does not.
    has_check_api: bool,
    /// Authenticates checks.
    api_key: Option<String>,
    standing: Option<Call>,
    last_added: RefCell<String>,
    last_awaited: RefCell<String>,
    last_revoked: RefCell<Option<Call>>,
    revocable: RefCell<VecDeque<Grant>>,
    raceable: RefCell<VecDeque<Grant>>,
    register: Mutex<Option<Rc<Register>>>,
    accomplice: AccessKey,
    /// The tokens that leavers obtained, oldest first.
    join_tokens: RefCell<Vec<Credential<String>>>,
    consumers: Vec<Consumer>,
    /// The calls to send to every node at the end.
    final_calls: RefCell<Vec<Call>>,
}

impl<'a> Workloads<'a> {
    pub(crate) async fn prepare(run: &'a Run<'a>) -> Result<Self> {
        let mut workloads = Self {
            run,
            stopped: watch::Sender::new(false),
            has_check_api: false,
            api_key: None,
            standing: None,
            last_added: "absent".to_owned().into(),
            last_awaited: "absent".to_owned().into(),
            last_revoked: RefCell::default(),
            revocable: RefCell::default(),
            raceable: RefCell::default(),
            register: Mutex::default(),
            accomplice: AccessKey::default(),
            join_tokens: RefCell::default(),
            consumers: Vec::new(),
            final_calls: RefCell::default(),
        };
        workloads.prepare_offboarding().await?;
        workloads.prepare_grants().await?;
        if run.plan.has_work {
            workloads.prepare_colleagues().await?;
        }
        workloads.prepare_access().await?;
        if run.plan.has_feed {
            workloads.prepare_feed().await?;
        }
        workloads.first_revocations().await?;
        Ok(workloads)
    }

    /// Runs all clients until `stop`, and lets them complete their rounds.
    pub(crate) async fn drive(&self) {
        let rounds = join_all(self.mix().map(async |(workload, rounds, clients)| {
            let period = Duration::from_secs(1000) / (rounds * self.run.plan.rate);
            let next = Cell::new(Instant::now());
            join_all((0..clients).map(|client| self.client(workload, client, period, &next))).await
        }));
        tokio::join!(rounds, self.consume(), self.keep_checking());
    }

    pub(crate) fn stop(&self) {
        self.stopped.send_replace(true);
    }

    /// Requires that every workload works in the healed cluster, then reads the final state.
    pub(crate) async fn finish(&self) -> Result<()> {
        for (workload, ..) in self.mix() {
            let goal = format!("a round of the {workload:?} workload");
            retry(&goal, async || self.round(workload, 0).await).await?;
        }
        self.finish_offboarding().await?;
        if self.run.plan.faults.is_empty() {
            self.finish_grants().await?;
        }
        self.read_final_state().await?;
        if self.run.plan.has_work {
            self.list_conflicts().await?;
        }
        self.drain_feed().await?;
        self.try_joins().await;
        Ok(())
    }

    /// Each model has a client of its own, so that a blocked wait stops no other model.
    fn mix(&self) -> impl Iterator<Item = (Workload, u32, usize)> {
        let models = Model::ALL.into_iter().filter(|_| self.run.plan.has_models);
        MIX.into_iter().chain(models.map(|model| (Workload::Model(model), model.rounds(), 1)))
    }

    async fn client(
        &self,
        workload: Workload,
        client: usize,
        period: Duration,
        next: &Cell<Instant>,
    ) {
        let mut stopped = self.stopped.subscribe();
        loop {
            let turn = next.get().max(Instant::now() - BURST);
            next.set(turn + period);
            tokio::select! {
                biased;
                _ = stopped.wait_for(|stopped| *stopped) => return,
                () = sleep_until(turn) => {}
            }
            if stalls::lateness(turn).await > LATENESS_MAX {
                continue;
            }
            // A round ends at its first failure, which the history has recorded.
            let _ = Box::pin(self.round(workload, client)).await;
        }
    }

    async fn round(&self, workload: Workload, client: usize) -> Result<()> {
        let nodes = &self.run.cluster.nodes;
        match workload {
            // These clients stay with one node, so that a paused node cannot block them all.
            Workload::Local => self.local_round(nodes[client % nodes.len()].host).await,
            Workload::Wait => self.wait_round().await,
            Workload::Session => self.session_round(self.any_writer(), self.any_writer()).await,
            Workload::Revocation => self.revocation_round().await,
            Workload::Race => self.race_round().await,
            Workload::Name => self.name_round().await,
            Workload::Register => self.register_round().await,
            Workload::Model(model) => self.model_round(model).await,
        }
    }

    fn any_host(&self) -> Host {
        fastrand::choice(self.run.cluster.hosts()).expect("a fault withdraws one node at most")
    }

    fn any_writer(&self) -> Host {
        self.two_writers().0
    }

    fn two_writers(&self) -> (Host, Host) {
        let mut writers = self.run.cluster.writers();
        fastrand::shuffle(&mut writers);
        (writers[0], writers[1])
    }
}
