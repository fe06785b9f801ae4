//! Worked cases: edits that sampling misses, the wording of examples, public access and the limits.

use std::{fmt::Write as _, sync::Arc};

use expect_test::{Expect, expect};
use model::Timestamp;
use policy::{
    Document, DocumentKind, Layers,
    analysis::{
        Analyzer, Answer, Callers, Differences, Policies, Requests, Rest, Texts, Undecided,
    },
};
use serde_json::{Value, json};

use super::support::{document, source, text};

#[test]
fn an_action_on_a_resource_of_another_service_is_new_access() {
    let read = allow("s3:GetObject", "*");
    let assume = allow("sts:AssumeRole", "arn:aws:iam::123456789012:role/admin");
    check(
        json!([read]),
        json!([read, assume]),
        expect![[r#"
        1: sts:AssumeRole on arn:aws:iam::123456789012:role/admin: sts:AssumeRole on arn:aws:iam::123456789012:role/admin
    "#]],
    );
}

#[test]
fn a_wildcard_under_a_condition_is_new_access() {
    let secure = json!({"Bool": {"aws:SecureTransport": "true"}});
    let [old, new] = ["s3:GetObject", "*"].map(|action| when(allow(action, "*"), &secure));
    check(
        old,
        new,
        expect![[r#"
        0: * on *: iam:CreateUser on * when aws:SecureTransport is true
    "#]],
    );
    let read = allow("s3:GetObject", "*");
    let proven = when(allow("*", "*"), &json!({"Bool": {"aws:MultiFactorAuthPresent": "true"}}));
    check(
        json!([read]),
        json!([read, proven]),
        expect![[r#"
        1: * on *: iam:CreateUser on * when aws:MultiFactorAuthPresent is true
    "#]],
    );
}

#[test]
fn a_wider_network_is_new_access_and_two_halves_are_not() {
    let from =
        |networks| when(allow("s3:*", "*"), &json!({"IpAddress": {"aws:SourceIp": networks}}));
    check(
        from(json!("192.0.2.0/24")),
        from(json!("0.0.0.0/0")),
        expect![[r#"
        0: s3:* on *: s3:GetObject on * when aws:SourceIp is 203.0.113.7
    "#]],
    );
    let halves = json!([from(json!("192.0.2.0/25")), from(json!("192.0.2.128/25"))]);
    check(halves, from(json!("192.0.2.0/24")), expect![""]);
}

#[test]
fn a_dropped_condition_shows_the_absent_key() {
    let tagged = json!({"StringEquals": {"aws:ResourceTag/Team": "${aws:PrincipalTag/Team}"}});
    let start = allow("ec2:StartInstances", "arn:aws:ec2:*:*:instance/*");
    check(
        when(start.clone(), &tagged),
        start,
        expect![[r#"
        0: ec2:StartInstances on arn:aws:ec2:*:*:instance/*: ec2:StartInstances on arn:aws:ec2:us-east-1:123456789012:instance/example when aws:ResourceTag/Team is absent
    "#]],
    );
}

#[test]
fn a_variable_can_meet_a_deny() {
    let home = allow("s3:GetObject", "arn:aws:s3:::home/${aws:username}/*");
    let old = json!([home, deny("s3:*", "arn:aws:s3:::home/admin/*")]);
    check(
        old,
        home.clone(),
        expect![[r#"
        0: s3:GetObject on arn:aws:s3:::home/admin/*: s3:GetObject on arn:aws:s3:::home/admin/example when aws:username is admin
    "#]],
    );
    let public = allow("s3:GetObject", "arn:aws:s3:::home/${aws:username}/public/*");
    check(home, public, expect![""]);
}

#[test]
fn a_wildcard_for_the_region_runs_into_the_name() {
    let public = allow("shop:Get", "arn:aws:shop:*:*:doc/public/*");
    let old = json!([public, deny("shop:Get", "arn:aws:shop:*:*:doc/secret/*")]);
    check(
        old,
        public,
        expect![[r#"
        0: shop:Get on arn:aws:shop:*:*:doc/public/*: shop:Get on arn:aws:shop:::doc/public/:doc/secret/
    "#]],
    );
}

#[test]
fn each_statement_gets_an_entry_before_one_gets_a_second() {
    let many = json!({"Effect": "Allow", "Action": ["a:A", "a:B", "a:C", "a:D"], "Resource": "*"});
    let new = Policies::of(identity(&json!([many, allow("iam:CreateUser", "*")])));
    let listed = Analyzer::new().differences(&new, &Policies::nothing(), &Requests::default(), 3);
    expect![[r#"
        0: a:A on *: a:A on *
        0: a:B on *: a:B on *
        1: iam:CreateUser on *: iam:CreateUser on *
        More
    "#]]
    .assert_eq(&lines(&listed));
}

#[test]
fn a_deny_that_is_removed_counts_without_an_allow_in_the_same_document() {
    let lifted = |old: Value, new: Value| {
        lines(&Analyzer::new().widenings(&identity(&new), &identity(&old), &Requests::default(), 9))
    };
    expect![[r#"
        lifted: s3:Delete* on *: s3:DeleteObject on *
    "#]]
    .assert_eq(&lifted(deny("s3:Delete*", "*"), deny("s3:DeleteBucket", "*")));
    assert_eq!(lifted(deny("s3:DeleteBucket", "*"), deny("s3:Delete*", "*")), "");
    assert_eq!(lifted(allow("*", "*"), allow("s3:GetObject", "*")), "");
    let both = json!([deny("iam:*", "*"), deny("writ:CreateBackup", "*")]);
    expect![[r#"
        lifted: writ:CreateBackup on *: writ:CreateBackup on *
    "#]]
    .assert_eq(&lifted(both, deny("iam:*", "*")));
}

#[test]
fn an_example_hides_the_values_of_a_service_control_policy() {
    let region = json!({"StringEquals": {"aws:RequestedRegion": "secret-region-1"}});
    let limit = source(vec![identity(&when(allow("*", "*"), &region))]);
    let identity = vec![source(vec![identity(&allow("s3:GetObject", "*"))])];
    let layers = Layers { identity, guard_rails: Some(vec![vec![limit]]), ..Layers::default() };
    let answer = Analyzer::new().allows_any(&Policies::Principal(layers), &Requests::default());
    expect!["s3:GetObject on * when the conditions of a service control policy hold"]
        .assert_eq(&shown(&answer));
}

#[test]
fn access_that_has_expired_is_not_possible() {
    let until = json!({"DateLessThan": {"aws:CurrentTime": "2020-01-01T00:00:00Z"}});
    let policy = Policies::of(identity(&when(allow("s3:*", "*"), &until)));
    let from = |secs| {
        let requests =
            Requests { not_before: Some(Timestamp::from_secs(secs)), ..Requests::default() };
        Analyzer::new().allows_any(&policy, &requests)
    };
    assert!(matches!(from(1_577_836_799), Answer::Yes(_)));
    assert_eq!(from(1_577_836_800), Answer::No);
}

#[test]
fn a_scope_of_patterns_limits_the_question() {
    let policy =
        Policies::of(identity(&json!([allow("s3:*", "arn:aws:s3:::a/*"), deny("s3:Put*", "*")])));
    let ask = |action: &str, resource: &str| {
        let [actions, resources] = [action, resource].map(|one| Texts::Matching(vec![one.into()]));
        shown(
            &Analyzer::new()
                .allows_any(&policy, &Requests { actions, resources, ..Requests::default() }),
        )
    };
    assert_eq!(ask("S3:Put*", "*"), "no");
    assert_eq!(ask("s3:*", "arn:aws:s3:::b*"), "no");
    assert_eq!(ask("s3:DeleteObject", "*/x"), "s3:DeleteObject on arn:aws:s3:::a/x");
}

#[test]
fn an_account_covers_its_users_and_a_ceiling_may_use_wildcards() {
    let trusts =
        |principal| json!({"Effect": "Allow", "Principal": principal, "Action": "sts:AssumeRole"});
    let [account, bob] = ["123456789012", "arn:aws:iam::123456789012:user/bob"]
        .map(|one| trusts(json!({"AWS": one})));
    let more = |new: &Value, old: &Value| {
        let [new, old] =
            [new, old].map(|one| Policies::parse(&text(one), DocumentKind::Resource).unwrap());
        shown(&Analyzer::new().allows_more(&new, &old, &Requests::default()))
    };
    assert_eq!(more(&bob, &account), "no");
    expect!["sts:AssumeRole on * by arn:aws:iam::123456789012:role/x"]
        .assert_eq(&more(&account, &bob));
    let ceiling = json!([
        {"Effect": "Allow", "Principal": "*", "NotAction": "sts:TagSession"},
        {"Effect": "Deny", "Principal": {"Federated": "*"}, "Action": "*"},
    ]);
    assert_eq!(more(&trusts(json!({"Service": "ec2.amazonaws.com"})), &ceiling), "no");
    expect!["sts:AssumeRole on * by a user of accounts.google.com"]
        .assert_eq(&more(&trusts(json!({"Federated": "accounts.google.com"})), &ceiling));
}

#[test]
fn only_keys_that_a_stranger_cannot_choose_keep_a_policy_private() {
    let github = "arn:aws:iam::123456789012:oidc-provider/token.actions.githubusercontent.com";
    let subject =
        |pattern| json!({"StringLike": {"token.actions.githubusercontent.com:sub": pattern}});
    let mut all = String::new();
    for (principal, condition) in [
        (json!("*"), json!({})),
        (json!({"AWS": "210987654321"}), json!({})),
        (json!({"Service": "logs.amazonaws.com"}), json!({})),
        (json!("*"), json!({"StringEquals": {"aws:Referer": "https://example.com"}})),
        (json!("*"), json!({"StringEquals": {"aws:PrincipalOrgID": "o-1"}})),
        (json!("*"), json!({"StringEqualsIfExists": {"aws:PrincipalOrgID": "o-1"}})),
        (json!("*"), json!({"StringEquals": {"aws:PrincipalAccount": "${aws:ResourceAccount}"}})),
        (json!("*"), json!({"StringLike": {"aws:SourceVpc": "vpc-*"}})),
        (json!("*"), json!({"ArnLike": {"aws:SourceArn": "arn:aws:sns:*:210987654321:*"}})),
        (json!("*"), json!({"ArnLike": {"aws:PrincipalArn": "arn:aws:iam::*:role/admin"}})),
        (json!("*"), json!({"IpAddress": {"aws:SourceIp": "192.0.2.0/24"}})),
        (json!("*"), json!({"IpAddress": {"aws:SourceIp": "0.0.0.0/1"}})),
        (json!({"Federated": github}), subject("repo:octo/*")),
        (json!({"Federated": github}), subject("repo:*")),
    ] {
        let mut statement = when(allow("s3:GetObject", "*"), &condition);
        statement["Principal"] = principal;
        let policy = Policies::parse(&text(&statement), DocumentKind::Resource).unwrap();
        let strangers = Requests { callers: Callers::Strangers, ..Requests::default() };
        writeln!(all, "{}", shown(&Analyzer::new().allows_any(&policy, &strangers))).unwrap();
    }
    expect![[r#"
        s3:GetObject on * by arn:aws:iam::111122223333:user/example
        no
        no
        s3:GetObject on * by arn:aws:iam::111122223333:user/example when aws:Referer is https://example.com
        no
        s3:GetObject on * by arn:aws:iam::111122223333:user/example when aws:PrincipalOrgID is absent
        no
        s3:GetObject on * by arn:aws:iam::111122223333:user/example when aws:SourceVpc is vpc-example
        no
        s3:GetObject on * by arn:aws:iam::123456789012:role/admin
        no
        s3:GetObject on * by arn:aws:iam::111122223333:user/example when aws:SourceIp is 0.0.0.0
        no
        s3:GetObject on * by a user of arn:aws:iam::123456789012:oidc-provider/token.actions.githubusercontent.com when token.actions.githubusercontent.com:sub is repo:example
    "#]].assert_eq(&all);
}

#[test]
fn naming_a_privileged_action_widens_a_wildcard() {
    let [old, new] = ["*", "writ:CreateJoinToken"].map(|action| identity(&allow(action, "*")));
    expect![[r#"
        0: writ:CreateJoinToken on *: writ:CreateJoinToken on * when another policy denies IAM actions
    "#]].assert_eq(&lines(&Analyzer::new().widenings(&new, &old, &Requests::default(), 9)));
}

#[test]
fn each_exception_of_the_other_side_gets_an_entry() {
    let most = json!({"Effect": "Allow", "NotAction": ["kms:*", "sqs:Send*"], "Resource": "*"});
    let [old, new] = [most, allow("*", "*")].map(|own| Policies::of(identity(&own)));
    let listed = Analyzer::new().differences(&new, &old, &Requests::default(), 9);
    let mut patterns = Vec::from_iter(listed.found.iter().map(|one| one.actions.as_str()));
    patterns.sort_unstable();
    assert_eq!(patterns, ["kms:*", "sqs:Send*"]);
}

#[test]
fn an_example_shows_no_name_or_value_of_a_service_control_policy() {
    let from = |network: &str| json!({"IpAddress": {"aws:SourceIp": network}});
    let own = when(allow("s3:GetObject", "arn:aws:s3:::*"), &from("10.0.0.0/8"));
    let hidden = when(allow("s3:*", "arn:aws:s3:::merger/*"), &from("10.9.8.0/24"));
    let [own, hidden] = [own, hidden].map(|statement| vec![source(vec![identity(&statement)])]);
    let layers = Layers { identity: own, guard_rails: Some(vec![hidden]), ..Layers::default() };
    assert_eq!(
        shown(&Analyzer::new().allows_any(&Policies::Principal(layers), &Requests::default())),
        "s3:GetObject on arn:aws:s3:::* when the conditions of a service control policy hold"
    );
}

#[test]
fn a_deny_that_exempts_every_resource_protects_no_collection() {
    let idle = json!({"Effect": "Deny", "Action": "kubernetes:*", "NotResource": "*"});
    let all = allow("kubernetes:list", "*");
    check(json!([all, idle]), all, expect![""]);
}

/// 13 pigeons do not fit into 12 holes, and a search needs exponentially many steps to see it.
#[test]
fn a_document_built_to_exhaust_the_search_is_undecided() {
    let key = |pigeon: usize, hole: usize| format!("p{pigeon}:h{hole}");
    let refuse = |keys: Vec<String>, absent: &str| {
        let keys = serde_json::Map::from_iter(keys.into_iter().map(|key| (key, absent.into())));
        when(deny("s3:*", "*"), &json!({"Null": keys}))
    };
    let mut statements = vec![allow("s3:*", "*")];
    for pigeon in 0..13 {
        statements.push(refuse((0..12).map(|hole| key(pigeon, hole)).collect(), "true"));
        for (other, hole) in (0..pigeon).flat_map(|other| (0..12).map(move |hole| (other, hole))) {
            statements.push(refuse(vec![key(pigeon, hole), key(other, hole)], "false"));
        }
    }
    let policy = Policies::of(identity(&statements.into()));
    let answer = Analyzer::new().allows_any(&policy, &Requests::default());
    assert_eq!(answer, Answer::Undecided(Undecided::TooManySteps));
}

/// Shows the requests that the edit allows.
fn check(old: Value, new: Value, expected: Expect) {
    let [old, new] = [old, new].map(|statements| Policies::of(identity(&statements)));
    expected.assert_eq(&lines(&Analyzer::new().differences(&new, &old, &Requests::default(), 9)));
}

fn lines(listed: &Differences) -> String {
    let mut text = String::new();
    for one in &listed.found {
        let (actions, resources) = (&one.actions, &one.resources);
        let index = if one.needs_another_policy {
            "lifted".into()
        } else {
            one.statement.index.to_string()
        };
        writeln!(text, "{index}: {actions} on {resources}: {}", one.example).unwrap();
    }
    if listed.rest != Rest::Nothing {
        writeln!(text, "{:?}", listed.rest).unwrap();
    }
    text
}

fn shown(answer: &Answer) -> String {
    match answer {
        Answer::No => "no".to_owned(),
        Answer::Yes(found) => found.example.to_string(),
        Answer::Undecided(cause) => cause.to_string(),
    }
}

fn identity(statements: &Value) -> Arc<Document> {
    document(statements, DocumentKind::Identity)
}

fn allow(action: &str, resource: &str) -> Value {
    json!({"Effect": "Allow", "Action": action, "Resource": resource})
}

fn deny(action: &str, resource: &str) -> Value {
    json!({"Effect": "Deny", "Action": action, "Resource": resource})
}

fn when(mut statement: Value, condition: &Value) -> Value {
    statement["Condition"] = condition.clone();
    statement
}
