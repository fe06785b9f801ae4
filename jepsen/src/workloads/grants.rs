//! Grants that end by themselves. Each user also obtains a role session through its grant.
//!
//! The fault schedule drives this workload, so that grants that every node has honoured end while
//! each fault holds.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use futures_util::future::{join_all, try_join_all};
use serde_json::json;
use tokio::time::{Instant, sleep_until};

use super::{
    Call, Workloads,
    access::{ACTION, http_check},
    offboarding::{OPS, assume_role},
};
use crate::{
    client::{Failure, Request},
    cluster::ACCOUNT,
    history::{Function, Host, Value},
    system::retry,
};

/// The name of the group and of the managed policy that allow [`ACTION`] and `sts:AssumeRole`.
const ON_CALL: &str = "on-call";
/// The duration of a grant or an extension, unless the machine is too slow for that.
const SHORTEST: Duration = Duration::from_secs(2);
const LONGEST: Duration = Duration::from_secs(16);
/// A grant must have this much time left for the injection of a fault.
const LEAD: Duration = Duration::from_millis(700);
/// Covers the rounding of a grant's end in the history.
const ROUNDING: Duration = Duration::from_millis(5);

pub(crate) struct TimedGrant {
    user: String,
    /// The flag of `writ grant` that names the group or the policy.
    access: String,
    end: Instant,
    awaits_extension: bool,
    /// A check of the user, and a call with its role session.
    probes: Vec<Call>,
}

