//! What policies may ask about the organization.

use std::fmt::Write as _;

use expect_test::expect;

use crate::history::History;

/// A document that allows, if a condition key has a value.
fn when(action: &str, key: &str, value: &str) -> String {
    format!(
        r#"{{"Version":"2012-10-17","Statement":{{"Effect":"Allow","Action":"{action}","Resource":"*","Condition":{{"ForAnyValue:StringEquals":{{"{key}":"{value}"}}}}}}}}"#
    )
}

#[test]
fn whose_a_principal_and_a_resource_are_is_known_of_calls_and_checks() {
    let mut history = History::new();
    let organization = history.replicas[0].identity.organization().unwrap().clone();
    let (id, path) = (organization.id(), organization.path());
    let asked = [
        ("aws:PrincipalOrgID", id),
        ("aws:PrincipalOrgPaths", &path),
        ("aws:PrincipalAccount", "123456789012"),
        ("aws:ResourceOrgID", id),
        ("aws:ResourceOrgPaths", &path),
        ("aws:ResourceAccount", "123456789012"),
    ];
    for (at, (key, value)) in asked.iter().enumerate() {
        let allowed = when("*", key, value);
        history.run(&format!(
            "root CreateUser u{at}
            root CreateAccessKey u{at}
            root PutUserPolicy u{at} p {allowed}"
        ));
    }
    let mut said = String::new();
    for (at, (key, _)) in asked.iter().enumerate() {
        let is_allowed = |said: &str| !said.contains("Denied") && !said.contains("Deny");
        let called = is_allowed(&history.run(&format!("u{at} GetAccountSummary")));
        let checked = ["123456789012", "222222222222", "333333333333", ""].map(|owner| {
            let (user, queue) = (format!("user/u{at}"), format!("arn:aws:sqs:eu:{owner}:q"));
            let ask = format!("may arn:aws:iam::123456789012:{user} sqs:SendMessage {queue}");
            is_allowed(&history.run(&ask))
        });
        writeln!(said, "{key}: call {called}, own, other's, foreign, nobody's {checked:?}")
            .unwrap();
    }
    expect![[r#"
        aws:PrincipalOrgID: call true, own, other's, foreign, nobody's [true, true, true, true]
        aws:PrincipalOrgPaths: call true, own, other's, foreign, nobody's [true, true, true, true]
        aws:PrincipalAccount: call true, own, other's, foreign, nobody's [true, true, true, true]
        aws:ResourceOrgID: call true, own, other's, foreign, nobody's [true, true, false, true]
        aws:ResourceOrgPaths: call true, own, other's, foreign, nobody's [true, true, false, true]
        aws:ResourceAccount: call true, own, other's, foreign, nobody's [true, false, false, true]
    "#]]
    .assert_eq(&said);
}
