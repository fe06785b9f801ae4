//! Disabled users, and the commands and indexes behind SCIM.

mod profile;

use identity::{
    Command, Ctx, Reply, ValidCaller,
    directory::{self, Kind, Lookup, Subject, group_name},
    iam::user_status::UserStatus::{self, Disabled, Enabled},
    provisioning::{GroupChange, Provision, UserChange},
};
use model::{Entropy, UniqueId, UniqueIdKind};
use wire::v1;

use crate::{
    history::{ACCOUNT, History, Rewrite},
    parse::parse,
};

const SESSIONS: [&str; 3] = ["temporary", "assumed", "chained"];

#[test]
fn disabling_ends_keys_and_sessions_and_enabling_restores_only_keys() {
    let mut history = with_ann();
    let identity = &history.replicas[0].identity;
    let cached = SESSIONS
        .map(|it| ValidCaller::new(identity, history.caller(0, it), history.now()).unwrap());
    let check = format!("may arn:aws:iam::{ACCOUNT}:user/ann s3:GetObject *");
    assert!(history.run(&check).contains("Allow"));
    for (call, works) in [("root DisableUser ann", false), ("root EnableUser ann", true)] {
        history.run(call);
        assert_eq!(history.run("auth key1").contains("yes"), works);
        assert_eq!(history.run(&check).contains("Allow"), works);
        assert!(!SESSIONS.iter().any(|session| acts(&history, session)));
        assert!(
            !cached.iter().any(|it| it.is_current(&history.replicas[0].identity, history.now()))
        );
    }
    history.run("open later ann GetSessionToken");
    assert!(acts(&history, "later"));
}

#[test]
fn role_sessions_stay_ended_after_the_user_is_deleted_and_collected() {
    for first in ["root DisableUser ann", ""] {
        let mut history = with_ann();
        history.run(first);
        history.run(&format!("open raced b: ann AssumeRole arn:aws:iam::{ACCOUNT}:role/ops"));
        let (root, id) = (history.caller(0, "root"), history.ids_of_users(0)[0]);
        history.execute(0, &root, &Command::Deprovision(Subject { kind: Kind::User, id })).unwrap();
        history.run("sync\ncollect");
        assert!(history.ids_of_users(1).is_empty());
        assert!(!["assumed", "chained", "raced"].iter().any(|session| acts(&history, session)));
    }
}

#[test]
fn disabling_wins_over_a_concurrent_enabling_until_the_conflict_is_resolved() {
    for before in ["", "root DisableUser ann"] {
        let mut history = with_ann();
        history
            .run(&format!("{before}\nsync\na: root DisableUser ann\nb: root EnableUser ann\nsync"));
        assert!(!history.run("a: auth key1\nb: auth key1").contains("yes"));
        assert!(history.run("root Resolve user_disabled remove\nauth key1").contains("yes"));
    }
}

#[test]
fn a_write_that_races_the_disabling_of_its_author_grants_nothing() {
    for author in ["ann", "chained"] {
        let mut history = with_ann();
        history.run("root CreateUser bob\nsync\na: root DisableUser ann");
        assert!(
            history.run(&format!("b: {author} CreateAccessKey bob\nb: auth key2")).contains("yes")
        );
        assert!(!history.run("sync\nauth key2").contains("yes"));
    }
}

#[test]
fn a_key_that_races_the_deprovisioning_of_its_user_does_not_authenticate() {
    let mut history = with_ann();
    assert!(history.run("b: root CreateAccessKey ann\nb: auth key2").contains("yes"));
    let (root, id) = (history.caller(0, "root"), history.ids_of_users(0)[0]);
    history.execute(0, &root, &Command::Deprovision(Subject { kind: Kind::User, id })).unwrap();
    assert!(!history.run("sync\na: auth key2\nb: auth key1").contains("yes"));
    assert!(!SESSIONS.iter().any(|session| acts(&history, session)));
}

