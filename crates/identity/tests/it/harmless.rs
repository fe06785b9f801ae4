//! Particular races between a call and a change to its author's permissions.

use identity::{Error, Page, iam::timed};

use crate::{
    grants::expiry,
    history::{ACCOUNT, History, root},
};

const MEMBER: &str = "root@222222222222";
/// `key1` is ada's, `key2` eve's and `key3` the service's.
const SETUP: &str = "root CreateGroup admins
    root AttachGroupPolicy admins aws/AdministratorAccess
    root CreateUser ada
    root CreateAccessKey ada
    root AddUserToGroup admins ada
    root CreateUser eve
    root CreateAccessKey eve
    root PutUserPolicy eve all allow:iam:*
    root CreateUser svc
    root CreateAccessKey svc
    root CreateGroup other
    root CreateGroup frozen
    root PutGroupPolicy frozen no deny:s3:*
    root CreatePolicy Reads allow:s3:Get*
    root AttachUserPolicy svc Reads
    collect";

/// The rotation of the service's key at the second node.
const ROTATION: &str = "b: ada CreateAccessKey svc
    b: ada UpdateAccessKey svc key3 Inactive
    b: ada DeleteAccessKey svc key3";

#[test]
fn a_rotation_outlasts_each_change_that_leaves_its_permission() {
    for change in [
        "root AttachGroupPolicy admins aws/ReadOnlyAccess",
        "root TagUser ada team=x",
        "root PutUserPolicy ada no deny:s3:*",
        &condition("aws:TokenIssueTime"),
        "root GrantMembership other ada 10\nroot EndMembership other ada",
        "root UpdateUser ada adeline /staff/",
        "root PutUserPolicy ada all allow:*\nroot RemoveUserFromGroup admins ada",
        "root PutUserPermissionsBoundary ada aws/AdministratorAccess",
    ] {
        let mut history = raced(&format!("{change}\n{ROTATION}"));
        assert_eq!(conflicts(&history), 0, "{change}");
        assert_eq!(working(&mut history, ["key3", "key4"]), [false, true], "{change}");
    }
}

#[test]
fn a_rotation_is_doubted_by_each_change_that_may_refuse_it() {
    for change in [
        "root RemoveUserFromGroup admins ada",
        "root DetachGroupPolicy admins aws/AdministratorAccess",
        "root PutGroupPolicy admins no deny:iam:Create*",
        "root PutUserPermissionsBoundary ada Reads",
        "root DisableUser ada",
        "root UpdateAccessKey ada key1 Inactive",
        "root RemoveUserFromGroup admins ada\nroot PutUserPolicy ada all allow:*",
        "root PutUserPolicy ada no deny:iam:*\nroot DeleteUserPolicy ada no",
        "root PutGroupPolicy other no deny:iam:*\nroot AddUserToGroup other ada",
        // The record lacks this key, so the rule cannot tell.
        &condition("aws:UserAgent"),
    ] {
        let mut history = raced(&format!("{change}\n{ROTATION}"));
        assert_eq!(working(&mut history, ["key4"]), [false], "{change}");
    }
}

