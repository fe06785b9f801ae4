//! Runs every pair of commands: concurrently and one after the other, with a revocation of either
//! author, and with each decision.
//!
//! `testdata/pairs.txt` has the calls. A test fails until each row of the table of commands has one,
//! so a new command is crossed with all older ones.
//!
//! `WRIT_PAIRS=N` runs N pairs in a seeded order, from `WRIT_RACES_FROM` on. `all` runs all.
//! `WRIT_PAIRS_WITH=TEXT,…` keeps only the calls with one of those texts.
//! `WRIT_PAIRS_LEVEL=5` runs the nodes by the rules of that feature level.

use std::{
    collections::BTreeSet,
    io::Write,
    sync::{
        Mutex,
        atomic::{AtomicUsize, Ordering},
    },
};

use identity::{COMMANDS, Page};

use super::{
    coverage::{EXEMPT_COMMANDS, labels},
    decisions::{HEAL, SETTLE},
    instances, judge,
    nodes::{LAGGING, Race},
    plan::{Plan, Rng},
    world::World,
};

/// The pairs of a run that asks for no other number.
const PAIRS: usize = 150;
/// The authors of the first and of the second sample, in the account and in the organization.
const AUTHORS: [[&str; 2]; 2] = [["adm", "chief"], ["sub", "steward"]];
const UNDELETE: &str =
    "a Undelete user/bob user/ann group/g role/ops policy/P instance-profile/box";

/// A line of `pairs.txt`: the calls that precede the race, and those in it.
#[derive(Clone, Copy)]
pub(super) struct Sample(pub(super) &'static str, pub(super) &'static str);

struct Run {
    worlds: [World; 2],
    histories: usize,
    failures: Vec<String>,
}

#[test]
fn each_command_has_a_sample_that_a_node_accepts() {
    let mut missing =
        BTreeSet::from_iter(COMMANDS.iter().map(|row| format!("Command::{}", row.name)));
    let exempt = EXEMPT_COMMANDS.iter().flat_map(|(_, names)| names.split_whitespace());
    exempt.for_each(|name| _ = missing.remove(&format!("Command::{name}")));
    let (run, mut refused) = (Run::new(), Vec::new());
    // A call by an id needs the other sample of its pair.
    for (sample, place) in
        samples().into_iter().filter(|it| !it.1.contains('#')).flat_map(|it| [(it, 0), (it, 1)])
    {
        let plan = format!("{} | {}", sample.0, sample.steps('a', place));
        let done = run.world(&plan).race(&plan.parse().unwrap()).operations;
        refused.extend(
            (done.iter().filter(|it| !it.is_missed).count() < sample.1.split("; ").count())
                .then_some(plan),
        );
        done.iter().flat_map(|it| labels(&it.call)).for_each(|it| _ = missing.remove(&it));
    }
    assert!(
        refused.is_empty() && missing.is_empty(),
        "refused: {refused:#?}\nno sample: {missing:?}"
    );
}

#[test]
fn no_pair_of_commands_widens_access_or_loses_a_revocation() {
    let (mut samples, mut rng) = (samples(), Rng(0));
    let words = std::env::var("WRIT_PAIRS_WITH").unwrap_or_default();
    samples.retain(|sample| words.split(',').any(|word| sample.1.contains(word)));
    let mut pairs =
        Vec::from_iter(samples.iter().flat_map(|one| samples.iter().map(|other| [*one, *other])));
    pairs.sort_by_cached_key(|_| rng.below(u64::MAX));
    let number = |name| {
        std::env::var(name)
            .ok()
            .map(|it| if it == "all" { usize::MAX } else { it.parse().unwrap() })
    };
    let from = number("WRIT_RACES_FROM").unwrap_or(0) % pairs.len();
    pairs.rotate_left(from);
    pairs.truncate(number("WRIT_PAIRS").unwrap_or(PAIRS));
    let level = number("WRIT_PAIRS_LEVEL").map_or(String::new(), |it| format!("{LAGGING}{it} abc"));
    let (next, total) = (AtomicUsize::new(0), Mutex::new((0, Vec::new())));
    let work = || {
        let mut run = Run::new();
        while let Some(pair) = pairs.get(next.fetch_add(1, Ordering::Relaxed)) {
            run.cross(*pair, &level);
        }
        let mut total = total.lock().unwrap();
        total.0 += run.histories;
        total.1.extend(run.failures);
    };
    std::thread::scope(|scope| {
        for _ in 0..std::thread::available_parallelism().map_or(1, usize::from) {
            scope.spawn(work);
        }
    });
    let (histories, failures) = total.into_inner().unwrap();
    let (count, failed) = (pairs.len(), failures.len());
    writeln!(
        std::io::stderr().lock(),
        "{count} pairs in {histories} histories, of which {failed} failed"
    )
    .unwrap();
    assert!(failures.is_empty(), "{}", failures[..failed.min(8)].join("\n"));
    assert!(histories > 6 * count, "the pairs hardly race");
}

