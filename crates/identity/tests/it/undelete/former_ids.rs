//! Policies that restrict an entity by the id that it had before its deletion.

use identity::{Ctx, Outcome};
use model::{Entropy, UniqueIdKind};

use super::{ALL, BACK, access, after, preview, run};
use crate::{
    generated::grammar::spell,
    history::{ACCOUNT, History},
    parse::name,
};

const DELETE_ROLE: &str = "tf DeleteRole r";
const DENY_BOB: &str = "@Deny,group:*,*,StringEquals,aws:userid,BOB";
const BLOCKED: &str = "@Deny,a:*,*,StringEquals,a:Blocked,${aws:userid}";

#[test]
fn an_entity_stays_deleted_while_a_policy_restricts_its_id() {
    let (user, group) = (("tf Deprovision bob", "user/bob"), ("tf Deprovision g", "group/g"));
    let role = (DELETE_ROLE, "role/r");
    for (call, (deletion, entity), policy) in [
        (format!("root PutGroupPolicy g j {DENY_BOB}").as_str(), user, "inline policy j of arn:"),
        (&format!("root CreatePolicyVersion P {DENY_BOB}"), user, "version v2 of arn:"),
        (&format!("root PutUserPolicy bob j {DENY_BOB}"), user, "inline policy j of arn:"),
        (&format!("root CreateGuardRail no {DENY_BOB}"), user, "the service control policy p-"),
        ("root CreatePolicy Q @Allow,*,*,StringNotEqualsIgnoreCase,aws:userid,BOB", user, "/Q"),
        ("root CreatePolicy Q @Deny,*,*,StringLike,aws:userid,START*", user, "/Q"),
        ("root CreatePolicy Q @Deny,*,*,StringLike,aws:userid,ROLE:*", role, "/Q"),
        (&format!("root PutGroupPolicy g j {BLOCKED}"), user, "inline policy j of arn:"),
        (&format!("root PutUserPolicy bob j {BLOCKED}"), user, "inline policy j of arn:"),
        (&format!("root CreatePolicy Q {BLOCKED}; root AttachGroupPolicy g Q"), user, "/Q"),
        ("root CreateRole t @Deny,sts:AssumeRole,=BOB", user, "trust policy of arn:"),
        ("root@222222222222 CreateRole t @Deny,sts:AssumeRole,=ROLE", role, "account 2222"),
        ("root@222222222222 CreateRole t @Deny,sts:AssumeRole,=%user/bob", user, "account 2222"),
        (
            "root PutUserPolicy sec j @Deny,a:*,*,ForAnyValue:StringEquals,writ:PrincipalGroupIds,TEAM",
            group,
            "user/sec",
        ),
    ] {
        let history = with(&format!("{call}; {deletion}"));
        let refusal = refusal(&history, entity);
        assert!(refusal.contains(policy) && refusal.contains("unique id"), "{call}: {refusal}");
        let History { request, keys, accounts, replicas, .. } = &history;
        let (caller, entropy) = (&history.caller(0, "tf"), &Entropy::new([0; 32]));
        let ctx = Ctx { now: history.now(), entropy, caller, request, keys, accounts };
        let command = super::command(&preview(&history, caller, entity)[0], false);
        let outcome = identity::execute(&replicas[0].identity, &ctx, &command).unwrap();
        assert!(matches!(outcome, Outcome::Write { writes, .. } if writes.is_empty()), "{call}");
    }
}

#[test]
fn a_policy_that_the_new_id_cannot_escape_refuses_nothing() {
    for call in [
        "root PutGroupPolicy g j @Allow,a:*,*,StringEquals,aws:userid,BOB",
        "root PutGroupPolicy g j @Deny,a:*,*,StringNotEquals,aws:userid,BOB",
        "root PutGroupPolicy g j @Deny,a:*,*,StringLike,aws:userid,AIDA*",
        "root PutGroupPolicy g j @Deny,a:*,*,StringLike,aws:userid,ROLE:*",
        "root PutGroupPolicy g j @Allow,a:*,arn:aws:a:::${aws:userid}",
        &format!("root PutUserPolicy sec j {BLOCKED}"),
        &format!("root PutUserPolicy sec j {DENY_BOB}"),
        &format!("root@222222222222 CreatePolicy Q {DENY_BOB}"),
    ] {
        let mut history = with(&format!("{call}; tf Deprovision bob; {BACK}"));
        assert_eq!(access(&mut history), ALL, "{call}");
    }
}

#[test]
fn the_entity_comes_back_once_the_policy_is_edited_and_not_by_force() {
    let mut history = with(&format!("root PutGroupPolicy g j {DENY_BOB}; tf Deprovision bob"));
    assert!(refusal(&history, "user/bob force").contains("edit that policy first"));
    run(&mut history, &format!("root PutGroupPolicy g j deny:group:*; {BACK}"));
    assert_eq!(access(&mut history), "attached inline");
}

#[test]
fn a_deleted_policy_and_the_id_that_it_restricts_do_not_both_come_back() {
    let mut history =
        with(&format!("root PutGroupPolicy g j {DENY_BOB}; tf Deprovision bob; tf Deprovision g"));
    let steps = preview(&history, &history.caller(0, "tf"), "user/bob group/g");
    assert!(steps[0].refusal.is_empty() && steps[1].refusal.contains("policy j"), "{steps:?}");
    run(&mut history, "tf Undelete user/bob force");
    assert!(refusal(&history, "group/g").contains("unique id"));
    assert!(run(&mut history, "tf Undelete group/g force").contains("unique id"));
    assert_eq!(refusal(&history, "group/g"), "");
}

/// Runs steps whose documents name the ids of `bob`, of the role `r` and of the group `g`.
fn with(steps: &str) -> History {
    let mut history = after("root CreateRole r trust:123456789012");
    let group = super::subject(&mut history, "g").id.to_string();
    let id = |kind, entity| history.find(0, name(ACCOUNT), kind, entity).to_string();
    let user = id(UniqueIdKind::User, "bob");
    let steps = (steps.replace("BOB", &user).replace("START", &user[..12]))
        .replace("ROLE", &id(UniqueIdKind::Role, "r"))
        .replace("TEAM", &group);
    let said = run(&mut history, &Vec::from_iter(steps.split("; ").map(spelled)).join(";"));
    assert!(!said.contains("Malformed") && !said.contains("AccessDenied"), "{said}");
    history
}

fn spelled(step: &str) -> String {
    Vec::from_iter(step.split(' ').map(spell)).join(" ")
}

fn refusal(history: &History, entity: &str) -> String {
    let steps = preview(history, &history.caller(0, "tf"), entity);
    steps.into_iter().map(|step| step.refusal).collect()
}
