//! The search for escalations builds each command that the table of commands marks as a move.
//!
//! The test reads the sources of the search.

use std::collections::BTreeSet;

use identity::COMMANDS;

const MOVES: &[&str] = &[
    include_str!("../../../src/analysis/escalation/grants.rs"),
    include_str!("../../../src/analysis/escalation/labels.rs"),
    include_str!("../../../src/analysis/escalation/names.rs"),
    include_str!("../../../src/analysis/escalation/takeovers.rs"),
];
const BUILDER: &str = include_str!("../../../src/command/build.rs");

/// The commands that the moves build through a helper, each with the text of that use.
const INDIRECT: [(&str, &str); 2] =
    [("CreatePolicyVersion", "new_version("), ("AssumeRole", "Order::Assume")];

#[test]
fn the_search_builds_exactly_the_moves_of_the_table() {
    let moves = MOVES.concat();
    let mut tried = BTreeSet::from_iter(names_after("Command::", &moves));
    for arm in BUILDER.split("Self::").skip(1) {
        if names_after("Change::", &moves).any(|change| change == first_word(arm)) {
            tried.extend(names_after(": ", arm).chain(names_after("Command::", arm)));
        }
    }
    tried.extend(INDIRECT.iter().filter(|it| moves.contains(it.1)).map(|it| it.0));
    let wrong = COMMANDS.iter().filter(|row| row.is_move != tried.contains(row.name));
    let wrong = Vec::from_iter(wrong.map(|row| row.name));
    assert!(wrong.is_empty(), "the table and the search disagree about {wrong:?}");
}

/// Returns the commands that have a preview.
pub(super) fn previewed() -> impl Iterator<Item = &'static str> {
    COMMANDS.iter().filter(|row| row.has_preview).map(|row| row.name)
}

fn names_after<'a>(prefix: &'a str, source: &'a str) -> impl Iterator<Item = &'a str> {
    source.split(prefix).skip(1).map(first_word)
}

fn first_word(text: &str) -> &str {
    text.split(|letter: char| !letter.is_alphanumeric()).next().unwrap()
}
