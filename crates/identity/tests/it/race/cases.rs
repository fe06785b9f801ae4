//! Runs the histories of `testdata/decisions.txt`, each with its right answer.

use identity::{
    Error, Identity, Page,
    analysis::DecisionPreview,
    resolution::cause::{self, Decision},
    sts::web_identity::bearer::Mapping,
};
use model::{Timestamp, UniqueIdKind};
use policy::analysis::Analyzer;

use super::{
    Subjects,
    decisions::{EXPIRE, HEAL, SETTLE},
    nodes::Node,
    plan::Plan,
    run,
    world::World,
};
use crate::history::{BEGIN_SECS, made_key};

#[test]
fn each_case_has_its_right_answer_if_its_conflicts_outlast_the_bins_30_days() {
    let (world, mut failed) = (World::new(), Vec::new());
    for (text, expected) in cases().filter(|(text, _)| text.contains(HEAL)) {
        let plan = text.replacen(HEAL, EXPIRE, 1).parse().unwrap();
        let wrong = wrong_answers(&world, &plan, expected);
        if !wrong.is_empty() {
            failed.push(format!("{plan}\n  {wrong:?}"));
        }
    }
    assert!(failed.is_empty(), "{}", failed.join("\n"));
}

#[test]
fn each_case_has_its_right_answer_also_after_garbage_collection() {
    let (world, mut failed) = (World::new(), Vec::new());
    for (text, expected) in cases() {
        for text in [text.to_owned(), text.replace(HEAL, SETTLE)] {
            let plan = text.parse().unwrap();
            let (wrong, (came, said)) =
                (wrong_answers(&world, &plan, expected), run(&world, &plan));
            if !wrong.is_empty() || came.widened > 0 {
                failed.push(format!("{plan}\n  {wrong:?} {said}"));
            }
        }
    }
    assert!(failed.is_empty(), "{}", failed.join("\n"));
}

