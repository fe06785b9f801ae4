//! What a simulation says, and that it is what enforcement does.

use std::fmt::Write as _;

use expect_test::expect;
use identity::{
    Ctx, Error, Listing, Organization, Page, Principal, Query, Reply, SimulationFault, authorize,
    authz::simulate::{Across, CallerArn, Excluded, SimulatePrincipal, Simulated, Simulation},
};
use model::{Arn, Entropy};
use policy::Verdict;

use crate::{
    history::{ACCOUNT, History, check_history},
    parse::document,
};

#[test]
fn a_simulation_says_which_statements_decide_and_what_the_boundary_allows() {
    check_history(
        "quiet root CreateGroup g
        quiet root CreateUser bob
        quiet root PutGroupPolicy g in allow:s3:*
        quiet root AddUserToGroup g bob
        root SimulatePrincipalPolicy user/bob s3:GetObject
        root SimulatePrincipalPolicy group/g s3:GetObject
        root SimulatePrincipalPolicy user/bob s3:GetObject deny:s3:*
        root SimulatePrincipalPolicy user/bob s3:GetObject allow:* allow:sqs:*
        root SimulateCustomPolicy - s3:GetObject allow:s3:*
        root SimulateCustomPolicy - s3:GetObject bad
        root SimulateCustomPolicy - s3 allow:s3:*
        root SimulateCustomPolicy - s3:Get* allow:s3:*
        root SimulatePrincipalPolicy user/absent s3:GetObject
        root SimulatePrincipalPolicy group/x/g s3:GetObject
        root@222222222222 SimulatePrincipalPolicy user/bob s3:GetObject
        bob SimulatePrincipalPolicy user/bob s3:GetObject
        bob SimulatePrincipalPolicy user/absent s3:GetObject",
        expect![[r#"
            root SimulatePrincipalPolicy user/bob s3:GetObject
                SimulatePrincipalPolicy(Listing { items: [Simulated { action: "s3:GetObject", resource: "*", verdict: Allow, statements: [SimulatedStatement { label: Inline { owner_arn: "arn:aws:iam::123456789012:group/g", name: "in" }, position: Some((Position { line: 2, column: 13 }, Position { line: 2, column: 61 })) }], missing: [], organization_allows: Some(true), boundary_allows: None, across: None }], next: None })
            root SimulatePrincipalPolicy group/g s3:GetObject
                SimulatePrincipalPolicy(Listing { items: [Simulated { action: "s3:GetObject", resource: "*", verdict: Allow, statements: [SimulatedStatement { label: Inline { owner_arn: "arn:aws:iam::123456789012:group/g", name: "in" }, position: Some((Position { line: 2, column: 13 }, Position { line: 2, column: 61 })) }], missing: [], organization_allows: None, boundary_allows: None, across: None }], next: None })
            root SimulatePrincipalPolicy user/bob s3:GetObject deny:s3:*
                SimulatePrincipalPolicy(Listing { items: [Simulated { action: "s3:GetObject", resource: "*", verdict: ExplicitDeny { layer: Identity }, statements: [SimulatedStatement { label: Input { name: "PolicyInputList.1" }, position: Some((Position { line: 2, column: 13 }, Position { line: 2, column: 60 })) }], missing: [], organization_allows: Some(true), boundary_allows: None, across: None }], next: None })
            root SimulatePrincipalPolicy user/bob s3:GetObject allow:* allow:sqs:*
                SimulatePrincipalPolicy(Listing { items: [Simulated { action: "s3:GetObject", resource: "*", verdict: ImplicitDeny { layer: Boundary }, statements: [], missing: [], organization_allows: Some(true), boundary_allows: Some(false), across: None }], next: None })
            root SimulateCustomPolicy - s3:GetObject allow:s3:*
                SimulateCustomPolicy(Listing { items: [Simulated { action: "s3:GetObject", resource: "*", verdict: Allow, statements: [SimulatedStatement { label: Input { name: "PolicyInputList.1" }, position: Some((Position { line: 2, column: 13 }, Position { line: 2, column: 61 })) }], missing: [], organization_allows: None, boundary_allows: None, across: None }], next: None })
            root SimulateCustomPolicy - s3:GetObject bad
                Simulation(Policy { name: "PolicyInputList.1", problem: Json, detail: "line 1, column 1: invalid JSON: expected a value, found `b`" })
            root SimulateCustomPolicy - s3 allow:s3:*
                Simulation(ActionName { action: "s3" })
            root SimulateCustomPolicy - s3:Get* allow:s3:*
                Simulation(ActionName { action: "s3:Get*" })
            root SimulatePrincipalPolicy user/absent s3:GetObject
                NoSuchEntity { noun: Principal, name: "arn:aws:iam::123456789012:user/absent" }
            root SimulatePrincipalPolicy group/x/g s3:GetObject
                NoSuchEntity { noun: Principal, name: "arn:aws:iam::123456789012:group/x/g" }
            root@222222222222 SimulatePrincipalPolicy user/bob s3:GetObject
                NoSuchEntity { noun: Principal, name: "arn:aws:iam::123456789012:user/bob" }
            bob SimulatePrincipalPolicy user/bob s3:GetObject
                AccessDenied { message: "User: arn:aws:iam::123456789012:user/bob is not authorized to perform: iam:SimulatePrincipalPolicy on resource: arn:aws:iam::123456789012:user/bob because no identity-based policy allows the iam:SimulatePrincipalPolicy action" }
            bob SimulatePrincipalPolicy user/absent s3:GetObject
                AccessDenied { message: "User: arn:aws:iam::123456789012:user/bob is not authorized to perform: iam:SimulatePrincipalPolicy on resource: arn:aws:iam::123456789012:user/absent because no identity-based policy allows the iam:SimulatePrincipalPolicy action" }
        "#]],
    );
}

#[test]
fn the_condition_keys_of_a_principals_policies_are_found_in_its_groups_and_boundary() {
    let conditional = |key: &str| {
        format!(
            r#"{{"Version":"2012-10-17","Statement":{{"Effect":"Allow","Action":"*",
            "Resource":"*","Condition":{{"StringEquals":{{"{key}":"${{aws:username}}"}}}}}}}}"#
        )
        .replace([' ', '\n'], "")
    };
    let mut history = History::new();
    history.run(&format!("root CreatePolicy L {}", conditional("aws:PrincipalTag/l")));
    history.run("root CreateGroup g\nroot CreateUser bob / limit:L\nroot AddUserToGroup g bob");
    history.run(&format!("root PutGroupPolicy g in {}", conditional("aws:SourceIp")));
    history.run(&format!("root PutUserPolicy bob in {}", conditional("AWS:sourceip")));
    let more = conditional("s3:prefix");
    let mut said = String::new();
    for call in ["PrincipalPolicy user/bob", "PrincipalPolicy group/g", "CustomPolicy -"] {
        said += &history.run(&format!("root GetContextKeysFor{call} {more}"));
    }
    said += &history.run("root SimulatePrincipalPolicy user/bob s3:GetObject");
    let said = said.replace(&more, "POLICY");
    expect![[r#"
        root GetContextKeysForPrincipalPolicy user/bob POLICY
            GetContextKeysForPrincipalPolicy(["aws:PrincipalTag/l", "AWS:sourceip", "aws:username", "s3:prefix"])
        root GetContextKeysForPrincipalPolicy group/g POLICY
            GetContextKeysForPrincipalPolicy(["aws:SourceIp", "aws:username", "s3:prefix"])
        root GetContextKeysForCustomPolicy - POLICY
            GetContextKeysForCustomPolicy(["aws:username", "s3:prefix"])
        root SimulatePrincipalPolicy user/bob s3:GetObject
            SimulatePrincipalPolicy(Listing { items: [Simulated { action: "s3:GetObject", resource: "*", verdict: ImplicitDeny { layer: Identity }, statements: [], missing: ["aws:PrincipalTag/l", "AWS:sourceip"], organization_allows: Some(true), boundary_allows: Some(false), across: None }], next: None })
    "#]].assert_eq(&said);
}

/// One page of what a principal's simulation says.
fn simulate(history: &History, source: &str, simulation: Simulation) -> Listing<Simulated> {
    let root = history.caller(0, "root");
    let excluded = Vec::new();
    let query = SimulatePrincipal { source: Arn::iam(ACCOUNT, source), simulation, excluded };
    match history.query(0, &root, &Query::SimulatePrincipalPolicy(query)) {
        Ok(Reply::SimulatePrincipalPolicy(listing)) => listing,
        other => panic!("{source}: {other:?}"),
    }
}

fn question(actions: &[&str], resources: &[&str]) -> Simulation {
    let owned = |texts: &[&str]| texts.iter().map(|text| (*text).to_owned()).collect();
    Simulation {
        actions: owned(actions),
        resources: owned(resources),
        policies: Vec::new(),
        boundaries: Vec::new(),
        guard_rails: Vec::new(),
        context: Vec::new(),
        caller: None,
        resource_policy: None,
        resource_owner: None,
        page: Page::default(),
    }
}

#[test]
fn pages_of_a_simulation_together_are_each_pair_once() {
    let mut history = History::new();
    history.run("root CreateUser bob");
    let (actions, resources) = (["s3:A", "s3:B", "s3:C"], ["*", "arn:aws:s3:::b"]);
    for max_items in 1..=7 {
        let mut asked = question(&actions, &resources);
        asked.page.max_items = max_items;
        let mut pairs = Vec::new();
        loop {
            let Listing { items, next } = simulate(&history, "user/bob", asked.clone());
            pairs.extend(items.into_iter().map(|item| (item.action, item.resource)));
            asked.page.marker = next;
            if asked.page.marker.is_none() {
                break;
            }
        }
        let expected = actions.iter().flat_map(|action| resources.map(|r| (*action, r)));
        assert!(pairs.iter().map(|(a, r)| (a.as_str(), r.as_str())).eq(expected), "{pairs:?}");
    }
}

/// Allows within limits that conditions draw.
const CONDITIONAL: &str = r#"{"Version":"2012-10-17","Statement":[
    {"Effect":"Allow","Action":["s3:*","iam:*"],"Resource":"*",
     "Condition":{"StringEquals":{"aws:PrincipalTag/team":"a"}}},
    {"Effect":"Allow","Action":"sqs:*","Resource":"arn:aws:sqs:::${aws:username}",
     "Condition":{"Bool":{"s3:flag":"true"}}},
    {"Effect":"Deny","Action":"s3:Put*","Resource":"*",
     "Condition":{"StringNotEquals":{"s3:flag":"true"}}}]}"#;

