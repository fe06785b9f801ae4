//! Checkers of authorization decisions.

use std::collections::BTreeMap;

use super::{Excuse, Verdict, rule, state::may_be_lost};
use crate::history::{Function::*, History, Op};

/// The credentials that end with their user, whenever it obtained them.
const END_WITH_USER: [&str; 6] =
    ["access-key", "session", "federated-user", "role-session", "chained-session", "join-token"];

pub(super) fn revocation<'h>(history: &'h History, verdict: &mut Verdict<'h>) {
    for revoke in history.ok(Revoke).filter(|revoke| revoke.waits_for_every_node()) {
        for check in
            history.ok_on(Check, &revoke.value.key).filter(|check| check.start > revoke.end)
        {
            let message = "a node allowed access after the wait for its revocation had succeeded";
            verdict.require(!check.is_true(), &[revoke, check], message);
        }
    }
    let mut was_allowed: BTreeMap<&str, bool> = BTreeMap::new();
    for revoke in history.ok(Revoke).filter(|revoke| revoke.waits_for_every_node()) {
        *was_allowed.entry(&revoke.value.text).or_default() |=
            history.ok_on(Check, &revoke.value.key).any(Op::is_true);
    }
    if let Some((method, _)) = was_allowed.iter().find(|(_, allowed)| !**allowed) {
        verdict.gap = Some(format!("no `{method}` grant ever allowed, so denials prove nothing"));
    }
}

/// A regrant has no effect if its node had not seen the revocation.
pub(super) fn races<'h>(history: &'h History, verdict: &mut Verdict<'h>) {
    for regrant in history.ok(Regrant) {
        let user = &regrant.value.key;
        let Some(revoke) = history.ok_on(Revoke, user).next() else { continue };
        let missed = missed_marker(history, revoke, regrant);
        if regrant.end >= revoke.start && missed.is_none() {
            continue;
        }
        for check in history.ok_on(FinalCheck, user) {
            let mut ops: Vec<&Op> = [revoke, regrant, check].into_iter().chain(missed).collect();
            ops.sort_by_key(|op| op.start);
            let message = "a grant survived a revocation that it had not seen";
            verdict.require_or_excuse(
                !check.is_true(),
                || may_be_lost(history, revoke).then_some(Excuse::DestroyedDisk),
                &ops,
                message,
            );
        }
    }
}

/// A read that proves that the regrant's node lacked a write on which the revocation depends.
fn missed_marker<'h>(history: &'h History, revoke: &Op, regrant: &Op) -> Option<&'h Op> {
    let marker = format!("{}-marker", revoke.value.key);
    history.ok_on(Add, &marker).find(|add| add.node == revoke.node && add.end < revoke.start)?;
    history
        .ok_on(Read, &marker)
        .find(|read| read.node == regrant.node && read.start > regrant.end && !read.is_true())
}

/// Once the nodes have converged, a disabled user can neither obtain a credential nor use one.
///
/// A credential of another principal may last, but only if the user could have obtained it in time.
pub(super) fn offboarding<'h>(history: &'h History, verdict: &mut Verdict<'h>) {
    let converges: Vec<&Op> = history.ok(Converge).collect();
    let converged_after =
        |time: u64| converges.iter().filter(|op| op.start > time).map(|op| op.end).min();
    for obtain in history.ops.iter().filter(|op| op.f == Obtain) {
        let Some(disable) = history.ok_on(Disable, &obtain.value.after).next() else { continue };
        let excuse = || may_be_lost(history, disable).then_some(Excuse::DestroyedDisk);
        let way = obtain.value.text.as_str();
        if converged_after(disable.end).is_some_and(|time| time < obtain.start) {
            let message = format!("a disabled user obtained a credential (`{way}`)");
            verdict.require_or_excuse(!obtain.is_ok(), excuse, &[disable, obtain], &message);
        }
        let must_end = obtain.start > disable.end || END_WITH_USER.contains(&way);
        let Some(due) = converged_after(disable.end.max(obtain.end)).filter(|_| must_end) else {
            continue;
        };
        let message = format!("a disabled user's credential works (`{way}`)");
        for used in history.ok_on(Use, &obtain.value.key).filter(|used| used.start > due) {
            let mut ops = [obtain, disable, used];
            ops.sort_by_key(|op| op.start);
            verdict.require_or_excuse(!used.is_true(), excuse, &ops, &message);
        }
    }
    if !history.ok(Use).any(Op::is_true) {
        verdict.gap = Some("no credential ever worked, so refusals prove nothing".to_owned());
    }
}

/// A node without the writers that it needs refuses in time, and never understates its age.
pub(super) fn freshness<'h>(history: &'h History, verdict: &mut Verdict<'h>) {
    let plan = &history.plan;
    let limit_ms = plan.freshness.limit_ms();
    let late = format!("a node answered more than {limit_ms} ms after it lost its writers");
    let is_judged = |op: &&Op| {
        (op.f.is_write() || matches!(op.f, Check | Read | Obtain | Use | UseSession | Probe))
            && plan.hosts().contains(&op.node)
            && (plan.limit_ms(op.node).is_some() || plan.is_static(op.node))
            && !rule::is_down(history, op.node, op.start, op.end)
    };
    for op in history.ops.iter().filter(is_judged) {
        let may_prove = |age_ms: u64| rule::may_prove(history, op.node, age_ms, op.start, op.end);
        if rule::must_refuse(history, op.node, op.start, op.end) {
            verdict.require(!op.is_ok(), &[op], &late);
        } else if let Some(age_ms) = op.value.staleness_ms
            && !may_prove(age_ms.min(limit_ms))
        {
            verdict.require(may_prove(age_ms), &[op], "a node understated its staleness");
        }
    }
}
