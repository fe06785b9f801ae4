//! `Access.CompareAccess`: decodes a change, and encodes its effects.

use identity::{
    EXAMPLES_MAX, NewVersion,
    analysis::{Edit, Owner, PrincipalEffect},
    iam::policy::PolicyArn,
};
use wire::v1::{self, compare_access_request::Change, policy_owner, version_change::To};

use super::{
    Comparison, differences,
    questions::{check_limits, page, pairs},
};
use crate::service::{Call, Error, conflicts};

/// The most policies that an owner gets or loses in one question.
const POLICIES_MAX: usize = rpc::limits::CHANGED_POLICIES_MAX;
/// The default of `max_differences`.
const DIFFERENCES: usize = 100;
/// The longest name or ARN, in bytes.
const NAME_BYTES_MAX: usize = 2_048;

pub(crate) async fn differences(
    call: Call,
    message: v1::CompareAccessRequest,
) -> Result<v1::CompareAccessReply, Error> {
    let v1::CompareAccessRequest {
        change,
        context,
        max_items,
        marker,
        consistency_token,
        max_differences,
    } = message;
    check_limits("", "", "", &context)?;
    let differences_max = match usize::try_from(max_differences) {
        Ok(0) => DIFFERENCES,
        Ok(max @ ..=EXAMPLES_MAX) => max,
        Ok(_) | Err(_) => {
            return Err(Error::invalid(format!(
                "`max_differences` is over its limit of {EXAMPLES_MAX}"
            )));
        }
    };
    let change = change.ok_or_else(|| Error::invalid("`change` is missing"))?;
    let edit = edit(&call, change, &consistency_token).await?;
    let question = Comparison {
        edit,
        context: pairs(context),
        page: page(max_items, marker)?,
        differences_max,
    };
    let (effects, consistency_token) = super::compare(call, question, &consistency_token).await?;
    let entries = |PrincipalEffect { principal, effect }: &PrincipalEffect| {
        let own = |one| v1::AccessDifference { principal: principal.to_string(), ..one };
        differences::of(effect).into_iter().map(own).collect::<Vec<_>>()
    };
    Ok(v1::CompareAccessReply {
        differences: effects.principals.iter().flat_map(entries).collect(),
        own_differences: effects.own.iter().flat_map(entries).collect(),
        compared: u32::try_from(effects.compared).ok(),
        assumptions: identity::analysis::preview_assumptions(),
        marker: effects.next.unwrap_or_default(),
        consistency_token,
    })
}

async fn edit(call: &Call, change: Change, token: &str) -> Result<Edit, Error> {
    Ok(match change {
        Change::Calls(planned) => super::calls::edit(call, &planned.calls, token).await?,
        Change::Version(v1::VersionChange { policy, from, to }) => {
            let to = match to.ok_or_else(|| Error::invalid("`version.to` is missing"))? {
                To::Version(version) => NewVersion::Stored(version),
                To::Document(text) => NewVersion::Text(text),
            };
            let from = Some(from).filter(|from| !from.is_empty());
            Edit::Version { policy: policy_arn("version.policy", &policy)?, from, to }
        }
        Change::Group(v1::GroupChange { group, attach, detach }) => {
            attachments("group", Owner::Group(name("group.group", group)?), &attach, &detach)?
        }
        Change::Attachments(v1::AttachmentChange { owner: own, attach, detach }) => {
            attachments("attachments", owner(own)?, &attach, &detach)?
        }
        Change::Inline(v1::InlineChange { owner: own, name: policy, document }) => {
            let invalid = |cause| Error::invalid(format!("`inline.name` is not valid: {cause}"));
            policy.parse::<model::PolicyName>().map_err(invalid)?;
            Edit::Inline { owner: owner(own)?, name: policy, document }
        }
        Change::Membership(v1::MembershipChange { user, group, remove }) => Edit::Membership {
            user: name("membership.user", user)?,
            group: name("membership.group", group)?,
            is_member: !remove,
        },
        Change::Boundary(v1::BoundaryChange { owner: own, policy }) => {
            let policy = policy.map(|arn| policy_arn("boundary.policy", &arn)).transpose()?;
            match owner(own)? {
                Owner::Group(_) => {
                    return Err(Error::invalid("a group has no permissions boundary"));
                }
                owner @ (Owner::User(_) | Owner::Role(_)) => Edit::Boundary { owner, policy },
            }
        }
        Change::Trust(v1::TrustChange { role, document }) => {
            Edit::Trust { role: name("trust.role", role)?, document }
        }
        Change::Resolution(v1::ConflictResolution { id, choice }) => {
            Edit::Resolution(conflicts::resolution(&id, &choice)?)
        }
    })
}

fn attachments(
    field: &str,
    owner: Owner,
    attach: &[String],
    detach: &[String],
) -> Result<Edit, Error> {
    if attach.len() + detach.len() > POLICIES_MAX {
        return Err(Error::invalid(format!(
            "`{field}` is over its limit of {POLICIES_MAX} policies"
        )));
    }
    let all = |list: &str, arns: &[String]| {
        let each = arns.iter().map(|arn| policy_arn(&format!("{field}.{list}"), arn));
        each.collect::<Result<Vec<_>, Error>>()
    };
    Ok(Edit::Attachments { owner, attach: all("attach", attach)?, detach: all("detach", detach)? })
}

fn owner(message: Option<v1::PolicyOwner>) -> Result<Owner, Error> {
    match message.and_then(|message| message.owner) {
        Some(policy_owner::Owner::User(text)) => name("owner.user", text).map(Owner::User),
        Some(policy_owner::Owner::Group(text)) => name("owner.group", text).map(Owner::Group),
        Some(policy_owner::Owner::Role(text)) => name("owner.role", text).map(Owner::Role),
        None => Err(Error::invalid("`owner` is missing")),
    }
}

fn name(field: &str, text: String) -> Result<String, Error> {
    if (1..=NAME_BYTES_MAX).contains(&text.len()) {
        return Ok(text);
    }
    Err(Error::invalid(format!("`{field}` must have 1 to {NAME_BYTES_MAX} bytes")))
}

fn policy_arn(field: &str, text: &str) -> Result<PolicyArn, Error> {
    text.parse().map_err(|_| {
        Error::invalid(format!(
            "`{field}` must be a policy's ARN, arn:aws:iam::ACCOUNT:policy/NAME"
        ))
    })
}
