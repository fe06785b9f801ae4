//! No race about a delegation request widens access: what is allowed once two nodes have each
//! other's calls, every order of these calls on one node allows.

use crdt::Barrier;
use identity::{Caller, Error, Reply};

use crate::{
    history::History,
    parse::{Call, parse},
};

/// `keyN`: 1 `ann`'s access key, 2 `bob`'s, 3 the request. `bob` can read only.
const SETUP: &str = "root CreateUser ann
    root PutUserPolicy ann in allow:*
    root CreateAccessKey ann
    root CreateUser bob
    root PutUserPolicy bob in allow:s3:Get*
    root PutUserPolicy bob answers allow:iam:*Delegation*
    root CreateAccessKey bob
    root CreateUser eve
    root@222222222222 CreatePolicy P allow:*
    root@222222222222 CreateDelegationRequest setup-1 arn:aws:iam::222222222222:policy/P owner
    sync";

/// How far the request has come before the calls that race; `bob` or `ann` took it on.
const STAGES: &[&[&str]] = &[
    &[],
    &["ann AssociateDelegationRequest key3"],
    &["ann AssociateDelegationRequest key3", "ann AcceptDelegationRequest key3"],
    &[
        "ann AssociateDelegationRequest key3",
        "ann AcceptDelegationRequest key3",
        "ann SendDelegationToken key3",
    ],
    &["bob AssociateDelegationRequest key3", "ann AcceptDelegationRequest key3"],
];

/// What races, by whom. The `delegate` has traded the token in, once it is sent.
const CALLS: &[&str] = &[
    "ann AssociateDelegationRequest key3",
    "bob AssociateDelegationRequest key3",
    "root@222222222222 AssociateDelegationRequest key3",
    "bob UpdateDelegationRequest key3 notes",
    "ann AcceptDelegationRequest key3",
    "bob AcceptDelegationRequest key3",
    "root RejectDelegationRequest key3",
    "ann SendDelegationToken key3",
    "bob SendDelegationToken key3",
    "root UpdateAccessKey ann key1 Inactive",
    "root DeleteUserPolicy ann in",
    "root DeleteUserPolicy bob answers",
    "root PutUserPolicy ann in deny:s3:Put*",
    "root PutUserPolicy ann more allow:s3:*",
    "root PutUserPolicy ann more allow:s3:Get*",
    "delegate PutUserPolicy eve in allow:s3:*",
    "delegate CreateAccessKey eve",
];

/// Those of which three race: two of them where the first makes the second possible.
const CORE: &[usize] = &[0, 1, 3, 4, 5, 6, 7, 8];

/// What it takes to give `eve` something by a delegate's call, if `ann` or `bob` takes it on.
const CHAINS: &[&[usize]] = &[&[0, 4, 7, 15], &[1, 4, 8, 15]];

struct Race {
    before: History,
    /// Who makes each call, as it was before.
    callers: Vec<Caller>,
    calls: Vec<Call>,
}

impl Race {
    fn at(stage: usize) -> Self {
        let mut before = History::new();
        before.run(SETUP);
        for step in STAGES[stage] {
            assert_eq!(before.run(step), format!("{step}\n    done\n"));
        }
        before.run("sync");
        // Of these, what was done is refused.
        let mut later = before.clone();
        for call in CHAINS[0].iter().chain(CHAINS[1]).filter(|call| **call != 15) {
            later.run(CALLS[*call]);
        }
        later.run("open delegate root@222222222222 GetDelegatedAccessToken key3");
        let caller = |call: &&str| later.caller(0, call.split_once(' ').unwrap().0);
        let callers = CALLS.iter().map(caller).collect();
        let words = |call: &str| -> Vec<String> { call.split(' ').map(str::to_owned).collect() };
        let parsed = CALLS.iter().map(|call| {
            let words = words(call);
            let texts: Vec<&str> = words.iter().map(String::as_str).collect();
            parse(texts[1], &texts[2..], &before.made_keys)
        });
        let calls = parsed.collect();
        Self { before, callers, calls }
    }

    /// Makes calls, each at its node. Gives whether the first at each node were accepted.
    fn run(&self, steps: &[(usize, usize)]) -> (History, Vec<bool>) {
        let mut history = self.before.clone();
        let accepted = steps.iter().map(|(node, call)| {
            let Call::Command(command) = &self.calls[*call] else { panic!("a command") };
            history.execute(*node, &self.callers[*call], command).is_ok()
        });
        let accepted = accepted.collect();
        history.sync();
        (history, accepted)
    }

