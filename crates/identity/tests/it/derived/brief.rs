//! Brief issues, which writers make while many transactions are unstable.

use identity::{
    Issue, ValidCaller,
    sts::web_identity::{KeySource, VerifiedToken},
};

use super::{
    EDITS, OF_ROLES, REVOCATIONS, ROLE_REVOCATIONS, ROLE_SESSIONS, conflicts, make_role, must,
    open_unsigned, web_identity, with_eve, working,
};
use crate::history::History;

const REVOKE: &str = "root DeleteGroupPolicy admins all";

#[test]
fn sessions_beyond_the_backlog_add_no_slot_and_no_metadata() {
    let mut history = with_eve();
    let role = make_role("oidc-provider/idp.example.com/a", r#""sts:*""#, "");
    must(&mut history, "root CreateOpenIDConnectProvider idp.example.com/a web");
    must(&mut history, &role.lines().next().unwrap().replace("CreateRole ops", "CreateRole ci"));
    history.run("collect");
    history.replicas[1].identity.set_backlog_max(3);
    let sizes = [1, 2, 3].map(|round| {
        must(&mut history, ROLE_SESSIONS);
        must(&mut history, &format!("open guest b: eve GetFederationToken guest{round} allow:*"));
        let claims = web_identity::claims(&format!(r#""run":"{round}""#));
        let token = VerifiedToken { claims, source: KeySource::Configured };
        let issue = Issue::WebIdentity(Box::new((web_identity::call("ci"), token)));
        open_unsigned(&mut history, "web", issue);
        history.sync();
        assert_eq!(working(&history, 0, &["twice", "guest", "web"]).len(), 3);
        assert_eq!(history.replicas[0].kept().unsettled.len(), 3);
        let identity = &history.replicas[0].identity;
        (identity.state().range(&[]).count(), identity.keep().to_bytes().len())
    });
    assert_eq!(sizes, [sizes[0]; 3]);
}

#[test]
fn a_revocation_ends_the_sessions_that_raced_it_and_spares_the_earlier_ones() {
    for revocation in REVOCATIONS.iter().chain(ROLE_REVOCATIONS) {
        let mut history = with_backlog();
        must(&mut history, "open earlier b: eve AssumeRole ops 7200\nsync");
        must(&mut history, &format!("{revocation}\n{ROLE_SESSIONS}"));
        let is_mark = revocation.contains("Disable") || revocation.contains("Revoke");
        let joined = by_snapshots(&history);
        history.sync();
        let synced = history.clone();
        history.run("collect");
        for (history, node) in [joined, synced, history].iter().flat_map(|it| [(it, 0), (it, 1)]) {
            assert_eq!(working(history, node, &OF_ROLES), [""; 0], "{revocation}");
            assert_eq!(working(history, node, &["earlier"]).is_empty(), is_mark, "{revocation}");
        }
    }
}

#[test]
fn a_snapshot_keeps_a_raced_issue_apart_from_its_neighbours() {
    let mut history = with_backlog();
    must(&mut history, "open first b: eve AssumeRole ops\nsync\nroot TagUser eve a=b");
    must(&mut history, "open raced b: eve AssumeRole ops\nsync\nopen last b: eve AssumeRole ops");
    must(&mut history, &format!("b: {REVOKE}"));
    let joined = by_snapshots(&history);
    for node in 0..2 {
        assert_eq!(working(&joined, node, &["first", "raced", "last"]), ["first", "last"]);
    }
}

#[test]
fn an_unrelated_concurrent_edit_ends_no_session() {
    for edit in EDITS {
        let mut history = with_backlog();
        must(&mut history, &format!("{edit}\n{ROLE_SESSIONS}\ncollect"));
        assert_eq!(working(&history, 0, &OF_ROLES), OF_ROLES, "{edit}");
    }
}

#[test]
fn a_sessions_write_is_doubted_by_a_raced_revocation_and_not_by_an_unrelated_edit() {
    let leaves = "b: root RemoveUserFromGroup admins eve\n";
    for (change, later, is_doubted) in [
        ("root TagUser eve a=b", "", false),
        (REVOKE, "", true),
        ("open other eve AssumeRole ops", leaves, false),
        (REVOKE, leaves, true),
    ] {
        let mut history = with_backlog();
        must(&mut history, &format!("{change}\n{ROLE_SESSIONS}\n{later}b: twice CreateUser new"));
        let joined = by_snapshots(&history);
        history.run("collect");
        let found = [history, joined].map(|it| conflicts(&it) > 0);
        assert_eq!(found, [is_doubted; 2], "{change}; {later}");
    }
}

#[test]
fn a_cached_session_notices_a_raced_revocation() {
    let mut history = with_backlog();
    must(&mut history, &format!("{REVOKE}\n{ROLE_SESSIONS}"));
    let (caller, now) = (history.caller(1, "chained"), history.now());
    let cached = ValidCaller::new(&history.replicas[1].identity, caller, now).unwrap();
    history.sync();
    assert!(!cached.is_current(&history.replicas[1].identity, now));
}

fn with_backlog() -> History {
    let mut history = with_eve();
    history.replicas.iter_mut().for_each(|replica| replica.identity.set_backlog_max(0));
    history
}

/// Returns the history after each node has joined the other's snapshot.
fn by_snapshots(history: &History) -> History {
    let mut joined = history.clone();
    for (to, from) in joined.replicas.iter_mut().zip(history.replicas.iter().rev()) {
        to.identity.join(from.identity.state().clone(), from.identity.keep().to_bytes()).unwrap();
    }
    joined
}