#[test]
fn a_session_ends_if_any_side_deletes_its_user() {
    let mut history = with_ann();
    let (root, id) = (history.caller(0, "root"), history.ids_of_users(0)[0]);
    history.execute(0, &root, &Command::Deprovision(Subject { kind: Kind::User, id })).unwrap();
    history.run("b: root PutUserPolicy ann own allow:s3:*");
    // A session that writes nothing is like those of earlier releases.
    let mut late = history.caller(1, "assumed");
    late.session.as_mut().unwrap().issued = history.now();
    let works = |history: &History, node: usize| {
        ValidCaller::new(&history.replicas[node].identity, late.clone(), history.now()).is_some()
    };
    assert!(works(&history, 1));
    for steps in ["sync", "collect", "root Resolve existence remove\ncollect"] {
        history.run(steps);
        assert!(!works(&history, 0) && !works(&history, 1), "{steps}");
    }
}

#[test]
fn a_directory_cannot_undo_an_administrators_disable() {
    for node in [0, 1] {
        let mut history = with_ann();
        history.run("root DisableUser ann");
        // The directory races the administrator at node 1, and follows it at node 0.
        set_active(&mut history, node, Enabled);
        assert!(!authenticates(&mut history));
        set_active(&mut history, node, Enabled);
        assert!(!authenticates(&mut history));
        set_active(&mut history, node, Disabled);
        set_active(&mut history, node, Enabled);
        assert!(!authenticates(&mut history));
        assert!(history.run("conflicts").ends_with("none\n"));
        history.run("root EnableUser ann");
        assert!(authenticates(&mut history));
    }
}

#[test]
fn a_directory_or_an_administrator_lifts_a_deactivation_unless_it_is_concurrent() {
    let lifts: [fn(&mut History); 2] = [
        |history| set_active(history, 1, Enabled),
        |history| _ = history.run("b: root EnableUser ann"),
    ];
    for as_earlier in [None, Some(share_the_slot as Rewrite)] {
        for lift in lifts {
            let mut history = with_ann();
            history.as_earlier = as_earlier;
            set_active(&mut history, 0, Disabled);
            history.as_earlier = None;
            lift(&mut history);
            assert!(!authenticates(&mut history));
            lift(&mut history);
            assert!(authenticates(&mut history));
            assert!(!SESSIONS.iter().any(|session| acts(&history, session)));
        }
    }
}

#[test]
fn a_replacement_of_all_members_withholds_a_concurrent_addition() {
    let additions: [fn(&mut History); 4] = [
        |history| _ = history.run("root AddUserToGroup staff bob"),
        |history| change_members(history, 0, |bob| replacement(&[bob])),
        |history| {
            change_members(history, 0, |bob| GroupChange { add: [bob].into(), ..<_>::default() });
        },
        |history| {
            let entity = v1::ImportedEntity {
                arn: format!("arn:aws:iam::{ACCOUNT}:user/bob"),
                group_names: vec!["staff".to_owned()],
                ..Default::default()
            };
            let import = identity::import::ImportEntity { entity, mode: v1::ImportMode::Update };
            let root = history.caller(0, "root");
            history.execute(0, &root, &Command::ImportEntity(Box::new(import))).unwrap();
        },
    ];
    let removals: [fn(UniqueId) -> GroupChange; 2] =
        [|_| replacement(&[]), |bob| GroupChange { remove: [bob].into(), ..<_>::default() }];
    for (add, remove) in additions.into_iter().flat_map(|add| removals.map(|it| (add, it))) {
        let mut history = with_staff();
        add(&mut history);
        assert_eq!(bob_may(&mut history, "s3:GetObject"), "Allow");
        change_members(&mut history, 1, remove);
        history.run("collect");
        assert_eq!(bob_may(&mut history, "s3:GetObject"), "ImplicitDeny");
        assert!(history.run("conflicts").contains("membership: user bob"));
        // The directory's next synchronization resolves the conflict.
        change_members(&mut history, 1, |bob| replacement(&[bob]));
        assert!(history.run("collect\nconflicts").ends_with("none\n"));
        assert_eq!(bob_may(&mut history, "s3:GetObject"), "Allow");
    }
}

