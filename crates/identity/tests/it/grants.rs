//! Grants: their ends, the calls that make them permanent or must not, and the sessions that they give.
//!
//! A history's clock advances one second with each step.

use identity::{
    Authority, Command, Error, Identity, Issue, ListByPath, Page, Query, Reply, ValidCaller,
    analysis::{Edit, Preview, PrincipalEffect},
    credentials::instance::{RegisterInstance, Status},
    iam::timed::{self, Grant, GrantDuration, GrantFault, Subject},
    import::ImportEntity,
    provisioning::{GroupChange, Provision},
    resolution::Resolve,
};
use model::{Timestamp, UniqueId, UniqueIdKind};
use policy::analysis::Analyzer;
use wire::v1::{ImportMode, ImportedEntity};

use crate::{
    derived::{must, working},
    history::{ACCOUNT, History, root},
    parse::{Call, edge, membership, name, parse},
};

const SETUP: &str = "root CreateUser ada
    root CreateAccessKey ada
    root CreateGroup oncall
    root PutGroupPolicy oncall all allow:*
    root CreatePolicy P allow:*
    root CreateGroup staff
    root AddUserToGroup staff ada
    root CreateRole ops trust:123456789012
    root PutRolePolicy ops all allow:*
    sync";

/// Each way to give ada everything, with the IAM call that would do so for ever.
const WAYS: [(&str, &str); 3] = [
    ("Membership oncall ada", "AddUserToGroup oncall ada"),
    ("UserAttachment ada P", "AttachUserPolicy ada P"),
    ("GroupAttachment staff P", "AttachGroupPolicy staff P"),
];

#[test]
fn a_grant_allows_until_its_last_second_at_a_node_that_hears_nothing_more() {
    for (way, _) in WAYS {
        let mut history = setup(&format!("root Grant{way} 100\nsync"));
        history.skip(97);
        assert!(allows(&mut history, "b:"), "{way}");
        assert!(!allows(&mut history, "b:"), "{way}");
        assert!(history.run("b: ada ListUsers").contains("AccessDenied"), "{way}");
    }
}

#[test]
fn the_denies_of_an_ended_grant_apply_until_a_node_removes_it() {
    let mut history = setup(
        "root AttachUserPolicy ada P
        root PutGroupPolicy oncall all deny:s3:*
        root GrantMembership oncall ada 10",
    );
    assert_eq!(timed::ended(identity(&history), history.now()).count(), 0);
    history.skip(10);
    assert!(!allows(&mut history, ""));
    let removal =
        expiry(identity(&history), history.now(), ("ExpireMembership", &["oncall", "ada"]));
    let (removal, ada) = (removal.unwrap(), history.caller(0, "ada"));
    assert_eq!(history.execute(0, &ada, &removal), Err(Error::InvalidClientTokenId));
    history.execute(0, &root(ada.account), &removal).unwrap();
    assert!(allows(&mut history, ""));
    assert_eq!(timed::next_ending(identity(&history), Timestamp::from_ms(0)), None);
}

#[test]
fn a_caller_can_remove_the_ended_grant_of_a_deleted_policy() {
    for removal in ["DetachUserPolicy", "EndUserAttachment"] {
        for next in ["D", "Other"] {
            let mut history = setup(
                "root AttachUserPolicy ada P
                root CreatePolicy D deny:s3:*
                root GrantUserAttachment ada D 10",
            );
            history.skip(10);
            must(&mut history, &format!("root DeletePolicy D\nroot CreatePolicy {next} allow:*"));
            assert!(!allows(&mut history, ""));
            must(&mut history, &format!("root {removal} ada D"));
            assert!(allows(&mut history, ""), "{removal} after creating {next}");
        }
    }
}

