//! Delegation requests: a backup product in an account of its own asks for access to another's.

use std::collections::BTreeSet;

use expect_test::expect;
use identity::{
    Error, Reply, SessionError,
    reports::user_identity::UserIdentity,
    sts::{
        Credentials,
        delegation::{DelegationRequest, PermissionCheck},
    },
};

use crate::{history::History, parse::parse};

/// `keyN`: 1 `ann`'s access key, 2 `bob`'s, 3 the request.
const SETUP: &str = r#"root CreateUser ann
    root PutUserPolicy ann admin allow:*
    root CreateAccessKey ann
    root CreateUser bob
    root PutUserPolicy bob in allow:iam:AssociateDelegationRequest
    root CreateAccessKey bob
    root@222222222222 CreatePolicy Backup {"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":["s3:Get*","iam:CreateUser"],"Resource":["arn:aws:s3:::@{bucket}/*","arn:aws:iam::123456789012:user/*"]}]}
    root@222222222222 CreateDelegationRequest setup-1 arn:aws:iam::222222222222:policy/Backup bucket=a,b to:123456789012 secs:900"#;

const ACCEPTED: &str = "bob AssociateDelegationRequest key3
    bob UpdateDelegationRequest key3 please
    ann AcceptDelegationRequest key3";

fn set_up(further: &[&str]) -> History {
    let mut history = History::new();
    for steps in [&[SETUP], further].concat() {
        let said = history.run(steps);
        assert!(!said.contains("Error") && !said.contains("Denied"), "{said}");
    }
    history
}

fn trade_in(history: &mut History, by: &str) -> Result<Credentials, Error> {
    let call = parse("GetDelegatedAccessToken", &["key3"], &history.made_keys);
    match history.call(0, by, &call)? {
        Reply::GetDelegatedAccessToken(access) => Ok(access.credentials),
        other => panic!("{other:?}"),
    }
}

fn show(history: &mut History, by: &str) -> DelegationRequest {
    let call = parse("GetDelegationRequest", &["key3"], &history.made_keys);
    match history.call(0, by, &call).unwrap() {
        Reply::GetDelegationRequest(got) => got.request,
        other => panic!("{other:?}"),
    }
}

/// A policy that denies all to whoever's session is older than this moment.
fn older_than(history: &History) -> String {
    let now = history.now();
    format!(
        r#"{{"Version":"2012-10-17","Statement":{{"Effect":"Deny","Action":"*","Resource":"*","Condition":{{"DateLessThan":{{"aws:TokenIssueTime":"{now}"}}}}}}}}"#
    )
}

#[test]
fn a_request_goes_from_who_asks_to_a_session_of_who_approved_it() {
    let mut history = set_up(&[]);
    let mut states = vec![show(&mut history, "root").state.to_string()];
    for step in [
        "bob AssociateDelegationRequest key3",
        "bob UpdateDelegationRequest key3 please",
        "ann AcceptDelegationRequest key3",
        "ann SendDelegationToken key3",
    ] {
        assert_eq!(trade_in(&mut history, "root@222222222222"), Err(Error::ExpiredTradeInToken));
        assert!(history.run(step).contains("done"), "{step}");
        states.push(show(&mut history, "bob").state.to_string());
    }
    assert_eq!(states, ["UNASSIGNED", "ASSIGNED", "PENDING_APPROVAL", "ACCEPTED", "FINALIZED"]);

    let asked = show(&mut history, "root@222222222222");
    assert_eq!(asked.notes.as_deref(), Some("please"));
    assert_eq!(asked.owner.as_deref(), Some("arn:aws:iam::123456789012:user/bob"));
    assert_eq!(asked.approver.as_deref(), Some("arn:aws:iam::123456789012:user/ann"));
    let made = trade_in(&mut history, "root@222222222222").unwrap();
    let caller = history.who(0, &made).unwrap();
    let told = UserIdentity::of(&history.replicas[0].identity, &caller);
    assert_eq!(told.delegate, "222222222222".parse().ok());
    for (action, resource, wanted) in [
        ("s3:GetObject", "arn:aws:s3:::a/x", true),
        ("s3:GetObject", "arn:aws:s3:::b/x", true),
        ("s3:GetObject", "arn:aws:s3:::c/x", false),
        ("s3:PutObject", "arn:aws:s3:::a/x", false),
        ("iam:CreateUser", "arn:aws:iam::123456789012:user/new", true),
        ("iam:ListUsers", "*", false),
    ] {
        assert_eq!(history.may_do(&caller, action, resource), wanted, "{action} {resource}");
    }
}