#[test]
fn a_second_undelete_brings_back_the_links_of_a_rejected_one_unless_they_were_revoked() {
    let (world, setup) = (World::new(), "PutGroupPolicy g i allow:s3:*; AddUserToGroup g bob");
    for (call, sign) in [
        ("TagUser ann a=b", '+'),
        ("RemoveUserFromGroup g bob", '-'),
        ("ScimUpdateGroup g - only:ann", '-'),
    ] {
        for heal in [HEAL, SETTLE] {
            let plan = format!(
                "{setup}; ScimDeleteGroup g | b Undelete group/g; b Undelete group/g; b {call}; \
                 a DetachGroupPolicy g P; a {heal}; a Reject *; a Undelete group/g; a Undelete group/g"
            );
            let expected = format!(r#"{sign}May(bob, "s3:GetObject"); -conflicts"#);
            let wrong = wrong_answers(&world, &plan.parse().unwrap(), &expected);
            assert!(wrong.is_empty(), "{plan}: {wrong:?}");
        }
    }
}

#[test]
fn a_preview_shows_that_rejecting_an_undelete_lifts_the_deny_of_the_old_group() {
    let plan = "PutUserPolicy bob i allow:s3:*; AddUserToGroup g bob | b ScimDeleteGroup g; \
        b Undelete group/g; b Undelete group/g; a PutGroupPolicy g no deny:*";
    let world = World::new();
    let (merged, account) = (world.race(&plan.parse().unwrap()).merged, world.root.account);
    let [only] = &merged.conflict_causes(None, &Page::default()).items[..] else {
        panic!("causes")
    };
    let gains = |decision| {
        let id = (account, only.id.parse().unwrap());
        let plan = cause::Plan::new(&merged, id, decision, merged.state().vector());
        let preview = DecisionPreview::read(&plan, (account, Timestamp::from_secs(BEGIN_SECS)));
        let all = preview.answer(&Analyzer::new(), 10).principals;
        all.iter().any(|it| !it.effect.gained.found.is_empty())
    };
    assert_eq!([Decision::Keep, Decision::Reject].map(gains), [false, true]);
}

#[test]
fn a_preview_of_keeping_an_undelete_shows_the_narrower_policy_of_the_old_entity() {
    let plan = "PutUserPolicy bob i allow:s3:* | b ScimDeleteUser bob; b Undelete user/bob; \
        b EnableUser bob; a PutUserPolicy bob i allow:ec2:*";
    let merged = World::new().race(&plan.parse().unwrap()).merged;
    let mut documents = Vec::new();
    for listed in merged.conflict_causes(None, &Page::default()).items {
        let id = (listed.account_id.parse().unwrap(), listed.id.parse().unwrap());
        let plan = cause::Plan::new(&merged, id, Decision::Keep, merged.state().vector());
        documents.extend(plan.items(&Page::default()).items.into_iter().map(|it| it.document));
    }
    let text = format!("{documents:?}");
    assert!(text.contains("ec2:*") && !text.contains("s3:*"), "{text}");
}

#[test]
fn a_deletion_that_arrives_after_reject_withholds_the_key_and_needs_a_second_reject() {
    let world = World::new();
    for heal in [HEAL, SETTLE] {
        for (then, conflicts) in [("", "+conflicts"), ("; a Reject *", "-conflicts")] {
            let plan = format!(
                " | b CreateAccessKey bob; a {SETTLE}; b adm!DeleteAccessKey bob #key; \
                 a DeleteAccessKey adm key2; a<b; b DeleteUser bob; a Reject *; a {heal}{then}"
            );
            let (plan, expected) =
                (plan.parse().unwrap(), format!("-Authenticates(new); {conflicts}"));
            assert_eq!(wrong_answers(&world, &plan, &expected), [""; 0], "{plan}");
            let merged = world.race(&plan).merged;
            let bob = merged.id_of_name(world.root.account, UniqueIdKind::User, "bob");
            assert_eq!(bob.is_some(), then.is_empty(), "{plan}");
        }
    }
}

#[test]
fn a_preview_lists_a_second_caller_of_one_action() {
    let plan = "AddUserToGroup g bob; AddUserToGroup h bob | b ScimDeleteUser bob; \
        b Undelete user/bob; a adm!RemoveUserFromGroup g bob; a sub!RemoveUserFromGroup h bob";
    let merged = World::new().race(&plan.parse().unwrap()).merged;
    let causes = format!("{:?}", merged.conflict_causes(None, &Page::default()).items);
    assert!(causes.contains("user/adm") && causes.contains("user/sub"), "{causes}");
}

#[test]
fn an_undelete_reports_the_changes_that_raced_the_deletion() {
    let world = World::new();
    for (call, note, refusal) in [
        ("DisableUser bob", "already disabled", ""),
        ("TagUser bob team=y", "tag team stays removed", "changed its tag team"),
        ("TagUser bob hold=y", "", "changed its tag hold"),
        ("TagUser bob team=x", "", ""),
    ] {
        for heal in [HEAL, SETTLE] {
            let plan = format!("TagUser bob team=x | b ScimDeleteUser bob; a {call}; a {heal}");
            let merged = world.race(&plan.parse().unwrap()).merged;
            let kept = merged.keep().to_bytes();
            let merged = Identity::restore(merged.state().clone(), kept).unwrap();
            let step = &world.undelete_steps(&merged, "user/bob")[0];
            let has =
                |text: &str, part: &str| text.contains(part) && text.is_empty() == part.is_empty();
            assert!(has(&step.notes.concat(), note) && has(&step.refusal, refusal), "{step:?}");
        }
    }
}

fn cases() -> impl Iterator<Item = (&'static str, &'static str)> {
    include_str!("../../../testdata/decisions.txt").lines().filter_map(|it| it.split_once(" => "))
}

fn wrong_answers<'a>(world: &World, plan: &Plan, expected: &'a str) -> Vec<&'a str> {
    let race = world.race(plan);
    let subjects = Subjects::of(&race);
    let mut allowed = subjects.name(subjects.answers(world, &race.merged, subjects.all()));
    let given = race.operations.iter().filter_map(|it| it.naming.given.clone());
    for (id, name) in race.names.clone().into_iter().chain(given) {
        allowed = allowed.replace(id.as_str(), &name);
    }
    if let Some(id) = race.operations.iter().rev().find_map(|it| made_key(&it.reply)) {
        allowed = allowed.replace(&id, "new");
    }
    allowed.extend(race.has_conflicts().then_some("conflicts"));
    expected.split("; ").filter(|it| allowed.contains(&it[1..]) != it.starts_with('+')).collect()
}

#[test]
fn a_disabling_reaches_the_user_that_lost_the_name() {
    let (world, mut orders) = (World::new(), std::collections::BTreeSet::new());
    // A call's place decides its id, so these give both orders of the two ids.
    for delay in 0..8 {
        let plan = format!(" | {}a CreateUser eve; c CreateUser eve", "b<a; ".repeat(delay));
        let race = world.race(&plan.parse().unwrap());
        let (identity, _) = race.decided().unwrap();
        let ids = Vec::from_iter(race.operations.iter().filter_map(|it| it.naming.made));
        let mut node = Node { identity, log: Vec::new(), seen: 0 };
        world.operate((0, &mut node), (&[], &[]), "DisableUser eve", 1_000).unwrap();
        let is_disabled =
            |id: &_| identity::import::is_disabled(&node.identity, world.root.account, *id);
        assert_eq!(Vec::from_iter(ids.iter().map(is_disabled)), [true, true], "{plan}");
        orders.insert(ids[0] < ids[1]);
    }
    assert_eq!(orders.len(), 2);
}

