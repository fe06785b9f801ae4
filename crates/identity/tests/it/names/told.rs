//! What is told of names: to the control plane, and by it to clients.

use crdt::{Dot, NodeId, VersionVector, advance, covers};
use expect_test::expect;
use identity::{ClaimScope, Decision, NAME_CLAIMS_MAX, NameVerdict, Names, NamesOf};

use super::{check, check_bobs};
use crate::history::History;

#[test]
fn a_wait_for_names_ends_with_who_lost_them_until_they_are_given_up() {
    check_bobs(
        "verdict
        sync
        verdict
        decide
        verdict
        b: verdict
        quiet root DeleteUserPolicy bob all
        quiet root DeleteAccessKey bob key1
        quiet root DeleteUser bob
        verdict
        quiet root UpdateUser bob rob
        verdict
        decide
        verdict",
        expect![[r#"
            verdict
                Provisional
            verdict
                Provisional
            decide
                2 claimed, 0 released
            verdict
                lost [("bob", true)]
            b: verdict
                lost [("bob", true)]
            verdict
                lost [("bob", false)]
            verdict
                Provisional
            decide
                1 claimed, 2 released
            verdict
                Confirmed
        "#]],
    );
}

/// Where nobody else can be asked, somebody may have taken the name meanwhile.
#[test]
fn who_was_called_otherwise_for_a_moment_claims_its_name_anew() {
    check(
        "quiet root CreateUser bob
        quiet decide
        quiet root UpdateUser bob rob
        quiet root UpdateUser rob bob
        verdict
        quiet decide
        verdict",
        expect![[r#"
            verdict
                Provisional
            verdict
                Confirmed
        "#]],
    );
}

#[test]
fn of_two_names_that_one_was_given_at_once_each_is_settled_by_itself() {
    let mut history = History::new();
    history.run(
        "root CreateUser ann
        sync
        a: root UpdateUser ann bob
        b: root UpdateUser ann rob
        sync",
    );
    let (settled, open) = (Dot::new(NodeId(1), 2), Dot::new(NodeId(2), 1));
    let mut names = Names::default();
    advance(&mut names.settled, settled);
    let identity = &mut history.replicas[0].identity;
    identity.set_names(names.into());
    let verdicts = [settled, open].map(|write| identity.name_verdict(&NamesOf::Write(write)));
    assert_eq!(verdicts, [NameVerdict::Confirmed, NameVerdict::Provisional]);
}

/// As a node is that starts: it does not look at each name then.
#[test]
fn told_of_many_settled_names_at_once_it_knows_what_it_would_one_by_one() {
    let mut history = History::new();
    history.run(
        "root CreateUser ann
        root CreateUser cat
        sync
        a: root UpdateUser ann bob
        b: root UpdateUser ann rob
        a: root UpdateUser cat kit
        b: root UpdateUser cat kit
        a: root CreateUser dan
        b: root CreateUser dan",
    );
    (0..8).for_each(|number| _ = history.run(&format!("a: root CreateUser user{number}")));
    history.run("sync");
    let mut one_by_one = history.replicas[0].identity.clone();
    let (mut at_once, mut names) = (one_by_one.clone(), Names::default());
    for counter in 1..=at_once.state().vector().get(&NodeId(1)) {
        advance(&mut names.settled, Dot::new(NodeId(1), counter));
        one_by_one.set_names(names.clone().into());
    }
    at_once.set_names(names.into());
    assert_eq!(at_once.provisional_names(), 2, "rob, and the other dan");
    assert_eq!(format!("{at_once:?}"), format!("{one_by_one:?}"));
}

/// Tools that move a user send its name along.
#[test]
fn who_is_given_its_settled_name_again_is_proposed_before_who_never_heard_of_it() {
    let mut history = History::new();
    history.run("a: root CreateUser bob\ndecide\nsettle");
    let holder = history.ids_of_users(0);
    history.run("b: root CreateUser bob");
    history.skip(1);
    history.run("a: root UpdateUser bob bob\nsync");
    for replica in &history.replicas {
        let identity = &replica.identity;
        let proposal = identity.propose_names(ClaimScope::Anybodys, identity.state().vector());
        let [(_, first), _] = proposal.unwrap().claims.try_into().unwrap();
        assert_eq!([first.id], *holder);
    }
}

#[test]
fn a_rival_that_was_given_the_name_twice_does_not_pass_for_its_holder() {
    for (meanwhile, then) in
        [("bob", "b: root TagUser bob a=b"), ("rob", "b: root UpdateUser rob bob")]
    {
        let mut history = History::new();
        history.run("a: root CreateUser bob\ndecide\nsettle");
        let holder = history.ids_of_users(0);
        history.run(&format!("b: root CreateUser bob\nb: root UpdateUser bob {meanwhile}\n{then}"));
        history.skip(1);
        history.run("a: root UpdateUser bob bob\nsync");
        let identity = &mut history.replicas[0].identity;
        let all = identity.state().vector().clone();
        let mut settled = identity.propose_names(ClaimScope::Anybodys, &all).unwrap().settled;
        if meanwhile == "rob" {
            // By who had seen it given up, and not given again.
            advance(&mut settled, Dot::new(NodeId(2), 1));
        }
        identity.set_names(Names { settled, ..Names::default() }.into());
        let claims = identity.propose_names(ClaimScope::Anybodys, &all).unwrap().claims;
        assert_eq!([claims[0].1.id], *holder, "{meanwhile}");
    }
}

#[test]
fn who_keeps_one_of_two_settled_names_is_proposed_before_a_stranger() {
    let mut history = History::new();
    history.run("root CreateUser al\nsync\na: root UpdateUser al bob");
    let holder = history.ids_of_users(0);
    history.skip(1);
    history.run("b: root UpdateUser al carl\nsync\ndecide\nsettle");
    history.run("b: root UpdateUser carl carl\nb: root CreateUser bob");
    history.skip(1);
    history.run("a: root UpdateUser bob bob\nsync");
    let identity = &history.replicas[0].identity;
    let claims =
        identity.propose_names(ClaimScope::Anybodys, identity.state().vector()).unwrap().claims;
    let first = claims.iter().find(|(name, _)| &*name.fold == "bob").unwrap();
    assert_eq!([first.1.id], *holder);
}

#[test]
fn who_is_given_its_name_again_all_the_time_holds_nothing_back_for_good() {
    let mut history = History::new();
    history.run("root CreateUser bob\ndecide\nsettle\nroot UpdateUser bob bob");
    let safe = history.replicas[0].identity.state().vector().clone();
    history.run("root UpdateUser bob bob");
    let identity = &mut history.replicas[0].identity;
    assert!(identity.names_hold_back(&safe));
    let settled = identity.propose_names(ClaimScope::Anybodys, &safe).unwrap().settled;
    identity.set_names(Names { settled, ..Names::default() }.into());
    assert!(!identity.names_hold_back(&safe));
    assert_eq!(identity.propose_names(ClaimScope::Anybodys, &safe), None);
}

#[test]
fn nothing_is_stable_by_which_it_were_forgotten_who_holds_a_name() {
    let (again, rename) = ("root UpdateUser bob bob", "root UpdateUser bob rob");
    // What happens to a new user, how many transactions are to be stable, whether they must wait.
    for (steps, stable, expected) in [
        (vec![], 1, false),
        (vec!["decide", rename], 2, false),
        (vec!["decide", again], 1, false),
        (vec!["decide", again], 2, true),
        (vec!["decide", "settle", again], 2, true),
        (vec!["decide", "settle", "root UpdateUser bob BOB"], 2, true),
        (vec!["decide", "settle", again, "decide"], 2, false),
        // Its first claim may be on its way.
        (vec![again], 2, true),
        (vec!["decide", "settle", again, again], 2, true),
        // A later write may yet be lost.
        (vec!["decide", "settle", again, rename], 2, true),
        (vec!["decide", "settle", again, rename], 3, false),
        (vec!["decide", "settle", again, "root DeleteUser bob"], 2, true),
        (vec!["decide", "settle", again, "root DeleteUser bob"], 3, false),
        (vec!["decide", again, "decide", again], 2, false),
        (vec!["decide", again, "decide", "settle", again], 2, false),
        (vec!["decide", again, "decide", again], 3, true),
    ] {
        let mut history = History::new();
        history.run(&format!("root CreateUser bob\n{}", steps.join("\n")));
        let mut upto = VersionVector::new();
        advance(&mut upto, Dot::new(NodeId(1), stable));
        let held_back = history.replicas[0].identity.names_hold_back(&upto);
        assert_eq!(held_back, expected, "{steps:?}, {stable}");
    }
}

#[test]
fn each_of_two_writes_that_gave_a_lost_name_is_told_so() {
    let mut history = History::new();
    history.run(
        "root CreateUser ann
        sync
        a: root UpdateUser ann bob
        b: root UpdateUser ann bob
        sync",
    );
    let identity = &mut history.replicas[0].identity;
    let proposal = identity.propose_names(ClaimScope::Anybodys, &identity.state().vector().clone());
    let [(name, lost)] = proposal.unwrap().claims.try_into().unwrap();
    let mut names = Names::default();
    names.decisions.insert(name, Decision { holder: None, lost: vec![lost] });
    identity.set_names(names.into());
    for write in [Dot::new(NodeId(1), 2), Dot::new(NodeId(2), 1)] {
        let verdict = identity.name_verdict(&NamesOf::Write(write));
        assert!(matches!(verdict, NameVerdict::Lost(_)), "{write:?}: {verdict:?}");
    }
}

#[test]
fn who_lacks_a_write_does_not_call_its_name_confirmed() {
    let mut history = History::new();
    history.run("a: root CreateUser bob");
    let upto = history.replicas[0].identity.state().vector().clone();
    let asked = [NamesOf::Write(Dot::new(NodeId(1), 1)), NamesOf::Account { account: None, upto }];
    let verdicts = |history: &History| {
        asked.each_ref().map(|asked| history.replicas[1].identity.name_verdict(asked))
    };
    assert_eq!(verdicts(&history), [NameVerdict::Provisional, NameVerdict::Provisional]);
    history.run("sync\ndecide");
    assert_eq!(verdicts(&history), [NameVerdict::Confirmed, NameVerdict::Confirmed]);
}

#[test]
fn what_is_given_up_is_told_before_what_is_claimed() {
    let mut history = History::new();
    history.run("root CreateUser bob\ndecide\nroot DeleteUser bob");
    for number in 0..=NAME_CLAIMS_MAX {
        history.run(&format!("root CreateUser user{number}"));
    }
    let identity = &history.replicas[0].identity;
    let proposal = identity.propose_names(ClaimScope::Anybodys, identity.state().vector()).unwrap();
    let told = (proposal.claims.len(), proposal.released.len());
    assert_eq!(told, (NAME_CLAIMS_MAX - 1, 1));
}

#[test]
fn nothing_is_claimed_or_taken_for_given_up_before_a_majority_has_it() {
    let mut history = History::new();
    history.run("root CreateUser bob");
    let safe = history.replicas[0].identity.state().vector().clone();
    let claims = |history: &History, safe: &VersionVector| {
        let proposal = history.replicas[0].identity.propose_names(ClaimScope::Anybodys, safe);
        proposal.map_or((0, 0), |proposal| (proposal.claims.len(), proposal.released.len()))
    };
    assert_eq!(claims(&history, &VersionVector::new()), (0, 0));
    assert_eq!(claims(&history, &safe), (1, 0));
    history.run("decide\nroot DeleteUser bob");
    assert_eq!(claims(&history, &safe), (0, 0));
    history.run("root CreateUser bob");
    let all = history.replicas[0].identity.state().vector().clone();
    assert_eq!(claims(&history, &safe), (0, 0));
    assert_eq!(claims(&history, &all), (1, 1));
    history.run("a: root CreateUser ann\nb: root CreateUser ann");
    let ours = history.replicas[0].identity.state().vector().clone();
    history.run("sync");
    assert_eq!(claims(&history, &ours), (1, 1), "a rival is not safe");
    let all = history.replicas[0].identity.state().vector().clone();
    assert_eq!(claims(&history, &all), (3, 1));
}

#[test]
fn a_settled_name_is_not_given_up_before_a_majority_has_it() {
    let mut history = History::new();
    history.run("root CreateUser bob\ndecide\nsettle\nb: root CreateUser bob");
    let [a, b] = [0, 1].map(|node| history.replicas[node].identity.state().vector().clone());
    let mut before = a;
    b.into_iter().for_each(|dot| advance(&mut before, dot));
    history.run("root DeleteUser bob\nsync");
    let identity = &history.replicas[0].identity;
    assert_eq!(identity.propose_names(ClaimScope::Anybodys, &before), None);
    let all = identity.state().vector();
    let proposal = identity.propose_names(ClaimScope::Anybodys, all).unwrap();
    assert_eq!((proposal.claims.len(), proposal.released.len()), (1, 0));
    assert_eq!(proposal.safe, *all);
}

#[test]
fn who_is_written_to_all_the_time_is_decided_and_settled() {
    let mut history = History::new();
    history.run("root CreateUser ann\ndecide\nroot CreateUser bob");
    let safe = history.replicas[0].identity.state().vector().clone();
    history.run("root TagUser ann team=a\nroot TagUser bob team=a");
    let identity = &history.replicas[0].identity;
    let proposal = identity.propose_names(ClaimScope::Anybodys, &safe).unwrap();
    assert_eq!(proposal.claims.len(), 1);
    assert!(covers(&proposal.settled, &Dot::new(NodeId(1), 1)), "{proposal:?}");
}
