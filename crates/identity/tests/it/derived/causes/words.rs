//! The words of a cause and of its preview tell an administrator enough to decide.

use std::fmt::Write as _;

use crdt::NodeId;
use expect_test::{Expect, expect};
use identity::{
    Page,
    analysis::DecisionPreview,
    resolution::cause::{Decision, Selection},
};
use policy::analysis::Analyzer;

use super::{account, act, causes, plan, prepared, raced, revoke_eve};
use crate::{derived::must, history::History};

#[test]
fn a_change_names_its_target_also_once_it_is_settled() {
    let mut lines = String::new();
    for change in [
        "DeleteAccessKey eve key1",
        "UpdateAccessKey eve key1 Inactive",
        "DisableUser eve",
        "RemoveUserFromGroup admins eve",
        "DeleteGroupPolicy admins all",
        "PutUserPolicy eve no deny:iam:*",
        "PutUserPermissionsBoundary eve Limit",
        "Deprovision eve",
    ] {
        let mut history = prepared();
        act(&mut history, 1, "eve", "TagUser bob team=b");
        act(&mut history, 0, "root", change);
        for step in ["sync", "collect\ncollect"] {
            history.run(step);
            let line = listed(&history);
            if !lines.contains(&line) {
                lines += &line;
            }
        }
    }
    expect![[r#"
        DeleteAccessKey by root: access key key1 of user eve
          TagUser by user/eve: user bob, tag `team`
        UpdateAccessKey by root: access key key1 of user eve, status
          TagUser by user/eve: user bob, tag `team`
        DisableUser by root: user eve, whether it is disabled
          TagUser by user/eve: user bob, tag `team`
        RemoveUserFromGroup by root: user eve, membership in group/admins
          TagUser by user/eve: user bob, tag `team`
        DeleteGroupPolicy by root: group admins, inline policy `all`
          TagUser by user/eve: user bob, tag `team`
        PutUserPolicy by root: user eve, inline policy `no`
          TagUser by user/eve: user bob, tag `team`
        PutUserPermissionsBoundary by root: user eve, permissions boundary
          TagUser by user/eve: user bob, tag `team`
        SCIM or console deletion by root: access key key1 of user eve; user eve
          TagUser by user/eve (deleted, AIDA7QWOEIAJRJPNQHOPE): user bob, tag `team`
        SCIM or console deletion by root: user eve
          TagUser by user/eve (deleted, AIDA7QWOEIAJRJPNQHOPE): user bob, tag `team`
    "#]]
    .assert_eq(&lines);
}

#[test]
fn a_change_in_another_account_names_only_that_account() {
    let mut history = prepared();
    act(&mut history, 0, "root@222222222222", "CreateAccessKey");
    history.run("sync");
    act(&mut history, 1, "root@222222222222", "CreateUser new");
    let freeze = "CreateGuardRail no deny:iam:Create*; AttachGuardRail key8 222222222222";
    act(&mut history, 0, "root", freeze);
    for step in ["sync", "collect\ncollect"] {
        history.run(step);
        let [cause] = causes(&history).try_into().unwrap();
        assert_eq!(cause.changes[0].targets, ["an item of account 123456789012"]);
    }
}

#[test]
fn a_session_names_the_person_that_started_its_chain() {
    let mut history = prepared();
    must(&mut history, "open role b: eve AssumeRole ops\nopen chained b: role AssumeRole next");
    act(&mut history, 1, "role", "TagUser bob one=1");
    act(&mut history, 1, "chained", "TagUser bob two=2");
    act(&mut history, 0, "root", "DeleteAccessKey eve key1");
    history.run("collect\ncollect");
    expect![[r#"
        DeleteAccessKey by root: an access key of user eve
          TagUser by role/ops (session `sess` of user/eve): user bob, tag `one`
          TagUser by role/next (session `sess` of user/eve): user bob, tag `two`
    "#]]
    .assert_eq(&listed(&history));
}

#[test]
fn calls_have_the_names_that_their_callers_used() {
    let history = raced("Deprovision bob; CreateGuardRail freeze deny:s3:Put*; CreateUser new");
    expect![[r#"
        DisableUser by root: user eve, whether it is disabled
          organizations:CreatePolicy by user/eve: account 123456789012, SCP key7
          CreateUser by user/eve: user new
          SCIM or console deletion by user/eve: user bob
    "#]]
    .assert_eq(&listed(&history));
}

#[test]
fn a_side_tells_a_valid_caller_from_a_revoked_one() {
    let mut history = prepared();
    act(&mut history, 1, "eve", "CreateAccessKey bob; DeleteAccessKey bob key7; CreateGroup g");
    act(&mut history, 1, "eve", "RemoveUserFromGroup staff svc; DetachGroupPolicy staff P");
    act(&mut history, 1, "root", "DeleteGroup staff");
    act(&mut history, 1, "eve", "CreateAccessKey svc");
    revoke_eve(&mut history);
    let open = history.replicas[0].identity.conflicts(account(), &Page::default()).items;
    let mut lines = Vec::new();
    for conflict in open.iter().filter(|it| ["existence", "access_key"].contains(&it.kind.word())) {
        for side in conflict.sides.iter().filter(|it| it.doubt.is_some() || it.is_before) {
            let flags = [(side.is_before, " before"), (side.is_secret_known, " secret")];
            let flags: String = flags.iter().filter(|it| it.0).map(|it| it.1).collect();
            let doubt = side.doubt.as_deref().unwrap_or_default();
            lines.push(format!("{}{flags}: {doubt}", side.call).trim_end().to_owned());
        }
    }
    lines.sort();
    lines.dedup();
    expect![[r#"
        CreateAccessKey secret: its author's right was changed by DisableUser, node 1
        CreateGroup: its author's right was changed by DisableUser, node 1
        DeleteAccessKey: its author's right was changed by DisableUser, node 1
        DeleteGroup: its author is valid, but the call or one that it needed raced DisableUser, node 1
        DisableUser before:"#]].assert_eq(&lines.join("\n"));
}

#[test]
fn a_preview_warns_of_each_return_and_each_undone_revocation() {
    check(
        "DeleteAccessKey svc key2",
        Decision::Reject,
        expect![[r#"
        returns: access key key2 of user svc
        undoes: access key key2 of user svc: DeleteAccessKey by user/eve, at node 2
    "#]],
    );
    check(
        "UpdateAccessKey svc key2 Inactive",
        Decision::Reject,
        expect![[r#"
        returns: access key key2 of user svc, enabled again
        undoes: access key key2 of user svc, status: UpdateAccessKey by user/eve, at node 2
    "#]],
    );
    check(
        "DisableUser svc",
        Decision::Reject,
        expect![[r#"
        returns: user svc, enabled again
        undoes: user svc, whether it is disabled: DisableUser by user/eve, at node 2
    "#]],
    );
    check(
        "UpdateLoginProfile svc Correct2horse",
        Decision::Reject,
        expect![[r#"
        returns: user svc, login profile
        undoes: user svc, login profile: UpdateLoginProfile by user/eve, at node 2
    "#]],
    );
    check(
        "Deprovision svc",
        Decision::Reject,
        expect![[r#"
        returns: MFA device phone, for whom it is enabled
        returns: access key key2 of user svc
        returns: user svc
        returns: user svc, SSH public key key4
        returns: user svc, login profile
        returns: user svc, service-specific credential key6
        returns: user svc, signing certificate key5
        undoes: MFA device phone, for whom it is enabled: SCIM or console deletion by user/eve, at node 2
        undoes: access key key2 of user svc: SCIM or console deletion by user/eve, at node 2
        undoes: user svc: SCIM or console deletion by user/eve, at node 2
    "#]],
    );
    check(
        "DetachUserPolicy svc P; PutUserPolicy bob no deny:*",
        Decision::Reject,
        expect![[r#"
        undoes: user bob, inline policy `no`: PutUserPolicy by user/eve, at node 2
        undoes: user svc, attachment of policy/P: DetachUserPolicy by user/eve, at node 2
    "#]],
    );
    check("Deprovision svc; DisableUser bob", Decision::Keep, expect![""]);
    let grants = "CreateUser new; CreateAccessKey new; AttachUserPolicy bob P; TagUser svc team=b";
    check(grants, Decision::Reject, expect![""]);
    check(grants, Decision::Keep, expect![""]);
}

#[test]
fn an_enabled_user_reads_as_enabled() {
    let history = raced("DisableUser svc");
    let items = plan(&history, &second_node(), Decision::Reject).items(&Page::default()).items;
    assert_eq!(Vec::from_iter(items.iter().map(|item| &item.result)), ["enabled"]);
}

#[test]
fn a_user_that_returns_gains_only_the_access_of_its_policies() {
    let mut history = prepared();
    act(&mut history, 0, "root", "PutUserPolicy bob own allow:shop:*");
    history.run("collect");
    act(&mut history, 1, "eve", "Deprovision bob");
    revoke_eve(&mut history);
    assert_eq!(access(&history, Decision::Reject), ["user/bob +shop:*"]);
    assert_eq!(access(&history, Decision::Keep), ["user/bob -shop:*"]);
}

#[test]
fn a_preview_lists_the_help_desks_gain_from_a_user_that_stays_unprivileged() {
    let mut history = prepared();
    let own = serde_json::json!({"Version": "2012-10-17", "Statement": {
        "Effect": "Allow", "Action": "iam:UpdateLoginProfile", "Resource": "*",
        "Condition": {"Bool": {"writ:UserIsPrivileged": "false"}},
    }});
    act(&mut history, 0, "root", &format!("CreateUser desk; PutUserPolicy desk own {own}"));
    history.run("collect");
    act(&mut history, 1, "eve", "AttachUserPolicy bob aws/AdministratorAccess");
    revoke_eve(&mut history);
    let found = access(&history, Decision::Reject);
    assert!(
        found.iter().any(|it| it.starts_with("user/desk +iam:UpdateLoginProfile")),
        "{found:?}"
    );
}

/// Checks the warnings of a decision about calls by eve.
fn check(calls: &str, decision: Decision, expected: Expect) {
    let history = raced(calls);
    let warnings = plan(&history, &second_node(), decision).warnings();
    let returning = warnings.returning.iter().map(|it| format!("returns: {it}\n"));
    let undone = warnings.undone.iter().map(|it| format!("undoes: {it}\n"));
    expected.assert_eq(&shorten(&history, returning.chain(undone).collect()));
}

fn access(history: &History, decision: Decision) -> Vec<String> {
    let plan = plan(history, &second_node(), decision);
    let copy = DecisionPreview::read(&plan, (account(), history.now()));
    let mut lines = Vec::new();
    for one in copy.answer(&Analyzer::new(), 10).principals {
        for (sign, all) in [('+', &one.effect.gained), ('-', &one.effect.lost)] {
            let name = one.principal.resource();
            lines.extend(all.found.iter().map(|it| format!("{name} {sign}{}", it.actions)));
        }
    }
    lines
}

fn listed(history: &History) -> String {
    let mut text = String::new();
    for cause in causes(history) {
        for (lead, calls) in [("", cause.changes), ("  ", cause.doubted_calls)] {
            for call in calls {
                let targets = call.targets.join("; ");
                writeln!(text, "{lead}{} by {}: {targets}", call.call, call.person).unwrap();
            }
        }
    }
    shorten(history, text)
}

/// Replaces the random ids of credentials with their names in scripts.
fn shorten(history: &History, text: String) -> String {
    let keys = history.made_keys.iter().zip(1..);
    let text = keys.fold(text, |text, (id, number)| text.replace(id, &format!("key{number}")));
    text.replace("arn:aws:iam::123456789012:", "")
}

fn second_node() -> Selection {
    Selection { node: Some(NodeId(2)), ..Selection::default() }
}
