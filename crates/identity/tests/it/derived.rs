//! Derived authority: sessions whose issue races a revocation, and the marks that end sessions.

mod brief;
pub(crate) mod causes;
mod chains;
mod clocks;
mod creations;
mod tokens;

use identity::{
    Caller, Command, Issue, Page, Reply, ValidCaller,
    sts::{
        RevokeRoleSessions,
        saml_assertion::{Assertion, VerifiedAssertion, provider_keys},
        web_identity::{KeySource, VerifiedToken},
    },
};

use crate::{
    federation::make_role,
    history::{ACCOUNT, History, root},
    parse::name,
    saml_assertions, web_identity,
};

/// `key1` is eve's. Her group lets her do everything.
const SETUP: &str = "root CreateUser eve
    root CreateAccessKey eve
    root CreateGroup admins
    root PutGroupPolicy admins all allow:*
    root AddUserToGroup admins eve
    root CreateRole ops trust:123456789012
    root UpdateRole ops 7200
    root PutRolePolicy ops all allow:*
    root CreateRole next trust:123456789012
    root PutRolePolicy next all allow:*
    root EnableOrganizationsRootCredentialsManagement
    sync";

/// Each takes away eve's permission to get a session.
const REVOCATIONS: &[&str] = &[
    "root DisableUser eve",
    "root DisableUser eve\nroot EnableUser eve",
    "root DeleteAccessKey eve key1",
    "root UpdateAccessKey eve key1 Inactive",
    "root RemoveUserFromGroup admins eve",
    "root DeleteGroupPolicy admins all",
    "root PutUserPolicy eve no deny:sts:*",
    "root PutUserPermissionsBoundary eve aws/ReadOnlyAccess",
    "root DeleteAccessKey eve key1\nroot RemoveUserFromGroup admins eve\nroot DeleteUser eve",
];

/// Each ends only sessions of `ops`, and sessions chained from them.
const ROLE_REVOCATIONS: &[&str] = &[
    "root UpdateAssumeRolePolicy ops trust:222222222222",
    "root UpdateRole ops 3600",
    "root RevokeRoleSessions ops",
];

/// Doubts eve's concurrent calls, but leaves her permission in the end.
const LAPSE: &str = "root PutUserPolicy eve lapse deny:*\nroot DeleteUserPolicy eve lapse";

/// Each leaves the permission. The first and the change of the trust policy doubt the issue.
const EDITS: &[&str] = &[
    LAPSE,
    "root TagUser eve team=x",
    "root UpdateUser eve eva",
    "root TagRole ops team=x",
    "root AttachRolePolicy ops aws/ReadOnlyAccess",
    "root PutUserPolicy eve no deny:s3:*",
    "root PutGroupPolicy admins all allow:sts:*",
    "root UpdateAssumeRolePolicy ops trust:arn:aws:iam::123456789012:user/eve",
    "root RevokeRoleSessions ops someone",
];

const ROLE_SESSIONS: &str = "open role b: eve AssumeRole ops 7200 - +team=a
    open scoped b: role GetScopedCredentials allow:s3:*
    open chained b: role AssumeRole next
    open twice b: chained AssumeRole next";
const OF_ROLES: [&str; 4] = ["role", "scoped", "chained", "twice"];
const OTHER_SESSIONS: &str = "open federated b: eve GetFederationToken guest allow:*
    open task b: eve AssumeRoot 222222222222 IAMAuditRootUserCredentials";

#[test]
fn a_session_that_raced_a_revocation_is_refused_even_after_collection() {
    for revocation in REVOCATIONS.iter().chain(ROLE_REVOCATIONS) {
        let mut history = with_eve();
        must(&mut history, &format!("{revocation}\n{ROLE_SESSIONS}\n{OTHER_SESSIONS}"));
        assert_eq!(working(&history, 1, &OF_ROLES), OF_ROLES, "{revocation}");
        let others = ["federated", "task"];
        let kept: &[&str] = if ROLE_REVOCATIONS.contains(revocation) { &others } else { &[] };
        for step in ["", "sync", "collect"] {
            history.run(step);
            for node in if step.is_empty() { 0..1 } else { 0..2 } {
                assert_eq!(working(&history, node, &OF_ROLES), [""; 0], "{revocation}; {step}");
                assert_eq!(working(&history, node, &others), kept, "{revocation}; {step}");
            }
        }
    }
}

#[test]
fn an_unrelated_concurrent_edit_ends_no_session() {
    for edit in EDITS {
        let mut history = with_eve();
        must(&mut history, &format!("{edit}\n{ROLE_SESSIONS}"));
        for step in ["", "sync", "collect"] {
            history.run(step);
            assert_eq!(working(&history, 0, &OF_ROLES), OF_ROLES, "{edit}; {step}");
        }
        assert_eq!(conflicts(&history), 0, "{edit}");
    }
}

