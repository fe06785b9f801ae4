//! A history gives the same answers and conflicts with and without re-encryptions in it.

use std::sync::Arc;

use crdt::{Barrier, Hlc, NodeId};
use identity::{
    Command, Ctx, Identity, KeyRing, Outcome, Page, RequestContext,
    credentials::reencrypt::{ReencryptSecrets, Scan, scan},
    execute,
};
use model::{AccountId, Entropy, Timestamp};
use wire::transaction::{Meta, Transaction};

use super::{
    HISTORIES,
    answers::Subjects,
    crashes,
    plan::{Plan, Rng, Step},
    world::{BEFORE, World},
};
use crate::history::root;

/// The step in which a node re-encrypts every secret that is ready.
pub(super) const STEP: &str = "ReencryptSecrets";
const KEYS: [(u32, [u8; 32]); 3] = [(1, [9; 32]), (2, [2; 32]), (3, [3; 32])];

/// Calls that write or re-assert a secret, and calls that cast doubt on their authors.
const CALLS: &[&[&str]] = &[
    &[
        "UpdateAccessKey adm key2 Active",
        "UpdateAccessKey adm key2 Active",
        "sub!UpdateAccessKey adm key2 Active",
        "sub!DeleteAccessKey adm key2",
        "adm!PutUserPolicy bob i allow:s3:*",
        "UpdateAccessKey sub key3 Inactive",
    ],
    &[
        "ann!ChangePassword Correct1horse Paper3clip",
        "adm!UpdateLoginProfile ann Battery2staple",
        "UpdateLoginProfile ann - reset",
        "DeleteLoginProfile ann",
        "adm!CreateLoginProfile ann Paper3clip",
        "DeleteAccessKey adm key2",
    ],
    &[
        "UpdateServiceSpecificCredential ann key6 Active",
        "adm!ResetServiceSpecificCredential ann key6",
        "DeleteServiceSpecificCredential ann key6",
        "EnableMFADevice ann phone key9@0 key9@1",
        "adm!DeleteVirtualMFADevice phone",
        "UpdateSAMLProvider idp nokey:key11",
        "UpdateAccessKey adm key2 Inactive",
    ],
];

#[test]
fn reencryption_changes_no_answer_and_no_conflict() {
    let world = world(&KEYS);
    let histories = std::env::var("WRIT_RACES").map_or(HISTORIES, |text| text.parse().unwrap());
    for seed in 0..histories / 2 {
        let mut rng = Rng(seed);
        let mut plan = if seed % 4 == 0 { Plan::random(seed) } else { about_secrets(&mut rng) };
        let plain = world.race(&plan);
        for _ in 0..2 {
            let at = rng.below(plan.steps.len() as u64 / 2) as usize;
            plan.steps.insert(at, Step::Call(rng.below(3) as usize, STEP.to_owned()));
        }
        let (raced, subjects) = (world.race(&plan), Subjects::of(&plain));
        let observe = |identity: &Identity| {
            (subjects.answers(&world, identity, subjects.all()), conflicts(&world, identity))
        };
        let expected = observe(&plain.merged);
        assert_eq!(observe(&raced.merged), expected, "{plan}");
        let restarted = crashes::run(&raced, &mut rng);
        assert!(restarted.iter().all(|node| node.digest() == restarted[0].digest()), "{plan}");

        let mut finished = raced.merged;
        let Scan { left, in_conflict, .. } = finish(&world, &mut finished);
        assert_eq!(observe(&finished).0, expected.0, "{plan}");
        assert_eq!(left, in_conflict, "{plan}");
        assert!(left == 0 || !conflicts(&world, &finished).is_empty(), "{plan}");
    }
}

#[test]
fn doubted_password_history_does_not_block_a_rotation() {
    let world = world(&KEYS);
    let plan = " | a DeleteAccessKey adm key2; c adm!UpdateLoginProfile ann Battery2staple; \
                a<c; a DeleteLoginProfile ann";
    let mut identity = world.race(&plan.parse().unwrap()).merged;
    assert_eq!(finish(&world, &mut identity), Scan::default());
}

