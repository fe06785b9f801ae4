//! An answer that shows one side of a contested value names the conflict.

use identity::ConflictId;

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
fn check(make: &str, [one, two]: [&str; 2], change: &str, kind: &str, queries: &[&str]) {
    let mut history = History::new();
    history.run(&[one, two].map(|name| make.replace('#', name)).join("\n"));
    let change = change.replace('#', one);
    history.run(&format!("sync\na: root {change} allow:s3:*\nb: root {change} deny:s3:*\nsync"));
    for query in queries {
        let id = history.conflict_id(0, kind);
        assert_eq!(contested(&history, &query.replace('#', one)), [id], "{query}");
        assert_eq!(contested(&history, &query.replace('#', two)), [], "{query}");
    }
}

#[test]
fn of_an_inline_policy() {
    for (noun, more) in [("User", ""), ("Group", ""), ("Role", " trust:123456789012")] {
        let make = format!("root Create{noun} #{more}\nroot Put{noun}Policy # p allow:ec2:*");
        let (put, get) = (format!("Put{noun}Policy # p"), format!("Get{noun}Policy # p"));
        check(&make, ["x", "y"], &put, "inline_policy", &[&get]);
    }
}

#[test]
fn of_a_managed_policy() {
    let make = "root CreatePolicy # allow:ec2:*";
    let queries = ["GetPolicy #", "GetPolicyVersion # v1", "ListPolicyVersions #"];
    check(make, ["P", "Q"], "CreatePolicyVersion #", "policy_version", &queries);
}

#[test]
fn of_a_guard_rail() {
    let make = "root CreateGuardRail # deny:ec2:*";
    check(make, ["key1", "key2"], "UpdateGuardRail #", "guard_rail", &["DescribeGuardRail #"]);
}
