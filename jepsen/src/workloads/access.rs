//! Workloads that grant, revoke and check access. Each grant has a user of its own.

use anyhow::{Context as _, Result, ensure};
use serde::Serialize;
use serde_json::json;

use super::{Call, Workloads, call::Done};
use crate::{
    client::{Failure, Reply, Request, sigv4::AccessKey},
    cluster::ACCOUNT,
    history::{Function, Host, name},
    run::Freshness,
    system::retry,
};

pub(super) const ACTION: &str = "s3:GetObject";
/// The name of the group, the managed policy and the inline policies that allow [`ACTION`].
const READERS: &str = "readers";
/// Grants wait in a queue, so that a revocation during a fault finds one that every node has.
const QUEUED_GRANTS: usize = 40;

/// A way to grant and revoke access.
#[derive(Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
enum Method {
    Group,
    Attachment,
    InlinePolicy,
    /// The revocation replaces an `Allow` with a `Deny`.
    Deny,
    /// The access is the ability to sign with a key.
    AccessKey,
    /// The user grants itself access with a key that is concurrently deactivated.
    Escalation,
}

pub(super) struct Grant {
    method: Method,
    key: AccessKey,
    done: Done,
}

impl Grant {
    fn call(&self, f: Function) -> Call {
        let policy_arn = format!("arn:aws:iam::{ACCOUNT}:policy/{READERS}");
        let (allow, deny) = (policy("Allow", ACTION), policy("Deny", ACTION));
        let (group, arn) = (("GroupName", READERS), ("PolicyArn", policy_arn.as_str()));
        let (inline, key) = (("PolicyName", READERS), ("AccessKeyId", self.key.id.as_str()));
        let revokes = f == Function::Revoke;
        let (action, mut parameters) = match self.method {
            Method::Group if revokes => ("RemoveUserFromGroup", vec![group]),
            Method::Group => ("AddUserToGroup", vec![group]),
            Method::Attachment if revokes => ("DetachUserPolicy", vec![arn]),
            Method::Attachment => ("AttachUserPolicy", vec![arn]),
            Method::AccessKey | Method::Escalation if revokes => {
                ("UpdateAccessKey", vec![key, ("Status", "Inactive")])
            }
            Method::AccessKey => ("UpdateAccessKey", vec![key, ("Status", "Active")]),
            Method::InlinePolicy if revokes => ("DeleteUserPolicy", vec![inline]),
            Method::Deny if revokes => ("PutUserPolicy", vec![inline, ("PolicyDocument", &deny)]),
            Method::InlinePolicy | Method::Deny | Method::Escalation => {
                ("PutUserPolicy", vec![inline, ("PolicyDocument", &allow)])
            }
        };
        parameters.push(("UserName", &self.done.key));
        let mut request = Request::iam(action, &parameters);
        request.key = (self.method == Method::Escalation && !revokes).then(|| self.key.clone());
        Call::new(f, &self.done.key, request).after(&self.done).text(&name(self.method))
    }
}

