//! A writer whose clock is wrong prunes records early, and no credential returns.

use model::UniqueIdKind;

use super::{OF_ROLES, ROLE_SESSIONS, must, with_eve, working};
use crate::history::{ACCOUNT, History};

const FORTY_DAYS: i64 = 40 * 86_400;

#[test]
fn a_users_mark_outlasts_a_clock_that_is_ahead_or_behind() {
    for (at_mark, at_pruning) in [(0, FORTY_DAYS), (-FORTY_DAYS, 0)] {
        let mut history = with_eve();
        let similar = user_like_eve(&mut history);
        must(&mut history, &format!("{ROLE_SESSIONS}\nsync"));
        with_clock(&mut history, at_mark, "root DisableUser eve\nroot EnableUser eve");
        must(&mut history, "open fresh eve AssumeRole ops");
        with_clock(&mut history, at_pruning, &format!("root DisableUser {similar}\ncollect"));
        assert_eq!(slots(&history, 161), 1, "eve's mark is pruned");
        assert_eq!(working(&history, 1, &["role", "twice", "fresh"]), ["fresh"]);
    }
}

#[test]
fn a_roles_mark_outlasts_concurrent_prunings() {
    let mut history = with_eve();
    must(&mut history, &format!("{ROLE_SESSIONS}\nsync\nroot RevokeRoleSessions ops\nsync"));
    let others = "root RevokeRoleSessions ops ann\nb: root RevokeRoleSessions ops bob\ncollect";
    with_clock(&mut history, FORTY_DAYS, others);
    assert_eq!((slots(&history, 211), super::conflicts(&history)), (2, 0));
    assert_eq!(working(&history, 1, &OF_ROLES), [""; 0]);
}

#[test]
fn a_doubted_issue_outlasts_a_clock_that_is_ahead() {
    let mut history = with_eve();
    must(&mut history, "open other eve AssumeRole next\nsync");
    must(&mut history, "root UpdateAssumeRolePolicy ops trust:222222222222");
    must(&mut history, "open raced b: eve AssumeRole ops\ncollect");
    with_clock(&mut history, FORTY_DAYS, "open late eve AssumeRole next\ncollect");
    assert_eq!(slots(&history, 210), 0, "the tombstone is pruned");
    assert_eq!(working(&history, 1, &["raced", "other"]), ["other"]);
}

fn with_clock(history: &mut History, error_secs: i64, steps: &str) {
    history.clock_error_secs = error_secs;
    must(history, steps);
    history.clock_error_secs = 0;
}

fn slots(history: &History, tag: u16) -> usize {
    let all = history.replicas[1].identity.state().range(&[]);
    all.filter(|(key, _)| model::Key::tag_of(key) == Some(tag)).count()
}

/// Creates a user whose mark has the same scope as eve's.
fn user_like_eve(history: &mut History) -> &'static str {
    let scope = |history: &History, name| {
        history.find(0, ACCOUNT.parse().unwrap(), UniqueIdKind::User, name).as_str()[..5].to_owned()
    };
    loop {
        let mut tried = history.clone();
        must(&mut tried, "root CreateUser similar");
        if scope(&tried, "similar") == scope(&tried, "eve") {
            *history = tried;
            return "similar";
        }
        history.skip(1);
    }
}
