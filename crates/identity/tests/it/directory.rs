//! Disabled users, and the commands and indexes behind SCIM.

use identity::{
    Command, Ctx, ValidCaller,
    directory::{self, Kind, Lookup, Provision, Subject, UserChange, group_name},
};
use model::{Entropy, UniqueIdKind};
use wire::v1;

use crate::history::{ACCOUNT, History};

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

fn acts(history: &History, session: &str) -> bool {
    ValidCaller::new(&history.replicas[0].identity, history.caller(0, session), history.now())
        .is_some()
}
