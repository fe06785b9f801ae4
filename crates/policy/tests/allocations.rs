//! Which decisions of the compiled form allocate memory: those that build a text to compare. And
//! that it takes as much memory as it says.

use std::{hint::black_box, sync::Arc};

use expect_test::expect;
use model::AccountId;
use policy::{
    CallerSession, Compiled, Context, Document, DocumentKind, Layers, Request, ResourceLayer,
    Source, SourceLabel, TrustCaller,
};

/// The allocations of one decision on policies of one statement, which allows.
fn allocations(elements: &str, action: &str) -> u64 {
    let text = format!(
        r#"{{"Version":"2012-10-17","Statement":[
            {{"Effect":"Allow","Action":["s3:Get*","s3:PutObject"],{elements}}},
            {{"Effect":"Deny","Action":"s3:*","Resource":"arn:aws:s3:::other/*"}}]}}"#
    );
    let source = || {
        let document = Document::parse(&text, DocumentKind::Identity).expect("a document");
        let alternatives = vec![Arc::new(document)];
        Source { label: SourceLabel::Session, certain: true, alternatives }
    };
    let compiled = Compiled::new(&Layers {
        identity: vec![source()],
        boundary: Some(vec![source()]),
        session: Some(vec![source()]),
        guard_rails: Some(vec![vec![source()], vec![source()]]),
        resource: None,
    });
    let mut context = Context::new();
    for (key, value) in [
        ("aws:username", "bob"),
        ("aws:SourceIp", "192.0.2.7"),
        ("aws:MultiFactorAuthAge", "1200"),
        ("aws:CurrentTime", "2026-01-01T00:00:00Z"),
        ("aws:PrincipalArn", "arn:aws:iam::123456789012:user/bob"),
        ("t:bytes", "/+8="),
    ] {
        context.insert(key, value);
    }
    let resource = "arn:aws:s3:::home/bob/notes";
    let request = Request { action, resource, context: &context };
    let mut verdict = None;
    let count = allocation_counter::measure(|| {
        verdict = Some(compiled.decide(black_box(&request)));
    });
    assert_eq!(verdict, Some(policy::Verdict::Allow), "{elements} {action}");
    count.count_total
}