/// Every principal of a state with contests, on every action, resource and condition.
#[test]
fn a_simulation_says_what_is_enforced() {
    let mut history = History::new();
    let conditional: String = CONDITIONAL.lines().map(str::trim).collect();
    let users = ["plain", "tagged", "bounded", "grouped", "torn", "twice"];
    for user in users {
        history.run(&format!("root CreateUser {user}\nroot CreateAccessKey {user}"));
        history.run(&format!("root PutUserPolicy {user} in {conditional}"));
    }
    history.run(
        "root CreatePolicy S allow:s3:*
        root CreatePolicy G allow:*:Get*
        root CreateGroup all
        root AttachGroupPolicy all aws/AdministratorAccess
        root AddUserToGroup all grouped
        root AddUserToGroup all torn
        root AddUserToGroup all twice
        root TagUser tagged team=a
        root TagUser bounded team=a
        root PutUserPermissionsBoundary bounded S
        sync
        a: root AddUserToGroup all torn
        b: root RemoveUserFromGroup all torn
        a: root PutUserPermissionsBoundary twice S
        b: root PutUserPermissionsBoundary twice G
        a: root CreateUser rival
        a: root PutUserPolicy rival in allow:*
        b: root CreateUser Rival
        sync",
    );
    let users: Vec<&str> = users.into_iter().chain(["rival"]).collect();
    let free = allowed_alike(&history, &users);
    assert!(free > 20, "{free}");

    let manager = "222222222222".parse().unwrap();
    for replica in &mut history.replicas {
        let accounts = history.accounts.0.keys().copied().collect();
        replica.identity.set_organization(Some(Organization::new("other", manager, accounts)));
    }
    history.run(
        "root@222222222222 CreateGuardRail s3 allow:s3:*
        root@222222222222 CreateGuardRail iam allow:iam:*
        root@222222222222 AttachGuardRail key7 123456789012
        root@222222222222 AttachGuardRail key8 123456789012
        root@222222222222 DetachGuardRail p-FullAWSAccess 123456789012
        sync
        a: root@222222222222 UpdateGuardRail key7 allow:s3:Get*
        b: root@222222222222 UpdateGuardRail key7 allow:*:Get*
        sync",
    );
    let bound = allowed_alike(&history, &users);
    assert!(0 < bound && bound < free, "{bound} of {free}");
}

