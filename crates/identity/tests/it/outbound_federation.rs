//! Tokens by which services outside trust an account's principals.

use expect_test::{Expect, expect};
use identity::{
    Command, Reply,
    iam::inline::Put,
    sts::outbound_federation::{Issuer, WebIdentityToken, issuer},
};
use model::UserName;
use serde_json::Value;

use crate::{
    history::{ACCOUNT, History, check_history},
    parse::parse,
};

/// The claims of a token, with the key that is to sign it, or why there is none.
fn token(history: &mut History, caller: &str, call: &str) -> String {
    let words: Vec<&str> = call.split(' ').collect();
    match history.call(0, caller, &parse("GetWebIdentityToken", &words, &[])) {
        Ok(Reply::GetWebIdentityToken(WebIdentityToken::ToSign(token))) => {
            let key = String::from_utf8(token.private_key.expose().clone()).unwrap();
            assert_eq!(key, format!("private {}", token.key_id), "it is opened");
            let claims: Value = serde_json::from_str(&token.payload).unwrap();
            format!("{} {}\n{claims:#}", token.algorithm.word(), token.key_id)
        }
        Ok(other) => panic!("{other:?}"),
        Err(error) => format!("{error:?}"),
    }
}

fn check_token(history: &mut History, caller: &str, call: &str, expected: Expect) {
    expected.assert_eq(&token(history, caller, call));
}

/// The public keys that an account shows at a node, the newest first.
fn shown(history: &History, node: usize) -> Vec<String> {
    let Issuer { url, keys } =
        issuer(&history.replicas[node].identity, ACCOUNT.parse().unwrap()).unwrap();
    assert_eq!(url, format!("https://id.example.com/{ACCOUNT}"));
    keys
}

