//! Each model holds with all its rules, and fails without any one of them.

use expect_test::expect_file;
use spec::{Rule, Verdict, check};

const PAGE: &str = "../../docs/design/models.md";

#[test]
fn every_scenario_holds_in_the_states_that_the_manual_counts() {
    let (mut checked, mut missing) = (Vec::new(), Vec::new());
    for scenario in Rule::ALL.iter().map(|rule| rule.scenario()) {
        if checked.contains(&scenario) {
            continue;
        }
        checked.push(scenario);
        let verdict = check(scenario, None);
        println!("{scenario:?}: {verdict:?}");
        let Verdict::Holds(states) = verdict else { panic!("{scenario:?}: {verdict:?}") };
        if !has_row(&format!("{scenario:?}"), &states.to_string()) {
            missing.push((scenario, states));
        }
    }
    assert_eq!(missing, [], "update the numbers of states in {PAGE}");
}

#[test]
fn every_rule_is_necessary() {
    let mut text = String::new();
    for rule in Rule::ALL {
        let verdict = check(rule.scenario(), Some(*rule));
        println!("without {rule:?}: {verdict:?}");
        let Verdict::Violated(steps) = verdict else { panic!("without {rule:?}: {verdict:?}") };
        text += &format!("{}\n    {steps}\n", rule.name());
    }
    expect_file!["../counterexamples.txt"].assert_eq(&text);
}

#[test]
fn the_manual_lists_every_rule_with_its_scenario() {
    for rule in Rule::ALL {
        assert!(has_row(&rule.name(), &format!("`{:?}`", rule.scenario())), "{rule:?}");
    }
}

/// Whether the page has a table row with these first and last cells. Commas do not count.
fn has_row(name: &str, last: &str) -> bool {
    let page = std::fs::read_to_string(PAGE).expect("tests run in their crate's directory");
    let (start, end) = (format!("| `{name}` |"), format!("| {last} |"));
    page.replace(',', "").lines().any(|line| line.starts_with(&start) && line.ends_with(&end))
}
