//! Keeping an entity or a credential whose creation is doubted.

use identity::{
    Command, ConflictKind, Page,
    resolution::{Choice, Resolve},
};

use super::{LAPSE, conflicts, must, with_eve};
use crate::history::{ACCOUNT, History};

const NEW_USER: &str = "CreateUser spare\nPutUserPolicy spare all allow:*\nCreateAccessKey spare";

#[test]
fn every_conflict_of_a_doubted_creation_can_be_kept() {
    for calls in [
        NEW_USER,
        "CreateGroup g",
        "CreateRole r trust:123456789012",
        "CreatePolicy P allow:*",
        "CreateInstanceProfile box",
        "CreateOpenIDConnectProvider idp web",
        "CreateSAMLProvider idp metadata-1.xml",
        "CreateServiceSpecificCredential eve writ",
    ] {
        let mut history = doubted(calls);
        assert!(conflicts(&history) > 0, "{calls}");
        keep_all(&mut history, "root");
        assert_eq!(conflicts(&history), 0, "{}", history.run("conflicts"));
        history.run("decide\ncollect");
        assert_eq!(conflicts(&history), 0, "{calls}");
    }
}

#[test]
fn a_kept_user_has_no_key_or_policy_until_each_is_kept_with_its_own_permission() {
    let mut history = doubted(NEW_USER);
    must(&mut history, "root CreateUser desk\nroot CreateAccessKey desk");
    for (action, expected) in [
        ("UpdateUser", (false, false)),
        ("UpdateAccessKey", (false, false)),
        ("CreateUser", (false, false)),
        ("CreateAccessKey", (true, false)),
        ("PutUserPolicy", (true, true)),
    ] {
        must(&mut history, &format!("root PutUserPolicy desk {action} allow:iam:{action}"));
        keep_all(&mut history, "desk");
        let said = history.run(&format!("may arn:aws:iam::{ACCOUNT}:user/spare s3:Get *"));
        assert_eq!((authenticates(&mut history), said.contains("Allow")), expected, "{action}");
    }
}

#[test]
fn keeping_a_key_loses_to_a_deletion_and_to_a_revocation_of_the_resolver() {
    for (concurrent, works) in [
        ("b: root CreateUser bob", true),
        ("b: root DeleteAccessKey eve key2", false),
        ("b: root DeleteAccessKey eve key1", false),
        ("b: root RemoveUserFromGroup admins eve", false),
    ] {
        let mut history = doubted("CreateAccessKey eve");
        keep_all(&mut history, "eve");
        must(&mut history, &format!("{concurrent}\ncollect"));
        assert_eq!(authenticates(&mut history), works, "{concurrent}");
        keep_all(&mut history, "root");
        assert_eq!(authenticates(&mut history), !concurrent.contains("key2"), "{concurrent}");
    }
}

#[test]
fn keeping_a_key_does_not_undo_its_deactivation() {
    for caller in ["root", "eve"] {
        let mut history = with_eve();
        must(&mut history, &format!("{LAPSE}\nb: eve CreateAccessKey eve"));
        must(&mut history, &format!("b: {caller} UpdateAccessKey eve key2 Inactive\ncollect"));
        must(&mut history, "root Resolve access_key 2");
        assert!(!authenticates(&mut history), "{caller}");
    }
}

/// Returns a history in which eve made these calls while another node briefly denied her.
fn doubted(calls: &str) -> History {
    let mut history = with_eve();
    must(&mut history, LAPSE);
    calls.lines().for_each(|call| must(&mut history, &format!("b: eve {call}")));
    history.run("collect");
    history
}

/// Keeps a side of each conflict, until the first node refuses all that remain.
pub(super) fn keep_all(history: &mut History, caller: &str) {
    let (caller, account) = (history.caller(0, caller), ACCOUNT.parse().unwrap());
    for _ in 0..3 {
        let mut open = history.replicas[0].identity.conflicts(account, &Page::default()).items;
        open.sort_by_key(|conflict| conflict.kind != ConflictKind::Existence);
        for conflict in open {
            let mut choices = conflict.ways_out.iter().filter_map(|way| way.choice);
            let Some(choice) = choices.find(|choice| *choice != Choice::Remove) else { continue };
            let command = Command::ResolveConflict(Resolve { id: conflict.id, choice });
            let _refused = history.execute(0, &caller, &command);
        }
    }
}

fn authenticates(history: &mut History) -> bool {
    history.run("auth key2").contains("yes")
}