#[test]
#[expect(clippy::too_many_lines, reason = "whole tokens are written out")]
fn a_token_says_who_the_principal_is_and_what_it_was_asked_to_say() {
    let mut history = History::new();
    history.run(
        "root CreateUser bob
        root TagUser bob team=a
        root PutUserPolicy bob may allow:*
        root CreateAccessKey bob
        root CreateRole ops trust:123456789012
        root TagRole ops team=b
        root PutRolePolicy ops may allow:*
        root EnableOutboundWebIdentityFederation k rsa
        open ops bob AssumeRole ops",
    );
    check_token(
        &mut history,
        "bob",
        "https://api.example.com RS256",
        expect![[r#"
        RS256 rsa
        {
          "aud": "https://api.example.com",
          "exp": 1700000309,
          "https://sts.amazonaws.com/": {
            "aws_account": "123456789012",
            "org_id": "o-emcrh5mqx5",
            "ou_path": [
              "o-emcrh5mqx5/r-rs6t/"
            ],
            "principal_id": "arn:aws:iam::123456789012:user/bob",
            "principal_tags": {
              "team": "a"
            },
            "source_region": "us-east-1"
          },
          "iat": 1700000009,
          "iss": "https://id.example.com/123456789012",
          "jti": "76b27eb0cdc987dc3ec30ea9e8c7eeb7",
          "sub": "arn:aws:iam::123456789012:user/bob"
        }"#]],
    );
    check_token(
        &mut history,
        "bob",
        "a,b ES384 60 job=1",
        expect![[r#"
        ES384 k
        {
          "aud": [
            "a",
            "b"
          ],
          "exp": 1700000069,
          "https://sts.amazonaws.com/": {
            "aws_account": "123456789012",
            "org_id": "o-emcrh5mqx5",
            "ou_path": [
              "o-emcrh5mqx5/r-rs6t/"
            ],
            "principal_id": "arn:aws:iam::123456789012:user/bob",
            "principal_tags": {
              "team": "a"
            },
            "request_tags": {
              "job": "1"
            },
            "source_region": "us-east-1"
          },
          "iat": 1700000009,
          "iss": "https://id.example.com/123456789012",
          "jti": "76b27eb0cdc987dc3ec30ea9e8c7eeb7",
          "sub": "arn:aws:iam::123456789012:user/bob"
        }"#]],
    );
    check_token(
        &mut history,
        "ops",
        "api ES384 3500",
        expect![[r#"
        ES384 k
        {
          "aud": "api",
          "exp": 1700003509,
          "https://sts.amazonaws.com/": {
            "aws_account": "123456789012",
            "org_id": "o-emcrh5mqx5",
            "original_session_exp": "2023-11-14T23:13:29Z",
            "ou_path": [
              "o-emcrh5mqx5/r-rs6t/"
            ],
            "principal_id": "arn:aws:iam::123456789012:role/ops",
            "principal_tags": {
              "team": "b"
            },
            "source_region": "us-east-1"
          },
          "iat": 1700000009,
          "iss": "https://id.example.com/123456789012",
          "jti": "76b27eb0cdc987dc3ec30ea9e8c7eeb7",
          "sub": "arn:aws:iam::123456789012:role/ops"
        }"#]],
    );
    history.run("sync");
    check_token(&mut history, "ops", "api ES384 3600", expect!["Outbound(OutlivesSession)"]);
    let long = format!("{} ES384", "a".repeat(999));
    let longer = [long.trim_end_matches(" ES384"); 5].join(",");
    check_token(&mut history, "bob", &format!("{longer} ES384"), expect!["Outbound(PayloadSize)"]);
}

#[test]
fn policies_limit_what_a_token_is_for() {
    let mut history = History::new();
    history.run(
        "root CreateUser bob
        root PutUserPolicy bob may allow:sts:GetWebIdentityToken
        root CreateAccessKey bob
        root EnableOutboundWebIdentityFederation k rsa",
    );
    assert!(token(&mut history, "bob", "api ES384").starts_with("ES384 k"));
    check_token(
        &mut history,
        "bob",
        "api ES384 60 job=1",
        expect![[
            r#"AccessDenied { message: "User: arn:aws:iam::123456789012:user/bob is not authorized to perform: sts:TagGetWebIdentityToken on resource: arn:aws:sts::123456789012:self because no identity-based policy allows the sts:TagGetWebIdentityToken action" }"#
        ]],
    );
    let only = r#"{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":"sts:*","Resource":"*",
        "Condition":{"ForAllValues:StringEquals":{"sts:IdentityTokenAudience":"api"},
        "StringEquals":{"sts:SigningAlgorithm":"ES384"},
        "NumericLessThanEquals":{"sts:DurationSeconds":"300"}}}}"#;
    let may = Put {
        owner: "bob".parse::<UserName>().unwrap(),
        name: "may".parse().unwrap(),
        document: only.to_owned(),
    };
    let root = history.caller(0, "root");
    history.execute(0, &root, &Command::PutUserPolicy(may)).unwrap();
    for (call, allowed) in [
        ("api ES384", true),
        ("api ES384 300", true),
        ("api ES384 301", false),
        ("api RS256", false),
        ("other ES384", false),
        ("api,other ES384", false),
    ] {
        let said = token(&mut history, "bob", call);
        assert_eq!(said.starts_with("ES384 k"), allowed, "{call}: {said}");
        assert!(allowed || said.starts_with("AccessDenied"), "{call}: {said}");
    }
}

#[test]
fn it_is_enabled_once_and_its_tokens_end_with_it() {
    check_history(
        "root GetOutboundWebIdentityFederationInfo
        root DisableOutboundWebIdentityFederation
        root GetWebIdentityToken api ES384
        root EnableOutboundWebIdentityFederation k
        root EnableOutboundWebIdentityFederation l
        root GetOutboundWebIdentityFederationInfo
        root GetWebIdentityToken api RS256
        root DisableOutboundWebIdentityFederation
        root DisableOutboundWebIdentityFederation
        root GetOutboundWebIdentityFederationInfo
        root GetWebIdentityToken api ES384",
        expect![[r#"
            root GetOutboundWebIdentityFederationInfo
                Outbound(Disabled { account: 123456789012 })
            root DisableOutboundWebIdentityFederation
                Outbound(Disabled { account: 123456789012 })
            root GetWebIdentityToken api ES384
                Outbound(NoTokens)
            root EnableOutboundWebIdentityFederation k
                EnableOutboundWebIdentityFederation("https://id.example.com/123456789012")
            root EnableOutboundWebIdentityFederation l
                Outbound(Enabled { account: 123456789012 })
            root GetOutboundWebIdentityFederationInfo
                GetOutboundWebIdentityFederationInfo("https://id.example.com/123456789012")
            root GetWebIdentityToken api RS256
                Outbound(NoTokens)
            root DisableOutboundWebIdentityFederation
                done
            root DisableOutboundWebIdentityFederation
                Outbound(Disabled { account: 123456789012 })
            root GetOutboundWebIdentityFederationInfo
                Outbound(Disabled { account: 123456789012 })
            root GetWebIdentityToken api ES384
                Outbound(NoTokens)
        "#]],
    );
}

#[test]
fn a_key_is_replaced_by_enabling_anew_and_shown_until_that_is_done_again() {
    let mut history = History::new();
    let signs = |history: &mut History| {
        let said = token(history, "root", "api ES384");
        said.lines().next().unwrap().to_owned()
    };
    history.run("root EnableOutboundWebIdentityFederation k rsa");
    assert_eq!(signs(&mut history), "ES384 k", "it need not be everywhere if there is no other");
    history.run("collect\nroot DisableOutboundWebIdentityFederation");
    assert_eq!(shown(&history, 0), ["public rsa", "public k"], "its tokens stay good");
    history.run("root EnableOutboundWebIdentityFederation l rsa2");
    assert_eq!(shown(&history, 0), ["public rsa2", "public l", "public rsa", "public k"]);
    assert_eq!(signs(&mut history), "ES384 k", "not every node shows the new one yet");
    history.run("collect");
    assert_eq!(signs(&mut history), "ES384 l");
    history.run(
        "root DisableOutboundWebIdentityFederation
        root EnableOutboundWebIdentityFederation m rsa3",
    );
    assert_eq!(shown(&history, 0), ["public rsa3", "public m", "public rsa2", "public l"]);
}

#[test]
fn enabled_at_two_nodes_at_once_it_has_the_keys_of_both() {
    let mut history = History::new();
    history.run(
        "a: root EnableOutboundWebIdentityFederation k
        b: root EnableOutboundWebIdentityFederation l
        sync",
    );
    assert_eq!(shown(&history, 0), ["public l", "public k"]);
    assert_eq!(shown(&history, 1), shown(&history, 0));
    expect![[r#"
        conflicts
            none
        root GetOutboundWebIdentityFederationInfo
            GetOutboundWebIdentityFederationInfo("https://id.example.com/123456789012")
    "#]]
    .assert_eq(&history.run("conflicts\nroot GetOutboundWebIdentityFederationInfo"));
}

#[test]
fn disabled_and_enabled_at_once_it_is_disabled_until_that_is_settled() {
    check_history(
        "quiet root EnableOutboundWebIdentityFederation k
        quiet sync
        quiet a: root DisableOutboundWebIdentityFederation
        quiet b: root DisableOutboundWebIdentityFederation
        quiet b: root EnableOutboundWebIdentityFederation l
        sync
        root GetWebIdentityToken api ES384
        conflicts
        root Resolve outbound_federation 2
        root GetOutboundWebIdentityFederationInfo
        conflicts",
        expect![[r#"
            root GetWebIdentityToken api ES384
                Outbound(NoTokens)
            conflicts
                outbound_federation: account 123456789012, outbound federation
                  node 1, 123456789012:root, DisableOutboundWebIdentityFederation: disabled as https://id.example.com/123456789012
                  node 2, 123456789012:root, EnableOutboundWebIdentityFederation: enabled as https://id.example.com/123456789012
                  withheld: tokens for services outside
                  1: iam:DisableOutboundWebIdentityFederation
                  2: iam:EnableOutboundWebIdentityFederation
                  remove: iam:DisableOutboundWebIdentityFederation
            root Resolve outbound_federation 2
                done
            root GetOutboundWebIdentityFederationInfo
                GetOutboundWebIdentityFederationInfo("https://id.example.com/123456789012")
            conflicts
                none
        "#]],
    );
}

#[test]
fn who_lost_the_right_meanwhile_enables_nothing_and_its_key_signs_nothing() {
    check_history(
        "quiet root CreateUser eve
        quiet root PutUserPolicy eve may allow:iam:*
        quiet root CreateAccessKey eve
        quiet sync
        quiet a: root DeleteUserPolicy eve may
        quiet b: eve EnableOutboundWebIdentityFederation k
        sync
        root GetWebIdentityToken api ES384
        conflicts
        root Resolve token_key remove
        root Resolve outbound_federation remove
        root EnableOutboundWebIdentityFederation l
        conflicts",
        expect![[r#"
            root GetWebIdentityToken api ES384
                Outbound(NoTokens)
            conflicts
                token_key: account 123456789012, token key k
                  node 1, 123456789012:root, DeleteUserPolicy: removed
                  node 2, 123456789012:user/eve, EnableOutboundWebIdentityFederation: made at T
                  withheld: tokens that it signed
                  2: iam:EnableOutboundWebIdentityFederation
                  remove: iam:DisableOutboundWebIdentityFederation
                outbound_federation: account 123456789012, outbound federation
                  node 1, 123456789012:root, DeleteUserPolicy: removed
                  node 2, 123456789012:user/eve, EnableOutboundWebIdentityFederation: enabled as https://id.example.com/123456789012; doubted: its author's right was changed by DeleteUserPolicy, node 1
                  withheld: tokens for services outside
                  2: iam:EnableOutboundWebIdentityFederation
                  remove: iam:DisableOutboundWebIdentityFederation
            root Resolve token_key remove
                done
            root Resolve outbound_federation remove
                done
            root EnableOutboundWebIdentityFederation l
                EnableOutboundWebIdentityFederation("https://id.example.com/123456789012")
            conflicts
                none
        "#]],
    );
}