/// How much users may do, which a simulation says as it is enforced.
fn allowed_alike(history: &History, users: &[&str]) -> usize {
    let actions = ["s3:GetObject", "s3:PutObject", "sqs:GetUrl", "iam:GetUser", "S3:getobject"];
    let resources = ["*", "arn:aws:sqs:::plain", "arn:aws:s3:::b/k"];
    let mut allowed = 0;
    for user in users {
        for flag in ["true", "false", ""] {
            let given: Vec<(String, Vec<String>)> =
                vec![("s3:flag".to_owned(), vec![flag.to_owned()])];
            let asked = Simulation { context: given.clone(), ..question(&actions, &resources) };
            for Simulated { action, resource, verdict, .. } in
                simulate(history, &format!("user/{user}"), asked).items
            {
                let caller = history.caller(0, user);
                assert!(matches!(caller.principal, Principal::User(_)));
                let entropy = Entropy::new([0; 32]);
                let ctx = Ctx {
                    now: history.now(),
                    entropy: &entropy,
                    caller: &caller,
                    request: &history.request,
                    keys: &history.keys,
                    accounts: &history.accounts,
                };
                let identity = &history.replicas[0].identity;
                let enforced = authorize(identity, &ctx, &action, &resource, &given);
                let simulated = format!("{verdict:?}") == "Allow";
                assert_eq!(simulated, enforced.is_ok(), "{user} {action} {resource} {flag}");
                allowed += usize::from(simulated);
            }
        }
    }
    allowed
}

