//! Ordinary work. At every writer, two administrators set up services and rotate their keys, and
//! make harmless changes to each other. Meanwhile clients use the credentials at every node.
//!
//! **Invariants.** Every order of the calls authorizes each of them. No two concurrent calls write
//! the same item: an item has one [`Worker`], which sends its last token and stops at a failure.
//! The name of each entity starts with [`STEM`].

mod colleague;
mod team;
mod worker;

use std::time::Duration;

use anyhow::Result;
use futures_util::future::{join_all, try_join_all};

use self::{
    team::Team,
    worker::{Credential, Ledger, Worker},
};
use super::{
    Call, Workloads,
    access::{policy, policy_arn},
    offboarding::{assume_role, trust_policy},
    step::{Phase, Progress},
};
use crate::{
    client::{Failure, Request},
    history::{Function, Host, Value},
    system::retry,
};

const STEM: &str = "work-";
/// The action with which a client tries a credential.
const PROBE: &str = "ListAccountAliases";

/// The work of one step.
pub(super) struct Shift {
    team: Team,
    /// In a control run, the colleagues change this idle team instead.
    bystanders: Option<Team>,
    ledger: Ledger,
}

impl Workloads<'_> {
    /// Creates a team whose credentials every node has been asked to accept.
    pub(super) async fn start_shift(&self) -> Result<Shift> {
        let (run, ledger) = (self.run, Ledger::default());
        let create = async || {
            retry("a team", async || Ok(Team::create(run, self.any_writer(), &ledger).await?)).await
        };
        let team = create().await?;
        let bystanders = if run.plan.is_control { Some(create().await?) } else { None };
        run.converge().await?;
        for credential in [&team.user, &team.session] {
            let probe = credential.try_as(Function::Probe);
            retry("a use of a credential", async || Ok(probe.send_to_all(run).await?)).await?;
        }
        Ok(Shift { team, bystanders, ledger })
    }

    pub(super) async fn work(&self, shift: &Shift, progress: &Progress) {
        let (writers, hosts) = (self.run.cluster.writers(), self.run.cluster.hosts());
        let change = async |host: &Host| {
            let worker = Worker::new(self.run, *host, &shift.ledger, &shift.team.created);
            let (target, pause) =
                (shift.bystanders.as_ref().unwrap_or(&shift.team), self.pause(10, &writers));
            colleague::change(worker, &shift.team, target, progress, pause).await
        };
        tokio::join!(
            join_all(writers.iter().map(|host| self.set_up_services(shift, *host, progress))),
            join_all(writers.iter().map(change)),
            join_all(hosts.iter().map(|host| self.use_credentials(shift, *host, progress))),
        );
    }

    /// Tries each credential at every node, and reads each other item at one. The nodes must have
    /// converged.
    pub(super) async fn inspect(&self, shift: Shift) -> Result<()> {
        let hosts = self.run.cluster.hosts();
        let mut reads: Vec<(Call, Host)> =
            shift.ledger.reads.take().into_values().map(|read| (read, self.any_host())).collect();
        for credential in shift.ledger.credentials.take() {
            reads.extend(hosts.iter().map(|host| (credential.try_as(Function::Inspect), *host)));
        }
        let send = async |(read, host): &(Call, Host)| {
            retry("an inspection", async || Ok(read.send(self.run, *host).await?)).await
        };
        for reads in reads.chunks(32) {
            try_join_all(reads.iter().map(&send)).await?;
        }
        Ok(())
    }

    /// Records each node's open conflicts on the entities of this workload.
    pub(super) async fn list_conflicts(&self) -> Result<()> {
        let run = self.run;
        let list = async |host: Host| {
            let perform = async |value: &mut Value| {
                let listed = run.cluster.operate(host, &["conflicts", "list", "-o", "json"]).await;
                let ConflictList { conflicts } =
                    serde_json::from_str(&listed.map_err(Failure::indeterminate)?)
                        .map_err(Failure::indeterminate)?;
                let own = conflicts.iter().filter(|it| it.to_string().contains(STEM));
                value.keys = own.map(describe).collect();
                Ok(())
            };
            Ok(run.record(host, Function::FinalConflicts, Value::default(), perform).await?)
        };
        let lists =
            run.plan.hosts().map(|host| retry("the conflicts", async move || list(host).await));
        try_join_all(lists).await.map(drop)
    }

    async fn set_up_services(&self, shift: &Shift, host: Host, progress: &Progress) {
        let (team, pause) = (&shift.team, self.pause(70, &self.run.cluster.writers()));
        let set_up = async |author: &Credential, next: Host| {
            let worker = Worker::new(self.run, host, &shift.ledger, &team.created);
            let _ = Box::pin(set_up_service(worker, author, next)).await;
        };
        // The first two services need no other writer, so no partition holds them up.
        tokio::join!(set_up(&team.user, host), set_up(&team.session, host));
        while progress.continues_after(pause).await {
            let author = if fastrand::bool() { &team.user } else { &team.session };
            set_up(author, if fastrand::bool() { host } else { self.any_writer() }).await;
        }
    }

    /// A wrong refusal is most likely during the heal, and may be short.
    async fn use_credentials(&self, shift: &Shift, host: Host, progress: &Progress) {
        let hosts = self.run.cluster.hosts();
        let pause = || self.pause(if progress.phase() == Phase::Healing { 1 } else { 5 }, &hosts);
        while progress.continues_after(pause()).await {
            let credential = fastrand::choice(shift.ledger.credentials.borrow().iter()).cloned();
            if let Some(credential) = credential {
                let _ = credential.try_as(Function::Probe).send(self.run, host).await;
            }
        }
    }

    /// The pause with which one client per host together start a round for every `operations`
    /// operations of the run's rate.
    fn pause(&self, operations: u32, hosts: &[Host]) -> Duration {
        Duration::from_secs(hosts.len() as u64) * operations / self.run.plan.rate
    }
}

