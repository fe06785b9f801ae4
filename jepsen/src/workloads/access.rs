//! Workloads that grant, revoke and check access. Each grant has a user of its own.

use anyhow::{Context as _, Result, ensure};
use serde::Serialize;
use serde_json::json;

use super::{Call, Workloads, call::Done};
use crate::{
    client::{Failure, Reply, Request, sigv4::AccessKey},
    cluster::ACCOUNT,
    history::{Function, Host, name},
    run::Run,
    system::retry,
};

pub(super) const ACTION: &str = "s3:GetObject";
/// The name of the group, the managed policy and the inline policies that allow [`ACTION`].
pub(super) const READERS: &str = "readers";
/// The name of the group, the managed policy and the inline policies that allow [`OWN_ACTIONS`].
const SELF: &str = "self";
/// The actions with which a user can give itself a policy.
const OWN_ACTIONS: &str = "iam:*User*";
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
    /// The user grants itself access, while the policy that lets it do so is detached.
    AuthorDetached,
    /// The same, while that policy is edited to allow only reads.
    AuthorNarrowed,
    /// The same, while the user leaves the group that has that policy.
    AuthorUngrouped,
    /// The same, while the user gets a `Deny` for that call, but not for the access.
    AuthorDenied,
}

impl Method {
    /// The methods that the checker `revocation` examines.
    const REVOCABLE: [Self; 5] =
        [Self::Group, Self::Attachment, Self::InlinePolicy, Self::Deny, Self::AccessKey];
    /// The methods whose revocation takes the permission to make the regrant.
    const ON_AUTHOR: [Self; 4] =
        [Self::AuthorDetached, Self::AuthorNarrowed, Self::AuthorUngrouped, Self::AuthorDenied];

    /// Whether the user signs the regrant itself.
    fn is_escalation(self) -> bool {
        self == Self::Escalation || Self::ON_AUTHOR.contains(&self)
    }
}

/// A race that the fault schedule starts.
pub(super) struct Escalation {
    grant: Grant,
    revoker: Host,
    granter: Host,
}

pub(super) struct Grant {
    method: Method,
    key: AccessKey,
    done: Done,
}

impl Grant {
    fn call(&self, f: Function) -> Call {
        let (readers, own) = (policy_arn(READERS), policy_arn(SELF));
        let (reads, no_writes) = (policy("Allow", "iam:GetUser"), policy("Deny", "iam:Put*"));
        let (allow, deny) = (policy("Allow", ACTION), policy("Deny", ACTION));
        let (group, arn) = (("GroupName", READERS), ("PolicyArn", readers.as_str()));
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
            Method::AuthorDetached if revokes => ("DetachUserPolicy", vec![("PolicyArn", &*own)]),
            Method::AuthorNarrowed if revokes => {
                ("PutUserPolicy", vec![("PolicyName", SELF), ("PolicyDocument", &reads)])
            }
            Method::AuthorUngrouped if revokes => {
                ("RemoveUserFromGroup", vec![("GroupName", SELF)])
            }
            Method::AuthorDenied if revokes => {
                ("PutUserPolicy", vec![("PolicyName", "limit"), ("PolicyDocument", &no_writes)])
            }
            Method::InlinePolicy
            | Method::Deny
            | Method::Escalation
            | Method::AuthorDetached
            | Method::AuthorNarrowed
            | Method::AuthorUngrouped
            | Method::AuthorDenied => ("PutUserPolicy", vec![inline, ("PolicyDocument", &allow)]),
        };
        parameters.push(("UserName", &self.done.key));
        let mut request = Request::iam(action, &parameters);
        request.key = (self.method.is_escalation() && !revokes).then(|| self.key.clone());
        Call::new(f, &self.done.key, request).after(&self.done).text(&name(self.method))
    }
}

