//! The parts that an undelete brings back, and those that stay removed.
//!
//! Besides the steps of a history, `CALLER Undelete TYPE/NAME… [force]` applies a plan,
//! and `CALLER Deprovision NAME` deletes a user or group with its parts.

mod former_ids;
mod shown_trust;

use identity::{
    Caller, Command, Ctx, Identity, Reply,
    directory::{Kind, Subject},
    provisioning::{GroupChange, Provision},
    resolution::cause::Decision,
    undelete::{self, Planner, Undelete},
};
use model::{Entropy, Key, Timestamp, UniqueId};
use wire::{transaction::TRANSACTION_BYTES_MAX, v1};

use crate::{
    derived::causes::decide,
    history::{ACCOUNT, History, root},
    parse::{name, parse},
};

/// Each part of `bob` allows the service of its name.
const SETUP: &str =
    "root CreateUser tf; root CreateAccessKey tf; root PutUserPolicy tf all allow:*;
    root CreateUser sec; root CreateAccessKey sec; root PutUserPolicy sec all allow:*;
    root CreatePolicy P allow:attached:*; root CreatePolicy D deny:*; root CreateGroup g;
    root PutGroupPolicy g i allow:group:*; root CreateUser bob; root AddUserToGroup g bob;
    root AttachUserPolicy bob P; root PutUserPolicy bob i allow:inline:*; collect";
const ALL: &str = "attached group inline";
const DISMANTLE: &str = "tf DetachUserPolicy bob P; tf RemoveUserFromGroup g bob;
    tf DeleteUserPolicy bob i; tf DeleteUser bob";
const DELETIONS: [&str; 2] = [DISMANTLE, "tf Deprovision bob"];
const BACK: &str = "tf Undelete user/bob; root EnableUser bob";
/// Each with the access that it leaves.
const REVOCATIONS: [(&str, &str); 3] = [
    ("sec DetachUserPolicy bob P", "group inline"),
    ("sec RemoveUserFromGroup g bob", "attached inline"),
    ("sec DeleteUserPolicy bob i", "attached group"),
];
const DAY: u64 = 86_400;

#[test]
fn a_user_returns_disabled_and_only_once() {
    for deletion in DELETIONS {
        let mut history = after(&format!("{deletion}; collect; tf Undelete user/bob"));
        assert_eq!(access(&mut history), "");
        run(&mut history, "root EnableUser bob");
        assert_eq!(access(&mut history), ALL);
        assert_eq!(run(&mut history, "tf Undelete user/bob"), "");
    }
}

#[test]
fn a_preview_names_the_earlier_deletions_of_a_name() {
    let history =
        after("root CreateUser kai; root DeleteUser kai; root CreateUser Kai; root DeleteUser Kai");
    let said = format!("{:?}", preview(&history, &history.caller(0, "tf"), "user/kai"));
    assert!(said.contains("user/kai, deleted by") && said.contains("its id AIDA"), "{said}");
}

#[test]
fn a_revocation_before_during_or_after_the_deletion_stays() {
    for (deletion, (revocation, left)) in pairs() {
        for steps in [
            format!("{revocation}; {deletion}"),
            format!("{deletion}; b: {revocation}"),
            format!("{deletion}; collect; {revocation}"),
        ] {
            let mut history = after(&format!("{steps}; collect"));
            let said = run(&mut history, BACK);
            assert!(said.contains("stays removed") && said.contains("user/sec"), "{steps}: {said}");
            assert_eq!(access(&mut history), left, "{steps}");
        }
    }
}

#[test]
fn an_undelete_loses_to_a_concurrent_revocation() {
    for (deletion, (revocation, _)) in pairs() {
        for between in ["", "collect;"] {
            for revocation in [revocation, "sec DisableUser bob", "sec DeleteUserPolicy tf all"] {
                check(&format!("{deletion}; {between} {BACK}; b: {revocation}"), "");
            }
            check(&format!("{deletion}; {between} {BACK}; b: sec DeleteUserPolicy sec all"), ALL);
        }
    }
}

