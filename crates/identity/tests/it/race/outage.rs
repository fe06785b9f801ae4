//! Repeats each command while a member is down, so that no transaction becomes stable. Neither the
//! calls nor the member's catch-up may take more steps at the end than at the beginning.
//!
//! The calls are the samples of `pairs.rs`, so a new command joins by itself. A call that cannot be
//! repeated, such as one with an MFA code, is measured by its refusals. `testdata/growing.txt` lists
//! the calls that still visit the items deleted during the outage. That list may only shrink.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use crdt::Barrier;
use expect_test::expect_file;
use wire::transaction::Transaction;

use super::{
    nodes::{Node, start},
    pairs::{Sample, samples, worlds},
    self_service::link_in,
    world::{BASE, BASE_BARRIER, World},
};
use crate::history::made_key;

/// More than the siblings that a slot keeps in a plain list.
const ROUNDS: usize = 48;
/// The rounds of one reading.
const WINDOW: usize = 4;
/// The first reading starts at this round, when the quotas of one item are used up.
const WARM_UP: usize = 10;
/// The call of the second writer in each round, and of the member just before it stops.
const OTHER_CALL: &str = "TagUser lim shift=late";
/// These sign calls, so no round replaces them.
const AUTHORS: [&str; 7] = ["adm", "sub", "fac", "lim", "chief", "web", "admins"];

#[derive(Clone, Copy, Debug, PartialEq)]
enum Items {
    /// Each round creates the sample's entities again, if the previous one deleted them.
    One,
    /// Each round has its own entities.
    Many,
}

#[derive(Clone, Copy, PartialEq)]
enum Member {
    Down,
    /// The control, which shows the growth that comes from the state itself, such as a group's.
    Up,
}

#[test]
fn only_the_listed_calls_cost_more_late_in_an_outage() {
    let (worlds, mut growing) = (worlds(), BTreeSet::new());
    for sample in samples() {
        let world = &worlds[usize::from(sample.1.contains("Instance "))];
        for items in [Items::One, Items::Many] {
            let outage = run(world, (sample, items), Member::Down).map(growth);
            if outage == [0; 2] {
                continue;
            }
            let control = run(world, (sample, items), Member::Up).map(growth);
            if outage.iter().zip(control).any(|(own, control)| *own > control + control / 2) {
                growing.insert(format!("{items:?}: {}\n", sample.1));
            }
        }
    }
    expect_file!["../../../testdata/growing.txt"].assert_eq(&String::from_iter(growing));
}

/// Returns the steps of the last rounds beyond those of the first ones, with a margin.
fn growth(rounds: Vec<usize>) -> usize {
    let sum = |from: usize| rounds[from..][..WINDOW].iter().sum::<usize>();
    sum(rounds.len() - WINDOW).saturating_sub(sum(WARM_UP) * 5 / 4 + 4 * WINDOW)
}

/// Two writers exchange their transactions after each round. Returns their steps in each round, and
/// those of the third member when it gets that round.
fn run(world: &World, (sample, items): (Sample, Items), member: Member) -> [Vec<usize>; 2] {
    let [mut a, mut b, mut c] = start(&" | a<b".parse().unwrap(), &world.base);
    let (mut calls, mut catch_up, mut moment) = (Vec::new(), Vec::new(), BASE.len() as u64);
    let mut round_of = Rounds::new(world, sample);
    if member == Member::Down {
        world.operate((2, &mut c), (&[], &[]), OTHER_CALL, moment).unwrap();
    }
    for round in 0..ROUNDS {
        let suffix = if items == Items::Many { round.to_string() } else { String::new() };
        let before = crate::steps::total();
        round_of.call(world, &mut a, &suffix, &mut moment);
        world.operate((1, &mut b), (&[], &[]), OTHER_CALL, moment);
        let logs = [&mut a, &mut b].map(|node| std::mem::take(&mut node.log));
        apply(&mut a, &logs[1]);
        apply(&mut b, &logs[0]);
        let between = crate::steps::total();
        // No other node gets a transaction from `c`, so it need not wait for the end.
        apply(&mut c, &logs.concat());
        calls.push(between - before);
        catch_up.push(crate::steps::total() - between);
        for Node { identity, .. } in
            [&mut a, &mut b, &mut c].into_iter().filter(|_| member == Member::Up)
        {
            let (number, all) =
                (BASE_BARRIER + 1 + round as u64, identity.state().vector().clone());
            identity.collect(&Barrier { number, stable: all.clone(), cut: all }).unwrap();
        }
    }
    [calls, catch_up]
}