#[test]
fn removing_the_grant_of_a_deleted_policy_also_revokes_its_successor() {
    let mut history = setup("root GrantUserAttachment ada P 10");
    history.skip(10);
    must(
        &mut history,
        "root DeletePolicy P
        root CreatePolicy P allow:*
        sync
        root GrantUserAttachment ada P 100
        b: root EndUserAttachment ada P
        sync",
    );
    assert!(!allows(&mut history, ""));
}

#[test]
fn a_repeated_iam_call_keeps_the_end_even_if_it_raced_the_grant() {
    for (way, call) in WAYS {
        for steps in ["root {call}", "b: root {call}\nsync", "b: root {call}\nsync\nroot {call}"] {
            let steps = steps.replace("{call}", call);
            let mut history = setup(&format!("root Grant{way} 100\n{steps}"));
            assert!(allows(&mut history, ""), "{steps}");
            history.skip(100);
            assert!(!allows(&mut history, ""), "{steps}");
        }
    }
}

#[test]
fn a_directory_makes_a_grant_permanent_if_it_lists_it_and_an_import_never_does() {
    let history = setup("root GrantMembership oncall ada 100\nroot GrantUserAttachment ada P 100");
    let ada = history.find(0, ACCOUNT.parse().unwrap(), UniqueIdKind::User, "ada");
    let update = |change| {
        Command::Provision(Box::new(Provision::UpdateGroup(oncall(&history), None, change)))
    };
    let import = |groups: &[&str], policies: Vec<String>| {
        let entity = ImportedEntity {
            arn: format!("arn:aws:iam::{ACCOUNT}:user/ada"),
            group_names: groups.iter().map(|group| (*group).to_owned()).collect(),
            attached_policy_arns: policies,
            ..ImportedEntity::default()
        };
        Command::ImportEntity(Box::new(ImportEntity { entity, mode: ImportMode::Update }))
    };
    for (command, grants_left) in [
        (update(GroupChange { add: [ada].into(), ..GroupChange::default() }), 1),
        (update(GroupChange { replace_with: Some([ada].into()), ..GroupChange::default() }), 1),
        (update(GroupChange { replace_with: Some([].into()), ..GroupChange::default() }), 2),
        (import(&["oncall"], Vec::new()), 2),
        (import(&[], vec![format!("arn:aws:iam::{ACCOUNT}:policy/P")]), 2),
        (import(&[], Vec::new()), 2),
    ] {
        let mut history = history.clone();
        history.execute(0, &history.caller(0, "root"), &command).unwrap();
        assert_eq!(statuses(&history), vec!["active"; grants_left], "{command:?}");
        history.skip(100);
        assert_eq!(allows(&mut history, ""), grants_left == 1, "{command:?}");
    }
}