#[test]
fn given_policies_count_as_if_they_were_attached() {
    let mut history = History::new();
    history.run("root CreateUser bob\nroot PutUserPolicy bob in allow:s3:*");
    for given in ["allow:sqs:*", "deny:s3:Put*", "allow:*"] {
        let actions = ["s3:GetObject", "s3:PutObject", "sqs:GetUrl"];
        let asked = Simulation { policies: vec![document(given)], ..question(&actions, &[]) };
        let simulated = simulate(&history, "user/bob", asked);
        history.run(&format!("root PutUserPolicy bob more {given}"));
        let attached = simulate(&history, "user/bob", question(&actions, &[]));
        history.run("root DeleteUserPolicy bob more");
        let verdicts = |listing: Listing<Simulated>| {
            listing.items.into_iter().map(|item| item.verdict).collect::<Vec<_>>()
        };
        assert_eq!(verdicts(simulated), verdicts(attached), "{given}");
    }
}

const BUCKET_POLICY: &str = r#"{"Version":"2012-10-17","Statement":[
    {"Effect":"Allow","Principal":{"AWS":"arn:aws:iam::123456789012:user/bob"},
     "Action":"s3:GetObject","Resource":"*"},
    {"Effect":"Allow","Principal":{"AWS":"arn:aws:iam::123456789012:user/gone"},
     "Action":"s3:GetAcl","Resource":"*"},
    {"Effect":"Allow","Principal":{"AWS":"123456789012"},
     "Action":["s3:PutObject","s3:ListBucket"],"Resource":"*"},
    {"Effect":"Deny","Principal":"*","Action":"s3:DeleteObject","Resource":"*"}]}"#;

