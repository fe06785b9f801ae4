//! Races between a grant, a missed removal of it, and changes of the remover's authority.
//!
//! The removal counts if any order allows it after the grant. That takes four particular calls,
//! which other plans rarely have.

use crdt::Barrier;
use identity::Identity;

use super::{
    World,
    plan::{Plan, Rng, Step},
    run, run_and_decide, seeds,
};

/// Each caller, with pairs of calls that take its authority and give it back.
const CALLERS: &[(&str, &[[&str; 2]])] = &[
    (
        "adm",
        &[
            ["DisableUser adm", "EnableUser adm"],
            ["UpdateAccessKey adm key2 Inactive", "UpdateAccessKey adm key2 Active"],
            ["DeleteUserPolicy adm admin", "PutUserPolicy adm other allow:*"],
            ["PutUserPolicy adm admin allow:s3:*", "PutUserPolicy adm admin allow:iam:*"],
            ["DeleteUserPolicy adm admin", "GrantMembership admins adm 5000"],
            ["PutUserPolicy adm no deny:iam:*", "DeleteUserPolicy adm no"],
            ["AttachUserPolicy adm N", "DetachUserPolicy adm N"],
            ["AttachUserPolicy adm N", "DeletePolicy N"],
            ["AddUserToGroup h adm", "ScimDeleteGroup h"],
            ["PutUserPermissionsBoundary adm P", "DeleteUserPermissionsBoundary adm"],
            ["PutUserPermissionsBoundary adm P", "PutUserPermissionsBoundary adm A"],
            ["boss!AttachGuardRail key10 123456789012", "boss!DetachGuardRail key10 123456789012"],
            ["boss!AttachGuardRail key10 r-ntcs", "boss!UpdateGuardRail key10 deny:s3:Put*"],
        ],
    ),
    (
        "sub",
        &[
            ["RemoveUserFromGroup admins sub", "AddUserToGroup admins sub"],
            ["DetachGroupPolicy admins A", "AttachUserPolicy sub aws/AdministratorAccess"],
            ["ImportPolicy A doc:allow:iam:Get*", "ImportPolicy A doc:allow:*"],
            ["ScimDeleteGroup admins", "AttachUserPolicy sub A"],
        ],
    ),
    (
        "api",
        &[
            [
                "UpdateServiceSpecificCredential adm key15 Inactive",
                "UpdateServiceSpecificCredential adm key15 Active",
            ],
            ["ScimUpdateUser adm - inactive", "ScimUpdateUser adm - active"],
        ],
    ),
    (
        "duty",
        &[
            ["DeleteRolePolicy duty all", "PutRolePolicy duty all allow:iam:*"],
            ["RevokeRoleSessions duty", "TagRole duty team=x"],
        ],
    ),
    (
        "lim",
        &[
            ["DeleteUserPolicy lim any", "TagUser eve team=x"],
            ["DeleteUserPolicy lim any", "TagRole dev team=x"],
            ["DeleteUserPolicy lim any", "UpdateUser eve eve /team/"],
            ["TagUser eve team=y", "UntagUser eve team"],
        ],
    ),
];

const SETUP: &[&str] = &[
    "CreatePolicy N deny:iam:*",
    "PutGroupPolicy h no deny:iam:*",
    "boss!UpdateGuardRail key10 deny:iam:Delete*",
    "PutUserPolicy lim any allow:iam:*",
];

/// The calls that give an item, and the call that removes it.
const ITEMS: &[[&str; 2]] = &[
    ["CreateRole dev trusts:ann", "DeleteRole dev"],
    ["CreateUser eve; PutUserPolicy eve i allow:s3:*", "DeleteUserPolicy eve i"],
    ["CreateUser eve; AttachUserPolicy eve P", "DetachUserPolicy eve P"],
    ["ImportNewUser eve policy:P team=y", "DisableUser eve"],
    ["CreateUser eve; AddUserToGroup admins eve", "RemoveUserFromGroup admins eve"],
    ["CreateAccessKey bob", "DeleteAccessKey bob #key"],
];