#[test]
fn the_lists_and_the_account_details_have_a_grant_until_its_end() {
    let mut history =
        setup("root GrantMembership oncall ada 20\nroot GrantUserAttachment ada P 20");
    let lists = [
        ("GetGroup oncall", "ada"),
        ("ListGroupsForUser ada", "oncall"),
        ("ListAttachedUserPolicies ada", "policy/P"),
        ("ListEntitiesForPolicy P", "ada"),
        ("GetAccountAuthorizationDetails", "AttachedPolicy {"),
        ("GetAccountAuthorizationDetails", r#"Group(GroupName("oncall"))"#),
    ];
    for is_active in [true, false] {
        for (call, entry) in lists {
            let said = history.run(&format!("root {call}"));
            assert_eq!(said.lines().nth(1).unwrap().contains(entry), is_active, "{said}");
        }
        history.skip(20);
    }
    must(
        &mut history,
        "root DeletePolicy P\nroot DeleteGroupPolicy oncall all\nroot DeleteGroup oncall",
    );
    assert_eq!(statuses(&history), ["ended"; 2]);
}

#[test]
fn a_session_outlasts_a_longer_concurrent_grant() {
    let mut history = setup(
        "root GrantMembership oncall ada 1000\nopen guest ada GetFederationToken guest allow:*\nb: root GrantMembership oncall ada 9000\nsync",
    );
    let said = history.run("conflicts\nguest GetCallerIdentity");
    assert!(said.contains("none") && said.contains("federated-user/guest"), "{said}");
}

#[test]
fn beside_a_removal_no_grant_counts() {
    let mut history = setup(
        "root GrantMembership oncall ada 100
        sync
        root EndMembership oncall ada
        b: root ExtendMembership oncall ada 900
        sync",
    );
    assert!(!allows(&mut history, "b:"));
    assert_eq!(statuses(&history), ["conflict"]);
    assert!(history.run("root ExtendMembership oncall ada 900").contains("Conflict"));
    must(&mut history, "root GrantMembership oncall ada 900");
    assert!(allows(&mut history, ""));
}

#[test]
fn the_permission_to_grant_shortens_and_removes_nothing() {
    let mut history = setup("root GrantMembership oncall ada 100");
    for (call, fault) in [
        ("GrantMembership staff ada 10", "Permanent"),
        ("ExtendMembership staff ada 10", "Permanent"),
        ("EndMembership staff ada", "Permanent"),
        ("GrantMembership oncall ada 10", "EndsLater"),
        ("ExtendMembership oncall ada 10", "EndsLater"),
        ("ExtendUserAttachment ada P 10", "NoSuchGrant"),
        ("EndUserAttachment ada P", "NoSuchGrant"),
    ] {
        let said = history.run(&format!("root {call}"));
        assert!(said.contains(&format!("Grant({fault}")), "{said}");
    }
    history.skip(100);
    assert!(history.run("root ExtendMembership oncall ada 10").contains("NoSuchGrant"));
}

#[test]
fn a_policy_can_permit_short_grants_only() {
    let short = r#"{"Version":"2012-10-17","Statement":{"Effect":"Allow","Resource":"*",
        "Action":["iam:AddUserToGroup","iam:RemoveUserFromGroup","iam:*tach*Policy"],
        "Condition":{"NumericLessThanEquals":{"writ:GrantDurationSeconds":3600}}}}"#;
    let short: String = short.split_whitespace().collect();
    let base = setup(&format!(
        "root CreateUser lead\nroot CreateAccessKey lead\nroot PutUserPolicy lead short {short}"
    ));
    for (way, call) in WAYS.into_iter().chain([("RoleAttachment ops P", "AttachRolePolicy ops P")])
    {
        let mut history = base.clone();
        for refused in [call, &format!("Grant{way} 3601"), "RemoveUserFromGroup staff ada"] {
            assert!(history.run(&format!("lead {refused}")).contains("AccessDenied"), "{refused}");
        }
        must(&mut history, &format!("lead Grant{way} 60\nlead Extend{way} 3600"));
        assert!(history.run(&format!("lead Extend{way} 3601")).contains("AccessDenied"), "{way}");
        must(&mut history, &format!("lead End{way}"));
    }
}

#[test]
fn durations_and_reasons_have_limits() {
    for (secs, is_valid) in [(0, false), (1, true), (31_622_400, true), (31_622_401, false)] {
        assert_eq!(GrantDuration::new(secs).is_ok(), is_valid, "{secs}");
    }
    assert!("é".repeat(256).parse::<timed::Reason>().is_ok());
    for text in ["a".repeat(257), "two\nlines".to_owned(), "turned\u{202e}".to_owned()] {
        assert_eq!(text.parse::<timed::Reason>(), Err(GrantFault::Reason));
    }
}

const SESSIONS: &str = "open role ada AssumeRole ops
    open chained role AssumeRole ops
    open scoped role GetScopedCredentials allow:*
    open federated ada GetFederationToken guest allow:*";
const OPENED: [&str; 4] = ["role", "chained", "scoped", "federated"];