#[test]
fn a_replacement_that_keeps_a_member_keeps_the_denies_against_a_concurrent_removal() {
    let mut history = with_staff();
    history.run("root AddUserToGroup staff bob\nsync\nroot RemoveUserFromGroup staff bob");
    change_members(&mut history, 1, |bob| replacement(&[bob]));
    history.run("sync");
    assert_eq!(bob_may(&mut history, "s3:GetObject"), "ImplicitDeny");
    assert_eq!(bob_may(&mut history, "sqs:SendMessage"), "ExplicitDeny");
}

#[test]
fn a_replacement_doubts_no_other_group_and_no_later_addition() {
    let mut history = with_staff();
    history.run("root CreateGroup other\nroot AddUserToGroup other bob");
    change_members(&mut history, 1, |_| replacement(&[]));
    history.run("b: root AddUserToGroup staff bob");
    assert!(history.run("sync\nconflicts").ends_with("none\n"));
    assert_eq!(bob_may(&mut history, "s3:GetObject"), "Allow");
}

#[test]
fn a_replacement_that_omits_a_user_does_not_doubt_a_change_of_its_grant() {
    let grant = "root GrantMembership staff bob 100";
    for (before, call, verdict) in [
        ("", grant, "Allow"),
        (grant, "root ExtendMembership staff bob 200", "Allow"),
        (grant, "root EndMembership staff bob", "ImplicitDeny"),
    ] {
        let mut history = with_staff();
        history.run(&format!("{before}\nsync\n{call}"));
        change_members(&mut history, 1, |_| replacement(&[]));
        assert!(history.run("sync\nconflicts").ends_with("none\n"), "{call}");
        assert_eq!(bob_may(&mut history, "s3:GetObject"), verdict, "{call}");
    }
}

#[test]
fn a_replacement_that_keeps_a_member_keeps_the_denies_against_a_removal_and_a_grant() {
    let mut history = with_staff();
    history.run("root AddUserToGroup staff bob\ncollect\nroot RemoveUserFromGroup staff bob");
    history.run("root GrantMembership staff bob 100\nroot EndMembership staff bob");
    change_members(&mut history, 1, |bob| replacement(&[bob]));
    history.run("sync");
    assert_eq!(bob_may(&mut history, "sqs:SendMessage"), "ExplicitDeny");
}

#[test]
fn lookups_by_name_and_external_id_yield_no_other_candidates() {
    let mut history = with_ann();
    history.run("root CreateUser bob");
    let caller = &history.caller(0, "root");
    let ann = history.find(0, caller.account, UniqueIdKind::User, "ann");
    for external_id in ["old", "new"].map(str::to_owned) {
        let profile = Some(v1::DirectoryProfile { external_id, ..Default::default() });
        let update = Provision::UpdateUser(ann, None, UserChange { profile, status: None });
        history.execute(0, caller, &Command::Provision(Box::new(update))).unwrap();
    }
    history.run("sync");
    let History { request, keys, accounts, replicas, .. } = &history;
    let ctx = Ctx {
        now: history.now(),
        entropy: &Entropy::new([0; 32]),
        caller,
        request,
        keys,
        accounts,
    };
    let find = |lookup| directory::find(&replicas[1].identity, &ctx, Kind::User, &lookup).unwrap();
    assert_eq!(find(Lookup::Names(vec!["ANN"])), [ann]);
    assert_eq!(find(Lookup::ExternalIds(vec!["new"])), [ann]);
    assert!(find(Lookup::ExternalIds(vec!["old"])).is_empty());
}

#[test]
fn every_display_name_has_a_group_name() {
    assert_eq!(group_name("Sales Team").as_str(), "Sales-Team");
    assert!(group_name("R&D (Berlin)").as_str().starts_with("R-D-Berlin-"));
    assert_eq!(group_name("BÜRO").fold(), group_name("büro").fold());
    assert_ne!(group_name("営業"), group_name("開発"));
    assert_ne!(group_name(&"x".repeat(200)), group_name(&"x".repeat(201)));
}

