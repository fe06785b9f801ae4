//! An operator resolves conflicts under faults.
//!
//! In an *incident*, a job changes a service at one writer while another writer deletes the job's
//! key. A valid caller then revokes the service's key. The operator decides on the job's calls as
//! soon as a writer lists them, which is often before that writer has the revocation.

use std::{cell::RefCell, time::Duration};

use anyhow::Result;
use futures_util::future::try_join_all;
use serde::Serialize;
use serde_json::{Value as Json, json};

use super::{Call, Progress, Workloads, offboarding::ADMINISTRATOR};
use crate::{
    client::{Failure, Request, sigv4::AccessKey},
    history::{Function, Host, Value, name},
    system::retry,
};

/// The pause before the operator looks for a cause again.
const LOOK_EVERY: Duration = Duration::from_millis(500);

#[derive(Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
enum Story {
    /// The job creates the key, and no call revokes it. The operator keeps the call.
    Kept,
    /// The same, but the third writer deletes the key.
    KeptAndDeleted,
    /// The job deletes the key, and no other call does. The operator rejects the call.
    Rejected,
    /// The same, but a valid caller then deletes the emptied user.
    RejectedAndDeleted,
}

pub(super) struct Incident {
    story: Story,
    /// The writers of the job, of its key's rotation and of a concurrent revocation.
    hosts: [Host; 3],
    job: (String, AccessKey),
    service: String,
    key: RefCell<Option<AccessKey>>,
}

impl Story {
    fn keeps(self) -> bool {
        matches!(self, Self::Kept | Self::KeptAndDeleted)
    }
}