#[test]
fn sessions_and_tokens_expire_with_the_grant_that_gave_them() {
    for (way, _) in WAYS {
        let mut history = setup(&format!("root Grant{way} 100"));
        let ends = history.now().plus_ms(100_000);
        must(&mut history, &format!("{SESSIONS}\nroot Extend{way} 900"));
        for session in OPENED {
            assert_eq!(
                history.opened[session].session.as_ref().unwrap().expires,
                ends,
                "{session}"
            );
        }
        assert_eq!(working(&history, 0, &OPENED), OPENED);
        let token = issue_token(&mut history, "role");
        assert!(Authority::admits_at(identity(&history), &token, history.now()));
        assert!(!Authority::admits_at(identity(&history), &token, ends));
    }
}

#[test]
fn ending_a_grant_ends_its_sessions_and_a_new_grant_revives_none() {
    for (way, _) in WAYS {
        let mut history = setup(&format!("root Grant{way} 900\n{SESSIONS}\ncollect"));
        let token = issue_token(&mut history, "ada");
        let cached = history.caller(0, "chained");
        let cached = ValidCaller::new(identity(&history), cached, history.now()).unwrap();
        for step in [format!("root End{way}"), format!("root Grant{way} 900")] {
            must(&mut history, &step);
            assert_eq!(working(&history, 0, &OPENED), [""; 0], "{step}");
            assert!(!cached.is_current(identity(&history), history.now()), "{step}");
            assert!(!Authority::admits(identity(&history), &token), "{step}");
        }
    }
}

#[test]
fn a_session_needs_only_the_longest_grant_and_none_beside_a_permanent_permission() {
    let short = "root GrantMembership oncall ada 10";
    for (other, secs) in [
        ("root GrantUserAttachment ada P 901", 900),
        ("root AttachUserPolicy ada P", 3600),
        ("root UpdateAssumeRolePolicy ops trust:arn:aws:iam::123456789012:user/ada", 3600),
    ] {
        let mut history = setup(&format!("{short}\n{other}\nopen role ada AssumeRole ops"));
        let session = history.opened["role"].session.clone().unwrap();
        assert_eq!(session.expires.since_ms(session.issued), secs * 1000, "{other}");
        must(&mut history, "root EndMembership oncall ada");
        assert_eq!(working(&history, 0, &["role"]), ["role"], "{other}");
    }
}

#[test]
fn a_session_that_raced_the_change_of_its_permission_into_a_shorter_grant_is_refused() {
    for (secs, kept) in [(100, &[][..]), (5_000, &["role"][..])] {
        let history = setup(&format!(
            "root AttachUserPolicy ada P
            sync
            open role b: ada AssumeRole ops
            root DetachUserPolicy ada P
            root GrantMembership oncall ada {secs}
            sync"
        ));
        assert_eq!(working(&history, 0, &["role"]), kept, "{secs}");
    }
}

#[test]
fn an_unused_enrolment_token_ends_with_either_grant_that_its_registration_needed() {
    let trust = r#"{"Statement":{"Effect":"Allow","Action":"sts:AssumeRole",
        "Principal":{"Service":"ec2.amazonaws.com"}}}"#;
    let trust: String = trust.split_whitespace().collect();
    for permanent in ["iam:PassRole", "iam:RegisterInstance"] {
        let mut history = setup(&format!(
            "root UpdateAssumeRolePolicy ops {trust}
            root CreateInstanceProfile fleet
            root AddRoleToInstanceProfile fleet ops
            root PutUserPolicy ada own allow:{permanent}
            root GrantMembership oncall ada 100"
        ));
        let register =
            RegisterInstance { name: name("vm"), profile: name("fleet"), token_valid_secs: 600 };
        history
            .execute(0, &history.caller(0, "ada"), &Command::RegisterInstance(register))
            .unwrap();
        let status = |history: &History| {
            let all = ListByPath { path_prefix: name("/"), page: Page::default() };
            match history.query(0, &history.caller(0, "root"), &Query::ListInstances(all)) {
                Ok(Reply::ListInstances(listed)) => listed.items[0].status,
                other => panic!("{other:?}"),
            }
        };
        assert_eq!(status(&history), Status::Pending);
        for ended in both_ends(history) {
            assert_eq!(status(&ended), Status::Revoked, "{permanent}");
        }
    }
}

