//! Races while the feature level rises, and some nodes have not learnt of it.
//!
//! A write has the guarantees of the level at which its node made it. One of level 3 follows no
//! marker, so only a missed removal's tombstones can reach it.

use crdt::Write;
use model::KeyRef;

use super::{LAGGING, Plan, Race, World, assert_none_widens, judge, nodes::Operation, run, seeds};
use crate::doubt_model::is_fact;

/// The level from which writes follow the markers of missed removals.
const MARKED: u32 = 4;

/// Returns the concurrent operations of level 3, by bit, that can have given the item which a
/// missed removal finds with the writes `found`, and which none of its own tombstones reaches.
pub(super) fn unmarked_givers(race: &Race, removal: &Operation, found: &[Write]) -> u64 {
    let written = |operation: &Operation| {
        let own = race.logs[0].iter().find(|it| it.dot == operation.dot);
        own.into_iter().flat_map(|it| &it.writes).filter(|it| !is_fact(&it.key))
    };
    let is_buried = || written(removal).any(|own| found.iter().any(|it| it.key == own.key));
    if !removal.is_missed || removal.level < MARKED || is_buried() {
        return 0;
    }
    let entity = |write: &Write| KeyRef::from_bytes(&write.key).unwrap().id;
    let gives = |other: &Operation| {
        other.naming.given.is_some()
            || written(other).any(|own| found.iter().any(|it| entity(it) == entity(own)))
    };
    let unseen = (0..).zip(&race.operations).filter(|(at, _)| removal.seen >> at & 1 == 0);
    unseen.filter(|(_, it)| it.level < MARKED && gives(it)).map(|(at, _)| 1 << at).sum()
}

#[test]
fn no_race_during_the_rise_of_the_level_widens() {
    let plans = seeds(20, 200).flat_map(|seed| {
        [3, 4].map(|level| {
            let mut plan = Plan::random(!seed);
            plan.setup.push(format!("{LAGGING}{level} {}", ["a", "ab"][seed as usize % 2]));
            plan
        })
    });
    assert_none_widens(&World::new(), plans);
}

/// The oracle excuses only the write of level 3, and only from the markers.
#[test]
fn a_lost_removal_fails_unless_a_write_of_level_3_gave_its_item() {
    let world = World::new();
    let steps = "b CreateRole dev trusts:ann; c DeleteRole dev";
    let plan = format!("{LAGGING}3 ab | {steps}").parse().unwrap();
    assert_eq!(run(&world, &plan).0.widened, 0);
    let mut race = world.race(&plan);
    race.operations[0].level = MARKED;
    assert_eq!(judge(&world, &plan, race).0.widened, 1);

    // Each merge here lacks the removal, as if a node had lost it.
    for steps in [
        "a AttachUserPolicy bob P; c DetachUserPolicy bob P",
        "a TagUser bob team=x; b<a; b CreateRole dev trusts:ann; c DeleteRole dev",
    ] {
        let plan = format!("{LAGGING}3 a | {steps}").parse().unwrap();
        assert_eq!(run(&world, &plan).0.widened, 0, "{plan}");
        let mut race = world.race(&plan);
        let lossy = world.race(&plan.without(plan.len() - 1));
        (race.merged, race.collected) = (lossy.merged, lossy.collected);
        assert!(judge(&world, &plan, race).0.widened > 0, "{plan}");
    }
}
