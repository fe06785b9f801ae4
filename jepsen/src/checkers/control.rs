//! Checkers of the decisions that go through Raft.

use std::collections::BTreeMap;

use todc_utils::{
    linearizability::{
        WGLChecker,
        history::{Action, History as Actions},
    },
    specifications::Specification,
};

use super::Verdict;
use crate::history::{Function::*, History, NEVER, Op, Status};

/// The search is exponential in a register's indeterminate operations. The workload makes up to 8.
const INDETERMINATE_MAX: usize = 12;

pub(super) fn names<'h>(history: &'h History, verdict: &mut Verdict<'h>) {
    for claim in history.ok(Claim) {
        let name = &claim.value.key;
        for rival in history.on(Claim, name).filter(|rival| rival.index != claim.index) {
            verdict.require(
                !rival.is_ok(),
                &[claim, rival],
                "two users were confirmed for one name",
            );
        }
        for owner in history.ok_on(FinalOwner, name) {
            verdict.require(
                owner.value.text == claim.value.text,
                &[claim, owner],
                "a user lost its confirmed name",
            );
        }
    }
}

/// Checks each account's alias with the Wing-Gong-Lowe algorithm.
pub(super) fn linearizable<'h>(history: &'h History, verdict: &mut Verdict<'h>) {
    let mut registers: BTreeMap<&str, Vec<&Op>> = BTreeMap::new();
    for op in &history.ops {
        if matches!(op.f, SetAlias | DeleteAlias) && op.status != Status::Fail {
            registers.entry(&op.value.key).or_default().push(op);
        }
    }
    for (account, ops) in registers {
        let mut ends: Vec<u64> = ops.iter().filter(|op| op.is_ok()).map(|op| op.end).collect();
        if ops.len() - ends.len() > INDETERMINATE_MAX {
            verdict.gap = Some(format!("account {account} has too many indeterminate operations"));
        } else if is_linearizable_until(&ops, NEVER) {
            verdict.examined += ends.len();
        } else {
            ends.sort_unstable();
            let end = ends[ends.partition_point(|end| is_linearizable_until(&ops, *end))];
            let mut recent: Vec<&Op> = ops.iter().copied().filter(|op| op.start <= end).collect();
            recent.sort_by_key(|op| op.end == end);
            let message = "no order of the alias changes explains the last reply";
            verdict.require(false, &recent[recent.len().saturating_sub(10)..], message);
        }
    }
}

/// Checks the history up to `time`. An operation without a result by then never returns.
fn is_linearizable_until(ops: &[&Op], time: u64) -> bool {
    let mut actions = Vec::new();
    for (process, op) in ops.iter().enumerate().filter(|(_, op)| op.start <= time) {
        let returned = op.is_ok() && op.end <= time;
        let alias = op.value.text.clone();
        let change = if op.f == SetAlias {
            Change::Set(alias)
        } else {
            Change::Delete { alias, deleted: returned.then_some(op.is_true()) }
        };
        actions.push((op.start, (process, Action::Call(change.clone()))));
        actions.push((if returned { op.end } else { NEVER }, (process, Action::Response(change))));
    }
    actions.sort_by_key(|(time, (_, action))| (*time, matches!(action, Action::Response(_))));
    let actions = actions.into_iter().map(|(_, action)| action).collect();
    WGLChecker::<Alias>::is_linearizable(Actions::from_actions(actions))
}

#[derive(Clone, Debug)]
enum Change {
    Set(String),
    Delete { alias: String, deleted: Option<bool> },
}

struct Alias;

impl Specification for Alias {
    type State = Option<String>;
    type Operation = Change;

    fn init() -> Self::State {
        None
    }

    fn apply(change: &Change, state: &Self::State) -> (bool, Self::State) {
        match change {
            Change::Set(alias) => (true, Some(alias.clone())),
            Change::Delete { alias, deleted } => {
                let matches = state.as_ref() == Some(alias);
                (
                    deleted.is_none_or(|deleted| deleted == matches),
                    state.clone().filter(|_| !matches),
                )
            }
        }
    }
}