#[test]
fn old_key_is_needed_until_every_kind_of_secret_is_reencrypted_and_stable() {
    let mut world = world(&KEYS);
    let plan = " | a UploadServerCertificate site certificate-3.pem certificate-3.key; \
                a EnableOutboundWebIdentityFederation k";
    let race = world.race(&plan.parse().unwrap());
    assert_eq!(race.operations.len(), 2);
    let (subjects, mut identity) = (Subjects::of(&race), race.merged.clone());
    let expected = subjects.answers(&world, &identity, subjects.all());
    let before = scan(&identity, 2, None, usize::MAX);
    assert_eq!(before.left, before.ready.len() as u64 + 2, "two secrets are not stable");
    reencrypt(&world, &mut identity, BEFORE, world.root.account, 2);
    assert_eq!(scan(&identity, 2, None, usize::MAX).left, before.left);

    assert_eq!(finish(&world, &mut identity), Scan::default());
    assert_eq!(subjects.answers(&world, &identity, subjects.all()), expected);
    world.keys = KeyRing::new(KEYS[2..].to_vec(), 3);
    assert!(identity::authenticate_key(&identity, &world.keys, &world.made_keys[0]).is_some());
}

/// Re-encrypts an account's secrets with the data key `id`, and applies the transaction.
pub(super) fn reencrypt(
    world: &World,
    identity: &mut Identity,
    origin: NodeId,
    account: AccountId,
    id: u32,
) -> Option<Arc<Transaction>> {
    let ctx = Ctx {
        now: Timestamp::from_ms(0),
        entropy: &Entropy::new([0; 32]),
        caller: &root(account),
        request: &RequestContext::default(),
        keys: &KeyRing::new(KEYS.to_vec(), id),
        accounts: &world.accounts,
    };
    let slots = scan(identity, id, None, usize::MAX).ready;
    let command = Command::ReencryptSecrets(ReencryptSecrets { slots });
    let Ok(Outcome::Write { writes, .. }) = execute(identity, &ctx, &command) else { panic!() };
    writes.first()?;
    let deps = identity.state().vector().clone();
    let meta = Arc::new(Meta::new(Hlc::default(), ctx.caller.author(), command.action()));
    let transaction = Transaction { dot: deps.inc(origin), deps, meta, writes };
    identity.apply(&transaction).unwrap();
    Some(Arc::new(transaction))
}

fn world(keys: &[(u32, [u8; 32])]) -> World {
    let mut world = World::new();
    world.keys = KeyRing::new(keys.to_vec(), 1);
    world
}

fn about_secrets(rng: &mut Rng) -> Plan {
    let calls = CALLS[rng.below(CALLS.len() as u64) as usize];
    let steps = (0..2 + rng.below(10)).map(|_| {
        let node = rng.below(3) as usize;
        match rng.below(3) {
            0 => Step::Pull(node, (node + 1 + rng.below(2) as usize) % 3),
            _ => Step::Call(node, calls[rng.below(calls.len() as u64) as usize].to_owned()),
        }
    });
    Plan { setup: Vec::new(), steps: steps.collect() }
}

/// Completes a rotation to the last key, as far as conflicts allow.
fn finish(world: &World, identity: &mut Identity) -> Scan {
    for number in 100..102 {
        let all = identity.state().vector().clone();
        identity.collect(&Barrier { number, stable: all.clone(), cut: all }).unwrap();
        for account in world.accounts.0.keys() {
            reencrypt(world, identity, BEFORE, *account, 3);
        }
    }
    scan(identity, 3, None, usize::MAX)
}

fn conflicts(world: &World, identity: &Identity) -> Vec<String> {
    let open = |account: &AccountId| identity.conflicts(*account, &Page::default()).items;
    let open = world.accounts.0.keys().flat_map(open);
    let mut open: Vec<_> = open.map(|one| format!("{} {}", one.entity.id, one.field)).collect();
    open.sort();
    open
}