#[test]
fn an_undelete_is_refused_if_a_later_entity_with_the_name_was_narrowed() {
    let world = World::new();
    let (own, trust) = ("PutRolePolicy ops i allow:s3:*", "UpdateAssumeRolePolicy ops trusts:ann");
    for (call, undo, refusal) in [
        (own, "", ""),
        (trust, "", "the trust policy,"),
        ("PutRolePolicy ops i allow:s3:Get*", "", "the inline policy i,"),
        ("PutRolePolicy ops no deny:s3:*", "a DeleteRolePolicy ops no; ", "the inline policy no,"),
        ("PutRolePolicy ops more allow:ec2:*", "a DeleteRolePolicy ops more; ", ""),
    ] {
        let plan = format!(
            "{own} | a adm!DeleteRolePolicy ops i; a adm!DeleteRole ops; a {SETTLE}; \
             a CreateRole ops trusts:sub; a {own}; a sub!{call}; {undo}a DeleteRolePolicy ops i; \
             a DeleteRole ops"
        );
        let race = world.race(&plan.parse().unwrap());
        let (old, _) = race.names.iter().find(|(_, name)| *name == "ops").unwrap();
        let step = &world.undelete_steps(&race.merged, old.as_str())[0];
        assert!(step.refusal.contains(refusal), "{call}: {step:?}");
        assert_eq!(step.refusal.is_empty(), refusal.is_empty(), "{call}: {step:?}");
    }
}

#[test]
fn an_undelete_reports_that_a_later_user_with_the_external_id_left() {
    let world = World::new();
    for (calls, has_left) in [
        ("a DisableUser eve; a DeleteUser eve", true),
        ("a ScimDeleteUser eve", true),
        ("a DeleteUser eve", false),
    ] {
        let plan = format!(
            "ScimUpdateUser bob - id:x | a adm!ScimDeleteUser bob; a {SETTLE}; \
             a ScimCreateUser eve id:x; {calls}; a {SETTLE}"
        );
        let merged = world.race(&plan.parse().unwrap()).merged;
        let step = &world.undelete_steps(&merged, "user/bob")[0];
        assert_eq!(step.notes.concat().contains("already disabled"), has_left, "{step:?}");
        assert_eq!(step.refusal, "");
    }
}

#[test]
fn an_undelete_returns_a_deny_whose_removal_was_rejected_an_hour_earlier() {
    let world = World::new();
    // Each step takes a second.
    let plan = format!(
        "PutUserPolicy bob i allow:s3:*; PutUserPolicy bob no deny:s3:Get* | a DisableUser adm; \
         c adm!DeleteUserPolicy bob no; {}c ScimDeleteUser bob; a {HEAL}; a Reject *; \
         a Undelete user/bob; a EnableUser bob",
        "b<a; ".repeat(3_600)
    );
    let expected = r#"-May(bob, "s3:GetObject"); +May(bob, "s3:PutObject")"#;
    assert_eq!(wrong_answers(&world, &plan.parse().unwrap(), expected), [""; 0]);
}

#[test]
fn an_undelete_is_refused_for_a_user_that_a_role_of_another_account_denies() {
    let world = World::new();
    let trust = r#"{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"sts:AssumeRole","Principal":{"AWS":"123456789012"}},{"Effect":"Deny","Action":"sts:AssumeRole","Principal":{"AWS":"arn:aws:iam::123456789012:user/bob"}}]}"#;
    let plan = format!("boss!CreateRole far {trust} | a ScimDeleteUser bob; a {SETTLE}");
    let merged = world.race(&plan.parse().unwrap()).merged;
    let step = &world.undelete_steps(&merged, "user/bob")[0];
    assert!(step.refusal.contains("a trust policy of account 999999999999"), "{step:?}");
}

#[test]
fn a_token_from_before_a_deletion_is_refused_if_the_first_provider_is_concurrent() {
    let (world, mapping) = (World::new(), Mapping::ExternalId("name".to_owned()));
    let plan = "DeleteOpenIDConnectProvider idp; ScimUpdateUser bob - id:y | \
        a CreateOpenIDConnectProvider idp web thumb:1; c ScimDeleteUser bob";
    let merged = world.race(&plan.parse().unwrap()).merged;
    let bearer = world.bearer_since(&merged, &mapping, "y", BEGIN_SECS);
    assert!(matches!(bearer, Err(Error::AccessDenied { .. })), "{bearer:?}");
}
