//! What is forgotten once everybody has it, and what is not.

use crdt::Barrier;
use expect_test::expect;

use crate::history::{History, check_history};

#[test]
fn nothing_is_left_of_what_is_gone() {
    check_history(
        "root CreateUser ann
        collect
        quiet root CreateUser bob
        quiet root CreateGroup g
        quiet root AddUserToGroup g bob
        quiet root PutUserPolicy bob i allow:*
        quiet root CreateAccessKey bob
        quiet root CreatePolicy P allow:s3:*
        quiet root AttachUserPolicy bob P
        collect
        quiet root DetachUserPolicy bob P
        quiet root DeleteUserPolicy bob i
        quiet root RemoveUserFromGroup g bob
        quiet b: root TagUser ann team=x
        quiet b: root UntagUser ann team
        collect
        quiet root DeleteAccessKey bob key1
        quiet root DeleteUser bob
        quiet root DeleteGroup g
        quiet root DeletePolicy P
        collect
        auth key1
        root GetUser bob
        quiet root CreateUser bob
        may arn:aws:iam::123456789012:user/bob s3:GetObject *",
        expect![[r#"
            root CreateUser ann
                CreateUser(User { id: AIDA…, name: UserName("ann"), path: Path("/"), arn: Arn { text: "arn:aws:iam::123456789012:user/ann", colons: [3, 7, 11, 12, 25] }, created: T, password_last_used: None, boundary: None, tags: [] })
            collect
                3 slots
            collect
                19 slots
            collect
                16 slots
            collect
                4 slots
            auth key1
                no
            root GetUser bob
                NoSuchEntity { noun: User, name: "bob" }
            may arn:aws:iam::123456789012:user/bob s3:GetObject *
                ImplicitDeny { layer: Identity }
        "#]],
    );
}

#[test]
fn a_version_of_a_policy_is_never_another() {
    check_history(
        "quiet root CreatePolicy P allow:s3:*
        quiet root CreatePolicyVersion P deny:s3:*
        quiet root DeletePolicyVersion P v2
        collect
        root CreatePolicyVersion P allow:ec2:*",
        expect![[r#"
            collect
                6 slots
            root CreatePolicyVersion P allow:ec2:*
                CreatePolicyVersion(PolicyVersion { id: VersionId("v3"), document: "{\"Version\":\"2012-10-17\",\"Statement\":\n            {\"Effect\":\"Allow\",\"Action\":\"ec2:*\",\"Resource\":\"*\"}}", is_default: false, created: T })
        "#]],
    );
}

#[test]
fn a_contest_outlives_every_barrier() {
    check_history(
        "quiet root CreateUser bob
        quiet root PutUserPolicy bob i allow:s3:*
        quiet sync
        a: root DeleteUserPolicy bob i
        b: root PutUserPolicy bob i deny:s3:*
        collect
        conflicts
        quiet events
        b: root PutUserPolicy bob i allow:s3:*
        collect
        events
        may arn:aws:iam::123456789012:user/bob s3:GetObject *",
        expect![[r#"
            a: root DeleteUserPolicy bob i
                done
            b: root PutUserPolicy bob i deny:s3:*
                done
            collect
                4 slots
            conflicts
                inline_policy: user bob, inline policy `i`
                  node 1, 123456789012:root, DeleteUserPolicy: removed
                  node 2, 123456789012:root, PutUserPolicy: a document of 98 characters
                  withheld: access unless all sides allow it and none denies it
                  2: iam:PutUserPolicy
                  remove: iam:DeleteUserPolicy
            b: root PutUserPolicy bob i allow:s3:*
                done
            collect
                4 slots
            events
                inline_policy Gone
            may arn:aws:iam::123456789012:user/bob s3:GetObject *
                Allow
        "#]],
    );
}

#[test]
fn a_deletion_that_is_contested_is_not_carried_out_by_a_barrier() {
    check_history(
        "quiet root CreateUser bob
        quiet root CreateGroup g
        quiet sync
        quiet a: root DeleteUser bob
        quiet b: root AddUserToGroup g bob
        collect
        root GetUser bob
        root RemoveUserFromGroup g bob
        root DeleteUser bob
        collect
        root GetUser bob",
        expect![[r#"
            collect
                8 slots
            root GetUser bob
                GetUser(User(User { id: AIDA…, name: UserName("bob"), path: Path("/"), arn: Arn { text: "arn:aws:iam::123456789012:user/bob", colons: [3, 7, 11, 12, 25] }, created: T, password_last_used: None, boundary: None, tags: [] }))
            root RemoveUserFromGroup g bob
                done
            root DeleteUser bob
                done
            collect
                4 slots
            root GetUser bob
                NoSuchEntity { noun: User, name: "bob" }
        "#]],
    );
}

#[test]
fn when_a_removal_is_forgotten_makes_no_difference_to_who_is_doubted() {
    for race in [
        // Who gives again what was removed is doubted.
        "quiet a: adm PutUserPolicy bob i allow:ec2:*
        quiet b: root DeleteUserPolicy adm all",
        // Somebody's right rests on it.
        "quiet a: root PutUserPolicy bob i allow:ec2:*
        quiet b: bob TagUser adm team=x",
    ] {
        let mut history = History::new();
        history.run(
            "quiet root CreateUser adm
            quiet root CreateUser bob
            quiet root CreateAccessKey adm
            quiet root CreateAccessKey bob
            quiet root PutUserPolicy adm all allow:iam:*
            quiet root PutUserPolicy bob all allow:iam:*
            quiet root PutUserPolicy bob i allow:s3:*
            quiet root DeleteUserPolicy bob i
            quiet sync",
        );
        let stable = history.replicas[0].identity.state().vector().clone();
        let barrier = Barrier { number: 1, stable: stable.clone(), cut: stable };
        // One comes to it before the race, the other after.
        assert!(history.replicas[0].identity.collect(&barrier).is_some());
        history.run(race);
        history.exchange();
        assert!(history.replicas[1].identity.collect(&barrier).is_some());
        let [a, b] = history.replicas.each_ref().map(|replica| &replica.identity);
        assert_eq!(a.state().digest(), b.state().digest());
        assert_eq!(a.digest(), b.digest(), "{race}");
    }
}

#[test]
fn a_repeated_deletion_may_arrive_before_or_after_the_barrier() {
    for (made, deletion) in [
        ("TagUser bob team=x", "DeleteUser bob"),
        ("CreateAccessKey bob", "DeleteAccessKey bob key1"),
    ] {
        let mut history = History::new();
        history.run(&format!("root CreateUser bob\nroot {made}\ncollect\nroot {deletion}\nsync"));
        let stable = history.replicas[0].identity.state().vector().clone();
        let barrier = Barrier { number: u64::MAX, stable: stable.clone(), cut: stable.clone() };
        assert!(history.replicas[0].identity.collect(&barrier).is_some());
        history.run(&format!("b: root {deletion}"));
        history.exchange();
        assert!(history.replicas[1].identity.collect(&barrier).is_some());
        let [a, b] = history.replicas.each_ref().map(|replica| &replica.identity);
        assert_ne!(*a.state().vector(), stable);
        assert_eq!(a.digest(), b.digest(), "{deletion}");
    }
}

/// Somebody may come who relied on the one and has not heard of the other.
#[test]
fn who_wrote_one_thing_at_once_are_remembered_until_both_are_stable() {
    let mut history = History::new();
    history.run(
        "quiet root CreateUser ann
        quiet root CreateUser bob
        quiet root CreateAccessKey ann
        quiet sync
        quiet a: root PutUserPolicy ann i allow:iam:*
        quiet b: root PutUserPolicy ann i allow:s3:Get*",
    );
    let [a, b] = &mut history.replicas;
    let stable = a.identity.state().vector().clone();
    b.identity.apply(a.log.last().unwrap()).unwrap();
    let barrier = Barrier { number: 1, stable, cut: b.identity.state().vector().clone() };
    assert!(b.identity.collect(&barrier).is_some());
    history.run("quiet a: ann PutUserPolicy bob i allow:s3:*");
    history.exchange();
    assert!(history.replicas[0].identity.collect(&barrier).is_some());
    history.sync();
    let [a, b] = &history.replicas;
    assert_eq!(a.identity.digest(), b.identity.digest());
}

/// A session outlives who assumed the role. What it still writes must not bring back a part of who
/// is gone at some nodes, and not at others.
#[test]
fn who_is_gone_is_forgotten_alike_while_a_session_of_theirs_goes_on() {
    let mut history = History::new();
    history.run(
        "quiet root CreateUser bob
        quiet root CreateUser adm
        quiet root CreateAccessKey adm
        quiet root PutUserPolicy adm admin allow:*
        quiet root CreateRole ops trust:123456789012
        quiet root PutRolePolicy ops admin allow:*
        quiet sync
        quiet open ops adm AssumeRole ops
        quiet a: ops DeleteAccessKey adm key1
        quiet a: ops DeleteUserPolicy adm admin
        quiet a: ops DeleteUser adm",
    );
    let deleted = history.replicas[0].identity.state().vector().clone();
    history.run("quiet a: ops TagUser bob team=x");
    history.exchange();
    let cut = history.replicas[0].identity.state().vector().clone();
    let barrier = Barrier { number: 1, stable: deleted, cut };
    // One comes to it before the session writes again, the other after.
    assert!(history.replicas[1].identity.collect(&barrier).is_some());
    history.run("quiet a: ops TagUser bob team=y");
    assert!(history.replicas[0].identity.collect(&barrier).is_some());
    history.exchange();
    let [a, b] = history.replicas.each_ref().map(|replica| &replica.identity);
    assert_eq!(a.digest(), b.digest());
}

/// The snapshot is of a node that has yet to forget who is gone.
#[test]
fn who_joins_a_state_that_is_a_barrier_behind_doubts_nothing_of_who_is_gone() {
    let mut history = History::new();
    history.run(
        "quiet root CreateUser bob
        quiet root CreateUser adm
        quiet root CreateAccessKey adm
        quiet root PutUserPolicy adm all allow:iam:*
        quiet sync
        quiet a: adm TagUser bob team=x
        quiet b: root DeleteUserPolicy adm all
        quiet collect
        quiet a: root DeleteUser bob",
    );
    history.exchange();
    let all = history.replicas[0].identity.state().vector().clone();
    let barrier = Barrier { number: 1000, stable: all.clone(), cut: all };
    assert!(history.replicas[0].identity.collect(&barrier).is_some());
    history.run("quiet b: root CreateUser eve");
    let [a, b] = &mut history.replicas.each_mut().map(|replica| &mut replica.identity);
    a.join(b.state().clone(), b.keep().to_bytes()).unwrap();
    assert!(b.collect(&barrier).is_some());
    assert_eq!(a.state().digest(), b.state().digest());
    assert_eq!(a.digest(), b.digest());
}

#[test]
fn who_missed_a_barrier_forgets_by_the_next_what_the_others_forgot() {
    let mut history = History::new();
    history.run(
        "quiet root CreateUser bob
        quiet root CreateAccessKey bob
        quiet sync
        quiet a: root DeleteAccessKey bob key1",
    );
    let deleted = history.replicas[0].identity.state().vector().clone();
    // A node's own note, which does not rely on the key.
    history.run("quiet b: root NoteKeyUse key1 iam us-east-1");
    history.exchange();
    let all = history.replicas[0].identity.state().vector().clone();
    let first = Barrier { number: 1, stable: deleted, cut: all.clone() };
    let second = Barrier { number: 2, stable: all.clone(), cut: all };
    let [a, b] = &mut history.replicas.each_mut().map(|replica| &mut replica.identity);
    assert!(a.collect(&first).is_some());
    for identity in [a, b] {
        assert!(identity.collect(&second).is_some());
    }
    let [a, b] = history.replicas.each_ref().map(|replica| &replica.identity);
    assert_eq!(a.digest(), b.digest());
}

#[test]
fn what_is_remembered_grows_with_what_is_written() {
    let mut history = History::new();
    history.run(
        "quiet root CreateUser bob
        quiet root CreateAccessKey bob
        quiet root PutUserPolicy bob all allow:iam:*",
    );
    // Each relies on all that changed its author's rights, which is all of them.
    for number in 0..100 {
        history.run(&format!("quiet bob TagUser bob team=x{number}"));
    }
    let kept = history.replicas[0].kept();
    let pairs: usize = kept.unsettled.iter().map(|transaction| transaction.leads.len()).sum();
    assert!(pairs < 500, "{pairs} pairs of 100 transactions are remembered");
}

#[test]
fn what_was_kept_stays_as_it_was_when_a_doubt_comes() {
    let mut history = History::new();
    history.run(
        "root CreateUser bob
        root CreateAccessKey bob
        root PutUserPolicy bob all allow:iam:*
        sync
        a: bob CreateUser ann",
    );
    let kept = history.replicas[0].identity.keep();
    let bytes = kept.to_bytes();
    history.run("b: root DeleteUserPolicy bob all\nsync");
    assert!(history.replicas[0].kept().unsettled.iter().any(|one| !one.doubters.is_empty()));
    assert_eq!(kept.to_bytes(), bytes);
}