#[test]
fn a_rejected_undelete_can_be_repeated_without_the_revoked_part() {
    let race = format!("{DISMANTLE}; sync; {BACK}; b: sec DetachUserPolicy bob P; collect");
    let mut history = after(&race);
    assert_eq!(decide(&mut history, "root", Decision::Reject), []);
    run(&mut history, BACK);
    assert_eq!(access(&mut history), "group inline");
}

#[test]
fn the_authors_own_earlier_removal_is_a_revocation() {
    let detach = "tf DetachUserPolicy bob P";
    check(&format!("{detach}; wait 1700; {DISMANTLE}; {BACK}"), ALL);
    check(&format!("{detach}; wait 1800; {DISMANTLE}; {BACK}"), "group inline");
    check(&format!("{detach}; tf Deprovision bob; {BACK}"), "group inline");
    check(&format!("{DISMANTLE}; {detach}; {BACK}"), "group inline");
    let replace = "tf PutUserPolicy bob i allow:inline:*";
    check(&format!("{detach}; {replace}; {DISMANTLE}; {BACK}"), "group inline");
}

#[test]
fn a_doubted_part_stays_removed() {
    let race = "root DetachUserPolicy bob P; collect; sec AttachUserPolicy bob P;
        b: root DisableUser sec";
    check(&format!("{race}; sync; tf Deprovision bob; collect; {BACK}"), "group inline");
    check(&format!("{race}; tf Deprovision bob; sync; {BACK}"), "group inline");
    check(&format!("{race}; tf Deprovision bob; {BACK}"), "");
}

#[test]
fn a_doubt_that_arrives_after_the_removal_lasts_as_long_as_the_entry() {
    let race = "root DetachUserPolicy bob P; collect; sec AttachUserPolicy bob P;
        b: root DisableUser sec";
    for deletion in DELETIONS {
        let mut history = after(&format!("{race}; {deletion}; collect; collect"));
        let own = &mut history.replicas[0].identity;
        let mut joined = Identity::default();
        joined.join(own.state().clone(), own.keep().to_bytes()).unwrap();
        *own = joined.in_place_of(own);
        let mut later = history.clone();
        run(&mut history, BACK);
        assert_eq!(access(&mut history), "group inline", "{deletion}");

        assert_eq!(later.replicas[1].kept().binned.len(), 1);
        later.skip(400 * DAY);
        let now = later.now();
        expire(&mut later, now);
        run(&mut later, "collect");
        assert_eq!(later.replicas[1].kept().binned, []);
    }
}

#[test]
fn a_second_deletion_by_another_author_needs_force() {
    check(&format!("{DISMANTLE}; tf DeleteUser bob; {BACK}"), ALL);
    let mut history = after(&format!("{DISMANTLE}; sec DeleteUser bob"));
    assert!(run(&mut history, BACK).contains("also deleted or revoked by"));
    assert_eq!(access(&mut history), "");
    run(&mut history, "tf Undelete user/bob force; root EnableUser bob");
    assert_eq!(access(&mut history), ALL);
}

#[test]
fn no_entity_returns_without_its_restriction() {
    for (given, deletion, needed) in [
        ("root AttachUserPolicy bob D", "DeletePolicy D", "policy/D"),
        ("root PutUserPermissionsBoundary bob D", "DeletePolicy D", "policy/D"),
        ("root AttachGroupPolicy g D", "Deprovision g", "group/g"),
    ] {
        let mut history = after(&format!("{given}; tf Deprovision bob; sec {deletion}; collect"));
        assert!(run(&mut history, BACK).contains("select both"), "{given}");
        run(&mut history, &format!("tf Undelete user/bob {needed}; root EnableUser bob"));
        assert!(!run(&mut history, "root GetUser bob").contains("NoSuchEntity"));
        assert_eq!(access(&mut history), "", "{given}");
    }
}

#[test]
fn a_surviving_member_gets_its_group_only_with_its_deny() {
    let mut history = after(
        "root AttachUserPolicy bob D; tf DetachUserPolicy bob D; tf DeletePolicy D;
         tf Deprovision g",
    );
    assert!(run(&mut history, "tf Undelete group/g").contains("may gain access"));
    assert_eq!(access(&mut history), "attached inline");
    run(&mut history, "tf Undelete group/g policy/D");
    assert_eq!(access(&mut history), "");
    run(&mut history, "root DetachUserPolicy bob D; tf Undelete group/g policy/D");
    assert_eq!(access(&mut history), ALL);
}

