//! Compares generated edits of real policies in both directions, and checks every answer.
//!
//! `cargo run --release -p policy --example edits -- FILE [EDITS_EACH]`. Each line of the file is a
//! JSON object with a `name` and a `document`.
//!
//! The evaluator must confirm each example. No sample request may contradict a proof, and an edit
//! that can only narrow a policy must not be called wider.
#![expect(clippy::print_stdout, reason = "the figures are this program's result")]
#![expect(clippy::disallowed_methods, reason = "it measures the core from outside")]

use std::{env, error::Error, fs, sync::Arc, time::Instant};

use fastrand::Rng;
use policy::{
    Context, Document, DocumentKind, Request,
    analysis::{Analyzer, Answer, Policies, Requests},
    evaluate, examples,
};
use serde_json::{Value, json};

/// The most sample requests that test one proof.
const SAMPLES_MAX: usize = 40;

#[derive(Default)]
struct Tally {
    proved: usize,
    confirmed: usize,
    undecided: usize,
    /// In microseconds.
    comparisons: Vec<f64>,
    parses: Vec<f64>,
}

fn main() -> Result<(), Box<dyn Error>> {
    let mut arguments = env::args().skip(1);
    let file = arguments.next().ok_or("usage: edits FILE [EDITS_EACH]")?;
    let edits_each: usize = arguments.next().map_or(Ok(10), |text| text.parse())?;
    let lines = fs::read_to_string(file)?;
    let entries = lines.lines().map(serde_json::from_str).collect::<Result<Vec<Value>, _>>()?;
    let policies: Vec<Vec<Value>> =
        entries.iter().map(|one| list(&one["document"]["Statement"])).collect();
    let (mut rng, mut tally) = (Rng::with_seed(1), Tally::default());
    for (entry, old) in entries.iter().zip(&policies) {
        for _ in 0..edits_each {
            let (new, only_narrows) = edit(old, &policies, &mut rng);
            let started = Instant::now();
            // An edit can make a document invalid, for example with an empty list.
            let (Some(old), Some(new)) = (parse(old), parse(&new)) else { continue };
            tally.parses.push(started.elapsed().as_secs_f64() * 1e6);
            let failure = |cause| format!("{}: {cause}\n{}", entry["name"], new.text());
            if tally.compare(&new, &old).map_err(failure)? && only_narrows {
                return Err(failure("a narrower policy was called wider").into());
            }
            tally.compare(&old, &new).map_err(failure)?;
        }
    }
    tally.print(policies.len());
    Ok(())
}

impl Tally {
    /// Returns true if `new` allows more.
    fn compare(&mut self, new: &Arc<Document>, old: &Arc<Document>) -> Result<bool, &'static str> {
        let sides = [new, old].map(|document| Policies::of(Arc::clone(document)));
        let started = Instant::now();
        let answer = Analyzer::new().allows_more(&sides[0], &sides[1], &Requests::default());
        self.comparisons.push(started.elapsed().as_secs_f64() * 1e6);
        let differs = |action: &str, resource: &str, context: &Context| {
            let request = Request { action, resource, context };
            let allows = |side: &Policies| matches!(side, Policies::Principal(own) if evaluate(own, &request).is_allowed());
            allows(&sides[0]) && !allows(&sides[1])
        };
        match &answer {
            Answer::Yes(found) => {
                self.confirmed += 1;
                let example = &found.example;
                if !differs(&example.action, &example.resource, &example.context) {
                    return Err("the evaluator does not confirm the example");
                }
            }
            Answer::No => {
                self.proved += 1;
                let context = Context::new();
                let samples = examples([&**new, &**old], &context, SAMPLES_MAX);
                if samples.iter().any(|(action, resource)| differs(action, resource, &context)) {
                    return Err("a sample request contradicts the proof");
                }
            }
            Answer::Undecided(_) => self.undecided += 1,
        }
        Ok(matches!(answer, Answer::Yes(_)))
    }

    fn print(mut self, policies: usize) {
        let Self { proved, confirmed, undecided, .. } = self;
        let all = self.comparisons.len();
        let share = 100.0 * undecided as f64 / all as f64;
        println!(
            "{all} comparisons of {policies} policies: {proved} proved no wider, {confirmed} \
             examples confirmed, {undecided} undecided ({share:.2} %)"
        );
        let [median, p99, max] = [50, 99, 100].map(|percent| rank(&mut self.comparisons, percent));
        let ratio = median / rank(&mut self.parses, 50);
        println!(
            "median {:.3} ms, p99 {:.1} ms, max {:.0} ms; the median is {ratio:.2} times that of \
             parsing both documents",
            median / 1e3,
            p99 / 1e3,
            max / 1e3
        );
    }
}