    /// What is allowed: to who trades the token in now, to who did before, to `eve`.
    fn answers(&self, history: &History) -> Vec<bool> {
        let Call::Query(trade_in) = parse("GetDelegatedAccessToken", &["key3"], &history.made_keys)
        else {
            panic!("a query")
        };
        let requestor = history.caller(0, "root@222222222222");
        let traded = match history.query(0, &requestor, &trade_in) {
            Ok(Reply::GetDelegatedAccessToken(access)) => history.who(0, &access.credentials).ok(),
            Err(Error::ExpiredTradeInToken) => None,
            other => panic!("{other:?}"),
        };
        let earlier = self.callers.last().cloned();
        let may = |caller: &Option<Caller>, action: &str| {
            caller.as_ref().is_some_and(|caller| history.may_do(caller, action, "*"))
        };
        let eve = Some(history.caller(0, "eve"));
        let asked = [traded, earlier, eve];
        let actions = ["s3:GetObject", "s3:PutObject"];
        asked.iter().flat_map(|caller| actions.map(|action| may(caller, action))).collect()
    }

    /// Races calls: those at node a against that at node b. Gives whether the merge allows anything
    /// and whether it is stricter than every order.
    fn check(&self, ours: &[usize], theirs: usize) -> (bool, bool) {
        let at =
            |node: usize, calls: &[usize]| calls.iter().map(|c| (node, *c)).collect::<Vec<_>>();
        let (merged, accepted) = self.run(&[at(0, ours), at(1, &[theirs])].concat());
        if accepted.contains(&false) {
            return (false, false);
        }
        let merged = self.answers(&merged);
        let mut by_all = vec![true; merged.len()];
        for place in 0..=ours.len() {
            let mut order = at(0, ours);
            order.insert(place, (0, theirs));
            let one = self.answers(&self.run(&order).0);
            for (question, (merged, one)) in merged.iter().zip(&one).enumerate() {
                let told: Vec<&str> = order.iter().map(|(_, call)| CALLS[*call]).collect();
                assert!(!merged || *one, "question {question} is not allowed after {told:?}");
            }
            by_all.iter_mut().zip(one).for_each(|(all, one)| *all &= one);
        }
        (merged.contains(&true), merged != by_all)
    }
}

#[test]
fn what_a_merge_allows_every_order_allows() {
    let (mut races, mut allowed, mut stricter) = (0, 0, 0);
    for stage in 0..STAGES.len() {
        let race = Race::at(stage);
        let mut check = |ours: &[usize], theirs: usize| {
            let (allows, is_stricter) = race.check(ours, theirs);
            races += 1;
            allowed += usize::from(allows);
            stricter += usize::from(is_stricter);
        };
        // What its node refuses alone it refuses in a race.
        let mut possible: Vec<usize> = (0..CALLS.len()).collect();
        possible.retain(|call| race.run(&[(0, *call)]).1 == [true]);
        for ours in &possible {
            possible.iter().for_each(|theirs| check(&[*ours], *theirs));
        }
        let core = possible.iter().filter(|call| CORE.contains(call));
        for (first, theirs) in core.clone().flat_map(|a| core.clone().map(move |b| (a, b))) {
            let second = CORE.iter().filter(|second| !possible.contains(second));
            second.for_each(|second| check(&[*first, *second], *theirs));
        }
        for chain in CHAINS {
            let Some(done) = chain.iter().position(|call| possible.contains(call)) else {
                continue;
            };
            possible.iter().for_each(|theirs| check(&chain[done..], *theirs));
        }
    }
    expect_test::expect!["605 races, 64 allow, 4 stricter"]
        .assert_eq(&format!("{races} races, {allowed} allow, {stricter} stricter"));
}