/// Parses `DisableUser NAME` and `EnableUser NAME`.
pub(crate) fn command(action: &str, arguments: &[&str]) -> Option<Command> {
    match (action, arguments) {
        ("DisableUser", [name]) => name.parse().ok().map(Command::DisableUser),
        ("EnableUser", [name]) => name.parse().ok().map(Command::EnableUser),
        _ => None,
    }
}

fn with_ann() -> History {
    let mut history = History::new();
    history.run(&format!(
        "root CreateUser ann
        root CreateAccessKey ann
        root PutUserPolicy ann all allow:*
        root CreateRole ops trust:{ACCOUNT}
        root PutRolePolicy ops all allow:*
        open temporary ann GetSessionToken
        open assumed ann AssumeRole arn:aws:iam::{ACCOUNT}:role/ops
        open chained assumed AssumeRole arn:aws:iam::{ACCOUNT}:role/ops
        sync"
    ));
    history
}

/// The group `staff` allows S3 and denies SQS. The user `bob` is not a member.
fn with_staff() -> History {
    let mut history = with_ann();
    history.run(
        "root CreateUser bob
        root CreateGroup staff
        root PutGroupPolicy staff files allow:s3:*
        root PutGroupPolicy staff queues deny:sqs:*
        sync",
    );
    history
}

/// Below feature level 3, a directory deactivated a user in the administrators' slot.
#[expect(clippy::ptr_arg, reason = "the signature of `Rewrite`")]
fn share_the_slot(_: &identity::Identity, _: &str, writes: &mut Vec<crdt::Write>) {
    const USER_DISABLED: u16 = 160;
    for write in writes.iter_mut().filter(|it| model::Key::tag_of(&it.key) == Some(USER_DISABLED)) {
        let model::Key { account, id, .. } = model::Key::from_bytes(&write.key).unwrap();
        write.key = model::Key::new(account, id, USER_DISABLED, "").to_bytes();
    }
}

/// Sets the status of `ann` as a directory does.
fn set_active(history: &mut History, node: usize, status: UserStatus) {
    let root = history.caller(node, "root");
    let ann = history.find(node, root.account, UniqueIdKind::User, "ann");
    let update =
        Provision::UpdateUser(ann, None, UserChange { profile: None, status: Some(status) });
    history.execute(node, &root, &Command::Provision(Box::new(update))).unwrap();
}

/// Changes the members of `staff` as a directory does. `change` gets the id of `bob`.
fn change_members(history: &mut History, node: usize, change: fn(UniqueId) -> GroupChange) {
    let root = history.caller(node, "root");
    let bob = history.find(node, root.account, UniqueIdKind::User, "bob");
    let Ok(Reply::GetGroup(staff)) =
        history.call(node, "root", &parse("GetGroup", &["staff"], &[]))
    else {
        panic!("the group exists")
    };
    let update = Provision::UpdateGroup(staff.group.id, None, change(bob));
    history.execute(node, &root, &Command::Provision(Box::new(update))).unwrap();
}

fn replacement(members: &[UniqueId]) -> GroupChange {
    GroupChange { replace_with: Some(members.iter().copied().collect()), ..<_>::default() }
}

fn bob_may(history: &mut History, action: &str) -> String {
    let said = history.run(&format!("may arn:aws:iam::{ACCOUNT}:user/bob {action} *"));
    said.lines().last().unwrap().split_whitespace().next().unwrap().to_owned()
}

/// Exchanges all transactions, and tries the key of `ann`.
fn authenticates(history: &mut History) -> bool {
    history.run("sync\nauth key1").contains("yes")
}

fn acts(history: &History, session: &str) -> bool {
    ValidCaller::new(&history.replicas[0].identity, history.caller(0, session), history.now())
        .is_some()
}
