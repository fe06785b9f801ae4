//! Roles that belong to a service. AWS: `CreateServiceLinkedRole`, `DeleteServiceLinkedRole`,
//! `GetServiceLinkedRoleDeletionStatus`.
//!
//! **Invariants.** A deletion that failed says why.
//!
//! **Must not know:** which services there are.

use identity::{
    Command, Query,
    iam::service_linked_role::{
        CreateServiceLinkedRole, DeleteServiceLinkedRole, DeletionStatus, GetDeletionStatus,
    },
};

use crate::{
    ApiError,
    call::{Action, Call, only_owner},
    protocol::{form::Params, shape::SERVICE_PRINCIPAL, xml::Xml},
};

/// The longest id of a deletion. AWS: `DeletionTaskIdType`.
const TASK_CHARS_MAX: usize = 1000;

pub(crate) const ACTIONS: &[Action] = &[
    Action::new("CreateServiceLinkedRole", create)
        .but("some services are missing; the role gets its AWS managed policy only if loaded"),
    Action::new("DeleteServiceLinkedRole", |p| {
        let command = DeleteServiceLinkedRole { name: only_owner(p)? };
        Ok(Call::Command(Command::DeleteServiceLinkedRole(command)))
    })
    .but("the role is deleted before the call returns"),
    Action::new("GetServiceLinkedRoleDeletionStatus", |mut params| {
        let task = params.required_text("DeletionTaskId", 1, TASK_CHARS_MAX);
        params.finish()?;
        let query = GetDeletionStatus { task: task? };
        Ok(Call::Query(Query::GetServiceLinkedRoleDeletionStatus(query)))
    }),
];

fn create(mut params: Params<'_>) -> Result<Call, ApiError> {
    let service = params.required_shape("AWSServiceName", &SERVICE_PRINCIPAL);
    let description = params.optional("Description");
    let suffix = params.optional("CustomSuffix");
    params.finish()?;
    let command =
        CreateServiceLinkedRole { service: service?, description: description?, suffix: suffix? };
    Ok(Call::Command(Command::CreateServiceLinkedRole(command)))
}

/// The answer to `GetServiceLinkedRoleDeletionStatus`.
pub(crate) fn write_status(xml: &mut Xml, status: DeletionStatus) {
    let (word, reason) = match status {
        DeletionStatus::NotStarted => ("NOT_STARTED", None),
        DeletionStatus::Succeeded => ("SUCCEEDED", None),
        DeletionStatus::Contested => (
            "FAILED",
            Some("The role was changed at another node while it was deleted. Delete it again."),
        ),
    };
    xml.text("Status", word);
    if let Some(reason) = reason {
        xml.element("Reason", |xml| xml.text("Reason", reason));
    }
}

#[cfg(test)]
mod tests {
    use expect_test::expect_file;
    use identity::Reply;

    use super::*;
    use crate::call::testing::{check_calls, check_replies};

    #[test]
    fn calls_are_read() {
        check_calls(
            &[
                "Action=CreateServiceLinkedRole&AWSServiceName=rds.amazonaws.com",
                "Action=CreateServiceLinkedRole&AWSServiceName=autoscaling.amazonaws.com\
           &Description=CI&CustomSuffix=a",
                "Action=DeleteServiceLinkedRole&RoleName=AWSServiceRoleForRDS",
                "Action=GetServiceLinkedRoleDeletionStatus&DeletionTaskId=task/a",
                "Action=CreateServiceLinkedRole&AWSServiceName=rds/&CustomSuffix=",
                "Action=GetServiceLinkedRoleDeletionStatus&DeletionTaskId=",
            ],
            expect_file!["../../testdata/service_linked_role-calls.txt"],
        );
    }

    #[test]
    fn replies_are_written() {
        let task = "task/aws-service-role/rds.amazonaws.com/AWSServiceRoleForRDS/1";
        let status = |status| {
            let reply = Reply::GetServiceLinkedRoleDeletionStatus(status);
            ("GetServiceLinkedRoleDeletionStatus", reply)
        };
        check_replies(
            [
                ("DeleteServiceLinkedRole", Reply::DeleteServiceLinkedRole(task.to_owned())),
                status(DeletionStatus::NotStarted),
                status(DeletionStatus::Succeeded),
                status(DeletionStatus::Contested),
            ],
            expect_file!["../../testdata/service_linked_role-replies.txt"],
        );
    }
}