/// Who asks, takes on, approves and sends are four; at node b each does so, and then the delegate
/// gives `eve` something.
#[test]
fn what_a_delegate_did_counts_only_if_each_who_let_it_in_could() {
    const WHO: &str = "root CreateUser eve
        root@222222222222 CreateUser carl
        root@222222222222 PutUserPolicy carl in allow:iam:*
        root@222222222222 CreateAccessKey carl
        root CreateUser ann
        root PutUserPolicy ann in allow:*
        root CreateAccessKey ann
        root CreateUser bob
        root PutUserPolicy bob in allow:iam:AssociateDelegationRequest
        root CreateAccessKey bob
        root CreateUser dan
        root PutUserPolicy dan in allow:iam:SendDelegationToken
        root CreateAccessKey dan
        root@222222222222 CreatePolicy P allow:*
        sync
        b: carl@222222222222 CreateDelegationRequest setup-1 arn:aws:iam::222222222222:policy/P
        b: bob AssociateDelegationRequest key5
        b: ann AcceptDelegationRequest key5
        b: dan SendDelegationToken key5
        open delegate b: root@222222222222 GetDelegatedAccessToken key5
        b: delegate PutUserPolicy eve in allow:s3:*";
    for (revoked, wanted) in [
        ("root CreateGroup staff", "Allow"),
        ("root@222222222222 DeleteUserPolicy carl in", "ImplicitDeny"),
        ("root DeleteUserPolicy bob in", "ImplicitDeny"),
        ("root DeleteUserPolicy ann in", "ImplicitDeny"),
        ("root DeleteUserPolicy dan in", "ImplicitDeny"),
    ] {
        let mut history = History::new();
        let said = history.run(WHO);
        assert!(!said.contains("Error") && !said.contains("Denied"), "{said}");
        let may = "may arn:aws:iam::123456789012:user/eve s3:GetObject *";
        let said = history.run(&format!("a: {revoked}\nsync\n{may}"));
        assert!(said.contains(wanted), "{said}");
    }
}

/// Returns a history with a delegate of `ann`. Its calls have no record, so only the coarse rule
/// can doubt them.
fn with_delegate(setup: &str) -> History {
    let mut history = History::new();
    history.run(SETUP);
    history.run(setup);
    STAGES[3].iter().for_each(|step| _ = history.run(step));
    history
        .run("sync\nopen delegate root@222222222222 GetDelegatedAccessToken key3\nsync\ncollect");
    history
}

#[test]
fn a_delegates_call_is_doubted_if_a_policy_of_its_approver_changed() {
    let mut history = with_delegate(
        "root CreatePolicy Admin allow:*
        root AttachUserPolicy ann Admin
        root DeleteUserPolicy ann in",
    );
    let said = history.run(
        "b: delegate PutUserPolicy eve in allow:s3:*
        a: root CreatePolicyVersion Admin allow:s3:Get* default",
    );
    assert!(!said.contains("Error") && !said.contains("Denied"), "{said}");
    let said = history.run("sync\nmay arn:aws:iam::123456789012:user/eve s3:GetObject *");
    assert!(said.contains("ImplicitDeny"), "{said}");
}

/// Node b collects the first rival before the call that relied on it arrives. A record in the
/// second rival would hold that collection back. Both rivals add a policy: one that replaced a
/// policy would doubt the call by itself.
#[test]
fn a_delegates_call_is_doubted_by_the_rival_of_a_stable_write() {
    let mut history = with_delegate("sync");
    let said = history.run(
        "a: root PutUserPolicy ann new allow:iam:*\nb: delegate PutUserPolicy ann new allow:s3:*",
    );
    assert_eq!(said.matches("done").count(), 2, "{said}");
    let [a, b] = &mut history.replicas;
    let stable = a.identity.state().vector().clone();
    b.identity.apply(a.log.last().unwrap()).unwrap();
    let number = b.identity.state().collected() + 1;
    let barrier = Barrier { number, stable, cut: b.identity.state().vector().clone() };
    assert!(b.identity.collect(&barrier).is_some());
    let said = history.run("a: delegate PutUserPolicy eve in allow:s3:*");
    assert!(said.contains("done"), "{said}");
    history.exchange();
    assert!(history.replicas[0].identity.collect(&barrier).is_some());
    let [a, b] = &history.replicas;
    assert_eq!(a.identity.digest(), b.identity.digest());
}

#[test]
fn what_a_delegate_did_does_not_count_if_the_request_was_rejected_meanwhile() {
    let mut history = History::new();
    history.run(SETUP);
    STAGES[3].iter().for_each(|step| _ = history.run(step));
    // Nothing but the request itself tells any more that the delegate's right rests on it.
    history.run("collect\nopen delegate root@222222222222 GetDelegatedAccessToken key3");
    let said = history.run(
        "b: delegate PutUserPolicy eve in allow:s3:*
        a: root RejectDelegationRequest key3",
    );
    assert_eq!(said.matches("done").count(), 2, "{said}");
    let said = history.run("sync\nmay arn:aws:iam::123456789012:user/eve s3:GetObject *");
    assert!(said.contains("ImplicitDeny"), "{said}");
}
