//! No race widens access (DESIGN §4): what a merge allows, every order of its operations allows.
//!
//! Random histories of three nodes, run by the commands themselves, are merged, and
//! [`identity::check`] answers for each principal and action, `authenticate_key` for each key,
//! `AssumeRole` for each user and role, and so on (`answers.rs`). `serial.rs` then runs the same
//! operations on one node in every order that respects what each had seen.
//!
//! Each history's doubts must also be those of the specification in `doubt_model.rs`.
//!
//! A call acts on the entity and the policy version that it named at its node, whatever an order
//! calls them (`words.rs`). An order in which the caller lacks permission refuses the call.
//! `serial.rs` excludes a few orders, and `docs/administer/conflicts.md` gives the reasons.
//!
//! Half of the plans draw from all calls (`plan.rs`), and half concentrate on one feature
//! (`themes.rs`). `coverage.rs` fails for an action that is in no plan and has no exemption.
//!
//! Calls also issue sessions, which later calls use at any node (`held.rs`). The merge may allow a
//! session only what it has in every order. In an order that refuses or shortens the issue, the
//! session has only what its holder could obtain again.
//!
//! A history with conflicts runs again with an administrator's decisions (`decisions.rs`), which
//! must lose no revocation (`revocations.rs`). `pairs.rs` enumerates the short histories.
//! `namesakes.rs` checks the revocations by name, for entities that are replaced or come back.
//!
//! The other side is the cost of a race. A *needless denial* is a question that the merge refuses
//! and every order allows. A *needless doubt* is a doubted call that every order accepts, and whose
//! items no rival wrote (`harmless.rs`).
//!
//! `WRIT_RACES=N` runs the histories of N seeds, from `WRIT_RACES_FROM` on. `WRIT_RACES_THEME` selects
//! one theme. A failing history is made small and printed as a line for `testdata/races.txt`,
//! whose histories run first. `WRIT_RACES_SHOW=denials` or `doubts` prints the needless ones too.
//! `WRIT_RACES_PART=THEME,...` repeats only those themes' seeds of a run.

mod answers;
mod cases;
mod closed;
mod coverage;
mod crashes;
mod crowds;
mod decisions;
pub(crate) mod directory;
mod earlier_levels;
mod harmless;
mod held;
mod import;
mod instances;
mod kept;
mod namesakes;
mod nodes;
mod outage;
mod pairs;
pub(crate) mod plan;
mod reencryption;
mod replaced;
mod replay;
mod restored;
mod revocations;
mod rules;
mod self_service;
mod serial;
pub(crate) mod sessions;
mod themes;
mod undelete;
mod words;
mod world;

use std::{
    collections::{BTreeMap, BTreeSet},
    io::Write as _,
    ops::Range,
    sync::atomic::{AtomicU64, Ordering},
};

use answers::Subjects;
use expect_test::expect;
use identity::Identity;
use nodes::{Holders, LAGGING, Race};
use plan::{Plan, Rng};
use serial::Orders;
use themes::THEMES;
use world::World;

const KNOWN: &str = include_str!("../../testdata/races.txt");
/// The name of the plans that draw from all calls.
const GENERAL: &str = "general";
/// Histories of a run that asks for no other number.
const HISTORIES: u64 = 500;
/// Random histories that other rules are tried on.
const RULED: u64 = 8_000;
/// How often each of those whose nodes crash is run, besides once.
const CRASHES: usize = 4;
/// Failures that one thread makes small.
const FAILURES_MAX: usize = 8;

/// What came of a history.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Came {
    /// Operations that were accepted.
    operations: u64,
    /// Questions that the merge allows.
    allowed: u64,
    /// Those of them that some order refuses.
    widened: u64,
    /// Questions that the merge refuses and every order allows.
    stricter: u64,
    /// Operations that every order accepts, and whose items no rival wrote.
    harmless: u64,
    /// Those of them that are doubted.
    needless_doubts: u64,
    /// Histories of which no order counts: nothing is compared.
    unjudged: u64,
    /// Questions that the merge allows only once the control plane has decided about names.
    decided: u64,
    /// Histories of whose names no order could have all that were decided each by itself.
    impossible: u64,
    /// Questions that the last writer's word, were it law, allows and some order refuses.
    last_writer_widened: u64,
    /// Decisions that resolved a conflict. In their histories, `widened` counts lost revocations.
    decisions: u64,
}

