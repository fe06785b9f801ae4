//! Accepted findings: their end, their permission, and their races.
//!
//! A history's clock advances one second with each step.

use identity::{
    Command,
    iam::{
        accepted_finding::{self, AcceptFinding, FindingId},
        timed::GrantDuration,
    },
};

use crate::{
    derived::must,
    history::{ACCOUNT, History},
    parse::name,
};

const SETUP: &str = "root CreateUser ann
    root CreateAccessKey ann
    root PutUserPolicy ann i allow:writ:AcceptAccessFinding
    sync";

#[test]
fn an_acceptance_names_its_author_and_holds_until_its_end() {
    let mut history = after("ann AcceptFinding 1 600 known");
    let all =
        accepted_finding::current(&history.replicas[0].identity, name(ACCOUNT), history.now());
    assert_eq!(all["0000000000000001"].accepted_by, "arn:aws:iam::123456789012:user/ann");
    history.skip(599);
    assert_eq!(reasons(&history), "known");
    history.skip(1);
    assert_eq!(reasons(&history), "");
}

#[test]
fn a_later_call_replaces_an_acceptance() {
    check("ann AcceptFinding 1 600 old\nann AcceptFinding 1 900 new", "new");
    check("ann AcceptFinding 1 600 one\nann AcceptFinding 2 600 two\nann ReopenFinding 1", "two");
    check("ann ReopenFinding 1\nann AcceptFinding 1 600 again", "again");
}

#[test]
fn an_acceptance_belongs_to_its_account() {
    check("root@222222222222 AcceptFinding 1 600 theirs", "");
    check("ann AcceptFinding 1 600 ours\nroot@222222222222 ReopenFinding 1", "ours");
}

#[test]
fn of_concurrent_acceptances_the_first_end_counts() {
    for [one, other] in [["a", "b"], ["b", "a"]] {
        let mut history = after(&format!(
            "{one}: ann AcceptFinding 1 9000 long\n{other}: root AcceptFinding 1 600 short"
        ));
        assert_eq!(reasons(&history), "short");
        history.skip(600);
        assert_eq!(reasons(&history), "");
    }
}

#[test]
fn a_concurrent_reopening_wins_until_the_next_acceptance() {
    let race = "a: root ReopenFinding 1\nb: ann AcceptFinding 1 900 new";
    check(race, "");
    check(&format!("ann AcceptFinding 1 600 old\nsync\n{race}"), "");
    check(&format!("{race}\ncollect"), "");
    check(&format!("{race}\nsync\nann AcceptFinding 1 600 again"), "again");
}

#[test]
fn an_acceptance_that_races_its_authors_revocation_does_not_count() {
    for revocation in ["DeleteUserPolicy ann i", "DeleteAccessKey ann key1", "DisableUser ann"] {
        let race = format!("a: root {revocation}\nb: ann AcceptFinding 1 900 late");
        check(&race, "");
        check(&format!("{race}\ncollect"), "");
        check(&format!("{race}\nsync\nroot AcceptFinding 1 600 again"), "again");
        check(&format!("ann AcceptFinding 1 600 early\nroot {revocation}"), "early");
        let mut extended = after(&format!("root AcceptFinding 1 600 old\nsync\n{race}"));
        extended.skip(600);
        assert_eq!(reasons(&extended), "");
    }
}

#[test]
fn a_call_removes_ended_acceptances_but_not_its_own() {
    let mut history = after("root AcceptFinding 1 600 old");
    let slots = history.run("collect");
    must(&mut history, "root AcceptFinding 2 600 other");
    history.skip(600);
    must(&mut history, "root AcceptFinding 1 600 new");
    assert_eq!(history.run("collect"), slots);
    assert_eq!(reasons(&history), "new");
}

#[test]
fn both_calls_need_the_permission() {
    let mut history = after("root PutUserPolicy ann i allow:iam:*");
    for call in ["ann AcceptFinding 1 600 mine", "ann ReopenFinding 1"] {
        let said = history.run(call);
        assert!(said.contains("not authorized to perform: writ:AcceptAccessFinding"), "{said}");
    }
}

#[test]
fn an_id_has_16_hexadecimal_digits_in_either_case() {
    assert_eq!(name::<FindingId>("00000000000000AB"), name("00000000000000ab"));
    for text in ["", "000000000000001", "00000000000000001", "000000000000000g"] {
        assert!(text.parse::<FindingId>().is_err(), "{text}");
    }
}

/// Parses `AcceptFinding NUMBER SECS REASON` and `ReopenFinding NUMBER`.
pub(crate) fn command(action: &str, words: &[&str]) -> Option<Command> {
    let id = || name(&format!("{:0>16}", words[0]));
    match action {
        "AcceptFinding" => {
            let duration = GrantDuration::new(name(words[1])).unwrap();
            Some(Command::AcceptFinding(AcceptFinding::new(id(), name(words[2]), duration)))
        }
        "ReopenFinding" => Some(Command::ReopenFinding(id())),
        _ => None,
    }
}

fn check(steps: &str, expected: &str) {
    assert_eq!(reasons(&after(steps)), expected, "{steps}");
}

fn after(steps: &str) -> History {
    let mut history = History::new();
    must(&mut history, &format!("{SETUP}\n{steps}"));
    history.sync();
    history
}

/// Returns the reasons of the acceptances in force, on which both nodes agree.
fn reasons(history: &History) -> String {
    let replicas = history.replicas.each_ref();
    let [a, b] =
        replicas.map(|it| accepted_finding::current(&it.identity, name(ACCOUNT), history.now()));
    assert_eq!(a, b);
    Vec::from_iter(a.into_values().map(|it| it.reason)).join(" ")
}
