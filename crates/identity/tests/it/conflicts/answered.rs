//! An answer that shows one side of a contested value names the conflict.

use identity::{ConflictId, resolution::CONTESTED_TOLD_MAX};

use crate::{
    history::History,
    parse::{Call, parse},
};

/// The conflicts that are named with the answer to a query of the root user.
fn contested(history: &History, query: &str) -> Vec<ConflictId> {
    let words: Vec<&str> = query.split(' ').collect();
    let Call::Query(query) = parse(words[0], &words[1..], &history.made_keys) else {
        panic!("{query} is no query")
    };
    let root = history.caller(0, "root");
    let reply = history.query(0, &root, &query).unwrap();
    history.replicas[0].identity.contested_in(root.account, &query, &reply)
}

/// Two of a kind are made, `one` and `two`; `change` is made to the first at both nodes.
fn check(make: &str, [one, two]: [&str; 2], change: &str, kind: &str, query: &str) {
    let mut history = History::new();
    history.run(&[one, two].map(|name| make.replace('#', name)).join("\n"));
    let change = change.replace('#', one);
    history.run(&format!("sync\na: root {change} allow:s3:*\nb: root {change} deny:s3:*\nsync"));
    let id = history.conflict_id(0, kind);
    assert_eq!(contested(&history, &query.replace('#', one)), [id], "{query}");
    assert_eq!(contested(&history, &query.replace('#', two)), [], "{query}");
}

#[test]
fn of_an_inline_policy() {
    for (noun, more) in [("User", ""), ("Group", ""), ("Role", " trust:123456789012")] {
        let make = format!("root Create{noun} #{more}\nroot Put{noun}Policy # p allow:ec2:*");
        let (put, get) = (format!("Put{noun}Policy # p"), format!("Get{noun}Policy # p"));
        check(&make, ["x", "y"], &put, "inline_policy", &get);
    }
}

#[test]
fn of_a_managed_policy() {
    let mut history = History::new();
    history.run(
        "root CreatePolicy P allow:ec2:*
        sync
        a: root CreatePolicyVersion P allow:s3:*
        b: root CreatePolicyVersion P deny:s3:*
        sync",
    );
    let id = history.conflict_id(0, "policy_version");
    assert_eq!(contested(&history, "GetPolicyVersion P v2"), [id]);
    assert_eq!(contested(&history, "ListPolicyVersions P"), [id]);
    assert_eq!(contested(&history, "GetPolicyVersion P v1"), []);
}

#[test]
fn of_a_guard_rail() {
    let make = "root CreateGuardRail # deny:ec2:*";
    check(make, ["key1", "key2"], "UpdateGuardRail #", "guard_rail", "DescribeGuardRail #");
}

#[test]
fn of_many_as_many_as_a_header_holds() {
    let mut history = History::new();
    history.run("root CreateUser x\nsync");
    for tag in 0..=CONTESTED_TOLD_MAX {
        history.run(&format!("a: root TagUser x k{tag}=v\nb: root TagUser x k{tag}=w"));
    }
    history.run("sync");
    assert_eq!(contested(&history, "GetUser x").len(), CONTESTED_TOLD_MAX);
}

#[test]
fn of_the_description_of_a_guard_rail() {
    let mut history = History::new();
    history.run(
        "root CreateGuardRail key1 deny:ec2:*
        sync
        a: root UpdateGuardRail key1 - key1 one
        b: root UpdateGuardRail key1 - key1 two
        sync",
    );
    assert_eq!(contested(&history, "DescribeGuardRail key1").len(), 1);
}

#[test]
fn of_nothing_that_is_not_shown() {
    let mut history = History::new();
    history.run(
        "root CreateUser x
        root PutUserPolicy x p allow:ec2:*
        sync
        a: root PutUserPolicy x p2 allow:s3:*
        b: root PutUserPolicy x p2 deny:s3:*
        a: root TagUser x k=v
        b: root TagUser x k=w
        sync",
    );
    assert_eq!(contested(&history, "GetUser x"), [history.conflict_id(0, "tag")]);
    assert_eq!(
        contested(&history, "GetUserPolicy x P2"),
        [history.conflict_id(0, "inline_policy")]
    );
    assert_eq!(contested(&history, "GetUserPolicy x p"), []);
}