impl Came {
    fn add(&mut self, other: Self) {
        let Self {
            operations,
            allowed,
            widened,
            stricter,
            harmless,
            needless_doubts,
            unjudged,
            decided,
            impossible,
            last_writer_widened,
            decisions,
        } = other;
        self.decisions += decisions;
        self.operations += operations;
        self.allowed += allowed;
        self.widened += widened;
        self.stricter += stricter;
        self.harmless += harmless;
        self.needless_doubts += needless_doubts;
        self.unjudged += unjudged;
        self.decided += decided;
        self.impossible += impossible;
        self.last_writer_widened += last_writer_widened;
    }

    fn denials_percent(self) -> f64 {
        100.0 * self.stricter as f64 / self.allowed.max(1) as f64
    }

    fn costs(self) -> String {
        let doubts = 100.0 * self.needless_doubts as f64 / self.harmless.max(1) as f64;
        format!("{:.3}% needless denials, {doubts:.3}% needless doubts", self.denials_percent())
    }
}

/// Runs a history, merges it, and compares with every order.
fn run(world: &World, plan: &Plan) -> (Came, String) {
    judge(world, plan, world.race(plan))
}

fn judge(world: &World, plan: &Plan, race: Race) -> (Came, String) {
    let subjects = Subjects::of(&race);
    let answers = |identity: &Identity| subjects.answers(world, identity, subjects.all());
    let merged = answers(&race.merged);
    if race.collected.digest() != race.merged.digest() {
        assert_eq!(answers(&race.collected), merged, "what is forgotten is not missed: {plan}");
    }
    let mut orders = Orders::new(world, &race, &subjects);
    let serial = orders.every(&Holders::new());
    if !race.previews.is_empty() {
        let lost = revocations::lost((plan, &race, &subjects), &mut orders, &serial, merged);
        let said = |(at, bits): (usize, _)| {
            format!("allows {}\n  despite {}", subjects.name(bits), race.operations[at].text)
        };
        let came = Came {
            decisions: race.previews.len() as u64,
            widened: lost.is_some().into(),
            ..Came::default()
        };
        return (came, lost.map(said).unwrap_or_default());
    }
    let mut widened = merged & !serial.by_all;
    let stricter = if serial.counts() { serial.by_all & !merged } else { 0 };
    let (mut decided, mut impossible) = (0, 0);
    if let Some((identity, holders)) = race.decided() {
        let more = answers(&identity);
        // What is decided is an order of the calls that gave the names.
        let deciding = orders.every(&holders);
        widened |= more & !deciding.by_all;
        impossible = u64::from(deciding.is_impossible());
        decided = u64::from((more & !merged).count_ones());
    }
    let harmless = harmless::operations(&race, serial.refused);
    let doubted = harmless & harmless::doubted(&race);
    let came = Came {
        decisions: 0,
        harmless: u64::from(harmless.count_ones()),
        needless_doubts: u64::from(doubted.count_ones()),
        operations: race.operations.len() as u64,
        allowed: u64::from(merged.count_ones()),
        widened: u64::from(widened.count_ones()),
        stricter: u64::from(stricter.count_ones()),
        unjudged: u64::from(!serial.counts()),
        decided,
        impossible,
        last_writer_widened: u64::from(orders.last_writer_allows(!serial.by_all).count_ones()),
    };
    let said = match widened {
        0 => {
            let calls = (0..).zip(&race.operations).filter(|(at, _)| doubted >> at & 1 == 1);
            let calls: Vec<_> = calls.map(|(_, operation)| &operation.text).collect();
            let denied = if stricter == 0 { String::new() } else { subjects.name(stricter) };
            format!("denies [{denied}], doubts {calls:?}")
        }
        _ => format!(
            "allows {}\n  not after: {}",
            subjects.name(widened),
            serial.example(&race, widened)
        ),
    };
    (came, said)
}

