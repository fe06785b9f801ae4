//! Sessions of whom a SAML provider vouches for.

use expect_test::{Expect, expect};
use identity::{
    Error, KeyRing,
    sts::{
        federation::Unsigned,
        saml_assertion::{
            Assertion, AssumeRoleWithSaml, SamlSession, VerifiedAssertion, assume, provider_keys,
        },
    },
};
use model::{Entropy, Secret};

use crate::{
    federation::{make_role, wanted},
    history::{ACCOUNT, History},
    saml_providers::encryption,
};

const ENDPOINT: &str = "https://writ.example.com/saml";
const ASSUME: &str = r#""sts:AssumeRoleWithSAML""#;

/// A role `ops` that trusts the provider `idp` for these actions, on a condition.
fn setup(actions: &str, condition: &str) -> String {
    let role = make_role("saml-provider/idp", actions, condition);
    format!("root CreateSAMLProvider idp metadata-1.xml\n{role}")
}

pub(crate) const ROLE: &str =
    "arn:aws:iam::123456789012:role/ops,arn:aws:iam::123456789012:saml-provider/idp";

fn attribute(name: &str, value: &str) -> String {
    format!(r#"<Attribute Name="{name}"><AttributeValue>{value}</AttributeValue></Attribute>"#)
}

fn aws(name: &str, value: &str) -> String {
    attribute(&format!("https://aws.amazon.com/SAML/Attributes/{name}"), value)
}

/// An assertion as it was signed, with more attributes. Histories begin at 22:13:20.
pub(crate) fn text(more: &str) -> String {
    let attributes = aws("Role", ROLE) + &aws("RoleSessionName", "sess") + more;
    format!(
        r#"<Assertion xmlns="urn:oasis:names:tc:SAML:2.0:assertion" ID="a" Version="2.0"
 IssueInstant="2023-11-14T22:13:00.5Z"><Issuer>https://idp.example.com/saml?a=1&amp;b=2</Issuer>
<Subject><NameID Format="urn:oasis:names:tc:SAML:2.0:nameid-format:persistent">bob</NameID>
<SubjectConfirmation Method="urn:oasis:names:tc:SAML:2.0:cm:bearer"><SubjectConfirmationData
 NotOnOrAfter="2023-11-14T22:15:00Z" Recipient="https://signin.aws.amazon.com/saml"/>
</SubjectConfirmation></Subject><Conditions NotBefore="2023-11-14T22:13:00Z"
 NotOnOrAfter="2023-11-14T22:15:00Z"><AudienceRestriction><Audience>urn:amazon:webservices</Audience>
</AudienceRestriction></Conditions><AuthnStatement AuthnInstant="2023-11-14T22:13:00Z"/>
<AttributeStatement>{attributes}</AttributeStatement></Assertion>"#
    )
}

pub(crate) fn call(role: &str) -> AssumeRoleWithSaml {
    AssumeRoleWithSaml {
        wanted: wanted(role),
        provider: format!("arn:aws:iam::{ACCOUNT}:saml-provider/idp").parse().unwrap(),
        response: Secret::new(String::new()),
    }
}

/// What comes of an assertion that the provider's first key verified.
fn ask(history: &History, call: &AssumeRoleWithSaml, text: &str) -> Result<SamlSession, Error> {
    ask_for(history, call, text, false)
}

/// The same, if it was `encrypted`.
fn ask_for(
    history: &History,
    call: &AssumeRoleWithSaml,
    text: &str,
    encrypted: bool,
) -> Result<SamlSession, Error> {
    let entropy = Entropy::new([7; 32]);
    let History { replicas: [replica, _], accounts, keys, request, .. } = history;
    let unsigned = Unsigned { now: history.now(), entropy: &entropy, request, keys, accounts };
    let mut signing = provider_keys(&replica.identity, accounts, call)?.signing;
    let (assertion, key) = (Assertion::parse(text)?, signing.swap_remove(0));
    let verified = VerifiedAssertion { assertion, key, encrypted };
    assume(&replica.identity, &unsigned, call, &verified, Some(ENDPOINT))
}

fn show(result: Result<SamlSession, Error>) -> String {
    match result {
        Ok(session) => format!("{} for {}", session.role.arn, session.subject),
        Err(error) => error.to_string(),
    }
}

/// What comes of an assertion in which a text stands in place of another.
fn check(changes: &[(&str, &str)], expected: Expect) {
    let mut history = History::new();
    history.run(&setup(ASSUME, ""));
    let base = text("");
    let line = |(from, to): &(&str, &str)| {
        assert!(base.contains(from), "{from}");
        let result = ask(&history, &call("ops"), &base.replacen(from, to, 1));
        format!("{from} -> {to}\n    {}\n", show(result))
    };
    expected.assert_eq(&changes.iter().map(line).collect::<String>());
}

#[test]
fn an_assertion_is_of_the_provider_for_this_service_and_in_time() {
    check(
        &[
            ("", ""),
            ("b=2<", "b=3<"),
            ("saml\"/>", "saml\" NotBefore=\"2023-11-14T22:30:00Z\"/>"),
            ("https://signin.aws", "https://eu-west-1.signin.aws"),
            ("https://signin.aws", "https://evil.example/signin.aws"),
            ("https://signin.aws", "http://signin.aws"),
            ("https://signin.aws.amazon.com/saml", ENDPOINT),
            ("urn:amazon:webservices", ENDPOINT),
            ("urn:amazon:webservices", "https://signin.aws.amazon.com/saml"),
            ("urn:amazon:webservices", "urn:other"),
            ("<Audience>", "<Audience>urn:other</Audience><Audience>"),
            (
                "<AudienceRestriction>",
                "<AudienceRestriction><Audience>urn:other</Audience></AudienceRestriction><AudienceRestriction>",
            ),
            (
                "<AudienceRestriction><Audience>urn:amazon:webservices</Audience>\n</AudienceRestriction>",
                "",
            ),
            ("22:15:00Z\" Recipient", "22:13:20Z\" Recipient"),
            ("22:15:00Z\"><Aud", "22:13:20Z\"><Aud"),
            ("NotBefore=\"2023-11-14T22:13", "NotBefore=\"2023-11-14T22:19"),
            ("22:13:00.5Z", "22:08:19Z"),
            ("22:13:00.5Z", "22:19:00Z"),
            ("<AuthnStatement", "<AuthnStatement SessionNotOnOrAfter=\"2023-11-14T22:13:20Z\""),
        ],
        expect![[r#"
             -> 
                arn:aws:sts::123456789012:assumed-role/ops/sess for bob
            b=2< -> b=3<
                the SAML assertion: its issuer is not the provider
            saml"/> -> saml" NotBefore="2023-11-14T22:30:00Z"/>
                the SAML assertion: it is not valid yet
            https://signin.aws -> https://eu-west-1.signin.aws
                arn:aws:sts::123456789012:assumed-role/ops/sess for bob
            https://signin.aws -> https://evil.example/signin.aws
                the SAML assertion: it is for another recipient
            https://signin.aws -> http://signin.aws
                the SAML assertion: it is for another recipient
            https://signin.aws.amazon.com/saml -> https://writ.example.com/saml
                arn:aws:sts::123456789012:assumed-role/ops/sess for bob
            urn:amazon:webservices -> https://writ.example.com/saml
                arn:aws:sts::123456789012:assumed-role/ops/sess for bob
            urn:amazon:webservices -> https://signin.aws.amazon.com/saml
                arn:aws:sts::123456789012:assumed-role/ops/sess for bob
            urn:amazon:webservices -> urn:other
                the SAML assertion: it is for another audience
            <Audience> -> <Audience>urn:other</Audience><Audience>
                arn:aws:sts::123456789012:assumed-role/ops/sess for bob
            <AudienceRestriction> -> <AudienceRestriction><Audience>urn:other</Audience></AudienceRestriction><AudienceRestriction>
                the SAML assertion: it is for another audience
            <AudienceRestriction><Audience>urn:amazon:webservices</Audience>
            </AudienceRestriction> -> 
                the SAML assertion: it is for another audience
            22:15:00Z" Recipient -> 22:13:20Z" Recipient
                the SAML assertion: it has expired
            22:15:00Z"><Aud -> 22:13:20Z"><Aud
                the SAML assertion: it has expired
            NotBefore="2023-11-14T22:13 -> NotBefore="2023-11-14T22:19
                the SAML assertion: it is not valid yet
            22:13:00.5Z -> 22:08:19Z
                the SAML assertion: it was issued more than five minutes ago
            22:13:00.5Z -> 22:19:00Z
                the SAML assertion: it is not valid yet
            <AuthnStatement -> <AuthnStatement SessionNotOnOrAfter="2023-11-14T22:13:20Z"
                the SAML assertion: it has expired
        "#]],
    );
}

#[test]
fn what_is_missing_twice_or_not_understood_is_refused() {
    check(
        &[
            ("urn:oasis:names:tc:SAML:2.0:assertion", "urn:oasis:names:tc:SAML:1.0:assertion"),
            ("<NameID", "<NameID/><NameID"),
            ("bob", ""),
            ("bob", &"b".repeat(257)),
            ("bob", "<b/>bob"),
            ("cm:bearer", "cm:sender-vouches"),
            ("<Subject>", "<Subject><SubjectConfirmation/>"),
            (" Recipient=", " Other="),
            (" NotOnOrAfter=\"2023-11-14T22:15:00Z\" Rec", " Rec"),
            (" IssueInstant", " Instant"),
            ("22:13:00.5Z", "22:13:00+01:00"),
            ("<AudienceRestriction>", "<OneTimeUse/><AudienceRestriction>"),
            ("role/ops", "role/OPS"),
            (
                ROLE,
                "arn:aws:iam::123456789012:saml-provider/idp, arn:aws:iam::123456789012:role/ops",
            ),
            (ROLE, "arn:aws:iam::123456789012:role/ops"),
            ("Attributes/RoleSessionName", "Attributes/Other"),
            ("sess<", "b o<"),
            ("sess<", "sess</AttributeValue><AttributeValue>sess<"),
        ],
        expect![[r#"
            urn:oasis:names:tc:SAML:2.0:assertion -> urn:oasis:names:tc:SAML:1.0:assertion
                the SAML assertion: its `Assertion` is missing, malformed or not supported
            <NameID -> <NameID/><NameID
                the SAML assertion: its `NameID` is missing, malformed or not supported
            bob -> 
                the SAML assertion: its `NameID` is missing, malformed or not supported
            bob -> bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb
                the SAML assertion: its `NameID` is missing, malformed or not supported
            bob -> <b/>bob
                the SAML assertion: its `NameID` is missing, malformed or not supported
            cm:bearer -> cm:sender-vouches
                the SAML assertion: its `SubjectConfirmation` is missing, malformed or not supported
            <Subject> -> <Subject><SubjectConfirmation/>
                the SAML assertion: its `SubjectConfirmation` is missing, malformed or not supported
             Recipient= ->  Other=
                the SAML assertion: its `Recipient` is missing, malformed or not supported
             NotOnOrAfter="2023-11-14T22:15:00Z" Rec ->  Rec
                the SAML assertion: its `NotOnOrAfter` is missing, malformed or not supported
             IssueInstant ->  Instant
                the SAML assertion: its `IssueInstant` is missing, malformed or not supported
            22:13:00.5Z -> 22:13:00+01:00
                the SAML assertion: its `IssueInstant` is missing, malformed or not supported
            <AudienceRestriction> -> <OneTimeUse/><AudienceRestriction>
                the SAML assertion: its `Conditions` is missing, malformed or not supported
            role/ops -> role/OPS
                the SAML assertion: it does not name the role with the provider
            arn:aws:iam::123456789012:role/ops,arn:aws:iam::123456789012:saml-provider/idp -> arn:aws:iam::123456789012:saml-provider/idp, arn:aws:iam::123456789012:role/ops
                arn:aws:sts::123456789012:assumed-role/ops/sess for bob
            arn:aws:iam::123456789012:role/ops,arn:aws:iam::123456789012:saml-provider/idp -> arn:aws:iam::123456789012:role/ops
                the SAML assertion: it does not name the role with the provider
            Attributes/RoleSessionName -> Attributes/Other
                the SAML assertion: it names no session
            sess< -> b o<
                the SAML assertion: its session name is malformed
            sess< -> sess</AttributeValue><AttributeValue>sess<
                the SAML assertion: its `RoleSessionName` is missing, malformed or not supported
        "#]],
    );
}

/// What comes of an assertion with these attributes, where `ops` trusts the provider so.
fn check_trust(actions: &str, condition: &str, more: &[String], expected: Expect) {
    let mut history = History::new();
    history.run(&setup(actions, condition));
    let line = |more: &String| format!("{}\n", show(ask(&history, &call("ops"), &text(more))));
    expected.assert_eq(&more.iter().map(line).collect::<String>());
}

#[test]
fn attributes_of_aws_are_there_once_and_in_their_form() {
    let more = [
        aws("RoleSessionName", "other"),
        aws("SessionDuration", "899"),
        aws("SessionDuration", "900"),
        aws("SourceIdentity", "aws:bob"),
        aws("TransitiveTagKeys", "team"),
        aws("PrincipalTag:", "a"),
    ];
    check_trust(
        ASSUME,
        "",
        &more,
        expect![[r#"
            the SAML assertion: its `RoleSessionName` is missing, malformed or not supported
            the SAML assertion: its `SessionDuration` is missing, malformed or not supported
            arn:aws:sts::123456789012:assumed-role/ops/sess for bob
            the SAML assertion: its source identity is malformed
            a transitive tag key is that of no tag that is passed
            the SAML assertion: its `PrincipalTag` is missing, malformed or not supported
        "#]],
    );
}

#[test]
fn tags_and_a_source_identity_need_leave_of_their_own() {
    let more = [aws("PrincipalTag:team", "a"), aws("SourceIdentity", "bob")];
    check_trust(
        ASSUME,
        "",
        &more,
        expect![[r#"
        the role does not let the federated caller perform sts:TagSession
        the role does not let the federated caller perform sts:SetSourceIdentity
    "#]],
    );
    let all = r#""sts:AssumeRoleWithSAML","sts:TagSession","sts:SetSourceIdentity""#;
    let team = r#""StringEquals":{"aws:RequestTag/team":"a"}"#;
    check_trust(
        all,
        team,
        &more,
        expect![[r#"
        arn:aws:sts::123456789012:assumed-role/ops/sess for bob
        the role does not let the federated caller perform sts:AssumeRoleWithSAML
    "#]],
    );
}

#[test]
fn a_trust_policy_asks_for_what_the_assertion_says() {
    let condition = format!(
        r#""StringEquals":{{"saml:aud":"https://signin.aws.amazon.com/saml","saml:sub":"bob",
        "saml:sub_type":"persistent","saml:iss":"https://idp.example.com/saml?a=1&b=2",
        "saml:doc":"{ACCOUNT}/idp","sts:RoleSessionName":"sess"}},"ForAnyValue:StringEquals":
        {{"saml:edupersonaffiliation":"staff"}},"StringNotEquals":{{"saml:surname":"Eve"}}"#
    );
    let affiliation = "urn:oid:1.3.6.1.4.1.5923.1.1.1.1";
    let staff = attribute(affiliation, "staff");
    let both = staff
        .replace("<AttributeValue>", "<AttributeValue>member</AttributeValue><AttributeValue>");
    let more = [
        staff.clone(),
        both,
        attribute(affiliation, "student"),
        staff.repeat(2),
        // A value with child elements is unknown.
        attribute(affiliation, "<a>staff</a>"),
        staff.clone() + &attribute("2.5.4.4", "Eve"),
        staff.clone() + &attribute("2.5.4.4", "Adam"),
        staff.clone() + r#"<Attribute Name="2.5.4.4"/>"#,
        staff + &attribute("2.5.4.4", "<a/>"),
    ];
    check_trust(
        ASSUME,
        &condition,
        &more,
        expect![[r#"
            arn:aws:sts::123456789012:assumed-role/ops/sess for bob
            arn:aws:sts::123456789012:assumed-role/ops/sess for bob
            the role does not let the federated caller perform sts:AssumeRoleWithSAML
            arn:aws:sts::123456789012:assumed-role/ops/sess for bob
            the role does not let the federated caller perform sts:AssumeRoleWithSAML
            the role does not let the federated caller perform sts:AssumeRoleWithSAML
            arn:aws:sts::123456789012:assumed-role/ops/sess for bob
            arn:aws:sts::123456789012:assumed-role/ops/sess for bob
            the role does not let the federated caller perform sts:AssumeRoleWithSAML
        "#]],
    );
}

#[test]
fn a_provider_that_may_be_gone_or_another_vouches_for_nobody() {
    let idp = "SAMLProvider idp";
    let mut said = String::new();
    for steps in [
        String::new(),
        format!("root Delete{idp}"),
        format!("a: root Tag{idp} a=b\nb: root Delete{idp}\nsync"),
        format!("a: root Update{idp} metadata-1.xml\nb: root Update{idp} metadata-2.xml\nsync"),
        format!("a: root Update{idp} metadata-1.xml\nb: root Update{idp} metadata-1.xml\nsync"),
        format!("root Update{idp} metadata-2.xml"),
        "root UpdateAssumeRolePolicy ops trust:123456789012".to_owned(),
        "root DeleteRolePolicy ops in\nroot DeleteRole ops".to_owned(),
    ] {
        let mut history = History::new();
        history.run(&setup(ASSUME, ""));
        history.run(&steps);
        said += &format!("{steps}\n    {}\n", show(ask(&history, &call("ops"), &text(""))));
    }
    expect![[r#"

            arn:aws:sts::123456789012:assumed-role/ops/sess for bob
        root DeleteSAMLProvider idp
            the SAML assertion: there is no such provider in the role's account
        a: root TagSAMLProvider idp a=b
        b: root DeleteSAMLProvider idp
        sync
            the SAML assertion: there is no such provider in the role's account
        a: root UpdateSAMLProvider idp metadata-1.xml
        b: root UpdateSAMLProvider idp metadata-2.xml
        sync
            the SAML assertion: there is no such provider in the role's account
        a: root UpdateSAMLProvider idp metadata-1.xml
        b: root UpdateSAMLProvider idp metadata-1.xml
        sync
            arn:aws:sts::123456789012:assumed-role/ops/sess for bob
        root UpdateSAMLProvider idp metadata-2.xml
            the SAML assertion: its issuer is not the provider
        root UpdateAssumeRolePolicy ops trust:123456789012
            the role does not let the federated caller perform sts:AssumeRoleWithSAML
        root DeleteRolePolicy ops in
        root DeleteRole ops
            the role does not let the federated caller perform sts:AssumeRoleWithSAML
    "#]]
    .assert_eq(&said);
}

#[test]
fn a_key_that_the_provider_has_no_longer_verifies_nothing() {
    let mut history = History::new();
    history.run(&setup(ASSUME, ""));
    let History { replicas: [replica, _], accounts, .. } = &history;
    let call = call("ops");
    let key = provider_keys(&replica.identity, accounts, &call).unwrap().signing.swap_remove(0);
    history.run("root UpdateSAMLProvider idp metadata-2.xml");
    let History { replicas: [replica, _], accounts, keys, request, .. } = &history;
    let entropy = Entropy::new([7; 32]);
    let unsigned = Unsigned { now: history.now(), entropy: &entropy, request, keys, accounts };
    let assertion = Assertion::parse(&text("")).unwrap();
    let verified = VerifiedAssertion { assertion, key, encrypted: false };
    let refused = assume(&replica.identity, &unsigned, &call, &verified, None).unwrap_err();
    assert_eq!(refused.to_string(), "the SAML assertion: no key of the provider verifies it");
}

#[test]
fn what_must_be_encrypted_is_refused_in_clear() {
    let mut history = History::new();
    history.run(&setup(ASSUME, ""));
    let mut check = |steps: &str, clear: &str| {
        history.run(steps);
        assert_eq!(show(ask(&history, &call("ops"), &text(""))), clear, "{steps}");
        assert_eq!(show(ask_for(&history, &call("ops"), &text(""), true)), GIVEN, "{steps}");
    };
    const GIVEN: &str = "arn:aws:sts::123456789012:assumed-role/ops/sess for bob";
    let refused = "the SAML assertion: it is not encrypted";
    check("root UpdateSAMLProvider idp key:certificate-1.key", GIVEN);
    check("root UpdateSAMLProvider idp encryption:Allowed", GIVEN);
    check("root UpdateSAMLProvider idp encryption:Required", refused);
    check("root UpdateSAMLProvider idp encryption:Allowed", GIVEN);
    check(
        "sync
        a: root UpdateSAMLProvider idp encryption:Allowed
        b: root UpdateSAMLProvider idp encryption:Required
        sync",
        refused,
    );
}

#[test]
fn the_keys_that_decrypt_are_those_that_must_exist() {
    let mut history = History::new();
    history.run(&setup(ASSUME, ""));
    let count = |history: &History, ring: &KeyRing| {
        let History { replicas: [replica, _], accounts, .. } = history;
        let keys = provider_keys(&replica.identity, accounts, &call("ops")).unwrap();
        keys.decryption.open(ring).map(|keys| keys.len())
    };
    assert_eq!(count(&history, &KeyRing::default()), Ok(0));
    history.run(
        "root UpdateSAMLProvider idp key:certificate-1.key
        sync
        a: root UpdateSAMLProvider idp key:certificate-2.key
        b: root UpdateSAMLProvider idp key:certificate-2.key
        sync",
    );
    assert_eq!(count(&history, &history.keys), Ok(3));
    assert_eq!(count(&history, &KeyRing::default()), Err(Error::NoDataKey), "at a replica");
    let (ids, _) = encryption(&mut history);
    history.run(&format!("root UpdateSAMLProvider idp nokey:{}", ids[1]));
    assert_eq!(count(&history, &history.keys), Ok(2));
}

/// Whoever tries only some of them, which many nodes may have added at once, tries the same.
#[test]
fn the_oldest_key_decrypts_first() {
    let mut history = History::new();
    history.run(&setup(ASSUME, ""));
    let (mut found, mut by_id) = (Vec::new(), 0);
    for _ in 0..8 {
        history.run("root UpdateSAMLProvider idp key:certificate-1.key");
        history.skip(1);
        history.run("root UpdateSAMLProvider idp key:certificate-2.key");
        let History { replicas: [replica, _], accounts, keys, .. } = &history;
        let sealed = provider_keys(&replica.identity, accounts, &call("ops")).unwrap().decryption;
        found.push(sealed.open(keys).unwrap());
        let (ids, _) = encryption(&mut history);
        by_id += usize::from(ids.is_sorted());
        for id in ids {
            history.run(&format!("root UpdateSAMLProvider idp nokey:{id}"));
        }
    }
    assert!((1..8).contains(&by_id), "ids are random");
    assert!(found.iter().all(|keys| keys.len() == 2 && *keys == found[0]));
}

#[test]
fn a_session_carries_whom_it_is_for_and_ends_when_the_assertion_says() {
    let mut history = History::new();
    history.run(&setup(ASSUME, ""));
    let secs = |more: &str, ends: &str| {
        let text = text(more).replace("<AuthnStatement", &format!("<AuthnStatement {ends}"));
        let session = ask(&history, &call("ops"), &text).unwrap();
        session.role.credentials.expires.secs() - history.now().secs()
    };
    assert_eq!(secs("", ""), 3600);
    assert_eq!(secs(&aws("SessionDuration", "900"), ""), 900);
    assert_eq!(secs(&aws("SessionDuration", "7200"), ""), 3600);
    assert!(secs("", r#"SessionNotOnOrAfter="2023-11-14T22:14:00Z""#) < 60);

    let session = ask(&history, &call("ops"), &text("")).unwrap();
    assert_eq!(session.subject_type, "persistent");
    assert_eq!(session.audience, "https://signin.aws.amazon.com/saml");
    // printf 'https://idp.example.com/saml?a=1&b=2123456789012/idp' | openssl sha1 -binary | base64
    assert_eq!(session.name_qualifier, "BwB+vEM4bsuDCyNfhjDKf0ZLw1k=");
    let session = history.who(0, &session.role.credentials).unwrap().session.unwrap();
    expect![[r#"Federation { provider: "arn:aws:iam::123456789012:saml-provider/idp", keys: [("saml:namequalifier", ["BwB+vEM4bsuDCyNfhjDKf0ZLw1k="]), ("saml:sub", ["bob"]), ("saml:sub_type", ["persistent"])], claims: Some([("saml:doc", ["123456789012/idp"]), ("saml:aud", ["https://signin.aws.amazon.com/saml"]), ("saml:iss", ["https://idp.example.com/saml?a=1&b=2"])]) }"#]].assert_eq(&format!("{:?}", session.federation.unwrap()));
}
