//! Runs the workloads that use new entities in each step of the fault schedule. They last from the
//! step's first fault until the cluster has recovered.

use std::time::Duration;

use anyhow::Result;
use futures_util::future::join_all;
use tokio::{sync::watch, time::timeout};

use super::{
    Workloads, access::Escalation, decisions::Incident, overdue::Overdue, removals::Subject,
    work::Shift,
};

#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Phase {
    #[default]
    Injecting,
    Holding,
    Healing,
    Recovered,
}

/// The phase of one step. The nemesis sets it, and the clients follow it.
#[derive(Default)]
pub(crate) struct Progress(watch::Sender<Phase>);

impl Progress {
    pub(crate) fn enter(&self, phase: Phase) {
        self.0.send_replace(phase);
    }

    pub(super) fn phase(&self) -> Phase {
        *self.0.borrow()
    }

    /// Waits for `pause`. Returns false as soon as the cluster has recovered.
    pub(super) async fn continues_after(&self, pause: Duration) -> bool {
        timeout(pause, self.reach(Phase::Recovered)).await.is_err()
    }

    async fn reach(&self, phase: Phase) {
        let _ = self.0.subscribe().wait_for(|current| *current >= phase).await;
    }
}

/// The entities of one step. Every node has them before the fault.
#[derive(Default)]
pub(crate) struct Cast {
    overdue: Vec<Overdue>,
    shift: Option<Shift>,
    escalations: Vec<Escalation>,
    subjects: Vec<Subject>,
    incidents: Vec<Incident>,
}

impl Workloads<'_> {
    pub(crate) async fn create_cast(&self) -> Result<Cast> {
        let (plan, mut cast) = (self.run.plan, Cast::default());
        // The nemesis waits for convergence before each fault, so these need no wait of their own.
        cast.overdue = self.create_overdue().await?;
        if plan.has_work {
            cast.shift = Some(self.start_shift().await?);
            cast.escalations = self.create_escalations().await?;
        }
        if plan.has_removals {
            cast.subjects = self.create_subjects().await?;
        }
        if plan.has_decisions {
            cast.incidents = self.create_incidents().await?;
        }
        if plan.has_work || plan.has_removals || plan.has_decisions {
            self.run.converge().await?;
        }
        Ok(cast)
    }

    /// Returns once the cluster has recovered and each client has completed its round.
    pub(crate) async fn accompany(&self, cast: &Cast, progress: &Progress) {
        progress.reach(Phase::Holding).await;
        // A round ends at its first failure, which the history has recorded.
        tokio::join!(
            self.session_rounds_on_every_path(),
            join_all(cast.overdue.iter().map(|overdue| self.overdue_round(overdue, progress))),
            join_all(cast.shift.iter().map(|shift| self.work(shift, progress))),
            join_all(cast.escalations.iter().map(|escalation| self.escalate(escalation))),
            join_all(cast.subjects.iter().map(|subject| self.removal_round(subject, progress))),
            join_all(cast.incidents.iter().map(|incident| self.play(incident, progress))),
        );
    }

    /// Reads the results of the step's work.
    pub(crate) async fn review(&self, cast: Cast) -> Result<()> {
        if !cast.incidents.is_empty() {
            self.close_incidents(&cast.incidents).await?;
        }
        let Some(shift) = cast.shift else { return Ok(()) };
        self.run.converge().await?;
        self.inspect(shift).await
    }
}