impl Workloads<'_> {
    /// Creates each story at each writer, so that any partition leaves some to each side.
    pub(super) async fn create_incidents(&self) -> Result<Vec<Incident>> {
        use Story::*;
        let writers = self.run.cluster.writers();
        let mut all = Vec::new();
        for first in 0..writers.len() {
            let hosts = [0, 1, 2].map(|step| writers[(first + step) % writers.len()]);
            all.extend([Kept, KeptAndDeleted, Rejected, RejectedAndDeleted].map(|story| {
                retry("an incident", async move || self.create_incident(story, hosts).await)
            }));
        }
        try_join_all(all).await
    }

    /// Makes the calls of an incident, and lets the operator decide at two writers.
    pub(super) async fn play(&self, incident: &Incident, progress: &Progress) -> Result<()> {
        let Incident { story, hosts: [own, rotating, third], job: (job, signer), service, .. } =
            incident;
        let run = self.run;
        let delete = || deletion(service, &incident.key.borrow().clone().unwrap_or_default());
        let work = async {
            match story.keeps() {
                true => self.equip(incident, Some(signer)).await,
                false => run.send(*own, &delete().signed_with(signer)).await.map(drop),
            }
        };
        let rotation = deletion(job, signer);
        tokio::join!(work, run.send(*rotating, &rotation)).0?;
        let revocation = match story {
            Story::KeptAndDeleted => Some((*third, Call::new(Function::Retire, service, delete()))),
            Story::RejectedAndDeleted => {
                Some((*own, Call::on_user(Function::Remove, "DeleteUser", service)))
            }
            Story::Kept | Story::Rejected => None,
        };
        if let Some((host, call)) = revocation {
            call.send(run, host).await?;
        }
        let mut hosts = [*own, *rotating].into_iter().cycle();
        while let Some(host) = hosts.next()
            && progress.continues_after(LOOK_EVERY).await
        {
            // The history has each failure, and the operator tries again.
            let _ = self.decide(incident, host).await;
        }
        Ok(())
    }

    /// Makes the remaining decisions in the healed cluster, and tries each key at every node.
    pub(super) async fn close_incidents(&self, incidents: &[Incident]) -> Result<()> {
        let (run, host) = (self.run, self.any_writer());
        run.converge().await?;
        for incident in incidents {
            retry("a decision", async || Ok(self.decide(incident, host).await?)).await?;
        }
        run.converge().await?;
        for Incident { service, key, .. } in incidents {
            let Some(key) = key.take() else { continue };
            let call = Call::new(
                Function::Verify,
                service,
                Request::iam("GetUser", &[]).signed_with(&key),
            );
            retry("a use of a key", async || Ok(call.send_to_all(run).await?)).await?;
        }
        Ok(())
    }

    async fn create_incident(&self, story: Story, hosts: [Host; 3]) -> Result<Incident> {
        let (run, host) = (self.run, hosts[0]);
        let [job, service] = ["job", "service"].map(|kind| run.unique(kind));
        Call::add(&job).send(run, host).await?;
        Call::add(&service).send(run, host).await?;
        run.send(host, &Request::iam("AttachUserPolicy", &[("UserName", &job), ADMINISTRATOR]))
            .await?;
        let signer =
            run.send(host, &Request::iam("CreateAccessKey", &[("UserName", &job)])).await?;
        let incident = Incident {
            story,
            hosts,
            job: (job, signer.access_key()),
            service,
            key: RefCell::default(),
        };
        if !story.keeps() {
            self.equip(&incident, None).await?;
        }
        Ok(incident)
    }

    async fn equip(&self, incident: &Incident, signer: Option<&AccessKey>) -> Result<(), Failure> {
        let mut call = Call::on_user(Function::Equip, "CreateAccessKey", &incident.service)
            .text(&name(incident.story));
        call.request.key = signer.cloned();
        incident
            .key
            .replace(Some(call.exchange(self.run, incident.hosts[0]).await?.1.access_key()));
        Ok(())
    }

    /// Decides on each cause that doubts the job's calls or the service's deletion. The operator
    /// overrides only the rotation.
    async fn decide(&self, incident: &Incident, host: Host) -> Result<(), Failure> {
        let run = self.run;
        let ask = async |operation: &str, body: Json| {
            run.send(host, &Request::json(&format!("/v1/{operation}"), &body)).await
        };
        let lists_job = |cause: &Json| {
            texts(&cause["doubted_calls"], "author")
                .iter()
                .any(|arn| arn.rsplit('/').next() == Some(&incident.job.0))
        };
        // If the deletion arrives after a decision, its cause lists only that deletion.
        let may_be_own = |cause: &&Json| {
            lists_job(cause)
                || incident.story == Story::RejectedAndDeleted
                    && texts(&cause["doubted_calls"], "action") == ["DeleteUser"]
        };
        let causes = ask("ListConflictCauses", json!({"max_items": 1000})).await?.field("causes");
        for cause in causes.as_array().into_iter().flatten().filter(may_be_own) {
            let decision = if incident.story.keeps() { "keep" } else { "reject" };
            let mut body = json!({"id": cause["id"], "decision": decision});
            let preview = ask("PreviewConflictCause", body.clone()).await?;
            let names = texts(&preview.field("items"), "name");
            if !lists_job(cause) && !names.contains(&incident.service) {
                continue;
            }
            let keys = texts(&preview.field("cause")["changes"], "action");
            if incident.story.keeps() && keys.iter().any(|action| action.ends_with("(not found)")) {
                continue;
            }
            body["preview_token"] = preview.field("preview_token");
            let value = Value {
                key: incident.service.clone(),
                text: decision.to_owned(),
                keys,
                ..Value::default()
            };
            let resolve = async |value: &mut Value| {
                let resolved = ask("ResolveConflictCause", body).await?.field("resolved_count");
                value.result = Some(resolved.as_u64() > Some(0));
                Ok(())
            };
            Box::pin(run.record(host, Function::Decide, value, resolve)).await?;
        }
        Ok(())
    }
}

fn deletion(user: &str, key: &AccessKey) -> Request {
    Request::iam("DeleteAccessKey", &[("UserName", user), ("AccessKeyId", &key.id)])
}

/// Returns one member of each object in a list.
fn texts(list: &Json, member: &str) -> Vec<String> {
    list.as_array()
        .into_iter()
        .flatten()
        .filter_map(|it| Some(it[member].as_str()?.to_owned()))
        .collect()
}
