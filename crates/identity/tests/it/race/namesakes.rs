//! A revocation follows the name: stories that delete, replace and bring back one named entity.
//!
//! The serial orders of `serial.rs` bind each call to the entity that it found. This oracle reads a
//! revocation as its caller meant it, by name: **repeating it after the story takes no access
//! away,** unless a caller that had seen it granted access again. An undelete, an undo and `reject`
//! are no such grants.
//!
//! A story has up to four moves by `adm`, each of which its node accepts. `sub` makes one
//! revocation before any move or after the last, at the same node or at one that is cut off.
//!
//! `WRIT_STORIES=N` runs N stories of each subject in a seeded order. `all` runs all.

use std::{collections::BTreeMap, io::Write as _};

use identity::{CheckRequest, Identity, Reply, check};
use model::{Timestamp, UniqueIdKind};
use policy::Verdict;

use super::{
    decisions::{HEAL, SETTLE},
    nodes::{Node, Race},
    plan::{Plan, Rng},
    world::World,
};
use crate::history::{ACCOUNT, BEGIN_SECS};

/// The stories of each subject in a run that asks for no other number.
const STORIES: usize = 120;
const MOVES_MAX: usize = 4;
/// The manual's step after the undelete of a user. It skips a user that was disabled.
const ENABLE: &str = "EnableUser bob";
const GRANTS: [&str; 5] = ["Create", "ScimCreate", "Add", "Attach", "Put"];

/// One principal's access, with the calls that end it and those that bring it back.
struct Subject {
    setup: &'static str,
    /// The names that the principal can have. `eve` gets the external id of `bob`.
    principals: &'static [&'static str],
    revocations: &'static [&'static str],
    moves: &'static [&'static str],
}

const MEMBER: &str =
    "PutGroupPolicy g i allow:s3:*; AddUserToGroup g bob; ScimUpdateUser bob - id:x";
const SUBJECTS: [Subject; 5] = [
    Subject {
        setup: MEMBER,
        principals: &["user/bob"],
        revocations: &[
            "RemoveUserFromGroup g bob",
            "ScimUpdateGroup g - remove:bob",
            "ScimUpdateGroup g - only:ann",
            "ImportUser bob group:h",
            "DeleteGroupPolicy g i",
            "ImportGroup g",
            "PutGroupPolicy g i allow:ec2:*",
            "PutGroupPolicy g no deny:s3:*",
        ],
        moves: &[
            "ScimDeleteGroup g",
            "ScimCreateGroup g add:bob; PutGroupPolicy g i allow:s3:*",
            "ScimCreateGroup k add:bob; PutGroupPolicy k i allow:s3:*; UpdateGroup k g",
            "UpdateGroup g old",
            "Undelete #g; Undelete #g",
        ],
    },
    Subject {
        setup: MEMBER,
        principals: &["user/bob", "user/eve"],
        revocations: &[
            "DisableUser bob",
            "ScimUpdateUser bob - inactive",
            "RemoveUserFromGroup g bob",
            "ImportUser bob",
            "DisableUser eve",
            "RemoveUserFromGroup g eve",
            "PutUserPolicy bob no deny:s3:*",
        ],
        moves: &[
            "ScimDeleteUser bob",
            "ScimCreateUser bob id:x; AddUserToGroup g bob",
            "ScimDeleteUser bob; ScimCreateUser eve id:x; AddUserToGroup g eve",
            "Undelete #bob; EnableUser bob",
        ],
    },
    Subject {
        setup: "PutGroupPolicy g i allow:s3:*; PutGroupPolicy g no denytagged:s3:*; \
            PutGroupPolicy h no deny:s3:*; AddUserToGroup g bob",
        principals: &["user/bob"],
        revocations: &[
            "TagUser bob team=x",
            "AddUserToGroup h bob",
            "PutUserPermissionsBoundary bob D",
            "DisableUser bob",
        ],
        moves: &[
            "ScimDeleteUser bob",
            "UpdateUser bob old",
            "CreateUser bob; AddUserToGroup g bob",
            "Undelete #bob; EnableUser bob",
        ],
    },
    Subject {
        setup: "AttachRolePolicy ops P",
        principals: &["role/ops"],
        revocations: &[
            "DetachRolePolicy ops P",
            "ImportRole ops trusts:bob",
            "CreatePolicyVersion P allow:ec2:* default",
        ],
        moves: &[
            "DetachRolePolicy ops P; DeleteRole ops",
            "CreateRole ops trusts:bob; AttachRolePolicy ops P",
            "DetachRolePolicy ops P; DeletePolicy P",
            "CreatePolicy P allow:s3:*; AttachRolePolicy ops P",
            "Undelete #ops",
            "Undelete #P; Undelete #P",
        ],
    },
    Subject {
        setup: MEMBER,
        principals: &["user/bob"],
        revocations: &[
            "RemoveUserFromGroup g bob",
            "ScimUpdateGroup g - remove:bob",
            "ScimUpdateGroup g - only:ann",
            "ImportUser bob",
        ],
        moves: &["RemoveUserFromGroup g bob", "ImportUser bob", "ImportUser bob group:g undo:adm"],
    },
];