/// What would not end with the approval, or be taken for the approver elsewhere.
#[test]
fn a_delegate_is_given_no_session_and_no_token_whatever_was_asked_for() {
    let mut history = set_up(&["root@222222222222 CreatePolicy All allow:*
        root@222222222222 CreateDelegationRequest setup-2 arn:aws:iam::222222222222:policy/All
        root EnableOutboundWebIdentityFederation k
        root CreateRole ops trust:123456789012
        ann CreateDelegationRequest setup-3 arn:aws:iam::aws:policy/ReadOnlyAccess to:222222222222
        root@222222222222 AssociateDelegationRequest key5
        root@222222222222 AcceptDelegationRequest key5
        root@222222222222 SendDelegationToken key5
        ann AssociateDelegationRequest key4
        ann AcceptDelegationRequest key4
        ann SendDelegationToken key4
        open delegate root@222222222222 GetDelegatedAccessToken key4
        root@222222222222 CreateDelegationRequest setup-6 arn:aws:iam::222222222222:policy/All
        ann AssociateDelegationRequest key6
        root@222222222222 CreateDelegationRequest setup-7 arn:aws:iam::222222222222:policy/All
        ann AssociateDelegationRequest key7
        ann AcceptDelegationRequest key7"]);
    assert!(history.run("delegate GetCallerIdentity").contains("user/ann"));
    for call in [
        "AssumeRole ops",
        "AssumeRoot 222222222222 IAMAuditRootUserCredentials",
        "GetDelegatedAccessToken key5",
        "GetFederationToken guest",
        "GetSessionToken",
        "GetWebIdentityToken api ES384",
        "AcceptDelegationRequest key6",
        "SendDelegationToken key7",
    ] {
        let said = history.run(&format!("delegate {call}"));
        assert!(said.contains("AccessDenied"), "{said}");
    }
}

#[test]
fn who_revokes_the_sessions_that_there_are_revokes_those_that_a_token_still_gives() {
    let mut history = set_up(&[ACCEPTED, "ann SendDelegationToken key3"]);
    history.skip(60);
    let older = older_than(&history);
    let before = trade_in(&mut history, "root@222222222222").unwrap();
    history.run(&format!("root PutUserPolicy ann revoke {older}"));
    history.skip(60);
    let after = trade_in(&mut history, "root@222222222222").unwrap();
    for made in [before, after] {
        let caller = history.who(0, &made).unwrap();
        assert!(!history.may_do(&caller, "s3:GetObject", "arn:aws:s3:::a/x"));
    }
}

/// Who stole a role's session could else keep the role by a delegate of its own.
#[test]
fn who_revokes_a_session_revokes_what_it_approved_though_the_token_is_sent_later() {
    let mut history = set_up(&["bob AssociateDelegationRequest key3
        root CreateRole ops trust:123456789012
        root AttachRolePolicy ops aws/AdministratorAccess
        open stolen ann AssumeRole ops"]);
    history.skip(60);
    history.run("stolen AcceptDelegationRequest key3");
    history.run(&format!("root PutRolePolicy ops AWSRevokeOlderSessions {}", older_than(&history)));
    history.skip(60);
    history.run("ann SendDelegationToken key3");
    let made = trade_in(&mut history, "root@222222222222").unwrap();
    let caller = history.who(0, &made).unwrap();
    assert!(!history.may_do(&caller, "s3:GetObject", "arn:aws:s3:::a/x"));
}

#[test]
fn disabling_a_user_ends_a_delegation_that_it_approved_through_a_role() {
    let mut history = set_up(&["bob AssociateDelegationRequest key3
        root CreateRole ops trust:123456789012
        root AttachRolePolicy ops aws/AdministratorAccess
        open assumed ann AssumeRole ops"]);
    history.run("assumed AcceptDelegationRequest key3\nann SendDelegationToken key3");
    let made = trade_in(&mut history, "root@222222222222").unwrap();
    history.run("root DisableUser ann");
    assert!(history.who(0, &made).is_err());
    assert!(trade_in(&mut history, "root@222222222222").is_err());
}

#[test]
fn a_delegate_stays_no_longer_than_a_session_of_who_approved_may() {
    for (approver, hours) in [("ann", 12), ("root", 1), ("short", 1), ("long", 2)] {
        let mut history = set_up(&["root CreateRole ops trust:123456789012
            root AttachRolePolicy ops aws/AdministratorAccess
            root@222222222222 CreatePolicy All allow:*
            root@222222222222 CreateDelegationRequest setup-2 arn:aws:iam::222222222222:policy/All secs:43200
            bob AssociateDelegationRequest key4
            open short ann AssumeRole ops 900
            open long ann AssumeRole ops 900"]);
        if approver == "long" {
            history.run("root UpdateRole ops 7200");
        }
        history.skip(60);
        let said = history.run(&format!(
            "{approver} AcceptDelegationRequest key4
            ann SendDelegationToken key4"
        ));
        assert_eq!(said.matches("done").count(), 2, "{said}");
        let sent = history.now();
        history.skip(60);
        let call = parse("GetDelegatedAccessToken", &["key4"], &history.made_keys);
        let traded = history.call(0, "root@222222222222", &call).unwrap();
        let Reply::GetDelegatedAccessToken(access) = traded else { panic!("{traded:?}") };
        assert_eq!(access.credentials.expires.since_ms(sent), hours * 3_600_000, "{approver}");
    }
}

#[test]
fn a_delegate_never_has_more_than_who_approved_it() {
    let mut history = set_up(&[ACCEPTED, "ann SendDelegationToken key3"]);
    let made = trade_in(&mut history, "root@222222222222").unwrap();
    let caller = history.who(0, &made).unwrap();
    let file = ("s3:GetObject", "arn:aws:s3:::a/x");
    for (change, wanted) in [
        ("root PutUserPolicy ann no deny:s3:*", false),
        ("root DeleteUserPolicy ann no", true),
        ("root PutUserPolicy ann admin allow:iam:*", false),
        ("root PutUserPolicy ann admin allow:s3:*", true),
        ("root PutUserPermissionsBoundary ann aws/IAMFullAccess", false),
    ] {
        history.run(change);
        assert_eq!(history.may_do(&caller, file.0, file.1), wanted, "{change}");
    }
}

#[test]
fn roots_delegate_has_no_more_than_was_asked_for() {
    let mut history = set_up(&[
        "bob AssociateDelegationRequest key3",
        "root AcceptDelegationRequest key3",
        "root SendDelegationToken key3",
    ]);
    let made = trade_in(&mut history, "root@222222222222").unwrap();
    let caller = history.who(0, &made).unwrap();
    assert!(history.may_do(&caller, "s3:GetObject", "arn:aws:s3:::a/x"));
    assert!(!history.may_do(&caller, "s3:PutObject", "arn:aws:s3:::a/x"));
    assert!(!history.may_do(&caller, "iam:DeleteUser", "arn:aws:iam::123456789012:user/bob"));
}

#[test]
fn a_delegates_session_ends_with_what_it_rests_on() {
    for (end, error) in [
        ("root RejectDelegationRequest key3 enough", SessionError::ApprovalGone),
        ("root UpdateAccessKey ann key1 Inactive", SessionError::KeyGone),
        (
            "root DeleteAccessKey ann key1
            root DeleteUserPolicy ann admin
            root DeleteUser ann",
            SessionError::PrincipalGone,
        ),
    ] {
        let mut history = set_up(&[ACCEPTED, "ann SendDelegationToken key3"]);
        let made = trade_in(&mut history, "root@222222222222").unwrap();
        let caller = history.who(0, &made).unwrap();
        history.run(end);
        assert_eq!(history.who(0, &made), Err(error), "{end}");
        assert!(!history.may_do(&caller, "s3:GetObject", "arn:aws:s3:::a/x"), "{end}");
        let again = trade_in(&mut history, "root@222222222222");
        assert_eq!(again, Err(Error::ExpiredTradeInToken), "{end}");
    }
}

#[test]
fn all_sessions_of_a_token_end_at_one_time() {
    let mut history = set_up(&[ACCEPTED, "ann SendDelegationToken key3"]);
    let sent = history.now();
    let mut ends = BTreeSet::new();
    for _ in 0..3 {
        ends.insert(trade_in(&mut history, "root@222222222222").unwrap().expires);
        history.run("root ListUsers");
    }
    assert_eq!(ends, BTreeSet::from([sent.plus_ms(900_000)]));
    history.skip(900);
    let late = trade_in(&mut history, "root@222222222222");
    assert_eq!(late, Err(Error::ExpiredTradeInToken));
}

#[test]
fn what_is_no_token_is_told_to_anybody() {
    let mut history = set_up(&[]);
    let said = history
        .run("bob GetDelegatedAccessToken AIDAQ3EGRIM6LD2W5YX7A\nbob GetDelegatedAccessToken key3");
    assert!(said.contains("Delegation(Token)") && said.contains("AccessDenied"), "{said}");
}

#[test]
fn calls_are_refused_to_those_they_are_not_for() {
    let mut history = set_up(&[]);
    let said = history.run(
        "root@222222222222 CreateDelegationRequest setup-1 arn:aws:iam::222222222222:policy/Backup
        root@222222222222 CreateDelegationRequest setup-2 P
        root@222222222222 CreateDelegationRequest setup-2 arn:aws:iam::222222222222:policy/Backup
        root@222222222222 CreateDelegationRequest setup-2 aws/ReadOnlyAccess to:999999999999
        root@222222222222 AssociateDelegationRequest key3
        ann AcceptDelegationRequest key3
        bob AssociateDelegationRequest key3
        ann AssociateDelegationRequest key3
        bob AcceptDelegationRequest key3
        ann SendDelegationToken key3
        ann RejectDelegationRequest key3 no
        ann AcceptDelegationRequest key3
        bob UpdateDelegationRequest key3
        ann GetDelegatedAccessToken key3",
    );
    expect![[r#"
        root@222222222222 CreateDelegationRequest setup-1 arn:aws:iam::222222222222:policy/Backup
            EntityAlreadyExists { noun: DelegationRequest, name: "setup-1" }
        root@222222222222 CreateDelegationRequest setup-2 P
            Delegation(Template { arn: "arn:aws:iam::123456789012:policy/P" })
        root@222222222222 CreateDelegationRequest setup-2 arn:aws:iam::222222222222:policy/Backup
            Delegation(Parameter { name: "bucket" })
        root@222222222222 CreateDelegationRequest setup-2 aws/ReadOnlyAccess to:999999999999
            Delegation(Account { account: 999999999999 })
        root@222222222222 AssociateDelegationRequest key3
            NoSuchEntity { noun: DelegationRequest, name: "ADRQ33T66FPUTUB4FZUCC" }
        ann AcceptDelegationRequest key3
            Delegation(State { state: Unassigned })
        bob AssociateDelegationRequest key3
            done
        ann AssociateDelegationRequest key3
            Delegation(Owned)
        bob AcceptDelegationRequest key3
            AccessDenied { message: "User: arn:aws:iam::123456789012:user/bob is not authorized to perform: iam:AcceptDelegationRequest on resource: arn:aws:iam::123456789012:delegation-request/ADRQ33T66FPUTUB4FZUCC because no identity-based policy allows the iam:AcceptDelegationRequest action" }
        ann SendDelegationToken key3
            Delegation(State { state: Assigned })
        ann RejectDelegationRequest key3 no
            done
        ann AcceptDelegationRequest key3
            Delegation(State { state: Rejected })
        bob UpdateDelegationRequest key3
            Delegation(State { state: Rejected })
        ann GetDelegatedAccessToken key3
            ExpiredTradeInToken
    "#]].assert_eq(&said);
    assert_eq!(show(&mut history, "ann").rejection_reason.as_deref(), Some("no"));
}

#[test]
fn only_the_owner_sends_a_token_that_is_its_to_send() {
    let mut history = set_up(&[]);
    let said = history.run(
        "quiet root@222222222222 CreateDelegationRequest setup-2 arn:aws:iam::222222222222:policy/Backup bucket=a owner
        quiet bob AssociateDelegationRequest key4
        quiet ann AcceptDelegationRequest key4
        ann SendDelegationToken key4
        quiet root PutUserPolicy bob in allow:iam:SendDelegationToken
        bob SendDelegationToken key4",
    );
    expect![[r#"
        ann SendDelegationToken key4
            AccessDenied { message: "Only the owner of the delegation request can send its token" }
        bob SendDelegationToken key4
            done
    "#]]
    .assert_eq(&said);
}

#[test]
fn a_session_that_is_limited_itself_approves_nothing() {
    let mut history = set_up(&["bob AssociateDelegationRequest key3"]);
    let said = history.run(
        "quiet root CreateRole ops trust:123456789012
        quiet root AttachRolePolicy ops aws/AdministratorAccess
        quiet open limited ann AssumeRole ops 900 allow:*
        limited AcceptDelegationRequest key3
        quiet open free ann AssumeRole ops 900 - team=a
        free AcceptDelegationRequest key3
        quiet ann SendDelegationToken key3
        quiet open delegate root@222222222222 GetDelegatedAccessToken key3
        delegate GetCallerIdentity
        delegate AcceptDelegationRequest key3
        delegate AssumeRole ops",
    );
    expect![[r#"
        limited AcceptDelegationRequest key3
            AccessDenied { message: "A session with session policies cannot accept a delegation request" }
        free AcceptDelegationRequest key3
            done
        delegate GetCallerIdentity
            GetCallerIdentity(CallerIdentity { user_id: "AROA…:sess", account: 123456789012, arn: Arn { text: "arn:aws:sts::123456789012:assumed-role/ops/sess", colons: [3, 7, 11, 12, 25] } })
        delegate AcceptDelegationRequest key3
            AccessDenied { message: "Cannot call iam:AcceptDelegationRequest with session credentials of GetDelegatedAccessToken" }
        delegate AssumeRole ops
            AccessDenied { message: "Cannot call sts:AssumeRole with session credentials of GetDelegatedAccessToken" }
    "#]].assert_eq(&said);
}

#[test]
fn a_summary_tells_what_the_policy_says_and_what_lasts() {
    let mut history = set_up(&["bob AssociateDelegationRequest key3"]);
    let call = parse("GetHumanReadableSummary", &["key3"], &history.made_keys);
    let Reply::GetHumanReadableSummary(summary) = history.call(0, "bob", &call).unwrap() else {
        panic!("a summary")
    };
    expect![[r#"
        Account 222222222222 asks for access to account 123456789012 for 15 minutes.
        It could:
        - iam:CreateUser on arn:aws:s3:::a/*, arn:aws:s3:::b/*, arn:aws:iam::123456789012:user/*
        - s3:Get* on arn:aws:s3:::a/*, arn:aws:s3:::b/*, arn:aws:iam::123456789012:user/*
        Take care:
        - What it makes with these stays when its access ends: iam:CreateUser.
        It can do nothing that whoever accepts the request cannot do, and its access ends when the request is rejected, even after it was accepted.
    "#]].assert_eq(&summary.text.unwrap());
    let call = parse("GetHumanReadableSummary", &["key3", "fr"], &history.made_keys);
    let Reply::GetHumanReadableSummary(summary) = history.call(0, "bob", &call).unwrap() else {
        panic!("a summary")
    };
    assert_eq!((summary.text, summary.locale.as_str()), (None, "fr"));
}

#[test]
fn whether_the_caller_has_what_is_asked_for_is_told() {
    let mut history = set_up(&["bob AssociateDelegationRequest key3"]);
    history.run("root PutUserPolicy ann admin allow:iam:*");
    for (by, wanted) in [
        ("root", PermissionCheck::Allowed),
        ("bob", PermissionCheck::Denied),
        ("ann", PermissionCheck::Denied),
    ] {
        let call = parse("GetDelegationRequest", &["key3", "check"], &history.made_keys);
        match history.call(0, by, &call).unwrap() {
            Reply::GetDelegationRequest(got) => assert_eq!(got.check, Some(wanted), "{by}"),
            other => panic!("{other:?}"),
        }
    }
}

#[test]
fn the_permission_check_finds_a_narrow_deny() {
    let mut history = set_up(&["bob AssociateDelegationRequest key3"]);
    for (step, wanted) in [
        ("root AttachUserPolicy ann aws/ReadOnlyAccess", PermissionCheck::Allowed),
        ("root PutUserPolicy ann no deny:s3:GetBucketAcl", PermissionCheck::Denied),
    ] {
        history.run(step);
        let call = parse("GetDelegationRequest", &["key3", "check"], &history.made_keys);
        let Ok(Reply::GetDelegationRequest(got)) = history.call(0, "ann", &call) else {
            panic!("{step}")
        };
        assert_eq!(got.check, Some(wanted), "{step}");
    }
}

#[test]
fn the_permission_check_is_unsure_of_a_request_for_another_region() {
    let condition = r#""Condition":{"StringEquals":{"aws:RequestedRegion":"eu-west-1"}},"Action""#;
    let mut history = History::new();
    history.run(&SETUP.replace(r#""Action""#, condition));
    history.run("bob AssociateDelegationRequest key3");
    let call = parse("GetDelegationRequest", &["key3", "check"], &history.made_keys);
    let Ok(Reply::GetDelegationRequest(got)) = history.call(0, "bob", &call) else { panic!() };
    assert_eq!(got.check, Some(PermissionCheck::Unsure));
}

#[test]
fn what_ended_long_ago_makes_room_and_is_forgotten() {
    let mut history = set_up(&["bob AssociateDelegationRequest key3"]);
    let listed = |history: &mut History, by: &str| match history
        .call(0, by, &parse("ListDelegationRequests", &[], &[]))
        .unwrap()
    {
        Reply::ListDelegationRequests(listed) => listed.items.len(),
        other => panic!("{other:?}"),
    };
    history.skip(8 * 86_400);
    assert_eq!(show(&mut history, "root").state.to_string(), "EXPIRED");
    assert!(history.run("ann AcceptDelegationRequest key3").contains("Expired"));
    history.skip(30 * 86_400);
    assert_eq!((listed(&mut history, "root"), listed(&mut history, "root@222222222222")), (1, 1));
    history.run(
        "root@222222222222 CreateDelegationRequest setup-1 arn:aws:iam::222222222222:policy/Backup bucket=a
        root AssociateDelegationRequest key4",
    );
    assert_eq!((listed(&mut history, "root"), listed(&mut history, "root@222222222222")), (1, 1));
    assert_eq!(history.run("collect").lines().count(), 2);
}