fn rank(times: &mut [f64], percent: usize) -> f64 {
    times.sort_by(f64::total_cmp);
    times[(times.len() - 1) * percent / 100]
}

fn parse(statements: &[Value]) -> Option<Arc<Document>> {
    let text = json!({"Version": "2012-10-17", "Statement": statements}).to_string();
    Document::parse_for_analysis(&text, DocumentKind::Identity).ok().map(Arc::new)
}

fn list(value: &Value) -> Vec<Value> {
    value.as_array().cloned().unwrap_or_else(|| vec![value.clone()])
}

/// Makes one to three changes. Also returns true if they cannot widen the policy.
fn edit(old: &[Value], all: &[Vec<Value>], rng: &mut Rng) -> (Vec<Value>, bool) {
    let (mut new, mut only_narrows) = (old.to_vec(), true);
    for _ in 0..rng.usize(1..=3) {
        let foreign = &all[rng.usize(..all.len())];
        let mut foreign = foreign[rng.usize(..foreign.len())].clone();
        foreign["Sid"] = "".into();
        let at = rng.usize(..new.len());
        let is_allow = new[at]["Effect"] == "Allow";
        only_narrows &= match rng.u8(..10) {
            0 if new.len() > 1 => new.remove(at)["Effect"] == "Allow",
            0 | 1 => {
                new.push(foreign);
                false
            }
            2 => {
                foreign["Effect"] = "Deny".into();
                new.push(foreign);
                true
            }
            3 => {
                let other = split(&mut new[at]);
                new.extend(other);
                is_allow
            }
            4 => {
                let donor = &old[rng.usize(..old.len())];
                let conditions = donor.get("Condition").or(foreign.get("Condition"));
                new[at]["Condition"] = conditions.cloned().unwrap_or_else(|| json!({}));
                false
            }
            5 | 6 => change_condition(&mut new[at], rng),
            7 => change_list(&mut new[at], "Action", rng) && is_allow,
            _ => change_list(&mut new[at], "Resource", rng) && is_allow,
        };
    }
    (new, only_narrows)
}

/// Moves half of a statement's resources, or else of its actions, to a new statement.
fn split(statement: &mut Value) -> Option<Value> {
    let has_several = |name: &&str| statement[name].as_array().is_some_and(|all| all.len() > 1);
    let name = ["Resource", "Action"].into_iter().find(has_several)?;
    let (mut other, mut values) = (statement.clone(), list(&statement[name]));
    other[name] = values.split_off(values.len() / 2).into();
    other["Sid"] = "".into();
    statement[name] = values.into();
    Some(other)
}

fn change_condition(statement: &mut Value, rng: &mut Rng) -> bool {
    let Some(operators) = statement.get_mut("Condition").and_then(Value::as_object_mut) else {
        return true;
    };
    let Some(name) = rng.choice(operators.keys().cloned().collect::<Vec<_>>()) else { return true };
    let Some(mut keys) = operators.remove(&name) else { return true };
    let name = match rng.u8(..6) {
        0 => return false,
        1 => format!("{name}IfExists"),
        2 => name.replace("Equals", "Like").replace("ForAllValues", "ForAnyValue"),
        3 => name.replace("String", "StringNot").replace("NotNot", ""),
        _ => {
            let key = keys.as_object().and_then(|keys| keys.keys().next().cloned());
            change_list(&mut keys, &key.unwrap_or_default(), rng);
            name
        }
    };
    operators.insert(name, keys);
    false
}

/// Removes, widens or narrows one pattern of a list. Returns true if the list matches no more.
fn change_list(owner: &mut Value, name: &str, rng: &mut Rng) -> bool {
    let Some(mut values) = owner.get(name).map(list).filter(|all| !all.is_empty()) else {
        return true;
    };
    let at = rng.usize(..values.len());
    let Some(text) = values[at].as_str().map(str::to_owned) else { return true };
    let (changed, only_narrows) = match rng.u8(..5) {
        0 => (None, true),
        1 if text.ends_with('*') => (Some(format!("{}a*", text.trim_end_matches('*'))), true),
        2 => (Some(text.replacen('*', "${aws:PrincipalTag/team}", 1)), true),
        3 => (text.rsplit_once(['/', ':']).map(|(head, _)| format!("{head}:*")), false),
        _ => {
            let kept = text.chars().count().saturating_sub(rng.usize(..8));
            (Some(text.chars().take(kept).chain(['*']).collect()), false)
        }
    };
    values.splice(at..=at, changed.map(Value::from));
    owner[name] = values.into();
    only_narrows
}
