//! Sessions of a member account's root user for one task. AWS STS: `AssumeRoot`.
//!
//! **Invariants.** A session can do what its task needs and nothing else. It ends with what it
//! rests on: the feature of central root access that its task belongs to, and whoever asked for it
//! with its access key. What it writes takes credentials of the root user away, or gives it a login
//! profile without a password: no race with it lets anybody do more, and a test holds the tasks to
//! that.
//!
//! **Must not know:** how sessions are sealed.

use std::sync::{Arc, LazyLock};

use model::{AccountId, Arn, Credential, UniqueId};
use policy::{ContextValue, Document, DocumentKind};
use wire::v1;

use super::{Credentials, issue};
use crate::{
    Authority, Caller, Ctx, Error, OrganizationRefusal, Principal, Reader,
    authz::{
        authorize::{Extra, allowed, demand, denied},
        check::principal_of,
    },
    organizations::root_access::{self, RootFeature},
};

/// The longest session, in seconds.
const SECS_MAX: u32 = 900;
/// What the ARNs of tasks' policies begin with.
const POLICY_PREFIX: &str = "arn:aws:iam::aws:policy/root-task/";

/// What a root user's session is for.
#[derive(Debug)]
struct Task {
    /// The name of its policy.
    name: &'static str,
    feature: RootFeature,
    document: Arc<Document>,
}

/// Name, feature, what it may do to the root user itself, what it may do else. AWS: "AWS managed
/// policies for AWS Identity and Access Management", which say the same by what they deny.
const TASKS: [(&str, RootFeature, &str, &str); 5] = [
    (
        "IAMAuditRootUserCredentials",
        RootFeature::CredentialsManagement,
        r#""iam:GetAccessKeyLastUsed", "iam:GetLoginProfile", "iam:GetUser", "iam:ListAccessKeys",
        "iam:ListMFADevices", "iam:ListSigningCertificates""#,
        r#""iam:GetAccountSummary""#,
    ),
    (
        "IAMCreateRootUserPassword",
        RootFeature::CredentialsManagement,
        r#""iam:CreateLoginProfile", "iam:GetLoginProfile""#,
        "",
    ),
    (
        "IAMDeleteRootUserCredentials",
        RootFeature::CredentialsManagement,
        r#""iam:DeactivateMFADevice", "iam:DeleteAccessKey", "iam:DeleteLoginProfile",
        "iam:DeleteSigningCertificate", "iam:GetAccessKeyLastUsed", "iam:GetLoginProfile",
        "iam:GetUser", "iam:ListAccessKeys", "iam:ListMFADevices", "iam:ListSigningCertificates""#,
        "",
    ),
    (
        "S3UnlockBucketPolicy",
        RootFeature::Sessions,
        "",
        r#""s3:DeleteBucketPolicy", "s3:GetBucketPolicy", "s3:ListAllMyBuckets",
        "s3:PutBucketPolicy""#,
    ),
    (
        "SQSUnlockQueuePolicy",
        RootFeature::Sessions,
        "",
        r#""sqs:GetQueueAttributes", "sqs:GetQueueUrl", "sqs:ListQueues",
        "sqs:SetQueueAttributes""#,
    ),
];

fn tasks() -> &'static [Task] {
    static ALL: LazyLock<Vec<Task>> = LazyLock::new(|| {
        let read = |(name, feature, own, other): (_, _, &str, &str)| {
            let statement = |actions: &str, resource: &str| {
                let actions = format!(r#""Effect":"Allow","Action":[{actions}]"#);
                format!(r#"{{{actions},"Resource":"{resource}"}}"#)
            };
            let statements = [(own, "arn:aws:iam::*:root"), (other, "*")];
            let statements = statements.iter().filter(|(actions, _)| !actions.is_empty());
            let all: Vec<_> = statements.map(|(actions, of)| statement(actions, of)).collect();
            let text = format!(r#"{{"Version":"2012-10-17","Statement":[{}]}}"#, all.join(","));
            let document = Document::parse(&text, DocumentKind::Session);
            let document = Arc::new(document.expect("the texts above are constants"));
            Task { name, feature, document }
        };
        TASKS.into_iter().map(read).collect()
    });
    &ALL
}

/// What a session of a root user is for, and who asked for it.
#[derive(Clone, Debug)]
pub struct RootTask {
    task: &'static Task,
    manager: Caller,
}

/// Tasks are told by their names.
impl PartialEq for RootTask {
    fn eq(&self, other: &Self) -> bool {
        (self.task.name, &self.manager) == (other.task.name, &other.manager)
    }
}

impl Eq for RootTask {}

impl RootTask {
    /// From claims; `None` if they are malformed, or of a task that this version does not know.
    pub(crate) fn from_claim(claim: &v1::RootTask) -> Option<Self> {
        let v1::RootTask { policy, account, manager, key } = claim;
        let task = tasks().iter().find(|task| task.name == *policy)?;
        // What a session was of that asked is over when it is.
        let credential = match key.as_str() {
            "" => Credential::Node(0),
            key => Credential::AccessKey(key.parse().ok()?),
        };
        let account = AccountId::from_number(*account)?;
        let principal = principal_of(manager.parse().ok()?)?;
        Some(Self { task, manager: Caller { account, principal, credential, session: None } })
    }

    fn to_claim(&self) -> v1::RootTask {
        let Caller { account, credential, .. } = &self.manager;
        let key = match credential {
            // A session that names an API key as its access key is never valid.
            Credential::AccessKey(key) | Credential::ApiKey { key, .. } => key.to_string(),
            Credential::Session { .. } | Credential::Certificate(_) | Credential::Node(_) => {
                String::new()
            }
        };
        v1::RootTask {
            policy: self.task.name.to_owned(),
            account: account.number(),
            manager: self.manager.unique_id().to_string(),
            key,
        }
    }

    /// The policy that limits the session.
    pub(crate) fn document(&self) -> Arc<Document> {
        Arc::clone(&self.task.document)
    }

    /// Whether all is there that the session rests on.
    pub(crate) fn stands(&self, identity: &dyn Reader) -> bool {
        self.task.feature.is_on(identity) && self.manager.check_can_act(identity).is_ok()
    }
}

/// AWS: `AssumeRoot`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AssumeRoot {
    /// The member account's id, or the ARN of its root user.
    pub target: String,
    /// The ARN of the task's policy.
    pub task: String,
    /// How long it shall last, in seconds; 900 at most, and if it is `None`.
    pub duration_secs: Option<u32>,
    /// The least length of the session's token in bytes.
    pub token_bytes_min: usize,
}

/// A session of a root user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AssumedRoot {
    /// Its credentials.
    pub credentials: Credentials,
    /// Who started the chain of sessions, as it said itself.
    pub source_identity: Option<String>,
}

