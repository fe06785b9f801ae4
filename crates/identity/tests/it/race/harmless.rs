//! The second promise: a race that changes no call's authorization costs nothing.

use std::collections::BTreeSet;

use crdt::Write;
use identity::ConflictKind;
use model::{Key, KeyRef};
use wire::{Message as _, v1};

use super::{
    nodes::{Operation, Race},
    plan::{Focus, Plan, Rng, Step},
    run, shrink,
    world::World,
};

const HISTORIES: u64 = 300;
/// The tag of the tombstone with which a directory replaces a group's members.
const MEMBERS_REPLACED: u16 = 163;

/// `old` is the session of the first call, `fac` one with a second factor, and `api` an API key.
const AUTHORS: &[&str] = &["adm!", "sub!", "old!", "old!", "fac!", "api!", ""];
const ISSUES: &[&str] = &["adm!AssumeRole duty", "node!AssumeRoleWithWebIdentity web"];

/// Ordinary work. Each node has names of its own.
const WORK: &[&str] = &[
    "CreateUser u{n}; PutUserPolicy u{n} i allow:s3:*",
    "CreateUser v{n}; CreateAccessKey v{n}",
    "CreateRole r{n} trusts:bob; AttachRolePolicy r{n} P",
    "CreatePolicy Q{n} allow:s3:Get*; AttachUserPolicy bob Q{n}",
    "DeleteUser w{n}; CreateUser w{n}",
    "PutUserPolicy bob i{n} allow:s3:*",
    "CreateGroup g{n}; AddUserToGroup g{n} ann",
    "GrantMembership g bob 500",
];

/// Changes to the authors that leave each of them the permission for all of these calls.
const CHANGES: &[&str] = &[
    "TagUser adm k{n}=v",
    "TagUser sub k{n}=v",
    "TagUser fac k{n}=v",
    "TagRole duty k{n}=v",
    "TagRole web k{n}=v",
    "UpdateRole duty 7200",
    "UpdateAssumeRolePolicy duty trusts:adm",
    "AttachUserPolicy adm P",
    "AttachGroupPolicy admins D",
    "AttachGroupPolicy admins aws/ReadOnlyAccess",
    "AttachRolePolicy duty P",
    "PutRolePolicy web more{n} allow:*",
    "PutUserPolicy adm no{n} deny:s3:*",
    "PutUserPolicy fac admin allow:*",
    "PutRolePolicy duty all allow:*",
    "AddUserToGroup h sub",
    "RemoveUserFromGroup g adm",
    "GrantMembership h adm 2",
    "CreatePolicyVersion A allow:* default",
    "CreatePolicy B{n} allow:*; AttachGroupPolicy admins B{n}; DetachGroupPolicy admins A",
    "PutUserPermissionsBoundary sub aws/AdministratorAccess",
    "UpdateUser adm adm /team/",
    "CreateAccessKey sub",
    "boss!UpdateGuardRail key10 deny:s3:*",
    "boss!AttachGuardRail key10 123456789012",
    "boss!CreateGuardRail rail{n} deny:*",
];

/// Returns the operations, by bit, that the promise covers. `refused` are those that some order
/// refuses. A rival is a concurrent operation, or one of those.
pub(super) fn operations(race: &Race, refused: u64) -> u64 {
    let all: Vec<_> = race.operations.iter().map(|it| (it, items(race, it))).collect();
    let is_harmless = |at: usize| {
        let (own, items) = &all[at];
        let rivals = all.iter().enumerate().filter(|(other_at, (other, _))| {
            let is_ordered = own.seen >> other_at & 1 == 1 || other.seen >> at & 1 == 1;
            *other_at != at && (!is_ordered || refused >> other_at & 1 == 1)
        });
        // Many calls re-assert that an entity exists, which is no write of an item.
        let is_shared = |one: &Write, other: &Write| {
            one.key == other.key && (one.value != other.value || !is_head(&one.key))
        };
        let shares = |its: &[&Write]| items.iter().any(|a| its.iter().any(|b| is_shared(a, b)));
        let mut rivals = rivals.map(|(_, (other, its))| (*other, its));
        let meets = |other| names_item_of(race, own, other) || names_item_of(race, other, own);
        refused >> at & 1 == 0
            && !items.is_empty()
            && !rivals.any(|(other, its)| shares(its) || meets(other))
    };
    (0..all.len()).filter(|at| is_harmless(*at)).map(|at| 1 << at).sum()
}