/// Runs a history, and runs it again with decisions if it has conflicts. Returns the plan that
/// failed, or else the first.
fn run_and_decide(world: &World, plan: Plan, seed: u64) -> (Came, Plan) {
    let race = world.race(&plan);
    let has_conflicts = race.has_conflicts();
    let (mut came, decided) = (judge(world, &plan, race).0, plan.clone().with_decisions(seed));
    let race = (has_conflicts && came.widened == 0).then(|| world.race(&decided));
    let Some(race) = race.filter(|race| !race.previews.is_empty()) else { return (came, plan) };
    came.add(judge(world, &decided, race).0);
    (came, if came.widened > 0 { decided } else { plan })
}

/// Returns the smallest part of a history that still has a fault, as a line to replay.
fn shrink(world: &World, plan: &Plan, has_fault: fn(&Came) -> bool) -> String {
    let mut best = plan.clone();
    let mut at = 0;
    while at < best.len() {
        let tried = best.without(at);
        if has_fault(&run(world, &tried).0) {
            best = tried;
            at = 0;
        } else {
            at += 1;
        }
    }
    format!("{best}\n  {}", run(world, &best).1)
}

/// Shrinks a history that widened access.
fn failure(world: &World, plan: &Plan) -> String {
    shrink(world, plan, |came| came.widened > 0)
}

/// Returns the cost that `WRIT_RACES_SHOW` asks for.
fn shown_cost() -> fn(&Came) -> bool {
    match std::env::var("WRIT_RACES_SHOW").as_deref() {
        Ok("denials") => |came| came.stricter > 0,
        Ok("doubts") => |came| came.needless_doubts > 0,
        _ => |_| false,
    }
}

/// Returns the plan of a seed, and its theme. Half of the seeds draw from all calls.
fn plan_of(seed: u64, only: Option<&str>) -> (&'static str, Plan) {
    let theme = match only {
        Some(name) => THEMES.iter().find(|theme| theme.name == name),
        None => THEMES.get((seed / 2) as usize % THEMES.len()).filter(|_| seed % 2 == 1),
    };
    let general = || (GENERAL, Plan::random(if only.is_some() { seed } else { seed / 2 }));
    theme.map_or_else(general, |theme| (theme.name, theme.plan(seed)))
}

/// Runs seeds on all cores. Gives the sums by theme, and what failed.
fn sweep(seeds: &Range<u64>, only: Option<&str>) -> (BTreeMap<&'static str, Came>, Vec<String>) {
    let workers = std::thread::available_parallelism().map_or(1, usize::from);
    let (next, is_shown) = (AtomicU64::new(seeds.start), shown_cost());
    let kept = std::env::var("WRIT_RACES_PART");
    let work = || {
        let world = World::new();
        let (mut sums, mut failures) = (BTreeMap::<_, Came>::new(), Vec::new());
        let taken = std::iter::repeat_with(|| next.fetch_add(1, Ordering::Relaxed));
        for seed in taken.take_while(|seed| *seed < seeds.end) {
            let (theme, plan) = plan_of(seed, only);
            if kept.as_ref().is_ok_and(|names| names.split(',').all(|name| name != theme)) {
                continue;
            }
            let (came, plan) = run_and_decide(&world, plan, seed);
            sums.entry(theme).or_default().add(came);
            if came.widened > 0 && failures.len() < FAILURES_MAX {
                let line = failure(&world, &plan);
                // A long run shows it at once.
                writeln!(std::io::stderr().lock(), "seed {seed} widens: {line}").unwrap();
                failures.push(line);
            }
            if is_shown(&came) {
                let line = shrink(&world, &plan, is_shown);
                writeln!(std::io::stderr().lock(), "{theme} {}: {line}", came.stricter).unwrap();
            }
        }
        (sums, failures)
    };
    let (mut sums, mut failures) = (BTreeMap::<_, Came>::new(), Vec::new());
    std::thread::scope(|scope| {
        let started: Vec<_> = (0..workers).map(|_| scope.spawn(work)).collect();
        for worker in started {
            match worker.join() {
                Ok((parts, failed)) => {
                    for (theme, part) in parts {
                        sums.entry(theme).or_default().add(part);
                    }
                    failures.extend(failed);
                }
                Err(panicked) => std::panic::resume_unwind(panicked),
            }
        }
    });
    (sums, failures)
}

