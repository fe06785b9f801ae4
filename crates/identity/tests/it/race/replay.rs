//! Runs histories without their serial orders, which still compares each with the model of doubt.
//!
//! `WRIT_REPLAYS=N` sets the number of seeds. The test prints one hash of all transactions, digests,
//! snapshots and conflicts. A change that alters no stored byte leaves that hash as it is.
//! `WRIT_REPLAYS_LEVEL=5` runs the nodes by the rules of that feature level.

use std::io::Write as _;

use identity::Page;
use twox_hash::XxHash3_128;

use super::{known, lagging, plan::Plan, plan_of, world::World};

/// One node doubts a rename twice, the second time by a missed removal. Random plans rarely do.
const TWO_CAUSES: &str = " | a AttachUserPolicy ann A; a ann!UpdateUser adm eve; \
    a adm!CreateUser dan; c PutUserPolicy ann no deny:iam:*; c DetachUserPolicy ann A";

#[test]
fn the_nodes_doubt_the_same_writes_as_the_model() {
    let seeds = std::env::var("WRIT_REPLAYS").map_or(100, |text| text.parse::<u64>().unwrap());
    let rising = (0..seeds / 10).map(|seed| lagging(Plan::random(!seed), "ab"));
    let plans = known().chain(rising).chain((0..seeds).map(|it| plan_of(it, None).1));
    let (mut world, mut hash, mut count, mut with_doubt) = (World::new(), 0, 0, 0);
    if let Ok(level) = std::env::var("WRIT_REPLAYS_LEVEL") {
        world.base.set_feature_level(level.parse().unwrap());
    }
    let plans = plans.chain([TWO_CAUSES.parse().unwrap()]);
    for plan in plans {
        let race = world.race(&plan);
        let (merged, mut bytes) = (&race.merged, race.merged.keep().to_bytes());
        let conflicts = merged.conflicts(world.root.account, &Page::default());
        let digests = [merged.digest(), race.collected.digest()];
        write!(bytes, "{hash} {digests:?} {conflicts:?}").unwrap();
        for write in race.logs[0].iter().flat_map(|transaction| &transaction.writes) {
            bytes.extend([&*write.key, write.value.as_deref().unwrap_or(b"-")].concat());
        }
        (hash, count) = (XxHash3_128::oneshot(&bytes), count + 1);
        with_doubt += u64::from(merged.digest() != merged.state().digest().total());
        if count % 1_000 == 0 {
            writeln!(std::io::stderr().lock(), "{count} replays: {hash:032x}").unwrap();
        }
    }
    writeln!(std::io::stderr().lock(), "{count} replays, {with_doubt} with doubts: {hash:032x}")
        .unwrap();
    assert!(with_doubt > count / 20, "the histories hardly race");
}