/// Returns the operations, by bit, with a doubted write to a slot that has or had a value.
pub(super) fn doubted(race: &Race) -> u64 {
    let kept = v1::Doubts::decode(&*race.merged.keep().to_bytes()).unwrap();
    let has_value = |slot: &&v1::PastSlot| {
        slot.gone.iter().any(|gone| gone.value.is_some())
            || race.merged.state().get(&slot.key).iter().any(|side| side.value.is_some())
    };
    let slots = kept.slots.iter().filter(has_value).filter(|slot| is_item(&slot.key));
    let dots = slots.filter(|slot| !is_head(&slot.key)).flat_map(|slot| &slot.doubted);
    let dots: BTreeSet<_> = dots.flat_map(|it| it.dot).map(|dot| (dot.node, dot.seq)).collect();
    let is_doubted = |it: &Operation| dots.contains(&(it.dot.actor.0, it.dot.counter));
    (0..).zip(&race.operations).filter(|(_, it)| is_doubted(it)).map(|(at, _)| 1 << at).sum()
}

/// Returns true if one call removes an item of the other that its node lacked: by name, or by
/// replacing all of an entity's parts or a group's members.
fn names_item_of(race: &Race, remover: &Operation, other: &Operation) -> bool {
    let keys = |it| writes(race, it).map(|write| KeyRef::from_bytes(&write.key).unwrap());
    keys(remover).any(|own| {
        let missed = own.qualifier.strip_prefix("misses ").and_then(|it| it.split(' ').next());
        keys(other).any(|its| {
            missed.is_some()
                && its.qualifier.strip_prefix("unless missed ").and_then(|it| it.split(' ').next())
                    == missed
                || own.qualifier == "replaces" && its.id == own.id
                || own.tag == MEMBERS_REPLACED && its.qualifier == own.id.as_str()
        })
    })
}

pub(super) fn share_an_item(race: &Race, one: &Operation, other: &Operation) -> bool {
    items(race, one)
        .iter()
        .any(|it| !is_head(&it.key) && writes(race, other).any(|own| own.key == it.key))
}

fn writes<'a>(race: &'a Race, operation: &'a Operation) -> impl Iterator<Item = &'a Write> {
    let own = race.logs[0].iter().filter(|transaction| transaction.dot == operation.dot);
    own.flat_map(|transaction| &transaction.writes)
}

fn items<'a>(race: &'a Race, operation: &'a Operation) -> Vec<&'a Write> {
    writes(race, operation).filter(|write| is_item(&write.key)).collect()
}

fn is_item(key: &[u8]) -> bool {
    ConflictKind::of(Key::tag_of(key).unwrap()) != ConflictKind::Unknown
}

fn is_head(key: &[u8]) -> bool {
    ConflictKind::of(Key::tag_of(key).unwrap()) == ConflictKind::Existence
}

/// Only one node makes each change, so that no two write the same item.
fn plan(seed: u64) -> Plan {
    let mut rng = Rng(seed);
    let (focus, first) = (Focus::some(&mut rng), rng.below(3) as usize);
    let steps = vec![Step::Call(0, rng.of(ISSUES).to_owned()), Step::Pull(1, 0), Step::Pull(2, 0)];
    let mut plan = Plan { setup: vec!["AddUserToGroup g adm".to_owned()], steps };
    for _ in 0..4 + rng.below(6) {
        let node = rng.below(3) as usize;
        let (node, calls) = match rng.below(8) {
            0 => {
                plan.steps.push(Step::Pull(node, (node + 1) % 3));
                continue;
            }
            1..4 => (node, rng.of(WORK)),
            _ => {
                let at = rng.below(CHANGES.len() as u64) as usize;
                ((first + at) % 3, CHANGES[at])
            }
        };
        let (by, calls) = (rng.of(AUTHORS), focus.fill(&mut rng, calls));
        for call in calls.replace("{n}", &node.to_string()).split("; ") {
            let by = if call.contains('!') { "" } else { by };
            plan.steps.push(Step::Call(node, format!("{by}{call}")));
        }
    }
    plan
}

/// Doubt only grows while transactions arrive, so no node had a moment of denial either.
#[test]
fn harmless_changes_doubt_no_call() {
    let (world, mut harmless) = (World::new(), 0);
    let asked = std::env::var("WRIT_RACES").map_or(0, |text| text.parse::<u64>().unwrap());
    let histories = (asked / 20).max(HISTORIES);
    for plan in (0..histories).map(plan) {
        let has_cost = |came: &super::Came| came.widened + came.needless_doubts > 0;
        let (came, _) = run(&world, &plan);
        assert!(!has_cost(&came), "{}", shrink(&world, &plan, has_cost));
        harmless += came.harmless;
    }
    assert!(harmless > 3 * histories, "{harmless} calls were harmless");
}