#[test]
fn a_link_returns_in_either_order_and_never_for_a_namesake() {
    let both = "tf Deprovision bob; sec Deprovision g; collect";
    check(&format!("{both}; {BACK}; tf Undelete group/g"), ALL);
    check(&format!("{both}; tf Undelete group/g; {BACK}"), ALL);
    let removal = "sec RemoveUserFromGroup g bob";
    check(&format!("{both}; {BACK}; {removal}; tf Undelete group/g"), "attached inline");
    check(&format!("{both}; tf Undelete group/g; {removal}; {BACK}"), "attached inline");
    let namesake = "root CreateGroup g; root PutGroupPolicy g i allow:group:*";
    check(&format!("{both}; {namesake}; {BACK}"), "attached inline");
    check("tf Deprovision g; tf Deprovision bob; root CreateUser bob; tf Undelete group/g", "");
    check(&format!("tf Deprovision g; tf Undelete group/g; b: {removal}"), "attached inline");
}

#[test]
fn a_permission_returns_with_the_restrictions_that_applied_beside_it() {
    let survives = ("tf DeletePolicy P", "tf Undelete policy/P");
    for (deletion, back) in [survives, (DISMANTLE, BACK)] {
        let detach = "tf DetachUserPolicy bob P";
        for (given, lifted) in [
            ("PutUserPolicy bob no deny:*", "DeleteUserPolicy bob no"),
            ("AttachUserPolicy bob D", "DetachUserPolicy bob D"),
            ("PutUserPermissionsBoundary bob D", "DeleteUserPermissionsBoundary bob"),
        ] {
            check(&format!("root {given}; sec {lifted}; {detach}; {deletion}; {back}"), "");
            check(&format!("root {given}; {detach}; sec {lifted}; {deletion}; {back}"), "");
            let before = format!("root {given}; {detach}; {deletion}; collect");
            check(&format!("{before}; {back}; b: sec {lifted}"), "");
            check(
                &format!("root {given}; sec {lifted}; wait 1800; {detach}; {deletion}; {back}"),
                ALL,
            );
        }
        let mixed = "root AttachGroupPolicy g D; sec RemoveUserFromGroup g bob";
        let mut history = after(&format!("{mixed}; {detach}; {deletion}"));
        assert!(run(&mut history, back).contains("may gain access"));
        assert!(!access(&mut history).contains("attached"));
    }
}

#[test]
fn a_link_that_went_before_an_entity_changed_stays_removed() {
    let group = "tf RemoveUserFromGroup g bob; tf PutGroupPolicy g i allow:*;
        tf DeleteGroupPolicy g i; tf DeleteGroup g; tf Undelete group/g";
    check(group, "attached inline");
    let policy = "tf DetachUserPolicy bob P; tf CreatePolicyVersion P allow:* default;
        tf DeletePolicyVersion P v1; tf DeletePolicy P; tf Undelete policy/P";
    check(policy, "group inline");
    let role = "root CreateRole r trust:123456789012; root AttachRolePolicy r P;
        tf DetachRolePolicy r P; tf UpdateAssumeRolePolicy r trust:*; tf DeleteRole r";
    assert!(run(&mut after(role), "tf Undelete role/r").contains("policy/P stays removed"));
}

#[test]
fn a_directorys_removal_belongs_to_a_deletion_only_if_it_emptied_the_group() {
    for (others, left) in [("sync", ALL), ("root AddUserToGroup g sec", "attached inline")] {
        let mut history = after(others);
        let remove = [subject(&mut history, "bob").id].into();
        let change = GroupChange { remove, ..GroupChange::default() };
        let update = Provision::UpdateGroup(subject(&mut history, "g").id, None, change);
        history
            .execute(0, &history.caller(0, "tf"), &Command::Provision(Box::new(update)))
            .unwrap();
        let said = run(&mut history, "wait 120; tf Deprovision g; tf Undelete group/g");
        assert_eq!(said.contains("removed 2 min before"), left == ALL, "{said}");
        assert_eq!(access(&mut history), left);
    }
}

