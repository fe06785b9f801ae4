//! The lists of actions that follow from the table of commands.

use super::rules::{CommandRules, Mark};
use crate::authz::privileged::Powers;

/// Each list of a [`Mark`] is sorted, and has the actions as policies name them.
#[derive(Debug)]
#[non_exhaustive]
pub struct Actions {
    /// The actions that make their holders privileged.
    pub powers: Powers,
    pub(crate) knowing_secret: Vec<String>,
    pub(crate) guarded: Vec<String>,
    pub(crate) lasting: Vec<String>,
    pub(crate) changing_scp: Vec<String>,
}

impl Actions {
    pub(crate) fn of(commands: &[&CommandRules]) -> Self {
        let with = |mark: Mark, others: &[&str]| {
            let rows = commands.iter().filter(|row| row.marks.contains(&mark));
            let mut all = Vec::from_iter(rows.map(|row| row.policy_action()));
            all.extend(others.iter().map(ToString::to_string));
            all.sort_unstable();
            all
        };
        Self {
            powers: Powers::of(commands),
            knowing_secret: with(Mark::KnowsSecret, &[]),
            guarded: with(Mark::Guarded, &[]),
            lasting: with(Mark::Lasts, &["iam:PassRole"]),
            changing_scp: with(Mark::ChangesScp, &[]),
        }
    }
}