#[test]
fn a_session_outlasts_a_later_permission_change_but_not_a_later_mark() {
    for revocation in REVOCATIONS.iter().chain(ROLE_REVOCATIONS) {
        let mut history = with_eve();
        must(&mut history, &format!("{ROLE_SESSIONS}\nsync\n{revocation}\ncollect"));
        let is_mark = revocation.contains("Disable") || revocation.contains("Revoke");
        let kept: &[&str] = if is_mark { &[] } else { &OF_ROLES };
        assert_eq!(working(&history, 1, &OF_ROLES), kept, "{revocation}");
    }
}

#[test]
fn a_session_that_rests_on_a_doubted_write_is_refused_and_its_writes_are_doubted() {
    let by_new_user = "b: eve CreateUser spare
        b: eve PutUserPolicy spare all allow:*
        b: eve CreateAccessKey spare
        open role b: spare AssumeRole ops";
    let by_new_trust = "b: eve UpdateAssumeRolePolicy closed trust:123456789012
        open role b: bob AssumeRole closed";
    for steps in [by_new_user, by_new_trust] {
        let mut history = with_eve();
        must(
            &mut history,
            &format!(
                "root CreateUser bob
                root PutUserPolicy bob assume allow:sts:*
                root CreateRole closed trust:222222222222
                root PutRolePolicy closed all allow:*
                sync
                root DisableUser eve
                {steps}
                b: role PutUserPolicy bob admin allow:iam:*
                collect"
            ),
        );
        assert_eq!(working(&history, 0, &["role"]), [""; 0], "{steps}");
        assert!(history.run("bob CreateUser admin").contains("AccessDenied"), "{steps}");
        assert!(history.run("conflicts").contains("inline policy `admin`"), "{steps}");
    }
}

#[test]
fn a_write_is_doubted_with_its_issue_even_if_the_issuer_dropped_the_key_first() {
    let mut history = with_eve();
    must(
        &mut history,
        "root DeleteAccessKey eve key1
        open role b: eve AssumeRole ops
        b: role DeleteAccessKey eve key1
        b: role CreateAccessKey eve
        sync",
    );
    assert_eq!(history.run("auth key2"), "auth key2\n    no\n");
}

#[test]
fn a_write_that_races_the_revocation_of_its_role_sessions_is_doubted() {
    let mut history = with_eve();
    must(&mut history, &format!("{ROLE_SESSIONS}\ncollect"));
    must(&mut history, "root RevokeRoleSessions ops\nb: twice CreateAccessKey eve\nsync");
    assert_eq!(history.run("auth key2"), "auth key2\n    no\n");
    must(&mut history, "open fresh eve AssumeRole ops\ncollect");
    assert_eq!(working(&history, 1, &["role", "fresh"]), ["fresh"]);
}

#[test]
fn a_cached_session_notices_a_doubt_and_a_mark() {
    for revocation in ["root DeleteGroupPolicy admins all", "root RevokeRoleSessions ops"] {
        let mut history = with_eve();
        must(&mut history, &format!("{revocation}\n{ROLE_SESSIONS}"));
        let caller = history.caller(1, "chained");
        let cached =
            ValidCaller::new(&history.replicas[1].identity, caller, history.now()).unwrap();
        history.run("open other b: eve AssumeRole ops");
        assert!(cached.is_current(&history.replicas[1].identity, history.now()));
        history.sync();
        assert!(!cached.is_current(&history.replicas[1].identity, history.now()), "{revocation}");
    }
}

#[test]
fn a_deleted_users_session_cannot_renew_itself() {
    let mut history = with_eve();
    must(&mut history, &format!("open role eve AssumeRole ops\n{}", REVOCATIONS.last().unwrap()));
    assert_eq!(working(&history, 0, &["role"]), ["role"]);
    assert!(history.run("role AssumeRole ops").contains("led to this session was deleted"));
}

#[test]
fn a_session_chained_from_a_deleted_role_cannot_renew_itself() {
    let mut history = with_eve();
    must(&mut history, &format!("{ROLE_SESSIONS}\nsync"));
    must(&mut history, "root DeleteRolePolicy ops all\nroot DeleteRole ops");
    assert!(history.run("chained AssumeRole next").contains("led to this session was deleted"));
}

#[test]
fn an_unrelated_edit_ends_no_session_chained_from_one_with_a_large_policy() {
    let mut history = with_eve();
    let (edit, sid) = (LAPSE, "s".repeat(1900));
    let policy = format!(
        r#"{{"Statement":{{"Sid":"{sid}","Effect":"Allow","Action":"*","Resource":"*"}}}}"#
    );
    must(&mut history, &format!("{edit}\nopen role b: eve AssumeRole ops 900 {policy}"));
    must(&mut history, "open chained b: role AssumeRole next\ncollect");
    assert_eq!(working(&history, 0, &["chained"]), ["chained"]);
}