/// What a policy of the resource makes of each question, one a line.
#[test]
fn a_resource_policy_grants_its_own_account_and_is_one_of_two_sides_for_others() {
    let mut history = History::new();
    history.run(
        "root CreateUser bob
        root PutUserPolicy bob in allow:s3:Put*
        root CreateUser eve
        root PutUserPolicy eve in allow:s3:*
        root CreateRole ops trust:123456789012",
    );
    let actions = ["s3:GetObject", "s3:GetAcl", "s3:PutObject", "s3:ListBucket", "s3:DeleteObject"];
    let named = |text: &str| CallerArn::of(Arn::iam(ACCOUNT, text));
    let mut said = String::new();
    let mut ask = |what: &str, source: &str, caller: Option<CallerArn>, owner: Option<&str>| {
        let asked = Simulation {
            caller,
            resource_policy: Some(BUCKET_POLICY.to_owned()),
            resource_owner: owner.map(|owner| owner.parse().unwrap()),
            ..question(&actions, &["arn:aws:s3:::b/k"])
        };
        let results = simulate(&history, source, asked).items;
        let letter = |item: &Simulated| match item.verdict {
            Verdict::Allow => "allow",
            Verdict::ExplicitDeny { .. } => "DENY",
            Verdict::ImplicitDeny { .. } => "no",
        };
        let letters: Vec<&str> = results.iter().map(letter).collect();
        writeln!(said, "{what}: {}", letters.join(" ")).unwrap();
    };
    ask("bob", "user/bob", None, None);
    ask("eve", "user/eve", None, None);
    ask("bob with eve's policies", "user/eve", named("user/bob"), None);
    ask("eve with bob's policies", "user/bob", named("user/eve"), None);
    ask("who does not exist", "user/bob", named("user/gone"), None);
    ask("who has the name at another path", "user/bob", named("user/x/bob"), None);
    ask("bob, with the role's policies", "role/ops", named("user/bob"), None);
    ask("bob, at another account's", "user/bob", None, Some("222222222222"));
    ask("eve, at another account's", "user/eve", None, Some("222222222222"));
    expect![[r#"
        bob: allow no allow no DENY
        eve: allow allow allow allow DENY
        bob with eve's policies: allow allow allow allow DENY
        eve with bob's policies: no no allow no DENY
        who does not exist: no allow allow no DENY
        who has the name at another path: no no allow no DENY
        bob, with the role's policies: allow no no no DENY
        bob, at another account's: no no allow no DENY
        eve, at another account's: no no allow allow DENY
    "#]]
    .assert_eq(&said);

    let resource_policy = Some(BUCKET_POLICY.to_owned());
    let no_caller = Simulation { resource_policy, ..question(&actions, &[]) };
    let root = history.caller(0, "root");
    let refused = history.query(0, &root, &Query::SimulateCustomPolicy(no_caller));
    assert_eq!(refused, Err(Error::Simulation(SimulationFault::NoCaller)));
}

#[test]
fn a_resource_that_names_its_account_is_owned_by_it() {
    let mut history = History::new();
    history.run("root CreateUser bob\nroot PutUserPolicy bob in allow:sqs:*");
    let resources = ["arn:aws:sqs:eu-1:123456789012:q", "arn:aws:sqs:eu-1:222222222222:q", "*"];
    let asked = Simulation {
        resource_policy: Some(
            r#"{"Statement":{"Effect":"Allow","Principal":"*","Action":"sqs:Send","Resource":"*"}}"#
                .to_owned(),
        ),
        resource_owner: Some("222222222222".parse().unwrap()),
        ..question(&["sqs:Send", "sqs:Purge"], &resources)
    };
    let results = simulate(&history, "user/bob", asked).items;
    let allowed: Vec<bool> = results.iter().map(|item| item.verdict == Verdict::Allow).collect();
    // Of another account's, what its policy does not allow is refused; of its own, bob's do.
    assert_eq!(allowed, [true, true, true, true, false, false]);
    let allows = |verdict| verdict == Verdict::Allow;
    let sides = |Across { identity, resource, .. }| (allows(identity), allows(resource));
    let across: Vec<_> = results.iter().map(|item| item.across.map(sides)).collect();
    let (both, own) = (Some((true, true)), Some((true, false)));
    assert_eq!(across, [None, both, both, None, own, own]);
}

#[test]
fn a_caller_is_known_by_its_arn_alone() {
    let mut history = History::new();
    history.run("root CreateUser bob\nroot CreateUser eve\nroot TagUser eve team=a");
    let conditional = |key: &str, value: &str| {
        format!(
            r#"{{"Version":"2012-10-17","Statement":{{"Effect":"Allow","Action":"*","Resource":"*",
            "Condition":{{"StringEquals":{{"{key}":"{value}"}}}}}}}}"#
        )
    };
    for (key, value, allowed) in [
        ("aws:username", "eve", true),
        ("aws:username", "bob", false),
        ("aws:PrincipalArn", "arn:aws:iam::123456789012:user/eve", true),
        ("aws:PrincipalType", "User", true),
        // Else whoever may simulate could find out any user's tags.
        ("aws:PrincipalTag/team", "a", false),
    ] {
        let asked = Simulation {
            caller: CallerArn::of(Arn::iam(ACCOUNT, "user/eve")),
            policies: vec![conditional(key, value)],
            context: vec![("aws:username".to_owned(), vec!["bob".to_owned()])],
            ..question(&["s3:GetObject"], &[])
        };
        let [result] = &simulate(&history, "user/bob", asked).items[..] else { panic!("{key}") };
        assert_eq!(result.verdict == Verdict::Allow, allowed, "{key} {value}");
    }
    for none in ["role/", "user/", "user", "root", "policy/eve", "user/a b"] {
        assert_eq!(CallerArn::of(Arn::iam(ACCOUNT, none)), None, "{none}");
    }
}

