//! Revocations without the grant's token. One writer grants access. A client then removes it at
//! another writer, which may lack the grant, and takes `NoSuchEntity` for success.

use std::time::Duration;

use anyhow::{Context as _, Result};
use futures_util::future::try_join_all;
use serde::Serialize;

use super::{
    Call, Workloads,
    access::{ACTION, READERS, check_principal, policy, policy_arn},
    offboarding::trust_policy,
    step::Progress,
};
use crate::{
    client::{Failure, Request, sigv4::AccessKey},
    history::{Function, Host, name},
    system::retry,
};

/// The pause before a client repeats a removal that failed.
const REPEAT_AFTER: Duration = Duration::from_millis(500);

/// A way to grant and remove access.
#[derive(Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
enum Method {
    Membership,
    UserAttachment,
    GroupAttachment,
    RoleAttachment,
    UserPolicy,
    GroupPolicy,
    RolePolicy,
    AccessKey,
}

/// A user or role that gets one grant. For a grant to a group, the user is its only member.
pub(super) struct Subject {
    name: String,
    method: Method,
    /// The prefix of each removal, in order.
    prefixes: &'static [&'static str],
    granter: Host,
    remover: Host,
}

impl Method {
    const ALL: [Self; 8] = [
        Self::Membership,
        Self::UserAttachment,
        Self::GroupAttachment,
        Self::RoleAttachment,
        Self::UserPolicy,
        Self::GroupPolicy,
        Self::RolePolicy,
        Self::AccessKey,
    ];

    /// The type of the entity that holds the grant, as IAM's actions spell it.
    fn noun(self) -> &'static str {
        match self {
            Self::Membership | Self::UserAttachment | Self::UserPolicy | Self::AccessKey => "User",
            Self::GroupAttachment | Self::GroupPolicy => "Group",
            Self::RoleAttachment | Self::RolePolicy => "Role",
        }
    }
}

impl Subject {
    /// Returns the `Grant` or the `Withdraw`. Only the removal of a key needs `key`.
    fn call(&self, f: Function, key: &AccessKey) -> Call {
        use Method::*;
        let (noun, grants) = (self.method.noun(), f == Function::Grant);
        let (arn, allow) = (policy_arn(READERS), policy("Allow", ACTION));
        let (group, arn) = (("GroupName", READERS), ("PolicyArn", arn.as_str()));
        let (inline, field) = (("PolicyName", READERS), format!("{noun}Name"));
        let (action, mut parameters) = match self.method {
            Membership if grants => ("AddUserToGroup".to_owned(), vec![group]),
            Membership => ("RemoveUserFromGroup".to_owned(), vec![group]),
            UserAttachment | GroupAttachment | RoleAttachment => {
                (format!("{}{noun}Policy", if grants { "Attach" } else { "Detach" }), vec![arn])
            }
            UserPolicy | GroupPolicy | RolePolicy if grants => {
                (format!("Put{noun}Policy"), vec![inline, ("PolicyDocument", &allow)])
            }
            UserPolicy | GroupPolicy | RolePolicy => (format!("Delete{noun}Policy"), vec![inline]),
            AccessKey if grants => ("CreateAccessKey".to_owned(), Vec::new()),
            AccessKey => ("DeleteAccessKey".to_owned(), vec![("AccessKeyId", key.id.as_str())]),
        };
        parameters.push((&field, &self.name));
        Call::new(f, &self.name, Request::iam(&action, &parameters)).text(&name(self.method))
    }

    fn check(&self, f: Function, key: &AccessKey, api_key: Option<&String>) -> Call {
        let mut request = match (self.method, self.method.noun()) {
            (Method::AccessKey, _) => Request::iam("GetUser", &[]).signed_with(key),
            (_, "Role") => check_principal(&format!("role/{}", self.name)),
            _ => check_principal(&format!("user/{}", self.name)),
        };
        request.api_key = api_key.filter(|_| request.key.is_none()).cloned();
        Call::new(f, &self.name, request)
    }
}

impl Workloads<'_> {
    /// Creates two subjects for each method. One of them loses its grant through `/~all/`.
    pub(super) async fn create_subjects(&self) -> Result<Vec<Subject>> {
        let (is_control, mut writers) = (self.run.plan.is_control, self.run.cluster.writers());
        fastrand::shuffle(&mut writers);
        // Any partition of the writers separates at least one pair of neighbours.
        let mut pairs = writers.iter().zip(writers.iter().cycle().skip(1)).cycle();
        let mut subjects = Vec::new();
        for method in Method::ALL {
            // The second of two removals finds nothing, but must wait for the first.
            let awaited = if is_control || fastrand::bool() { &["all"][..] } else { &["", "all"] };
            for prefixes in [&[""], awaited] {
                let (&granter, &other) = pairs.next().context("no writer")?;
                let remover = if is_control { granter } else { other };
                subjects.push(async move {
                    let create = async || Ok(self.create_holder(method, granter).await?);
                    let name = retry("a subject", create).await?;
                    Ok(Subject { name, method, prefixes, granter, remover })
                });
            }
        }
        try_join_all(subjects).await
    }

    /// Grants the access and removes it. After a removal through `/~all/`, checks at every node.
    pub(super) async fn removal_round(&self, subject: &Subject, progress: &Progress) -> Result<()> {
        let run = self.run;
        let grant = subject.call(Function::Grant, &AccessKey::default());
        let key = grant.exchange(run, subject.granter).await?.1.access_key();
        let [check, last] = [Function::Check, Function::FinalCheck]
            .map(|f| subject.check(f, &key, self.api_key.as_ref()));
        self.final_calls.borrow_mut().push(last);
        // This check shows that the grant works, and fills the cache that must forget it.
        let _ = check.send(run, subject.granter).await;
        for prefix in subject.prefixes {
            let mut remove = subject.call(Function::Withdraw, &key);
            if !prefix.is_empty() {
                remove = remove.prefix(prefix);
            }
            while let Err(failure) = remove.send(run, subject.remover).await {
                if run.plan.is_control || !progress.continues_after(REPEAT_AFTER).await {
                    return Err(failure.into());
                }
            }
            if !prefix.is_empty() {
                let _ = check.send_to_all(run).await;
            }
        }
        Ok(())
    }

    /// Creates the entities that a grant by this method needs, and returns their name.
    async fn create_holder(&self, method: Method, host: Host) -> Result<String, Failure> {
        let (run, name) = (self.run, self.run.unique("subject"));
        if method.noun() == "Role" {
            let trust = trust_policy("root");
            let parameters = [("RoleName", name.as_str()), ("AssumeRolePolicyDocument", &trust)];
            run.send(host, &Request::iam("CreateRole", &parameters)).await?;
            return Ok(name);
        }
        Call::add(&name).send(run, host).await?;
        if method.noun() == "Group" {
            let group = ("GroupName", name.as_str());
            run.send(host, &Request::iam("CreateGroup", &[group])).await?;
            run.send(host, &Request::iam("AddUserToGroup", &[group, ("UserName", &name)])).await?;
        }
        Ok(name)
    }
}
