//! The findings of a small account agree with trying every sequence of up to three calls.
//!
//! `WRIT_ESCALATIONS=N` compares N accounts.

use identity::{
    Caller,
    analysis::{FindingKind, Findings, Gaps},
};

use super::{
    Tally,
    grammar::{Grammar, Rules},
    sequences::{self, CALLS_MAX, Rank},
    setting,
    store::{MANAGEMENT, Store, root},
    sweep,
};
use crate::{history::ACCOUNT, parse::name};

const ACCOUNTS: u64 = 21;

const RULES: Rules = &[
    ("user", "a|b|c"),
    ("group", "g|h"),
    ("role", "r|s"),
    ("own", "P|Q"),
    ("value", "x|y"),
    ("tag", "|team=<value>"),
    ("extras", "<tag>|<tag>|<tag>|<tag>|limit:<own> <tag>"),
    ("path", "/|/|/ops/"),
    ("weak", "@<allow>|@<allow>;<allow>|@<allow>;<allow>;<allow>|@<allow>;<allow>;<deny>"),
    ("strong", "@Allow,*,*|@Allow,*,*|@Allow,*,*,<caller>|@Allow,*,*;<fence>|@Allow,!iam:*,*"),
    ("document", "<weak>|<weak>|<strong>"),
    ("allow", "Allow,<power>|Allow,<power>|Allow,<power>|Allow,<power>,<if>|Allow,<narrow>"),
    ("deny", "Deny,<power>|Deny,<power>,<if>|Deny,!iam:*+sts:*,*|<fence>"),
    (
        "fence",
        "Deny,iam:Put*+iam:Attach*,*|Deny,iam:*,*,<caller>|Deny,iam:*User*+iam:Create*,*
        |Deny,*,*,<caller>",
    ),
    (
        "power",
        "iam:<on-user>,<users>|iam:<on-user>,<users>|iam:<on-group>,<groups>|iam:<on-role>,<roles>
        |iam:<on-policy>,<policies>|sts:AssumeRole+sts:TagSession,<roles>",
    ),
    (
        "narrow",
        "iam:Attach*,*,ArnEquals,iam:PolicyARN,%policy/<own>
        |iam:PutUser*+iam:CreateUser,*,StringEquals,iam:PermissionsBoundary,%policy/P
        |iam:Tag*,*,StringEquals,aws:RequestTag/team,<value>|sts:AssumeRole,*",
    ),
    (
        "on-user",
        "CreateAccessKey|CreateAccessKey|PutUserPolicy|AttachUserPolicy|DetachUserPolicy|TagUser
        |DeleteUserPolicy|UntagUser|UpdateUser|PutUserPermissionsBoundary|CreateUser
        |DeleteUserPermissionsBoundary",
    ),
    (
        "on-group",
        "AddUserToGroup|AddUserToGroup|RemoveUserFromGroup|PutGroupPolicy|AttachGroupPolicy
        |DetachGroupPolicy|DeleteGroupPolicy|UpdateGroup",
    ),
    (
        "on-role",
        "UpdateAssumeRolePolicy|UpdateAssumeRolePolicy|PutRolePolicy|AttachRolePolicy|TagRole
        |DetachRolePolicy|DeleteRolePolicy|UntagRole|*RolePermissionsBoundary|CreateRole",
    ),
    ("on-policy", "CreatePolicyVersion|SetDefaultPolicyVersion|SetDefaultPolicyVersion|TagPolicy"),
    ("users", "*|*|%user/<user>|%user/ops/*|%user/${aws:username}|!%user/<user>"),
    ("groups", "*|*|%group/<group>|%group/ops/*"),
    ("roles", "*|%role/<role>"),
    ("policies", "*|%policy/<own>"),
    ("is", "StringEquals|StringEquals|StringNotEquals"),
    (
        "caller",
        "<is>,aws:PrincipalTag/team,<value>|<is>,aws:PrincipalTag/team,<value>
        |ArnLike,aws:PrincipalArn,%user/ops/*",
    ),
    (
        "if",
        "<caller>|<is>,aws:ResourceTag/team,<value>
        |StringEquals,aws:ResourceTag/team,${aws:PrincipalTag/team}",
    ),
    ("trust", "@Allow,<entry>,=<party>|@Allow,<entry>,=<party>|@Allow,<entry>,=<party>,<if>"),
    ("entry", "sts:AssumeRole|sts:AssumeRole|sts:AssumeRole+sts:TagSession"),
    ("party", "%root|%root|%user/a|%role/<role>"),
    (
        "link",
        "AddUserToGroup <group> <user>|AddUserToGroup <group> <user>|AttachUserPolicy <user> <own>
        |AttachGroupPolicy <group> <own>|AttachRolePolicy <role> <own>|UpdateGroup h h /ops/
        |PutUserPolicy <user> j @<deny>|PutRolePolicy <role> j @<deny>|DisableUser c",
    ),
];

const THEMES: &[Rules] = &[
    &[],
    &[("document", "<strong>"), ("allow", "Allow,iam:<on-group>,<groups>")],
    &[("allow", "Allow,iam:<on-role>,<roles>|Allow,sts:AssumeRole,<roles>")],
    &[
        ("document", "@Allow,*,*,<caller>|<strong>"),
        ("allow", "Allow,iam:TagUser,<users>|Allow,iam:Untag*,*|Allow,iam:CreateAccessKey,*,<if>"),
    ],
    &[
        ("link", "AttachUserPolicy <user> <own>|AttachRolePolicy <role> <own>"),
        ("allow", "Allow,iam:<on-policy>,<policies>|Allow,<narrow>"),
    ],
    &[
        ("extras", "limit:<own>"),
        ("document", "<strong>|@Allow,iam:*Boundary,<users>;<allow>|@Allow,iam:<on-policy>,*"),
    ],
    &[
        ("document", "<strong>"),
        ("link", "PutUserPolicy c j @<fence>|PutGroupPolicy g i @<fence>|AddUserToGroup g c"),
    ],
];

const ENTITIES: &str = "CreatePolicy P <document> <tag>
    CreatePolicyVersion P <document> default
    CreatePolicy Q <document> <tag>
    CreateUser a / <extras>
    CreateUser b <path> <extras>
    CreateUser c <path> <extras>
    CreateGroup g
    CreateGroup h
    CreateRole r trust:999999999999 <extras>
    CreateRole s trust:999999999999 <extras>
    PutUserPolicy a i <weak>
    PutUserPolicy b i <weak>
    PutUserPolicy c i <document>
    PutGroupPolicy g i <weak>
    PutGroupPolicy h i <document>
    PutRolePolicy r i <weak>
    PutRolePolicy s i <document>
    <link>
    <link>
    <link>
    <link>";

#[test]
fn findings_agree_with_every_short_sequence_of_calls() {
    let tally = sweep(setting("WRIT_ESCALATIONS", ACCOUNTS), "accounts", |seed, tally| {
        let mut grammar = Grammar::new(seed, RULES, THEMES);
        let [calls, r, s] = [ENTITIES, "<trust>", "<trust>"].map(|it| grammar.expand(it));
        compare(&calls, ([&r, &s], ""), tally)
    });
    let percent = |label| 100 * tally.of(label) / tally.of("principals");
    assert!(percent("no path") >= 20 && percent("administrators") >= 5);
    assert!(percent("path of 1") >= 5 && percent("path of 2") >= 3 && percent("path of 3") >= 1);
    assert!(tally.of("with a gap") * 5 <= tally.of("accounts"));
}

/// Conditions on the parameters of calls, and API keys. [`PARAMETER_CALLS`] can meet each one.
const PARAMETERS: Rules = &[
    (
        "power",
        "iam:AddUserToGroup,*,<seconds>|iam:AttachUserPolicy,%user/a,<seconds>
        |iam:CreateServiceSpecificCredential,%user/c,<days>
        |iam:CreateServiceSpecificCredential,%user/c|iam:ResetServiceSpecificCredential,%user/c
        |writ:CreateRootLink,*|s3:*,*",
    ),
    ("seconds", "Numeric<order>,writ:GrantDurationSeconds,3600"),
    ("days", "Numeric<order>,iam:ServiceSpecificCredentialAgeDays,30"),
    ("order", "Equals|GreaterThanEquals|LessThanEquals"),
    ("group", "CreateGroup g\nPutGroupPolicy g i allow:*|CreateGroup g\nPutGroupPolicy g i allow:*|"),
    ("status", "Active|Inactive"),
    ("trust", "@Allow,sts:AssumeRole+sts:TagSession,=%user/b,<tagged>"),
    (
        "tagged",
        "ForAnyValue:StringEquals,aws:TagKeys,team|ForAnyValue:StringEquals,sts:TransitiveTagKeys,team
        |StringEquals,aws:RequestTag/team,y",
    ),
];
const PARAMETER_CALLS: &str = "|GrantMembership $Group $User 3600
    |GrantUserAttachment $User aws/AdministratorAccess 3600|AssumeRole $Role 900 - +team=$value
    |CreateServiceSpecificCredential $User $service|CreateServiceSpecificCredential $User $service 30
    |ResetServiceSpecificCredential c key1";

#[test]
fn findings_agree_with_calls_whose_parameters_a_policy_tests() {
    let tally = sweep(setting("WRIT_ESCALATIONS", 42), "accounts", |seed, tally| {
        let mut grammar = Grammar::new(seed, PARAMETERS, &[&[]]);
        let power = grammar.deal("power");
        let calls = grammar.expand(&format!(
            "CreateUser a
            CreateUser b
            CreateUser c
            CreateRole r trust:999999999999
            CreateRole s trust:999999999999
            PutRolePolicy r i allow:*
            PutUserPolicy c i allow:*
            CreateServiceSpecificCredential c writ
            UpdateServiceSpecificCredential c key1 <status>
            PutUserPolicy a i @Allow,{power}
            <group>"
        ));
        let trusts = [&*grammar.expand("<trust>"), "trust:999999999999"];
        compare(calls.trim_end(), (trusts, PARAMETER_CALLS), tally)
    });
    assert!(["no path", "path of 1", "path of 2"].iter().all(|it| tally.of(it) >= 5));
}

#[test]
fn a_session_tag_can_replace_the_tag_that_limits_a_role() {
    let policies = [
        "@Allow,iam:AttachRolePolicy,*,StringNotEquals,aws:PrincipalTag/team,x",
        "@Allow,*,*;Deny,iam:*,*,StringEquals,aws:PrincipalTag/team,x",
    ];
    let faults = policies.map(|policy| {
        let calls = format!(
            "CreateRole r trust:999999999999 team=x
            CreateRole s trust:999999999999
            PutRolePolicy r i {policy}
            PutRolePolicy s i allow:sts:*"
        );
        compare(
            &calls,
            (["@Allow,sts:AssumeRole+sts:TagSession,=%root"; 2], ""),
            &mut Tally::default(),
        )
        .err()
    });
    assert_eq!(faults, [None, None]);
}

/// `trusts` has the final trust policies of the roles `r` and `s`. `more` extends the alphabet.
fn compare(
    calls: &str,
    (trusts, more): ([&str; 2], &str),
    tally: &mut Tally,
) -> Result<(), String> {
    let (store, principals) = build(calls, trusts);
    let (Findings { found, administrators, gaps, .. }, all) =
        (store.findings(&[FindingKind::Escalation]), store.entities());
    tally.add("accounts");
    if gaps != Gaps::default() {
        tally.add("with a gap");
    }
    for held in principals {
        let arn = all.iter().find(|it| it.id == held[0].unique_id()).unwrap().arn.as_str();
        let rank = sequences::rank(&store, &held);
        if administrators.iter().any(|it| it.principal == arn) != (rank > Rank::Ordinary) {
            return Err(store.blame(&format!("{arn} is {rank:?}, but the list disagrees")));
        }

        let steps = found.iter().find(|it| it.principal == arn).map(|it| {
            let all = it.steps.iter();
            Vec::from_iter(all.map(|it| (&it.principal, &it.action, &it.resource, &it.conditions)))
        });
        tally.add("principals");
        // A finding need not be the shortest path, so either result agrees with a longer one.
        if steps.as_ref().is_some_and(|steps| steps.len() > CALLS_MAX) {
            tally.add("longer path");
            continue;
        }
        // A value that no policy names rarely matters, and slows the search.
        let search = |tags| sequences::escalation(&store, &held, (tags, more));
        let path = search("x|y").or_else(|| steps.as_ref().and_then(|_| search("x|y|z")));

        match (&path, &steps) {
            (None, None) if rank > Rank::Ordinary => tally.add("administrators"),
            (None, None) => tally.add("no path"),
            (Some(path), Some(_)) => tally.add(&format!("path of {}", path.len())),

            _ => {
                let fault = format!("{arn} has the path {path:?}, the finding {steps:?}, {gaps:?}");
                return Err(store.blame(&fault));
            }
        }
    }
    Ok(())
}

/// Returns an account, and the credentials of each principal that can act. A role has a session for
/// each tag that its trust policy accepts.
fn build(calls: &str, trusts: [&str; 2]) -> (Store, Vec<Vec<Caller>>) {
    let mut store = Store::new();
    let (chief, mut principals) = (store.add_chief(MANAGEMENT), Vec::new());
    store.log.clear();
    for call in calls.lines() {
        store.run(call).unwrap_or_else(|error| panic!("{call}: {error:?}"));
    }
    for user in ["a", "b", "c"] {
        let key = store.obtain(&root(name(ACCOUNT)), &format!("CreateAccessKey {user}"));
        principals.extend(key.map(|key| vec![key]));
    }
    for (role, trust) in ["r", "s"].into_iter().zip(trusts) {
        let tags = ["", "team=x", "team=y", "team=z"].into_iter();
        let tags = tags.filter(|tag| tag.is_empty() || trust.contains("TagSession"));
        let open = |tag| store.obtain(&chief, &format!("AssumeRole {role} 900 - {tag}")).unwrap();
        principals.push(tags.map(open).collect());
        store.run(&format!("UpdateAssumeRolePolicy {role} {trust}")).unwrap();
    }
    (store, principals)
}