/// Who is asked about as a session, or has a contested name, goes no further by the resource's
/// policy than it surely does.
#[test]
fn a_resource_policy_is_read_narrowly() {
    let mut history = History::new();
    history.run(
        "root CreatePolicy sqs allow:sqs:*
        root CreateUser bob
        root PutUserPermissionsBoundary bob sqs
        root CreateUser torn
        sync
        a: root UpdateUser torn x
        b: root UpdateUser torn y
        sync",
    );
    let policy = |name: &str| {
        format!(
            r#"{{"Version":"2012-10-17","Statement":{{"Effect":"Allow","Action":"*","Resource":"*",
            "Principal":{{"AWS":"arn:aws:iam::{ACCOUNT}:user/{name}"}}}}}}"#
        )
    };
    let issued =
        || vec![("aws:TokenIssueTime".to_owned(), vec!["2026-01-01T00:00:00Z".to_owned()])];
    for (source, name, context, allowed) in [
        ("user/bob", "bob", Vec::new(), true),
        ("user/bob", "bob", issued(), false),
        ("user/x", "x", Vec::new(), false),
        ("user/x", "y", Vec::new(), false),
    ] {
        let asked = Simulation {
            resource_policy: Some(policy(name)),
            context,
            ..question(&["s3:GetObject"], &["arn:aws:s3:::b/k"])
        };
        let [result] = &simulate(&history, source, asked).items[..] else { panic!("{source}") };
        assert_eq!(result.verdict == Verdict::Allow, allowed, "{source} {name}");
    }
}