/// The account that a target names.
fn target_account(text: &str) -> Option<AccountId> {
    text.parse().ok().or_else(|| {
        let arn: Arn = text.parse().ok()?;
        let account = arn.account().parse().ok()?;
        (arn == Arn::iam(account, "root")).then_some(account)
    })
}

pub(crate) fn assume(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    AssumeRoot { target, task, duration_secs, token_bytes_min }: &AssumeRoot,
) -> Result<AssumedRoot, Error> {
    const ACTION: &str = "sts:AssumeRoot";
    // AWS looks at the request before it asks whether the caller may make it.
    let account =
        target_account(target).ok_or(Error::Organization(OrganizationRefusal::TargetPrincipal))?;
    let name = task.strip_prefix(POLICY_PREFIX);
    let found = tasks().iter().find(|known| Some(known.name) == name);
    let found = found.ok_or(Error::Organization(OrganizationRefusal::TaskPolicy))?;
    let resource = Arn::iam(account, "root").to_string();
    let known = |text: &str| ContextValue::Known(vec![text.to_owned()]);
    let extra: Extra = vec![("sts:TaskPolicyArn".to_owned(), known(task))];
    demand(identity, ctx, ACTION, &resource, &extra)?;
    // What no policy decides: who manages the organization, who is in it, what is on.
    let refused = || denied(identity, ctx, &allowed(), (ACTION, &resource), &extra);
    let organization = root_access::managed(identity, ctx).map_err(|_| refused())?;
    if !organization.accounts().contains(&account) || account == organization.management() {
        return Err(refused());
    }
    let task = RootTask { task: found, manager: ctx.caller.clone() };
    // AWS: "You cannot use root user credentials to make this call."
    if ctx.caller.principal == Principal::Root || !task.stands(identity) {
        return Err(refused());
    }
    let source_identity = ctx.caller.session.as_ref().map(|session| &session.source_identity);
    let source_identity = source_identity.filter(|text| !text.is_empty()).cloned();
    let claims = v1::SessionClaims {
        principal: UniqueId::root(account).to_string(),
        source_identity: source_identity.clone().unwrap_or_default(),
        assumed_by: ctx.caller.arn(identity).to_string(),
        root_task: Some(task.to_claim()),
        authority: Authority::permitted(identity, ctx, &[ACTION], &resource, &extra).encode(),
        ..ctx.caller.inherited_claims()
    };
    let secs = duration_secs.map_or(SECS_MAX, |secs| secs.min(SECS_MAX));
    let credentials = issue(identity, ctx, account, secs, claims, *token_bytes_min)?;
    Ok(AssumedRoot { credentials, source_identity })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Who reads this because it fails: the invariant above says why. What is here may race with
    /// anything.
    #[test]
    fn what_a_task_writes_only_takes_away() {
        let writes = |action: &&str| !["Get", "List"].iter().any(|read| action.starts_with(read));
        let mut all: Vec<&str> = TASKS
            .iter()
            .flat_map(|(_, _, own, other)| own.split(',').chain(other.split(',')))
            .filter_map(|action| action.trim().trim_matches('"').strip_prefix("iam:"))
            .filter(writes)
            .collect();
        all.sort_unstable();
        let takes_away = [
            "CreateLoginProfile",
            "DeactivateMFADevice",
            "DeleteAccessKey",
            "DeleteLoginProfile",
            "DeleteSigningCertificate",
        ];
        assert_eq!(all, takes_away);
        assert_eq!(tasks().len(), TASKS.len());
    }
}
