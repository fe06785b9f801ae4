//! Runs the histories of `testdata/decisions.txt`, each with its right answer.

use super::{
    Subjects,
    decisions::{HEAL, SETTLE},
    nodes::LAGGING,
    plan::Plan,
    run,
    world::World,
};
use crate::history::made_key;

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

/// This shows that each case tests a rule, and that the oracles notice lost revocations.
#[test]
fn each_case_has_a_wrong_answer_at_level_4() {
    let (world, mut noticed, mut passed) = (World::new(), 0, Vec::new());
    for (text, expected) in cases() {
        let mut plan: Plan = text.parse().unwrap();
        plan.setup.push(format!("{LAGGING}4 abc"));
        passed.extend(wrong_answers(&world, &plan, expected).is_empty().then_some(text));
        noticed += usize::from(run(&world, &plan).0.widened > 0);
    }
    assert!(passed.is_empty() && noticed >= 21, "{passed:#?}, {noticed} noticed");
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
