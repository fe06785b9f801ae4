//! The output for a revocation that raced the replacement of its entity.

use identity::{
    Page,
    resolution::cause::{self, Decision},
};

use super::{
    decisions::{HEAL, SETTLE},
    world::World,
};

const SETUP: &str = "AttachRolePolicy ops P; PutUserPolicy bob i allow:s3:*";
const NEW_ROLE: &str = "c adm!DetachRolePolicy ops P; c adm!DeleteRole ops; \
    c adm!CreateRole ops trusts:bob; c adm!AttachRolePolicy ops P";
const NEW_USER: &str = "c adm!UpdateUser bob old; c adm!CreateUser bob";

#[test]
fn a_cause_names_the_revoked_item_and_a_preview_of_keep_warns() {
    let (world, mut wrong) = (World::new(), Vec::new());
    for (call, replacement, item, is_undone) in [
        ("DetachRolePolicy ops P", NEW_ROLE, "role ops, ", true),
        ("PutRolePolicy ops no deny:s3:*", NEW_ROLE, "role ops, ", true),
        ("PutRolePermissionsBoundary ops D", NEW_ROLE, "role ops, ", true),
        ("UpdateAssumeRolePolicy ops trusts:ann", NEW_ROLE, "role ops, ", true),
        ("TagRole ops team=x", NEW_ROLE, "role ops, ", true),
        ("AttachRolePolicy ops A", NEW_ROLE, "role ops, ", false),
        ("PutUserPolicy bob no deny:s3:*", NEW_USER, "user old, ", true),
        ("DisableUser bob", NEW_USER, "user old", false),
    ] {
        for heal in [HEAL, SETTLE] {
            let plan = format!("{SETUP} | a {SETTLE}; a sub!{call}; {replacement}; a {heal}");
            let merged = world.race(&plan.parse().unwrap()).merged;
            let (mut targets, mut undone) = (Vec::new(), Vec::new());
            for listed in merged.conflict_causes(None, &Page::default()).items {
                let id = (world.root.account, listed.id.parse().unwrap());
                let keep = if listed.kind == "doubt" { Decision::Keep } else { Decision::Side(1) };
                let plan = cause::Plan::new(&merged, id, keep, merged.state().vector());
                undone
                    .extend(plan.warnings().undone.into_iter().filter(|_| keep == Decision::Keep));
                targets.extend(listed.changes.into_iter().flat_map(|it| it.targets));
            }
            let action = call.split(' ').next().unwrap();
            if !targets.iter().any(|it| it.starts_with(item))
                || undone.iter().any(|it| it.contains(action)) != is_undone
            {
                wrong.push(format!("{plan}\n  {targets:?}\n  {undone:?}"));
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn an_undelete_names_the_trust_policy_that_a_kept_deletion_overrode() {
    let world = World::new();
    for (side, heal) in [(1, HEAL), (1, SETTLE), (2, HEAL), (2, SETTLE)] {
        let plan = format!(
            " | a sub!UpdateAssumeRolePolicy ops trusts:ann; c adm!DeleteRole ops; a {heal}; \
             a Keep *; a Side{side} *; a {heal}"
        );
        let merged = world.race(&plan.parse().unwrap()).merged;
        if world.find(&merged, "Role", "ops").is_none() {
            let step = &world.undelete_steps(&merged, "role/ops")[0];
            assert!(step.refusal.contains("changed its trust policy"), "{plan}: {step:?}");
        }
    }
}