/// Nodes `a` and `b` make the changes and give the item. Node `c` removes it.
pub(super) fn plan(seed: u64) -> Plan {
    let mut rng = Rng(seed);
    let (caller, switches) = CALLERS[rng.below(8).saturating_sub(3) as usize];
    let [gives, removes] = ITEMS[rng.below(ITEMS.len() as u64) as usize];
    let chosen = [(); 2].map(|()| switches[rng.below(switches.len() as u64) as usize]);
    let change = |rng: &mut Rng, usual: usize| {
        let node = usize::from(rng.below(3) == 0);
        let call = chosen[usize::from(rng.below(4) == 0)][usual ^ usize::from(rng.below(5) == 0)];
        // Another node can revoke `fac`, and so doubt this change.
        let by = if call.contains('!') { "" } else { rng.of(&["", "", "", "fac!"]) };
        match rng.below(12) {
            0 | 1 => Step::Pull(node, 1 - node),
            2 => Step::Call(node, "DeleteUserPolicy fac admin".to_owned()),
            _ => Step::Call(node, format!("{by}{call}")),
        }
    };
    let mut steps = Vec::from_iter((0..1 + rng.below(3)).map(|_| change(&mut rng, 0)));
    steps.extend((rng.below(3) == 0).then_some(Step::Pull(0, 1)));
    steps.extend(gives.split("; ").map(|call| Step::Call(0, call.to_owned())));
    let given = steps.len();
    steps.extend((0..rng.below(4)).map(|_| change(&mut rng, 1)));
    let at = given + rng.below((steps.len() - given + 1) as u64) as usize;
    steps.insert(at, Step::Call(2, format!("{caller}!{removes}")));
    for _ in 0..rng.below(3) {
        let at = rng.below(steps.len() as u64 + 1) as usize;
        let (to, from) = [(0, 2), (1, 0), (1, 2), (2, 1)][rng.below(4) as usize];
        steps.insert(at, Step::Pull(to, from));
    }
    Plan { setup: SETUP.iter().map(|call| (*call).to_owned()).collect(), steps }
}

#[test]
fn no_race_with_the_return_of_a_removers_authority_widens() {
    let world = World::new();
    let plans = seeds(10, 300).map(|seed| run_and_decide(&world, plan(seed), seed));
    super::assert_none_widens(&world, plans.filter(|it| it.0.widened > 0).map(|it| it.1));
}

/// Returns true if the history leaves a conflict.
fn is_withheld(world: &World, steps: &str) -> bool {
    let plan = format!("{} | {steps}", SETUP.join("; ")).parse().unwrap();
    assert_eq!(run(world, &plan).0.widened, 0, "{plan}");
    world.race(&plan).has_conflicts()
}

#[test]
fn a_revoked_callers_removal_counts_only_if_a_concurrent_call_restores_the_caller() {
    let world = World::new();
    let (gives, removal) = ("a CreateRole dev trusts:ann", "DeleteRole dev");
    for (caller, switches) in &CALLERS[..3] {
        // A deleted group's links remain, and an attached policy cannot be deleted.
        let is_plain = |[takes, gives]: &&[&str; 2]| {
            *takes != "ScimDeleteGroup admins" && *gives != "DeletePolicy N"
        };
        for [takes, restores] in switches.iter().filter(is_plain) {
            let race = format!("a {takes}; {gives}; c {caller}!{removal}");
            for (rest, expected) in [
                ("a TagUser adm other=x; a PutUserPolicy sub more allow:s3:*".to_owned(), false),
                (format!("a<c; a {restores}"), false),
                (format!("a {restores}"), true),
                (format!("b<a; b {restores}"), true),
            ] {
                let steps = format!("{race}; {rest}");
                assert_eq!(is_withheld(&world, &steps), expected, "{steps}");
            }
        }
    }
}

#[test]
fn a_limited_callers_removal_counts_only_if_a_concurrent_call_moves_the_entity_into_its_reach() {
    let world = World::new();
    let race = "a DeleteUserPolicy lim any; a CreateUser eve; c lim!DeleteUser eve";
    for (change, expected) in [
        ("TagUser eve team=x", true),
        ("TagUser eve other=x", false),
        ("UpdateUser eve eve /team/", true),
        ("UpdateUser eve eve /vault/", false),
    ] {
        assert_eq!(is_withheld(&world, &format!("{race}; a {change}")), expected, "{change}");
    }
}

#[test]
fn a_restoring_call_counts_although_every_writer_had_the_grant_before_it() {
    let plan = " | a DisableUser adm; a CreateRole dev trusts:ann; a EnableUser adm; \
                c adm!DeleteRole dev";
    let race = World::new().race(&plan.parse().unwrap());
    let [disabling, grant, enabling, removal] = &race.logs[0][..] else { panic!("four calls") };
    let mut node = race.before.clone();
    for transaction in [disabling, grant, removal] {
        node.apply(transaction).unwrap();
    }
    let (stable, cut) = (enabling.deps.clone(), node.state().vector().clone());
    node.collect(&Barrier { stable, cut, ..race.barrier.clone() }).unwrap();
    let restarted = Identity::restore(node.state().clone(), node.keep().to_bytes()).unwrap();
    for mut node in [node, restarted] {
        assert_eq!(node.conflict_counts().values().sum::<u64>(), 0);
        node.apply(enabling).unwrap();
        assert!(race.has_conflicts() && node.conflict_counts() == race.merged.conflict_counts());
    }
}
