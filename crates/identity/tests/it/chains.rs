//! What a session can be turned into: nothing that does more, or that it could not have had anew.

use std::fmt::Write as _;

use expect_test::expect;
use identity::{Reply, sts::outbound_federation::WebIdentityToken};
use model::Timestamp;

use crate::{history::History, parse::parse};

/// `keyN`: 1 `ann`'s access key, 2 the request that she approved, 3 one that nobody did.
const SETUP: &str = "root CreateUser ann
    root AttachUserPolicy ann aws/AdministratorAccess
    root CreateAccessKey ann
    root CreateRole ops trust:123456789012
    root AttachRolePolicy ops aws/AdministratorAccess
    root UpdateRole ops 43200
    root EnableOutboundWebIdentityFederation k
    root EnableOrganizationsRootCredentialsManagement
    root@222222222222 CreatePolicy All allow:*
    root@222222222222 CreateDelegationRequest setup-1 arn:aws:iam::222222222222:policy/All
    ann AssociateDelegationRequest key2
    ann AcceptDelegationRequest key2
    ann SendDelegationToken key2
    root@222222222222 CreateDelegationRequest setup-2 arn:aws:iam::222222222222:policy/All
    ann AssociateDelegationRequest key3";

/// Who has a session, and of what call.
const SESSIONS: &[(&str, &str)] = &[
    ("user", "ann GetSessionToken"),
    ("federated", "ann GetFederationToken web allow:*"),
    ("role", "ann AssumeRole ops 900"),
    ("root", "ann AssumeRoot 222222222222 IAMAuditRootUserCredentials"),
    ("delegate", "root@222222222222 GetDelegatedAccessToken key2"),
];

/// What gives somebody access.
const CALLS: &[&str] = &[
    "GetSessionToken",
    "GetFederationToken other allow:*",
    "AssumeRole ops",
    "AssumeRole ops 3601",
    "AssumeRoot 222222222222 IAMAuditRootUserCredentials",
    "GetDelegatedAccessToken key2",
    "GetWebIdentityToken api ES384",
    "GetWebIdentityToken api ES384 901",
    "AcceptDelegationRequest key3",
];

/// How long something lasts that a call gave.
fn lasts(reply: &Reply, now: Timestamp) -> String {
    let expires = match reply {
        Reply::GetSessionToken(made) => made.expires,
        Reply::GetFederationToken(user) => user.credentials.expires,
        Reply::AssumeRole(assumed) => assumed.credentials.expires,
        Reply::AssumeRoot(assumed) => assumed.credentials.expires,
        Reply::GetDelegatedAccessToken(access) => access.credentials.expires,
        Reply::GetWebIdentityToken(WebIdentityToken::ToSign(token)) => token.expires,
        Reply::Done => return "yes".to_owned(),
        other => panic!("{other:?}"),
    };
    format!("{} s", expires.since_ms(now) / 1000)
}

#[test]
fn a_session_gives_nothing_that_it_could_not_have_had_anew() {
    let mut history = History::new();
    let said = history.run(SETUP);
    assert!(!said.contains("Error") && !said.contains("Denied"), "{said}");
    let mut told = String::new();
    for (name, call) in SESSIONS {
        assert!(history.run(&format!("open {name} {call}")).contains("opened"), "{call}");
        for call in CALLS {
            let mut words = call.split(' ');
            let (action, rest) = (words.next().unwrap(), words.collect::<Vec<_>>());
            let call_of = parse(action, &rest, &history.made_keys);
            let now = history.now();
            if let Ok(reply) = history.clone().call(0, name, &call_of) {
                writeln!(told, "{name}: {call}: {}", lasts(&reply, now)).unwrap();
            }
        }
    }
    expect![[r#"
        user: AssumeRole ops: 3600 s
        user: AssumeRole ops 3601: 3601 s
        role: AssumeRole ops: 3600 s
        role: AssumeRoot 222222222222 IAMAuditRootUserCredentials: 900 s
        role: GetWebIdentityToken api ES384: 300 s
        role: AcceptDelegationRequest key3: yes
    "#]]
    .assert_eq(&told);
}