fn apply(node: &mut Node, log: &[Arc<Transaction>]) {
    log.iter().for_each(|transaction| _ = node.identity.apply(transaction).unwrap());
}

/// The calls of a round: those of [`BASE`] that make the sample's entities, and then the sample.
struct Rounds {
    /// The names that a round with its own entities changes.
    names: Vec<String>,
    /// Each call with the word, such as `key1`, that stands for its credential.
    calls: Vec<(String, String)>,
    /// The newest id for each of those words.
    ids: BTreeMap<String, String>,
}

impl Rounds {
    fn new(world: &World, sample: Sample) -> Self {
        let text = format!("{} {}", sample.0, sample.1);
        let words = Vec::from_iter(text.split([' ', ';', ':', '/', '#']));
        let signs = |name: &str| {
            AUTHORS.contains(&name)
                || name == "ann" && (text.contains("ann!") || text.contains("tab"))
        };
        let all = BASE.iter().copied().chain(sample.0.split("; ")).chain(sample.1.split("; "));
        let created = all.filter(|call| call.contains("Create")).filter_map(subject);
        let names = created.filter(|name| words.contains(name) && !signs(name));
        let names: Vec<String> = names.map(str::to_owned).collect();
        let mut calls = Vec::new();
        for call in BASE {
            let place = world.key_makers.iter().position(|maker| maker == call);
            let word = place.map_or(String::new(), |at| format!("key{}", at + 1));
            let is_named = subject(call).is_some_and(|it| names.iter().any(|name| name == it));
            // A password's hash takes long.
            let is_needed = !call.contains("Login") || text.contains("Login");
            if is_named && is_needed
                || words.contains(&word.as_str()) && !word.is_empty() && !call.contains("MFA")
            {
                calls.push(((*call).to_owned(), word));
            }
        }
        let (setup, own) = (sample.0.split("; ").filter(|it| !it.is_empty()), sample.steps('a', 0));
        let all = setup.chain(own.split("; ").map(|step| &step["a ".len()..]));
        calls.extend(all.map(|call| (call.to_owned(), String::new())));
        Self { names, calls, ids: BTreeMap::new() }
    }

    fn call(&mut self, world: &World, node: &mut Node, suffix: &str, moment: &mut u64) {
        let (mut earlier, mut links) = (Vec::new(), Vec::new());
        for (call, word) in &self.calls {
            let respell = |part: &str| {
                let name = part.trim_end_matches([' ', ':', '/', '#']);
                match self.ids.get(name) {
                    Some(id) => part.replace(name, id),
                    None if self.names.iter().any(|it| it == name) => {
                        part.replace(name, &format!("{name}{suffix}"))
                    }
                    None => part.to_owned(),
                }
            };
            let call: String = call.split_inclusive([' ', ':', '/', '#']).map(respell).collect();
            *moment += 1;
            let Some(done) = world.operate((0, node), (&earlier, &links), &call, *moment) else {
                continue;
            };
            let id = made_key(&done.reply).filter(|_| !word.is_empty() && !call.contains("MFA"));
            self.ids.extend(id.map(|id| (word.to_owned(), id)));
            links.extend(link_in(&done.reply));
            earlier.push(done);
        }
    }
}

/// Returns the first argument of a call.
fn subject(call: &str) -> Option<&str> {
    call.split(' ').nth(1)
}
