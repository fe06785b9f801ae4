//! The access that conflicts withhold, long chains of roles, and findings about unused access.

use std::fmt::Write as _;

use expect_test::{Expect, expect};
use identity::{
    Page, WhoCan,
    analysis::{Account, CHAIN_ROLES_MAX, Edit, FindingKind, Preview, PrincipalEffect, Reach},
    resolution::Resolve,
};
use policy::analysis::Analyzer;

use crate::{
    history::{ACCOUNT, History},
    last_accessed::note,
};

const DAY_MS: u64 = 86_400_000;

#[test]
fn each_resolution_of_an_edge_shows_its_access() {
    check_resolutions(
        "a: root DetachGroupPolicy staff P\nb: root AttachGroupPolicy staff P",
        expect![[r#"
            attachment 2
              + user/bob s3:Get*
            attachment remove
        "#]],
    );
    check_resolutions(
        "a: root RemoveUserFromGroup staff bob\nb: root AddUserToGroup staff bob",
        expect![[r#"
            membership 2
              + user/bob s3:Get*
            membership remove
        "#]],
    );
    check_resolutions(
        "a: root PutUserPermissionsBoundary bob P\nb: root PutUserPermissionsBoundary bob Q",
        expect![[r#"
            permissions_boundary 1
              + user/bob s3:Get*
            permissions_boundary 2
            permissions_boundary remove
              + user/bob s3:Get*
        "#]],
    );
}

#[test]
fn each_resolution_of_a_document_shows_its_access() {
    check_resolutions(
        "a: root SetDefaultPolicyVersion P v2\nb: root SetDefaultPolicyVersion P v3",
        expect![[r#"
            default_version 1
              + user/bob s3:GetObject
            default_version 2
              + user/bob sqs:*
        "#]],
    );
    check_resolutions(
        "a: root UpdateAssumeRolePolicy app trust:111111111111\n\
         b: root UpdateAssumeRolePolicy app trust:222222222222",
        expect![[r#"
            trust_policy 1
              + arn:aws:iam::111111111111:role/x sts:AssumeRole
            trust_policy 2
              + arn:aws:iam::222222222222:role/x sts:AssumeRole
        "#]],
    );
}

#[test]
fn a_new_membership_is_not_proved_harmless_if_a_policy_reads_the_groups() {
    let mut history = History::new();
    history.run(concat!(
        "root CreateGroup staff\nroot CreateUser ann\nroot CreateUser bob\n",
        r#"root PutUserPolicy bob p {"Version":"2012-10-17","Statement":{"Effect":"Allow","#,
        r#""Action":"s3:*","Resource":"arn:aws:s3:::${writ:PrincipalGroups}"}}"#,
    ));
    let listed = ["ann", "bob"].map(|user| {
        let edit = Edit::Membership { user: user.into(), group: "staff".into(), is_member: true };
        let (identity, account) = (&history.replicas[0].identity, ACCOUNT.parse().unwrap());
        let preview =
            Preview::read(identity, (account, history.now()), &edit, &[], &Page::default());
        preview.unwrap().answer(&Analyzer::new(), 1).principals.len()
    });
    assert_eq!(listed, [0, 1]);
}

#[test]
fn a_chain_that_is_too_long_is_a_gap() {
    let mut history = History::new();
    history.run("root CreateUser bob\nroot CreateRole r0 trust:arn:aws:iam::123456789012:user/bob");
    for last in 1..=CHAIN_ROLES_MAX {
        let trusted = format!("arn:aws:iam::{ACCOUNT}:role/r{}", last - 1);
        history.run(&format!("root CreateRole r{last} trust:{trusted}"));
    }
    let mut chain_to = |last: usize| {
        history.run(&format!("root PutRolePolicy r{last} own allow:s3:Get{last}"));
        let (identity, at) =
            (&history.replicas[0].identity, (ACCOUNT.parse().unwrap(), history.now()));
        let (action, resource) = (format!("s3:Get{last}"), "*".to_owned());
        let question = WhoCan {
            action,
            resource,
            context: Vec::new(),
            absent_keys: Vec::new(),
            page: Page::default(),
        };
        let mut reach = Reach::start(identity, at, &question, &mut Vec::new()).unwrap();
        reach.account.read_page(identity);
        let paths = reach.answer(&Analyzer::new());
        let bob = paths.found.iter().find(|path| path.principal.resource() == "user/bob");
        (bob.map(|path| path.steps.len() - 1), paths.gaps.has_longer_paths)
    };
    assert_eq!(chain_to(CHAIN_ROLES_MAX - 1), (Some(CHAIN_ROLES_MAX), false));
    assert_eq!(chain_to(CHAIN_ROLES_MAX), (None, true));
}

#[test]
fn access_is_unused_only_after_the_whole_period() {
    let mut history = History::new();
    history.run(
        "root CreateUser bob
        root CreateAccessKey bob
        root PutUserPolicy bob a allow:s3:*
        root PutUserPolicy bob b allow:shop:Get*
        root PutUserPolicy bob c allow:sqs:*
        root PutUserPolicy bob d deny:sqs:*
        root CreateRole idle trust:123456789012",
    );
    let created = history.now();
    history.skip(10 * DAY_MS / 1_000);
    note(&mut history, 0, "bob", &["s3:GetObject"]);
    let findings = |days: u64| {
        let (identity, now) = (&history.replicas[0].identity, created.plus_ms(days * DAY_MS));
        let mut account =
            Account::start(identity, (ACCOUNT.parse().unwrap(), now), Some(30)).unwrap();
        account.read_page(identity);
        let found = account.findings(&Analyzer::new(), &FindingKind::ALL).found;
        let line = |one: &identity::analysis::Finding| {
            format!(
                "{} {}: {}\n",
                one.kind.word(),
                one.principal.rsplit(':').next().unwrap(),
                one.summary
            )
        };
        found.iter().map(line).collect::<String>()
    };
    assert_eq!(findings(29), "");
    expect![[r#"
        unused-credential user/bob: access key AKIAYJPL7564O3RQQGJ3 has no recorded use for 31 days
        unused-role role/idle: the role has been unused for 31 days
        unused-permission user/bob: in 30 days it has not used shop
    "#]]
    .assert_eq(&findings(31));
}

/// Shows the gains and losses of each choice in the conflict that a race leaves.
fn check_resolutions(race: &str, expected: Expect) {
    let mut history = History::new();
    history.run(
        "root CreatePolicy P allow:s3:Get*
        root CreatePolicyVersion P allow:s3:GetObject
        root CreatePolicyVersion P allow:sqs:*
        root CreatePolicy Q allow:s3:GetObject
        root CreateUser bob
        root CreateGroup staff
        root AddUserToGroup staff bob
        root AttachGroupPolicy staff P
        root CreateRole app trust:123456789012
        sync",
    );
    history.run(&format!("{race}\nsync"));
    let (identity, account) = (&history.replicas[0].identity, ACCOUNT.parse().unwrap());
    let [conflict] = &identity.conflicts(account, &Page::default()).items[..] else { panic!() };
    let mut text = String::new();
    for choice in conflict.ways_out.iter().filter_map(|way| way.choice) {
        let edit = Edit::Resolution(Resolve { id: conflict.id, choice });
        let preview =
            Preview::read(identity, (account, history.now()), &edit, &[], &Page::default());
        writeln!(text, "{} {choice}", conflict.kind.word()).unwrap();
        for PrincipalEffect { principal, effect } in
            preview.unwrap().answer(&Analyzer::new(), 1).principals
        {
            for (sign, listed) in [('+', &effect.gained), ('-', &effect.lost)] {
                for one in &listed.found {
                    let caller = one.example.caller.as_deref().unwrap_or(principal.resource());
                    writeln!(text, "  {sign} {caller} {}", one.actions).unwrap();
                }
            }
        }
    }
    expected.assert_eq(&text);
}
