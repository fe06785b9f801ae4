//! The checker of revocations without a token. `NoSuchEntity` promises as much as a success.

use std::collections::BTreeMap;

use super::{Excuse, Verdict, state::may_be_lost};
use crate::history::{Function::*, History, Op};

pub(super) fn removals<'h>(history: &'h History, verdict: &mut Verdict<'h>) {
    let mut was_allowed: BTreeMap<&str, bool> = BTreeMap::new();
    let (mut unseen, mut awaited, mut last) = (0, 0, 0);
    for grant in history.ok(Grant) {
        let (subject, method) = (&grant.value.key, &grant.value.text);
        let removals: Vec<&Op> =
            history.ok_on(Withdraw, subject).filter(|op| op.start > grant.end).collect();
        let Some(&removal) = removals.last() else { continue };
        *was_allowed.entry(method).or_default() |= history.ok_on(Check, subject).any(Op::is_true);
        // A repeated call also finds nothing, so only the first shows that the grant was missing.
        let first = history.on(Withdraw, subject).next();
        unseen += usize::from(first.is_some_and(|first| first.is_ok() && !first.is_true()));

        let wait = removals.iter().copied().find(|op| op.waits_for_every_node());
        if let Some(wait) = wait {
            let message =
                format!("a node allowed after {} through /~all/ (`{method}`)", reply(wait));
            for check in history.ok_on(Check, subject).filter(|check| check.start > wait.end) {
                awaited += 1;
                verdict.require(!check.is_true(), &[grant, wait, check], &message);
            }
        }
        let is_lost = || wait.is_none() && removals.iter().all(|op| may_be_lost(history, op));
        let message = format!("a grant outlasted {} of its removal (`{method}`)", reply(removal));
        for check in history.ok_on(FinalCheck, subject) {
            last += 1;
            verdict.require_or_excuse(
                !check.is_true(),
                || is_lost().then_some(Excuse::DestroyedDisk),
                &[grant, removal, check],
                &message,
            );
        }
    }
    verdict.evidence.push(format!("{unseen} removals came before their grant had arrived"));
    if let Some((method, _)) = was_allowed.iter().find(|(_, allowed)| !**allowed) {
        verdict.gap = Some(format!("no `{method}` grant ever allowed, so denials prove nothing"));
    } else if awaited == 0 {
        verdict.gap = Some("no check followed a removal through /~all/".to_owned());
    } else if last == 0 {
        verdict.gap = Some("no removal has a final check".to_owned());
    } else if unseen == 0 && !history.plan.is_control {
        verdict.gap = Some("no removal reached a node that lacked the grant".to_owned());
    }
}

fn reply(removal: &Op) -> &'static str {
    if removal.is_true() { "a success" } else { "a `NoSuchEntity`" }
}