#[test]
fn repeating_a_revocation_by_its_names_takes_no_access_away() {
    let count = std::env::var("WRIT_STORIES").ok();
    let count =
        count.map_or(STORIES, |it| if it == "all" { usize::MAX } else { it.parse().unwrap() });
    let mut world = World::new();
    world.operations_max = 14;
    let (mut total, mut failures) = (0, BTreeMap::<_, Vec<_>>::new());
    for subject in &SUBJECTS {
        let (mut stories, mut rng) = (subject.stories(&world), Rng(0));
        assert!(stories.len() > 50, "{} stories of {:?}", stories.len(), subject.moves);
        stories.sort_by_cached_key(|_| rng.below(u64::MAX));
        for (plan, revocation) in stories.into_iter().take(count) {
            total += 1;
            if subject.is_lost(&world, &plan, revocation) {
                let mut ways = ["Reject", "undo:", "Undelete"].into_iter();
                let way = ways.find(|way| plan.contains(way)).unwrap_or("the merge");
                failures.entry(way).or_default().push(plan);
            }
        }
    }
    let counts = BTreeMap::from_iter(failures.iter().map(|(way, all)| (way, all.len())));
    writeln!(std::io::stderr().lock(), "{total} stories, lost revocations: {counts:?}").unwrap();
    failures.values_mut().for_each(|all| all.sort_by_key(String::len));
    let shortest = Vec::from_iter(failures.values().flat_map(|all| all.iter().take(6)));
    assert!(shortest.is_empty(), "{shortest:#?}");
}

impl Subject {
    /// Returns each plan with its revocation.
    fn stories(&self, world: &World) -> Vec<(String, &'static str)> {
        let (mut stories, mut open) = (Vec::new(), vec![Vec::<&str>::new()]);
        while let Some(earlier) = open.pop() {
            for next in self.moves.iter().filter(|it| earlier.last() != Some(*it)) {
                let moves = [earlier.as_slice(), &[*next]].concat();
                let plan = self.plan(moves.iter().map(|calls| at_b(calls)));
                let race = world.race(&plan.parse().unwrap());
                let accepted = race.operations.iter().filter(|it| !it.is_missed).count();
                if accepted < plan.matches("adm!").count() {
                    continue;
                }
                let is_back = self.is_allowed(world, &race.merged);
                let reject =
                    format!("c DeleteAccessKey adm key2; a {HEAL}; a Reject *; a Reject *");
                let endings = [is_back.then(String::new), (moves.len() < 3).then_some(reject)];
                for ending in endings.iter().flatten() {
                    stories.extend(self.with_revocations(&moves, ending));
                }
                open.extend((moves.len() < MOVES_MAX).then_some(moves));
            }
        }
        stories
    }

