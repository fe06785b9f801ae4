//! Decisions about the calls of one author or node, and previews that tell the outcome.

use std::collections::BTreeSet;

use crdt::NodeId;
use identity::{
    Page,
    resolution::cause::{CauseId, Decision, Selection},
};

use super::{
    RUNS, account, act, apply_at, causes, conflicts, plan, prepared, raced, revoke_eve, values,
    vector, works,
};
use crate::{derived::must, history::History};

#[test]
fn two_people_that_share_a_role_are_decided_apart() {
    let mut history = prepared();
    act(
        &mut history,
        0,
        "root",
        "CreateUser boss; CreateAccessKey boss; AddUserToGroup admins boss",
    );
    history.run("collect");
    must(&mut history, "open hers b: eve AssumeRole ops\nopen his b: boss AssumeRole ops");
    act(&mut history, 1, "hers", "CreateAccessKey bob");
    let backdoor = format!("key{}", history.made_keys.len());
    act(&mut history, 1, "his", "DisableUser svc; TagUser bob team=b");
    act(&mut history, 0, "root", "DeleteRolePolicy ops all");
    history.run("collect");
    assert_eq!(causes(&history).len(), 1);
    let named =
        |name: &str| Selection { session_name: Some(name.into()), ..by(&history, "role/ops") };
    let counts = ["sess", "other"].map(|it| plan(&history, &named(it), Decision::Keep).count());
    assert_eq!(counts, [conflicts(&history), 0]);
    for (author, decision) in [("boss", Decision::Keep), ("user/eve", Decision::Reject)] {
        let selection = by(&history, author);
        assert_eq!(decide(&mut history, &selection, decision), [""; 0]);
    }
    assert_eq!(conflicts(&history), 0);
    assert_eq!([works(&mut history, &backdoor), works(&mut history, "key2")], [false; 2]);
    assert!(history.run("root ListUserTags bob").contains("team"));
}

#[test]
fn keeping_one_authors_calls_keeps_nothing_of_another() {
    let mut history = with_second_author();
    act(&mut history, 1, "eve", "CreateUser new; UpdateLoginProfile svc Correct2horse");
    act(
        &mut history,
        1,
        "dan",
        "PutUserPolicy new all allow:*; UpdateLoginProfile svc Correct3horse",
    );
    revoke_both(&mut history);
    let (before, dans) = (conflicts(&history), by(&history, "user/dan"));
    let obstacles = decide(&mut history, &dans, Decision::Keep);
    assert!(
        obstacles[0].starts_with("a doubted call outside") && obstacles.len() == 2,
        "{obstacles:?}"
    );
    assert_eq!(conflicts(&history), before);
}

#[test]
fn a_rejected_creation_lists_the_parts_that_other_authors_gave_it() {
    let mut history = with_second_author();
    act(&mut history, 1, "eve", "CreateUser new");
    act(&mut history, 1, "dan", "PutUserPolicy new all allow:*");
    revoke_both(&mut history);
    let eves = by(&history, "user/eve");
    let items = plan(&history, &eves, Decision::Reject).items(&Page::default()).items;
    let parts = Vec::from_iter(items.into_iter().flat_map(|item| item.also_removes));
    assert_eq!(parts, ["user new: inline policy `all`"]);
    assert_eq!(decide(&mut history, &eves, Decision::Reject), [""; 0]);
    assert_eq!(conflicts(&history), 0);
}

#[test]
fn one_decision_keeps_a_nodes_side_of_all_races_and_no_doubted_call() {
    const RACES: usize = 150;
    let mut history = prepared();
    history.is_large = true;
    let each = |call: &dyn Fn(usize) -> String| Vec::from_iter((0..RACES).map(call)).join(";");
    act(&mut history, 0, "root", &each(&|at| format!("CreateUser u{at}")));
    history.run("decide\ncollect");
    for (node, service) in [(0, "sqs"), (1, "sns")] {
        act(
            &mut history,
            node,
            "root",
            &each(&|at| format!("PutUserPolicy u{at} p allow:{service}:*")),
        );
    }
    let expected = values(&history, 1);
    act(&mut history, 1, "eve", "TagUser bob team=b");
    act(&mut history, 0, "root", "DisableUser eve");
    history.exchange();
    assert_eq!(plan(&history, &at_node(2), Decision::SelectedSide).batches().len(), 2);
    assert_eq!(decide(&mut history, &at_node(2), Decision::SelectedSide), [""; 0]);
    assert_eq!(conflicts(&history), 1);
    assert_eq!(decide(&mut history, &at_node(2), Decision::Reject), [""; 0]);
    assert!(values(&history, 0) == expected);
}

#[test]
fn one_decision_deletes_a_nodes_quarantined_entities_but_no_renamed_one() {
    let mut history = prepared();
    let twins = "CreateUser con; CreateAccessKey con; CreateGroup g; AddUserToGroup g con
        CreatePolicy Q allow:*; AttachGroupPolicy g Q; CreateRole r trust:123456789012
        PutRolePolicy r own allow:*";
    act(&mut history, 0, "root", &format!("CreateUser rob; {twins}"));
    history.run("decide");
    // The second node learns no verdict while it is cut off.
    let mut cut_off = prepared();
    cut_off.skip(1_000);
    act(&mut cut_off, 1, "root", &format!("UpdateUser bob rob; {twins}"));
    let expected = values(&history, 0);
    history.replicas[1] = cut_off.replicas[1].clone();
    history.exchange();
    history.run("decide");
    assert_eq!(plan(&history, &at_node(1), Decision::Delete).count(), 0);
    assert_eq!(plan(&history, &at_node(2), Decision::Delete).count(), 5);
    let obstacles = decide(&mut history, &at_node(2), Decision::Delete);
    assert!(matches!(&obstacles[..], [only] if only.contains("rename")), "{obstacles:?}");
    let found = values(&history, 0);
    let differing = BTreeSet::from_iter(found.symmetric_difference(&expected).map(|it| it.0.id));
    assert_eq!((conflicts(&history), differing.len()), (1, 1));
}

