//! No decision about a cause undoes a revocation that it does not list.

use identity::resolution::cause::Decision;

use super::{act, causes, conflicts, decide, prepared, revoke_eve, works};
use crate::{
    history::{ACCOUNT, History},
    missed::call,
};

/// `key7` is u's. Each of its permissions has one source.
const USER: &str = "CreateUser u; CreateAccessKey u; PutUserPolicy u own allow:sqs:*
    AttachUserPolicy u Limit; CreateGroup g; PutGroupPolicy g own allow:sns:*; AddUserToGroup g u
    CreatePolicy Stop deny:*";

#[test]
fn rejecting_a_call_leaves_the_later_revocation_of_a_valid_caller() {
    let (start, mut lost) = (with_user(), Vec::new());
    let repeated = |call, action| (call, call, action);
    for (doubted, valid, action) in [
        repeated("RemoveUserFromGroup g u", "sns:Publish"),
        repeated("DetachUserPolicy u Limit", "s3:GetObject"),
        repeated("DeleteUserPolicy u own", "sqs:Send"),
        repeated("AttachUserPolicy u Stop", "sqs:Send"),
        repeated("PutUserPermissionsBoundary u Limit", "sqs:Send"),
        repeated("DisableUser u", "sqs:Send"),
        repeated("ScimDeactivate u", "sqs:Send"),
        repeated("ScimDelete u", "sqs:Send"),
        repeated("UpdateAccessKey u key7 Inactive", "sqs:Send"),
        repeated("DeleteAccessKey u key7", "sqs:Send"),
        ("DeleteAccessKey u key7", "UpdateAccessKey u key7 Inactive", "sqs:Send"),
        ("ScimDelete u", "DisableUser u", "sqs:Send"),
        ("ScimDelete u", "DeleteUser u", "sqs:Send"),
        ("RemoveUserFromGroup g u", "ScimRemove g u", "sns:Publish"),
        ("RemoveUserFromGroup g u", "ScimReplace g bob", "sns:Publish"),
        ("PutUserPolicy u own allow:*", "PutUserPolicy u own deny:*", "sqs:Send"),
        ("ScimPut u one active", "ScimPut u two inactive", "sqs:Send"),
    ] {
        for is_revoked in [false, true] {
            let mut history = start.clone();
            call(&mut history, 1, &format!("eve {doubted}")).unwrap();
            if is_revoked && let Err(error) = call(&mut history, 1, valid) {
                assert!(error.is_not_found(), "{valid}: {error:?}");
            }
            revoke_eve(&mut history);
            decide(&mut history, "root", Decision::Reject);
            assert_eq!(conflicts(&history), 0, "{doubted}; {valid}");
            if has_access(&mut history, action) == is_revoked {
                lost.push((doubted, valid, is_revoked));
            }
        }
    }
    assert_eq!(lost, []);
}

#[test]
fn a_repeated_deletion_of_an_api_key_is_final() {
    let mut history = prepared();
    for caller in ["eve", "root"] {
        act(&mut history, 1, caller, "DeleteServiceSpecificCredential svc key6");
    }
    revoke_eve(&mut history);
    assert_eq!(conflicts(&history), 0);
}

#[test]
fn a_valid_caller_repairs_a_doubted_policy_without_a_conflict() {
    let mut history = with_user();
    act(&mut history, 1, "eve", "PutUserPolicy u own deny:*");
    act(&mut history, 1, "root", "PutUserPolicy u own allow:sqs:*");
    revoke_eve(&mut history);
    assert_eq!((conflicts(&history), has_access(&mut history, "sqs:Send")), (0, true));
}

#[test]
fn a_cause_lists_a_revocation_that_followed_another_change() {
    let mut history = prepared();
    act(&mut history, 1, "eve", "CreateAccessKey bob");
    act(&mut history, 0, "root", "DeleteAccessKey eve key1");
    revoke_eve(&mut history);
    assert_eq!(changes(&history), ["DeleteAccessKey, DisableUser"]);
}

#[test]
fn an_item_that_a_removal_missed_has_a_cause_of_its_own() {
    let mut history = prepared();
    act(&mut history, 1, "eve", "CreateAccessKey bob; CreateAccessKey svc");
    act(&mut history, 0, "root", "DisableUser eve; DeleteAccessKey bob key7");
    history.run("collect");
    assert_eq!(changes(&history), ["DisableUser", "DisableUser, DeleteAccessKey (not found)"]);
}

#[test]
fn a_rename_that_a_removal_missed_can_be_kept_but_not_rejected() {
    for (rename, removal, again) in [
        ("UpdateGroup g h", "RemoveUserFromGroup h svc", "UpdateGroup h i"),
        ("UpdateUser u U2", "DeleteUserPolicy U2 own", "UpdateUser U2 u"),
    ] {
        let mut history = with_user();
        history.run("root AddUserToGroup g svc\ncollect");
        act(&mut history, 0, "root", rename);
        act(&mut history, 1, "root", removal);
        history.run("collect");
        decide(&mut history, "root", Decision::Reject);
        assert!(call(&mut history, 0, again).is_err());
        assert!(!has_access(&mut history, "sns:Publish"), "{rename}");
        call(&mut history, 0, removal).unwrap();
        assert_eq!(decide(&mut history, "root", Decision::Keep), []);
        call(&mut history, 0, again).unwrap();
        assert_eq!((conflicts(&history), has_access(&mut history, "sns:Publish")), (0, true));
    }
}

fn with_user() -> History {
    let mut history = prepared();
    act(&mut history, 0, "root", USER);
    history.run("decide\ncollect");
    history
}

fn has_access(history: &mut History, action: &str) -> bool {
    works(history, "key7")
        && history.run(&format!("may arn:aws:iam::{ACCOUNT}:user/u {action} *")).contains("Allow")
}

/// Returns the actions of each cause's changes.
fn changes(history: &History) -> Vec<String> {
    let actions = |cause: wire::v1::ConflictCause| {
        Vec::from_iter(cause.changes.into_iter().map(|change| change.action)).join(", ")
    };
    let mut all = Vec::from_iter(causes(history).into_iter().map(actions));
    all.sort();
    all
}