#[test]
fn a_delegation_ends_with_the_grant_that_its_approval_needed() {
    const TRADE: &str = "root@222222222222 GetDelegatedAccessToken key2";
    let history = setup(&format!(
        "root PutUserPolicy ada own allow:iam:ListUsers
        root@222222222222 CreatePolicy P allow:*
        root@222222222222 CreateDelegationRequest w-1 arn:aws:iam::222222222222:policy/P owner
        root GrantMembership oncall ada 100
        ada AssociateDelegationRequest key2
        ada AcceptDelegationRequest key2
        ada SendDelegationToken key2
        open delegate {TRADE}"
    ));
    assert_eq!(working(&history, 0, &["delegate"]), ["delegate"]);
    for mut ended in both_ends(history) {
        assert_eq!(working(&ended, 0, &["delegate"]), [""; 0]);
        assert!(ended.run(TRADE).contains("ExpiredTradeInToken"));
    }
}

#[test]
fn a_permanent_membership_that_raced_a_grant_is_exported_and_its_conflict_is_named() {
    let mut history =
        setup("root GrantMembership oncall ada 20\nb: root AddUserToGroup oncall ada\nsync");
    assert!(history.run("root EndMembership oncall ada").contains("RacedPermanent"));
    history.skip(20);
    assert_eq!(statuses(&history), ["conflict"]);
    let details = history.run("root GetAccountAuthorizationDetails");
    let groups = details.split_once("groups: [GroupName").unwrap().1.split_once(']').unwrap().0;
    assert!(groups.contains("oncall"), "{details}");
}

#[test]
fn a_preview_keeps_the_end_of_a_chosen_side_and_of_a_repeated_call() {
    for (way, call) in WAYS {
        let history = setup(&format!("root Grant{way} 100\nb: root {call}\nsync"));
        let conflicts = identity(&history).conflicts(ACCOUNT.parse().unwrap(), &Page::default());
        let conflict = &conflicts.items[0];
        let gains = [0, 1].map(|side| {
            let resolve =
                Resolve { id: conflict.id, choice: conflict.ways_out[side].choice.unwrap() };
            changed(&history, &Edit::Resolution(resolve)).len()
        });
        assert_eq!(gains, [0, 1], "{way}");
    }
    let history = setup("root GrantMembership oncall ada 100");
    let edit = Edit::Membership { user: name("ada"), group: name("oncall"), is_member: true };
    assert_eq!(changed(&history, &edit).len(), 0);
}

#[test]
fn a_comparison_finds_the_gain_that_a_grant_hides() {
    let history = setup("root GrantMembership oncall ada 100");
    let edit = Edit::Inline {
        owner: identity::analysis::Owner::User(name("ada")),
        name: "more".to_owned(),
        document: Some(crate::parse::document("allow:s3:GetObject")),
    };
    let [changed] = &changed(&history, &edit)[..] else { panic!("no gain") };
    let [gain] = &changed.effect.gained.found[..] else { panic!("{changed:?}") };
    assert_eq!(gain.example.action, "s3:GetObject");
    assert_eq!(gain.example.assumptions, ["a grant has ended"]);
}