impl Workloads<'_> {
    pub(super) async fn prepare_grants(&self) -> Result<()> {
        let actions = [ACTION, "sts:AssumeRole"];
        let statement = json!({"Effect": "Allow", "Action": actions, "Resource": "*"});
        let document = json!({"Version": "2012-10-17", "Statement": [statement]}).to_string();
        let (group, name) = (("GroupName", ON_CALL), ("PolicyName", ON_CALL));
        for request in [
            Request::iam("CreateGroup", &[group]),
            Request::iam("PutGroupPolicy", &[group, name, ("PolicyDocument", &document)]),
            Request::iam("CreatePolicy", &[name, ("PolicyDocument", &document)]),
        ] {
            self.run.send(1, &request).await?;
        }
        Ok(())
    }

    /// Grants a membership and an attachment that every node honours, and that end soon.
    pub(crate) async fn start_grants(&self) -> Result<Vec<TimedGrant>> {
        if !self.run.plan.has_grants {
            return Ok(Vec::new());
        }
        let policy = format!("--policy=arn:aws:iam::{ACCOUNT}:policy/{ON_CALL}");
        let accesses = [format!("--group={ON_CALL}"), policy];
        let mut next = SHORTEST;
        let attempt = async || {
            let duration = next;
            next = LONGEST.min(duration * 2);
            let grants = accesses.iter().map(|access| self.start_grant(access, duration));
            let mut grants = join_all(grants).await.into_iter().collect::<Result<Vec<_>>>()?;
            let is_early = |grant: &TimedGrant| Instant::now() + LEAD < grant.end;
            ensure!(grants.iter().all(is_early), "a grant would end before the fault");
            grants[fastrand::usize(..accesses.len())].awaits_extension = true;
            Ok(grants)
        };
        retry("grants that every node honours", attempt).await
    }

    /// Extends one grant at one of the `writers`, and probes the `hosts` after each end.
    pub(crate) async fn outlast_grants(
        &self,
        grants: &mut [TimedGrant],
        writers: &[Host],
        hosts: &[Host],
    ) {
        join_all(grants.iter_mut().map(async |grant| {
            let first_end = grant.end;
            if std::mem::take(&mut grant.awaits_extension)
                && let Some(writer) = fastrand::choice(writers)
            {
                // A writer refuses an extension that would shorten the grant.
                let left = first_end.saturating_duration_since(Instant::now());
                let duration = SHORTEST.max(Duration::from_secs(left.as_secs() + 1));
                let end = self.set_end(Function::Extend, grant, *writer, duration).await;
                // A writer's wrong clock must not hold up the step.
                grant.end = end.unwrap_or(first_end).min(Instant::now() + duration).max(first_end);
            }
            let ends = [first_end].into_iter().chain((grant.end > first_end).then_some(grant.end));
            for end in ends {
                sleep_until(end + ROUNDING).await;
                self.probe(grant, hosts).await;
            }
        }))
        .await;
    }

    /// Runs the workload once without a fault.
    pub(super) async fn finish_grants(&self) -> Result<()> {
        let (cluster, mut grants) = (self.run.cluster, self.start_grants().await?);
        self.outlast_grants(&mut grants, &cluster.writers(), &cluster.hosts()).await;
        Ok(())
    }

    async fn start_grant(&self, access: &str, duration: Duration) -> Result<TimedGrant> {
        let (run, writer) = (self.run, self.any_writer());
        let user = Call::add(&run.unique("timed")).send(run, writer).await?.key;
        let create = Request::iam("CreateAccessKey", &[("UserName", &user)]);
        let key = run.send(writer, &create).await?.access_key();
        let (access, end) = (access.to_owned(), Instant::now());
        let mut grant =
            TimedGrant { user, access, end, awaits_extension: false, probes: Vec::new() };
        grant.end = self.set_end(Function::GrantFor, &grant, writer, duration).await?;
        // The writer may not have noticed yet that its clock was set right.
        ensure!(grant.end < Instant::now() + duration + LEAD, "the grant ends too late");

        let session = run.send(writer, &assume_role(OPS).signed_with(&key)).await?.access_key();
        let mut check = http_check(&grant.user);
        check.api_key.clone_from(&self.api_key);
        let list = Request::iam("ListAccountAliases", &[]).signed_with(&session);
        grant.probes = vec![
            Call::new(Function::Check, &grant.user, check),
            Call::new(Function::UseSession, &grant.user, list),
        ];
        run.converge().await?;
        // These calls fill the caches that the end must invalidate.
        let answers = try_join_all(grant.probes.iter().map(|call| call.send_to_all(run))).await?;
        ensure!(answers.iter().flatten().all(|done| done.is_true), "a node denied the access");
        Ok(grant)
    }

    /// Runs `writ grant` or `writ grant extend`, and returns the end that the writer reports.
    async fn set_end(
        &self,
        f: Function,
        grant: &TimedGrant,
        writer: Host,
        duration: Duration,
    ) -> Result<Instant, Failure> {
        let (run, seconds) = (self.run, format!("--for={}s", duration.as_secs()));
        let mut arguments = vec!["grant"];
        arguments.extend((f == Function::Extend).then_some("extend"));
        arguments.extend(["--user", &grant.user, &grant.access, &seconds, "--reason=jepsen"]);
        let command = async || {
            let reply = run.cluster.change(writer, &arguments).await?;
            reply["ends_ms"].as_u64().context("no field `ends_ms`")
        };
        let perform = async |value: &mut Value| {
            let ends_ms = command().await.map_err(Failure::indeterminate)?;
            let recorder = run.recorder.borrow();
            value.ends_ms = recorder.since_start_ms(ends_ms);
            Ok(Instant::from_std(recorder.start) + Duration::from_millis(value.ends_ms))
        };
        let duration_ms = duration.as_millis() as u64;
        let value = Value { key: grant.user.clone(), duration_ms, ..Value::default() };
        Ok(Box::pin(run.record(writer, f, value, perform)).await?.1)
    }

    /// The history records each failure.
    async fn probe(&self, grant: &TimedGrant, hosts: &[Host]) {
        let at = |host: Host| grant.probes.iter().map(move |call| call.send(self.run, host));
        join_all(hosts.iter().copied().flat_map(at)).await;
    }
}
