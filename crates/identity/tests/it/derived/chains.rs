//! Revoking an early link of a chain that leads to a delegate, or that an earlier release began.

use identity::{
    Issue,
    sts::web_identity::{KeySource, VerifiedToken},
};

use super::{must, open_unsigned, with_eve, working};
use crate::{federation::make_role, history::History, web_identity};

const TRADE: &str = "open delegate root@222222222222 GetDelegatedAccessToken key2";

#[test]
fn a_delegate_ends_with_each_role_and_the_subject_behind_its_approver() {
    for (target, works) in
        [("ops", false), ("ops repo:bob", false), ("next", false), ("ops x", true)]
    {
        let mut history = with_approval();
        must(&mut history, &format!("{TRADE}\nroot RevokeRoleSessions {target}"));
        assert_eq!(working(&history, 0, &["delegate"]).len(), usize::from(works), "{target}");
        assert_eq!(history.run(TRADE).contains("opened"), works, "{target}");
    }
}

#[test]
fn a_delegates_write_that_races_the_revocation_of_an_earlier_role_is_doubted() {
    let mut history = with_approval();
    must(&mut history, &format!("{TRADE}\ncollect\nroot RevokeRoleSessions ops"));
    must(&mut history, "b: delegate CreateAccessKey eve\nsync");
    assert_eq!(history.run("auth key3"), "auth key3\n    no\n");
}

#[test]
fn an_approval_gives_no_new_delegate_after_a_role_behind_it_is_deleted() {
    let mut history = with_approval();
    must(&mut history, "root DeleteRolePolicy ops all\nroot DeleteRole ops");
    assert!(history.run(TRADE).contains("ExpiredTradeInToken"));
}

#[test]
fn revoking_a_subject_ends_the_federated_chains_of_earlier_releases() {
    let mut history = with_chain();
    must(&mut history, "open plain eve AssumeRole next");
    for name in ["chained", "plain"] {
        history.opened.get_mut(name).unwrap().session.as_mut().unwrap().authority = None;
    }
    must(&mut history, "open renewed chained AssumeRole next");
    must(&mut history, "root RevokeRoleSessions ops repo:bob\nroot RevokeRoleSessions next x");
    assert_eq!(working(&history, 0, &["chained", "renewed", "plain"]), ["plain"]);
}

#[test]
fn a_delegate_ends_with_a_role_that_an_earlier_release_left_out_of_the_approval() {
    let mut history = with_chain();
    history.opened.get_mut("chained").unwrap().session.as_mut().unwrap().assumers.clear();
    history.as_earlier = Some(|_, _, writes| writes.iter_mut().for_each(omit_authority));
    let mut history = approve(history);
    history.as_earlier = None;
    must(&mut history, TRADE);
    assert_eq!(working(&history, 0, &["delegate"]), ["delegate"]);
    must(&mut history, "root RevokeRoleSessions ops");
    assert!(working(&history, 0, &["delegate"]).is_empty());
    assert!(history.run(TRADE).contains("ExpiredTradeInToken"));
}

/// Below feature level 3, an approval stored no authority.
fn omit_authority(crdt::Write { key, value }: &mut crdt::Write) {
    use wire::Message as _;
    const DELEGATION_DECISION: u16 = 89;
    if model::Key::tag_of(key) == Some(DELEGATION_DECISION) {
        let mut decision = wire::v1::DelegationDecision::decode(value.as_deref().unwrap()).unwrap();
        decision.approval.iter_mut().for_each(|approval| approval.authority.clear());
        *value = Some(decision.encode_to_vec().into());
    }
}

/// The subject `repo:bob` has signed in to `ops`, and then assumed `next` as `chained`.
fn with_chain() -> History {
    let mut history = with_eve();
    let role = make_role("oidc-provider/idp.example.com/a", r#""sts:*""#, "");
    let trust = role.lines().next().unwrap().replace("CreateRole", "UpdateAssumeRolePolicy");
    must(&mut history, &format!("root CreateOpenIDConnectProvider idp.example.com/a web\n{trust}"));
    history.sync();
    let token = VerifiedToken {
        claims: web_identity::claims(r#""repo":"writ""#),
        source: KeySource::Configured,
    };
    let issue = Issue::WebIdentity(Box::new((web_identity::call("ops"), token)));
    open_unsigned(&mut history, "web", issue);
    must(&mut history, "open chained b: web AssumeRole next\ncollect");
    history
}

/// `chained` has approved the request `key2`, and sent its token.
fn with_approval() -> History {
    approve(with_chain())
}

fn approve(mut history: History) -> History {
    let template = "arn:aws:iam::aws:policy/AdministratorAccess to:123456789012 secs:900";
    history.run(&format!("root@222222222222 CreateDelegationRequest setup-1 {template}"));
    for call in ["AssociateDelegationRequest", "AcceptDelegationRequest", "SendDelegationToken"] {
        must(&mut history, &format!("chained {call} key2"));
    }
    history
}