/// Parses `VERB` + `Membership GROUP USER [SECS]` or `OwnerAttachment OWNER POLICY [SECS]`.
pub(crate) fn command(action: &str, words: &[&str]) -> Option<Command> {
    let verbs = ["Grant", "Extend", "End"];
    let (verb, kind) = verbs.into_iter().find_map(|it| Some((it, action.strip_prefix(it)?)))?;
    let subject = match kind {
        "Membership" => Subject::Membership(membership(words)),
        "UserAttachment" => Subject::UserPolicy(edge(words)),
        "GroupAttachment" => Subject::GroupPolicy(edge(words)),
        "RoleAttachment" => Subject::RolePolicy(edge(words)),
        _ => return None,
    };
    let grant = |subject| {
        let duration = GrantDuration::new(words[2].parse().unwrap()).unwrap();
        Box::new(Grant { subject, duration, reason: name("a test") })
    };
    Some(match verb {
        "Grant" => Command::CreateGrant(grant(subject)),
        "Extend" => Command::ExtendGrant(grant(subject)),
        _ => Command::EndGrant(subject),
    })
}

/// Returns a node's removal of the grant that the words name, if it has ended.
pub(crate) fn expiry(
    identity: &Identity,
    now: Timestamp,
    (action, words): (&str, &[&str]),
) -> Result<Command, Error> {
    let (holder, access) =
        if action.ends_with("Membership") { (words[1], words[0]) } else { (words[0], words[1]) };
    let is_named = |arn: &str, word: &str| arn.rsplit('/').next() == word.rsplit('/').next();
    let found = timed::ended(identity, now).find(|grant| {
        let shown = grant.show(identity, now).unwrap();
        is_named(&shown.holder, holder) && is_named(&shown.access, access)
    });
    found.map(Command::ExpireGrant).ok_or(Error::Grant(GrantFault::NoSuchGrant))
}

fn setup(steps: &str) -> History {
    let mut history = History::recording();
    must(&mut history, &format!("{SETUP}\n{steps}"));
    history
}

/// Returns the history after the end of ada's membership of 100 seconds, and after its early end.
fn both_ends(mut history: History) -> [History; 2] {
    let mut early = history.clone();
    must(&mut early, "root EndMembership oncall ada");
    history.skip(100);
    [history, early]
}

fn changed(history: &History, edit: &Edit) -> Vec<PrincipalEffect> {
    let at = (ACCOUNT.parse().unwrap(), history.now());
    let preview = Preview::read(identity(history), at, edit, &[], &Page::default()).unwrap();
    preview.answer(&Analyzer::new(), 5).principals
}

fn identity(history: &History) -> &Identity {
    &history.replicas[0].identity
}

/// Asks the interpreter and both caches, which must agree.
fn allows(history: &mut History, node: &str) -> bool {
    let step = format!("{node} may arn:aws:iam::{ACCOUNT}:user/ada s3:GetObject *");
    history.run(&step).ends_with("Allow\n")
}

fn with_ctx<T>(history: &History, run: impl FnOnce(&identity::Ctx<'_>) -> T) -> T {
    let History { request, keys, accounts, .. } = history;
    let (caller, entropy) = (&root(ACCOUNT.parse().unwrap()), &model::Entropy::new([0; 32]));
    run(&identity::Ctx { now: history.now(), entropy, caller, request, keys, accounts })
}

fn statuses(history: &History) -> Vec<String> {
    let listed = with_ctx(history, |ctx| timed::list(identity(history), ctx, &Page::default()));
    listed.unwrap().items.into_iter().map(|grant| grant.status).collect()
}

fn oncall(history: &History) -> UniqueId {
    let Call::Query(get) = parse("GetGroup", &["oncall"], &[]) else { panic!("a query") };
    match history.query(0, &history.caller(0, "root"), &get) {
        Ok(Reply::GetGroup(got)) => got.group.id,
        other => panic!("{other:?}"),
    }
}

/// Returns the authority that a join token would store.
fn issue_token(history: &mut History, caller: &str) -> Vec<u8> {
    let issue = Issue::Permission { action: "iam:CreateUser".into(), resource: "*".into() };
    match history.execute(0, &history.caller(0, caller), &Command::Issue(Box::new(issue))) {
        Ok(Reply::Issued(authority)) => authority,
        other => panic!("{other:?}"),
    }
}