#[test]
fn guard_rails_limit_level_by_level_and_are_not_among_the_statements() {
    let mut history = History::new();
    history.run("root CreateUser bob");
    let root = history.caller(0, "root");
    for (levels, allowed) in [
        (vec![], None),
        (vec![vec!["allow:*"]], Some(true)),
        (vec![vec!["allow:*"], vec!["allow:sqs:*", "allow:s3:Get*"]], Some(true)),
        (vec![vec!["allow:*"], vec!["allow:sqs:*"]], Some(false)),
        (vec![vec!["allow:*", "deny:s3:*"], vec!["allow:*"]], Some(false)),
        (vec![vec!["allow:*"], vec![]], Some(false)),
    ] {
        let texts = |level: &Vec<&str>| level.iter().map(|text| document(text)).collect();
        let asked = Simulation {
            policies: vec![document("allow:s3:*")],
            guard_rails: levels.iter().map(texts).collect(),
            ..question(&["s3:GetObject"], &[])
        };
        let Ok(Reply::SimulateCustomPolicy(Listing { items, next: None })) =
            history.query(0, &root, &Query::SimulateCustomPolicy(asked))
        else {
            panic!("{levels:?}")
        };
        let [result] = &items[..] else { panic!("{items:?}") };
        assert_eq!(result.organization_allows, allowed, "{levels:?}");
        assert_eq!(result.verdict == Verdict::Allow, allowed != Some(false), "{levels:?}");
        assert_eq!(result.statements.len(), usize::from(allowed != Some(false)), "{levels:?}");
    }
}

#[test]
fn policies_can_be_left_out_to_see_what_they_do() {
    let mut history = History::new();
    history.run(
        "root CreateUser bob
        root CreateGroup g
        root AddUserToGroup g bob
        root CreatePolicy Limit allow:*:Get*
        root CreatePolicy Put allow:s3:Put*
        root PutUserPermissionsBoundary bob Limit
        root PutUserPolicy bob in allow:s3:Get*
        root PutGroupPolicy g in allow:s3:List*
        root AttachUserPolicy bob Put
        root AttachGroupPolicy g aws/IAMReadOnlyAccess",
    );
    let actions = ["s3:GetObject", "s3:ListBucket", "s3:PutObject", "iam:GetUser"];
    let one = |owner_kind, owner: &str| Excluded::One {
        name: "in".to_owned(),
        owner_kind,
        owner: owner.to_owned(),
    };
    let arn = |text: &str| Excluded::Arn(format!("arn:aws:iam::{text}"));
    let ask = |excluded: Vec<Excluded>| {
        let source = Arn::iam(ACCOUNT, "user/bob");
        let query = SimulatePrincipal { source, simulation: question(&actions, &[]), excluded };
        let root = history.caller(0, "root");
        match history.query(0, &root, &Query::SimulatePrincipalPolicy(query)) {
            Ok(Reply::SimulatePrincipalPolicy(Listing { items, .. })) => {
                let allowed = items.into_iter().filter(|item| item.verdict == Verdict::Allow);
                allowed.map(|item| item.action).collect::<Vec<_>>().join(" ")
            }
            other => panic!("{other:?}"),
        }
    };
    for (excluded, allowed) in [
        (vec![], "s3:GetObject iam:GetUser"),
        (vec![Excluded::Boundary], "s3:GetObject s3:ListBucket s3:PutObject iam:GetUser"),
        (vec![Excluded::Boundary, Excluded::Inline], "s3:PutObject iam:GetUser"),
        (vec![Excluded::Boundary, Excluded::AwsManaged], "s3:GetObject s3:ListBucket s3:PutObject"),
        (vec![Excluded::UserManaged, Excluded::ResourceControl], "s3:GetObject iam:GetUser"),
        (vec![Excluded::Boundary, one("user", "bob")], "s3:ListBucket s3:PutObject iam:GetUser"),
        (vec![Excluded::Boundary, one("group", "g")], "s3:GetObject s3:PutObject iam:GetUser"),
        (vec![one("role", "bob")], "s3:GetObject iam:GetUser"),
        (vec![arn("aws:policy/IAM*Access")], "s3:GetObject"),
        // The boundary is not attached.
        (vec![arn("123456789012:policy/*")], "s3:GetObject iam:GetUser"),
    ] {
        assert_eq!(ask(excluded.clone()), allowed, "{excluded:?}");
    }
}