#[test]
fn a_session_of_a_user_that_raced_the_disabling_stays_ended() {
    let mut history = with_eve();
    must(
        &mut history,
        "root DisableUser eve
        open raced b: eve GetSessionToken
        sync
        root EnableUser eve
        open fresh eve GetSessionToken",
    );
    assert_eq!(working(&history, 0, &["raced", "fresh"]), ["fresh"]);
}

#[test]
fn a_session_that_raced_the_deactivation_of_its_mfa_device_is_refused() {
    for (change, works) in [("DeactivateMFADevice eve phone", false), ("TagUser eve a=b", true)] {
        let mut history = with_eve();
        must(
            &mut history,
            &format!(
                "root CreateVirtualMFADevice phone
                root EnableMFADevice eve phone key2@1 key2@2
                sync
                root {change}
                open role b: eve AssumeRoleWith phone key2@3 ops
                sync"
            ),
        );
        assert_eq!(working(&history, 0, &["role"]).len(), usize::from(works), "{change}");
    }
}

#[test]
fn only_a_doubted_issue_leaves_a_slot_and_a_later_issue_removes_it() {
    let mut history = with_eve();
    let slots = |history: &mut History| {
        history.run("collect");
        let all = history.replicas[0].identity.state().range(&[]);
        all.filter(|(key, _)| !crate::undelete::is_entry(key)).count()
    };
    must(&mut history, "root TagUser eve team=x");
    let before = slots(&mut history);
    must(&mut history, ROLE_SESSIONS);
    assert_eq!(slots(&mut history), before);
    must(&mut history, &format!("{LAPSE}\nopen raced b: eve AssumeRole ops"));
    assert_eq!(slots(&mut history), before + 1);
    history.skip(30 * 86_400 - 60);
    must(&mut history, "open early eve AssumeRole ops");
    assert_eq!(slots(&mut history), before + 1);
    history.skip(60);
    must(&mut history, "open late eve AssumeRole ops");
    assert_eq!(slots(&mut history), before + 1, "the account's summary takes its place");
    assert_eq!(history.replicas[0].kept().slots, []);
}

#[test]
fn a_long_chain_in_a_partition_keeps_its_token_small() {
    let mut history = with_eve();
    must(&mut history, "open role b: eve AssumeRole ops");
    must(&mut history, &"open role b: role AssumeRole ops\n".repeat(40));
    let claims = history.caller(1, "role").session.unwrap().claims;
    assert!(claims.expose().len() < 3000, "{}", claims.expose().len());
    history.sync();
    assert_eq!(working(&history, 0, &["role"]), ["role"]);
}

#[test]
fn a_chain_that_outgrew_its_token_is_refused_after_a_raced_revocation() {
    let mut history = with_eve();
    must(&mut history, "root DeleteAccessKey eve key1\nopen role b: eve AssumeRole ops");
    must(&mut history, &"open role b: role AssumeRole ops\n".repeat(40));
    history.run("collect");
    assert_eq!(working(&history, 1, &["role"]), [""; 0]);
}