impl Run {
    fn new() -> Self {
        Self { worlds: worlds(), histories: 0, failures: Vec::new() }
    }

    fn world(&self, plan: &str) -> &World {
        &self.worlds[usize::from(plan.contains("Instance "))]
    }

    /// The first sample runs at a, the second at a or b, and a revocation at c.
    fn cross(&mut self, pair @ [one, other]: [Sample; 2], level: &str) {
        let mut known = BTreeSet::new();
        let setup = [level, one.0, other.0].into_iter().flat_map(|calls| calls.split("; "));
        let setup =
            Vec::from_iter(setup.filter(|it| !it.is_empty() && known.insert(*it))).join("; ");
        for node in ['a', 'b'] {
            let calls = format!("{setup} | {}; {}", one.steps('a', 0), other.steps(node, 1));
            let is_accepted = self.decide(&calls, &[]) > one.1.split("; ").count();
            // The reversed pair revokes the second of two concurrent authors.
            let places = if node == 'a' || other.1.contains('#') { 0..2 } else { 0..1 };
            for place in places.filter(|_| is_accepted) {
                let early = ["a<c; a Keep *", "a<c; a Reject *"];
                let calls = format!("{calls}; c {}", pair[place].revocation(place));
                self.decide(&calls, if node == 'b' { &early } else { &[] });
            }
        }
    }

    /// Runs calls alone and with each decision that fits. Returns the number of accepted calls.
    fn decide(&mut self, calls: &str, early: &[&str]) -> usize {
        let (count, causes, has_deletion) = self.run(calls, |race| {
            let causes = race.merged.conflict_causes(None, &Page::default()).items;
            (
                race.operations.len(),
                causes,
                race.operations.iter().any(|it| !it.naming.deleted.is_empty()),
            )
        });
        let heal = format!("a {}", if calls.len().is_multiple_of(2) { HEAL } else { SETTLE });
        let mut endings = Vec::new();
        for (kind, words) in [("doubt", ["Keep", "Reject"]), ("race", ["Side1", "Side2"])] {
            if causes.iter().any(|cause| cause.kind == kind) {
                endings.extend(words.map(|word| format!("{heal}; a {word} *")));
            }
        }
        endings.extend(early.iter().filter(|_| !causes.is_empty()).map(|it| (*it).to_owned()));
        if has_deletion {
            endings.push(format!("{heal}; {UNDELETE}; {UNDELETE}; a EnableUser bob"));
        }
        for ending in endings {
            self.run(&format!("{calls}; {ending}"), |_| ());
        }
        count
    }

    fn run<T>(&mut self, text: &str, read: impl FnOnce(&Race) -> T) -> T {
        let (world, plan): (_, Plan) = (self.world(text), text.parse().unwrap());
        let race = world.race(&plan);
        let found = read(&race);
        let (came, said) = judge(world, &plan, race);
        if came.widened > 0 {
            // A long run shows it at once.
            writeln!(std::io::stderr().lock(), "a pair widens: {plan}\n  {said}").unwrap();
            self.failures.push(text.to_owned());
        }
        self.histories += 1;
        found
    }
}

impl Sample {
    pub(super) fn steps(self, node: char, place: usize) -> String {
        let [author, boss] = AUTHORS[place];
        let step = |call: &str| match call.contains('!') {
            true => format!("{node} {}", call.replace("{boss}", boss)),
            false => format!("{node} {author}!{call}"),
        };
        Vec::from_iter(self.1.split("; ").map(step)).join("; ")
    }

    /// Returns a call that revokes the author of the first call. Nodes act for `ann`.
    fn revocation(self, place: usize) -> &'static str {
        match self.steps('a', place)[2..].split('!').next().unwrap() {
            "adm" => "UpdateAccessKey adm key2 Inactive",
            "sub" => "RemoveUserFromGroup admins sub",
            "chief" => "boss!UpdateAccessKey chief key13 Inactive",
            "steward" => "boss!DeleteRolePolicy steward all",
            "fac" => "DisableUser fac",
            "lim" => "DisableUser lim",
            _ => "DisableUser ann",
        }
    }
}

/// The second has instances.
pub(super) fn worlds() -> [World; 2] {
    [World::new(), instances::world()]
}

pub(super) fn samples() -> Vec<Sample> {
    let lines = include_str!("../../../testdata/pairs.txt").lines();
    let lines = lines.filter(|line| !line.is_empty() && !line.starts_with('#'));
    lines
        .map(|line| line.split_once(" | ").unwrap_or(("", line)))
        .map(|(setup, calls)| Sample(setup, calls))
        .collect()
}
