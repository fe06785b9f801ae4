//! Reads every node's state after the last fault has healed.

use std::time::Duration;

use anyhow::Result;
use futures_util::future::{join_all, try_join_all};

use super::{Call, Workloads};
use crate::{
    client::{Request, sigv4::hash},
    history::{Function, Host, Value},
    run::Run,
    system::{poll, retry},
};

impl Workloads<'_> {
    pub(super) async fn read_final_state(&self) -> Result<()> {
        let run = self.run;
        // Raft may still be deciding names, so a first difference is not yet divergence.
        let agree = async || {
            let digests =
                join_all(run.plan.hosts().map(|host| dump(run, Function::FinalRead, host))).await;
            digests.iter().all(|digest| digest.is_some() && *digest == digests[0])
        };
        run.converge().await?;
        run.sync_raft().await?;
        if !agree().await {
            poll(Duration::from_secs(20), agree).await;
        }
        let send = async |call: &Call| {
            retry("a final read", async || Ok(call.send_to_all(run).await?)).await
        };
        for calls in self.final_calls.take().chunks(8) {
            try_join_all(calls.iter().map(&send)).await?;
        }
        Ok(())
    }
}

/// Reads all users, groups and policies of one node, and returns their digest.
pub(crate) async fn dump(run: &Run<'_>, f: Function, host: Host) -> Option<String> {
    let perform = async |value: &mut Value| {
        let mut marker = String::new();
        loop {
            let mut parameters = vec![
                ("MaxItems", "1000"),
                ("Filter.member.1", "User"),
                ("Filter.member.2", "Group"),
                ("Filter.member.3", "LocalManagedPolicy"),
            ];
            parameters.extend((!marker.is_empty()).then_some(("Marker", marker.as_str())));
            let request = Request::iam("GetAccountAuthorizationDetails", &parameters);
            let page = run.send(host, &request).await?;
            value.keys.extend(page.elements("UserName").into_iter().map(str::to_owned));
            let lists =
                ["UserDetailList", "GroupDetailList", "Policies"].map(|list| page.element(list));
            value.text = hash(&format!("{}{}", value.text, lists.concat()));
            marker = page.element("Marker").to_owned();
            if marker.is_empty() {
                return Ok(());
            }
        }
    };
    let (value, ()) = run.record(host, f, Value::default(), perform).await.ok()?;
    Some(value.text)
}