#[test]
fn a_restriction_that_a_valid_caller_uses_stays_open_with_one_reason() {
    for (creation, valid, remedy, reason) in [
        (
            "CreateGuardRail freeze deny:s3:Put*",
            "AttachGuardRail key7 222222222222",
            "DetachGuardRail key7 222222222222",
            "the SCP to delete is attached",
        ),
        (
            "CreatePolicy Q allow:s3:Get*",
            "PutUserPermissionsBoundary bob Q",
            "DeleteUserPermissionsBoundary bob",
            "the policy to delete is a permissions boundary",
        ),
    ] {
        let mut history = prepared();
        act(&mut history, 1, "eve", creation);
        act(&mut history, 1, "root", valid);
        revoke_eve(&mut history);
        let obstacles = decide(&mut history, &at_node(2), Decision::Reject);
        assert!(matches!(&obstacles[..], [only] if only.starts_with(reason)), "{obstacles:?}");
        act(&mut history, 0, "root", remedy);
        assert_eq!(decide(&mut history, &at_node(2), Decision::Reject), [""; 0]);
        assert_eq!(conflicts(&history), 0);
    }
}

#[test]
fn opposite_decisions_at_two_nodes_show_their_values_and_can_be_resolved() {
    for (calls, preferred) in RUNS.iter().flat_map(|it| [(it, 1), (it, 2)]) {
        // A preview does not foresee that a kept successor has the name of a returning entity.
        let successors = ["CreateUser svc", "CreateGroup staff", "CreateRole ops"];
        if preferred == 2 && successors.iter().any(|it| calls.contains(it)) {
            continue;
        }
        let mut history = raced(calls);
        for (node, decision) in [(0, Decision::Keep), (1, Decision::Reject)] {
            let previewed = history.replicas[node].identity.state().vector().clone();
            let caller = history.caller(node, "root");
            apply_at(&mut history, (node, &caller), (&at_node(2), decision), &previewed);
        }
        history.exchange();
        history.run("decide");
        for cause in causes(&history).iter().filter(|cause| cause.kind == "race") {
            let sides = BTreeSet::from_iter(cause.changes.iter().map(|side| &side.targets));
            assert!(sides.len() > 1, "{calls} {cause:?}");
        }
        // The administrator prefers one node's decision, and takes the other where that is refused.
        let mut obstacles = Vec::new();
        for node in [preferred, preferred, 3 - preferred, preferred] {
            for decision in [Decision::SelectedSide, Decision::Keep, Decision::Delete] {
                obstacles.extend(decide(&mut history, &at_node(node), decision));
            }
            history.run("decide");
        }
        // A decision that raced a call outside it needs the whole cause.
        for decision in [Decision::Keep, Decision::Reject] {
            super::decide(&mut history, "root", decision);
        }
        let open = history.run("conflicts");
        assert_eq!(conflicts(&history), 0, "{calls} {preferred} {obstacles:#?} {open}");
    }
}

#[test]
fn a_decision_about_a_cause_and_an_author_needs_both() {
    let mut history = with_second_author();
    act(&mut history, 1, "eve", "TagUser bob eve=1");
    act(&mut history, 1, "dan", "TagUser bob dan=1");
    revoke_both(&mut history);
    let count = |cause: &wire::v1::ConflictCause| {
        let cause = Some(cause.id.parse::<CauseId>().unwrap());
        plan(&history, &Selection { cause, ..by(&history, "user/dan") }, Decision::Keep).count()
    };
    assert_eq!(BTreeSet::from_iter(causes(&history).iter().map(count)), [0, 1].into());
}

/// Applies a decision, and checks that exactly the conflicts with an obstacle in its preview stay
/// open. Returns the different obstacles.
fn decide(history: &mut History, selection: &Selection, decision: Decision) -> Vec<String> {
    let (caller, previewed) = (history.caller(0, "root"), vector(history));
    let all = Page { marker: None, max_items: 1_000 };
    let items = plan(history, selection, decision).items(&all).items;
    let refused = apply_at(history, (0, &caller), (selection, decision), &previewed);
    for item in &items {
        let is_open =
            history.replicas[0].identity.is_in_conflict(account(), item.id.parse().unwrap());
        assert!(!is_open || !item.obstacle.is_empty(), "{decision:?} {item:?} {refused:?}");
        assert!(
            is_open
                || item.obstacle.is_empty()
                || item.kind == "quarantined"
                || item.kind == "rivals",
            "{decision:?} {item:?}"
        );
    }
    let obstacles = items.into_iter().map(|item| item.obstacle).filter(|it| !it.is_empty());
    BTreeSet::from_iter(obstacles).into_iter().collect()
}

fn by(history: &History, author: &str) -> Selection {
    let [id] = history.replicas[0].identity.callers_in_conflicts(account(), author)[..] else {
        panic!("no single caller is {author}")
    };
    Selection { author: Some(id), ..Selection::default() }
}

fn at_node(node: u32) -> Selection {
    Selection { node: Some(NodeId(node)), ..Selection::default() }
}

fn with_second_author() -> History {
    let mut history = prepared();
    act(&mut history, 0, "root", "CreateUser dan; CreateAccessKey dan; AddUserToGroup admins dan");
    history.run("decide\ncollect");
    history
}

fn revoke_both(history: &mut History) {
    act(history, 0, "root", "DisableUser dan");
    revoke_eve(history);
}