#[test]
fn a_decision_allocates_nothing_but_for_variables_and_what_is_read_anew() {
    let mut found = String::new();
    let mut add = |elements: &str, action: &str| {
        let count = allocations(elements, action);
        found += &format!("{} {elements} {action}\n", if count == 0 { "none" } else { "some" });
    };
    for resource in ["*", "arn:aws:s3:::home/*", "arn:aws:s3:::*/notes"] {
        add(&format!(r#""Resource":"{resource}""#), "s3:GetObject");
    }
    add(r#""Resource":"arn:aws:s3:::home/${aws:username}/*""#, "s3:GetObject");
    add(r#""Resource":"*""#, "S3:putobject");
    add(r#""Resource":"*""#, &format!("s3:Get{}", "x".repeat(100)));
    for condition in [
        r#"{"StringEquals":{"aws:username":["eve","bob"]}}"#,
        r#"{"StringNotLike":{"aws:username":"e*"}}"#,
        r#"{"StringEqualsIgnoreCase":{"aws:username":"BOB"}}"#,
        r#"{"NumericLessThan":{"aws:MultiFactorAuthAge":"3600"}}"#,
        r#"{"DateLessThan":{"aws:CurrentTime":"2030-01-01"}}"#,
        r#"{"IpAddress":{"aws:SourceIp":"192.0.2.0/24"}}"#,
        r#"{"ArnLike":{"aws:PrincipalArn":"arn:aws:iam::*:user/*"}}"#,
        r#"{"BinaryEquals":{"t:bytes":"/+8="}}"#,
        r#"{"Null":{"t:none":"true"},"BoolIfExists":{"t:none":"true"}}"#,
    ] {
        add(&format!(r#""Resource":"*","Condition":{condition}"#), "s3:GetObject");
    }
    expect![[r#"
        none "Resource":"*" s3:GetObject
        none "Resource":"arn:aws:s3:::home/*" s3:GetObject
        none "Resource":"arn:aws:s3:::*/notes" s3:GetObject
        some "Resource":"arn:aws:s3:::home/${aws:username}/*" s3:GetObject
        none "Resource":"*" S3:putobject
        some "Resource":"*" s3:Getxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx
        none "Resource":"*","Condition":{"StringEquals":{"aws:username":["eve","bob"]}} s3:GetObject
        none "Resource":"*","Condition":{"StringNotLike":{"aws:username":"e*"}} s3:GetObject
        some "Resource":"*","Condition":{"StringEqualsIgnoreCase":{"aws:username":"BOB"}} s3:GetObject
        none "Resource":"*","Condition":{"NumericLessThan":{"aws:MultiFactorAuthAge":"3600"}} s3:GetObject
        none "Resource":"*","Condition":{"DateLessThan":{"aws:CurrentTime":"2030-01-01"}} s3:GetObject
        none "Resource":"*","Condition":{"IpAddress":{"aws:SourceIp":"192.0.2.0/24"}} s3:GetObject
        none "Resource":"*","Condition":{"ArnLike":{"aws:PrincipalArn":"arn:aws:iam::*:user/*"}} s3:GetObject
        some "Resource":"*","Condition":{"BinaryEquals":{"t:bytes":"/+8="}} s3:GetObject
        none "Resource":"*","Condition":{"Null":{"t:none":"true"},"BoolIfExists":{"t:none":"true"}} s3:GetObject
    "#]].assert_eq(&found);
}

#[test]
fn the_compiled_form_takes_as_many_bytes_as_it_says() {
    let statement = |number: usize| {
        format!(
            r#"{{"Effect":"Allow","Action":["s3:Get*","s3:PutObject","sqs:Send*"],
                "Resource":["arn:aws:s3:::b{number}/*","arn:aws:sqs:*:*:queue-{number}"],
                "Condition":{{"Bool":{{"aws:SecureTransport":"true"}}}}}}"#
        )
    };
    let statements: Vec<String> = (0..50).map(statement).collect();
    let text = format!(r#"{{"Version":"2012-10-17","Statement":[{}]}}"#, statements.join(","));
    let document = Arc::new(Document::parse(&text, DocumentKind::Identity).expect("a document"));
    let mut said = 0;
    let taken = allocation_counter::measure(|| said = document.compiled_bytes());
    // What follows the wildcards of each queue is apart from it.
    let taken = usize::try_from(taken.bytes_current).expect("it is kept");
    assert!(said > 0 && (said..said + 1_000).contains(&taken), "{taken} bytes, {said} said");
    assert_eq!(document.first_bytes(), said + text.len());
    let alternatives = vec![document.clone()];
    let source = Source { label: SourceLabel::Session, certain: true, alternatives };
    let mut layers = Layers {
        identity: vec![source.clone()],
        boundary: Some(vec![source]),
        ..Layers::default()
    };
    let compile = |layers: &Layers| {
        let mut compiled = None;
        let taken = allocation_counter::measure(|| compiled = Some(Compiled::new(layers)));
        let said = compiled.as_ref().map(Compiled::own_bytes).expect("it is compiled");
        (said as i64, taken.bytes_current, compiled)
    };
    let (said, taken, compiled) = compile(&layers);
    assert_eq!(said, taken);
    assert_eq!(document.first_bytes(), 0, "a set has it");
    drop(compiled);
    layers.resource = Some(resource(&text));
    let (with_resource, taken, _) = compile(&layers);
    assert!(with_resource > said + 1_000, "{with_resource} bytes, {said} without");
    assert!((0..1_000).contains(&(taken - with_resource)), "{taken} bytes, {with_resource} said");
}

/// A policy whose statements grant to the caller, to its account, and deny: each as many times.
fn resource(text: &str) -> ResourceLayer {
    let user = r#"{"AWS":"AIDAAAAAAAAAAAAAAAAAB"}"#;
    let account = r#"{"AWS":"111111111111"}"#;
    let mut kinds = [(user, "Allow"), (account, "Allow"), (user, "Deny")].into_iter().cycle();
    let statements = text.split(r#"{"Effect""#).enumerate().map(|(number, statement)| {
        let kind = kinds.next().filter(|_| number > 0);
        kind.map_or(statement.to_owned(), |(principal, effect)| {
            let statement = statement.replace("Allow", effect);
            format!(r#"{{"Principal":{principal},"Effect"{statement}"#)
        })
    });
    let text: String = statements.collect();
    let document = Document::parse(&text, DocumentKind::Resource).expect("a document");
    document.compiled_bytes();
    let alternatives = vec![Arc::new(document)];
    let account: AccountId = "111111111111".parse().expect("twelve digits");
    ResourceLayer {
        has_boundary: false,
        sources: vec![Source { label: SourceLabel::Resource, certain: true, alternatives }],
        bindings: Vec::new(),
        caller: TrustCaller {
            account,
            arns: Vec::new(),
            unique_id: "AIDAAAAAAAAAAAAAAAAAB".parse().expect("a unique id"),
        },
        session: CallerSession::Temporary,
        owner: account,
    }
}
