//! *Standing checks* ask every node, through the whole run, about access that no call revokes.
//! They use an API key, so the node needs no other node to answer.

use std::time::Duration;

use anyhow::{Context as _, Result};
use futures_util::future::join_all;
use tokio::time::timeout;

use super::{
    Call, Workloads,
    access::{READERS, http_check},
};
use crate::{
    client::Request,
    history::{Function, Host, STANDING},
};

const PAUSE: Duration = Duration::from_millis(250);

impl Workloads<'_> {
    /// Grants the access. The nodes must converge before the first check.
    pub(super) async fn prepare_standing(&mut self, api_key: &str) -> Result<()> {
        Call::add(STANDING).send(self.run, 1).await?;
        let join =
            Request::iam("AddUserToGroup", &[("GroupName", READERS), ("UserName", STANDING)]);
        Call::new(Function::Grant, STANDING, join).send(self.run, 1).await?;
        let mut check = http_check(STANDING);
        check.api_key = Some(api_key.to_owned());
        self.standing = Some(Call::new(Function::Check, STANDING, check));
        Ok(())
    }

    /// Runs one client for each node until `stop`, so that a paused node blocks only its own.
    pub(super) async fn keep_checking(&self) {
        join_all(self.run.plan.hosts().map(async |host| {
            let mut stopped = self.stopped.subscribe();
            loop {
                let _ = self.check_standing(host).await;
                if timeout(PAUSE, stopped.wait_for(|stopped| *stopped)).await.is_ok() {
                    return;
                }
            }
        }))
        .await;
    }

    pub(crate) async fn check_standing(&self, host: Host) -> Result<()> {
        self.standing.as_ref().context("the binary is too old")?.send(self.run, host).await?;
        Ok(())
    }
}
