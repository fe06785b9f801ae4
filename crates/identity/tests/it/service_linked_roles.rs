//! Roles that belong to a service.

use expect_test::expect;
use identity::{
    Reply,
    iam::service_linked_role::{DELETIONS_MAX, DeletionStatus},
};

use crate::{
    history::{History, check_history},
    parse::parse,
};

const RDS: &str = "AWSServiceRoleForRDS";

#[test]
fn a_service_has_one_role_unless_it_takes_a_suffix() {
    check_history(
        "root CreateServiceLinkedRole rds
        root CreateServiceLinkedRole rds
        root CreateServiceLinkedRole rds b
        quiet root CreateServiceLinkedRole autoscaling
        quiet root CreateServiceLinkedRole autoscaling b
        root CreateServiceLinkedRole autoscaling b
        root CreateServiceLinkedRole autoscaling aaaaaaaaaabbbbbbbbbbccccccccccddddddddddeeeeeeeeee
        root CreateServiceLinkedRole ec3
        quiet root CreateUser bob
        quiet root CreateAccessKey bob
        bob CreateServiceLinkedRole kafka
        quiet root PutUserPolicy bob in \
           {\"Version\":\"2012-10-17\",\"Statement\":{\"Effect\":\"Allow\",\"Action\":\"iam:*\",\
           \"Resource\":\"arn:aws:iam::*:role/aws-service-role/*\",\"Condition\":{\"StringEquals\":\
           {\"iam:AWSServiceName\":\"kafka.amazonaws.com\"}}}}
        quiet bob CreateServiceLinkedRole kafka
        bob CreateServiceLinkedRole mq",
        expect![[r#"
            root CreateServiceLinkedRole rds
                CreateServiceLinkedRole(Role { id: AROA…, name: RoleName("AWSServiceRoleForRDS"), path: Path("/aws-service-role/rds.amazonaws.com/"), arn: Arn { text: "arn:aws:iam::123456789012:role/aws-service-role/rds.amazonaws.com/AWSServiceRoleForRDS", colons: [3, 7, 11, 12, 25] }, created: T, trust_policy: "{\"Version\":\"2012-10-17\",\"Statement\":[{\"Action\":[\"sts:AssumeRole\"],\"Principal\":{\"Service\":[\"rds.amazonaws.com\"]},\"Effect\":\"Allow\"}]}", description: None, max_session_duration: MaxSessionDuration(3600), boundary: None, tags: [], last_used: None, source: None })
            root CreateServiceLinkedRole rds
                LinkedRole(NameTaken { name: "AWSServiceRoleForRDS" })
            root CreateServiceLinkedRole rds b
                LinkedRole(Suffix { service: "rds.amazonaws.com" })
            root CreateServiceLinkedRole autoscaling b
                LinkedRole(NameTaken { name: "AWSServiceRoleForAutoScaling_b" })
            root CreateServiceLinkedRole autoscaling aaaaaaaaaabbbbbbbbbbccccccccccddddddddddeeeeeeeeee
                LinkedRole(NameTooLong { name: "AWSServiceRoleForAutoScaling_aaaaaaaaaabbbbbbbbbbccccccccccddddddddddeeeeeeeeee" })
            root CreateServiceLinkedRole ec3
                LinkedRole(Service { service: "ec3.amazonaws.com" })
            bob CreateServiceLinkedRole kafka
                AccessDenied { message: "User: arn:aws:iam::123456789012:user/bob is not authorized to perform: iam:CreateServiceLinkedRole on resource: arn:aws:iam::123456789012:role/aws-service-role/kafka.amazonaws.com/AWSServiceRoleForKafka because no identity-based policy allows the iam:CreateServiceLinkedRole action" }
            bob CreateServiceLinkedRole mq
                AccessDenied { message: "User: arn:aws:iam::123456789012:user/bob is not authorized to perform: iam:CreateServiceLinkedRole on resource: arn:aws:iam::123456789012:role/aws-service-role/mq.amazonaws.com/AWSServiceRoleForAmazonMQ because no identity-based policy allows the iam:CreateServiceLinkedRole action" }
        "#]],
    );
}

#[test]
fn only_the_service_says_what_its_role_may_do() {
    let mut history = History::new();
    history.run(
        "root CreateServiceLinkedRole rds
        root CreatePolicy P allow:s3:*
        root CreateInstanceProfile web",
    );
    let refused = [
        format!("AttachRolePolicy {RDS} P"),
        format!("DetachRolePolicy {RDS} P"),
        format!("PutRolePolicy {RDS} in allow:s3:*"),
        format!("DeleteRolePolicy {RDS} in"),
        format!("PutRolePermissionsBoundary {RDS} P"),
        format!("DeleteRolePermissionsBoundary {RDS}"),
        format!("UpdateAssumeRolePolicy {RDS} trust:123456789012"),
        format!("UpdateRole {RDS} 7200"),
        format!("DeleteRole {RDS}"),
        format!("AddRoleToInstanceProfile web {RDS}"),
        format!("RemoveRoleFromInstanceProfile web {RDS}"),
    ];
    for call in refused {
        let said = history.run(&format!("root {call}"));
        assert!(said.contains("UnmodifiableEntity"), "{said}");
    }
    for call in [format!("UpdateRoleDescription {RDS} CI"), format!("TagRole {RDS} a=b")] {
        let said = history.run(&format!("root {call}"));
        assert!(!said.contains("UnmodifiableEntity"), "{said}");
    }
    assert!(history.run(&format!("root AssumeRole {RDS}")).contains("AccessDenied"));
}

/// Deletes the role at a node; gives the deletion's id.
fn delete(history: &mut History, node: usize) -> String {
    let call = parse("DeleteServiceLinkedRole", &[RDS], &[]);
    match history.call(node, "root", &call) {
        Ok(Reply::DeleteServiceLinkedRole(task)) => task,
        other => panic!("{other:?}"),
    }
}

fn status(history: &mut History, node: usize, task: &str) -> Result<DeletionStatus, String> {
    let call = parse("GetServiceLinkedRoleDeletionStatus", &[task], &[]);
    match history.call(node, "root", &call) {
        Ok(Reply::GetServiceLinkedRoleDeletionStatus(status)) => Ok(status),
        other => Err(format!("{other:?}")),
    }
}

#[test]
fn every_node_tells_what_became_of_a_deletion_as_far_as_it_knows() {
    let mut history = History::new();
    history.run("root CreateServiceLinkedRole rds");
    history.run("sync");
    let task = delete(&mut history, 0);
    assert!(task.starts_with(&format!("task/aws-service-role/rds.amazonaws.com/{RDS}/")));
    assert_eq!(status(&mut history, 0, &task), Ok(DeletionStatus::Succeeded));
    assert_eq!(status(&mut history, 1, &task), Ok(DeletionStatus::NotStarted));
    // Who deletes it there as well has the same deletion.
    assert_eq!(delete(&mut history, 1), task);
    history.run("sync");
    history.run("collect");
    assert_eq!(status(&mut history, 1, &task), Ok(DeletionStatus::Succeeded));
    assert_eq!(history.run("conflicts").trim_start_matches("conflicts").trim(), "none");
    let other = task.replace("RDS", "MQ");
    assert!(status(&mut history, 0, &other).unwrap_err().contains("NoSuchEntity"));
    assert!(status(&mut history, 0, "task").unwrap_err().contains("LinkedRole"));
}

#[test]
fn a_deletion_failed_if_the_role_was_changed_at_once() {
    let mut history = History::new();
    history.run("root CreateServiceLinkedRole rds");
    history.run("sync\nlevel 3");
    let task = delete(&mut history, 0);
    history.run(&format!("b: root TagRole {RDS} a=b"));
    history.run("sync");
    assert_eq!(status(&mut history, 1, &task), Ok(DeletionStatus::Contested));
    // The way out that a conflict names is the call that deletes such roles.
    let said = history.run("conflicts");
    assert!(said.contains("remove: iam:DeleteServiceLinkedRole"), "{said}");
    assert_eq!(history.run("root Resolve existence remove").lines().count(), 2);
    assert_eq!(status(&mut history, 0, &task), Ok(DeletionStatus::Succeeded));
}

#[test]
fn the_oldest_deletion_makes_room_on_record() {
    let mut history = History::new();
    let mut tasks = Vec::new();
    for _ in 0..=DELETIONS_MAX {
        history.run("root CreateServiceLinkedRole rds");
        tasks.push(delete(&mut history, 0));
    }
    assert!(status(&mut history, 0, &tasks[0]).unwrap_err().contains("NoSuchEntity"));
    assert_eq!(status(&mut history, 0, &tasks[1]), Ok(DeletionStatus::Succeeded));
    assert_eq!(status(&mut history, 0, &tasks[DELETIONS_MAX]), Ok(DeletionStatus::Succeeded));
}
