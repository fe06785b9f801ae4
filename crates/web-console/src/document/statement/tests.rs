use std::sync::Arc;

use policy::{
    Document, Layers, Source, SourceLabel,
    analysis::{Analyzer, Answer, Policies, Requests},
};

use super::*;

/// Sends every statement through the fields of a form, as if the user had changed each.
fn through_the_editor(text: &str) -> String {
    let mut draft = Draft::parse(text).unwrap();
    for text in &mut draft.statements {
        let statement = Statement::parse(text).filter(Statement::is_editable);
        let shown = statement.unwrap_or_else(|| panic!("not editable: {text}")).to_fields();
        let sent = shown.iter().map(|(name, value)| (name, value.replace('\n', "\r\n")));
        let sent = form_urlencoded::Serializer::new(String::new()).extend_pairs(sent).finish();
        let mut received = Fields::default();
        received.parse(sent.as_bytes()).unwrap();
        *text = Statement::from_fields(&received).to_json();
    }
    draft.to_json()
}

/// Proves that both texts allow the same requests, and that both deny the same.
fn have_one_meaning(old: &str, new: &str) -> bool {
    const ALL: &str = r#"{"Statement":{"Effect":"Allow","Action":"*","Resource":"*"}}"#;
    let policies = |texts: &[&str]| {
        let source = |text: &&str| Source {
            label: SourceLabel::Session,
            certain: true,
            alternatives: vec![Arc::new(Document::parse_aws_managed(text).unwrap())],
        };
        Policies::Principal(Layers {
            identity: texts.iter().map(source).collect(),
            ..Layers::default()
        })
    };
    let pairs =
        [(policies(&[old]), policies(&[new])), (policies(&[old, ALL]), policies(&[new, ALL]))];
    pairs.iter().flat_map(|(old, new)| [(old, new), (new, old)]).all(|(one, other)| {
        Analyzer::new().allows_more(one, other, &Requests::default()) == Answer::No
    })
}

const AWKWARD: &str = r#"{"Id": "x", "Version": "2012-10-17", "Statement": [
    {"Sid": "A", "Effect": "Allow", "NotAction": ["iam:*"], "NotResource": "arn:aws:s3:::a b/ ",
     "Condition": {
        "ForAllValues:StringLikeIfExists": {"aws:TagKeys": ["", " a", "\"b\"", "c\nd", "7"]},
        "NumericLessThan": {"s3:max-keys": 10}, "Bool": {"aws:SecureTransport": true}}},
    {"Effect": "Deny", "Action": "ec2:Run*", "Resource": ["*"]}]}"#;

#[test]
fn awkward_values_pass_through_the_editor() {
    let edited = through_the_editor(AWKWARD);
    assert!(have_one_meaning(AWKWARD, &edited));
    assert!(edited.contains(r#""c\nd""#) && edited.contains(r#""Id": "x""#), "{edited}");
}

#[test]
fn the_comparison_notices_a_lost_value_or_deny() {
    assert!(!have_one_meaning(AWKWARD, &AWKWARD.replace(r#"" a", "#, "")));
    let deny = r#"{"Statement":{"Effect":"Deny","Action":"s3:Get*","Resource":"*"}}"#;
    assert!(!have_one_meaning(deny, &deny.replace("Get*", "GetObject")));
}

#[test]
fn the_editor_refuses_a_text_that_it_would_change() {
    assert!(Draft::parse(r#"{"Statement":[{"Action":"a:b","Action":"*"}]}"#).is_none());
    for statement in [
        r#"{"Effect":"Allow","Principal":"*","Action":"*"}"#,
        r#"{"Effect":"deny","Action":"*"}"#,
        r#"{"Effect":"Deny","Action":"*","NotAction":"a:b"}"#,
        r#"{"Effect":"Allow","Condition":{"Bool":{"":"true"}}}"#,
        r#"{"Effect":"Allow","Condition":{"Bool":{"a\nb":"true"}}}"#,
        r#"{"Effect":"Allow","Condition":{"Bool":{"a:b":null}}}"#,
    ] {
        assert!(!Statement::parse(statement).is_some_and(|it| it.is_editable()), "{statement}");
    }
}

/// `tests/soak editor` names a file of policies in `WRIT_POLICIES`.
#[test]
fn every_managed_policy_keeps_its_meaning() {
    let file = std::env::var("WRIT_POLICIES").map(|path| std::fs::read_to_string(path).unwrap());
    let document = |line| serde_json::from_str::<Members<'_>>(line).unwrap()["document"].get();
    let texts: Vec<&str> = match &file {
        Ok(lines) => lines.lines().map(document).collect(),
        Err(_) => policy::managed().iter().map(|policy| policy.document).collect(),
    };
    let mut statements = 0;
    for text in &texts {
        let edited = through_the_editor(text);
        assert!(have_one_meaning(text, &edited), "{edited}");
        statements += Draft::parse(&edited).unwrap().statements.len();
    }
    println!("{} policies with {statements} statements keep their meaning", texts.len());
}