    fn with_revocations(&self, moves: &[&str], ending: &str) -> Vec<(String, &'static str)> {
        let mut stories = Vec::new();
        for at in 0..=moves.len() {
            for &revocation in self.revocations {
                // Garbage collection would end the race of the revoked author.
                let settle =
                    if ending.is_empty() { format!("a {SETTLE}") } else { "a<b".to_owned() };
                let inserts = [
                    format!("{settle}; b sub!{revocation}; {settle}"),
                    format!("a<b; a sub!{revocation}"),
                ];
                for insert in inserts {
                    let mut steps = Vec::from_iter(moves.iter().map(|calls| at_b(calls)));
                    steps.insert(at, insert);
                    steps.extend(Some(ending.to_owned()).filter(|it| !it.is_empty()));
                    stories.push((self.plan(steps.into_iter()), revocation));
                }
            }
        }
        stories
    }

    fn plan(&self, steps: impl Iterator<Item = String>) -> String {
        format!("{} | a {SETTLE}; {}", self.setup, Vec::from_iter(steps).join("; "))
    }

    fn is_lost(&self, world: &World, plan: &str, revocation: &str) -> bool {
        let race = run(world, plan.parse().unwrap());
        let Some(at) = race.operations.iter().position(|it| it.text.contains("sub!")) else {
            return false;
        };
        let mut later = race.operations.iter().filter(|it| it.seen >> at & 1 == 1);
        let is_grant = |text: &str| GRANTS.iter().any(|word| text.contains(&format!("!{word}")));
        if later.any(|it| is_grant(&it.text)) || !self.is_allowed(world, &race.merged) {
            return false;
        }
        // A call means the external id of the user that it found, unless it had a choice.
        let own = &race.operations[at];
        let (name, other) =
            if revocation.contains("eve") { ("eve", "bob") } else { ("bob", "eve") };
        let seen = race.operations.iter().enumerate().filter(|(at, _)| own.seen >> at & 1 == 1);
        let mut names = race.names.clone();
        seen.filter(|(_, it)| !it.is_missed).for_each(|(_, it)| it.naming.apply(&mut names));
        let had_choice = names.values().any(|it| it == other);
        let by_id = (!own.is_missed && !had_choice).then(|| revocation.replace(name, other));
        by_id.into_iter().chain([revocation.to_owned()]).any(|call| {
            let mut node = Node { identity: race.merged.clone(), log: Vec::new(), seen: 0 };
            world.operate((0, &mut node), (&[], &[]), &call, 1_000);
            !self.is_allowed(world, &node.identity)
        })
    }

    fn is_allowed(&self, world: &World, identity: &Identity) -> bool {
        self.principals.iter().any(|principal| {
            let request = CheckRequest {
                principal: format!("arn:aws:iam::{ACCOUNT}:{principal}"),
                action: "s3:GetObject".to_owned(),
                resource: "*".to_owned(),
                context: Vec::new(),
            };
            let decided =
                check(identity, &world.accounts, Timestamp::from_secs(BEGIN_SECS), &request);
            decided.is_ok_and(|it| it.verdict == Verdict::Allow)
        })
    }
}

/// Runs a story. Its author enables a user only after an undelete without a warning.
fn run(world: &World, mut plan: Plan) -> Race {
    let race = world.race(&plan);
    let mut steps = race.operations.iter().filter_map(|it| match &it.reply {
        Reply::Undelete(step) if step.id.starts_with(UniqueIdKind::User.prefix()) => Some(step),
        _ => None,
    });
    let may_enable = steps.clone().count() == plan.to_string().matches(ENABLE).count()
        && steps.all(|step| !step.notes.concat().contains("already disabled"));
    if may_enable {
        return race;
    }
    plan.steps.retain(|step| !format!("{step:?}").contains(ENABLE));
    world.race(&plan)
}

fn at_b(calls: &str) -> String {
    Vec::from_iter(calls.split("; ").map(|call| format!("b adm!{call}"))).join("; ")
}
