//! Whole clusters under every fault: a few seeds, of which the program runs thousands.

#[path = "sim/counterexamples.rs"]
mod counterexamples;
#[path = "sim/script.rs"]
mod script;

use sim::{Choice, Counts, Plan, run};

/// Plans that failed once.
const PLANS: &str = include_str!("../plans");

#[test]
fn every_seed_keeps_every_promise() {
    let mut total = Counts::default();
    for seed in 1..=30 {
        let done = run(&Plan::of(seed));
        assert_eq!(done.outcome, Ok(()), "cargo run --release -p sim -- --seed {seed}");
        total += done.counts;
    }
    let Counts { acknowledged, propagated, fenced, .. } = total;
    let Counts { crashes, torn, installed, outdated, .. } = total;
    assert!(acknowledged > 400 && propagated > 75 && fenced > 0, "{total:?}");
    assert!(crashes > 75 && torn > 10, "{total:?}");
    assert!(installed > 30 && outdated > 10, "{total:?}");
    let Counts { joined, removed, barriers, claims, .. } = total;
    assert!(joined > 10 && removed > 3 && barriers > 90 && claims > 300, "{total:?}");
    let Counts { snapshots, trims, joins, mended, .. } = total;
    assert!(snapshots > 200 && trims > 100 && joins > 5 && mended > 5, "{total:?}");
}

#[test]
fn no_choice_for_outages_lets_a_wait_hide_a_node_that_serves() {
    for choice in [Choice::Deadline, Choice::Default, Choice::Static] {
        let mut total = Counts::default();
        let is_exercised = |total: &Counts| total.fenced > 0 && total.removed > 2;
        for seed in 6..=20 {
            if seed > 10 && is_exercised(&total) {
                break;
            }
            let done = run(&Plan::with_choice(seed, choice));
            assert_eq!(done.outcome, Ok(()), "seed {seed} of {choice:?}");
            total += done.counts;
        }
        assert!(is_exercised(&total), "{choice:?}: {total:?}");
    }
}

#[test]
fn what_failed_once_does_not_fail_again() {
    let plans = Plan::all_in(PLANS).expect("each line of the file is a plan");
    assert!(!plans.is_empty());
    for plan in plans {
        assert_eq!(run(&plan).outcome, Ok(()), "{plan}");
    }
}

#[test]
fn only_the_replica_with_a_destroyed_writers_last_writes_leaves() {
    let plan = r#"{
        "seed": 1,
        "setting": {
            "writers": 3, "replicas": 2, "delay_ms": [0, 9], "flush_ms": [1, 9],
            "churn": true, "release": "Newer"
        },
        "steps": [
            [3000, {"Split": {"sides": 12}}],
            [3100, {"Flood": {"at": 2, "calls": 2, "random": 31000}}],
            [3200, {"Flood": {"at": 0, "calls": 2, "random": 32000}}],
            [4000, {"Destroy": {"at": 2}}],
            [7000, "Mend"]
        ]
    }"#;
    let done = run(&plan.parse().unwrap());
    assert_eq!((done.outcome, done.counts.stranded), (Ok(()), 1));
}

#[test]
fn the_inputs_of_a_writer_grow_no_faster_than_its_fleet() {
    let [few, many] = [10, 40].map(|replicas| sim::fleet::measure(replicas, || 0).unwrap());
    assert!(few[0].inputs > 0 && many[0].inputs <= 4 * few[0].inputs, "{few:?} {many:?}");
    assert!(many[1].inputs <= few[1].inputs * 5 / 4, "{few:?} {many:?}");
}

#[test]
fn equal_plans_give_equal_runs() {
    for seed in 1_000..1_005 {
        assert_eq!(run(&Plan::of(seed)), run(&Plan::of(seed)));
    }
    assert_ne!(run(&Plan::of(1_000)).trace, run(&Plan::of(1_001)).trace);
}