#[test]
fn a_check_by_name_withholds_root_sessions_if_iam_is_denied_in_the_callers_account() {
    for (account, expected) in [(ACCOUNT, "ImplicitDeny"), ("333333333333", "Allow")] {
        let mut history = with_eve();
        let condition = format!(r#"{{"StringEquals":{{"aws:ResourceAccount":"{account}"}}}}"#);
        let deny = format!(r#""Effect":"Deny","Action":"iam:*","Condition":{condition}"#);
        let policy = format!(r#"{{"Statement":{{{deny},"Resource":"*"}}}}"#);
        must(&mut history, &format!("root PutUserPolicy eve no {policy}"));
        let eve = format!("arn:aws:iam::{ACCOUNT}:user/eve");
        let said = history.run(&format!("may {eve} sts:AssumeRoot arn:aws:iam::222222222222:root"));
        assert!(said.contains(expected), "{said}");
    }
}

#[test]
fn a_federated_session_is_judged_by_its_provider_its_trust_policy_and_its_subject() {
    let trust = |condition: &str| {
        let role = make_role("oidc-provider/idp.example.com/a", r#""sts:*""#, condition);
        role.lines().next().unwrap().replace("CreateRole", "UpdateAssumeRolePolicy")
    };
    let repository =
        |name: &str| format!(r#""StringEquals":{{"idp.example.com/a:repo":"{name}"}}"#);
    let has_no_ref = r#""Null":{"idp.example.com/a:ref":"true"}"#;
    for (change, works) in [
        ("root TagRole ops team=x", true),
        ("root AddClientIDToOpenIDConnectProvider idp.example.com/a other", true),
        ("root RemoveClientIDFromOpenIDConnectProvider idp.example.com/a cli", true),
        ("root RevokeRoleSessions ops repo:ann", true),
        (&trust(""), true),
        ("root RemoveClientIDFromOpenIDConnectProvider idp.example.com/a web", false),
        ("root DeleteOpenIDConnectProvider idp.example.com/a", false),
        ("root RevokeRoleSessions ops repo:bob", false),
        (&trust(&repository("other")), false),
        (&trust(has_no_ref), false),
    ] {
        let mut history = with_eve();
        must(&mut history, "root CreateOpenIDConnectProvider idp.example.com/a web,cli");
        must(&mut history, &format!("{}\nsync\n{change}", trust(&repository("writ"))));
        let claims = web_identity::claims(r#""repo":"writ","ref":"main""#);
        let token = VerifiedToken { claims, source: KeySource::Configured };
        let issue = Issue::WebIdentity(Box::new((web_identity::call("ops"), token)));
        open_unsigned(&mut history, "web", issue);
        must(&mut history, "open chained b: web AssumeRole next\ncollect");
        assert_eq!(
            working(&history, 0, &["web", "chained"]).len(),
            2 * usize::from(works),
            "{change}"
        );
    }
}

#[test]
fn a_saml_session_that_raced_new_metadata_is_refused() {
    for (change, works) in [
        ("TagSAMLProvider idp team=x", true),
        ("UpdateSAMLProvider idp metadata-2.xml", false),
        ("RevokeRoleSessions ops bob", false),
    ] {
        let mut history = History::recording();
        let role = make_role("saml-provider/idp", r#""sts:AssumeRoleWithSAML""#, "");
        must(
            &mut history,
            &format!("root CreateSAMLProvider idp metadata-1.xml\n{role}\nroot {change}"),
        );
        let call = saml_assertions::call("ops");
        let keys = provider_keys(&history.replicas[1].identity, &history.accounts, &call);
        let assertion = Assertion::parse(&saml_assertions::text("")).unwrap();
        let key = keys.unwrap().signing.swap_remove(0);
        let verified = VerifiedAssertion { assertion, key, encrypted: false };
        open_unsigned(&mut history, "saml", Issue::Saml(Box::new((call, verified, None))));
        history.sync();
        assert_eq!(working(&history, 0, &["saml"]).len(), usize::from(works), "{change}");
    }
}

pub(crate) fn command(action: &str, arguments: &[&str]) -> Option<Command> {
    (action == "RevokeRoleSessions").then(|| {
        let subject = arguments.get(1).map(|text| (*text).to_owned());
        Command::RevokeRoleSessions(RevokeRoleSessions { role: name(arguments[0]), subject })
    })
}

fn with_eve() -> History {
    let mut history = History::recording();
    must(&mut history, SETUP);
    history
}

/// Runs steps that must all succeed.
pub(crate) fn must(history: &mut History, steps: &str) {
    for step in steps.lines() {
        let said = history.run(step);
        let outcome = said.lines().nth(1).unwrap_or("done").trim();
        let begins = ["done", "opened", "Create", "Update", "List", "Grant"];
        let is_done = begins.iter().any(|word| outcome.starts_with(word));
        assert!(is_done || outcome.ends_with(" slots"), "{said}");
    }
}

/// Returns the sessions that a node accepts.
pub(crate) fn working<'a>(history: &History, node: usize, sessions: &[&'a str]) -> Vec<&'a str> {
    let identity = &history.replicas[node].identity;
    let works = |name: &&str| ValidCaller::new(identity, history.caller(node, name), history.now());
    sessions.iter().copied().filter(|name| works(name).is_some()).collect()
}

fn conflicts(history: &History) -> usize {
    history.replicas[0].identity.conflicts(ACCOUNT.parse().unwrap(), &Page::default()).items.len()
}

fn node_caller() -> Caller {
    root(ACCOUNT.parse().unwrap())
}

/// Issues a session at the second node.
fn open_unsigned(history: &mut History, name: &str, issue: Issue) {
    let role = match history.execute(1, &node_caller(), &Command::Issue(Box::new(issue))).unwrap() {
        Reply::AssumeRoleWithWebIdentity(session) => session.role,
        Reply::AssumeRoleWithSAML(session) => session.role,
        Reply::InstanceSession(session) => session.role,
        other => panic!("{other:?} is no session"),
    };
    let caller = history.who(1, &role.credentials).unwrap();
    history.opened.insert(name.to_owned(), caller);
}