/// The histories of `testdata/races.txt`.
fn known() -> impl Iterator<Item = Plan> {
    let lines = KNOWN.lines().filter(|line| !line.starts_with('#') && !line.is_empty());
    lines.map(|line| {
        let plan: Plan = line.parse().unwrap();
        assert_eq!(plan.to_string(), line);
        plan
    })
}

/// Returns the seeds of a sweep that runs one history for each `share` of `WRIT_RACES`.
fn seeds(share: u64, least: u64) -> Range<u64> {
    let asked = std::env::var("WRIT_RACES").map_or(0, |text| text.parse::<u64>().unwrap());
    0..(asked / share).max(least)
}

/// Goes on after a failure, so that a known fault does not hide another.
fn assert_none_widens(world: &World, plans: impl Iterator<Item = Plan>) {
    let failed = plans.filter(|plan| run(world, plan).0.widened > 0).take(FAILURES_MAX);
    let failures: Vec<_> = failed.map(|plan| failure(world, &plan)).collect();
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
fn no_race_with_the_end_of_a_console_session_widens() {
    assert_none_widens(&World::new(), (0..200).map(Plan::with_console));
}

#[test]
fn no_race_with_the_disabling_of_a_user_widens() {
    assert_none_widens(&World::new(), seeds(10, 300).map(Plan::with_disabled_users));
}

#[test]
fn histories_that_once_widened_do_not() {
    let world = World::new();
    let plans = known().map(|plan| lagging(plan, "abc")).chain(known());
    let widened = plans.filter_map(|plan| {
        let (came, said) = run(&world, &plan);
        (came.widened > 0).then(|| format!("{plan}\n  {said}\n"))
    });
    let widened: String = widened.collect();
    assert!(widened.is_empty(), "{widened}");
}

#[test]
fn no_race_with_brief_issues_widens() {
    let mut world = World::new();
    world.base.set_backlog_max(0);
    let themes = ["sessions", "federation", "subjects", "console", "granted-sessions"];
    let seeds = seeds(10, 100).zip(themes.into_iter().cycle());
    assert_none_widens(&world, seeds.map(|(seed, theme)| plan_of(seed, Some(theme)).1));
}

#[test]
fn no_race_during_the_rise_of_the_level_widens() {
    let plan = |seed: u64| lagging(Plan::random(!seed), ["a", "ab"][seed as usize % 2]);
    assert_none_widens(&World::new(), seeds(20, 200).map(plan));
}

/// Keeps the named nodes at the floor.
fn lagging(mut plan: Plan, nodes: &str) -> Plan {
    plan.setup.push(format!("{LAGGING}{} {nodes}", identity::Features::FLOOR));
    plan
}

#[test]
fn policies_that_were_prepared_decide_as_the_state_does_while_they_stand() {
    let world = World::new();
    let mut sum = kept::Came::default();
    let histories = HISTORIES / 2;
    for seed in 0..histories {
        sum.add(kept::run(&world, &Plan::random(seed), seed as usize % 3));
    }
    // Most changes are of others' policies, and some are seen.
    assert!(sum.stood > 2 * sum.fell, "{sum:?}");
    assert!(sum.changed > histories / 2, "{sum:?}");
}

#[test]
fn whoever_crashed_answers_as_if_nobody_had_forgotten_anything() {
    let world = World::new();
    let random = (0..HISTORIES / 10).map(Plan::random).chain(seeds(100, 50).map(restored::plan));
    let (mut histories, mut forgotten) = (0, 0);
    for (seed, plan) in (0..).zip(random.chain(known())) {
        let mut rng = Rng(seed);
        let plan = crashes::with_key_use(plan, &mut rng);
        let race = world.race(&plan);
        let subjects = Subjects::of(&race);
        let answers = |identity: &Identity| subjects.answers(&world, identity, subjects.all());
        let nodes = crashes::run(&race, &mut rng);
        let (digest, merged) = (nodes[0].digest(), answers(&race.merged));
        for node in &nodes {
            assert_eq!(answers(node), merged, "{seed}: {plan}");
        }
        let others = (0..CRASHES).flat_map(|_| crashes::run(&race, &mut rng));
        for node in nodes.into_iter().chain(others) {
            assert_eq!(node.digest(), digest, "{seed}: {plan}");
        }
        histories += 1;
        forgotten += u64::from(digest != race.merged.digest());
    }
    assert!(forgotten > histories / 2, "{forgotten} histories had something to forget");
}

#[test]
#[cfg_attr(dev_build, ignore = "thousands of histories take a release build")]
fn another_rule_for_any_kind_of_field_widens_access() {
    let world = World::new();
    let histories = known().chain((0..RULED).map(Plan::random));
    let mut found = BTreeMap::<_, BTreeSet<_>>::new();
    for (kind, winner) in histories.flat_map(|plan| rules::that_widen(&world, &world.race(&plan))) {
        found.entry(kind).or_default().insert(winner);
    }
    let said = found.iter().map(|(kind, winners)| format!("{}: {winners:?}\n", kind.word()));
    expect![[r#"
        existence: {LastWriter, Adding, Removing}
        name: {LastWriter, Adding, Removing}
        max_session_duration: {LastWriter, Adding, Removing}
        trust_policy: {LastWriter, Adding, Removing}
        tag: {LastWriter, Adding}
        inline_policy: {LastWriter, Adding, Removing}
        membership: {LastWriter, Adding, Removing}
        attachment: {LastWriter, Adding}
        policy_version: {LastWriter, Adding, Removing}
        default_version: {LastWriter, Adding, Removing}
        access_key_status: {LastWriter, Adding, Removing}
        permissions_boundary: {LastWriter, Removing}
        login_profile: {LastWriter, Adding, Removing}
        user_disabled: {LastWriter, Removing}
        password_policy: {LastWriter, Adding, Removing}
        instance_profile_role: {LastWriter, Adding}
        oidc_client_id: {LastWriter, Adding}
        oidc_thumbprints: {LastWriter, Adding, Removing}
        saml_encryption_mode: {LastWriter, Adding, Removing}
        context_provider: {Removing}
        mfa_owner: {LastWriter, Adding, Removing}
        credential_status: {LastWriter, Adding, Removing}
        outbound_federation: {LastWriter, Adding, Removing}
        root_access_feature: {LastWriter, Adding}
        guard_rail: {LastWriter, Adding, Removing}
        guard_rail_attachment: {LastWriter, Adding, Removing}
        full_access: {LastWriter, Removing}
        account_property: {LastWriter, Removing}
    "#]]
    .assert_eq(&said.collect::<String>());
}

#[test]
fn what_a_merge_allows_every_order_allows() {
    let number = |name| std::env::var(name).ok().map(|text| text.parse::<u64>().unwrap());
    let (from, seeds) =
        (number("WRIT_RACES_FROM").unwrap_or(0), number("WRIT_RACES").unwrap_or(HISTORIES));
    let only = std::env::var("WRIT_RACES_THEME").ok();
    let (sums, failures) = sweep(&(from..from + seeds), only.as_deref());
    let mut came = Came::default();
    for (theme, sum) in &sums {
        writeln!(std::io::stderr().lock(), "theme {theme}: {}: {sum:?}", sum.costs()).unwrap();
        came.add(*sum);
    }
    writeln!(std::io::stderr().lock(), "{seeds} histories: {}: {came:?}", came.costs()).unwrap();
    let failures = failures.join("\n");
    assert_eq!(came.widened, 0, "as lines of testdata/races.txt:\n{failures}");
    if only.is_some() || std::env::var("WRIT_RACES_PART").is_ok() {
        return;
    }
    // The histories race: another rule would widen access in them.
    assert!(came.last_writer_widened > seeds / 50, "{came:?}");
    assert!(came.allowed > seeds && came.decisions > seeds / 10, "{came:?}");
    assert!(came.decided > seeds / 200, "{came:?}");
    // Nor is the merge much stricter than the orders, and most histories have some that count.
    assert!(came.stricter < came.allowed / 120, "{came:?}");
    assert!(came.needless_doubts < came.harmless / 40, "{came:?}");
    assert!(came.unjudged < seeds / 20, "{came:?}");
    assert!(came.impossible <= seeds / 1000, "{came:?}");
}