impl Workloads<'_> {
    /// Creates the groups and the policies, and fills the queues of grants.
    pub(super) async fn prepare_access(&mut self) -> Result<()> {
        create_groups_and_policies(self.run).await?;
        if self.run.plan.has_standing_checks {
            let api_key = self.create_api_key().await?;
            self.prepare_standing(&api_key).await?;
            self.api_key = Some(api_key);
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

    /// Revokes access once by each method. The later rounds choose at random, and can omit one.
    pub(super) async fn first_revocations(&self) -> Result<()> {
        for method in Method::REVOCABLE {
            let round = async || {
                let grant = self.grant("revoke", &[method]).await?;
                self.run.converge().await?;
                self.revoke(&grant).await
            };
            retry("a first revocation", round).await?;
        }
        Ok(())
    }

    pub(crate) async fn revocation_round(&self) -> Result<()> {
        self.queue_revocable().await?;
        let grant = self.revocable.borrow_mut().pop_front().context("no grant")?;
        self.revoke(&grant).await
    }

    /// Revokes access, waits for every node, and then checks at every node.
    async fn revoke(&self, grant: &Grant) -> Result<()> {
        let check = self.check(Function::Check, grant);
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

    pub(super) async fn race_round(&self) -> Result<()> {
        self.queue_raceable().await?;
        let grant = self.raceable.borrow_mut().pop_front().context("no grant")?;
        let (one, other) = self.two_writers();
        self.race(&grant, one, other).await
    }

    /// Prepares each race with an author's permission, for each pair of neighbouring writers. Any
    /// partition of the writers separates at least one such pair.
    pub(super) async fn create_escalations(&self) -> Result<Vec<Escalation>> {
        let writers = self.run.cluster.writers();
        let races = writers.windows(2).flat_map(|pair| Method::ON_AUTHOR.map(|it| (it, pair)));
        let create = async |(method, pair): (Method, &[Host])| {
            let grant = retry("a grant", async || self.grant("race", &[method]).await).await?;
            Ok(Escalation { grant, revoker: pair[0], granter: pair[1] })
        };
        futures_util::future::try_join_all(races.map(create)).await
    }

    pub(super) async fn escalate(&self, escalation: &Escalation) -> Result<()> {
        self.race(&escalation.grant, escalation.revoker, escalation.granter).await
    }

    /// Revokes access at one writer and grants it again at another.
    ///
    /// The regrant must lose unless its node had seen the revocation. That is ruled out if the
    /// regrant comes first, or if its node still lacks a marker that preceded the revocation.
    async fn race(&self, grant: &Grant, one: Host, other: Host) -> Result<()> {
        let run = self.run;
        let (revoke, regrant) = (grant.call(Function::Revoke), grant.call(Function::Regrant));
        if !grant.method.is_escalation() && fastrand::bool() {
            regrant.send(run, other).await?;
            revoke.send(run, one).await?;
        } else {
            let marker = Call::add(&format!("{}-marker", grant.done.key)).send(run, one).await?;
            revoke.send(run, one).await?;
            regrant.send(run, other).await?;
            let arrived = Call::read(&marker.key).send(run, other).await?.is_true;
            ensure!(!arrived, "the writes may not have been concurrent");
        }
        self.final_calls.borrow_mut().push(self.check(Function::FinalCheck, grant));
        Ok(())
    }

    /// A replica needs a writer to verify a signature, so it would refuse signed checks during a
    /// cut even within its lease. It verifies an API key by itself.
    async fn create_api_key(&self) -> Result<String> {
        let (user, document) = (("UserName", "application"), policy("Allow", "writ:*"));
        Call::add(user.1).send(self.run, 1).await?;
        let grant = [user, ("PolicyName", "checks"), ("PolicyDocument", &document)];
        self.run.send(1, &Request::iam("PutUserPolicy", &grant)).await?;
        let service = ("ServiceName", "writ.amazonaws.com");
        let create = Request::iam("CreateServiceSpecificCredential", &[user, service]);
        Ok(self.run.send(1, &create).await?.element("ServiceCredentialSecret").to_owned())
    }

    /// Puts a new user in the group of readers. Returns the user, and the call that removes it.
    pub(super) async fn add_member(&self, stem: &str) -> Result<(String, Call)> {
        let grant = self.grant(stem, &[Method::Group]).await?;
        Ok((grant.done.key.clone(), grant.call(Function::Revoke)))
    }

    async fn queue_revocable(&self) -> Result<()> {
        let grant = self.grant("revoke", &Method::REVOCABLE).await?;
        self.revocable.borrow_mut().push_back(grant);
        Ok(())
    }

    async fn queue_raceable(&self) -> Result<()> {
        use Method::*;
        let on_author = Method::ON_AUTHOR[fastrand::usize(..Method::ON_AUTHOR.len())];
        let methods = [Group, Attachment, InlinePolicy, Deny, AccessKey, Escalation, on_author];
        let grant = self.grant("race", &methods).await?;
        self.raceable.borrow_mut().push_back(grant);
        Ok(())
    }

    async fn grant(&self, stem: &str, methods: &[Method]) -> Result<Grant> {
        let (run, writer, user) = (self.run, self.any_writer(), self.run.unique(stem));
        let method = methods[fastrand::usize(..methods.len())];
        let done = Call::add(&user).send(run, writer).await?;
        let mut grant = Grant { method, key: AccessKey::default(), done };
        let mut call = grant.call(Function::Grant);
        if method == Method::AccessKey || method.is_escalation() {
            let user = ("UserName", user.as_str());
            let reply = run.send(writer, &Request::iam("CreateAccessKey", &[user])).await?;
            grant.key = reply.access_key();
            call.request = if method == Method::AuthorDetached {
                Request::iam("AttachUserPolicy", &[user, ("PolicyArn", &policy_arn(SELF))])
            } else if method == Method::AuthorUngrouped {
                Request::iam("AddUserToGroup", &[user, ("GroupName", SELF)])
            } else {
                let document = policy("Allow", OWN_ACTIONS);
                let parameters = [user, ("PolicyName", SELF), ("PolicyDocument", &document)];
                Request::iam("PutUserPolicy", &parameters)
            };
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

pub(super) async fn create_groups_and_policies(run: &Run<'_>) -> Result<()> {
    for (name, action) in [(READERS, ACTION), (SELF, OWN_ACTIONS)] {
        let allow = policy("Allow", action);
        let (group, document) = (("GroupName", name), ("PolicyDocument", allow.as_str()));
        for request in [
            Request::iam("CreateGroup", &[group]),
            Request::iam("PutGroupPolicy", &[group, ("PolicyName", name), document]),
            Request::iam("CreatePolicy", &[("PolicyName", name), document]),
        ] {
            run.send(1, &request).await?;
        }
    }
    Ok(())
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
    check_principal(&format!("user/{user}"))
}

/// Checks the principal whose ARN ends with `resource`, such as `role/ops`.
pub(super) fn check_principal(resource: &str) -> Request {
    let principal = format!("arn:aws:iam::{ACCOUNT}:{resource}");
    let body = json!({"principal": principal, "action": ACTION, "resource": "arn:aws:s3:::a/b"});
    Request::json("/v1/check", &body)
}

fn arn(user: &str) -> String {
    format!("arn:aws:iam::{ACCOUNT}:user/{user}")
}

pub(super) fn policy_arn(name: &str) -> String {
    format!("arn:aws:iam::{ACCOUNT}:policy/{name}")
}

pub(super) fn policy(effect: &str, action: &str) -> String {
    let statement = json!({"Effect": effect, "Action": action, "Resource": "*"});
    json!({"Version": "2012-10-17", "Statement": [statement]}).to_string()
}
