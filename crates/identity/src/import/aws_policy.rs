//! Loads an AWS managed policy for all accounts.
//!
//! **Invariants.** Only an authorized caller of the first account changes a policy. The stored
//! document holds no time, so equal concurrent loads do not conflict.

use model::{PolicyName, PolicyPath};
use policy::Document;
use wire::v1::{self, ImportMode, ImportOutcome};

use super::{Fault, Imported, Job, LOAD_POLICIES, malformed, parse, result, same_json};
use crate::{
    authz::authorize::demand,
    call::writes::Writes,
    iam::policy::{PolicyArn, VersionId, aws::AwsPolicy},
    organizations::organization::whole,
    state::field::{AWS_POLICY, AWS_POLICY_DETAILS},
};

const DESCRIPTION_CHARS_MAX: usize = 1000;

pub(super) fn load(job: Job<'_>, path: &str, name: &str) -> Result<Imported, Fault> {
    let Job { identity, ctx, wanted, mode, .. } = job;
    parse::<PolicyName>("name", name)?;
    parse::<PolicyPath>("path", path)?;
    parse::<PolicyArn>("ARN", &wanted.arn)?;
    let text = job.default_document()?;
    let policy = AwsPolicy::named(name);
    let stored = policy.version(identity);
    let is_same = policy.sides(identity).len() <= 1
        && policy.exists(identity)
        && policy.arn(identity) == wanted.arn
        && same_json(&stored.document, text);
    let mut writes = Writes::new(ctx.caller.account);
    let permitted = authorize(job);
    let keeps_version = ["", stored.id.as_str()].contains(&wanted.default_version.as_str());
    if is_same && (keeps_version || permitted.is_err()) {
        if mode == ImportMode::Update && permitted.is_ok() {
            // A concurrent load of another document must become a conflict.
            writes.reassert_of(identity, &AWS_POLICY, policy.id(), "");
        }
        return Ok((writes.finish(), result(ImportOutcome::Unchanged)));
    }
    permitted?;
    Document::parse_aws_managed(text).map_err(|error| malformed("the document", &error))?;
    let exists = policy.exists(identity);
    let mut result = result(if exists { ImportOutcome::Updated } else { ImportOutcome::Created });
    let is_used = ctx.accounts.0.keys().any(|account| policy.is_used_in(identity, *account));
    // The file may be older than a loaded document, and version ids cannot show that.
    if !is_same && mode != ImportMode::Update && (is_used || policy.loaded(identity).is_some()) {
        return Err(Fault::Rejected(
            "the cluster has a different document or path; pass --update to replace it for all \
             accounts, or `--aws-managed skip` to keep it"
                .to_owned(),
        ));
    }
    if !is_same && is_used {
        result.warnings.push("the new document replaces one that is in use".to_owned());
    }
    let text = if is_same { stored.document } else { text.to_owned() };
    let document = v1::Document { text, name: wanted.arn.clone(), ..Default::default() };
    writes.put(&AWS_POLICY, policy.id(), &document);
    writes.put_of(&AWS_POLICY_DETAILS, whole(), policy.id().as_str(), &details(job, policy)?);
    Ok((writes.finish(), result))
}

fn authorize(Job { identity, ctx, wanted, .. }: Job<'_>) -> Result<(), Fault> {
    if identity.organization().is_none_or(|all| all.management() != ctx.caller.account) {
        return Err(Fault::Rejected(
            "the cluster lacks this document, and only an operator in the first account can load \
             it, with `writ import --aws-managed only FILE`"
                .to_owned(),
        ));
    }
    // The IAM action excludes callers whose policy allows everything except IAM.
    for action in [LOAD_POLICIES, "iam:CreatePolicyVersion"] {
        demand(identity, ctx, action, &wanted.arn, &Vec::new())?;
    }
    Ok(())
}

fn details(job: Job<'_>, policy: AwsPolicy) -> Result<v1::AwsPolicyDetails, Fault> {
    let (before, now) = (policy.details(job.identity), job.ctx.now.ms());
    let version = match job.wanted.default_version.as_str() {
        "" => {
            VersionId::numbered(VersionId::number(&before.version).unwrap_or(0).saturating_add(1))
        }
        given => super::parts::version_id(given)?,
    };
    let description = job.wanted.description.clone().or(before.description);
    let printable = |text: String| {
        text.chars().filter(|c| !c.is_control()).take(DESCRIPTION_CHARS_MAX).collect()
    };
    Ok(v1::AwsPolicyDetails {
        version: version.as_str().to_owned(),
        description: description.map(printable),
        created_ms: if policy.exists(job.identity) { before.created_ms } else { now },
        updated_ms: now,
    })
}