impl Workloads<'_> {
    /// Creates the group and the policy, and fills the queues of grants.
    pub(super) async fn prepare_access(&mut self) -> Result<()> {
        let allow = policy("Allow", ACTION);
        let (group, document) = (("GroupName", READERS), ("PolicyDocument", allow.as_str()));
        for request in [
            Request::iam("CreateGroup", &[group]),
            Request::iam("PutGroupPolicy", &[group, ("PolicyName", READERS), document]),
            Request::iam("CreatePolicy", &[("PolicyName", READERS), document]),
        ] {
            self.run.send(1, &request).await?;
        }
        if let Freshness::ProfileLeaseMs(_) = self.run.plan.freshness {
            self.api_key = Some(self.create_api_key().await?);
        }
        self.run.converge().await?;
        let probe = self.run.cluster.send(1, &http_check("absent")).await?;
        // A release without the route treats the request as an AWS call, and refuses it in XML.
        self.has_check_api = !probe.status.is_client_error() || probe.element("Code").is_empty();
        if self.has_check_api {
            probe.flag("allowed").context("/v1/check")?;
        } else {
            crate::say("  this binary lacks /v1/check and /v1/wait; using the IAM API alone");
        }
        let queue = async |_| {
            retry("a grant", async || self.queue_revocable().await).await?;
            retry("a grant", async || self.queue_raceable().await).await
        };
        futures_util::future::try_join_all((0..QUEUED_GRANTS).map(queue)).await?;
        self.run.converge().await?;
        let checks: Vec<Call> = self
            .revocable
            .borrow()
            .iter()
            .map(|grant| self.check(Function::Check, grant))
            .collect();
        futures_util::future::join_all(checks.iter().map(|check| check.send(self.run, 1))).await;
        Ok(())
    }

    /// Revokes access, waits for every node, and then checks at every node.
    pub(crate) async fn revocation_round(&self) -> Result<()> {
        self.queue_revocable().await?;
        let grant = self.revocable.borrow_mut().pop_front().context("no grant")?;
        let check = self.check(Function::Check, &grant);
        // This check fills the caches that the revocation must invalidate.
        let _ = check.send_to_all(self.run).await;
        grant.call(Function::Revoke).prefix("all").send(self.run, self.any_writer()).await?;
        self.last_revoked.replace(Some(check.clone()));
        let _ = check.send_to_all(self.run).await;
        Ok(())
    }

    /// Checks the most recently revoked access again.
    pub(crate) async fn recheck(&self, host: Host) -> Result<()> {
        let check = self.last_revoked.borrow().clone().context("no revocation yet")?;
        check.send(self.run, host).await?;
        Ok(())
    }

    /// Revokes access at one writer and grants it again at another.
    ///
    /// The regrant must lose unless its node had seen the revocation. That is ruled out if the
    /// regrant comes first, or if its node still lacks a marker that preceded the revocation.
    pub(super) async fn race_round(&self) -> Result<()> {
        self.queue_raceable().await?;
        let grant = self.raceable.borrow_mut().pop_front().context("no grant")?;
        let (run, (one, other)) = (self.run, self.two_writers());
        let (revoke, regrant) = (grant.call(Function::Revoke), grant.call(Function::Regrant));
        if grant.method != Method::Escalation && fastrand::bool() {
            regrant.send(run, other).await?;
            revoke.send(run, one).await?;
        } else {
            let marker = Call::add(&format!("{}-marker", grant.done.key)).send(run, one).await?;
            revoke.send(run, one).await?;
            regrant.send(run, other).await?;
            let arrived = Call::read(&marker.key).send(run, other).await?.is_true;
            ensure!(!arrived, "the writes may not have been concurrent");
        }
        self.final_calls.borrow_mut().push(self.check(Function::FinalCheck, &grant));
        Ok(())
    }

    /// A limited replica needs a writer to verify a signature, so it would refuse signed checks
    /// during a cut even without a lease. It verifies an API key by itself.
    async fn create_api_key(&self) -> Result<String> {
        let (user, document) = (("UserName", "application"), policy("Allow", "writ:*"));
        Call::add(user.1).send(self.run, 1).await?;
        let grant = [user, ("PolicyName", "checks"), ("PolicyDocument", &document)];
        self.run.send(1, &Request::iam("PutUserPolicy", &grant)).await?;
        let service = ("ServiceName", "writ.amazonaws.com");
        let create = Request::iam("CreateServiceSpecificCredential", &[user, service]);
        Ok(self.run.send(1, &create).await?.element("ServiceCredentialSecret").to_owned())
    }

    async fn queue_revocable(&self) -> Result<()> {
        use Method::*;
        let grant =
            self.grant("revoke", &[Group, Attachment, InlinePolicy, Deny, AccessKey]).await?;
        self.revocable.borrow_mut().push_back(grant);
        Ok(())
    }

    async fn queue_raceable(&self) -> Result<()> {
        use Method::*;
        let grant = self
            .grant("race", &[Group, Attachment, InlinePolicy, Deny, AccessKey, Escalation])
            .await?;
        self.raceable.borrow_mut().push_back(grant);
        Ok(())
    }

    async fn grant(&self, stem: &str, methods: &[Method]) -> Result<Grant> {
        let (run, writer, user) = (self.run, self.any_writer(), self.run.unique(stem));
        let method = methods[fastrand::usize(..methods.len())];
        let done = Call::add(&user).send(run, writer).await?;
        let mut grant = Grant { method, key: AccessKey::default(), done };
        let mut call = grant.call(Function::Grant);
        if matches!(method, Method::AccessKey | Method::Escalation) {
            let user = ("UserName", user.as_str());
            let reply = run.send(writer, &Request::iam("CreateAccessKey", &[user])).await?;
            grant.key = reply.access_key();
            let document = policy("Allow", "iam:*User*");
            let parameters = [user, ("PolicyName", "self"), ("PolicyDocument", &document)];
            call.request = Request::iam("PutUserPolicy", &parameters);
        }
        grant.done = call.send(run, writer).await?;
        Ok(grant)
    }

    fn check(&self, f: Function, grant: &Grant) -> Call {
        let user = &grant.done.key;
        let request = if grant.method == Method::AccessKey {
            let mut request = Request::iam("GetUser", &[]);
            request.key = Some(grant.key.clone());
            request
        } else if self.has_check_api {
            let mut request = http_check(user);
            request.api_key.clone_from(&self.api_key);
            request
        } else {
            let parameters = [("ActionNames.member.1", ACTION), ("PolicySourceArn", &arn(user))];
            Request::iam("SimulatePrincipalPolicy", &parameters)
        };
        Call::new(f, user, request)
    }
}

/// Reads the decision from the reply to any of the three forms of check.
pub(super) fn is_allowed(request: &Request, reply: &Reply) -> Result<bool, Failure> {
    if request.key.is_some() {
        // `AccessDenied` also proves that the key authenticated.
        return Ok(
            reply.element("Code") == "AccessDenied" || reply.true_unless("InvalidClientTokenId")?
        );
    }
    if request.path == "/" {
        return Ok(reply.true_unless("NoSuchEntity")? && reply.element("EvalDecision") == "allowed");
    }
    reply.flag("allowed")
}

pub(super) fn http_check(user: &str) -> Request {
    let body = json!({"principal": arn(user), "action": ACTION, "resource": "arn:aws:s3:::a/b"});
    Request::json("/v1/check", &body)
}

fn arn(user: &str) -> String {
    format!("arn:aws:iam::{ACCOUNT}:user/{user}")
}

fn policy(effect: &str, action: &str) -> String {
    let statement = json!({"Effect": effect, "Action": action, "Resource": "*"});
    json!({"Version": "2012-10-17", "Statement": [statement]}).to_string()
}
