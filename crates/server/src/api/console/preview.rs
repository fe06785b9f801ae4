//! Previews a form's change with the operation behind `Access.CompareAccess`.

use identity::{
    NewVersion, PRINCIPALS_PER_PAGE_MAX, Page,
    analysis::{Edit, Owner},
    iam::policy::PolicyArn,
};
use serde_json::Value;
use web_console::{Change, Failure};

use super::views;
use crate::service::{
    Call,
    access::{self, Comparison},
    conflicts,
};

/// The most gains, and the most losses, that a page lists for one principal.
const DIFFERENCES_MAX: usize = 25;

pub(super) async fn effects(call: Call, change: Change<'_>) -> Result<Value, Failure> {
    let page = Page { marker: None, max_items: PRINCIPALS_PER_PAGE_MAX };
    let (edit, context) = (edit(change)?, Vec::new());
    let question = Comparison { edit, context, page, differences_max: DIFFERENCES_MAX };
    Ok(views::effects(access::compare(call, question, "").await?.0))
}

fn edit(change: Change<'_>) -> Result<Edit, Failure> {
    Ok(match change {
        Change::Document { policy, document } => Edit::Version {
            policy: arn(policy)?,
            from: None,
            to: NewVersion::Text(document.into()),
        },
        Change::Attach { owner: own, policy } => {
            Edit::Attachments { owner: owner(own), attach: vec![arn(policy)?], detach: Vec::new() }
        }
        Change::Detach { owner: own, policy } => {
            Edit::Attachments { owner: owner(own), attach: Vec::new(), detach: vec![arn(policy)?] }
        }
        Change::Inline { owner: own, name, document } => Edit::Inline {
            owner: owner(own),
            name: name.into(),
            document: document.map(Into::into),
        },
        Change::Membership { user, group, is_member } => {
            Edit::Membership { user: user.into(), group: group.into(), is_member }
        }
        Change::Boundary { owner: own, policy } => {
            Edit::Boundary { owner: owner(own), policy: policy.map(arn).transpose()? }
        }
        Change::Trust { role, document } => {
            Edit::Trust { role: role.into(), document: document.into() }
        }
        Change::Resolution { id, choice } => Edit::Resolution(conflicts::resolution(id, choice)?),
    })
}

fn owner((parameter, name): (&str, &str)) -> Owner {
    match parameter {
        "UserName" => Owner::User(name.into()),
        "GroupName" => Owner::Group(name.into()),
        _ => Owner::Role(name.into()),
    }
}

fn arn(text: &str) -> Result<PolicyArn, Failure> {
    text.parse().map_err(|_| Failure::new(400, "The policy's ARN is not valid."))
}