#[test]
fn a_trust_policys_deny_moves_in_the_step_that_creates_its_principal() {
    let statement = |effect, principal| {
        format!(r#"{{"Effect":"{effect}","Action":"sts:*","Principal":{{"AWS":"{principal}"}}}}"#)
    };
    let both = [statement("Allow", "*"), statement("Deny", "arn:aws:iam::123456789012:user/bob")];
    let role = format!(r#"root CreateRole r {{"Statement":[{}]}}"#, both.join(","));
    let mut history = after(&format!("{role}; {DISMANTLE}"));
    let limited = "root PutUserPolicy sec no deny:iam:UpdateAssume*; sec Undelete user/bob";
    assert!(run(&mut history, limited).contains("iam:UpdateAssumeRolePolicy"));
    let said = run(&mut history, "tf Undelete user/bob");
    assert!(said.lines().count() == 1 && said.contains("trust policy of"), "{said}");
    run(&mut history, "root EnableUser bob; root CreateAccessKey bob");
    run(&mut history, "root PutUserPolicy bob all allow:*");
    assert!(run(&mut history, "bob AssumeRole r").contains("AccessDenied"));
}

#[test]
fn a_grant_keeps_its_end() {
    let grant = "root RemoveUserFromGroup g bob; root GrantMembership g bob 500";
    for (deleted, back) in [("bob", BACK), ("g", "tf Undelete group/g")] {
        check(&format!("{grant}; tf Deprovision {deleted}; {back}"), ALL);
        check(&format!("{grant}; tf Deprovision {deleted}; {back}; wait 500"), "attached inline");
        check(&format!("{grant}; tf Deprovision {deleted}; wait 500; {back}"), "attached inline");
    }
}

#[test]
fn trust_follows_the_id_until_an_edit() {
    let role = format!("root CreateRole r trust:arn:aws:iam::{ACCOUNT}:user/bob");
    for (steps, is_trusted) in [
        (BACK.to_owned(), true),
        (format!("tf DeleteRole r; {BACK}; tf Undelete role/r"), true),
        (format!("tf DeleteRole r; tf Undelete role/r; {BACK}"), true),
        (format!("sec UpdateAssumeRolePolicy r trust:222222222222; {BACK}"), false),
        ("tf DeleteRole r; root CreateUser bob; tf Undelete role/r".to_owned(), false),
    ] {
        let mut history = after(&format!("{role}; {DISMANTLE}; {steps}; root CreateAccessKey bob"));
        let said = run(&mut history, "bob AssumeRole r");
        assert_eq!(said.contains("AssumedRole"), is_trusted, "{steps}: {said}");
    }
}

#[test]
fn the_caller_needs_each_action() {
    for action in ["CreateUser", "AttachUserPolicy", "PutUserPolicy", "AddUserToGroup"] {
        let mut history =
            after(&format!("{DISMANTLE}; root PutUserPolicy tf no deny:iam:{action}"));
        assert!(run(&mut history, BACK).contains(&format!("iam:{action}")));
        assert_eq!(access(&mut history), "");
    }
    let denial = "root PutUserPolicy tf no deny:iam:AddUserToGroup";
    check(&format!("tf Deprovision g; {denial}; tf Undelete group/g"), "attached inline");
}

#[test]
fn a_deletion_expires_after_30_days_and_before_its_revocations() {
    let mut history = after(DISMANTLE);
    history.clock_error_secs = -40 * 86_400;
    run(&mut history, "sec DetachUserPolicy bob P");
    history.clock_error_secs = 0;
    history.skip(30 * DAY - 100);
    let now = history.now();
    expire(&mut history, now);
    let mut in_time = history.clone();
    run(&mut in_time, BACK);
    assert_eq!(access(&mut in_time), "group inline");
    expire(&mut history, now.plus_ms(200_000));
    run(&mut history, "collect");
    assert!(!history.replicas[0].identity.state().range(&[]).any(|(key, _)| is_entry(&key)));
}

#[test]
fn a_former_id_outlasts_the_deletions_record() {
    let mut history = after("sync");
    let old = subject(&mut history, "bob").id;
    run(&mut history, &format!("{DISMANTLE}; {BACK}"));
    let later = history.now().plus_ms(40 * 86_400_000);
    expire(&mut history, later);
    let current = undelete::current_id(&history.replicas[0].identity, name(ACCOUNT), old);
    assert_eq!(current, subject(&mut history, "bob").id);
    assert_ne!(current, old);
}

#[test]
fn many_removals_displace_each_other_and_no_deletion() {
    let mut history = after(DISMANTLE);
    history.is_large = true;
    for _ in 0..75 {
        put_padded(&mut history, "sec", "big");
        run(&mut history, "root DeleteUserPolicy sec big");
    }
    expire(&mut history, Timestamp::from_ms(0));
    let entries = history.replicas[0].identity.state().range(&[]).filter(|it| is_entry(&it.0));
    let bytes: usize = entries.filter_map(|(_, it)| Some(it[0].value.as_ref()?.len())).sum();
    assert!((7 << 20..=8 << 20).contains(&bytes), "{bytes}");
    run(&mut history, BACK);
    assert_eq!(access(&mut history), ALL);
}

#[test]
fn many_deletions_of_one_name_displace_only_the_oldest_and_only_once_they_are_stable() {
    let reuse_name = |history: &mut History, times| {
        for _ in 0..times {
            run(history, "root CreateUser ci");
            (0..7).for_each(|number| put_padded(history, "ci", &format!("big{number}")));
            run(history, "tf Deprovision ci");
        }
    };
    let mut history = after("sync");
    history.is_large = true;
    run(&mut history, DISMANTLE);
    reuse_name(&mut history, 1);
    run(&mut history, "collect");
    reuse_name(&mut history, 40);
    let own = &history.replicas[0].identity;
    assert_eq!(undelete::expired(own, name(ACCOUNT), Timestamp::from_ms(0)), None);

    expire(&mut history, Timestamp::from_ms(0));
    let entries = history.replicas[0].identity.state().range(&[]).filter(|it| is_entry(&it.0));
    let bytes: usize = entries.filter_map(|(_, it)| Some(it[0].value.as_ref()?.len())).sum();
    assert!((31 << 20..=32 << 20).contains(&bytes), "{bytes}");
}

#[test]
fn an_entity_that_is_too_large_to_keep_is_still_deleted() {
    let mut history = after("sync");
    history.is_large = true;
    (0..9).for_each(|number| put_padded(&mut history, "bob", &format!("big{number}")));
    run(&mut history, "tf Deprovision bob");
    assert!(last_transaction_bytes(&history) < TRANSACTION_BYTES_MAX);
    assert!(run(&mut history, BACK).contains("too large"));
    assert_eq!(access(&mut history), "");
}

#[test]
fn a_group_returns_with_more_members_than_one_entry_holds() {
    let mut history = after("sync");
    history.is_large = true;
    let mut change = GroupChange::default();
    for number in 0..130 {
        run(&mut history, &format!("root CreateUser u{number}"));
        change.add.insert(subject(&mut history, &format!("u{number}")).id);
    }
    let add = Provision::UpdateGroup(subject(&mut history, "g").id, None, change);
    history.execute(0, &root(name(ACCOUNT)), &Command::Provision(Box::new(add))).unwrap();
    let said = run(&mut history, "tf Deprovision g; tf Undelete group/g");
    assert_eq!(said.matches(r#"change: "link""#).count(), 131);
}

/// Returns the steps for the entities in `words`, which may end with `force`.
pub(crate) fn plan(identity: &Identity, ctx: &Ctx<'_>, words: &str) -> Vec<v1::UndeleteStep> {
    let entities = words.split(' ').map(str::to_owned).collect();
    let filter = v1::DeletionFilter { entities, ..Default::default() };
    let Ok(mut planner) = Planner::new(identity, ctx, &filter, words.ends_with(" force")) else {
        return Vec::new();
    };
    while planner.advance(identity, ctx) {}
    planner.finish(|error| format!("{error:?}"))
}

pub(crate) fn is_due(step: &v1::UndeleteStep) -> bool {
    step.refusal.is_empty() && step.change != "none"
}

pub(crate) fn command(step: &v1::UndeleteStep, force: bool) -> Command {
    let mut command = Undelete::new(name(&step.id));
    command.linked = step.linked_ids.iter().map(|id| name::<UniqueId>(id)).collect();
    (command.force, command.fingerprint) = (force, Some(step.fingerprint.clone()));
    Command::Undelete(Box::new(command))
}

/// Returns true for the key of an entry of the bin.
pub(crate) fn is_entry(key: &[u8]) -> bool {
    Key::tag_of(key) == Some(215)
}

fn pairs() -> impl Iterator<Item = (&'static str, (&'static str, &'static str))> {
    DELETIONS.into_iter().flat_map(|deletion| REVOCATIONS.map(|it| (deletion, it)))
}

#[track_caller]
fn check(steps: &str, expected: &str) {
    let mut history = after("sync");
    let said = run(&mut history, steps);
    assert_eq!(access(&mut history), expected, "{said}");
}

fn after(steps: &str) -> History {
    let mut history = History::new();
    run(&mut history, &format!("{SETUP}; {steps}"));
    history
}

fn access(history: &mut History) -> String {
    history.sync();
    let may = |service: &&str| {
        let said = history.run(&format!("may arn:aws:iam::{ACCOUNT}:user/bob {service}:Get *"));
        said.ends_with(" Allow\n")
    };
    ALL.split(' ').filter(may).collect::<Vec<_>>().join(" ")
}

fn run(history: &mut History, steps: &str) -> String {
    let step = |step: &str| match step.trim().splitn(3, ' ').collect::<Vec<_>>()[..] {
        ["wait", secs] => {
            history.skip(name(secs));
            String::new()
        }
        [caller, "Undelete", words] => apply(history, &history.caller(0, caller), words),
        [caller, "Deprovision", entity] => {
            let command = Command::Deprovision(subject(history, entity));
            history.skip(1);
            format!("{:?}\n", history.execute(0, &history.caller(0, caller), &command).unwrap())
        }
        _ => history.run(step),
    };
    steps.split(';').map(step).collect()
}

fn preview(history: &History, caller: &Caller, words: &str) -> Vec<v1::UndeleteStep> {
    let History { request, keys, accounts, replicas, .. } = history;
    let (now, entropy) = (history.now(), &Entropy::new([0; 32]));
    let ctx = Ctx { now, entropy, caller, request, keys, accounts };
    plan(&replicas[0].identity, &ctx, words)
}

fn apply(history: &mut History, caller: &Caller, words: &str) -> String {
    let steps = preview(history, caller, words);
    for step in steps.iter().filter(|step| is_due(step)) {
        history.skip(1);
        if let Ok(reply) = history.execute(0, caller, &command(step, words.ends_with(" force"))) {
            assert_eq!(reply, Reply::Undelete(Box::new(step.clone())), "the preview differs");
        }
    }
    steps.iter().map(|step| format!("{step:?}\n")).collect::<Vec<_>>().concat()
}

fn subject(history: &mut History, entity: &str) -> Subject {
    if let Ok(Reply::GetGroup(got)) = history.call(0, "root", &parse("GetGroup", &[entity], &[])) {
        return Subject { kind: Kind::Group, id: got.group.id };
    }
    let id = history.find(0, name(ACCOUNT), model::UniqueIdKind::User, entity);
    Subject { kind: Kind::User, id }
}

fn expire(history: &mut History, now: Timestamp) {
    run(history, "collect");
    while let Some(entries) = undelete::expired(&history.replicas[0].identity, name(ACCOUNT), now) {
        let command = Command::ExpireDeletions(entries);
        history.execute(0, &history.caller(0, "tf"), &command).unwrap_err();
        history.execute(0, &root(name(ACCOUNT)), &command).unwrap();
    }
}

/// Quotas do not count white space.
fn put_padded(history: &mut History, user: &str, policy: &str) {
    let padding = format!("{{{}", " ".repeat(125_000));
    let document = crate::parse::document("allow:a:*").replacen('{', &padding, 1);
    history.call(0, "root", &parse("PutUserPolicy", &[user, policy, &document], &[])).unwrap();
}

fn last_transaction_bytes(history: &History) -> usize {
    wire::transaction::encode(history.replicas[0].log.last().unwrap(), "").len()
}
