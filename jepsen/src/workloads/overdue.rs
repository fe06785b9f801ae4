//! Revocations without a wait. Each writer makes one as a fault begins, and clients keep checking
//! at each node that still allows. The replies show the age that a lagging node reports.

use std::time::Duration;

use anyhow::Result;
use futures_util::future::{join_all, try_join_all};

use super::{Call, Progress, Workloads, access::http_check};
use crate::{
    history::{Function, Host},
    system::retry,
};

const PAUSE: Duration = Duration::from_secs(1);

pub(super) struct Overdue {
    writer: Host,
    revoke: Call,
    check: Call,
}

impl Workloads<'_> {
    /// The checks use the API key of the standing checks, so a node needs no other node to answer.
    pub(super) async fn create_overdue(&self) -> Result<Vec<Overdue>> {
        let Some(standing) = &self.standing else { return Ok(Vec::new()) };
        let create = async |writer| {
            let (user, revoke) =
                retry("a grant", async || self.add_member("overdue").await).await?;
            let mut request = http_check(&user);
            request.api_key.clone_from(&standing.request.api_key);
            Ok(Overdue { writer, revoke, check: Call::new(Function::Check, &user, request) })
        };
        try_join_all(self.run.cluster.writers().into_iter().map(create)).await
    }

    pub(super) async fn overdue_round(&self, overdue: &Overdue, progress: &Progress) -> Result<()> {
        overdue.revoke.send(self.run, overdue.writer).await?;
        join_all(self.run.plan.hosts().map(async |host| {
            while !overdue.check.send(self.run, host).await.is_ok_and(|done| !done.is_true)
                && progress.continues_after(PAUSE).await
            {}
        }))
        .await;
        Ok(())
    }
}