/// Creates a user with a policy, a key and a role. Then rotates the key at the writer `next`,
/// where the user assumes the role.
async fn set_up_service(
    mut worker: Worker<'_>,
    author: &Credential,
    next: Host,
) -> Result<(), Failure> {
    let name = worker.run.unique(&format!("{STEM}service"));
    let (user, role) = (("UserName", name.as_str()), ("RoleName", name.as_str()));
    let (allow, arn) = (policy("Allow", &format!("iam:{PROBE}")), policy_arn(&name));
    let (named, arn) = (("PolicyName", name.as_str()), ("PolicyArn", arn.as_str()));
    let (document, trust) =
        (("PolicyDocument", allow.as_str()), trust_policy(&format!("user/{name}")));

    worker.add_user(author, &name).await?;
    for (action, parameters, read, selector) in [
        ("CreatePolicy", &[named, document][..], "GetPolicy", arn),
        ("AttachUserPolicy", &[user, arn], "ListAttachedUserPolicies", user),
        ("CreateRole", &[role, ("AssumeRolePolicyDocument", &trust)], "GetRole", role),
        ("PutRolePolicy", &[role, named, document], "ListRolePolicies", role),
    ] {
        let item = format!("{name}/{action}");
        worker.write(author, Function::Make, &item, Request::iam(action, parameters)).await?;
        worker.expect(&item, Request::iam(read, &[selector]), &name);
    }
    let create_key = Request::iam("CreateAccessKey", &[user]);
    let old = worker.obtain(author, &format!("{name}/old-key"), create_key.clone()).await?;

    worker.host = next;
    let new = worker.obtain(author, &format!("{name}/new-key"), create_key).await?;
    let key = ("AccessKeyId", old.key.id.as_str());
    for request in [
        Request::iam("UpdateAccessKey", &[user, key, ("Status", "Inactive")]),
        Request::iam("DeleteAccessKey", &[user, key]),
    ] {
        worker.write(author, Function::Unmake, &old.name, request).await?;
    }
    worker.obtain(&new, &format!("{name}/session"), assume_role(&name)).await.map(drop)
}

/// The output of `writ conflicts list`.
#[derive(serde::Deserialize)]
struct ConflictList {
    conflicts: Vec<serde_json::Value>,
}

fn describe(conflict: &serde_json::Value) -> String {
    let [kind, noun, name] =
        ["kind", "noun", "name"].map(|field| conflict[field].as_str().unwrap_or_default());
    format!("{kind} of {noun} {name}")
}