#[test]
fn a_sessions_write_is_doubted_only_if_the_role_may_admit_fewer_requests() {
    let statement = |effect: &str, users: &[&str]| {
        let arns =
            Vec::from_iter(users.iter().map(|it| format!("arn:aws:iam::{ACCOUNT}:user/{it}")));
        let principal = format!("{arns:?}").replace(' ', "");
        format!(
            r#"{{"Effect":"{effect}","Action":"sts:AssumeRole","Principal":{{"AWS":{principal}}}}}"#
        )
    };
    let policy = |all: &[&str]| format!(r#"{{"Statement":[{}]}}"#, all.join(","));
    let update = |all: &[&str]| format!("UpdateAssumeRolePolicy ops {}", policy(all));
    let (ada, eve) = (&statement("Allow", &["ada"]), &statement("Allow", &["eve"]));
    let condition = r#""Condition":{"Null":{"sts:ExternalId":"false"}},"Action""#;
    for (change, works) in [
        ("UpdateRole ops 7200".to_owned(), true),
        (update(&[ada]), true),
        (update(&[eve, ada]), true),
        (update(&[&statement("Allow", &["eve", "ada"])]), true),
        (update(&[eve]), false),
        (update(&[ada, &statement("Deny", &["ada"])]), false),
        (update(&[&ada.replace(r#""Action""#, condition)]), false),
    ] {
        let mut history = setup();
        history.run(&format!(
            "root CreateRole ops {}\nroot PutRolePolicy ops all allow:*\ncollect\nroot {change}
            open job b: ada AssumeRole ops\nb: job CreateAccessKey svc\ncollect",
            policy(&[ada])
        ));
        assert_eq!(working(&mut history, ["key4"]), [works], "{change}");
    }
}

#[test]
fn a_users_own_rotation_outlasts_a_change_of_its_path() {
    let own = r#""Action":"iam:*","Resource":"arn:aws:iam::*:user/*${aws:username}""#;
    let policy = format!(r#"{{"Version":"2012-10-17","Statement":{{"Effect":"Allow",{own}}}}}"#);
    let race = "root UpdateUser svc svc /staff/\nb: svc CreateAccessKey svc";
    let mut history = raced(&format!("root PutUserPolicy svc own {policy}\ncollect\n{race}"));
    assert_eq!(working(&mut history, ["key4"]), [true]);
}

#[test]
fn administrators_who_replace_their_policy_are_not_locked_out() {
    let mut history = raced(
        "root TagUser ada team=x
        b: ada CreatePolicy All allow:*
        b: ada AttachGroupPolicy admins All
        b: ada DetachGroupPolicy admins aws/AdministratorAccess
        b: ada CreateUser new",
    );
    assert_eq!(conflicts(&history), 0);
    assert!(may(&mut history, "ada", "iam:CreateUser"));
}

#[test]
fn only_a_service_control_policy_that_can_deny_doubts_a_members_root_user() {
    for (change, works) in [
        ("root UpdateGuardRail key4 deny:iam:*", true),
        ("root AttachGuardRail key4 222222222222", true),
        ("root UpdateGuardRail key4 deny:iam:*\nroot AttachGuardRail key4 222222222222", false),
    ] {
        let mut history = raced(&format!(
            "root CreateGuardRail rail deny:s3:*\n{MEMBER} CreateAccessKey\ncollect\n{change}
                b: {MEMBER} CreateAccessKey\nb: {MEMBER} DeleteAccessKey - key5"
        ));
        let newest = format!("key{}", 6 + change.matches("Update").count());
        assert_eq!(working(&mut history, [&newest]), [works], "{change}");
    }
}

#[test]
fn a_membership_that_copied_a_doubted_end_keeps_its_denies() {
    for expires_first in [false, true] {
        let mut history = setup();
        history.run("root DisableUser eve\nb: eve GrantMembership frozen svc 10");
        history.run("b: root AddUserToGroup frozen svc");
        if !expires_first {
            history.run("sync");
            let repeated = history.run("root AddUserToGroup frozen svc");
            assert!(repeated.contains("Grant(Conflict)"), "{repeated}");
        }
        history.skip(10);
        assert_eq!(expire(&mut history, 1).is_ok(), expires_first);
        history.run("collect");
        assert_eq!(timed::ended(&history.replicas[0].identity, history.now()).count(), 0);
        assert!(!may(&mut history, "svc", "s3:GetObject"), "{expires_first}");
    }
}

#[test]
fn the_extension_of_a_doubted_grant_is_withheld() {
    let mut history = raced(
        "root DisableUser eve
        b: eve GrantMembership admins svc 100
        b: root ExtendMembership admins svc 1000",
    );
    assert!(!may(&mut history, "svc", "iam:CreateUser"));
}

#[test]
fn a_doubted_mode_that_requires_nothing_leaves_plain_saml_assertions_working() {
    let history = &mut raced(
        "root CreateSAMLProvider idp metadata-1.xml
        collect
        root DisableUser eve
        b: eve UpdateSAMLProvider idp encryption:Allowed",
    );
    assert_eq!(conflicts(history), 1);
    assert!(history.run("root GetSAMLProvider idp").contains("Some(Allowed)"));
}

#[test]
fn a_tag_or_a_deactivation_does_not_undo_a_deletion() {
    let leave = "ada UpdateAccessKey svc key3 Inactive
        ada DeleteAccessKey svc key3
        ada DetachUserPolicy svc Reads
        ada DeleteUser svc";
    let successor = "ada CreateUser svc\nada CreateAccessKey svc";
    // A `Deny` can read a tag, so a tag also means the successor's name.
    for (other, is_harmless) in [
        ("b: ada TagUser svc team=x", false),
        ("b: ada TagUser svc old=2", false),
        ("b: ada UpdateAccessKey svc key3 Inactive", true),
    ] {
        let tagged = "root TagUser svc old=1\ncollect";
        assert_eq!(conflicts(&raced(&format!("{tagged}\n{leave}\n{other}"))), 0, "{other}");
        let mut history = raced(&format!("{tagged}\n{leave}\n{successor}\n{other}"));
        assert_eq!(conflicts(&history) == 0, is_harmless, "{}", history.run("conflicts"));
        assert_eq!(working(&mut history, ["key3", "key4"]), [false, is_harmless], "{other}");
    }
    // Equal deletions cost nothing, but the second one also means the successor's name.
    let both = leave.replace("ada", "b: ada");
    assert_eq!(conflicts(&raced(&format!("{leave}\n{both}"))), 0);
    let mut history = raced(&format!("{leave}\n{successor}\n{both}"));
    assert_eq!(working(&mut history, ["key3", "key4"]), [false, false]);
}

/// Returns the call that denies ada everything if a key has the value `x`.
fn condition(key: &str) -> String {
    let deny = r#""Effect":"Deny","Action":"iam:*","Resource":"*""#;
    let when = format!(r#""Condition":{{"StringEquals":{{"{key}":"x"}}}}"#);
    format!(r#"root PutUserPolicy ada no {{"Version":"2012-10-17","Statement":{{{deny},{when}}}}}"#)
}

fn setup() -> History {
    let mut history = History::recording();
    history.run(SETUP);
    history
}

/// Runs the steps, which must all write, and merges.
fn raced(steps: &str) -> History {
    let mut history = setup();
    for step in steps.lines().map(str::trim) {
        let count = |it: &History| it.replicas.iter().map(|it| it.log.len()).sum::<usize>();
        let (before, said) = (count(&history), history.run(step));
        assert!(step == "collect" || count(&history) > before, "{said}");
    }
    history.run("collect");
    history
}

fn expire(history: &mut History, node: usize) -> Result<(), Error> {
    let identity = &history.replicas[node].identity;
    let removal = expiry(identity, history.now(), ("ExpireMembership", &["frozen", "svc"]))?;
    history.execute(node, &root(ACCOUNT.parse().unwrap()), &removal).map(drop)
}

fn conflicts(history: &History) -> usize {
    history.replicas[0].identity.conflicts(ACCOUNT.parse().unwrap(), &Page::default()).items.len()
}

fn working<const N: usize>(history: &mut History, keys: [&str; N]) -> [bool; N] {
    keys.map(|key| history.run(&format!("auth {key}")).contains("yes"))
}

fn may(history: &mut History, user: &str, action: &str) -> bool {
    history.run(&format!("may arn:aws:iam::{ACCOUNT}:user/{user} {action} *")).contains("Allow")
}
